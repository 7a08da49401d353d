// When a log can't help any more: the leader asks for a snapshot to be sent, a follower takes one
// in (Raft paper, section 7; docs/pitfalls.md P15, P16). Only positions and memberships pass
// through here; the caller moves the bytes.
#include <algorithm>

#include "base/check.h"
#include "raft/core.h"
#include "raft/membership.h"

namespace holdfast::raft {

// --- The leader --------------------------------------------------------------------------------

void Group::Core::NeedSnapshot(Peer* peer) {
  if (is_damaged()) return;
  peer->progress.BecomeSnapshot(log_.base().index);
  peer->catches_up = true;
  out_->snapshots_to_send.push_back(peer->id);
}

// The report doesn't count as an answer of the follower: it only moves the guess. After a failure
// another snapshot is asked for once the follower answers again, and says that it still needs one.
void Group::Core::On(const SnapshotStatus& status) {
  Peer* const peer = role_ == Role::kLeader ? FindPeer(status.peer) : nullptr;
  if (peer != nullptr) peer->gets_state = false;
  if (peer == nullptr || peer->progress.state() != Progress::State::kSnapshot) return;
  const bool ok = status.ok && log_.Contains(status.position);
  peer->progress.SnapshotEnded(ok ? status.position.index : 0);
  peer->catches_up = ok;
  if (ok && !SendAppend(peer)) SendEmptyAppend(peer);
}

// A follower may lead next, and doesn't know what the others lack: it keeps what the limit allows.
uint64_t Group::Core::CompactionIndex(uint64_t applied) const {
  CHECK(applied <= applied_index_);
  const uint64_t within = log_.IndexWithin(config_.max_retained_bytes);
  if (role_ != Role::kLeader) return std::min(alone_is_quorum_ ? applied : within, applied);
  uint64_t index = applied;
  for (const Peer& peer : peers_) {
    const bool transfer = peer.progress.state() == Progress::State::kSnapshot ||
                          (peer.catches_up && (peer.active || peer.was_active));
    const uint64_t limit =
        transfer ? log_.IndexWithin(config_.max_transfer_retained_bytes) : within;
    index = std::min(index, std::max(peer.progress.dispensable(), limit));
  }
  return index;
}

// --- The follower ------------------------------------------------------------------------------

// A leader has everything that is committed in its log.
bool Group::Core::WantsSnapshot(LogPosition last) const {
  if (damage_ == Damage::kState) return role_ != Role::kLeader && last.index >= applied_index_;
  // With the snapshot, only the hard state tells a restart that this node has no vote.
  if (damage_ == Damage::kPosition && durable_sequence_ < issued_sequence_) return false;
  return role_ != Role::kLeader && last.index > commit_index_ && last.index >= left_at_;
}

void Group::Core::On(const InstallSnapshot& snapshot) {
  const LogPosition last = snapshot.last;
  CHECK_MSG(last.index > 0 && last.term > 0 && last.term <= snapshot.term &&
                ValidateMembership(snapshot.membership).ok(),
            "a snapshot that makes no sense was switched in");
  if (!WantsSnapshot(last)) return;
  // A snapshot from an earlier leader is taken, too: what that leader had applied stays committed.
  if (snapshot.term > hard_state_.term) {
    BecomeFollower(snapshot.term, snapshot.leader);
  } else if (snapshot.term == hard_state_.term && snapshot.leader != kNoNode) {
    HearLeader(snapshot.leader);
  } else if (role_ != Role::kFollower) {
    BecomeFollower(hard_state_.term, kNoNode);
  }
  // If this log contains the snapshot's end, the entries behind it may have been confirmed to a
  // leader, so they stay. If not, they follow something else, and can't be committed.
  if (!log_.Contains(last)) {
    log_.Reset(last);
    out_->reset = last;
    durable_index_ = last.index;
    configurations_.clear();
  }
  // The state machine has it on disk, whatever the log has.
  durable_index_ = std::max(durable_index_, last.index);
  left_at_ = 0;
  damage_ = Damage::kNone;
  commit_index_ = std::max(commit_index_, last.index);
  applied_index_ = last.index;
  std::erase_if(configurations_, [&](const Configuration& c) { return c.index <= last.index; });
  configurations_.insert(configurations_.begin(), {.index = 0, .membership = snapshot.membership});
  ForgetConfigurations(commit_index_);
  UseConfiguration();
  out_->installed = last;
  if (leader_ == kNoNode) return;
  Outgoing& reply = Send(MessageKind::kAppendReply, leader_);
  reply.after = AfterLog();
  reply.message.position.index = last.index;
}

}  // namespace holdfast::raft
