// Write-behind of one core: gathers committed entries of its partitions and has the persister
// thread write them to LevelDB, coalesced, every flush-interval-ms or flush-max-bytes.
//
// Meanwhile that thread folds them (data::FoldEntries), and Raft's log in memory lets go of them. A
// folded entry is still pending in every other respect: it counts for the queue, the store lacks
// it, and the log's files keep it.
//
// Loop thread of the core only. The stores are used by the persister thread alone once the core
// runs.
#pragma once

#include <absl/functional/any_invocable.h>

#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "data/history/past_removal.h"
#include "data/store/collect.h"
#include "data/store/persist.h"
#include "engine/store/shrink_gauge.h"
#include "engine/store/store_delay.h"
#include "engine/store/write_pace.h"
#include "partition/partition.h"
#include "storage/io_thread.h"
#include "storage/store/store.h"

namespace holdfast::engine {

class Core;

class Persister {
 public:
  explicit Persister(Core* core);
  ~Persister();

  // `store` holds everything up to `applied_index`. `collect_dead`: it was found to contain records
  // of databases that were flushed.
  void AddPartition(Partition* partition, std::unique_ptr<storage::Store> store,
                    uint64_t applied_index, bool collect_dead);

  // Committed entries that follow the last ones of this partition.
  void Add(Partition* partition, data::PersistJob job);
  // Starts writing what is due: called by a timer. `force`: all that
  // StayBehind allows.
  void Pump(bool force);
  // The same for one partition, whether it is due or not.
  void WriteNow(const Partition* partition) { Write(Find(partition)); }
  // Lets requests run that wait for the stores or for values, if the stores aren't behind any more.
  // Not inside of anything that uses partitions.
  void TellCaughtUp();
  // Everything committed so far is written and synced, then `done` runs on the loop thread.
  void Flush(absl::AnyInvocable<void()> done);
  // The same for one partition's entries up to `index`, which have been added. `done` doesn't run
  // inside of this call, and also runs if the partition is removed.
  void FlushUpTo(const Partition* partition, uint64_t index, absl::AnyInvocable<void()> done);
  // For a standby, a few times a second: stores take only entries that were here by `until_ms`
  // (monotonic), also at a shutdown; nullopt ends that. It yields to WriteNow, to any other Flush,
  // and when memory or disk run short.
  void StayBehind(std::optional<int64_t> until_ms);

  // Writes what the partition has handed over and then reads what is asked for; ends with
  // Partition::TakeRebuilt. REQUIRES: nothing more is handed over before that.
  void Rebuild(Partition* partition, RebuildRequest request);

  // Reads values; ends with Partition::TakeValues. What the thread has no room for waits.
  void LoadValues(Partition* partition, ValueRequest request);

  // Bytes of entries that are committed and not yet in the store.
  uint64_t pending_bytes() const { return pending_bytes_; }
  // Whether writes must wait: that is too much, or too many changed values can't leave memory. One
  // large entry alone isn't too much, however large.
  bool saturated() const;
  // Whether those may pass nevertheless that add next to nothing.
  bool TakesLightWrites() const { return pending_load_ <= 2 * QueueLimit(); }
  // Whether the partition may follow on. A leader is confirmed no more entries while the stores are
  // behind, or when the partition has committed much that isn't final until other partitions have
  // committed more (txn/resolver.h).
  bool TakesMore(Partition* partition) const;
  // The room that LevelDB may need for its next compaction, which writes new files before the old
  // ones go. All stores of a core share one thread for it.
  uint64_t CompactionBytes() const;
  bool idle() const { return pending_bytes_ == 0 && writing_ == 0; }
  // The last entry of the partition that its store holds.
  uint64_t stored_index(const Partition* partition) const { return Find(partition)->stored_index; }
  // What its tables take on the disk, roughly.
  uint64_t store_bytes(const Partition* partition) const { return Find(partition)->store_bytes; }
  const data::PersistStats& stats() const { return stats_; }
  // Ends the thread. REQUIRES: the loop does not run any more.
  void Stop();
  // Frees something large on the persister thread, or right here when that is busy. `keys`: how
  // many keys it was, for INFO.
  void FreeLater(std::shared_ptr<void> garbage, size_t keys = 0);
  // Keys that are to be freed on the thread, and that were since CONFIG RESETSTAT. Any thread.
  uint64_t keys_to_free() const { return keys_to_free_.load(std::memory_order_relaxed); }
  uint64_t keys_freed() const { return keys_freed_.load(std::memory_order_relaxed); }
  void ResetKeysFreed() { keys_freed_.store(0, std::memory_order_relaxed); }
  // Dead records of this partition have to be collected (again).
  void CollectDead(Partition* partition);

  // The partition's store, for reading only, on any thread and for as long as it is held: no
  // snapshot of another node takes its place meanwhile. Null: one does right now, or is about to.
  std::shared_ptr<storage::Store> HoldStore(const Partition* partition);

  // ---- One moment of several stores (cluster/cut.h).
  // From now on no store passes an entry, until ShowAt or EndHold. False, and nothing is held, when
  // somebody else holds one, or one is missing because a snapshot of another node takes its place.
  // `holder`: any number.
  // `only`: that one's store, and no other.
  [[nodiscard]] bool HoldStores(uint64_t holder, const Partition* only = nullptr);
  // `show` runs on the persister thread when the store has exactly the entries up to `at`, and then
  // writing goes on. It gets null when the store can't have just them any more, or isn't held.
  // REQUIRES: `at` isn't 0.
  using Show = absl::AnyInvocable<void(std::shared_ptr<storage::Store>)>;
  void ShowAt(const Partition* partition, uint64_t holder, const data::AppliedState& at, Show show);
  // Of all partitions that aren't shown yet.
  void EndHold(uint64_t holder);

  // ---- Snapshots (engine/store/snapshots.h).
  // The partition's store, for reading only. The caller must let go of it before Lend.
  std::shared_ptr<storage::Store> StoreOf(const Partition* partition) {
    return Find(partition)->store;
  }
  // Whether nothing uses the store, so that it can be lent. While this is asked again and again,
  // the store gets no new holders: they could follow each other for ever. Ends HoldStores for it.
  bool AskToLend(const Partition* partition);
  // Hands the store out; nothing is written until Return.
  std::shared_ptr<storage::Store> Lend(const Partition* partition);
  // A store that holds everything up to `index` takes the place of the one that was lent; what was
  // to be written to that one is forgotten. `bytes`: how large it is.
  void Return(Partition* partition, std::shared_ptr<storage::Store> store, uint64_t index,
              uint64_t term, uint64_t bytes);

  // ---- Repartitions (engine/split/repartitions.h).
  // Whether the store could have all that is committed in a moment.
  bool IsAtRest(const Partition* partition) const;
  // As HoldStore, of a group whose seal is final. Null: it hasn't got all yet.
  std::shared_ptr<storage::Store> HoldSealedStore(const Partition* partition);
  // Hands a child's empty store out. Nothing is written until it comes back with all that is
  // inherited. Values are read from `parents` meanwhile; null: they wait.
  std::shared_ptr<storage::Store> BeginInheriting(const Partition* partition,
                                                  std::shared_ptr<storage::Store> parents);
  void EndInheriting(const Partition* partition, std::shared_ptr<storage::Store> store);
  bool inherits(const Partition* partition) const { return Find(partition)->inherits; }
  // Gives the store up for good. REQUIRES: AskToLend.
  std::shared_ptr<storage::Store> Remove(const Partition* partition);

 private:
  // Pieces of value requests that are being read, or have been and wait for room in memory.
  static constexpr size_t kMaxReads = 64;

  std::atomic<uint64_t> keys_to_free_{0};
  std::atomic<uint64_t> keys_freed_{0};

  struct Slot;
  // A piece of a value request.
  struct Reading {
    Slot* slot;
    ValueRequest request;
  };
  struct Slot {
    Partition* partition = nullptr;
    std::shared_ptr<storage::Store> store;
    bool inherits = false;
    bool has_store() const { return store != nullptr && !inherits; }
    std::vector<Reading> put_off;  // until it has
    data::PersistJob pending;
    StoreDelay delay;
    uint64_t stored_index = 0;
    uint64_t store_bytes = 0;    // in LevelDB's tables, roughly, as of the last write
    uint64_t written_bytes = 0;  // since the store's buffer was empty
    int64_t written_ms = 0;      // monotonic; when the last write ended
    // What LevelDB has in memory and its log at most, and has yet to write to a table.
    uint64_t BufferedBytes() const;
    int64_t oldest_ms = 0;  // monotonic; when the oldest pending entry came; 0: there is none
    bool writing = false;
    // One was asked for while `writing`, since the last write or fold began.
    bool missed_write = false;
    uint64_t changed_bytes = 0;  // ColdValues::changed_bytes of the job that is being written
    // Dead records are to be looked for once the store has reached this index.
    std::optional<uint64_t> collect_at;
    bool has_garbage = false;  // a pass for elements of deleted collections has to begin
    // ---- REQUIRES: !writing.
    bool HasDeadRecords() const;
    bool HasGarbage() const { return has_garbage || garbage_collector != nullptr; }
    // Of the last job, until a sweep has kept pace with it.
    struct Unswept {
      uint64_t records = 0;
      uint64_t bytes = 0;
    };
    Unswept unswept;
    // Of the passes of Store::Tidy.
    bool is_untidy = true;  // the store has changed since the last one began
    bool is_tidying = false;
    uint64_t bytes_since_tidy = 0;
    int64_t tidied_ms = 0;  // monotonic
    std::optional<RebuildRequest> rebuild;
    uint32_t reading = 0;  // pieces of value requests that are under way
    // Who got the store from HoldStore and has it still.
    std::shared_ptr<std::atomic<uint32_t>> holders = std::make_shared<std::atomic<uint32_t>>(0);
    int64_t wanted_until_ms = 0;  // see AskToLend
    // The passes that are under way. The persister thread's while `writing`, else the loop's.
    std::unique_ptr<data::DeadRecordCollector> collector;
    std::unique_ptr<data::GarbageCollector> garbage_collector;
    std::unique_ptr<data::PastRemover> past_remover;
    int64_t past_at_ms = 0;  // monotonic: when it has to look again
    uint64_t effects_since_removal = 0;
    // The store has nothing of histories while DatabaseMap::next is this.
    uint32_t no_past_below = data::kDefaultDatabases;
    ShrinkGauge gauge;
    // A compaction is due once the store has reached `index`. `live_bytes`: what the keys took in
    // memory when that was found.
    struct Shrunk {
      uint64_t index;
      uint64_t live_bytes;
    };
    std::optional<Shrunk> shrunk;
    // The compaction that is under way; used like `collector`.
    std::unique_ptr<data::StoreCompactor> compactor;
    // The store may not pass `at`, where it is to be shown; 0, 0: nor what it has now.
    struct Hold {
      uint64_t holder;
      data::AppliedState at;
      Show show;
    };
    std::optional<Hold> hold;
  };
  // A piece that was read.
  struct Arrival {
    Slot* slot;
    LoadedValues loaded;
  };
  struct SweepOrder {
    uint64_t steps = 0;  // of each collector
    bool has_dead = false;
    std::optional<storage::Store::TidyStep> tidy = {};
  };
  struct SweepDone {
    bool has_ended_dead = false;
    bool has_ended_garbage = false;
    uint64_t garbage_bytes = 0;
    std::optional<storage::Store::Tidied> tidied;
    uint64_t store_bytes = 0;  // with `tidied`
  };
  struct Waiter {
    std::map<Slot*, uint64_t> indexes;
    absl::AnyInvocable<void()> done;
  };

  // persist-queue-limit, or less with maxmemory or resident-memory.
  uint64_t QueueLimit() const;
  // Whether so much waits that it is written before its time.
  bool HasMuch(const Slot& slot) const;
  // Whether this is the store to write next, when all of them together have much.
  bool MakesMostRoom(const Slot& slot) const;
  bool QueueIsFull() const { return pending_load_ > QueueLimit(); }
  bool WriteIsDue(const Slot& slot) const;
  void Write(Slot* slot);
  bool StaysBehind(const Slot& slot) const;
  // As Write, but no more than StayBehind allows.
  void WriteAllowed(Slot* slot);
  void WriteJob(Slot* slot, data::PersistJob job);
  // Sets how large the job's batches are, and which of them become tables.
  void SizeBatches(const Slot& slot, data::PersistJob* job) const;
  // The most that a partition's folded entries may take.
  uint64_t FoldLimit() const;
  bool FoldIsDue(const Slot& slot) const;
  void Fold(Slot* slot);
  void Folded(Slot* slot, data::PersistJob job);
  void ShowIfThere(Slot* slot);
  void ShowNothing(Show show);
  void DropHold(Slot* slot);
  void Written(Slot* slot, const data::PersistJob& job, uint64_t store_bytes,
               const data::PersistStats& stats);
  void UpdatePace();
  void ContinueRebuild(Slot* slot);
  Slot* Find(const Partition* partition) const;
  void FreeGarbage();
  void CheckWaiters();

  // ---- persister_upkeep.cc
  bool MayTidy(const Slot& slot) const;
  // After a job, and before the next one.
  void KeepPace(Slot* slot, const data::PersistStats& job);
  // Background work on a store that isn't being written.
  void Tidy(Slot* slot);
  // After other work: what has found the store busy meanwhile, and else Tidy.
  void GoOn(Slot* slot);
  // REQUIRES for the rest: MayTidy, or the work is under way.
  bool TidyIsDue(const Slot& slot) const;
  bool SweepIsDue(const Slot& slot) const;
  void Sweep(Slot* slot);
  static SweepDone SweepStore(Slot* slot, const SweepOrder& order);  // on the persister thread
  void Swept(Slot* slot, const SweepDone& done);
  bool RemovalIsDue(const Slot& slot) const;
  void RemovePast(Slot* slot);
  static uint64_t RoomForPiece(const Slot& slot);
  bool CompactIsDue(Slot* slot);
  void Compact(Slot* slot);
  void Compacted(Slot* slot, bool finished);
  bool HasIdleBuffer(const Slot& slot) const;
  void FreeBuffer(Slot* slot);

  // ---- persister_values.cc
  // How far memory may go above resident-memory. REQUIRES: that is set.
  uint64_t Gap() const;
  // Whether memory has filled more than this part of the gap, while changed values take much.
  bool ChangedValuesFill(double part) const;
  void WriteForChangedValues();
  // Whether so much has come into memory that DropValues is due again.
  bool MemoryHasGrown();
  void DropValues();
  void PumpReads();
  // Gives partitions what was read, as far as memory has room. Not inside of anything that uses
  // partitions.
  void DeliverValues();

  Core* const core_;
  std::vector<std::unique_ptr<Slot>> slots_;
  // Of all partitions that were removed: it has no store, and is never free.
  const std::unique_ptr<Slot> removed_ = std::make_unique<Slot>();
  std::vector<Waiter> waiters_;
  std::optional<int64_t> until_ms_;  // see StayBehind
  uint64_t pending_bytes_ = 0;
  uint64_t pending_load_ = 0;  // the same, but a large value counts less; see saturated()
  WritePace pace_;
  uint64_t withheld_load_ = 0;  // by it, as of UpdatePace
  uint32_t writing_ = 0;
  uint32_t jobs_under_way_ = 0;  // those of writing_ that write entries
  bool compacting_ = false;      // one piece at a time, whatever the number of partitions
  data::PersistStats stats_;
  std::deque<Reading> reads_;     // that wait for the reading thread
  std::deque<Arrival> arrivals_;  // that wait for room in memory
  uint64_t least_memory_ = 0;     // in use since DropValues has last run
  std::mutex garbage_mutex_;
  // What FreeLater was given, with how many keys. One task frees all of it.
  std::vector<std::pair<std::shared_ptr<void>, size_t>> garbage_;  // guarded
  storage::IoThread thread_;  // the threads are last: they end before the stores go
  storage::IoThread reader_;
};

}  // namespace holdfast::engine
