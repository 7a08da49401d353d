// How a node becomes leader: pre-votes, votes, and which candidates get them (Raft dissertation,
// sections 3.4, 4.2.3 and 9.6).
//
// Voters that lose their leader campaign in the order of their ids, so votes aren't split, and a
// dead node's groups mostly get the same leader. A pre-vote may reach a voter just before that one
// notices the loss, so it is repeated at short intervals. After that, timeouts are random.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "raft/core.h"
#include "raft/membership.h"

namespace holdfast::raft {
namespace {

constexpr uint32_t kQuickTries = 3;

}  // namespace

// A node that is being removed campaigns until it knows that its removal is committed. Others may
// still go by an earlier configuration: they need its vote, and don't get it if its log is longer
// than theirs (Raft dissertation, section 4.2.2).
bool Group::Core::MayCampaign() const {
  if (HasForgotten() || has_left() || is_retired_) return false;
  return std::any_of(configurations_.begin(), configurations_.end(),
                     [this](const auto& c) { return IsVoterOf(c.membership, config_.self); });
}

void Group::Core::TickElection(uint64_t elapsed_ms) {
  CHECK(role_ != Role::kLeader);
  election_elapsed_ms_ += elapsed_ms;
  const uint64_t timeout_ms =
      leader_ == kNoNode ? election_timeout_ms_ : config_.election_timeout_ms + TurnMs();
  if (!MayCampaign()) {
    // It gives up a silent leader as voters do, and is then free to vote: it may have been promoted
    // without knowing (docs/pitfalls.md P13).
    if (leader_ != kNoNode && election_elapsed_ms_ >= timeout_ms) {
      BecomeFollower(hard_state_.term, kNoNode);
    }
    return;
  }
  if (alone_is_quorum_) {
    // No other node has to be asked. But until a moment ago there may have been another leader.
    if (role_ == Role::kFollower && !InLease()) Campaign(false);
    return;
  }
  // A damaged node can't serve, but its log may be the longest.
  const uint64_t delay_ms =
      is_damaged() || geography_.campaigns_late ? config_.election_timeout_ms : 0;
  if (election_elapsed_ms_ < timeout_ms + delay_ms || InLease()) return;
  // A candidate waits for its own disk, however long that takes: its requests have not even left,
  // and another campaign would only make the write under way worthless.
  if (role_ == Role::kCandidate && durable_hard_state_ != hard_state_) return;
  PreCampaign();
}

// The randomness keeps voters from campaigning together again and again, and groups from doing so
// after a restart of their node (P20).
void Group::Core::ResetElectionTimer() {
  election_elapsed_ms_ = 0;
  election_timeout_ms_ = config_.election_timeout_ms + rng_.Below(config_.election_timeout_ms);
  if (quick_tries_ > 0) election_timeout_ms_ = config_.heartbeat_interval_ms;
}

uint64_t Group::Core::TurnMs() const {
  uint64_t before = 0;
  for (const NodeId node : membership_.voters) before += node != leader_ && node < config_.self;
  return std::min(before * config_.heartbeat_interval_ms / 2, config_.election_timeout_ms - 1);
}

// If the leader lives, the voters that still hear it refuse the pre-vote.
void Group::Core::On(const PeerGone& gone) {
  if (role_ != Role::kFollower || leader_ == kNoNode || gone.node != leader_) return;
  const uint64_t turn_ms = TurnMs();
  BecomeFollower(hard_state_.term, kNoNode);
  quick_tries_ = kQuickTries;
  election_timeout_ms_ = promise_ms_ + turn_ms;
}

void Group::Core::BecomeFollower(uint64_t term, NodeId leader) {
  CHECK(term >= hard_state_.term && leader != config_.self);
  if (term > hard_state_.term || leader != kNoNode) quick_tries_ = 0;
  if (term > hard_state_.term) {
    SetHardState({.term = term, .voted_for = HasForgotten() ? kForgotten : kNoNode});
  }
  RefuseReads();
  peers_.clear();
  votes_.clear();
  transfer_to_ = kNoNode;
  role_ = Role::kFollower;
  leader_ = leader;
  ResetElectionTimer();
}

// Asks whether a campaign would be won, without disturbing the group by a new term (P10).
void Group::Core::PreCampaign() {
  CHECK(MayCampaign() && role_ != Role::kLeader);
  RefuseReads();
  if (leader_ != kNoNode) quick_tries_ = kQuickTries;
  if (quick_tries_ > 0) --quick_tries_;
  role_ = Role::kPreCandidate;
  leader_ = kNoNode;
  votes_.clear();
  ResetElectionTimer();
  AskForVotes(MessageKind::kPreVote, hard_state_.term + 1, false);
}

void Group::Core::Campaign(bool transfer) {
  was_handed_over_ = transfer;
  CHECK(MayCampaign() && role_ != Role::kLeader);
  CHECK_MSG(transfer || !config_.lease_promises || promise_ms_ == 0,
            "votes against its own promise");
  RefuseReads();
  quick_tries_ = 0;
  role_ = Role::kCandidate;
  leader_ = kNoNode;
  votes_.clear();
  ResetElectionTimer();
  SetHardState({.term = hard_state_.term + 1, .voted_for = config_.self});
  AskForVotes(MessageKind::kVote, hard_state_.term, transfer);
}

void Group::Core::On(const LeadFirst& first) {
  if (hard_state_.term == first.founded_term && leader_ == kNoNode && MayCampaign()) Campaign(true);
}

void Group::Core::On(const Retire&) {
  if (std::exchange(is_retired_, true)) return;
  BecomeFollower(hard_state_.term, kNoNode);
}

void Group::Core::AskForVotes(MessageKind kind, uint64_t term, bool transfer) {
  const auto ask = [&](NodeId node) {
    if (node == config_.self) return;
    Message& request = Send(kind, node).message;
    request.term = term;
    request.position = log_.last();
    request.urgent = transfer;
  };
  for (const NodeId node : membership_.voters) ask(node);
  for (const NodeId node : membership_.outgoing) {
    const auto& voters = membership_.voters;
    if (std::find(voters.begin(), voters.end(), node) == voters.end()) ask(node);
  }
}

// The first answer of a voter stands.
void Group::Core::RecordVote(NodeId from, bool granted) {
  if (!IsVoterOf(membership_, from)) return;
  const auto is_from = [from](const auto& vote) { return vote.first == from; };
  if (std::any_of(votes_.begin(), votes_.end(), is_from)) return;
  votes_.emplace_back(from, granted ? Vote::kGranted : Vote::kRejected);
  CountVotes();
}

void Group::Core::CountVotes() {
  CHECK(role_ == Role::kPreCandidate || role_ == Role::kCandidate);
  // This node's own vote counts when it is durable, like every other vote (P05). A pre-vote
  // promises nothing, so there is nothing to make durable.
  const bool own_counts = role_ == Role::kPreCandidate || durable_hard_state_ == hard_state_;
  const Tally tally = TallyOfQuorum(membership_, [&](NodeId node) {
    if (node == config_.self) return own_counts ? Vote::kGranted : Vote::kMissing;
    for (const auto& [voter, vote] : votes_) {
      if (voter == node) return vote;
    }
    return Vote::kMissing;
  });
  if (tally == Tally::kLost) {
    BecomeFollower(hard_state_.term, kNoNode);
  } else if (tally == Tally::kWon && role_ == Role::kPreCandidate) {
    Campaign(false);
  } else if (tally == Tally::kWon && own_counts) {
    BecomeLeader();
  }
}

void Group::Core::BecomeLeader() {
  CHECK(role_ == Role::kCandidate && durable_hard_state_ == hard_state_);
  role_ = Role::kLeader;
  leader_ = config_.self;
  votes_.clear();
  heartbeat_elapsed_ms_ = 0;
  quorum_elapsed_ms_ = 0;
  transfer_to_ = kNoNode;
  lease_dropped_ = false;
  CHECK(peers_.empty());
  AddPeers(log_.last_index() + 1);
  // Without an entry of its own term a leader could commit nothing (P01), and so would
  // never learn what its predecessors had committed (P02).
  term_start_index_ = log_.last_index() + 1;
  AppendAsLeader(EntryKind::kNoop, nullptr);
}

bool Group::Core::IsUpToDate(LogPosition last) const {
  if (has_left()) return false;  // it can't tell
  const LogPosition own = log_.last();
  return last.term > own.term || (last.term == own.term && last.index >= own.index);
}

// Every node answers, voter or not: the candidate may know a newer membership (P13).
void Group::Core::OnPreVote(const Message& message) {
  const bool granted = message.term > hard_state_.term && role_ != Role::kLeader && !InLease() &&
                       !HasForgotten() && IsUpToDate(message.position);
  Message& reply = Send(MessageKind::kPreVoteReply, message.from).message;
  reply.rejected = !granted;
  if (!granted) return;
  reply.term = message.term;
  // This node gives up its turn, since the election may take longer than the time between two. It
  // does so once for each lost leader, so a node that can't win holds up nobody for long.
  const bool has_turn = leader_ != kNoNode || quick_tries_ > 0;
  const bool goes_first = role_ == Role::kPreCandidate && config_.self < message.from &&
                          message.position == log_.last();
  if (!has_turn || goes_first) return;
  quick_tries_ = 0;
  BecomeFollower(hard_state_.term, kNoNode);
}

void Group::Core::OnPreVoteReply(const Message& message) {
  if (role_ != Role::kPreCandidate) return;
  if (!message.rejected && message.term != hard_state_.term + 1) return;  // of another campaign
  RecordVote(message.from, !message.rejected);
}

void Group::Core::OnVote(const Message& message) {
  CHECK(message.term == hard_state_.term);
  const bool granted = (hard_state_.voted_for == message.from) ||
                       (hard_state_.voted_for == kNoNode && leader_ == kNoNode &&
                        (message.urgent || !InLease()) && IsUpToDate(message.position));
  if (granted) {
    SetHardState({.term = hard_state_.term, .voted_for = message.from});
    election_elapsed_ms_ = 0;
  }
  // Leaves when the vote is durable (P06): given twice, it would elect two leaders.
  Send(MessageKind::kVoteReply, message.from).message.rejected = !granted;
}

void Group::Core::OnVoteReply(const Message& message) {
  CHECK(message.term == hard_state_.term);
  if (role_ == Role::kCandidate) RecordVote(message.from, !message.rejected);
}

}  // namespace holdfast::raft
