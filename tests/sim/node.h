// A whole node in one thread: the real raft core, replica host, WAL, persister job, snapshots,
// partitions and routing, on simulated disks and somebody else's clock. Threads are replaced by
// steps that the driver takes in any order.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/hlc.h"
#include "base/protocol.h"
#include "base/rng.h"
#include "config/config.h"
#include "data/history/past_removal.h"
#include "data/store/collect.h"
#include "data/store/persist.h"
#include "engine/route/forwarding.h"
#include "handovers.h"
#include "lineage.h"
#include "mutants.h"
#include "note_mutants.h"
#include "partition/partition.h"
#include "replica/replay.h"
#include "replica/replica.h"
#include "storage/fs/sim_file_system.h"
#include "storage/store/mem_store.h"
#include "storage/wal/log_thread.h"
#include "transport/frame.h"

namespace holdfast::sim {

class Children;
class Core;
class Node;
class Sessions;
class Snapshots;

// Stores whose directories can fail to change: the places where a switch
// (storage/store/store_switch.h) is interrupted.
class DirectoryFaults final : public storage::StoreFactory {
 public:
  explicit DirectoryFaults(storage::MemStoreDisk* disk) : disk_(disk) {}
  Result<std::unique_ptr<storage::Store>> Open(const std::string& path) override {
    return disk_->Open(path);
  }
  Status Destroy(const std::string& path) override;
  Status Rename(const std::string& from, const std::string& to) override;
  Result<bool> Exists(const std::string& path) override { return disk_->Exists(path); }

  // The `nth` change from now fails, after it happened or instead of that.
  void FailNth(uint64_t nth, bool happens);
  void ClearFaults() { countdown_ = 0; }
  uint64_t failed() const { return failed_; }

 private:
  bool Fails() { return countdown_ > 0 && --countdown_ == 0; }

  storage::MemStoreDisk* const disk_;
  uint64_t countdown_ = 0;
  bool happens_ = false;
  uint64_t failed_ = 0;
};

inline constexpr const char* kWalPath = "wal";

// What survives a crash of the process or of the machine.
struct Disks {
  storage::SimFileSystem files;
  storage::MemStoreDisk stores;
  DirectoryFaults directories{&stores};
  uint64_t boot = 0;
  bool damaged = false;       // DamageLog was here, and the node may not be whole again
  std::set<uint32_t> rotten;  // the same for the stores of these groups
  bool is_calm = false;       // the faults are over
};

// Flips a bit in what the log is known to have had on disk last. The node doesn't run. False:
// nothing is known.
bool DamageLog(Disks* disks);
// See engine::StoreDamage. IsMarked REQUIRES: the store isn't open.
raft::Damage MarkOf(storage::Store* store);
bool IsMarked(Disks* disks, uint32_t group);

// The entries that were proposed to one partition of a node that is alone, to compare a recovered
// state with.
struct Journal {
  std::map<uint64_t, raft::Payload> entries;  // data entries by index, all since the beginning
  uint64_t proposed = 0;                      // the last index
  uint64_t acknowledged = 0;                  // the last index whose gates were opened
};

// What is around a node of a group.
class Surroundings : public replica::MessageSink {
 public:
  // An item for another node. False: it was dropped.
  virtual bool SendItem(raft::NodeId to, transport::ItemKind kind, std::string_view bytes) = 0;
  virtual void Deliver(const engine::ReplyAddress& address, std::string reply) = 0;
  virtual uint64_t SnapshotBytesPerSecond() const = 0;
  // Runs `what` at this node later, unless its process ends before.
  virtual void After(uint64_t us, std::function<void(Node*)> what) = 0;
  // The same at any node, as a message does: late, or never.
  virtual void Call(raft::NodeId to, std::function<void(Node*)> what) = 0;
  // Links for forwarded requests, between cores of the same number. Core::OnDialed follows Dial.
  virtual void Dial(uint32_t core, raft::NodeId to) = 0;
  virtual void SendOnLink(uint64_t link, transport::ItemKind kind, std::string bytes) = 0;
  virtual bool PeerLives(uint64_t link) = 0;
  virtual engine::PeerCore PeerOf(uint64_t link) = 0;
};

struct NodeOptions {
  bool notes_synced = false;  // tells beside its log how far that is durable, as storage::LogThread
  raft::NodeId id = 77;
  Lineage lineage{1};
  uint64_t seed = 0;
  const Clock* clock = nullptr;
  Mutant mutant = Mutant::kNone;
  // Exactly one of these two: a node is alone, or one of a group.
  std::vector<Journal>* journals = nullptr;
  Surroundings* surroundings = nullptr;
  raft::Membership founding;  // of a group
  raft::GroupConfig group;    // but for `self` and `seed`
  int64_t retry_timeout_ms = 0;
  // Values leave memory as soon as they may.
  bool drops_values = false;
  // Commands give way after each element.
  bool gives_way = false;
  size_t piece_bytes = 0;  // see data::PersistJob
  bool uses_format_6 = true;
  // Entries are folded before they are written, and all batches are written as tables.
  bool folds = false;
  // It serves transactions over several partitions, and hands those that it leads to the leader of
  // the first one, since one node has to lead them all.
  bool spreads = false;
  bool has_histories = false;     // then they stay apart for a third of the time
  bool runs_distributed = false;  // then for two thirds, and it runs distributed transactions
  bool has_moves = false;     // partitions live on some of the nodes, and plans name their leaders
  bool is_impatient = false;  // it gives writes up soon, and its clients send one request at a time
  bool has_notes = false;     // see PartitionHost::UsesNotes
  bool shares_rounds = false;  // see engine::SharedRounds
  bool rots = false;           // its stores go bad
};

inline constexpr uint64_t kHashSeed = 12345;

// `resident_bytes`: see data::Keyspace::Options.
std::unique_ptr<data::Keyspace> EmptyKeyspace(SlotRange slots, const Clock* clock,
                                              size_t resident_bytes = 0);
// Receipts are in the database behind the last logical one, except for those that end soon.
using KeyVisitor = absl::FunctionRef<void(uint32_t db, const data::Database&, data::Object*)>;
void ForEachKey(const data::Keyspace& keyspace, KeyVisitor visit);
// Everything a client could see of a key, or in a partition, in one string. REQUIRES: all values
// are in memory.
std::string DumpKey(uint32_t db, const data::Database& database, data::Object* object);
std::string Dump(const data::Keyspace& keyspace);

class Node final : public engine::PartitionHost {
 public:
  Node(Disks* disks, NodeOptions options);
  ~Node() override;

  // Recovers from the disks, a node that is alone until every partition leads. The error names what
  // is wrong.
  Status Boot();
  // The first step of that: opens the stores, and replays the log.
  Result<std::vector<raft::Restored>> ReadDisks(storage::WalRecovery* recovery);

  // ---- Steps
  void TurnEnd();
  // The log thread writes one frame. False when there was nothing to do.
  bool LogStep();
  bool HasLogWork() const { return log_->has_work(); }
  // The loop hears of durable frames.
  void Completions();
  // The persister does one thing for one partition: writes jobs, or reads what the partition wants
  // to know again, or hands it over. False when there was nothing to do.
  bool PersistStep(Rng* rng);
  bool HasPersistWork() const;
  // One step of collecting the records of flushed databases.
  void CollectStep(Rng* rng);
  // For one partition: memory hears what the store has of histories, and some of their past goes.
  void PastStep(Rng* rng);
  void Tick();
  // The log or a store has failed: the process has to end.
  bool dead() const { return dead_; }
  void Die() { dead_ = true; }

  engine::Partition* partition(uint32_t number) { return slots_[number].partition.get(); }
  const engine::Partition* partition(uint32_t number) const {
    return slots_[number].partition.get();
  }
  const raft::Group& group(uint32_t number) const { return host_->replicas()[number]->group(); }
  // All groups, also those that are sealed or haven't started.
  uint32_t partitions() const { return static_cast<uint32_t>(slots_.size()); }
  const Lineage& lineage() const { return options_.lineage; }
  const engine::SlotMap& map() const;
  // The group that has one of the lineage's ranges, as far as this node knows.
  uint32_t GroupOf(uint32_t range) const;
  // What recovery found in store and log.
  const raft::LogPosition& recovered_applied(uint32_t number) const {
    return slots_[number].applied;
  }
  const raft::Membership& recovered_membership(uint32_t number) const {
    return slots_[number].membership;
  }
  const raft::HardState& recovered_hard_state(uint32_t number) const {
    return slots_[number].hard_state;
  }
  // The last entry; everything acknowledged before has to be at or below it.
  uint64_t recovered_index(uint32_t number) const { return slots_[number].recovered; }
  // The last entry that the store holds.
  uint64_t stored_index(uint32_t number) const { return slots_[number].stored; }
  // Not 0: the store is that of a node which has left the group; see raft::Leave.
  uint64_t left_at(uint32_t number) const { return slots_[number].left_at; }

  HybridLogicalClock* revisions() { return &revisions_; }

  // ---- Groups only.
  replica::Host* host() { return host_.get(); }
  const replica::Host* host() const { return host_.get(); }
  Snapshots* snapshots() { return snapshots_.get(); }
  Sessions* sessions() { return sessions_.get(); }
  engine::Forwarding& forwarding(uint32_t core) { return *cores_[core]; }
  Core& CoreAt(uint32_t number);
  // Called when map() has changed.
  void TakeMap();
  // Whether a client's request is unanswered, or anything is left of one.
  bool HasRequests() const;
  Children* children() { return children_.get(); }
  txn::CommitBoard* board() { return board_.get(); }
  // By its group, or by what it has heard if it has no copy of the partition.
  raft::NodeId LeaderOf(uint32_t partition) const;
  void HearLeader(uint32_t number, raft::NodeId id);
  // As engine::Core's.
  void Testify(uint32_t number, const raft::Group& group);
  const NodeOptions& options() const { return options_; }
  Disks* disks() { return disks_; }
  void SetRetryTimeout(int64_t ms) { config_.cluster_retry_timeout_ms = ms; }
  void SetParcelSizes(const engine::ParcelSizes& sizes) { parcel_sizes_ = sizes; }
  ParcelFaults& parcel_faults() { return parcel_faults_; }
  // Executes HISTORY CLOSE. REQUIRES: the partition is ready, and has admitted it.
  engine::ExecResult CloseRevision(engine::Partition* partition, engine::Request request,
                                   std::string* reply);
  // Null while it is lent, or not copied yet.
  std::shared_ptr<storage::Store> StoreOf(uint32_t partition) {
    return Inherits(partition) ? nullptr : slots_[partition].store;
  }
  bool IsStored(uint32_t partition) const { return slots_[partition].jobs.empty(); }
  // As engine::Persister's.
  bool CanLend(uint32_t partition) const;
  std::shared_ptr<storage::Store> Lend(uint32_t partition);
  void Return(uint32_t partition, std::shared_ptr<storage::Store> store, uint64_t index);
  bool Inherits(uint32_t partition) const { return slots_[partition].own != nullptr; }
  // Until its own store is there, values are read from `parents`, or wait if that is null.
  void BeginInheriting(uint32_t partition, std::shared_ptr<storage::Store> parents);
  // The result has to get what is inherited, before the next step.
  storage::Store* EndInheriting(uint32_t partition);
  // The store that was returned is empty.
  void Leave(uint32_t partition, uint64_t removed_at);
  // As after a write of the meta group's store, which frees the log of a node without partitions.
  void StoreMeta() { log_->RemoveObsolete({{partitions(), 0}}); }

  // ---- engine::PartitionHost
  const engine::Config& config() const override { return config_; }
  const Clock& clock() const override { return *options_.clock; }
  engine::CoreStats* stats() override { return &stats_; }
  int64_t NowMs() override { return options_.clock->WallMs(); }
  void CommandDone(const engine::Request&, const engine::Caller&, int64_t,
                   std::string_view) override;
  void CommandRejected(const engine::Command&, std::string_view) override {}
  // Above resident-memory, when that is set, two times of three.
  uint64_t UsedMemory() const override { return ++memory_asked_ % 3 == 0 ? 0 : 2; }
  bool DiskIsFull() const override { return false; }
  bool EvictElsewhere(engine::Partition*, size_t) override { return false; }
  bool ActiveExpireEnabled() const override { return true; }
  void Deliver(const engine::ReplyAddress& address, std::string bytes) override;
  void WakeClient(uint64_t) override {}
  void GatesLost(engine::Partition* partition) override;
  void Requeue(engine::BlockedRequest request) override;
  void StandingChanged(engine::Partition* partition) override;
  void Rebuild(engine::Partition* partition, engine::RebuildRequest request) override;
  void LoadValues(engine::Partition* partition, engine::ValueRequest request) override;
  void SendSnapshot(engine::Partition* partition, raft::NodeId peer) override;
  void Persist(engine::Partition* partition, data::PersistJob job) override;
  void NeedsTurnEnd(engine::Partition* partition) override;
  void ContinueLater(engine::Partition* partition) override;
  void WaitsForOthers(engine::Partition* partition) override;
  const engine::Command* FindCommand(engine::Args args) const override;
  std::vector<engine::Partition*> AllPartitions() override;
  bool MayRunLocalTxn() const override { return true; }
  // PlaceLeaders or the plans bring them together sooner or later.
  bool ColocateLeaders(bool required) override { return required || !options_.runs_distributed; }
  void RunMultiPartition(engine::PeerRequest request, engine::Forwarding::Done done) override;
  void SendTxnMessage(uint32_t to, engine::TxnMessage message,
                      engine::Forwarding::Done done) override;
  void HandOver(uint32_t partition, raft::NodeId to, std::string_view bytes,
                ParcelFaults::Done done) override;
  engine::ParcelSizes parcel_sizes() const override { return parcel_sizes_; }
  void TellWaiting() override { tells_waiting_ = true; }
  bool UsesNotes() const override { return options_.has_notes; }
  bool AllRead(uint16_t version) const override {
    return version < kProtocolWithOneOrder || options_.mutant != Mutant::kWriteNotHeld;
  }
  uint64_t process_name() const override;
  void TellOrigins(engine::LogNews news) override;

  uint64_t step_downs() const { return step_downs_; }
  // As Dump of the partition's memory; what left memory is read from the store. nullopt while the
  // store is behind, so that nobody could tell.
  std::optional<std::string> DumpOf(uint32_t partition) const;
  // What the store or a snapshot says of the partition's terms.
  Status RestoreTerms(uint32_t partition, storage::Store* store, raft::LogPosition applied);

 private:
  class EagerLog;
  class LateClock;
  // A partition and what the persister knows of it.
  struct Slot {
    std::shared_ptr<storage::Store> store;  // null while lent
    std::shared_ptr<storage::Store> own;    // while `store` is a parent's
    std::unique_ptr<engine::Partition> partition;
    raft::LogPosition applied;
    raft::Membership membership;
    raft::HardState hard_state;
    uint64_t recovered = 0;
    uint64_t stored = 0;
    uint64_t left_at = 0;
    raft::NodeId heard_leader = raft::kNoNode;
    std::deque<data::PersistJob> jobs;
    std::optional<engine::RebuildRequest> rebuild;
    std::unique_ptr<engine::Rebuilt> rebuilt;
    std::deque<engine::ValueRequest> wanted;
    std::deque<engine::LoadedValues> loaded;  // read, and not handed over
    std::unique_ptr<data::DeadRecordCollector> collector;
    std::unique_ptr<data::GarbageCollector> garbage_collector;
    std::unique_ptr<data::PastRemover> past_remover;
    std::optional<std::vector<data::PastFigures>> figures;  // measured, and not handed over
    uint64_t number_kept = 0;                               // by the mutant kNumbersKept
  };

  Result<std::vector<raft::Restored>> ReplayDamaged(const std::vector<storage::WalDamage>& damages,
                                                    replica::LogReplay* replay,
                                                    storage::HardStates* hard_states);
  Status SetDamagedAside(uint32_t number, raft::Restored* group);
  Status OpenStores();
  Status FoundGroup(Slot* slot, bool is_child);
  Result<std::vector<raft::Restored>> Replay(storage::WalRecovery* recovery);
  // What a mutant remembers wrongly.
  void Distort(std::vector<raft::Restored>* groups) const;
  Status OpenLog(const storage::WalRecovery& recovery);
  Status MakePartitions(std::vector<raft::Restored> groups);
  Status Elect();
  void NoteProposals();
  void ResolveMore();
  void MakeCores();
  void ShareRounds();
  void AnswerRounds(raft::NodeId asker, const std::string& question);
  void PlaceLeaders();
  void PublishStanding(const engine::Partition& of);
  bool KeepsOldTerm(const engine::Partition& of);  // for Mutant::kTermPublishedLate
  // Any number of the first jobs, as one.
  static data::PersistJob TakeJobs(Slot* slot, Rng* rng);
  void FoldJobs(uint32_t number, Rng* rng);
  void WriteJobs(uint32_t number, Rng* rng);
  void ReadForRebuild(Slot* slot);
  // Whether there was something to do.
  bool ReadValues(Slot* slot, Rng* rng);
  Status RemovePast(Slot* slot, Rng* rng);

  Disks* const disks_;
  const NodeOptions options_;
  const Mutant mutant_;
  engine::Config config_;
  engine::CoreStats stats_;
  HybridLogicalClock revisions_{options_.clock};
  std::unique_ptr<Clock> late_clock_;
  int64_t late_ms_ = 0;              // how far that is behind
  bool is_publishing_late_ = false;  // see KeepsOldTerm
  std::unique_ptr<storage::ManualLog> log_;
  std::unique_ptr<EagerLog> eager_log_;
  std::unique_ptr<replica::Host> host_;
  storage::WalWriter* writer_ = nullptr;     // of log_
  std::unique_ptr<txn::CommitBoard> board_;  // null: transactions stay in one partition
  std::vector<Slot> slots_;
  std::vector<engine::Partition*> resolving_;
  bool tells_waiting_ = false;
  std::vector<engine::Partition*> turn_end_;
  std::vector<engine::Partition*> continued_;
  NewsCarrier news_{this};
  engine::ParcelSizes parcel_sizes_;
  ParcelFaults parcel_faults_{options_.mutant, options_.seed};
  uint64_t step_downs_ = 0;
  uint64_t jobs_handed_over_ = 0;
  mutable uint64_t memory_asked_ = 0;
  bool dead_ = false;
  // Last: they use the rest.
  std::unique_ptr<Children> children_;
  std::vector<std::unique_ptr<engine::Forwarding>> cores_;
  std::unique_ptr<Sessions> sessions_;
  std::unique_ptr<Snapshots> snapshots_;
};

}  // namespace holdfast::sim
