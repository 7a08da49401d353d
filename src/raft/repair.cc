// A node whose state machine is damaged gets a snapshot (README.md, "A damaged state machine").
#include <algorithm>

#include "base/check.h"
#include "raft/core.h"
#include "raft/loss.h"
#include "raft/membership.h"

namespace holdfast::raft {

// The node stays silent until a leader that needs it for its quorum has stepped down: without its
// log it could never help to elect the next one, while a store may become readable again.
void Group::Core::GiveUpLog(LogPosition committed) {
  CHECK_MSG(damage_ == Damage::kPosition, "gives up a log that it can vouch for");
  if (lived_ms_ < 3 * config_.election_timeout_ms) return;
  SetHardState(AfterLoss(std::max(hard_state_.term, committed.term)));
  BecomeFollower(hard_state_.term, kNoNode);
  log_.Reset(committed);
  out_->reset = committed;
  commit_index_ = durable_index_ = applied_index_ = committed.index;
  left_at_ = 1;
}

// A node that was removed never hears from a leader, so it gives up its log by itself. The news of
// its removal may be outdated, so it still has no vote afterwards.
void Group::Core::TickRemoved() {
  if (damage_ != Damage::kPosition || noted_commit_.term == 0 || commit_index_ > 0) return;
  GiveUpLog(noted_commit_);
}

// Records whether the peer's state machine is damaged. If that is news, a transfer of leadership to
// the peer ends. Otherwise the peer would hand the leadership back, the leader of the new term
// would again not know of the damage, and no snapshot would ever get through.
void Group::Core::NoteState(Peer* peer, bool is_lacking) {
  CHECK_MSG(peer->lacks_state || !peer->gets_state, "repairs a peer that is sound");
  if (is_lacking && !peer->lacks_state && transfer_to_ == peer->id) {
    transfer_elapsed_ms_ = config_.election_timeout_ms;
  }
  peer->lacks_state = is_lacking;
  if (!is_lacking) peer->gets_state = false;
}

void Group::Core::ContinueRepair(Peer* peer, const Message& heartbeat_reply) {
  NoteState(peer, heartbeat_reply.rejected);
  if (!peer->lacks_state || peer->gets_snapshot()) return;
  if (!ready() || applied_index_ < heartbeat_reply.commit) return;
  peer->gets_state = true;
  peer->catches_up = true;
  out_->snapshots_to_send.push_back(peer->id);
}

// A damaged leader hands over to the first sound voter that has its whole log. Unlike a transfer,
// this doesn't wait for a commit, which may depend on followers that need a snapshot first.
bool Group::Core::YieldTo(const Peer& peer) {
  if (!is_damaged()) return false;
  const bool is_sound_voter = !peer.lacks_state && IsVoterOf(membership_, peer.id);
  if (!is_sound_voter || peer.progress.match() != log_.last_index()) return false;
  SendTimeoutNow(peer.id);
  BecomeFollower(hard_state_.term, kNoNode);
  return true;
}

}  // namespace holdfast::raft
