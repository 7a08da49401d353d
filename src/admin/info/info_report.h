// What INFO, LATENCY HISTOGRAM and MEMORY STATS read from the cores.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/durations.h"
#include "data/source_record.h"
#include "data/store/record.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "engine/stats/rates.h"
#include "partition/stats.h"
#include "raft/raft.h"

namespace holdfast::commands {

struct DatabaseReport {
  uint64_t keys = 0;
  uint64_t cold_keys = 0;  // keys whose values are not in memory
  uint64_t blessed_keys = 0;
  uint64_t expires = 0;
  uint64_t subexpiry = 0;  // hashes and sets with elements that expire
  int64_t ttl_ms_sum = 0;  // over a sample of the keys with an expiry time
  uint64_t ttl_samples = 0;
  int64_t AverageTtlMs() const {
    return ttl_samples == 0 ? 0 : ttl_ms_sum / static_cast<int64_t>(ttl_samples);
  }
  uint64_t object_bytes = 0;
  uint64_t table_bytes = 0;
  data::SizeCounts sizes;
};

struct PartitionReport {
  uint32_t number = 0;
  uint32_t core = 0;
  uint64_t hot_slot_percent = 0;  // of its requests in the last period
  uint64_t hot_key_percent = 0;
  uint16_t first_slot = 0;
  uint16_t last_slot = 0;
  bool has_copy = true;
  bool leads = false;
  raft::Role role = raft::Role::kFollower;
  uint64_t leader = 0;  // node id, 0 = unknown
  uint64_t term = 0;
  uint64_t last_index = 0;
  uint64_t commit_index = 0;
  uint64_t applied_index = 0;
  uint64_t log_bytes = 0;      // of entries in memory
  uint64_t elections_won = 0;  // since the start
  bool repairing = false;      // its log or its store
  raft::Membership members;
  // The other members, when this node leads.
  std::vector<std::pair<uint64_t, raft::PeerStatus>> peers;
  uint64_t stored_index = 0;  // the last entry that LevelDB holds
  engine::Snapshots::Last snapshots;
  uint64_t keys = 0;
  uint64_t memory_bytes = 0;
  uint64_t revision = 0;  // the largest
  uint64_t leader_changes = 0;
  engine::PartitionLoad load;
};

// The numbers of one core, or of several together.
// A Redis that gets what is written here.
struct RedisReplicaReport {
  std::string host;
  uint16_t port = 0;
  bool online = false;
  uint64_t behind = 0;  // entries
  int64_t silent_s = 0;
  bool is_holdfast = false;
};

struct CoreReport {
  engine::CoreStats stats;
  engine::RateMeter::Totals rates;
  std::array<DatabaseReport, data::kLogicalDatabases> databases{};
  std::vector<PartitionReport> partitions;
  std::vector<RedisReplicaReport> redis_replicas;
  std::optional<data::SourceRecord> source;  // the Redis that this server follows

  uint64_t max_input_bytes = 0;  // the largest input buffer of a client
  uint64_t max_output_bytes = 0;
  uint64_t client_memory_bytes = 0;  // without replicas
  uint64_t replica_memory_bytes = 0;
  uint64_t watched_keys = 0;
  uint64_t blocking_keys = 0;
  uint64_t blocking_needed_keys = 0;  // of these, how many end a wait when they go
  uint64_t blocked_with_deadline = 0;
  uint64_t watching_clients = 0;
  uint64_t subscribed_clients = 0;
  uint64_t tracking_clients = 0;
  uint64_t tracked_keys = 0;
  uint64_t tracked_items = 0;
  uint64_t tracked_prefixes = 0;
  uint64_t histories = 0;
  uint64_t history_keys = 0;
  uint64_t history_disk_bytes = 0;
  uint64_t history_memory_bytes = 0;
  // Hashes of the names that are listened to, by kind: a name may be on several cores.
  std::array<std::vector<uint64_t>, engine::kSubscriptionKinds> listened;

  uint64_t slow_commands = 0;  // in the slow log
  struct {
    uint64_t id = 0;
    int64_t us = 0;
  } last_slow;

  uint64_t log_pending_bytes = 0;  // submitted and not durable
  uint64_t log_segment_bytes = 0;
  uint64_t log_frames = 0;
  uint64_t log_frames_of_cores = 0;
  uint64_t sends_together = 0;
  uint64_t free_disk_bytes = UINT64_MAX;
  uint64_t persister_pending_bytes = 0;
  uint64_t log_entry_bytes = 0;  // in memory, for the stores and for other nodes
  uint64_t store_write_buffer_bytes = 0;
  uint64_t store_block_cache_bytes = 0;
  uint64_t expiry_heap_bytes = 0;
  uint64_t evictable_bytes = 0;
  uint64_t keys_to_free = 0;  // on the persister thread
  uint64_t keys_freed = 0;    // by that thread, since CONFIG RESETSTAT
  data::PersistStats persisted;
  Durations::Counts log_syncs;
  // By core: the longest turn since CONFIG RESETSTAT, in nanoseconds.
  std::vector<uint64_t> max_turn_ns;

  void Merge(CoreReport&& other);
  // How many different names of a kind clients listen to.
  size_t Listened(engine::SubscriptionKind kind) const {
    return listened[static_cast<size_t>(kind)].size();
  }
};

// Reads this core. `with_commands`: also the statistics of every command, which take more to copy.
// Loop thread of the core.
CoreReport ReadCore(engine::Core& core, bool with_commands);

// All cores' reports as one. REQUIRES: not empty.
CoreReport MergeReports(std::vector<CoreReport>& reports);

// Another node of the cluster that can be reached, as Redis shows a replica.
struct ReplicaReport {
  raft::NodeId id = raft::kNoNode;
  std::string host;
  std::string port;
  uint64_t held = 0;  // how many committed entries of the partitions led here it has
};
// As this core sees them. Loop thread of the core.
std::vector<ReplicaReport> ReadReplicas(engine::Core& core, const CoreReport& report);
// The most other nodes that WAIT can count at present: a partition may live on fewer than all.
size_t CopiesWithinReach(engine::Core& core);
// The replicas that INFO and ROLE name. Redisson waits for as many, so they are no more than that.
std::vector<ReplicaReport> NamedReplicas(engine::Core& core, const CoreReport& report);
// Committed entries of all partitions: grows with every write, and only then.
uint64_t CommittedEntries(const CoreReport& report);

}  // namespace holdfast::commands
