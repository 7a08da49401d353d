// The nodes' pulses: threads of their own, on connections of their own
// (transport/node_heartbeat.h).
#include "world.h"

namespace holdfast::sim {
namespace {

constexpr uint64_t kBeatUs = 60'000;
constexpr int64_t kStallLimitMs = 10'000;

}  // namespace

transport::Liveness* World::Machine::liveness() {
  if (node_ == nullptr || stopped_until_us_ > world_->now_us_) return nullptr;
  if (liveness_ == nullptr) liveness_ = std::make_unique<transport::Liveness>(1, kStallLimitMs);
  return liveness_.get();
}

void World::Machine::ExchangeLiveness() {
  std::vector<transport::GroupLiveness> groups;
  for (uint32_t p = 0; p < node_->partitions(); ++p) {
    const raft::Group& group = node_->group(p);
    groups.push_back({p, group.role() == raft::Role::kLeader ? group.term() : 0});
  }
  std::vector<raft::NodeId> linked;
  for (const auto& machine : world_->machines_) linked.push_back(machine->id());
  liveness_->Tell(0, clock_.MonotonicMs(), std::move(groups), std::move(linked));
  liveness_->Take(0, [this](raft::NodeId from, const transport::GroupLiveness& role) {
    node_->partition(role.group)->replica()->NoteAlive(from, role.leads);
  });
}

void World::Beat() {
  for (const auto& from : machines_) {
    const transport::Liveness* const liveness = from->liveness();
    if (liveness == nullptr) continue;
    for (const auto& to : machines_) {
      const Link link{from->id(), to->id()};
      if (to == from || cut_.contains(link) || liveness_rng_.Chance(1, 20)) continue;
      After(20 + liveness_rng_.Below(weather_.latency_us),
            [to = to.get(), id = from->id(),
             groups = liveness->For(to->id(), from->clock().MonotonicMs())] {
              if (transport::Liveness* const there = to->liveness()) {
                there->Heard(id, /*run=*/0, to->clock().MonotonicMs(), groups);
              }
            });
    }
  }
  After(kBeatUs, [this] { Beat(); });
}

}  // namespace holdfast::sim
