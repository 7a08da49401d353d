// The state of a core that is under its core lock (engine/core_lock.h): partitions with their log
// and stores, outboxes and counters. A thread that locks another core gets only this, not the Core,
// and so does every command on keys.
//
// Clients, timers, links and all other libuv handles belong to the core's own thread, which may be
// writing to them while another thread holds the core lock. There are three ways to a Core from
// here:
//
//     at_work()      the core whose thread is running: the owner, or the holder of the core lock
//     AtOwner(task)  runs the task on the owner: at once, or by message if another has the lock
//     own()          the owner, for code that only its thread runs: elections, ticks, and those
//                    commits for which Partition::CommitNeedsOwner
//
// Only the thread that holds the core's turn lock may call, unless a function says otherwise.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/function_ref.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/clock.h"
#include "base/hlc.h"
#include "base/protocol.h"
#include "config/config.h"
#include "config/memory_budget.h"
#include "engine/evictor.h"
#include "engine/notify/changed_keys.h"
#include "engine/stats/hot_keys.h"
#include "engine/stats/slowlog.h"
#include "engine/store/persister.h"
#include "net/mailbox.h"
#include "partition/partition.h"
#include "partition/stats.h"
#include "replica/replica.h"
#include "storage/wal/log_thread.h"

namespace holdfast::engine {

class AccessControl;
class Core;
class Engine;
class PubSub;

class CoreState : public PartitionHost {
 public:
  uint32_t number() const { return number_; }
  Engine& engine() const { return *engine_; }

  // ---- The ways to the rest of the Core.
  bool locked_by_other() const final { return at_work_ != owner_; }
  Core& at_work() const { return *at_work_; }
  template <typename Task>
  void AtOwner(Task task) {
    if (!locked_by_other()) return task(*owner_);
    Post(number_, [owner = owner_, task = std::move(task)]() mutable { task(*owner); });
  }
  // REQUIRES: !locked_by_other().
  Core& own() const {
    CHECK(!locked_by_other());
    return *owner_;
  }
  // Read-only parts of the Core, for scripts.
  const AccessControl& access() const;
  const PubSub& pubsub() const;
  bool paused() const;  // by CLIENT PAUSE

  // Runs `task` on core `target`, in the order of the calls; in the next turn when that is this
  // core.
  void Post(uint32_t target, net::Task task) { outboxes_[target]->Post(std::move(task)); }
  // Schedules the core's Tick for this monotonic time at the latest.
  void WakeAt(int64_t at_ms);

  // ---- For CoreLock, on the thread that has acquired the turn lock.
  void BeginCoreLock(Core* locker);
  // Returns whether the holder has left work for the core's own thread.
  bool EndCoreLock();

  // ---- For the holder of the core lock, so that the core's thread can sleep on;
  // core_for_others.cc.
  void EndTurnUnderCoreLock();
  // Whether the owner is between two turns, and has nothing to send that a reply could overtake.
  bool IsOwnerIdle() const;
  // Whether it is, and also no commit of its partitions needs it.
  bool MayCommitForOwner() const;
  // Calls `work`, which may open gates, and sends what that has posted. REQUIRES: IsOwnerIdle.
  void ActForOwner(absl::FunctionRef<void()> work);

  // ---- Partitions.
  // The core's partitions, including sealed parents and unstarted children (SlotMap::Serves).
  const std::vector<std::unique_ptr<Partition>>& partitions() const { return partitions_; }
  // The partition with this id. A deleted group has a sealed placeholder. Null: the partition lives
  // on another core.
  Partition* FindPartition(uint32_t id) const { return id < by_id_.size() ? by_id_[id] : nullptr; }
  // REQUIRES: no other core runs meanwhile, since any of them may read the table.
  void MakeRoomForIds(uint32_t end) { by_id_.resize(std::max<size_t>(end, by_id_.size())); }
  void StandFor(uint32_t id, Partition* partition) { by_id_[id] = partition; }
  storage::Log& log() { return *log_; }
  bool AwaitsLog(const replica::Replica* replica) const { return replicas_->AwaitsLog(replica); }
  Persister& persister() { return *persister_; }
  Evictor& evictor() { return evictor_; }
  // The clock for the revisions of this core's partitions.
  HybridLogicalClock* revisions() { return &revisions_; }
  // Frees a flushed database of a partition on the persister thread, and has its records removed
  // from the store.
  void Retire(uint32_t id, std::unique_ptr<data::Database> database);
  // Whether clients have to pause all their requests: the log or another core lags, another core
  // evicts for this one, or too many of their requests are queued.
  // Without `has_held`, the requests that wait in partitions don't count. It is for a client that
  // has none there, which would otherwise wait for whatever the others wait for.
  bool IsCongested(bool has_held = true) const;
  // Whether writes have to pause: it is, or the persister lags.
  bool Overloaded(bool has_held = true) const {
    return persister_->saturated() || IsCongested(has_held);
  }
  // Has writes wait, since what they publish piles up, or lets them go on. The core's own thread.
  void HoldWrites(bool holds);
  bool holds_writes() const { return holds_writes_; }
  void set_active_expire(bool on) { active_expire_ = on; }
  // Sets the protocol version that all members of the cluster read (base/protocol.h).
  void SetCommonVersion(uint16_t version) { common_version_ = version; }
  // Takes a leader hint from another node, which counts while this node has no copy of the
  // partition. Called regularly, on the core's own thread. kNoNode: there is no leader.
  void HearLeader(Partition* partition, raft::NodeId leader);
  // The recently changed keys, for nodes that have caching clients but no copy.
  ChangedKeys& changed_keys() { return changed_keys_; }

  // The large argument of the request that is being dispatched, and its buffer. A partition that
  // stores the argument may keep the buffer, and write around the argument. `buffer` is null if
  // there is no such argument, or other bytes of the buffer are still needed.
  struct LargeArgument {
    std::string_view bytes;
    std::shared_ptr<std::string> buffer;
  };
  LargeArgument large_argument;

  // ---- Counters.
  // The nanoseconds of commands that ran on this core, or that its thread ran on other cores.
  int64_t command_ns() const { return command_ns_; }
  void NoteRunElsewhere(int64_t ns) { command_ns_ += ns; }
  SlowLog& slowlog() { return slowlog_; }
  LatencyMonitor& latency() { return latency_; }
  // The costs by key; null until a client asks for them.
  std::unique_ptr<HotKeys>& hot_keys() { return hot_keys_; }
  uint64_t KeyspaceBytesNow() const;
  uint64_t EvictableKeysNow() const;
  int64_t NextVictimNow() const;
  VictimKind VictimsNow(EvictionRank rank) const;
  // The rank whose keys go next at this node.
  EvictionRank NextRank() const;
  const MemoryBudget& budget() const { return budget_; }

  // ---- As of the last turn. Any thread.
  // Bytes of the keys of this core's partitions.
  uint64_t keyspace_bytes() const { return keyspace_bytes_.load(std::memory_order_relaxed); }
  // The number of keys that maxmemory-policy may evict. Updated only while there is a limit.
  uint64_t evictable_keys() const { return evictable_keys_.load(std::memory_order_relaxed); }
  // The worth of the next key to be evicted (partition/memory/key_use.h).
  int64_t next_victim() const { return next_victim_.load(std::memory_order_relaxed); }
  // Bytes of entries that wait for the log or the store.
  uint64_t log_bytes() const { return log_bytes_.load(std::memory_order_relaxed); }
  // Bytes that the disk has yet to take: log_bytes(), and LevelDB's next compaction.
  uint64_t disk_claim() const { return disk_claim_.load(std::memory_order_relaxed); }
  // Free bytes of the disk, beyond the reserve and all claims.
  uint64_t DiskRoom() const;

  // ---- PartitionHost: calls that need only this state.
  CoreState* core() final { return this; }
  const Config& config() const final { return config_; }
  const Clock& clock() const final { return *SystemClock(); }
  CoreStats* stats() final { return &stats_; }
  int64_t NowMs() final;
  bool draining() const final { return draining_; }
  void CommandDone(const Request& request, const Caller& caller, int64_t ns,
                   std::string_view reply) final;
  void CommandRejected(const Command& command, std::string_view error) final;
  void NoteLatency(std::string_view event, int64_t ns) final;
  uint64_t UsedMemory() const final;
  uint64_t ReceiptBytes() const final;
  bool DiskIsFull() const final;
  bool LacksSpareDisk() const final;
  bool StoreIsBehind() const final;
  bool TakesLightWrites() const final { return !holds_writes_ && persister_->TakesLightWrites(); }
  bool MayEvict() const final;
  bool HasVictims(EvictionRank rank) const final;
  void TickSoon() final { WakeAt(1); }
  void TickAt(int64_t at_ms) final { WakeAt(at_ms); }
  bool AllRead(uint16_t version) const final;
  bool MayRunLocalTxn() const final { return true; }
  bool EvictElsewhere(Partition* asking, size_t max_keys) final {
    return evictor_.EvictElsewhere(asking, max_keys);
  }
  bool EvictLessUsed(Partition* asking, size_t max_keys) final {
    return evictor_.EvictLessUsed(asking, max_keys);
  }
  // As in Redis, keys don't expire in the background while clients are paused.
  bool ActiveExpireEnabled() const final { return active_expire_ && !paused(); }
  void Rebuild(Partition* partition, RebuildRequest request) final;
  void LoadValues(Partition* partition, ValueRequest request) final;
  void Persist(Partition* partition, data::PersistJob job) final;
  std::shared_ptr<std::string> BufferOf(std::string_view argument) final;
  void NeedsTurnEnd(Partition* partition) final;
  void WaitsForOthers(Partition* partition) final;
  void TellWaiting() final;
  bool may_commit() const final { return !locked_by_other() || is_acted_for_; }
  std::vector<Partition*> AllPartitions() final;
  void SessionEnded(const data::SessionId& session) final;
  const Command* FindCommand(Args args) const final;
  void NoteWideScript(const Request& request) final;
  void ContinueLater(Partition* partition) final;
  void NoteBusy(uint32_t partition, std::string_view why) final;

  // ---- PartitionHost: calls that need the Core; see engine/core_state_calls.cc.
  std::span<const raft::NodeId> standbys() const final;
  void Deliver(const ReplyAddress& address, std::string bytes) final;
  void AskPresence(const Caller& caller, absl::AnyInvocable<void(Presence)> done) final;
  void RunOwnCommand(uint32_t db, std::vector<std::string> args) final;
  void WakeClient(uint64_t client) final;
  void NoteRead(uint64_t reader, const Request& request, const ChangePosition& seen) final;
  void NoteScriptReads(uint64_t reader, std::shared_ptr<const ScriptReads> reads) final;
  void Publish(transport::Envelope envelope, int64_t age_ms) final;
  void PublishKeyEvent(const KeyEvent& event) final;
  void JoinKeyEvents(const std::shared_ptr<JointKeyEvents>& joint, bool is_final) final;
  void GatesLost(Partition* partition) final;
  void Requeue(BlockedRequest request) final;
  void StandingChanged(Partition* partition) final;
  uint64_t process_name() const final;
  void TellOrigins(LogNews news) final;
  void FellBehind() final;
  void WithCoresLocked(const std::vector<Partition*>& partitions,
                       absl::FunctionRef<void()> work) final;
  bool ColocateLeaders(bool required) final;
  void RunMultiPartition(PeerRequest request, absl::AnyInvocable<void(PeerReply)> done) final;
  void SendTxnMessage(uint32_t partition, TxnMessage message,
                      absl::AnyInvocable<void(PeerReply)> done) final;
  void HandOver(uint32_t partition, raft::NodeId to, std::string_view bytes,
                absl::AnyInvocable<void(Arrival)> done) final;
  void AskSessions(Partition* asking, std::vector<data::SessionId> sessions) final;
  void RunSoon(absl::AnyInvocable<void()> task) final { Post(number_, std::move(task)); }
  void ContinueSoon(Partition* partition) final;
  void SendSnapshot(Partition* partition, raft::NodeId peer) final;
  void RepartitionGoesOn() final;

 protected:
  CoreState(Core* owner, Engine* engine, uint32_t number, const Config& config);
  ~CoreState() override;

  // ---- For the core's own thread.
  void Adopt(std::unique_ptr<Partition> partition);
  std::unique_ptr<Partition> GiveUp(Partition* partition);
  // Has the partitions propose the turn's batches, and hands those to the log. Returns whether a
  // partition has committed more, in which case TellWaitingCores has to follow.
  bool EndPartitionTurns();
  // Has the rounds that can be shared begin, of partitions that have nothing else to do.
  void ShareRounds(SharedRounds* shared);
  // Resolves what waits for commits of other partitions. WantsCommits is for any thread.
  bool WantsCommits() const { return wants_commits_; }
  void ResolveMore();
  void FlushOutboxes();
  // Updates the figures that other threads read.
  void PublishFigures();
  // Whether partitions want another turn at once.
  bool WantsTurn() const { return !turn_end_.empty() || tells_waiting_; }
  // The earliest time for which other holders of the core lock have asked for a Tick; 0: none has.
  int64_t TakeDeferredTickMs() { return std::exchange(deferred_tick_ms_, 0); }

  // Sizes the buffers by maxmemory and the present partitions.
  void TakeBudget();

  Engine* const engine_;
  const uint32_t number_;
  Config config_;
  MemoryBudget budget_;  // from when the log is open
  CoreStats stats_;
  bool draining_ = false;  // until the process ends: other cores may still want something
  std::vector<std::unique_ptr<net::Outbox>> outboxes_;  // by core; made at the first turn
  std::unique_ptr<storage::SharedLog> log_;
  std::unique_ptr<replica::Host> replicas_;
  std::unique_ptr<Persister> persister_;

 private:
  uint64_t ReceiptBytesNow() const;

  Core* const owner_;
  Core* at_work_;
  bool is_acted_for_ = false;  // inside ActForOwner
  int64_t deferred_tick_ms_ = 0;
  HybridLogicalClock revisions_;
  std::vector<std::unique_ptr<Partition>> partitions_;
  std::vector<Partition*> by_id_;           // null: not here; see SlotMap::by_id_
  std::vector<Partition*> turn_end_;        // partitions with work for the turn's end
  std::vector<Partition*> ending_;          // turn_end_, while the turn ends
  std::vector<Partition*> resolving_;       // partitions that wait for others' commits
  std::atomic<bool> wants_commits_{false};  // resolving_ isn't empty
  bool tells_waiting_ = false;              // in this turn, partitions have committed more
  absl::flat_hash_map<uint32_t, raft::NodeId> heard_leaders_;  // by partition
  ChangedKeys changed_keys_;
  Evictor evictor_{this};
  bool active_expire_ = true;
  uint16_t common_version_ = kProtocolMin;
  bool holds_writes_ = false;
  int64_t wall_ms_ = 0;
  uint64_t wall_turn_ = UINT64_MAX;
  uint32_t wall_uses_ = 0;

  int64_t command_ns_ = 0;
  SlowLog slowlog_;
  LatencyMonitor latency_;
  std::unique_ptr<HotKeys> hot_keys_;
  std::atomic<uint64_t> keyspace_bytes_{0};
  std::atomic<uint64_t> evictable_keys_{0};
  std::atomic<int64_t> next_victim_{kNoVictim};
  // Updated whatever the options say, since another core may get new options first.
  std::array<std::atomic<VictimKind>, 2> victims_{};  // by rank, but for the last
  std::atomic<uint64_t> receipt_bytes_{0};
  std::atomic<uint64_t> log_bytes_{0};
  std::atomic<uint64_t> disk_claim_{0};
  uint64_t all_disk_claims_ = 0;  // all cores', as of this core's last turn
};

}  // namespace holdfast::engine
