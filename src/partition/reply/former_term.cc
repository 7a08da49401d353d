#include "partition/reply/former_term.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "partition/partition.h"
#include "raft/membership.h"

namespace holdfast::engine {

// ---- While the partition leads

void FormerTerm::NoteMembers() {
  const raft::Membership& members = partition_->replica()->group().membership();
  // What changes the meta group's records also acts outside its log.
  is_possible_ = !partition_->is_meta() && (members.voters.size() > 1 || raft::IsJoint(members));
}

void FormerTerm::NoteLastGate(uint64_t client, uint64_t index) {
  latest_.index = std::max(latest_.index, index);
  touched_->Touch(HashOfClient(client), index, partition_->commit_index());
  last_client_ = client;
  last_index_ = index;
}

// ---- When it steps down

void FormerTerm::Begin(uint64_t term) {
  CHECK(waiting_.empty());
  term_ = term;
  began_ms_ = host_->clock().MonotonicMs();
  final_ = {partition_->applied_index(), LogPoint::kWhole};
  is_cut_off_ = false;
  if (!partition_->IsOpen(latest_) || is_unheard()) ++unheard_;
  latest_ = {};
  last_index_ = 0;
}

void FormerTerm::Take(GateQueue::Item item, bool may_keep_memory) {
  const Gate& gate = item.gate;
  const uint64_t proposed_index = partition_->proposed_index();
  if (!gate.point.is_set()) return item.waiter->OnGateLost(gate.index <= proposed_index);
  if (may_keep_memory && gate.round != 0 && item.waiter->IsOfWrite()) {
    Count(*item.waiter, LostWrite::kInMemory);
    return item.waiter->OnGateLost(/*proposed=*/true);
  }
  if (gate.point.index > proposed_index) {
    Count(*item.waiter, LostWrite::kNotApplied);
    return item.waiter->OnGateUndone();
  }
  waiting_.push_back(std::move(item));
}

// ---- Afterwards

void FormerTerm::Hear(const raft::Entry& entry, const SharedBytes& payload) {
  if (entry.term != term_) return;
  if (entry.kind != raft::EntryKind::kData) {
    if (!is_cut_off_) final_ = {entry.index, LogPoint::kWhole};
    return;
  }
  CHECK_MSG(!is_cut_off_ || payload == nullptr, "an entry is final behind an aborted part");
  is_cut_off_ = payload == nullptr || payload->size() < entry.payload->size();
  if (payload == nullptr) return;
  final_ = {entry.index, is_cut_off_ ? static_cast<uint32_t>(payload->size()) : LogPoint::kWhole};
}

void FormerTerm::Close() {
  for (const GateQueue::Item& item : std::exchange(waiting_, {})) {
    const bool stands = item.gate.point <= final_;
    Count(*item.waiter, stands ? LostWrite::kAnswered : LostWrite::kNotApplied);
    stands ? item.waiter->OnGateOpen() : item.waiter->OnGateUndone();
  }
}

void FormerTerm::GiveUp(LostWrite why) {
  for (const GateQueue::Item& item : std::exchange(waiting_, {})) {
    Count(*item.waiter, why);
    item.waiter->OnGateLost(/*proposed=*/true);
  }
}

void FormerTerm::Tick(int64_t now_ms) {
  if (waiting_.empty()) return;
  const bool is_overdue = now_ms - began_ms_ >= host_->config().cluster_retry_timeout_ms;
  if (is_overdue || host_->draining()) GiveUp(LostWrite::kNotClosed);
}

void FormerTerm::Count(const GateWaiter& waiter, LostWrite what) {
  if (waiter.IsOfWrite()) host_->stats()->CountLostWrite(what);
}

}  // namespace holdfast::engine
