// Splits, merges and renewals among the faults. The world stands for the meta group, whose plans
// all nodes know (lineage.h), and for the leader's reshaper, which tries until the parents end.
#include <algorithm>

#include "children.h"
#include "world.h"

namespace holdfast::sim {
namespace {

constexpr uint64_t kTryUs = 40'000;  // at most, between two attempts

}  // namespace

void World::NextRepartition(size_t number) {
  if (number == lineage_.repartitions().size()) return;
  const uint64_t pause_us = weather_.run_us / lineage_.repartitions().size();
  // Often the next one comes while nodes are still busy with this one.
  After(1 + rng_.Below(rng_.Chance(1, 3) ? kTryUs : pause_us), [this, number] { End(number); });
}

void World::End(size_t number) {
  if (repaired_) return;
  const data::Repartition& repartition = lineage_.repartitions()[number];
  const uint32_t first = repartition.parents.front().id;
  if (truth_->map().IsSealed(first)) return NextRepartition(number + 1);
  if (has_moves() && repartition.merges()) ColocateCopies(first, repartition.parents.back().id);
  if (Machine* const leader = Leader(first)) {
    leader->Later(0, [&repartition](Node* node) { node->children()->TryToSeal(repartition); });
  }
  After(1 + rng_.Below(kTryUs), [this, number] { End(number); });
}

uint32_t World::AnyPartition() {
  const std::vector<uint32_t>& ids = truth_->map().partition_ids();
  return ids[rng_.Below(ids.size())];
}

}  // namespace holdfast::sim
