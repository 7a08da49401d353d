// A node whose state machine is damaged gets a snapshot (README.md, "A damaged state machine").
#include "raft/core.h"
#include "raft/loss.h"
#include "raft/membership.h"

namespace holdfast::raft {

// Only now is it certain that the group goes on without this node. Until then the disk stays as it
// is: it may have the only copy.
void Group::Core::GiveUpLog() {
  SetHardState(AfterLoss(hard_state_.term));
  BecomeFollower(hard_state_.term, kNoNode);
  out_->reset = log_.base();
  left_at_ = 1;
}

void Group::Core::ContinueRepair(Peer* peer, const Message& heartbeat_reply) {
  peer->lacks_state = heartbeat_reply.rejected;
  peer->gets_state &= peer->lacks_state;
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
