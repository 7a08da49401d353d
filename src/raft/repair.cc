// A node whose state machine is damaged gets a snapshot (README.md, "A damaged state machine").
#include <algorithm>

#include "raft/core.h"
#include "raft/loss.h"
#include "raft/membership.h"

namespace holdfast::raft {

// The node stays silent until a leader that needs it for its quorum has stepped down: without its
// log it could never help to elect the next one, while a store may become readable again.
void Group::Core::GiveUpLog(LogPosition committed) {
  if (lived_ms_ < 3 * config_.election_timeout_ms) return;
  SetHardState(AfterLoss(std::max(hard_state_.term, committed.term)));
  BecomeFollower(hard_state_.term, kNoNode);
  log_.Reset(committed);
  out_->reset = committed;
  commit_index_ = durable_index_ = applied_index_ = committed.index;
  left_at_ = 1;
}

// No leader will speak to a node that was removed. The news may be old, so it has no vote either.
void Group::Core::TickRemoved() {
  if (damage_ != Damage::kPosition || noted_commit_.term == 0 || commit_index_ > 0) return;
  GiveUpLog(noted_commit_);
}

// A transfer that was begun without this knowledge runs out. The leadership would come back in a
// new term, whose leader doesn't know either, and no snapshot would get through.
void Group::Core::NoteState(Peer* peer, bool is_lacking) {
  if (is_lacking && !peer->lacks_state && transfer_to_ == peer->id) {
    transfer_elapsed_ms_ = config_.election_timeout_ms;
  }
  peer->lacks_state = is_lacking;
  peer->gets_state &= is_lacking;
}

void Group::Core::ContinueRepair(Peer* peer, const Message& heartbeat_reply) {
  NoteState(peer, heartbeat_reply.rejected);
  if (!peer->lacks_state || peer->gets_snapshot()) return;
  if (!ready() || applied_index_ < heartbeat_reply.commit) return;
  peer->gets_state = peer->catches_up = true;
  out_->snapshots_to_send.push_back(peer->id);
}

// It doesn't wait for a commit, as a transfer would: that may need followers that need a snapshot.
bool Group::Core::YieldTo(const Peer& peer) {
  if (damage_ == Damage::kNone || peer.lacks_state || !IsVoterOf(membership_, peer.id) ||
      peer.progress.match() != log_.last_index()) {
    return false;
  }
  SendTimeoutNow(peer.id);
  BecomeFollower(hard_state_.term, kNoNode);
  return true;
}

}  // namespace holdfast::raft
