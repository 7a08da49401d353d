// What `$` means to an XREAD that waits: the last id of the stream when the client asked. The
// client's node finds that out first, and sends the request with ids in the place of `$`:
//
//     client ── XREAD … $ ──▶ node ── XINFO STREAM ──▶ leader
//                                  ◀──── 5-0 ────────
//                                  ── XREAD … 5-0 ───▶ leader, and the next one when that is lost
//
// So it misses nothing, whatever becomes of leaders while it waits. One that is lost before it has
// told the id leaves a gap, in which others may add entries that the next leader counts as old.
// Then the last id counts that this node had when the client asked, and an entry from just before
// that may come once more.
//
// Loop thread of the client's core only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "data/objects/stream_id.h"
#include "engine/client/client.h"
#include "engine/route/operation.h"
#include "request/command.h"

namespace holdfast::engine {

// Where a `$` and the key that it belongs to are among the arguments.
struct EndPlace {
  size_t id = 0;
  size_t key = 0;

  bool operator==(const EndPlace&) const = default;
};

// Those of an XREAD with BLOCK; nothing for other requests.
std::vector<EndPlace> FindStreamEnds(const Command& command, Args args);

// Has ids take the place of `$` before the XREAD goes to the router (Description::prepare). The
// streams' partitions are asked at the same time.
void NameStreamEnds(Core* core, Operation::Description* xread);

// The id to read from. `told`: the leader's answer to XINFO STREAM, as RESP. `here`: what this node
// had when the client asked, if that counts. Nothing when the answer is an error of another kind
// than that there is no such stream.
std::optional<data::StreamId> StreamEnd(std::string_view told, std::optional<data::StreamId> here);

}  // namespace holdfast::engine
