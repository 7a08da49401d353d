#include "engine/route/open_partitions.h"

#include <vector>

#include "partition/partition.h"

namespace holdfast::engine {

void OpenPartitions::NoteRun(const ExecResult& result, const PartitionHost& core) {
  const std::vector<PartitionGate> gates = result.ClosedGates();
  const auto has_round = [](const PartitionGate& one) { return one.gate.round != 0; };
  if (!result.is_write || gates.empty() || std::ranges::any_of(gates, has_round)) {
    for (const PartitionGate& one : gates) Add(one.partition->id());
    return;
  }
  // A write with entries is final in all its partitions or in none, so any of them stands for it.
  const auto is_own = [&core](const PartitionGate& one) { return one.partition->host() == &core; };
  const auto own = std::ranges::find_if(gates, is_own);
  Clear();
  Add((own == gates.end() ? gates.front() : *own).partition->id());
}

}  // namespace holdfast::engine
