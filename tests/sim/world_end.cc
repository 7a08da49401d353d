// The end of a run: all is repaired, the group converges, and everything is checked.
#include <algorithm>

#include "raft/membership.h"
#include "sessions.h"
#include "world.h"

namespace holdfast::sim {

void World::Repair() {
  repaired_ = true;
  cut_.clear();
  snapshot_rate_ = kUnlimited;
  weather_.bytes_per_second = weather_.break_per_mille = 0;
  weather_.loss_per_mille = weather_.late_per_mille = weather_.slow_disk_per_mille = 0;
  // The requests that are left may have to load hundreds of values, one at a time.
  weather_.persist_us = std::min<uint64_t>(weather_.persist_us, 10'000);
  clients_->Stop();
  if (pipelines_ != nullptr) pipelines_->Stop();
  if (histories_ != nullptr) histories_->Stop();
  for (const auto& machine : machines_) machine->Repair();
  if (has_moves()) Gather(AnyNode());  // for the last transaction, which reads all lists
  const uint64_t deadline_us = now_us_ + kConvergeUs;
  bool read = false;
  while (report_.violation.empty()) {
    RunUntil(now_us_ + kLookUs);
    if (!report_.violation.empty()) return;
    const bool done =
        clients_->idle() && Converged() && (histories_ == nullptr || histories_->ReadEverything());
    if (done && read && (pipelines_ == nullptr || pipelines_->ReadEverything(LeadersOfRanges())))
      break;
    if (done && !read) {
      clients_->AskEverything();
      read = true;
    }
    if (now_us_ > deadline_us) report_.Violation("does not converge:" + Describe());
  }
  if (!report_.violation.empty()) return;
  for (const auto& machine : machines_) truth_->CompareState(*machine->node());
  CheckBounds();
  CheckDigests();
  if (pipelines_ != nullptr) pipelines_->Check();
  clients_->Check();
  if (histories_ != nullptr) histories_->Check(truth_->CheckedPast());
  if (closes_links_ && report_.violation.empty()) CheckFlaps();
  if (has_notes_ && report_.violation.empty()) CheckFailover();
  // Plans would move the leader back at once.
  const bool hands_over = has_notes_ && !has_moves() && report_.violation.empty();
  if (hands_over && (IsOfHandovers(mutant_) || rng_.Chance(1, 3))) CheckHandover();
}

// One leads, and the members have everything, in their stores, too. All requests are answered.
bool World::Converged() {
  if (now_us_ <= last_pause_us_) return false;
  for (const uint32_t p : truth_->map().partition_ids()) {
    Machine* const leader = Leader(p);
    if (leader == nullptr || !leader->node()->partition(p)->ready()) return false;
    const raft::Group& best = leader->node()->group(p);
    if (best.changing() || best.commit_index() != best.last_index()) return false;
    // Nothing is left of distributed transactions.
    const engine::Partition& led = *leader->node()->partition(p);
    if (led.has_latches() || !led.keyspace().txn_records().commit_records().empty()) return false;
    for (const auto& machine : machines_) {
      if (machine->node() == nullptr || machine->node()->HasRequests()) return false;
      if (!raft::IsMemberOf(best.membership(), machine->id())) continue;
      engine::Partition* const partition = machine->node()->partition(p);
      const raft::Group& group = partition->replica()->group();
      if (group.term() != best.term() || group.membership() != best.membership()) return false;
      if (group.leader() != leader->id() || group.is_damaged()) return false;
      if (group.applied_index() != best.last_index()) return false;
      if (partition->applied_index() != best.last_index()) return false;
      if (machine->node()->stored_index(p) != best.last_index()) return false;
      if (!partition->follows() && !partition->ready()) return false;
    }
    if (has_moves() && !IsPlaced(p)) return false;
  }
  return true;
}

void World::CheckBounds() {
  // What is stored, and more than what may be kept for others, is gone from log and memory.
  constexpr uint64_t kMostFileBytes = 330'000;  // five segments that are filled ahead
  // A segment is as long as its last frame needs, which may have any number of large entries.
  const bool files_are_bounded = histories_ == nullptr || !histories_->has_ballast();
  for (const auto& machine : machines_) {
    bool member = true;
    for (const uint32_t p : truth_->map().partition_ids()) {
      const raft::Group& group = machine->node()->group(p);
      const raft::Group& best = Leader(p)->node()->group(p);
      member &= has_moves() || raft::IsMemberOf(best.membership(), machine->id());  // or has left
      if (!raft::IsMemberOf(best.membership(), machine->id())) continue;
      const uint64_t limit = machine->node()->options().group.max_retained_bytes + 4000;
      if (group.log_bytes() > limit) {
        report_.Violation("node " + std::to_string(machine->id()) + " keeps " +
                          std::to_string(group.log_bytes()) + " bytes of log in memory");
      }
    }
    // A node that is removed may never hear what became of a parent's last entries. Their files go
    // with the parent, which is never deleted here.
    const bool keeps_parent = std::ranges::any_of(lineage_.ids(), [&](uint32_t p) {
      const raft::Group& group = machine->node()->group(p);
      return has_moves() && truth_->map().IsSealed(p) &&
             !machine->node()->partition(p)->is_sealed() &&
             group.last_index() > group.applied_index();
    });
    if (keeps_parent) continue;
    if (member && files_are_bounded && machine->disks().files.UsedBytes() > kMostFileBytes) {
      report_.Violation("node " + std::to_string(machine->id()) + " keeps " +
                        std::to_string(machine->disks().files.UsedBytes()) +
                        " bytes of log:" + Describe());
    }
  }
}

std::string World::Describe() {
  std::string text;
  const auto list = [&text](const char* name, const std::vector<raft::NodeId>& ids) {
    text += std::string(" ") + name;
    for (const raft::NodeId id : ids) text += " " + std::to_string(id);
  };
  for (const auto& machine : machines_) {
    text += "\n  node " + std::to_string(machine->id());
    if (machine->node() == nullptr) {
      text += " is down";
      continue;
    }
    if (machine->node()->HasRequests()) {
      text += " has requests" + machine->node()->sessions()->Describe();
    }
    for (uint32_t p = 0; p < partitions_; ++p) {
      const engine::Partition* const partition = machine->node()->partition(p);
      const raft::Group& group = machine->node()->group(p);
      text +=
          "\n    group " + std::to_string(p) + ": role " +
          std::to_string(static_cast<int>(group.role())) + ", term " +
          std::to_string(group.term()) + ", leader " + std::to_string(group.leader()) + ", log " +
          std::to_string(group.first_index()) + " to " + std::to_string(group.last_index()) +
          ", committed " + std::to_string(group.commit_index()) + ", applied " +
          std::to_string(partition->applied_index()) + ", stored " +
          std::to_string(machine->node()->stored_index(p)) + (partition->ready() ? ", ready" : "") +
          (partition->follows() ? ", follows" : "") +
          (partition->is_sealed() ? ", has ended" : "") + (group.has_left() ? ", has left" : "") +
          (group.is_damaged() ? ", is damaged" : "") + (group.changing() ? ", changing;" : ";");
      list("voters", group.membership().voters);
      list("outgoing", group.membership().outgoing);
      list("learners", group.membership().learners);
    }
  }
  return text;
}

}  // namespace holdfast::sim
