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

// Calls `then` in a later task of core `home`, when each gate is open or lost. `lost`: the error
// that replaces the reply; empty if all have opened.
void WhenGatesOpen(Forwarding& here, uint32_t home, const std::vector<PartitionGate>& gates,
                   bool is_write, absl::AnyInvocable<void(std::string_view lost)> then);

}  // namespace holdfast::engine
