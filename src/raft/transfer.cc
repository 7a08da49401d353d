// Leadership is handed to another node (Raft dissertation, section 3.10; docs/pitfalls.md P09).
#include <algorithm>

#include "base/check.h"
#include "raft/core.h"

namespace holdfast::raft {

void Group::Core::On(const TransferLeadership& transfer) {
  const bool is_new = transfer_to_ == kNoNode;
  out_->transfer = StartTransfer(transfer.to);
  if (is_new) transfer_waits_ = transfer.waits;
}

void Group::Core::On(const EndTransferWait&) {
  transfer_waits_ = false;
  ContinueTransfer();
}

Refusal Group::Core::StartTransfer(NodeId to) {
  if (role_ != Role::kLeader) return Refusal::kNotLeader;
  if (transfer_to_ != kNoNode) return to == transfer_to_ ? Refusal::kNone : Refusal::kTransferring;
  const Peer* const peer = FindPeer(to);
  const auto& voters = membership_.voters;
  if (peer == nullptr || std::find(voters.begin(), voters.end(), to) == voters.end()) {
    return Refusal::kInvalid;
  }
  if (peer->progress.state() == Progress::State::kSnapshot) return Refusal::kNotCaughtUp;
  transfer_to_ = to;
  transfer_elapsed_ms_ = 0;
  timeout_now_ms_ = kNotSent;
  // A round of its own makes sure that a quorum still answers, and that reads which the caller has
  // taken already get a round before this node hands over.
  if (!reads_.full()) {
    reads_.Push({.round = ++last_round_, .asker = config_.self});
    last_own_round_ = last_round_;
  }
  SendHeartbeats(/*urgent=*/true);
  return Refusal::kNone;
}

// No proposal makes the log longer meanwhile, so the target catches up with its end. What is not
// committed by then, or not confirmed, would be in doubt for the callers of this node.
void Group::Core::ContinueTransfer() {
  if (transfer_to_ == kNoNode || transfer_waits_) return;
  if (transfer_elapsed_ms_ >= config_.election_timeout_ms) return;  // see NoteState
  CHECK(role_ == Role::kLeader);
  const Peer* const peer = FindPeer(transfer_to_);
  CHECK(peer != nullptr);
  // A leader that isn't ready has served no reads, and may never be: its disk may hang.
  const bool reads_wait = ready() && !reads_.empty() && reads_.front().round <= last_own_round_;
  if (peer->progress.match() != log_.last_index() || commit_index_ != log_.last_index() ||
      reads_wait || timeout_now_ms_ == transfer_elapsed_ms_) {
    return;
  }
  // The target gets a whole timeout to answer. What this node proposed while the target campaigns
  // would be in doubt.
  if (timeout_now_ms_ == kNotSent) transfer_elapsed_ms_ = 0;
  timeout_now_ms_ = transfer_elapsed_ms_;
  SendTimeoutNow(peer->id);
}

void Group::Core::TickTransfer(uint64_t elapsed_ms) {
  if (transfer_to_ == kNoNode) return;
  transfer_elapsed_ms_ += elapsed_ms;
  if (transfer_elapsed_ms_ < config_.election_timeout_ms) return;
  if (Peer* const peer = FindPeer(transfer_to_)) {
    peer->stalls = peer->progress.match() < log_.last_index();
  }
  transfer_to_ = kNoNode;
  FinishChange();  // what waited for the end of the transfer
}

// The receiver may be elected in spite of the promises that the others have made to this leader,
// and the message may arrive at any time. So this leader doesn't count on a promise again in this
// term.
void Group::Core::SendTimeoutNow(NodeId to) {
  lease_dropped_ = true;
  Send(MessageKind::kTimeoutNow, to).message.position = log_.last();
}

// The message is too old when the log has grown since: the leader has gone on. One of an earlier
// term doesn't get here.
void Group::Core::OnTimeoutNow(const Message& message) {
  HearLeader(message.from);
  if (MayCampaign() && log_.last() == message.position) Campaign(true);
}

}  // namespace holdfast::raft
