// Where a request has to run: found in one pass over its keys, for all that decide by it.
//
// Loop thread of the client's core.
#pragma once

#include <absl/container/inlined_vector.h>

#include <cstdint>
#include <vector>

#include "request/command.h"
#include "request/peer_request.h"
#include "request/slot_map.h"

namespace holdfast::engine {

class Core;
class Engine;

struct Destination {
  // The partitions of the keys that it names, in rising order of their ids, each once. None when
  // the arguments make no sense, which the handler will say. With one partition, always that.
  absl::InlinedVector<uint32_t, 8> of_keys;
  // It may use keys that it doesn't name, and there are several partitions.
  bool any_key = false;

  bool is_multi_partition() const { return any_key || of_keys.size() > 1; }
  // All that it needs, in rising order.
  std::vector<uint32_t> Partitions(const SlotMap& map) const {
    return any_key ? map.partition_ids() : std::vector<uint32_t>(of_keys.begin(), of_keys.end());
  }
};

// `positions` gets those of the keys among the arguments, if there are several partitions.
// REQUIRES: the arity fits, and it is no session command.
Destination FindDestination(const Engine& engine, const Command& command, Args args,
                            std::vector<int>* positions);

// Adds `more` to `partitions`, which stay in order.
void AddPartitions(const std::vector<uint32_t>& more, std::vector<uint32_t>* partitions);
// The partitions of commands that run together, in rising order; one at least. A script may want
// any key.
std::vector<uint32_t> PartitionsOf(const Core& core, const std::vector<PeerCommand>& commands,
                                   const std::vector<WatchedKey>& watched);
// One of the core's own partitions runs the commands, if need be without having a key of them. It
// is added unless it would make the request a distributed transaction.
void AddOwnPartition(const Core& core, std::vector<uint32_t>* partitions);
// Whether this node leads them all, and may run requests on all of them at once.
bool LeadsAll(const Core& core, const std::vector<uint32_t>& partitions);
// Whether the command is to run on all of them at one moment, here or at another node that leads
// them then. Otherwise it is split, or refused.
bool RunsAtOnce(const Core& core, const Command& command, const std::vector<uint32_t>& partitions);

}  // namespace holdfast::engine
