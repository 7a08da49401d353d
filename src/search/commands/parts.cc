#include "search/commands/parts.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>
#include "base/fiber.h"
#include "base/hash.h"
#include "dispatch/gated_reply.h"
#include "dispatch/gather.h"
#include "engine/engine.h"
#include "partition/fiber/fiber_run.h"
#include "search/commands/call.h"

namespace holdfast::search {
namespace {

constexpr int kMostAttempts = 8;
constexpr int64_t kMergeSliceNs = 150'000;

uint64_t FingerprintOf(const data::IndexDefinition& definition) {
  uint64_t fingerprint = Hash64(definition.name, 0);
  for (const std::string& word : definition.words) fingerprint = Hash64(word, fingerprint);
  return fingerprint;
}

// Merges parts and replies: at once, or in slices while the client waits.
class MergeRun {
 public:
  MergeRun(engine::Client* client, engine::Args args, std::vector<std::string> replies,
           std::vector<ByteReader> parts, MergeParts merge)
      : client_(client),
        id_(client->id),
        core_(*client->core),
        args_(args),
        replies_(std::move(replies)),
        parts_(std::move(parts)),
        merge_(merge) {}
  ~MergeRun() {
    client_ = nullptr;
    if (fiber_ != nullptr && !fiber_->idle()) CHECK(fiber_->Resume());
  }

  static void Start(std::unique_ptr<MergeRun> run) {
    run->Merge();
    if (!run->merged_.empty())
      return engine::AnswerMultiPartition(run->client_, {}, std::move(run->merged_));
    run->client_->Hold();
    run->fiber_ = std::make_unique<Fiber>(engine::kStackBytes);
    Continue(std::move(run));
  }

 private:
  struct Stops {};

  static void Continue(std::unique_ptr<MergeRun> run) {
    engine::Core& core = run->core_;
    if (core.FindClient(run->id_) == nullptr) return;
    run->slice_end_ns_ = core.clock().MonotonicNs() + kMergeSliceNs;
    Fiber& fiber = *run->fiber_;
    if (!(fiber.idle() ? fiber.Run([own = run.get()] { own->Merge(); }) : fiber.Resume())) {
      return core.RunSoon([run = std::move(run)]() mutable { Continue(std::move(run)); });
    }
    engine::AnswerMultiPartition(run->client_, {}, std::move(run->merged_));
    run->client_->Release();
  }

  // Leaves merged_ empty if it stops.
  void Merge() {
    int64_t limit_ms = LimitOf(core_.config().query_timeout_ms);
    const auto look = [&, began_ms = core_.clock().MonotonicMs()](uint64_t steps) {
      if (fiber_ == nullptr && steps >= kStepsAtOnce) throw Stops();
      if (fiber_ == nullptr || core_.clock().MonotonicNs() < slice_end_ns_) return;
      fiber_->Pause();
      if (client_ == nullptr) throw Stops();
      if (core_.clock().MonotonicMs() - began_ms > limit_ms) ThrowTimeout(limit_ms);
    };
    Work work(look, core_.config().MostReplyBytes(client_->no_evict) + engine::kFreeOutputBytes);
    std::vector<ByteReader> parts = parts_;
    resp::Writer writer(&merged_, client_->protocol);
    try {
      for (const std::string& reply : replies_) work.Hold(reply.size());
      merge_({*client_, args_.args(), parts, writer, &work, limit_ms});
    } catch (const Stops&) {
      merged_.clear();
    } catch (const Error& error) {
      merged_.clear();
      writer.Error(error.text);
    }
  }

  engine::Client* client_;
  const uint64_t id_;
  engine::Core& core_;
  const engine::OwnedArgs args_;
  const std::vector<std::string> replies_;
  const std::vector<ByteReader> parts_;  // point into those
  const MergeParts merge_;
  std::unique_ptr<Fiber> fiber_;
  int64_t slice_end_ns_ = 0;
  std::string merged_;
};

std::string SumOfFrequencies(uint64_t fingerprint, std::span<ByteReader> parts) {
  Frequencies sum;
  for (ByteReader& part : parts) {
    const auto more = TakeFromPart<Frequencies>(&part);
    sum.resize(more.size());
    for (size_t i = 0; i < sum.size(); ++i) sum[i] += more[i];
  }
  std::string bytes;
  AppendFields(&bytes, std::pair(fingerprint, sum));
  return bytes;
}

void TakeParts(engine::Client* client, const engine::Command& command, engine::Args args,
               std::vector<std::string> replies, MergeParts merge, int attempt) try {
  std::vector<ByteReader> parts;
  std::vector<std::pair<uint64_t, PartKind>> heads;
  for (std::string& reply : replies) {
    // An error; or, after a merge of partitions, the only one has answered as a whole.
    if (!reply.starts_with('$')) return engine::AnswerMultiPartition(client, {}, std::move(reply));
    const size_t begin = reply.find('\n') + 1;
    ByteReader& part =
        parts.emplace_back(std::string_view(reply).substr(begin, reply.size() - begin - 2));
    heads.push_back(TakeFromPart<std::pair<uint64_t, PartKind>>(&part));
  }
  const bool agree = std::ranges::count(heads, heads[0]) == std::ssize(heads);
  if (agree && heads[0].second == PartKind::kResult) {
    return MergeRun::Start(
        std::make_unique<MergeRun>(client, args, std::move(replies), std::move(parts), merge));
  }
  if (attempt == kMostAttempts) throw Error{"TRYAGAIN the definition of the index keeps changing"};
  if (!agree) return AskForParts(client, command, args, merge, attempt + 1);
  const std::string sum = SumOfFrequencies(heads[0].first, parts);
  std::vector<std::string_view> again(args.begin(), args.end());
  again.insert(again.end(), {kFrequenciesOption, sum});
  AskForParts(client, command, again, merge, attempt + 1);
} catch (const Error& error) {
  engine::AnswerMultiPartition(client, {}, "-" + error.text + "\r\n");
}

bool RefusesWhileUpgrading(engine::Client* client, const engine::Command& command) {
  const std::string_view why_not = client->core->WhyNoNewRecords();
  if (!why_not.empty()) engine::Reject(client, &command, why_not);
  return !why_not.empty();
}

}  // namespace

std::string BeginPart(const data::IndexDefinition& definition, PartKind kind) {
  std::string part;
  AppendFields(&part, std::pair(FingerprintOf(definition), kind));
  return part;
}

bool NeedsFrequencies(const Selection& selection, const data::IndexDefinition& definition) {
  return selection.scores() && selection.frequencies_of != FingerprintOf(definition);
}

void AskForParts(engine::Client* client, const engine::Command& command, engine::Args args,
                 MergeParts merge, int attempt) {
  auto take = [&command, merge, attempt](engine::Client* owner, engine::Args words,
                                         std::vector<std::string> replies) {
    TakeParts(owner, command, words, std::move(replies), merge, attempt);
  };
  engine::AskEachPartition(client, command, args, take);
}

void AskForFewParts(engine::Client* client, const engine::Command& command, engine::Args args,
                    MergeParts merge) {
  if (RefusesWhileUpgrading(client, command)) return;
  auto take = [&command, merge](engine::Client* owner, engine::Args words,
                                std::vector<std::string> replies) {
    if (replies.empty()) return AskForParts(owner, command, words, merge);
    TakeParts(owner, command, words, std::move(replies), merge, /*attempt=*/0);
  };
  engine::AskAtOneMoment(client, command, args, take);
}

bool SendSearch(engine::Client* client, const engine::Command& command, engine::Args args,
                void (*when_apart)(engine::Client*, const engine::Command&, engine::Args)) {
  const engine::SlotMap& map = client->core->engine().map();
  if (!map.is_divided() || !engine::UsesOtherKeys(command, args)) return false;
  if (!RefusesWhileUpgrading(client, command)) {
    engine::RunMultiPartitionCommand(client, command, args, map.partition_ids(), when_apart);
  }
  return true;
}

}  // namespace holdfast::search
