// Where a request has to run: found in one pass over its keys, for all that decide by it.
//
// Loop thread of the client's core.
#pragma once

#include <absl/container/inlined_vector.h>

#include <cstdint>
#include <vector>

#include "request/command.h"
#include "request/slot_map.h"

namespace holdfast::engine {

class Engine;

struct Destination {
  // The partitions of the keys that it names, in rising order of their ids, each once. None when
  // the arguments make no sense, which the handler will say. With one partition, always that.
  absl::InlinedVector<uint32_t, 8> of_keys;
  // It may use keys that it doesn't name, and there are several partitions.
  bool any_key = false;

  bool is_spread() const { return any_key || of_keys.size() > 1; }
  // All that it needs, in rising order.
  std::vector<uint32_t> Partitions(const SlotMap& map) const {
    return any_key ? map.partition_ids() : std::vector<uint32_t>(of_keys.begin(), of_keys.end());
  }
};

// `positions` gets those of the keys among the arguments, if there are several partitions.
// REQUIRES: the arity fits, and it is no session command.
Destination FindDestination(const Engine& engine, const Command& command, Args args,
                            std::vector<int>* positions);

// Whether the request concerns keys that it doesn't name, which may be anywhere: SORT … BY
// weight_*, SESSION CLOSE, RANGE of a prefix without a hash tag.
bool UsesOtherKeys(const Command& command, Args args);
inline bool RunsScript(const Command& command) {
  return (command.acl & kAclScripting) != 0 && command.route == Route::kKeys;
}

}  // namespace holdfast::engine
