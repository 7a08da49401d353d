// The leader's heartbeats, and whether a quorum still answers them.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "raft/core.h"

namespace holdfast::raft {

void Group::Core::TickLeader(uint64_t elapsed_ms) {
  CHECK(role_ == Role::kLeader);
  TickTransfer(elapsed_ms);
  quorum_elapsed_ms_ += elapsed_ms;
  if (quorum_elapsed_ms_ >= config_.election_timeout_ms) {
    quorum_elapsed_ms_ = 0;
    if (!QuorumIsActive()) {
      // The others may have elected another leader. Reads that wait here are refused, so that their
      // callers can ask that one.
      BecomeFollower(hard_state_.term, kNoNode);
      return;
    }
    for (Peer& peer : peers_) peer.was_active = std::exchange(peer.active, false);
  }
  heartbeat_elapsed_ms_ += elapsed_ms;
  if (heartbeat_elapsed_ms_ < config_.heartbeat_interval_ms) return;
  heartbeat_elapsed_ms_ = 0;
  for (Peer& peer : peers_) {
    const uint64_t match = peer.progress.match();
    peer.stuck = match < log_.last_index() && match == peer.match_at_heartbeat;
    peer.match_at_heartbeat = match;
  }
  SendHeartbeats(/*urgent=*/false);
  ContinueTransfer();  // the message may have been lost
}

void Group::Core::SendHeartbeats(bool urgent) {
  CHECK(role_ == Role::kLeader);
  for (Peer& peer : peers_) {
    // A round is also how the caller has followers told what is committed.
    if (urgent) peer.wanted_commit = commit_index_;
    SendHeartbeat(&peer, urgent);
  }
}

void Group::Core::SendHeartbeat(Peer* peer, bool urgent) {
  Message& heartbeat = Send(MessageKind::kHeartbeat, peer->id).message;
  heartbeat.urgent = urgent;
  // The follower's log is known to be the leader's only up to `match`.
  heartbeat.commit = std::min(commit_index_, peer->progress.match());
  peer->told_commit = std::max(peer->told_commit, heartbeat.commit);
  // The newest round that waits stands for all before it.
  heartbeat.round = reads_.empty() ? 0 : reads_.back().round;
  if (config_.lease_reads) heartbeat.sent_ms = clock_ms_;
}

// Says no more than that nobody has to be elected, or to resign. It confirms no read, and it isn't
// the moment to send again what may have been lost: the other node is busy.
void Group::Core::On(const PeerAlive& alive) {
  if (role_ == Role::kLeader) {
    if (Peer* const peer = FindPeer(alive.from)) peer->active = true;
  } else if (alive.leads == hard_state_.term && alive.from == leader_ && leader_ != kNoNode) {
    HearLeader(alive.from);
  }
}

bool Group::Core::QuorumIsActive() const {
  return TallyOfQuorum(membership_, [this](NodeId node) {
           if (node == config_.self) return Vote::kGranted;
           for (const Peer& peer : peers_) {
             if (peer.id == node && peer.active) return Vote::kGranted;
           }
           return Vote::kRejected;
         }) == Tally::kWon;
}

void Group::Core::OnHeartbeat(const Message& message) {
  HearLeader(message.from);
  if (keeps_unread_log()) return GiveUpLog();
  // The leader names only what this node has confirmed as durable.
  if (message.commit > commit_index_ && !has_left()) {
    if (message.commit > log_.last_index()) return AdmitLoss();
    AdvanceCommitTo(message.commit);
  }
  Message& reply = Send(MessageKind::kHeartbeatReply, message.from).message;
  reply.urgent = message.urgent;
  reply.round = message.round;
  reply.sent_ms = message.sent_ms;
  reply.rejected = damage_ == Damage::kState;
  if (reply.rejected) reply.commit = applied_index_;
  if (message.sent_ms == 0) return;  // the leader uses no lease
  RenewPromise();
  reply.promise_ms = PromisedMs();
}

void Group::Core::OnHeartbeatReply(const Message& message) {
  Peer* const peer = role_ == Role::kLeader ? FindPeer(message.from) : nullptr;
  if (peer == nullptr || message.round > last_round_ || message.sent_ms > clock_ms_) return;
  peer->active = true;
  peer->acked_round = std::max(peer->acked_round, message.round);
  if (message.promise_ms > 0) {
    peer->promised_until_ms =
        std::max(peer->promised_until_ms, message.sent_ms + message.promise_ms);
  }
  ReleaseReads();
  ContinueTransfer();
  ContinueRepair(peer, message);
  if (YieldTo(*peer)) return;
  // It may have overtaken the appends that it would be about.
  if (message.urgent) return;
  if (!peer->stuck || peer->progress.state() == Progress::State::kSnapshot) return;
  peer->stuck = false;
  peer->progress.Alive();
  if (peer->progress.next() < log_.first_index()) {
    // The next entry is compacted. But the follower may have it by now without this leader knowing.
    peer->progress.GuessAgain(log_.first_index());
    SendEmptyAppend(peer);
    return;
  }
  if (!SendAppend(peer)) SendEmptyAppend(peer);
}

}  // namespace holdfast::raft
