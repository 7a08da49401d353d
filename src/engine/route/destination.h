// Where a request has to run: found in one pass over its keys, for all that decide by it.
//
// Loop thread of the client's core.
#pragma once

#include <absl/container/inlined_vector.h>

#include <cstdint>
#include <vector>

#include "engine/wide_scripts.h"
#include "request/command.h"
#include "request/peer_request.h"
#include "request/slot_map.h"

namespace holdfast::engine {

struct Destination {
  // The partitions of the keys that it names, in rising order of their ids, each once. None when
  // the arguments make no sense, which the handler will say. With one partition, always that.
  absl::InlinedVector<uint32_t, 8> of_keys;
  // It may use keys that it doesn't name, and there are several partitions.
  bool any_key = false;

  static Destination Of(uint32_t id) {
    Destination where;
    where.of_keys.push_back(id);
    return where;
  }

  bool is_multi_partition() const { return any_key || of_keys.size() > 1; }
  // To of_keys.
  void Add(uint32_t id);
  // All that it needs, in rising order.
  std::vector<uint32_t> Partitions(const SlotMap& map) const {
    return any_key ? map.partition_ids() : std::vector<uint32_t>(of_keys.begin(), of_keys.end());
  }
};

// `positions` gets those of the keys among the arguments, if there are several partitions.
// REQUIRES: the arity fits, and it is no session command.
Destination FindDestination(const SlotMap& map, const WideScripts& wide_scripts,
                            const Command& command, Args args, std::vector<int>* positions);

// Adds `more` to `partitions`, which stay in order.
void AddPartitions(const std::vector<uint32_t>& more, std::vector<uint32_t>* partitions);
// The partition of a command whose route is Route::kSlot.
uint32_t PartitionOfSlotIn(const SlotMap& map, Args args);
// The partitions of a request's commands and watches, in rising order; one at least. A script may
// want any key.
std::vector<uint32_t> PartitionsOf(const SlotMap& map, const WideScripts& wide_scripts,
                                   const PeerRequest& request);
// The slot of each key that a request's commands and watches name.
std::vector<uint16_t> SlotsNamedBy(const PeerRequest& request);
// In rising order, each once.
std::vector<uint32_t> PartitionsOfSlots(const SlotMap& map, const std::vector<uint16_t>& slots);
bool HaveLeaders(const SlotMap& map, const std::vector<uint32_t>& partitions);

}  // namespace holdfast::engine
