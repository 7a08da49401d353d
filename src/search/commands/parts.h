// A search outside a transaction whose partitions have several leaders. The client's node asks each
// partition for its *part*, and merges these. A cursor's rows come to that node as a part, too.
//
// A part is a bulk string: the fingerprint of the index's definition, a PartKind, and what the
// command adds, all encoded by base/fields.h. Where scores count, the partitions first answer with
// their frequencies, and are asked again with the sum (kFrequenciesOption).
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include "data/index/definition.h"
#include "request/command.h"
#include "resp/writer.h"
#include "search/query/finder.h"
#include "search/work.h"

namespace holdfast::search {

enum class PartKind : uint8_t { kResult, kFrequencies, kLast = kFrequencies };

// The first bytes of a part.
std::string BeginPart(const data::IndexDefinition& definition, PartKind kind = PartKind::kResult);
// Whether a partition has to answer with its frequencies first.
bool NeedsFrequencies(const Selection& selection, const data::IndexDefinition& definition);

struct Merger {
  engine::Client& client;  // outlives the merge
  engine::Args args;
  std::span<ByteReader> parts;  // after their first bytes
  resp::Writer& reply;
  Work* work;
  int64_t& limit_ms;  // for a command's own TIMEOUT
};
// May throw Error. A merge that takes long is begun a second time, where it can give way.
using MergeParts = void (*)(const Merger& merger);

// ---- Loop thread of the client's core.
// Asks each partition, and replies.
void AskForParts(engine::Client* client, const engine::Command& command, engine::Args args,
                 MergeParts merge, int attempt = 0);
// The same, but asks all at one moment if one node leads them.
void AskForFewParts(engine::Client* client, const engine::Command& command, engine::Args args,
                    MergeParts merge);
// A Command::send that runs the search at one moment, unless it finds several leaders.
bool SendSearch(engine::Client* client, const engine::Command& command, engine::Args args,
                void (*when_apart)(engine::Client*, const engine::Command&, engine::Args));

// For a row.
template <MergeParts kMerge>
bool SendWith(engine::Client* client, const engine::Command& command, engine::Args args) {
  return SendSearch(client, command, args,
                    [](engine::Client* to, const engine::Command& row, engine::Args words) {
                      AskForParts(to, row, words, kMerge);
                    });
}

}  // namespace holdfast::search
