// The Raft groups of one core: carries out what the pure core (src/raft) asks for, in the order
// that it asks for.
//
//   Propose / Deliver / Tick … ──Step──▶ update ──▶ records into the turn's WAL batch
//                                              └──▶ messages to the sink: those that need not wait
//                                                   for the disk leave while it works
//   EndTurn     hands the batch of all groups to the log thread: one write + fdatasync
//   OnDurable   messages that waited ──▶ sink; completions ──Step(Persisted)──▶ commit ──▶
//               StateMachine
//
// Everything here runs on the core's loop thread. Only storage::Log crosses to another thread.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "raft/raft.h"
#include "storage/wal/log_thread.h"
#include "storage/wal/wal.h"

namespace holdfast::replica {

// What a group tells the state machine that it replicates.
class StateMachine {
 public:
  virtual ~StateMachine() = default;
  // Everything up to `commit_index` is committed. Entries [first, last] (none when first > last)
  // are to be applied now, in order; read them with Replica::EntryAt. Never inside
  // Replica::Propose.
  virtual void OnCommit(uint64_t commit_index, uint64_t first, uint64_t last) = 0;
  virtual void OnReads(const raft::ReadAnswer& answer) = 0;
  virtual void OnStanding(const raft::Standing& standing) = 0;
  // The group may now append an entry of its own (the end of a membership change), or stop taking
  // proposals. What the state machine has gathered has to be proposed now: its place in the log is
  // known already.
  virtual void BeforeOwnEntry() = 0;
  // Whether a committed entry may have to wait for other groups, so that the caller of this node
  // who proposed it would be in doubt if this node followed now. Then Replica::EndTransferWait is
  // to follow when none does.
  virtual bool MayWaitForOthers() const { return false; }
  // `peer` needs a snapshot of the durable state; Replica::SnapshotEnded is to follow, unless
  // leadership ends before. Called from inside a step of the group.
  virtual void OnSnapshotWanted(raft::NodeId peer) = 0;
};

// The way to the other nodes. Messages may be lost, repeated and reordered.
class MessageSink {
 public:
  virtual ~MessageSink() = default;
  // Takes a message of this partition's group to message.to. May leave at the end of the turn.
  virtual void Send(uint32_t partition, const raft::Message& message) = 0;
  // Whether the leader may hear now that its entries are on this disk. Until then it sends no more
  // than it has under way. It hears that this node lives nevertheless.
  virtual bool MayConfirm(uint32_t /*partition*/) { return true; }
  // The group may have another raft::Testimony, which no later message may overtake.
  virtual void Testify(uint32_t /*partition*/, const raft::Group&) {}
};

class Host;

// One group on this core.
class Replica {
 public:
  Replica(Host* host, uint32_t partition, std::unique_ptr<raft::Group> group,
          StateMachine* machine);

  uint32_t partition() const { return partition_; }

  // Appends an entry. When accepted, the state machine hears of its commit; see raft::Proposal.
  raft::Proposal Propose(raft::Payload payload);
  // Starts a read round; when another node leads, the leader is asked. `round` must grow with every
  // call, and be above those of former processes. The answer comes through OnReads, maybe before
  // this returns. REQUIRES: not frozen.
  void ReadRound(uint64_t round);
  // Changes the members, step by step; see raft::ChangeMembership.
  raft::Proposal ChangeMembership(raft::ChangeMembership change);
  // Hands leadership over; see raft::TransferLeadership. kNone: under way.
  raft::Refusal Transfer(raft::NodeId to);
  // See StateMachine::MayWaitForOthers.
  void EndTransferWait();
  // The persister has taken entries up to `index` in: memory may drop them, except for what other
  // members may still need. The log's files stay as they are.
  void Compact(uint64_t index);
  // Whether no other node will get entries up to `index` from this one. A leader keeps them while a
  // member needs them; another node drops them now. REQUIRES: the store has them.
  bool Forget(uint64_t index);
  // See raft::LeadFirst.
  void LeadFirst(uint64_t founded_term) { Step(raft::LeadFirst{founded_term}); }
  // A message of this group has come from another node.
  void Deliver(raft::Message message);

  // See raft::Retire. Ignored while frozen, when the node doesn't lead.
  void Retire();
  // See raft::PeerAlive.
  void NoteAlive(raft::NodeId from, uint64_t leads);

  // ---- Snapshots (src/raft/README.md, duties 12 and 13).
  // The sending that OnSnapshotWanted asked for is over.
  void SnapshotEnded(const raft::SnapshotStatus& status);
  // The group takes no event any more until Install: messages are dropped, ticks and completions
  // come later. REQUIRES: group().WantsSnapshot of what is to be installed.
  void Freeze();
  bool frozen() const { return frozen_; }
  // The state machine is the snapshot now, durably: the log may drop what lies before its end.
  // REQUIRES: frozen.
  void Install(raft::InstallSnapshot snapshot);
  // The same for a state that is in memory only as yet, so that the log keeps all that it gets.
  void Inherit(raft::InstallSnapshot snapshot);
  // The same for a state machine that is empty now; see raft::Leave.
  void Leave(uint64_t removed_at);

  void SetGeography(raft::Geography geography) { group_->SetGeography(geography); }
  void SetRetainedBytes(uint64_t bytes) { group_->SetRetainedBytes(bytes); }
  // See raft::Group::Link.
  void Link(uint64_t index);
  // See raft::Group::NoteCommitted. Ignored while frozen, when MayLeave has to keep its answer.
  void NoteCommitted(raft::LogPosition entry) {
    if (!frozen()) group_->NoteCommitted(entry);
  }

  uint64_t commit_index() const { return group_->commit_index(); }
  uint64_t last_index() const { return group_->last_index(); }
  uint64_t term() const { return group_->term(); }
  const raft::Entry& EntryAt(uint64_t index) const { return group_->EntryAt(index); }
  uint64_t TermAt(uint64_t index) const { return group_->TermAt(index); }
  const raft::Group& group() const { return *group_; }
  // Elections that this node has won since it started.
  uint64_t elections_won() const { return elections_won_; }
  // How often the group got another leader than the one before, as seen here.
  uint64_t leader_changes() const { return leader_changes_; }

 private:
  friend class Host;
  // Feeds one event and carries out the update, except for what waits for the disk.
  // A fault in it ends the process, also when a command has caused the step.
  void Step(const raft::Event& event) noexcept;
  void Tick(uint64_t now_ms);
  // Ends Freeze with this event.
  void Thaw(const raft::Event& event);
  void Testify();
  void Persist(const raft::Update& update);
  void Send(raft::Update* update);
  // This request, and all before it, are durable.
  void Complete(const raft::Ticket& ticket);
  // Sends what waited for this request, and for those before it.
  void Release(uint64_t sequence);

  Host* host_;
  const uint32_t partition_;
  std::unique_ptr<raft::Group> group_;
  StateMachine* machine_;
  raft::Update update_;
  bool stepping_ = false;
  uint64_t stored_index_ = 0;     // see Compact
  uint64_t installed_index_ = 0;  // of a snapshot for which the log hasn't been freed yet
  uint64_t elections_won_ = 0;
  uint64_t leader_changes_ = 0;
  raft::NodeId last_leader_ = raft::kNoNode;
  // The newest request of this turn that went into the batch, if any.
  raft::Ticket unsubmitted_;
  bool has_unsubmitted_ = false;
  bool frozen_ = false;
  // The newest request that became durable while frozen.
  std::optional<raft::Ticket> completed_frozen_;
  // Messages that wait for the disk (docs/pitfalls.md P06), in the order in which they were made.
  std::vector<raft::Outgoing> held_;
  uint64_t released_ = 0;   // up to which request
  bool is_silent_ = false;  // MessageSink::MayConfirm was false
};

class Host {
 public:
  // `log` is this core's WAL. All pointers outlive the host; `sink` may be null where no group has
  // another member.
  Host(storage::Log* log, const Clock* clock, MessageSink* sink = nullptr)
      : log_(log), clock_(clock), sink_(sink) {}

  // Adds a group. InvalidArgument or Corruption from raft::Group::Create.
  Result<Replica*> Add(uint32_t partition, const raft::GroupConfig& config, raft::Restored restored,
                       StateMachine* machine);

  // The group takes no event any more, and sends nothing. The result has to stay while it
  // AwaitsLog.
  std::unique_ptr<Replica> Remove(Replica* replica);
  bool AwaitsLog(const Replica* replica) const;

  // Feeds the time to the groups that need it.
  void Tick();
  bool NeedsTicks() const;
  // Hands what the turn has gathered to the log. True when there was something. Also confirms what
  // may be confirmed by now.
  bool EndTurn() { return EndTurnBy(log_) != 0; }
  // The same by another core's end of the log, which then gets the notification instead. Returns
  // the log's ticket; 0: there was nothing.
  uint64_t EndTurnBy(storage::Log* log);
  bool has_unsubmitted() const { return !in_batch_.empty(); }
  // A message of this partition's group has come; ignored when the group isn't here.
  void Deliver(uint32_t partition, raft::Message message);
  // See raft::PeerGone.
  void NoteGone(raft::NodeId node);
  // The log has made more durable; called after its notification, and harmless at any time.
  void OnDurable();

  // Bytes that are proposed and not committed, over all groups.
  uint64_t uncommitted_bytes() const;
  const std::vector<std::unique_ptr<Replica>>& replicas() const { return replicas_; }

 private:
  friend class Replica;
  struct Submitted {
    uint64_t log_ticket;
    Replica* replica;
    raft::Ticket ticket;
  };

  storage::Log* const log_;
  const Clock* const clock_;
  MessageSink* const sink_;
  std::vector<std::unique_ptr<Replica>> replicas_;
  storage::WalBatch batch_;
  std::vector<Replica*> in_batch_;   // replicas with records in batch_
  std::vector<Replica*> silent_;     // those that have something to confirm, and may not
  std::deque<Submitted> submitted_;  // in the order of their log tickets
  std::vector<Submitted> completed_;
};

}  // namespace holdfast::replica
