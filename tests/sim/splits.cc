// Splits, merges and renewals among the faults. The world stands for the meta group, whose plans
// all nodes know (lineage.h), and for the leader's reshaper, which tries until the ancestors end.
#include <algorithm>

#include "children.h"
#include "world.h"

namespace holdfast::sim {
namespace {

constexpr uint64_t kTryUs = 40'000;  // at most, between two attempts

}  // namespace

void World::NextSuccession(size_t number) {
  if (number == lineage_.successions().size()) return;
  const uint64_t pause_us = weather_.run_us / lineage_.successions().size();
  // Often the next one comes while nodes are still busy with this one.
  After(1 + rng_.Below(rng_.Chance(1, 3) ? kTryUs : pause_us), [this, number] { End(number); });
}

void World::End(size_t number) {
  if (repaired_) return;
  const data::Succession& succession = lineage_.successions()[number];
  const uint32_t first = succession.ancestors.front().id;
  if (truth_->map().HasEnded(first)) return NextSuccession(number + 1);
  if (has_moves() && succession.merges()) PlaceTogether(first, succession.ancestors.back().id);
  if (Machine* const leader = Leader(first)) {
    leader->Later(0, [&succession](Node* node) { node->heirs()->TryToEnd(succession); });
  }
  After(1 + rng_.Below(kTryUs), [this, number] { End(number); });
}

uint32_t World::AnyPartition() {
  const std::vector<uint32_t>& ids = truth_->map().partition_ids();
  return ids[rng_.Below(ids.size())];
}

}  // namespace holdfast::sim
