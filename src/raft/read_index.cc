// Linearizable reads: when a round that the caller started is confirmed (Raft dissertation,
// section 6.4), on the leader itself or asked for by a follower.
#include <algorithm>

#include "base/check.h"
#include "raft/core.h"

namespace holdfast::raft {
namespace {

constexpr size_t kMostVotersOfPair = 3;  // of so many, two are a quorum

}  // namespace

void Group::Core::On(const ReadIndex& read) {
  CHECK_MSG(read.round > last_asked_, "read rounds must grow");
  last_asked_ = read.round;
  NoteClock(read.now_ms);
  if (role_ == Role::kLeader) {
    StartRound(kNoNode, read.round, read.now_ms);
  } else if (read.forward && leader_ != kNoNode) {
    ForwardRead(read.round);
  } else {
    AnswerCaller(read.round, Refusal::kNotLeader, 0);
  }
}

void Group::Core::StartRound(NodeId asker, uint64_t asked, uint64_t now_ms) {
  CHECK(role_ == Role::kLeader);
  const WaitingRead read{.round = last_round_ + 1, .asker = asker, .asked = asked};
  if (reads_.full()) {
    AnswerRead(read, Refusal::kTooMany);
    return;
  }
  reads_.Push(read);
  last_round_ = read.round;
  if (asker == kNoNode) last_own_round_ = read.round;
  if (LeaseHolds(now_ms)) {
    ReleaseReadsThrough(read.round);
    return;
  }
  if (!alone_is_quorum_) SendHeartbeats(/*urgent=*/true);
  ReleaseReads();
}

// A leader that has committed nothing in its term may not know yet what its predecessors had
// committed and acknowledged: reads wait for that (docs/pitfalls.md P03). Then a round is confirmed
// when a quorum has answered a heartbeat that named it or a later one, in this term (P04): such a
// heartbeat left after the round had started, and the nodes that answered it knew no higher term.
void Group::Core::ReleaseReads() {
  while (!linked_reads_.empty() && linked_reads_.front().until <= commit_index_) {
    AnswerFollower(linked_reads_.Pop(), Refusal::kNone);
  }
  if (!ready() || reads_.empty()) return;
  ReleaseReadsThrough(ReachedByQuorum(
      membership_,
      [this](NodeId node) {
        return node == config_.self ? last_round_ : FindPeer(node)->acked_round;
      },
      &scratch_));
}

bool Group::Core::IsQuorumWith(NodeId other) const {
  if (!ready() || changing() || membership_.voters.size() > kMostVotersOfPair) return false;
  return other != config_.self && IsVoterOf(membership_, other) &&
         IsVoterOf(membership_, config_.self);
}

void Group::Core::ReleaseReadsThrough(uint64_t round) {
  CHECK(ready());
  while (!reads_.empty() && reads_.front().round <= round) AnswerRead(reads_.Pop(), Refusal::kNone);
}

// Followers that wait are told nothing: they hear of a new leader, or give up.
void Group::Core::RefuseReads() {
  while (!reads_.empty()) {
    const WaitingRead read = reads_.Pop();
    if (read.asker == kNoNode) AnswerRead(read, Refusal::kNotLeader);
  }
  while (!linked_reads_.empty()) linked_reads_.Pop();
  linked_ = 0;
  while (!forwarded_.empty()) AnswerCaller(forwarded_.Pop().round, Refusal::kNotLeader, 0);
}

void Group::Core::AnswerRead(const WaitingRead& read, Refusal refusal) {
  if (read.asker == config_.self) return;  // of a transfer
  if (read.asker == kNoNode) {
    AnswerCaller(read.asked, refusal, commit_index_);
    return;
  }
  if (refusal != Refusal::kNone || linked_ <= commit_index_) {
    AnswerFollower(read, refusal);
  } else if (linked_reads_.full()) {
    AnswerFollower(read, Refusal::kTooMany);
  } else {
    WaitingRead linked = read;
    linked.round = linked_reads_.empty() ? 1 : linked_reads_.back().round + 1;  // some had none
    linked.until = linked_;
    linked_reads_.Push(linked);
  }
}

void Group::Core::AnswerFollower(const WaitingRead& read, Refusal refusal) {
  Message& reply = Send(MessageKind::kReadIndexReply, read.asker).message;
  reply.round = read.asked;
  reply.rejected = refusal != Refusal::kNone;
  if (reply.rejected) return;
  reply.commit = commit_index_;
  if (Peer* peer = FindPeer(read.asker)) {
    peer->wanted_commit = commit_index_;
    TellCommit(peer);
  }
}

// Tells the follower the commit index that its reads wait for, by a heartbeat, as soon as one may
// name it. If that heartbeat is lost, the next one names it, too.
void Group::Core::TellCommit(Peer* peer) {
  if (peer->told_commit >= peer->wanted_commit) return;
  if (peer->progress.match() >= peer->wanted_commit) SendHeartbeat(peer, /*urgent=*/true);
}

void Group::Core::AnswerCaller(uint64_t round, Refusal refusal, uint64_t index) {
  ReadAnswer answer{.round = round, .refusal = refusal};
  if (refusal == Refusal::kNone) {
    answer.term = hard_state_.term;
    answer.index = index;
  }
  out_->reads.push_back(answer);
}

// --- Witnesses ---------------------------------------------------------------------------------

std::optional<uint64_t> Testimony::For(NodeId asker, uint64_t asker_term) const {
  const bool knows_asker = asker == leader || std::ranges::contains(partners, asker);
  if (asker == kNoNode || asker_term != term || !knows_asker) return std::nullopt;
  return read_index;
}

bool Group::Core::KnowsItsVotes() const {
  return !is_damaged() && !has_left() && !HasForgotten() && !DiskHasForgotten();
}

Testimony Group::Core::testimony() const {
  Testimony testimony{.term = hard_state_.term};
  if (!KnowsItsVotes()) return testimony;
  if (role_ != Role::kLeader) {
    testimony.leader = leader_;
    return testimony;
  }
  size_t found = 0;
  for (const NodeId voter : membership_.voters) {
    if (IsQuorumWith(voter)) testimony.partners.at(found++) = voter;
  }
  testimony.read_index = std::max(commit_index_, linked_);
  return testimony;
}

Witnesses Group::Core::witnesses() const {
  // A lease needs nobody.
  if (role_ == Role::kLeader) return config_.lease_reads ? Witnesses() : testimony().partners;
  // A testimony commits nothing here, as the answer to a round would.
  const bool expects_no_commit = commit_index_ == log_.last_index();
  const bool is_half_of_pair =
      membership_.voters.size() <= kMostVotersOfPair && IsVoterOf(membership_, config_.self);
  if (!expects_no_commit || !is_half_of_pair || !KnowsItsVotes()) return {};
  return {leader_};
}

bool Group::Core::IsWitness(NodeId other, uint64_t term) const {
  if (term != hard_state_.term) return false;
  return role_ == Role::kLeader ? IsQuorumWith(other) : other == leader_;
}

// --- Followers ---------------------------------------------------------------------------------

void Group::Core::ForwardRead(uint64_t round) {
  CHECK(role_ == Role::kFollower && leader_ != kNoNode);
  if (forwarded_.full()) {
    AnswerCaller(round, Refusal::kTooMany, 0);
    return;
  }
  forwarded_.Push({.round = round, .given_up_ms = lived_ms_ + config_.election_timeout_ms});
  Send(MessageKind::kReadIndex, leader_).message.round = round;
}

void Group::Core::TickForwarded(uint64_t elapsed_ms) {
  lived_ms_ += elapsed_ms;
  while (!forwarded_.empty() && forwarded_.front().given_up_ms <= lived_ms_) {
    AnswerCaller(forwarded_.Pop().round, Refusal::kNoAnswer, 0);
  }
}

// The follower's round becomes one of the leader's: it is confirmed by what happens from now on,
// and this is after the follower has started it. The follower was still in this term then, and so
// is this node now. If the two are a quorum, no other node can have led in between.
void Group::Core::OnReadIndex(const Message& message) {
  if (role_ == Role::kLeader) {
    if (message.term == hard_state_.term && IsQuorumWith(message.from)) {
      AnswerRead({.asker = message.from, .asked = message.round}, Refusal::kNone);
    } else if (FindPeer(message.from) != nullptr) {
      StartRound(message.from, message.round, 0);
    }
    return;
  }
  Message& reply = Send(MessageKind::kReadIndexReply, message.from).message;
  reply.round = message.round;
  reply.rejected = true;
}

// The leader confirmed its leadership after this round had started, so earlier rounds are
// confirmed, too.
void Group::Core::OnReadIndexReply(const Message& message) {
  if (message.from != leader_ || forwarded_.empty() || message.round > forwarded_.back().round) {
    return;
  }
  const Refusal refusal = message.rejected ? Refusal::kNoAnswer : Refusal::kNone;
  while (!forwarded_.empty() && forwarded_.front().round <= message.round) {
    AnswerCaller(forwarded_.Pop().round, refusal, message.commit);
  }
}

}  // namespace holdfast::raft
