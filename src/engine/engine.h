// All cores of a node, and what they have in common: the data directory, the command table, where
// slots live.
//
// Start-up and shutdown run on the thread that owns the engine (main). Everything that says "any
// thread" is immutable after Open or atomic.
#pragma once

#include <absl/functional/any_invocable.h>
#include <absl/functional/function_ref.h>

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "base/hash.h"
#include "base/memory.h"
#include "base/status.h"
#include "config/config.h"
#include "engine/client/client_moves.h"
#include "engine/core.h"
#include "engine/engine_host.h"
#include "engine/stats/node_counters.h"
#include "engine/store/store_damage.h"
#include "engine/wide_scripts.h"
#include "request/command.h"
#include "request/slot_map.h"
#include "storage/fs/disk_room.h"
#include "storage/fs/file_system.h"
#include "storage/identity.h"
#include "storage/store/store.h"
#include "storage/wal/wal.h"
#include "txn/commit_board.h"

namespace holdfast::engine {

class Repartitions;
struct StoredShape;

// How a node that belongs to no cluster yet becomes part of one.
struct ClusterEntry {
  uint64_t cluster_id = 0;
  // Whether it joins an existing cluster, whose values follow. `member`: any node of the cluster.
  // Until the log tells who the members are, the new node takes it for the only voter, so that it
  // never votes itself.
  bool joins = false;
  uint32_t partitions = 0;
  uint64_t hash_seed = 0;
  uint64_t member = 0;
  // How many nodes have to vote before this one serves clients; 0: it may at once.
  uint64_t founders = 0;
};

class Engine {
 public:
  // Asks how this node is to enter a cluster; only for a node that belongs to none. Without a value
  // the node stays alone. May block. `has_data`: a server has used the directory before.
  using EnterCluster = std::function<Result<std::optional<ClusterEntry>>(
      const storage::Identity& identity, bool has_data)>;

  // Opens the data directory, loads every partition and replays the log above what the stores hold.
  // Errors have one clear line; nothing was changed in the directory then, except that it was
  // created or a torn tail was cut. `table` and `host` outlive the engine.
  static Result<std::unique_ptr<Engine>> Open(const Config& config, const CommandTable* table,
                                              EngineHost* host, const EnterCluster& enter);
  ~Engine();
  Engine(const Engine&) = delete;
  Engine& operator=(const Engine&) = delete;

  // Starts the cores' threads and returns when every partition leads.
  void Start();
  // A core's partitions all lead. Loop threads.
  void CoreReady();
  // Lets requests in flight finish and flushes the stores, for at most `timeout_ms`, and ends the
  // threads. What isn't in the stores is in the log, and is read there at the next start.
  struct Ended {
    uint64_t unanswered = 0;  // clients that wait for a reply, or haven't read theirs
    bool flushed = true;
  };
  Ended Shutdown(int64_t timeout_ms);

  // ---- Any thread.
  EngineHost& host() const { return *host_; }
  NodeCounters& counters() const { return counters_; }
  WideScripts& wide_scripts() const { return wide_scripts_; }
  const CommandTable& commands() const { return *table_; }
  // Another one takes its place only while the caller's core lets others in. It stays valid for a
  // minute then.
  const SlotMap& map() const { return *map_.load(std::memory_order_acquire); }
  // The same for as long as it is held. Cores' threads only.
  const std::shared_ptr<const SlotMap>& shared_map() const { return shared_map_; }
  Repartitions& repartitions() const { return *repartitions_; }
  bool in_cluster() const { return identity_.cluster_id != 0; }
  // Bytes of requests of a core's clients that partitions hold (partition/wait/wait_queue.h). Any
  // thread.
  std::atomic<size_t>& held_bytes(uint32_t core) { return held_bytes_[core]; }
  data::CollectionOptions collection_options() const {
    return {identity_.hash_seed, &encoding_limits_};
  }
  // Has new objects, on every core, and the allocator keep to the limits of this configuration. Any
  // thread.
  void ShareOptions(const Config& config);
  // Of this node and those that it hears from.
  PublishedRevision& published_revision() { return published_revision_; }
  // How far the partitions of the keyspace are committed.
  txn::CommitBoard* board() { return board_.get(); }

  uint32_t cores() const { return static_cast<uint32_t>(cores_.size()); }
  Core& core(uint32_t number) { return *cores_[number]; }
  const storage::Identity& identity() const { return identity_; }
  const std::string& directory() const { return directory_path_; }
  // How many nodes of a new cluster have to vote before this one serves clients; 0: it may. For the
  // thread that owns the engine.
  uint64_t founders() const { return directory_->founders(); }
  Status FoundersVote() { return directory_->SetFounders(0); }
  // Keeps this directory from being used again, since it is a copy. Blocks.
  Status MarkCopied(const std::string& why) { return directory_->MarkCopied(why); }
  // Where segments of the log go that are to be archived (backup/log_archive.h).
  std::string outbox_path() const { return directory_->outbox_path(); }
  // Where the partition's store is, and what opens it.
  std::string StorePath(uint32_t partition) const;
  storage::StoreFactory& store_factory(uint32_t core) { return *factories_[core]; }
  StoreDamage& damage() const { return damage_; }
  bool IsCondemned(uint32_t partition) const { return damage_.IsCondemned(StorePath(partition)); }
  // The core on which a partition, or the meta group, lives.
  Core& CoreOf(uint32_t partition) { return core(map().Get(partition).core); }
  // The option `partitions` as this start was given it; 0: it wasn't.
  uint32_t configured_partitions() const { return static_cast<uint32_t>(config_.partitions); }
  // See Partition::databases_in_memory; all partitions have the same. Any thread.
  uint32_t DatabasesInMemory() const;
  // See PartitionStanding.
  uint64_t LeaderOf(uint32_t partition) const { return map().Get(partition).standing->leader(); }
  bool Leads(uint32_t partition) const { return map().Get(partition).standing->leads(); }
  bool HasCopy(uint32_t partition) const { return map().Get(partition).standing->has_copy(); }
  // How many partitions of the keyspace are busy.
  uint32_t busy_partitions() const { return busy_partitions_.load(std::memory_order_relaxed); }
  // See PartitionStanding::NoteBusy.
  void NoteBusy(uint32_t partition, std::string_view why);
  // Names this run of the node as author of changes (data/effect.h). Each run has another name,
  // since clients' ids begin anew.
  uint64_t author_node() const { return (identity_.node_id + identity_.boot * kBootStride) | 1; }
  uint64_t NextSlowId() { return next_slow_id_.fetch_add(1); }
  uint64_t NextClientId() { return next_client_id_.fetch_add(1) + 1; }
  // In a cluster ids begin at another number on each node, since commands find clients of all by
  // theirs. They stay below 2^53, which JavaScript's numbers hold. REQUIRES: there is no client.
  void BeginClientIds(uint32_t node) { next_client_id_ = uint64_t{node & 0xFFFFF} << 32; }
  // Counts one more connected client, unless all cores together have `limit` already.
  bool AdmitClient(int64_t limit);
  void ReleaseClient() { clients_.fetch_sub(1); }
  // Bytes of all clients' buffers, but for those of replicas.
  uint64_t ClientBytes() const;
  int64_t clients() const { return clients_.load(); }
  // Memory of keys and clients, with what the process had before it loaded anything: what maxmemory
  // is compared with.
  uint64_t UsedMemory(const CoreState& asking) const;
  // What the disk has yet to take of what was accepted, all cores together.
  uint64_t DiskClaims() const;
  // What a backup or a SAVE leaves free: more than the least with which clients may write.
  uint64_t DiskForClients() const;
  const storage::LogThread& log() const { return *log_; }
  // Writes that wait for room on the disk: all, and those of the stores.
  uint32_t writes_without_room() const { return disk_room_->waiting(); }
  uint32_t store_writes_without_room() const { return disk_room_->waiting_stores(); }
  int64_t start_monotonic_ms() const { return start_monotonic_ms_; }
  int64_t start_s() const { return start_s_; }                 // Unix time
  uint64_t startup_memory() const { return startup_memory_; }  // before anything was loaded

  // ---- From a core's loop thread.

  // Runs `work` on every core; when all have, `done` gets the results, by core, on core `home`. It
  // meets each client once, since none moves meanwhile.
  template <typename T>
  void Gather(Core& home, std::function<T(Core&)> work,
              absl::AnyInvocable<void(std::vector<T>)> done);
  // The same for a task, which may be destroyed before `work` runs.
  template <typename T>
  Task<std::vector<T>> Gather(Core& home, std::function<T(Core&)> work) {
    return Await<std::vector<T>>(home, [&](auto give) { Gather<T>(home, std::move(work), give); });
  }

  ClientMoves& client_moves() { return client_moves_; }

  // Writes everything committed so far to the stores of all cores, durably; then `done` runs on
  // `home`, whose thread this is.
  void FlushStores(Core& home, absl::AnyInvocable<void()> done);

  // On core 0, or before it runs.
  Partition& meta() { return *core(0).FindPartition(map().meta().id); }

  // Updates NodeCounters::peak_memory; called by core 0's timer.
  void SampleMemory();

 private:
  friend class Repartitions;

  Engine(const Config& config, const CommandTable* table, EngineHost* host);
  Status Load(const EnterCluster& enter);
  Status LoadGroups(const std::optional<ClusterEntry>& entry);
  Status Enter(const ClusterEntry& entry,
               const std::vector<std::unique_ptr<storage::Store>>& stores,
               std::vector<raft::Restored>* restored);
  // Returns the one before.
  std::shared_ptr<const SlotMap> SetMap(SlotMap map);
  Partition::Options OptionsOf(const SlotMap::Row& row);
  raft::GroupConfig GroupConfigOf(uint32_t id) const;
  // `records` null: its keys aren't loaded, since its children have them.
  Status LoadPartition(const SlotMap::Row& row, std::unique_ptr<storage::Store> store,
                       raft::Restored restored, uint64_t* records);
  Status OpenLog();
  void StopCores();
  void AbandonRuns();
  Status LoadPartitions(std::vector<std::unique_ptr<storage::Store>> stores,
                        std::vector<raft::Restored> restored, const StoredShape& shape);

  static constexpr uint64_t kBootStride = 0x9e3779b97f4a7c15;

  const uint64_t startup_memory_ = AllocatedBytes();
  const Config config_;
  mutable StoreDamage damage_{config_.dir};
  data::EncodingLimits encoding_limits_;
  std::atomic<size_t> resident_memory_bytes_{0};
  // By core. Freed after the cores.
  std::unique_ptr<std::atomic<size_t>[]> held_bytes_;
  const CommandTable* const table_;
  EngineHost* const host_;
  mutable NodeCounters counters_;
  mutable WideScripts wide_scripts_;
  std::shared_ptr<const SlotMap> shared_map_;  // made before any core
  std::atomic<const SlotMap*> map_{nullptr};
  std::atomic<uint32_t> busy_partitions_{0};
  PublishedRevision published_revision_;
  std::unique_ptr<txn::CommitBoard> board_;  // outlives the cores
  storage::Identity identity_;
  std::string directory_path_;
  std::unique_ptr<storage::DiskRoom> disk_room_;  // outlives whatever writes to the disk
  std::unique_ptr<storage::DataDirectory> directory_;
  storage::WalRecovery recovery_;                                  // until the log is open
  std::vector<std::unique_ptr<storage::StoreFactory>> factories_;  // one a core
  std::unique_ptr<storage::LogThread> log_;                        // of all cores
  std::vector<std::unique_ptr<Core>> cores_;
  std::unique_ptr<Repartitions> repartitions_;
  std::vector<std::thread> threads_;
  std::atomic<uint64_t> next_client_id_{0};
  std::atomic<uint64_t> next_slow_id_{0};
  std::atomic<int64_t> clients_{0};
  ClientMoves client_moves_;
  int64_t start_monotonic_ms_ = 0;
  const int64_t start_s_ = SystemClock()->WallMs() / 1000;
  std::mutex state_mutex_;
  std::condition_variable state_changed_;
  uint32_t ready_cores_ = 0;    // guarded by state_mutex_
  uint32_t drained_cores_ = 0;  // guarded by state_mutex_
  bool started_ = false;
  bool stopped_ = false;
};

template <typename T>
void Engine::Gather(Core& home, std::function<T(Core&)> work,
                    absl::AnyInvocable<void(std::vector<T>)> done) {
  struct State {
    std::vector<T> results;
    uint32_t missing;
    absl::AnyInvocable<void(std::vector<T>)> done;
  };
  auto state = std::make_shared<State>();
  state->results.resize(cores());
  state->missing = cores();
  state->done = std::move(done);
  client_moves_.BeginGather(&home, [this, &home, state, work = std::move(work)] {
    for (uint32_t i = 0; i < cores(); ++i) {
      home.Post(i, [this, i, home_number = home.number(), state, work] {
        // The result travels back by value; `state` is touched on the home core only.
        core(i).Post(home_number, [this, state, i, result = work(core(i))]() mutable {
          state->results[i] = std::move(result);
          if (--state->missing > 0) return;
          client_moves_.EndGather();
          state->done(std::move(state->results));
        });
      });
    }
  });
}

}  // namespace holdfast::engine
