// One partition on its leader: executes commands on the current state, gathers their effects into
// the open batch, proposes one entry a turn, and opens the gates of replies when it is committed.
//
//            Execute ──effects──▶ keyspace (at once) and open batch
//            TurnEnd ──payload──▶ replica::Replica ──▶ log thread, peers
//   OnCommit ◀── committed ── replica; gates open; the entry goes to the persister
//
// The memory runs ahead of the commit index, and replies wait until what they tell is committed
// (docs/design.md#replies-wait-for-gates).
//
// Everything here runs on the loop thread of the owning core; a simulation drives it without one.
#pragma once

#include <absl/functional/any_invocable.h>

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/hlc.h"
#include "base/rng.h"
#include "config/config.h"
#include "data/keyspace.h"
#include "data/persist.h"
#include "data/stream_id.h"
#include "partition/admission.h"
#include "partition/blocking.h"
#include "partition/context.h"
#include "partition/exec_result.h"
#include "partition/follower_reads.h"
#include "partition/gate.h"
#include "partition/key_event_queue.h"
#include "partition/key_use.h"
#include "partition/long_runs.h"
#include "partition/open_batch.h"
#include "partition/outcome.h"
#include "partition/partition_host.h"
#include "partition/partition_options.h"
#include "partition/served_requests.h"
#include "partition/sessions_elsewhere.h"
#include "partition/stats.h"
#include "partition/store_copies.h"
#include "partition/touched_keys.h"
#include "partition/value_loads.h"
#include "raft/types.h"
#include "replica/replica.h"
#include "request/command.h"
#include "request/key_events.h"
#include "txn/commit_board.h"
#include "txn/settling.h"
#include "txn/watch.h"

namespace holdfast::engine {

class Span;

class Partition : public replica::StateMachine {
 public:
  using Options = PartitionOptions;
  explicit Partition(Options options);
  ~Partition() override;

  // REQUIRES: before anything else is called; `replica` outlives the partition's use.
  void Attach(replica::Replica* replica);
  // Before the core runs; any number of observers. OnReplaced follows at once.
  void Observe(CommitObserver* observer);

  uint32_t number() const { return number_; }
  std::string Name() const;  // for the log
  uint16_t first_slot() const { return first_slot_; }
  uint16_t last_slot() const { return last_slot_; }
  bool Owns(uint16_t slot) const { return first_slot_ <= slot && slot <= last_slot_; }
  // Leads, its memory contains every entry, and leadership isn't on its way to another node:
  // commands may be executed.
  bool ready() const { return ready_ && !transferring_ && !gives_up_; }
  // Numbers the times for which it is ready without interruption; 0 = it isn't.
  uint64_t ready_period() const { return ready() ? ready_period_ : 0; }
  // Its memory contains exactly the entries up to applied_index(), which are all committed.
  bool follows() const { return !ready_ && memory_ == Memory::kWhole; }
  // The last entry that was handed out by raft and is in memory.
  uint64_t applied_index() const { return applied_index_; }

  // ---- Executing. Replies are appended to `out` as RESP.

  // Runs one command now. When the result is blocked, nothing was appended and the reply goes to
  // `address` later.
  // `may_leave_value`: the reply may end in `out` with the head of a bulk string. Then the caller
  // puts TakeLeftValue(), and a line end, behind it.
  ExecResult Execute(const Request& request, const Caller& caller, const ReplyAddress& address,
                     std::string* out, bool may_leave_value = false);
  // REQUIRES: the last result of Execute says that there is one.
  SharedBytes TakeLeftValue() { return std::exchange(left_value_, nullptr); }
  // The next request's effects are in an entry of their own, unless those of others follow.
  void BeginEntry() { ProposeBatch(); }
  // Runs the commands of a transaction as one unit: all their effects are in one entry. Gives one
  // reply each in `replies`, unless it was refused or a watched key was modified: then nothing is
  // executed.
  ExecResult ExecuteTransaction(const std::vector<Request>& requests, const Caller& caller,
                                const std::vector<WatchedKey>& watched,
                                std::vector<std::string>* replies);
  // Delivers `bytes` to `address` when the gate is open; INDOUBT/TRYAGAIN when it can't open.
  void DeliverAt(const Gate& gate, bool is_write, const ReplyAddress& address, std::string bytes);

  // Requests that take long. Those that were suspended answer to its WhenOver.
  LongRuns& runs() { return runs_; }
  // The reply of the request that was executed last, which is suspended, goes to the address.
  void DeliverWhenOver(const ReplyAddress& address);

  // A read for a client that lets this node answer although another one leads. The reply goes to
  // the request's address, or the request goes back by PartitionHost::GiveBack. With `confirm` it
  // is as linearizable as a leader's; without, it may be behind by any time.
  void ReadAsFollower(BlockedRequest request, bool confirm);
  // The last id that the stream has given out as far as is known to be committed here, whoever
  // leads; perhaps an earlier one. 0-0 when there is no such stream; nothing when its value isn't
  // in memory.
  std::optional<data::StreamId> StreamEndHere(uint32_t db, std::string_view key) const;
  // Calls `then` when this node has noted (PartitionHost::NoteCommitted) everything that the group
  // had committed before the call, or when it can't find that out. May be at once. REQUIRES: `then`
  // doesn't call the partition.
  void CatchUp(absl::AnyInvocable<void()> then);

  // ---- Whether requests may run now.
  // Decides that for all requests, whether clients of this core, other cores or other nodes sent
  // them. `requests`: of one client, as a unit. `passes_script`: they needn't wait for a script
  // (kAllowBusy).
  Admission Admit(const Origin& origin, std::span<const Request> requests,
                  bool passes_script) const;
  // Runs the request's task when what it waits for is there, or when the partition doesn't lead any
  // more. The task has to ask Admit again. REQUIRES: admission.waits().
  void Hold(Admission admission, HeldRequest request);
  // PartitionHost::StoreIsBehind is false again.
  void StoreCaughtUp();

  // Another node sends a blocking request again because its leader has vanished, `waited_ms` after
  // the client asked. False: that leader may have served it (served_requests.h).
  bool MayServeAgain(const data::Author& mark, int64_t waited_ms);

  // ---- Values that are not in memory; see partition/value_loads.h.
  // The answer to PartitionHost::LoadValues.
  void TakeValues(LoadedValues loaded);
  // Bytes that its keys take, with copies that are on their way into memory.
  uint64_t MemoryBytes() const { return keyspace_->MemoryBytes() + copies_.expected_bytes(); }
  // The store holds every effect up to this revision.
  void Stored(uint64_t revision);

  // ---- Gates.
  bool IsOpen(const Gate& gate) const {
    return gate.index <= told_index_ && gate.round <= confirmed_round_;
  }
  // The waiter is told when the gate is open, which may be at once.
  void WaitAt(const Gate& gate, std::unique_ptr<GateWaiter> waiter);
  // Clients and others that wait for gates.
  size_t waiting() const { return gates_.size(); }
  // WakeClient(client) will be called once when the gate is open.
  void WakeAt(const Gate& gate, uint64_t client);

  // ---- WATCH. Returns the revision to compare at EXEC.
  uint64_t Watch(uint32_t db, std::string_view key);
  void Unwatch(uint32_t db, std::string_view key) { watches_.Unwatch(db, key); }

  // ---- Blocked requests.
  // Takes the request out of the line without a reply: its client is gone. False when nothing waits
  // there.
  bool CancelBlocked(const ReplyAddress& address);
  // The same for all requests of the client.
  void CancelBlockedOf(uint64_t client);
  // Of a request with keys in several partitions: it waits for those that are here, until it is
  // served elsewhere or by Look's call.
  void WaitHere(BlockedRequest request, const std::vector<Wait::Due>& due);
  void EndWait(const ReplyAddress& address);
  bool IsWaiting(const ReplyAddress& address) const { return blocked_.Find(address) != nullptr; }
  // A request over several partitions was tried and goes on waiting, as `in_line` says. Where that
  // lets others pass, those behind it are tried in the lines that have stopped at it.
  void ServeBehind(const ReplyAddress& address, InLine in_line);
  // Requests that wait for these keys are tried again at these times.
  void NoteDue(uint32_t db, const std::vector<Wait::Due>& due);
  // CLIENT UNBLOCK: answers as at the timeout, or with an error. A request that waits for copies is
  // always answered as at the timeout. False when nothing waits there.
  bool Unblock(const ReplyAddress& address, bool with_error);

  // All of them, with an error: the partitions follow a Redis from now on.
  static void UnblockAll(std::span<Partition* const> partitions);

  // When Tick has to be called next for blocked requests: monotonic ms; 0 = no wish.
  int64_t NextForBlockedMs() const;

  // ---- Time.
  // Proposes what the turn gathered and begins the round that confirms its reads. Called at the end
  // of a turn in which the partition called PartitionHost::NeedsTurnEnd.
  void TurnEnd();
  // Only proposes. True: there is nothing else for TurnEnd to do.
  bool ProposeEarly();
  // Expires keys and leases, ends waiting requests whose time is up; bounded work. Returns the
  // monotonic ms at which it wants to be called again at the latest, 0 = no wish.
  int64_t Tick();
  // Evicts by the policy until memory is not above maxmemory, at most `max_keys` keys.
  Evicted Evict(size_t max_keys);
  // What the key that goes next is worth (partition/key_use.h), as of the last eviction or look.
  int64_t next_victim() const { return next_victim_; }
  void LookForVictim();
  // How many keys the policy may take now; none of a partition that another node leads.
  size_t EvictableKeys() const;

  // ---- Transactions over several partitions; see partition/settle.cc.
  // Other partitions have committed more (PartitionHost::WaitsForOthers).
  void SettleMore() { Settle(); }
  // They are published; see PartitionHost::JoinKeyEvents.
  void EndJointEvents(const JointKeyEvents& joint);

  // Its leader is told what it has asked for. Tick has to follow.
  SessionsElsewhere& sessions_elsewhere() { return sessions_elsewhere_; }

  // ---- replica::StateMachine
  void OnCommit(uint64_t commit_index, uint64_t first, uint64_t last) override;
  void OnReads(const raft::ReadAnswer& answer) override;
  void OnStanding(const raft::Standing& standing) override;
  void BeforeOwnEntry() override { ProposeBatch(); }
  bool MayWaitForOthers() const override { return board_ != nullptr && !gives_up_; }
  void OnSnapshotWanted(raft::NodeId peer) override { host_->SendSnapshot(this, peer); }

  // The answer to PartitionHost::Rebuild. Leaves what it replaces in `rebuilt`, which the caller
  // should free on another thread: it may be large.
  void TakeRebuilt(Rebuilt* rebuilt);
  // Takes the state of a snapshot as of entry `index`, which the store holds already. The caller
  // tells the group next (replica::Replica::Install). Returns the old state. REQUIRES: follows(),
  // and the group is frozen.
  std::unique_ptr<data::Keyspace> Replace(std::unique_ptr<data::Keyspace> keyspace, uint64_t index);
  // An empty keyspace for this partition. Any thread.
  std::unique_ptr<data::Keyspace> NewKeyspace() const { return new_keyspace_(); }

  // Other members that hold entry `index` and all before it on disk, as far as is known here.
  // REQUIRES: leads.
  uint64_t CopiesOf(uint64_t index) const;

  // ---- One moment of several partitions; see partition/moment.cc. REQUIRES: ready().
  // From now on nobody hears of a commit here, until the same holder lets go, or `ms` have passed.
  // Returns the last entry whose effects are in memory.
  raft::LogPosition HoldCommits(uint64_t holder, uint64_t ms);
  // False when the holding had ended already.
  bool ReleaseCommits(uint64_t holder);
  bool holds_commits() const { return held_commits_.has_value(); }
  // Writes the time into the log, if this node leads: what happened before is in front of it.
  void MarkTime();

  // ---- For INFO, DEBUG, SCAN and tests.
  data::Keyspace& keyspace() { return *keyspace_; }
  const data::Keyspace& keyspace() const { return *keyspace_; }
  replica::Replica* replica() { return replica_; }
  const BlockedRequests& blocked() const { return blocked_; }
  const txn::WatchTable& watches() const { return watches_; }
  const PartitionLoad& load() const { return load_; }
  uint64_t commit_index() const { return commit_index_; }
  uint64_t proposed_index() const { return open_index_ - 1; }
  // The last entry whose effects are in memory; with an open batch, the one that the batch will be
  // in. While a script is suspended, the group may append entries of its own before that one.
  uint64_t memory_end() const;
  PartitionHost* host() { return host_; }
  Rng* rng() { return &rng_; }

 private:
  // They run commands on it, and see what these change.
  friend class ExecContext;
  friend class LongRuns;
  friend class Span;

  // Execute, for a request that has to run.
  ExecResult ExecuteNow(const Request& request, const Caller& caller, const ReplyAddress& address,
                        std::string* out, bool may_leave_value);
  // Of a partition that follows a Redis.
  std::string_view WhyRefusedByReplica(uint32_t flags) const;
  // Whether keys may go that no client deletes.
  bool MayExpire() const { return !runs_.suspended() && !keyspace_->has_source(); }
  // Runs one command, without admission checks, and adds to `outcome`.
  void Run(const Request& request, const Caller& caller, const ReplyAddress& address,
           std::string* out, Outcome* outcome);
  // The command waits for keys, or for copies.
  void KeepBlocked(ExecContext* context, const Request& request, const Caller& caller,
                   const ReplyAddress& address);
  // All commands of a transaction run, but once its replies are too long to be sent, an error
  // replaces each further one: together they could be many times as long as what is stored.
  // `begin`: where the last reply begins.
  void BoundReplies(size_t begin, resp::Writer* writer, Outcome* outcome);
  // Ends a request: makes its gate, and serves blocked requests whose keys have changed.
  // `unconfirmed`: a read needs no read round.
  ExecResult Finish(Outcome& outcome, bool unconfirmed = false);
  // Requests that may come again; see partition/once.cc. REQUIRES: caller.once is set.
  ExecResult ExecuteOnce(const Request& request, const Caller& caller, const ReplyAddress& address,
                         std::string* out);
  // Whether the request is over without running: its replies are known, or it is refused.
  // `replies`: empty ones, one for each command.
  bool AnswerOnce(std::span<const Request> requests, const Caller& caller,
                  std::span<std::string> replies, ExecResult* result);
  // The request is over: keeps its replies in the open batch, and gives them the form that the
  // client reads.
  void KeepReplies(const Caller& caller, std::span<std::string> replies, Outcome* outcome);
  void PutSource(std::string_view record, int64_t now_ms);
  // Whether it knows the state that this record has.
  bool KnowsSource(std::string_view record) const;
  void PutReceipt(const Caller& caller, std::string_view value, Outcome* outcome);
  // Deletes at most `budget` receipts whose time has come; how many.
  size_t ExpireReceipts(size_t budget);
  void NoteBegin();  // a request is about to run
  RequestBegin BeginHere() { return {batch_.BeginPart(), key_events_.open()}; }
  // Proposes what is in front of the request, so that the open batch has only its effects.
  void SeparateBatch(const RequestBegin& begin);
  // The batch stood by itself while the group went on: only now it is known which index it gets.
  uint64_t PlaceBatch();
  // The entry that the next effect is in.
  data::Place NextPlace() const;
  // What those that come behind the transactions which aren't settled yet need as well; may be
  // null.
  const data::Needs* OpenNeeds() const;
  void NameNeeds(const OpenBatch::Place& begin, std::shared_ptr<const data::Needs> needs);
  void AddKeyEvent(KeyEvent event);
  // A command is over: counts it here and on the core.
  void Account(const Request& request, const Caller& caller, int64_t ns, std::string_view reply) {
    ++load_.commands;
    load_.ns += static_cast<uint64_t>(ns);
    load_.reply_bytes += reply.size();
    host_->CommandDone(request, caller, ns, reply);
  }
  // Has the read round open_round_ begin at the end of this turn.
  void UseRound();
  // The error of the first guard (kGuard) that answers one; empty: none does.
  std::string AskGuards(const std::vector<Request>& requests, const Caller& caller,
                        Outcome* outcome);
  // Whether the key is as it was when WATCH returned `watch.revision`.
  bool Unmodified(const WatchedKey& watch, Outcome* outcome);
  // Why a command with these flags can't be taken now; empty when it can.
  std::string_view WhyRefused(uint32_t flags);
  // A fault in the middle of a change ends the process: memory and log wouldn't agree.
  void Emit(data::Effect* effect, Key* key, int64_t now_ms, const data::Author& author = {},
            uint64_t* session = nullptr) noexcept;
  // Whether the request that runs may change so much more, and no more than `most` bytes in all.
  bool HasRoom(const data::Effect& effect, uint64_t most) const {
    return batch_.HasRoom(effect, begin_.effects, most);
  }
  void Append(const data::Effect& effect, const data::Author& author,
              const std::shared_ptr<std::string>* buffer = nullptr);
  data::Object* EmitLarge(data::Effect* effect, data::Object* existing, const data::Author& author);
  void NoteAuthor(const data::Author& author);
  void EmitDatabases(const data::DatabaseMap& map, uint32_t affected, int64_t now_ms) noexcept;
  // Queues an event of a key of database `logical`, for when the open batch is committed, or, if
  // there is none, all entries so far. `name` is static.
  void Notify(uint32_t event_class, std::string_view name, uint32_t logical, std::string_view key,
              std::string elements = {});
  void PublishKeyEvents();
  void ForgetKeyEvents(bool only_open);
  // The key's time has come.
  void EmitExpiry(uint32_t logical, data::Database* database, data::Object* object, int64_t now_ms,
                  uint64_t* session = nullptr);
  void EmitDelete(uint32_t logical, data::Database* database, data::Object* object, int64_t now_ms,
                  uint64_t* session = nullptr);
  void ProposeBatch();
  void Commit(uint64_t commit_index, uint64_t last);
  void OpenGates();
  void TakeCommitted();
  // What HoldCommits keeps back.
  struct HeldCommits {
    uint64_t holder = 0;
    int64_t until_ms = 0;       // monotonic
    uint64_t commit_index = 0;  // 0: nothing was committed meanwhile
    uint64_t last = 0;          // the last entry that raft has handed out meanwhile; 0: none
  };
  void EndHold();
  void BeginSettling();
  void Advance(uint64_t commit_index, uint64_t last);
  void NoteCommitted(uint64_t commit_index);
  void Settle();
  bool IsSettled() const { return settled_ == committed_; }
  bool MayLead() const;
  SharedBytes InForce(const raft::Entry& entry);
  void GiveUpOffice();
  void HandOver();
  void Lead(uint64_t term);
  void StepDown();
  void ForgetUncommitted();
  void ReadAgain(RebuildRequest request);
  void EndRebuild();
  void GiveBlockedBack();
  void ServeFollowerReads();
  void ServeAsFollower(BlockedRequest request);
  void GiveReadsBack();
  // Runs a request that has waited and delivers its reply; false when only a leader can do it.
  // REQUIRES: it neither waits again nor changes anything.
  bool AnswerNow(BlockedRequest* request);
  // A request that waits for copies of an entry on other nodes.
  struct CopyWait {
    BlockedRequest request;
    uint64_t index = 0;
    uint64_t copies = 0;
  };
  // Answers those that have what they wait for, or whose time is up.
  void ServeCopyWaits(int64_t now_ms);
  void AnswerCopyWait(CopyWait* wait);
  std::optional<CopyWait> TakeCopyWait(const ReplyAddress& address);
  RebuildRequest UncommittedKeys() const;
  void KeyChanged(uint32_t logical, std::string_view key, uint64_t revision);
  void ServeReadyKeys();
  // `due_budget`: how many of those that wait for what is due may still be served.
  void ServeReadyKey(uint32_t db, const std::string& key, const ReplyAddress* behind,
                     size_t* due_budget);
  bool FindDueKeys();
  bool IsExpired(const data::Database& database, const data::Object* object, int64_t now_ms) const;
  bool ExpireKeys();
  // Elements of collections; see partition/element_expiry.cc.
  bool HasExpiredElements(const data::Database& database, const data::Object* object,
                          int64_t now_ms) const;
  // Deletes up to `most` elements whose time has passed, and the key when none is left; how many.
  // REQUIRES: there are some, in memory; the key's name lies outside of its object.
  size_t ExpireElements(Key* key, int64_t now_ms, size_t most = SIZE_MAX);
  // Whether there may be more.
  bool ExpireElementsInBackground(size_t* budget);
  // Leases of locks; see partition/leases.cc.
  void ExpireLeases();
  // Nobody holds the lock any more, or the session is over.
  bool LeaseIsOver(const data::Object* lock) const;
  // Sessions; see partition/sessions.cc. The session is gone: so are the keys that end with it.
  void EndKeysOf(uint64_t session, int64_t now_ms);
  void EndSession(uint64_t session, int64_t now_ms);  // the same, and others are told
  size_t CountOfSession(uint64_t session) const;      // in all databases
  // Ends keys whose sessions were flushed in another database, of one of these partitions.
  void EndOrphans(std::span<Partition* const> owners, int64_t now_ms);
  // When the lease is over at the earliest, as far as is known here; monotonic. 0: unknown.
  int64_t SessionEndMs(uint64_t session) const;
  void FindSessionsElsewhere();
  // Ends keys of sessions that are gone in other partitions, and asks for others.
  void MindSessionsElsewhere();
  // Takes out the holders whose leases are over. False when none is left: the lock is gone.
  // REQUIRES: there are some.
  bool EndHolders(uint32_t logical, data::Database* database, data::Object* lock, int64_t now_ms);
  // The request was taken out of the lines, and wasn't served.
  void LeftLine(const BlockedRequest& request);
  void EndOverdueRequests();
  void AnswerInVain(const BlockedRequest& request);
  // Evicts keys to make room for a write, here first and then elsewhere. False when there are none.
  bool EnsureMemory();
  bool OverMaxmemory() const;
  bool EvictOne();
  // The key of all databases that goes next; nullptr without one. Notes what it is worth.
  data::Object* FindVictim(uint32_t* logical);
  // One victim by the policy among a few samples of database `logical`; nullptr when there is none.
  // A smaller score is a better victim.
  data::Object* Candidate(uint32_t logical, int64_t* score);
  static ColdValue ColdValueOf(const data::Database& database, const data::Object& object);
  void AddMissing(const Request& request, std::vector<ColdValue>* missing) const;
  void RequestValues(std::vector<ColdValue> values);
  // The open batch has made this key by a copy in the store. Its value is loaded when the store has
  // it, or, with a limit on resident memory, when a request wants it.
  void NoteCopy(const Key& copy, bool moves, uint64_t bytes);
  // The bytes of a large collection that the request gives to another key while the store has no
  // room for that; else 0. (Also when the other key turns out to be there, and stays.)
  uint64_t CopyWithoutRoom(const Request& request) const;
  // Has the store written at once if somebody waits for that.
  void FlushForCopies();
  void EndLoads();
  // A command that has found values missing runs again when they are there.
  void RunWithWanted(const Request& request, const Caller& caller,
                     const std::vector<ColdValue>& wanted, std::string* out, Outcome* outcome);
  void WantValues(const std::vector<ColdValue>& wanted, const ValueLoads::WaitedKey* waited);
  // Takes values out of memory while it is above resident-memory; bounded work. Whether there is
  // more to do.
  bool DropValues();
  uint64_t DropSome();  // how many records less memory holds
  bool MayBeDropped(const data::Database& database, const data::Object& object) const;

  const uint32_t number_;
  const uint16_t first_slot_;
  const uint16_t last_slot_;
  const bool evictable_;
  const size_t smallest_dropped_;
  PartitionHost* const host_;
  const std::function<std::unique_ptr<data::Keyspace>()> new_keyspace_;
  std::unique_ptr<data::Keyspace> keyspace_;
  replica::Replica* replica_ = nullptr;
  std::vector<CommitObserver*> observers_;
  HybridLogicalClock* const revisions_;
  Rng rng_;

  PartitionLoad load_;
  bool ready_ = false;
  int64_t led_since_ms_ = 0;   // monotonic; of the last leadership
  bool transferring_ = false;  // raft takes no proposals
  bool forgotten_ = false;     // raft::Standing
  uint64_t ready_period_ = 0;
  enum class Memory : uint8_t {
    kWhole,
    kKept,       // it has effects that may be void, which a request needs until it has ended
    kReadAgain,  // PartitionHost::Rebuild is under way
  };
  Memory memory_ = Memory::kWhole;
  uint64_t leads_term_ = 0;  // raft leads and is ready in this term; 0 = it doesn't
  uint64_t memory_index_;    // the last entry that the memory contains
  uint64_t applied_index_;   // of these, the last that raft has handed out
  uint64_t handed_out_ = 0;  // the last entry that raft has handed out; more only while rebuilding
  uint64_t commit_index_ = 0;
  uint64_t told_index_ = 0;  // its events are published, too
  // Payloads of entries that were proposed here and not handed out yet, with their indexes.
  std::deque<std::pair<uint64_t, raft::Payload>> proposed_;
  // With a board commit_index_ is how far the log is settled, and these are what raft says.
  txn::CommitBoard* const board_;
  std::optional<txn::Settling> settling_;
  uint64_t committed_ = 0;
  uint64_t committed_last_ = 0;  // the last entry that raft has handed out
  uint64_t settled_ = 0;         // every entry up to this one is in force, or void
  std::map<uint64_t, size_t>
      void_entries_;            // of those not applied yet: how many bytes are in force
  uint64_t noted_term_ = 0;     // the last term that the board knows
  size_t terms_ahead_ = 0;      // of these, how many may be behind settled_
  bool terms_changed_ = false;  // the store has to be told
  bool gives_up_ = false;       // memory has seen what is void
  std::shared_ptr<const data::Needs> open_needs_;  // of the last transaction that began here
  uint64_t open_needs_index_ = 0;                  // and the entry that it is in
  uint64_t open_index_ = 1;                        // the index that the open batch will get
  OpenBatch batch_;
  RequestBegin begin_;      // of the request that runs
  SharedBytes left_value_;  // see Execute
  KeyEventQueue key_events_;

  uint64_t open_round_;  // the read round that this turn's reads wait for
  bool round_used_ = false;
  bool round_refused_ = false;  // it came to nothing: Tick starts another one
  uint64_t confirmed_round_ = 0;

  TouchedKeys touched_;
  uint64_t all_touched_ = 0;  // the last entry that touched whole databases
  GateQueue gates_;
  std::optional<HeldCommits> held_commits_;
  std::vector<GateQueue::Item> open_gates_;
  // Tasks of ExecContext::WhenCommitted whose gates are open; they run at the end of the turn.
  std::vector<std::unique_ptr<GateWaiter>> announcements_;
  txn::WatchTable watches_;
  BlockedRequests blocked_;
  ServedRequests served_;
  SessionsElsewhere sessions_elsewhere_;
  int64_t next_victim_ = kNoVictim;
  FollowerReads follower_reads_;
  std::vector<CopyWait> copy_waits_;
  std::vector<std::pair<uint32_t, std::string>> ready_keys_;  // changed keys that are waited for
  bool serving_ = false;
  ValueLoads loads_;
  uint64_t load_period_ = 1;  // changes when what is being loaded isn't wanted any more
  uint64_t stored_revision_;  // effects up to this one are in the store
  // The largest revision that was applied as a follower. Cold values up to it may exist only in
  // the persister's jobs that aren't written yet.
  uint64_t followed_revision_ = 0;
  StoreCopies copies_;
  uint64_t drop_cursor_ = 0;
  uint32_t drop_db_ = 0;
  LongRuns runs_;
};

}  // namespace holdfast::engine
