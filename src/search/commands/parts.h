// A search outside a transaction whose partitions have several leaders. The client's node asks each
// partition for its *part*, and merges these.
//
// A part is a bulk string: the fingerprint of the index's definition (8 bytes), then what the
// command encodes with base/fields.h.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "base/fields.h"
#include "data/index/definition.h"
#include "request/command.h"
#include "resp/writer.h"
#include "search/work.h"

namespace holdfast::search {

// The first bytes of a part.
std::string BeginPart(const data::IndexDefinition& definition);

template <typename T>
T TakeFromPart(ByteReader* part) {
  T value{};
  if (!ReadFields(part, &value))
    throw Error{"ERR another node has sent a damaged part of the reply"};
  return value;
}

// Gets the parts after their fingerprints. May throw Error.
using MergeParts = void (*)(std::span<ByteReader> parts, resp::Writer& reply);

// ---- Loop thread of the client's core.
// Asks each partition, and replies.
void AskForParts(engine::Client* client, const engine::Command& command, engine::Args args,
                 MergeParts merge, int attempt = 0);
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
