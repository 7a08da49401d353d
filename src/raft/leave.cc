// A node that is no member any more throws its state away, and may become a member again later.
//
// It keeps its id, term and vote. But nodes that were away may still go by a membership in which it
// is a voter, and without its log it would elect any of them:
//
//     voters A B C     C is away     D E F replace them     A and B leave     C asks A for a vote
//
// So it has no vote until a snapshot has come that contains its removal. From then on its log has
// all that it ever confirmed as a voter.
#include <algorithm>

#include "base/check.h"
#include "raft/core.h"

namespace holdfast::raft {

// A later membership in the log may be one in which this node has confirmed entries as a voter.
// That doesn't hold for one that follows a committed entry of a later term: terms never fall along
// a log, so that membership was replaced, though no leader may ever tell this node.
bool Group::Core::MayLeave(uint64_t removed_at) const {
  if (damage_ == Damage::kPosition)
    return commit_index_ > 0 && durable_sequence_ == issued_sequence_;
  if (has_left() || role_ == Role::kLeader || log_.last_index() == 0) return false;
  const auto is_over = [this, removed_at](const Configuration& one) {
    return one.index <= removed_at ||
           (one.index > noted_commit_.index && log_.TermAt(one.index) < noted_commit_.term);
  };
  return commit_index_ <= removed_at && std::ranges::all_of(configurations_, is_over);
}

void Group::Core::On(const Leave& leave) {
  CHECK_MSG(MayLeave(leave.removed_at), "a member has thrown its state away");
  BecomeFollower(hard_state_.term, kNoNode);
  const LogPosition last{.index = commit_index_, .term = log_.TermAt(commit_index_)};
  log_.Reset(last);
  out_->reset = last;
  durable_index_ = applied_index_ = last.index;
  configurations_ = {{.index = 0, .membership = membership_}};
  left_at_ = leave.removed_at;
  damage_ = Damage::kNone;
}

void Group::Core::AskForSnapshot(const Message& append) {
  Message& reply = Send(MessageKind::kAppendReply, append.from).message;
  reply.rejected = reply.urgent = true;
}

// The message may be old. Then the snapshot is no news, and the member's next answer says so.
void Group::Core::OnHasLeft(Peer* peer) {
  if (peer->progress.state() == Progress::State::kSnapshot) return;
  peer->progress = Progress(1, config_.max_inflight_appends, config_.max_inflight_bytes);
  NeedSnapshot(peer);
}

}  // namespace holdfast::raft
