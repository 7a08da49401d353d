// A partition: a range of slots with its keys in memory, its log and its store. Its leader executes
// commands on the current state, gathers their effects into the open batch, proposes one entry a
// turn, and opens the gates of replies when that entry is final.
//
//        Admit ──▶ Execute ──effects──▶ keyspace (at once), open batch   partition.cc
//                  TurnEnd ──payload──▶ replica::Replica ──▶ log, peers  partition_effects.cc
//     OnCommit ◀── committed ── replica; gates open, the store gets it   partition_commit.cc
//   OnStanding ◀── another leader; what isn't committed is forgotten     partition_leadership.cc
//
// Memory runs ahead of the commit index, and replies wait until what they tell is committed
// (docs/design.md#replies-wait-for-gates). That is all that this class keeps. Each other subject is
// a part with fields of its own:
//
//     Leadership    whether it leads               LongRuns         requests that are suspended
//     ApplyQueue    which entries are final        WaitingRequests  BLPOP, LOCK … WAIT, WAIT
//     ReadRounds    proof for reads                Receipts         ONCE
//     Expirer       keys and leases that end       Sessions         keys that end with a session
//     Eviction      maxmemory                      ColdValues       values in the store only
//     Histories     keys with a past               Latches          slots that others wait for
//     Participant   distributed transactions       WaitQueue        requests that can't run yet
//     Handover      keys in memory at a transfer   IndexUpkeep      search indexes
//     ArrivedKeys   the same, at the next leader
//     Notes         replies in the log             DeferredReplies  long searches
//     FormerTerm    replies after stepping down    LoggedMessages   messages after a failover
//     Moments       reads of all partitions
//
// One thread at a time: that of the owning core, or the holder of its core lock
// (engine/core_lock.h). A simulation drives it without one.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/hlc.h"
#include "base/rng.h"
#include "data/keyspace.h"
#include "data/objects/stream_id.h"
#include "data/split/repartition.h"
#include "data/undo_log.h"
#include "partition/commit_listener.h"
#include "partition/context.h"
#include "partition/exec_result.h"
#include "partition/expiry/expirer.h"
#include "partition/expiry/sessions.h"
#include "partition/fiber/deferred_replies.h"
#include "partition/fiber/long_runs.h"
#include "partition/histories.h"
#include "partition/index_upkeep.h"
#include "partition/key_sample.h"
#include "partition/leadership.h"
#include "partition/memory/arrived_keys.h"
#include "partition/memory/cold_values.h"
#include "partition/memory/eviction.h"
#include "partition/memory/handover.h"
#include "partition/open_batch.h"
#include "partition/outcome.h"
#include "partition/partition_host.h"
#include "partition/partition_options.h"
#include "partition/reply/former_term.h"
#include "partition/reply/gate.h"
#include "partition/reply/key_event_queue.h"
#include "partition/reply/logged_messages.h"
#include "partition/reply/notes.h"
#include "partition/reply/read_rounds.h"
#include "partition/reply/receipts.h"
#include "partition/reply/touched_keys.h"
#include "partition/stats.h"
#include "partition/txn/apply_queue.h"
#include "partition/txn/latches.h"
#include "partition/txn/moments.h"
#include "partition/txn/participant.h"
#include "partition/wait/admission.h"
#include "partition/wait/wait_queue.h"
#include "partition/wait/waiting_requests.h"
#include "replica/replica.h"
#include "txn/watch.h"

namespace holdfast::engine {

class Partition : public replica::StateMachine {
 public:
  using Options = PartitionOptions;
  explicit Partition(Options options);
  ~Partition() override;

  // REQUIRES: before anything else is called; `replica` outlives the partition's use.
  void Attach(replica::Replica* replica);
  // The listener hears of what is committed from now on. Not inside a call of a listener.
  void Listen(CommitListener* listener) { listeners_.push_back(listener); }
  void StopListening(CommitListener* listener) { std::erase(listeners_, listener); }

  uint32_t id() const { return id_; }
  uint32_t number() const { return number_; }
  std::string Name() const;  // for the log
  const SlotRange& slots() const { return slots_; }
  bool Owns(uint16_t slot) const { return slots_.Has(slot); }
  // It is the meta group's: its keys are the cluster's records, and no client's.
  bool is_meta() const { return is_meta_; }
  // Leads, its memory contains every entry, and leadership isn't on its way to another node:
  // commands may be executed.
  bool ready() const { return leadership_.serves() && !is_sealed(); }
  // Leadership::period while it is ready, else 0.
  uint64_t ready_period() const { return is_sealed() ? 0 : leadership_.period(); }
  // Its memory contains exactly the entries up to applied_index(), which are all committed.
  bool follows() const { return !leadership_.leads() && has_whole_memory(); }
  // False while memory has effects that were taken back, until their keys are read from the store.
  bool has_whole_memory() const { return memory_ == Memory::kWhole; }

  // Whether this node is a member of the group. If not, the partition is empty or about to be
  // emptied, and gets no more entries.
  bool has_copy() const;
  // Whether it is a member that waits for a snapshot in place of its damaged store.
  bool awaits_repair() const { return replica_->group().is_damaged() && removed_at_ == 0; }
  // Sets the index of the entry that removed this node from the group. The meta group reports it,
  // since a removed member never gets that entry. 0: still a member.
  void NoteRemoved(uint64_t index) { removed_at_ = index; }
  // data::DatabaseMap::in_memory, as of the last commit. Any thread.
  uint32_t databases_in_memory() const { return databases_in_memory_.load(); }
  // Sets databases_in_memory() to what the leader reports, on a node without a copy.
  void HearDatabasesInMemory(uint32_t in_memory) { databases_in_memory_.store(in_memory); }

  // ---- Its parts.
  const Leadership& leadership() const { return leadership_; }
  ApplyQueue& apply_queue() { return apply_queue_; }
  ReadRounds& reads() { return reads_; }
  Notes& notes() { return notes_; }
  FormerTerm& former_term() { return former_term_; }
  const FormerTerm& former_term() const { return former_term_; }
  Eviction& eviction() { return eviction_; }
  EvictionRank RankOf(uint32_t db) const {
    return host_->config().RankOf(db, keyspace_->map().IsInMemory(db));
  }
  MaxmemoryPolicy PolicyOf(uint32_t db) const { return host_->config().PolicyOf(RankOf(db)); }
  WaitQueue& queue() { return queue_; }
  LongRuns& runs() { return runs_; }
  WaitingRequests& waits() { return waits_; }
  Sessions& sessions() { return sessions_; }
  ColdValues& values() { return values_; }
  Histories& histories() { return histories_; }
  const Histories& histories() const { return histories_; }
  KeySample& sample() { return sample_; }
  Handover& handover() { return handover_; }
  ArrivedKeys& arrived_keys() { return arrived_keys_; }
  IndexUpkeep& indexes() { return indexes_; }
  Latches& latches() { return latches_; }
  Participant& participant() { return participant_; }
  Moments& moments() { return moments_; }
  // Whether distributed transactions have latches or intents on some of its slots.
  bool has_latches() const {
    return !latches_.empty() || !keyspace_->txn_records().intents().empty();
  }
  // Whether a latch or an intent forbids changing the key.
  bool Keeps(const data::Database& database, std::string_view name) const {
    return has_latches() && latches_.Keeps(database, name);
  }
  // The workspace that owns this scratch partition; null for a real partition.
  Workspace* workspace() const { return workspace_; }

  // ---- Whether requests may run now.
  // Decides that for all requests, whether clients of this core, other cores or other nodes sent
  // them. `requests`: of one client, as a unit. `passes_script`: they needn't wait for a script
  // (kAllowBusy). `watched`: the keys of WATCH or EXEC, which count as read.
  Admission Admit(const Origin& origin, std::span<const Request> requests, bool passes_script,
                  std::span<const WatchedKey> watched = {}) const;
  // Whether nothing is there that the request could wait for, so that Admit needn't look closer.
  // A new reason to wait has to be named here, or it never counts.
  bool IsClearFor(const Request& request) const {
    const Command& command = *request.command;
    return queue_.empty() && runs_.idle() && ready() && !has_latches() && !keyspace_->has_cold() &&
           !keyspace_->has_indexes() && keyspace_->Logical(request.db)->element_expiries.empty() &&
           moments_.empty() && command.values != ValueUse::kOfFirstKey &&
           !(command.may_write() && host_->StoreIsBehind());
  }
  // Runs the request's task when what it waits for is there, or when the partition doesn't lead any
  // more. The task has to ask Admit again. REQUIRES: admission.waits().
  void Hold(Admission admission, HeldRequest request);

  // ---- Executing. Replies are appended to `out` as RESP.
  // Runs one command now. When the result is blocked, nothing was appended and the reply goes to
  // `address` later; when it is suspended, to LongRuns::WhenOver.
  // `may_leave_value`: the reply may end in `out` with the head of a bulk string. Then the caller
  // puts TakeLeftValue(), and a line end, behind it. `shared` may be null.
  ExecResult Execute(const Request& request, const Caller& caller, const ReplyAddress& address,
                     std::string* out, bool may_leave_value = false, SharedWork* shared = nullptr) {
    if (caller.once != nullptr) return receipts_.ExecuteOnce(request, caller, address, out);
    return ExecuteNow(request, caller, address, out, may_leave_value, shared);
  }
  // REQUIRES: the last result of Execute says that there is one.
  SharedBytes TakeLeftValue() { return std::exchange(left_value_, nullptr); }
  // The next request's effects are in an entry of their own, unless those of others follow.
  void BeginEntry() { ProposeBatch(); }
  // Runs the commands of a transaction as one unit: all their effects are in one entry. Gives one
  // reply each in `replies`, unless it was refused or a watched key was modified: then nothing is
  // executed.
  // `local_txn`: the request's partitions, of which this one is the home; null: it has only this
  // one. With several, the request may also be a single command outside MULTI, as the caller says.
  // If that blocks, LocalTxn::TakeBlocked tells what it waits for.
  ExecResult ExecuteTransaction(std::span<const Request> requests, const Caller& caller,
                                const std::vector<WatchedKey>& watched,
                                std::vector<std::string>* replies,
                                std::shared_ptr<LocalTxn> local_txn = nullptr);
  // WATCH. Returns the revision to compare at EXEC.
  uint64_t Watch(uint32_t db, std::string_view key);
  // What the reply to a WATCH of these keys waits for. Their last changes have to be final, or a
  // read of another node's copy could show older values than those that are watched.
  Gate GateOfWatch(std::span<const WatchedKey> keys) const;
  void Unwatch(uint32_t db, std::string_view key) { watches_.Unwatch(db, key); }
  // The last id that the stream has given out as far as is known to be committed here, whichever
  // node leads; perhaps an earlier one. 0-0 when there is no such stream; nothing when its value
  // isn't in memory, or its database has no log.
  std::optional<data::StreamId> StreamEndHere(uint32_t db, std::string_view key) const;
  // Writes the time into the log, if this node leads: what happened before is in front of it.
  void MarkTime();

  // Whether none of a bundle would run here, so that it needn't wait for its keys.
  bool declines_bundles() const { return keyspace_->has_cold(); }

  // ---- Reads while another node leads; partition_copy_reads.cc. They show the copy as it is; see
  // ReadRounds::WhenCurrent. False, with nothing appended: only the leader can answer.
  bool CopyServes() const;
  // A command that reads keys, or a script that only does that. `shared` may be null.
  [[nodiscard]] bool ReadCopy(const Request& request, const Caller& caller, std::string* out,
                              SharedWork* shared = nullptr);
  // The commands of a transaction, which all read keys.
  [[nodiscard]] bool ReadCopy(std::span<const Request> requests, const Caller& caller,
                              std::vector<std::string>* replies);
  // One part of a read over several partitions, which isn't counted.
  [[nodiscard]] bool ReadPartOfCopy(const Request& request, const Caller& caller, std::string* out);

  // ---- Gates.
  bool IsOpen(const Gate& gate) const {
    return gate.index <= told_index_ && gate.round <= reads_.confirmed_round();
  }
  // The waiter is told when the gate is open, which may be at once.
  void WaitAt(const Gate& gate, std::unique_ptr<GateWaiter> waiter);
  // WakeClient(client) will be called once when the gate is open.
  void WakeAt(const Gate& gate, uint64_t client);
  // Delivers `bytes` to `address` when the gate is open; INDOUBT/TRYAGAIN when it can't open. A
  // request that is undone goes to PartitionHost::Requeue instead, with `args` if it was blocked.
  void DeliverAt(const Gate& gate, bool is_write, const ReplyAddress& address, std::string bytes,
                 OwnedArgs args = {});
  // The same for the reply of the request that was executed last, which is suspended.
  void DeliverWhenOver(const ReplyAddress& address);
  // The waiter is told at the end of this turn, by the core's own thread.
  void Announce(std::unique_ptr<GateWaiter> waiter);
  // Clients and others that wait for gates.
  size_t waiting() const { return gates_.size() + former_term_.waiting(); }
  // Opens the gates of the reads that waited for this round, if the answer confirms it.
  void TakeSharedRound(raft::NodeId from, const SharedRound& answer);
  // Whether that needs the thread of its core, and whether a commit does.
  bool GatesNeedOwner() const { return gates_.needs_owner(); }
  bool CommitNeedsOwner() const;
  // Notes that the joint events are published; see PartitionHost::JoinKeyEvents.
  void EndJointEvents(const JointKeyEvents& joint);

  // ---- Time.
  // Proposes what the turn gathered and begins the round that confirms its reads. Called at the end
  // of a turn in which the partition called PartitionHost::NeedsTurnEnd.
  void TurnEnd();
  // ---- Parts of TurnEnd for the holder of a core lock. True: TurnEnd has nothing else to do.
  bool ProposeEarly();
  // Also for the core's own thread.
  bool ShareRound(SharedRounds* shared);

  // Expires keys and leases, ends waiting requests whose time is up; bounded work. Returns the
  // monotonic ms at which it wants to be called again at the latest, 0 = no wish.
  int64_t Tick();

  // ---- replica::StateMachine
  void OnCommit(uint64_t commit_index, uint64_t first, uint64_t last) override;
  void OnReads(const raft::ReadAnswer& answer) override;
  void OnStanding(const raft::Standing& standing) override;
  void BeforeOwnEntry() override;
  bool MayWaitForOthers() const override {
    return (apply_queue_.may_have_parts() && !leadership_.gives_up()) || handover_.IsWanted();
  }
  void OnSnapshotWanted(raft::NodeId peer) override { host_->SendSnapshot(this, peer); }

  // ---- State from the store.
  // The answer to PartitionHost::Rebuild. Leaves what it replaces in `rebuilt`, which the caller
  // should free on another thread: it may be large.
  void TakeRebuilt(Rebuilt* rebuilt);
  // Takes the state of a snapshot as of entry `index`, which the store holds already. The caller
  // tells the group next (replica::Replica::Install). Returns the old state. REQUIRES: follows(),
  // and the group is frozen.
  std::unique_ptr<data::Keyspace> Replace(std::unique_ptr<data::Keyspace> keyspace, uint64_t index);
  // An empty keyspace for this partition. Any thread.
  std::unique_ptr<data::Keyspace> NewKeyspace() const { return new_keyspace_(); }

  // ---- Its seal, and its start as a child (data/split/repartition.h); partition_repartition.cc.
  // Whether memory has a seal. The partition executes nothing more, unless the seal's entry is
  // lost.
  bool is_sealed() const { return keyspace_->is_sealed(); }
  // Whether the seal's entry is final and applied.
  bool is_sealed_for_good() const {
    return is_sealed() && memory_ == Memory::kWhole && memory_end() <= applied_index_;
  }
  // The reason why `parents`, which are all parents of the repartition, can't be sealed now.
  // REQUIRES: they are ready, and have no suspended or queued requests.
  struct SealObstacle {
    enum class Kind : uint8_t {
      kNone,
      kDistributed,  // only distributed transactions are in the way
      kMembers,      // the parents' members differ, and can't change while a seal is planned
      kOther,
    };
    Kind kind = Kind::kNone;
    std::string why = {};
  };
  static SealObstacle WhyNotSeal(const std::vector<Partition*>& parents, uint32_t repartition);
  // Writes the seal as each parent's last effect. AfterSeal has to follow when the request is over.
  static void Seal(const std::vector<Partition*>& parents, const data::Repartition& repartition);
  void AfterSeal();
  // Records that the partition will never be sealed for this repartition. REQUIRES: ready().
  void Decline(uint32_t repartition);
  // The memory that a split or merge hands to the children. Only the leader has watches, running
  // leases and databases in memory.
  struct ParentState {
    std::unique_ptr<data::Keyspace> keyspace;
    ServedRequests served;
    txn::WatchTable watches = {};
    bool is_leaders = false;
    LoggedMessages::Recent messages = {};
  };
  // Takes the state out, and leaves the partition empty and sealed. REQUIRES: is_sealed_for_good()
  // or follows().
  ParentState HandOff();
  // Whether the partition has never had any state, and so may inherit one.
  bool is_unstarted() const;
  // Starts a child with its parents' state. REQUIRES: is_unstarted(); the store will get the same
  // state.
  void Inherit(ParentState parent_state, raft::Membership members);
  // Whether clients' watches stay valid although the partition doesn't serve: they pass from parent
  // to child.
  bool passes_watches_on() const { return is_sealed() || has_leader_state_; }

  // ---- For INFO, DEBUG, SCAN and tests.
  data::Keyspace& keyspace() { return *keyspace_; }
  const data::Keyspace& keyspace() const { return *keyspace_; }
  // Bytes that its keys take, with copies that are on their way into memory.
  uint64_t MemoryBytes() const {
    return keyspace_->MemoryBytes() + values_.copies().expected_bytes() +
           arrived_keys_.MemoryBytes();
  }
  replica::Replica* replica() { return replica_; }
  const txn::WatchTable& watches() const { return watches_; }
  const PartitionLoad& load() const { return load_; }
  // The index up to which all entries are final or aborted.
  uint64_t commit_index() const { return commit_index_; }
  // The last entry that was handed out by raft and is in memory.
  uint64_t applied_index() const { return applied_index_; }
  // The last one that those listeners know which hear first.
  uint64_t heard_index() const { return std::max(heard_index_, applied_index_); }
  uint64_t proposed_index() const { return open_index_ - 1; }
  // The last entry whose effects are in memory; with an open batch, the one that the batch will be
  // in. While a script is suspended, the group may append entries of its own before that one.
  uint64_t memory_end() const;
  PartitionHost* host() { return host_; }
  Rng* rng() { return &rng_; }

 private:
  // They run commands on it.
  friend class ExecContext;
  friend class LocalTxn;
  // These parts use what follows, but not each other's fields. The other parts get the little that
  // they need of it from their constructors.
  friend class Eviction;
  friend class Expirer;
  friend class Participant;
  friend class Workspace;
  friend class Handover;
  friend class ArrivedKeys;
  friend class Histories;
  friend class LongRuns;
  friend class Receipts;
  friend class ApplyQueue;
  friend class WaitingRequests;
  Expirer& expirer() { return expirer_; }
  Receipts& receipts() { return receipts_; }

  // ---- partition/wait/admission.cc
  // What may be suspended while a request runs.
  enum class Company : uint8_t { kNone, kLongCommand, kScript };
  // Admit, without regard to latches and intents.
  Admission AdmitInOrder(const Origin& origin, std::span<const Request> requests,
                         Company company) const;
  // Whether a distributed transaction has a slot that these admitted requests need. They are then
  // refused, since that transaction is stuck.
  bool IsLatched(std::span<const Request> requests, bool in_local_txn = false) const {
    return has_latches() && latches_.Blocks(requests, in_local_txn);
  }

  // ---- partition.cc
  // Execute, for a request that has to run.
  ExecResult ExecuteNow(const Request& request, const Caller& caller, const ReplyAddress& address,
                        std::string* out, bool may_leave_value, SharedWork* shared = nullptr);
  // Notes for caching clients what a command that has run has read.
  void TrackReads(const ExecContext& context, const Outcome& outcome);
  // Counts and audits a command that has run.
  void AccountRun(const ExecContext& context, int64_t ns, std::string_view reply);
  // Why a command with these flags can't be taken now; empty when it can. `requests`, if they are
  // known, may show that it needs no disk.
  std::string_view WhyRefused(uint32_t flags, std::span<const Request> requests = {});
  // The same for admitted requests, which run as a unit. `local_txn`: as for ExecuteTransaction.
  std::string_view WhyRefused(std::span<const Request> requests, const Caller& caller,
                              const LocalTxn* local_txn = nullptr);
  // Whether the requests may take room on the disk.
  bool NeedsDisk(std::span<const Request> requests) const;
  // Whether the spare room beyond maxmemory is used up (request/room_claim.h). May evict keys.
  bool LacksSpareMemory();
  // The second half of ExecuteTransaction, once its conditions hold in `all` its partitions.
  ExecResult RunTransaction(std::span<Partition* const> all, LongRuns::Task task,
                            const std::vector<WatchedKey>& watched,
                            std::vector<std::string>* replies);
  // Runs a command of a transaction, in the partitions that it concerns.
  void RunPart(const Request& request, const Caller& caller, std::string* out, Outcome* outcome);
  // Runs one command, without admission checks, and adds to `outcome`.
  void Run(const Request& request, const Caller& caller, const ReplyAddress& address,
           std::string* out, Outcome* outcome);
  // A command that has found values missing runs again when they are there.
  void RunWithWanted(const Request& request, const Caller& caller,
                     const std::vector<ColdValue>& wanted, std::string* out, Outcome* outcome);
  // All commands of a transaction run, but once its replies are too long to be sent, an error
  // replaces each further one: together they could be many times as long as what is stored.
  // `begin`: where the last reply begins.
  void BoundReplies(const Caller& caller, size_t begin, resp::Writer* writer, Outcome* outcome);
  // Ends a request: makes its gate, and serves blocked requests whose keys have changed.
  // `unconfirmed`: a read needs no read round.
  ExecResult Finish(Outcome& outcome, bool unconfirmed = false);
  // Lets the reply of a request that has just run outlive the leadership; see FormerTerm::Mark.
  void MarkPoint(uint64_t client, Gate* gate) {
    // The batch of a suspended script may never be proposed, or behind an entry of the group's own.
    const LogPoint point =
        runs_.holds_batch()
            ? LogPoint{replica_->last_index() + 1, 1}
            : LogPoint{open_index_, std::max(static_cast<uint32_t>(batch_.end().bytes), 1u)};
    former_term_.Mark(client, point, commit_index_, gate);
  }
  // Finish in all of a transaction's partitions. With ONCE, its replies are stored first.
  ExecResult EndTransaction(const Caller& caller, std::span<std::string> replies, Outcome* outcome);
  // The partition that has the receipt of a transaction with ONCE.
  Partition* KeeperOf(const Once& once, const LocalTxn* local_txn);
  // The error of the first guard (kGuard) that answers one; empty: none does.
  std::string AskGuards(std::span<const Request> requests, const Caller& caller, Outcome* outcome);
  // Whether the key is as it was when WATCH returned `watch.revision`.
  bool Unmodified(const WatchedKey& watch, Outcome* outcome);
  // A request uses the object at this monotonic time; see partition/memory/key_use.h.
  void NoteUse(uint32_t db, data::Object* object, bool is_new, int64_t now_ns);
  // A command is over: counts it here and on the core.
  void Account(const Request& request, const Caller& caller, int64_t ns, std::string_view reply) {
    ++load_.commands;
    load_.ns += static_cast<uint64_t>(ns);
    load_.reply_bytes += reply.size();
    sample_.Count(request, &rng_);
    host_->CommandDone(request, caller, ns, reply);
  }

  // ---- partition_bundles.cc
  // The second half of ExecuteTransaction for a bundle (Caller::is_bundle).
  ExecResult RunBundle(std::span<Partition* const> all, std::span<const Request> requests,
                       const Caller& caller, std::vector<std::string>* replies,
                       std::shared_ptr<LocalTxn> local_txn);

  // ---- partition_copy_reads.cc
  // Runs a request that has waited and delivers its reply; false when only a leader can do it.
  // REQUIRES: it neither waits again nor changes anything.
  bool AnswerNow(BlockedRequest* request);
  // The same, but the reply is appended to `out`, and the command isn't counted. `key`: that of
  // SharedWork, or null.
  bool ReadNow(const Request& request, const Caller& caller, int64_t begin_ns, std::string* out,
               const data::HashedKey* key = nullptr);
  // Whether the script with Caller::on_copy ends here, after it or one of its commands has run.
  bool IsLeftToLeader(const ExecContext& context, std::string_view reply);

  // ---- partition_effects.cc
  // Applies the effect and adds it to the open batch. A fault in the middle of that ends the
  // process: memory and log wouldn't agree. With `session`, the keys of a session that it deletes
  // are left to the caller, which gets its id.
  void Emit(data::Effect* effect, Key* key, int64_t now_ms, const data::Author& author = {},
            data::SessionId* session = nullptr) noexcept;
  // Emit, for an effect from a workspace, which has its revision already. Returns the session that
  // the effect deletes, if any.
  data::SessionId Adopt(data::Effect effect, int64_t now_ms) noexcept;
  void EmitDelete(uint32_t logical, data::Database* database, data::Object* object, int64_t now_ms,
                  bool has_expired = false, data::SessionId* session = nullptr);
  // Sets a key that the partition keeps for itself (data::kOwnDatabase); an empty value deletes it.
  void PutOwn(const std::string& name, std::string_view value, int64_t now_ms);
  void EmitDatabases(const data::DatabaseMap& map, uint32_t affected, int64_t now_ms) noexcept;
  // Clients that watch keys which these databases have find them modified.
  void TouchWatched(uint32_t databases, uint64_t revision, int64_t now_ms);
  data::Object* EmitLarge(data::Effect* effect, data::Object* existing, const data::Author& author);
  data::Object* EmitWhole(data::Effect* effect, data::Object* existing, const data::Author& author);
  void Append(const data::Effect& effect, const data::Author& author,
              const std::shared_ptr<std::string>* buffer = nullptr);
  // Whether the request that runs may change so much more, and no more than `most` bytes in all.
  bool HasRoom(const data::Effect& effect, uint64_t most) const {
    const uint64_t unlogged = unlogged_.added_bytes();
    return batch_.HasRoom(effect, begin_.effects, most - std::min(most, unlogged));
  }
  // Whether there are changes that are neither proposed nor answered.
  bool has_open_changes() const { return !batch_.empty() || !unlogged_.empty(); }
  // The last entry so far: the open batch counts when it holds something already.
  uint64_t newest_index() const { return batch_.empty() ? open_index_ - 1 : open_index_; }
  void NoteBegin();  // a request is about to run
  RequestBegin BeginHere();
  // Proposes what is in front of the request, so that the open batch has only its effects.
  void SeparateBatch(const RequestBegin& begin);
  // The batch stood by itself while the group went on: only now it is known which index it gets.
  uint64_t PlaceBatch();
  void ProposeBatch();
  void ProposeNow();  // whether or not a request holds the batch. REQUIRES: it isn't empty
  void DateBatch(uint64_t revision);    // if it is undated
  void AddTimeMark(uint64_t revision);  // to the batch; see MarkTime

  // ---- partition/memory/partition_in_memory.cc
  data::Object* EmitUnlogged(const data::Effect& effect, data::Object* existing,
                             const data::Author& author);
  // The request is over. True: it has changed keys in memory, and waits for no entry of its own.
  bool EndUnlogged(const Outcome& outcome);
  // Takes back what the request has changed in databases in memory.
  void UndoUnlogged();
  // The changes so far won't be taken back.
  void KeepUnlogged() { unlogged_.Clear(keyspace_.get()); }

  // ---- partition_commit.cc
  void Commit(uint64_t commit_index, uint64_t last);
  // Whether TurnEnd would do nothing, but for a round.
  bool HasOnlyReads() const;
  void PlaceEmptyBatch();
  void TakeCommitted();
  // See CommitListener::HearsFirst.
  void TellFirst(uint64_t index, const SharedBytes& payload);
  // Tells the histories of an entry that has become final. Returns whether it concerns any.
  bool TellHistories(uint64_t index, const SharedBytes& payload);
  void OpenGates();

  // ---- partition_leadership.cc
  // Begins to lead if it is elected, and memory is far enough. Whether it has.
  bool LeadIfReady();
  void GiveUpLeadership();
  void TransferLeadership();
  void StepDown(uint64_t term);
  void ForgetUncommitted();
  RebuildRequest UncommittedKeys() const;
  void ReadAgain(RebuildRequest request);
  void EndRebuild();

  // ---- partition/reply/key_event_queue.cc
  // Queues an event of a key of database `logical`, for when the open batch is committed, or, if
  // there is none, all entries so far. `name` is static.
  void Notify(uint32_t event_class, std::string_view name, uint32_t logical, std::string_view key,
              std::string elements = {});
  void AddKeyEvent(KeyEvent event);
  void PublishKeyEvents();
  void ForgetKeyEvents(bool only_open);

  // ---- partition/reply/logged_messages.cc
  // Takes the messages of a request whose effects end the open batch, unless no other leader could
  // need them. They are logged, and published when that entry is final.
  void LogMessages(Outcome* outcome);

  // ---- partition/reply/notes.cc
  // A named attempt is over, and Finish comes next: logs or keeps its replies.
  void NoteReplies(const NamedAttempt& attempt, std::span<const std::string> replies,
                   Outcome* outcome);

  // ---- partition_source.cc: while it follows a Redis
  std::string_view WhyRefusedByReplica(uint32_t flags) const;
  // Whether it knows the state that this record has.
  bool KnowsSource(std::string_view record) const;

  const uint32_t id_;
  const uint32_t number_;
  const SlotRange slots_;
  const bool is_meta_;
  PartitionHost* const host_;
  Workspace* const workspace_;
  HybridLogicalClock* const revisions_;
  replica::Replica* replica_ = nullptr;
  std::vector<CommitListener*> listeners_;
  Rng rng_;
  PartitionLoad load_;
  KeySample sample_;

  // Memory.
  const std::function<std::unique_ptr<data::Keyspace>()> new_keyspace_;
  std::unique_ptr<data::Keyspace> keyspace_;
  enum class Memory : uint8_t {
    kWhole,
    kKept,       // it has effects that may be aborted, which a request needs until it has ended
    kReadAgain,  // PartitionHost::Rebuild is under way
  };
  Memory memory_ = Memory::kWhole;
  txn::WatchTable watches_;
  bool has_leader_state_ = false;  // a child has its parents' leader state, and waits to be elected
  data::UndoLog unlogged_;         // what the present request has changed in databases in memory
  std::atomic<uint32_t> databases_in_memory_{keyspace_->map().in_memory};

  // The log.
  uint64_t applied_index_;
  uint64_t handed_out_;  // the last entry that raft has handed out; more than that while rebuilding
  uint64_t commit_index_ = 0;
  uint64_t told_index_ = 0;  // its events are published, too
  uint64_t heard_index_ = 0;
  uint64_t memory_index_;    // the last entry that the memory contains
  uint64_t open_index_ = 1;  // the index that the open batch will get
  // Payloads of entries that were proposed here and not handed out yet, with their indexes.
  std::deque<std::pair<uint64_t, raft::Payload>> proposed_;
  OpenBatch batch_;
  KeyEventQueue key_events_;
  uint64_t removed_at_ = 0;
  bool forgotten_ = false;  // see raft::Standing

  // Replies.
  RequestBegin begin_;      // of the request that runs
  SharedBytes left_value_;  // see Execute
  TouchedKeys touched_;
  uint64_t all_touched_ = 0;  // the last entry that touched whole databases
  bool is_undated_ = false;   // an effect of the batch has kept its key's revision
  GateQueue gates_;
  std::vector<GateQueue::Item> open_gates_;
  std::vector<std::unique_ptr<GateWaiter>> announcements_;  // see Announce

  WaitQueue queue_;
  Leadership leadership_;
  ApplyQueue apply_queue_;
  ReadRounds reads_;
  Expirer expirer_{this, host_};
  Eviction eviction_{this, host_};
  WaitingRequests waits_{this, host_};
  Receipts receipts_{this, host_};
  Notes notes_{this, host_, &batch_};
  FormerTerm former_term_{this, host_, &touched_};
  LoggedMessages messages_{this, host_, &batch_};
  Histories histories_{this, host_};
  Latches latches_{this, host_, &expirer_, &load_};
  Participant participant_{this, host_};
  Moments moments_{this, host_};
  Handover handover_{this, host_};
  ArrivedKeys arrived_keys_{this, host_};
  IndexUpkeep indexes_{this, host_};
  DeferredReplies deferred_;
  Sessions sessions_;
  ColdValues values_;
  LongRuns runs_;
};

}  // namespace holdfast::engine
