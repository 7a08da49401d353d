// The inside of a Group. One file implements each concept; this header lists them all, because
// they share the state of one node. Only the .cc files of this folder include it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "base/rng.h"
#include "raft/log.h"
#include "raft/progress.h"
#include "raft/quorum.h"
#include "raft/raft.h"
#include "raft/read_queue.h"

namespace holdfast::raft {

// Loop thread of the owning core only.
class Group::Core {
 public:
  // REQUIRES: both were validated by Group::Create.
  Core(const GroupConfig& config, const Restored& restored);

  // Before the first Step: the log on disk is left over from before a snapshot, and so is its hard
  // state `stored`, which the one in force replaces.
  void ResetAtFirstStep(const HardState& stored);

  void Step(const Event& event, Update* out);
  void Link(uint64_t index) { linked_ = std::max(linked_, index); }
  void NoteCommitted(LogPosition entry) { noted_commit_ = entry; }
  void SetGeography(Geography geography) { geography_ = geography; }
  void SetRetainedBytes(uint64_t bytes) { config_.max_retained_bytes = bytes; }

  // What Group's accessors read.
  Standing standing() const;
  bool ready() const {
    return role_ == Role::kLeader && !is_damaged() &&
           std::min(commit_index_, durable_index_) >= term_start_index_;
  }
  bool needs_ticks() const {
    return !(role_ == Role::kLeader && alone_is_quorum_ && peers_.empty());
  }
  CommitStatus CommitStatusOf(uint64_t term, uint64_t index) const;
  bool changing() const;
  bool IsQuorumWith(NodeId other) const;
  Testimony testimony() const;
  Witnesses witnesses() const;
  bool IsWitness(NodeId other, uint64_t term) const;
  bool transfer_waits() const { return transfer_waits_; }
  bool was_handed_over() const { return was_handed_over_; }
  uint64_t membership_index() const { return configurations_.back().index; }
  uint64_t term_start_index() const { return term_start_index_; }
  std::optional<PeerStatus> StatusOf(NodeId id) const;
  uint64_t CompactionIndex(uint64_t applied) const;
  bool WantsSnapshot(LogPosition last) const;
  bool MayLeave(uint64_t removed_at) const;
  bool has_left() const { return left_at_ != 0; }
  bool is_damaged() const { return damage_ != Damage::kNone; }

  const GroupConfig& config() const { return config_; }
  const Membership& membership() const { return membership_; }
  const Log& log() const { return log_; }
  uint64_t commit_index() const { return commit_index_; }
  uint64_t durable_index() const { return durable_index_; }
  uint64_t applied_index() const { return applied_index_; }

 private:
  // What a leader knows about another member.
  struct Peer {
    NodeId id;
    Progress progress;
    // The latest configuration when it became a peer. Until it has that, it may still throw its
    // state away for an earlier removal (leave.cc).
    uint64_t member_since = 0;
    bool active = false;       // answered since the last check of the quorum
    bool was_active = false;   // and before that one
    uint64_t acked_round = 0;  // the newest read round it has answered
    // Until this time (our clock, minus lease_drift_ms) the peer has promised not to vote for
    // another node.
    uint64_t promised_until_ms = 0;
    // The follower lags and got no further for a heartbeat interval: an append or its answer may be
    // lost, and its node's next heartbeat is the moment to ask.
    bool stuck = false;
    uint64_t match_at_heartbeat = 0;
    // A read on the follower waits until the follower knows that this index is committed.
    uint64_t wanted_commit = 0;
    // The highest commit index that it may know from messages.
    uint64_t told_commit = 0;
    // It has needed a snapshot, and still lacks much of what was written meanwhile.
    bool catches_up = false;
    bool stalls = false;  // see PeerStatus
    // Its last answer said that its state machine is damaged; a snapshot is on its way for that.
    bool lacks_state = false;
    bool gets_state = false;
    bool gets_snapshot() const {
      return gets_state || progress.state() == Progress::State::kSnapshot;
    }
  };

  // --- raft.cc: dispatch, and what every update ends with
  void On(const Tick& tick);
  void On(const Propose& propose);
  void On(const Persisted& persisted);
  void On(const ReadIndex& read);
  void On(const Compact& compact);
  void On(const Message& message);
  void On(const ChangeMembership& change);
  void On(const TransferLeadership& transfer);
  void On(const EndTransferWait&);
  void On(const SnapshotStatus& status);
  void On(const InstallSnapshot& snapshot);
  void On(const PeerAlive& alive);
  void On(const PeerGone& gone);
  void On(const Leave& leave);
  void On(const LeadFirst& first);
  void On(const Retire&);
  void FinishUpdate(const Standing& before);
  void CheckInvariants() const;

  // --- persistence.cc: what must be durable, and what is
  void SetHardState(const HardState& hard_state);
  void AppendToLog(const Entry& entry);
  void TruncateLogFrom(uint64_t index);
  // Gives out the ticket for what this Step has to persist, if anything.
  void IssueTicket();
  void TakeDurable(const Ticket& ticket);
  // The ticket that makes the hard state in force durable; 0 when it is.
  uint64_t AfterHardState() const;
  // The ticket that makes the log durable as it is now; at least AfterHardState().
  uint64_t AfterLog() const;

  // --- message.cc: messages from and to peers
  bool IsSensible(const Message& message) const;
  // Adopts a higher term, answers a lower one. True when `message` is to be handled.
  bool MatchTerm(const Message& message);
  // A message to `to` in the own term that may leave when the hard state is durable.
  Outgoing& Send(MessageKind kind, NodeId to);

  // --- election.cc: roles and votes
  bool MayCampaign() const;
  void TickElection(uint64_t elapsed_ms);
  void ResetElectionTimer();
  // How much later than the first voter this node campaigns when `leader_` is lost.
  uint64_t TurnMs() const;
  void BecomeFollower(uint64_t term, NodeId leader);
  void PreCampaign();
  // `transfer`: the leader has asked for it.
  void Campaign(bool transfer);
  void AskForVotes(MessageKind kind, uint64_t term, bool transfer);
  void RecordVote(NodeId from, bool granted);
  void CountVotes();
  void BecomeLeader();
  bool IsUpToDate(LogPosition last) const;
  void OnPreVote(const Message& message);
  void OnPreVoteReply(const Message& message);
  void OnVote(const Message& message);
  void OnVoteReply(const Message& message);

  // --- heartbeat.cc: the leader's heartbeats, and whether a quorum answers them
  void TickLeader(uint64_t elapsed_ms);
  // See Message::urgent.
  void SendHeartbeats(bool urgent);
  void SendHeartbeat(Peer* peer, bool urgent);
  bool QuorumIsActive() const;
  void OnHeartbeat(const Message& message);
  void OnHeartbeatReply(const Message& message);

  // --- replication.cc: the leader's log grows, and travels
  Proposal AppendProposal(const Payload& payload);
  void AppendAsLeader(EntryKind kind, const Payload& payload);
  // Adds the members that are not there yet, guessed to hold everything before `next`.
  void AddPeers(uint64_t next);
  Peer* FindPeer(NodeId id);
  const Peer* FindPeer(NodeId id) const;
  void SendAppends(Peer* peer);
  bool SendAppend(Peer* peer);
  void SendEmptyAppend(Peer* peer);
  void OnAppendReply(const Message& message);

  // --- follower.cc: a follower's log follows
  // A message that only the leader of the own term sends has come.
  void HearLeader(NodeId leader);
  void OnAppend(const Message& message);
  void AcceptEntries(const Message& message);
  void RejectAppend(const Message& message);

  // --- commit.cc
  // The last index that is durable on a quorum.
  uint64_t QuorumDurableIndex();
  void AdvanceLeaderCommit();
  void AdvanceCommitTo(uint64_t index);

  // --- read_index.cc: rounds, on the leader and forwarded to it
  // A round for this node's caller or for a follower. `now_ms`: the clock, if known.
  void StartRound(NodeId asker, uint64_t asked, uint64_t now_ms);
  void ReleaseReads();
  void ReleaseReadsThrough(uint64_t round);
  void RefuseReads();
  void TickForwarded(uint64_t elapsed_ms);
  void ForwardRead(uint64_t round);
  void AnswerRead(const WaitingRead& read, Refusal refusal);
  void AnswerFollower(const WaitingRead& read, Refusal refusal);
  // Sends a heartbeat if the follower's reads wait for a commit index that it can tell.
  void TellCommit(Peer* peer);
  void AnswerCaller(uint64_t round, Refusal refusal, uint64_t index);
  void OnReadIndex(const Message& message);
  void OnReadIndexReply(const Message& message);

  // --- lease.cc: what voters promise, and what a leader makes of it
  void NoteClock(uint64_t now_ms);
  // Whether this node heard a leader so recently that it must not vote for another node.
  bool InLease() const;
  void RenewPromise();
  // How long a promise lasts at least, counted from when it is told; 0: this node makes none.
  uint64_t PromisedMs() const;
  // Whether no other node can have been elected by `now_ms`.
  bool LeaseHolds(uint64_t now_ms);

  // --- reconfiguration.cc: changes of the membership
  Proposal StartChange(const ChangeMembership& change);
  bool IsPromotable(const Peer& peer) const;
  // When the last configuration is committed: ends a joint one, or resigns if it has no vote.
  void FinishChange();
  void Resign();
  void AdoptConfiguration(const Entry& entry);
  void RollBackConfigurations(uint64_t from);
  void ForgetConfigurations(uint64_t committed);
  void UseConfiguration();
  void UpdatePeers();

  // --- loss.cc: when the disk has lost what was promised
  bool HasForgotten() const;
  // Whether it would have, if it started again now with what is on its disk.
  bool DiskHasForgotten() const;
  void AdmitLoss();

  // --- snapshot.cc
  void NeedSnapshot(Peer* peer);

  // --- repair.cc
  // Whether its term is the highest in which it has ever voted.
  bool KnowsItsVotes() const;
  bool keeps_unread_log() const { return damage_ == Damage::kPosition && left_at_ == UINT64_MAX; }
  void GiveUpLog(LogPosition committed = {});
  void TickRemoved();
  void NoteState(Peer* peer, bool is_lacking);
  void ContinueRepair(Peer* peer, const Message& heartbeat_reply);
  // A damaged leader steps down for a voter that can do better. True: it has.
  bool YieldTo(const Peer& peer);

  // --- leave.cc
  void AskForSnapshot(const Message& append);
  void OnHasLeft(Peer* peer);

  // --- transfer.cc: another node is to lead
  Refusal StartTransfer(NodeId to);
  void ContinueTransfer();
  void TickTransfer(uint64_t elapsed_ms);
  void SendTimeoutNow(NodeId to);
  void OnTimeoutNow(const Message& message);

  struct Configuration {
    uint64_t index = 0;  // of its entry; 0: from the disk or a snapshot
    Membership membership;
  };

  GroupConfig config_;
  Geography geography_;
  bool is_retired_ = false;
  // The last committed configuration and all behind it; the last one is in force.
  std::vector<Configuration> configurations_;
  Membership membership_;
  Log log_;
  Update* out_ = nullptr;  // of the Step under way

  HardState hard_state_;
  Role role_ = Role::kFollower;
  NodeId leader_ = kNoNode;

  // Derived from membership_.
  bool is_voter_ = false;
  bool alone_is_quorum_ = false;  // this node by itself

  // Time, as of the last Tick.
  bool ticked_ = false;
  uint64_t now_ms_ = 0;
  uint64_t clock_ms_ = 0;  // the newest time of any event
  uint64_t lived_ms_ = 0;  // all that Ticks counted for

  // Election. What has elapsed since a leader was heard or the role changed.
  Rng rng_;
  uint64_t election_elapsed_ms_ = 0;
  uint64_t election_timeout_ms_ = 0;  // while no leader is known
  uint32_t quick_tries_ = 0;          // pre-campaigns that are left without a random pause
  std::vector<std::pair<NodeId, Vote>> votes_;  // of this campaign; one's own is not in it

  // Persistence. The sequences are those of tickets.
  uint64_t issued_sequence_ = 0;
  uint64_t durable_sequence_ = 0;
  uint64_t hard_state_sequence_ = 0;  // the last one with a hard state
  uint64_t append_sequence_ = 0;      // the last one with entries
  HardState durable_hard_state_;
  bool restart_reset_ = false;  // the first update is to reset the log on disk
  uint64_t durable_index_ = 0;

  // Commit. applied_index_ <= min(commit_index_, durable_index_).
  uint64_t commit_index_ = 0;
  uint64_t applied_index_ = 0;
  uint64_t left_at_ = 0;           // see Leave
  LogPosition noted_commit_ = {};  // see NoteCommitted
  Damage damage_ = Damage::kNone;

  // Leader: the index of its no-op, the other members, its clocks.
  uint64_t term_start_index_ = 0;
  std::vector<Peer> peers_;
  uint64_t heartbeat_elapsed_ms_ = 0;
  uint64_t quorum_elapsed_ms_ = 0;

  // Lease: for how long this node has still promised not to vote for another node. A leader's lease
  // is dropped for the rest of its term once it has asked another node to campaign.
  uint64_t promise_ms_ = 0;
  bool lease_dropped_ = false;

  // Transfer.
  NodeId transfer_to_ = kNoNode;
  uint64_t transfer_elapsed_ms_ = 0;
  // The target was told at this time of the transfer, so that it isn't told twice at once.
  static constexpr uint64_t kNotSent = UINT64_MAX;
  uint64_t timeout_now_ms_ = kNotSent;
  bool transfer_waits_ = false;
  bool was_handed_over_ = false;

  // Reads. The caller names its rounds; between leader and followers go the numbers of last_round_.
  uint64_t last_asked_ = 0;
  uint64_t last_round_ = 0;
  uint64_t last_own_round_ = 0;  // the last one that no follower has asked for
  ReadQueue reads_;              // a leader's
  ReadQueue forwarded_;          // a follower's; `round` is the caller's
  uint64_t linked_ = 0;          // a leader's; see Group::Link
  ReadQueue linked_reads_;       // followers' reads that are confirmed, and wait for that

  std::vector<uint64_t> scratch_;
};

}  // namespace holdfast::raft
