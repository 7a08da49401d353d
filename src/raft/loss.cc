// A node that has forgotten what it had promised; the rules are in loss.h.
#include "raft/loss.h"

#include <algorithm>

#include "base/check.h"
#include "raft/core.h"
#include "raft/quorum.h"

namespace holdfast::raft {

HardState AfterLoss(uint64_t term) {
  return {.term = term + kTermsAfterLoss, .voted_for = kForgotten};
}

bool CanDoWithout(const Membership& membership, NodeId node) {
  return TallyOfQuorum(membership, [node](NodeId voter) {
           return voter == node ? Vote::kRejected : Vote::kGranted;
         }) == Tally::kWon;
}

bool HasForgotten(const HardState& state, const LogPosition& last) {
  return state.voted_for == kForgotten && last.term < state.term;
}

bool Group::Core::HasForgotten() const { return raft::HasForgotten(hard_state_, log_.last()); }

bool Group::Core::DiskHasForgotten() const {
  if (durable_hard_state_.voted_for != kForgotten) return false;
  return log_.TermAt(std::max(durable_index_, log_.base().index)) < durable_hard_state_.term;
}

// The leader of this term counts on entries that aren't here. It hears of the new term by the
// answer to its next message.
//
// When it can't be replaced without this node, as in a group of two, it needs this node's vote. It
// has everything that is committed, and nobody else could be elected without its vote.
void Group::Core::AdmitLoss() {
  CHECK_MSG(!alone_is_quorum_, "this node's disk lost entries it had confirmed");
  const bool may_vote = !CanDoWithout(membership_, config_.self);
  SetHardState(may_vote ? HardState{.term = hard_state_.term + 1, .voted_for = kNoNode}
                        : AfterLoss(hard_state_.term));
  BecomeFollower(hard_state_.term, kNoNode);
}

}  // namespace holdfast::raft
