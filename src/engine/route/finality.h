// The reply of a local transaction leaves when all entries that it depends on are final
// (txn/resolver.h). These functions wait for those gates, on the partitions' cores.
//
// The caller holds the core locks of `here` and of the partitions.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <string_view>
#include <vector>

#include "partition/exec_result.h"

namespace holdfast::engine {

class Forwarding;

// The gates that the reply has to wait for.
std::vector<PartitionGate> GatesOf(const Forwarding& here, const ExecResult& result);

// What has become of a reply's gates.
struct Passage {
  std::string_view error;  // replaces the reply; empty: all have opened
  // The request has changed nothing, and may run again instead (partition/reply/former_term.h).
  bool is_undone = false;
};

// Calls `then` in a later task of core `home`, when each gate is open, undone or lost.
void WhenGatesOpen(Forwarding& here, uint32_t home, const std::vector<PartitionGate>& gates,
                   bool is_write, absl::AnyInvocable<void(const Passage&)> then);

}  // namespace holdfast::engine
