#include "search/commands/parts.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/hash.h"
#include "dispatch/gated_reply.h"
#include "dispatch/gather.h"
#include "engine/engine.h"

namespace holdfast::search {
namespace {

constexpr int kMostAttempts = 8;

// Empty: the parts are of different definitions, since one has changed between them.
std::string Merged(const std::vector<std::string>& replies, MergeParts merge, int protocol) {
  // After a merge of partitions, the only one has answered as a whole.
  if (replies.size() == 1) return replies[0];
  std::vector<ByteReader> parts;
  std::vector<uint64_t> fingerprints;
  for (const std::string_view reply : replies) {
    if (!reply.starts_with('$')) return std::string(reply);
    const size_t begin = reply.find('\n') + 1;
    ByteReader& part = parts.emplace_back(reply.substr(begin, reply.size() - begin - 2));
    if (!part.ReadFixed64(&fingerprints.emplace_back()) || fingerprints.back() != fingerprints[0]) {
      return {};
    }
  }
  std::string merged;
  resp::Writer writer(&merged, protocol);
  try {
    merge(parts, writer);
  } catch (const Error& error) {
    merged.clear();
    writer.Error(error.text);
  }
  return merged;
}

}  // namespace

std::string BeginPart(const data::IndexDefinition& definition) {
  uint64_t fingerprint = Hash64(definition.name, 0);
  for (const std::string& word : definition.words) fingerprint = Hash64(word, fingerprint);
  std::string part;
  AppendFixed64(&part, fingerprint);
  return part;
}

void AskForParts(engine::Client* client, const engine::Command& command, engine::Args args,
                 MergeParts merge, int attempt) {
  auto answer = [&command, merge, attempt](engine::Client* owner, engine::Args words,
                                           const std::vector<std::string>& replies) {
    std::string reply = Merged(replies, merge, owner->protocol);
    if (reply.empty() && attempt < kMostAttempts) {
      return AskForParts(owner, command, words, merge, attempt + 1);
    }
    if (reply.empty()) reply = "-TRYAGAIN the definition of the index keeps changing\r\n";
    engine::AnswerMultiPartition(owner, {}, std::move(reply));
  };
  engine::AskEachPartition(client, command, args, answer);
}

bool SendSearch(engine::Client* client, const engine::Command& command, engine::Args args,
                void (*when_apart)(engine::Client*, const engine::Command&, engine::Args)) {
  const engine::SlotMap& map = client->core->engine().map();
  if (!map.is_divided() || !engine::UsesOtherKeys(command, args)) return false;
  if (const std::string_view why_not = client->core->WhyNoNewRecords(); !why_not.empty()) {
    engine::Reject(client, &command, why_not);
  } else {
    engine::RunMultiPartitionCommand(client, command, args, map.partition_ids(), when_apart);
  }
  return true;
}

}  // namespace holdfast::search
