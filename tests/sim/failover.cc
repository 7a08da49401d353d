// At the end of a run one leader fails, and the clients of the nodes that live (bystanders.h) must
// not notice that, unless the world knows of something that ends the promise.
#include <algorithm>
#include <map>
#include <vector>

#include "raft/membership.h"
#include "snapshots.h"
#include "world.h"

namespace holdfast::sim {

void World::FailLeader(Machine* leader, bool crashes) {
  constexpr uint64_t kSilenceUs = 1'000'000;
  if (crashes) return leader->Crash(/*machine=*/rng_.Chance(1, 2));
  switch (rng_.Below(3)) {
    case 0:
      return leader->Pause(kSilenceUs);
    case 1:
      for (const auto& other : machines_) {
        if (other.get() == leader) continue;
        cut_.insert({{leader->id(), other->id()}, {other->id(), leader->id()}});
      }
      return After(kSilenceUs, [this] { cut_.clear(); });
    default:
      return BreakLinksOf(leader->id());
  }
}

bool World::RunUntilCalm(uint64_t crashes) {
  const uint64_t deadline_us = now_us_ + kConvergeUs;
  // A store's fault may still have been to come, and its node's clients get no replies.
  while (report_.violation.empty() && Crashes() == crashes) {
    if (bystanders_->idle() && cut_.empty() && Converged()) return true;
    if (now_us_ > deadline_us)
      report_.Violation("does not converge after a failover:" + Describe());
    RunUntil(now_us_ + kLookUs);
  }
  return false;
}

uint64_t World::SnapshotsInstalled() {
  uint64_t count = report_[Count::kSnapshotsInstalled];
  for (const auto& machine : machines_) {
    if (machine->node() != nullptr) count += machine->node()->snapshots()->installed();
  }
  return count;
}

void World::CheckFailover() {
  const bool spreads = machines_.front()->options().spreads;
  bystanders_ = std::make_unique<Bystanders>(this, lineage_.ranges(), spreads, rng_.Next());
  const uint64_t crashes = Crashes();
  // A node without a copy asks for the commit index when it sends a request, and this has passed.
  if (has_moves()) RunUntil(now_us_ + engine::Verdicts::kProbeMs * 1100);
  if (!RunUntilCalm(crashes)) return;
  const uint32_t partition = truth_->map().first().id;
  Machine* const leader = Leader(partition);
  const raft::Membership members = leader->node()->group(partition).membership();
  std::map<uint32_t, uint64_t> terms;
  for (const uint32_t id : truth_->map().partition_ids()) {
    terms[id] = Leader(id)->node()->group(id).term();
  }
  if (members.voters.size() < 3) return;
  const bool leader_crashes = rng_.Chance(1, 4);
  std::vector<raft::NodeId> origins;
  for (const auto& machine : machines_) {
    const bool hears_of_leaders = has_moves() || raft::IsMemberOf(members, machine->id());
    if ((machine.get() == leader && leader_crashes) || !hears_of_leaders) continue;
    origins.push_back(machine->id());
    machine->node()->SetRetryTimeout(20'000);
    bystanders_->Prepare(machine->id());
  }
  if (!RunUntilCalm(crashes)) return;
  const uint64_t snapshots = SnapshotsInstalled();
  const auto count_gaps = [this, &origins] {
    uint64_t count = 0;
    for (const raft::NodeId origin : origins) {
      count += At(origin).node()->stats()->lost_writes[static_cast<size_t>(
          engine::LostWrite::kLogHasGap)];
    }
    return count;
  };
  const uint64_t gaps = count_gaps();
  for (const raft::NodeId origin : origins) {
    bystanders_->Connect(origin);
    bystanders_->Connect(origin);
  }
  RunUntil(now_us_ + 5000 + rng_.Below(30'000));
  if (Crashes() != crashes) return;
  FailLeader(leader, leader_crashes);
  const uint64_t crashes_with_fault = Crashes();
  RunUntil(now_us_ + 50'000);
  bystanders_->Stop();
  if (!RunUntilCalm(crashes_with_fault)) return;
  const bool is_unnoticed = bystanders_->first_error().empty();
  if (!is_unnoticed) {
    const auto had_two = [&](const auto& one) {
      return Leader(one.first)->node()->group(one.first).term() > one.second + 1;
    };
    const bool had_two_elections = std::ranges::any_of(terms, had_two);
    // A leader that has started in that term can't answer the first attempt of a core without a
    // copy.
    const bool lacks_notes =
        SnapshotsInstalled() != snapshots || (has_moves() && count_gaps() != gaps);
    const bool is_busy = bystanders_->first_error().find(": BUSY ") != std::string::npos;
    if (!had_two_elections && !lacks_notes && !is_busy) {
      return report_.Violation("a client has noticed a failover: " + bystanders_->first_error());
    }
  }
  bystanders_->ReadLists(Leader(partition)->id());
  if (!RunUntilCalm(crashes_with_fault)) return;
  if (!bystanders_->first_error().empty()) {
    return report_.Violation("a read after a failover has failed: " + bystanders_->first_error());
  }
  if (const std::string why = bystanders_->WhyNotExact(); !why.empty()) {
    return report_.Violation("after a failover " + why);
  }
  if (!is_unnoticed) return;
  ++report_[Count::kFailoversUnnoticed];
  if (IsOfSendersReads(mutant_) || rng_.Chance(1, 3)) CheckForwardedReads(partition, origins);
}

void World::CheckForwardedReads(uint32_t partition, const std::vector<raft::NodeId>& origins) {
  constexpr uint64_t kApartUs = 900'000;
  const uint64_t crashes = Crashes();
  Machine* const leader = Leader(partition);
  const raft::NodeId reader = origins[rng_.Below(origins.size())];
  if (reader == leader->id()) return;
  // Either the reader is cut off with the leader, or it votes while that one is paused.
  const bool is_paused = rng_.Chance(1, 2);
  for (const auto& other : machines_) {
    const raft::NodeId id = other->id();
    if (id == leader->id() || id == reader) continue;
    cut_.insert({{leader->id(), id}, {id, leader->id()}});
    if (!is_paused) cut_.insert({{reader, id}, {id, reader}});
    TellUnreachable(id, leader->id());
  }
  if (is_paused) leader->Pause(kApartUs);
  const uint64_t until_us = now_us_ + kApartUs;
  const auto run_until = [this, until_us](const auto& holds) {
    while (!holds() && now_us_ < until_us) RunUntil(now_us_ + 1000);
    return holds();
  };
  const auto is_replaced = [&] {
    return Leader(partition) != nullptr && Leader(partition) != leader;
  };
  const auto is_answered = [this] { return bystanders_->idle(); };
  bool has_read = run_until(is_replaced);
  if (has_read) bystanders_->Append(Leader(partition)->id());
  has_read = has_read && run_until(is_answered);
  if (has_read) bystanders_->ReadLengths(reader);
  RunUntil(until_us + 100'000);
  cut_.clear();
  if (RunUntilCalm(crashes) && has_read && bystanders_->HasStaleRead()) {
    report_.Violation("a leader that was replaced has answered a read with an old value");
  }
}

}  // namespace holdfast::sim
