// Links that are closed instead of falling silent, so that elections begin at once.
#include <algorithm>
#include <string>
#include <vector>

#include "world.h"

namespace holdfast::sim {

void World::TellUnreachable(raft::NodeId at, raft::NodeId gone) {
  if (at == gone) return;
  ++report_[Count::kUnreachable];
  At(at).Later(
      Latency(), [gone](Node* node) { node->host()->NoteGone(gone); }, Machine::Way::kPeers);
}

// A firewall rejects a leader's links. It lives on, and a client asks both it and its successor.
void World::NextRejection() {
  After(1 + rng_.Below(3'000'000), [this] {
    if (repaired_) return;
    NextRejection();
    const auto range = static_cast<uint32_t>(rng_.Below(lineage_.ranges()));
    const uint32_t partition = truth_->map().OfSlot(EqualRange(range, lineage_.ranges()).first).id;
    const Machine* const leader = Leader(partition);
    if (leader == nullptr) return;
    const raft::NodeId id = leader->id();
    for (const auto& other : machines_) {
      if (other->id() == id || rng_.Chance(1, 8)) continue;
      cut_.insert({{id, other->id()}, {other->id(), id}});
      TellUnreachable(other->id(), id);
    }
    BreakLinksOf(id);
    const uint64_t lasts_us = rng_.Below(500'000);
    for (uint64_t us = 0; us < lasts_us; us += 15'000) {
      After(us, [this, id, range, partition] {
        const Machine* const next = Leader(partition);
        if (next != nullptr && next->id() != id)
          clients_->ProbeOwn(rng_.Chance(1, 3) ? id : next->id(), range);
      });
    }
    After(lasts_us, [this, id] {
      std::erase_if(cut_, [id](const Link& link) { return link.first == id || link.second == id; });
    });
  });
}

// One follower's link to its leader goes down and up, each time for less than an election timeout.
void World::CheckFlaps() {
  // A leader that learns of the last plan late hands over to the planned one.
  if (has_moves()) RunUntil(now_us_ + kLateViewUs);
  const uint32_t partition = truth_->map().first().id;  // the others are transferred to its leader
  // What the faults have delayed may still cause an election.
  const auto is_calm = [this] {
    const uint64_t terms = truth_->terms();
    RunUntil(now_us_ + 500'000);
    return truth_->terms() == terms && Converged();
  };
  if (!is_calm()) return;
  const raft::NodeId leader = Leader(partition)->id();
  const uint64_t term = At(leader).node()->group(partition).term();
  std::vector<raft::NodeId> followers = At(leader).node()->group(partition).membership().voters;
  std::erase(followers, leader);
  if (followers.size() < 2) return;
  const raft::NodeId follower = followers[rng_.Below(followers.size())];
  const uint64_t crashes_before = Crashes();
  for (int flap = 0; flap < 3; ++flap) {
    cut_ = {{leader, follower}, {follower, leader}};
    TellUnreachable(follower, leader);
    RunUntil(now_us_ + rng_.Below(100'000));
    cut_.clear();
    RunUntil(now_us_ + 100'000);
  }
  if (Crashes() != crashes_before) return;  // by a store's fault that was still to come
  const raft::Group& group = At(leader).node()->group(partition);
  if (group.role() == raft::Role::kLeader && group.term() == term) return;
  report_.Violation("the flapping link to node " + std::to_string(follower) + " has deposed node " +
                    std::to_string(leader) + ":" + Describe());
}

}  // namespace holdfast::sim
