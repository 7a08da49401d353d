// INFO persistence, replication, cluster, keyspace, raft and holdfast.
#include <algorithm>

#include "admin/info/info_rows.h"
#include "admin/info/info_sections.h"
#include "backup/backups.h"
#include "backup/log_archive.h"
#include "base/log.h"
#include "base/protocol.h"
#include "cluster/cluster.h"
#include "cluster/repair/repairer.h"
#include "engine/split/repartitions.h"
#include "redis/replica_feed.h"
#include "redis/snapshot_file.h"

namespace holdfast::commands {
namespace {

using engine::Config;
using engine::CoreStats;
using engine::PartitionLoad;
using enum MetricType;

// ---- Persistence

InfoValue Flag(bool on) { return on ? uint64_t{1} : uint64_t{0}; }
InfoValue Health(bool fails) { return std::string(fails ? "err" : "ok"); }
InfoValue Never(const InfoContext&) { return int64_t{-1}; }
InfoValue Fine(const InfoContext&) { return Health(false); }

// Stores and log can only fail for want of room: any other error ends the process. Their writes are
// made again until there is some. As in Redis, "err" also says that writes are refused.
InfoValue LogHealth(const InfoContext& info) {
  return Health(info.core.DiskIsFull() ||
                info.engine.writes_without_room() > info.engine.store_writes_without_room());
}

InfoValue ArchiveLines(const InfoContext& info) {
  const backup::LogArchive::Report archive = info.services.log_archive->report();
  if (!archive.on) return Lines{};
  Lines lines;
  Add(&lines.text, "log_archive_waiting:{}", archive.waiting);
  Add(&lines.text, "log_archive_status:{}", archive.failed ? "err" : "ok");
  return lines;
}

constexpr InfoRow kPersistence[] = {
    {"loading", Zero},
    {"async_loading", Zero},
    {"current_cow_peak", Zero},
    {"current_cow_size", Zero},
    {"current_cow_size_age", Zero},
    {"current_fork_perc", [](const InfoContext&) -> InfoValue { return Decimal{0}; }},
    {"current_save_keys_processed",
     [](const InfoContext& info) -> InfoValue {
       return uint64_t{info.services.save.saving ? info.services.snapshot_file->keys() : 0};
     }},
    {"current_save_keys_total", Zero},
    // All of them are durable; the stores get them without a SAVE, too.
    {"rdb_changes_since_last_save",
     [](const InfoContext& info) -> InfoValue {
       const CoreStats& stats = info.report.stats;
       return stats.effects - std::min(stats.effects, stats.effects_at_save);
     },
     kGauge, "redis_rdb_changes_since_last_save", "Changes since the last SAVE or BGSAVE"},
    {"rdb_bgsave_in_progress",
     [](const InfoContext& info) -> InfoValue { return Flag(info.services.save.saving); }, kGauge,
     "redis_rdb_bgsave_in_progress", "1 while a SAVE or BGSAVE is under way"},
    {"rdb_last_save_time",
     [](const InfoContext& info) -> InfoValue { return LastSaveSeconds(info.core); }, kGauge,
     "redis_rdb_last_save_timestamp_seconds", "When the last one ended, in Unix time"},
    {"rdb_last_bgsave_status",
     [](const InfoContext& info) -> InfoValue {
       return Health(info.engine.store_writes_without_room() > 0 || info.services.save.file_failed);
     },
     kGauge, "redis_rdb_last_bgsave_status", "1 when it succeeded"},
    {"rdb_last_bgsave_time_sec",
     [](const InfoContext& info) -> InfoValue {
       const int64_t took_ms = info.services.save.last_save_took_ms;
       return took_ms < 0 ? int64_t{-1} : took_ms / 1000;
     }},
    {"rdb_current_bgsave_time_sec",
     [](const InfoContext& info) -> InfoValue {
       const int64_t since_ms = info.core.clock().MonotonicMs() - info.services.save.save_begin_ms;
       return info.services.save.saving ? since_ms / 1000 : int64_t{-1};
     }},
    {"rdb_saves",
     [](const InfoContext& info) -> InfoValue { return info.services.save.saves.load(); }},
    {"rdb_last_cow_size", Zero},
    {"rdb_last_load_keys_expired", Zero},
    {"rdb_last_load_keys_loaded", Zero},
    // The log stands for Redis's append-only file.
    {"aof_enabled", [](const InfoContext&) -> InfoValue { return Flag(true); }},
    {"aof_rewrite_in_progress", Zero},
    {"aof_rewrite_scheduled", Zero},
    {"aof_last_rewrite_time_sec", Never},
    {"aof_current_rewrite_time_sec", Never},
    {"aof_last_bgrewrite_status", Fine},
    {"aof_rewrites", Zero},
    {"aof_rewrites_consecutive_failures", Zero},
    {"aof_last_write_status", LogHealth, kGauge, "redis_aof_last_write_status",
     "1 when the log can be written, 0 when writes are refused because the disk is nearly full"},
    {"aof_last_cow_size", Zero},
    {"module_fork_in_progress", Zero},
    {"module_fork_last_cow_size", Zero},
    {"aof_current_size", Report<&CoreReport::log_segment_bytes>, kGauge,
     "redis_aof_current_size_bytes", "Size of the log on disk"},
    {"aof_base_size", Zero},
    {"aof_pending_rewrite", Zero},
    {"aof_buffer_length", Report<&CoreReport::log_pending_bytes>, kGauge, "redis_aof_buffer_length",
     "Bytes that the log has yet to write"},
    {"aof_pending_bio_fsync", Zero},
    {"aof_delayed_fsync", Zero},
    {"backup_in_progress",
     [](const InfoContext& info) -> InfoValue {
       return Flag(info.services.backups->report().running);
     },
     kGauge, "holdfast_backup_in_progress", "1 while BACKUP TO writes one"},
    {"backup_last_time",
     [](const InfoContext& info) -> InfoValue { return info.services.backups->report().last_s; },
     kGauge, "holdfast_backup_last_timestamp_seconds",
     "The moment of the last backup, in Unix time; 0: there is none"},
    {"backup_last_status",
     [](const InfoContext& info) -> InfoValue {
       return Health(info.services.backups->report().failed);
     },
     kGauge, "holdfast_backup_last_status", "0 when the last BACKUP TO failed"},
    {"stores_damaged",
     [](const InfoContext& info) -> InfoValue {
       return uint64_t{info.services.repairer->FindDamaged().size()};
     },
     kGauge, "holdfast_stores_damaged", "Damaged stores that are still in use"},
    {"store_damages",
     [](const InfoContext& info) -> InfoValue { return info.engine.damage().history().damages; },
     kCounter, "holdfast_store_damaged_total", "How often damage was found in this data directory"},
    {"store_damage_last_time",
     [](const InfoContext& info) -> InfoValue {
       return info.engine.damage().history().last_damage_s;
     },
     kGauge, "holdfast_store_damage_last_timestamp_seconds",
     "When that was last, in Unix time; 0: never"},
    {"scrub_bytes",
     [](const InfoContext& info) -> InfoValue {
       return info.services.repairer->scrubber().bytes();
     },
     kCounter, "holdfast_scrub_bytes_total", "Bytes that were read to find damage"},
    {"scrub_last_time",
     [](const InfoContext& info) -> InfoValue {
       return info.services.repairer->scrubber().last_pass_s();
     },
     kGauge, "holdfast_scrub_last_timestamp_seconds",
     "The end of the last pass over all stores, in Unix time; 0: none since the start"},
    {"check_last_time",
     [](const InfoContext& info) -> InfoValue {
       return info.services.repairer->checks().all_since_s();
     },
     kGauge, "holdfast_check_last_timestamp_seconds",
     "The Unix time since which the copies of each partition were compared; 0: not since the "
     "start"},
    {"check_differing_partitions",
     [](const InfoContext& info) -> InfoValue {
       return info.services.repairer->checks().differing();
     },
     kGauge, "holdfast_check_differing_partitions", "Partitions whose copies differ"},
    {"", ArchiveLines},
    {"",
     [](const InfoContext& info) -> InfoValue {
       return info.services.log_archive->report().waiting;
     },
     kGauge, "holdfast_log_archive_waiting", "Files of the log that aren't in the archive yet"},
    {"",
     [](const InfoContext& info) -> InfoValue {
       return Health(info.services.log_archive->report().failed);
     },
     kGauge, "holdfast_log_archive_status", "0 when the archive can't be written"},
};

// ---- Replication

// What a replica of Redis says about its master.
void AddSource(const data::SourceRecord& source, int64_t now_ms, std::string* out) {
  const int64_t silent_s = std::max<int64_t>(0, now_ms - source.heard_ms) / 1000;
  const bool copies = source.connected && source.state == data::SourceRecord::State::kCopying;
  const bool is_up = source.connected && !copies;
  Add(out, "role:slave");
  Add(out, "master_host:{}", source.host);
  Add(out, "master_port:{}", source.port);
  Add(out, "master_link_status:{}", is_up ? "up" : "down");
  Add(out, "master_last_io_seconds_ago:{}", is_up ? silent_s : -1);
  Add(out, "master_sync_in_progress:{}", copies ? 1 : 0);
  Add(out, "slave_read_repl_offset:{}", source.offset);
  Add(out, "slave_repl_offset:{}", source.offset);
  if (copies) {
    const uint64_t all = std::max(source.copy_bytes, source.copied_bytes);
    Add(out, "master_sync_total_bytes:{}", source.copy_bytes);
    Add(out, "master_sync_read_bytes:{}", source.copied_bytes);
    Add(out, "master_sync_left_bytes:{}", all - source.copied_bytes);
    Add(out, "master_sync_perc:{:.2f}",
        all == 0 ? 0.0
                 : 100.0 * static_cast<double>(source.copied_bytes) / static_cast<double>(all));
    Add(out, "master_sync_last_io_seconds_ago:{}", silent_s);
  }
  if (!is_up) Add(out, "master_link_down_since_seconds:{}", copies ? -1 : silent_s);
  // Not in Redis, which has the reason in its log only.
  if (!source.fault.empty()) Add(out, "master_link_error:{}", source.fault);
  Add(out, "slave_priority:0");
  Add(out, "slave_read_only:1");
  Add(out, "replica_announced:1");
}

// A master, since every node takes every command, unless all follow a Redis. Load balancers
// look for that word, so a removed node is a replica without a master.
InfoValue Role(const InfoContext& info) {
  Lines lines;
  if (info.core.redirect_after_removal) {
    data::SourceRecord none;
    none.host = "?";
    none.heard_ms = info.core.clock().WallMs();
    none.fault = "this node was removed from the cluster";
    AddSource(none, none.heard_ms, &lines.text);
  } else if (info.report.source.has_value()) {
    AddSource(*info.report.source, info.core.clock().WallMs(), &lines.text);
  } else {
    Add(&lines.text, "role:master");
  }
  return lines;
}

InfoValue ReplicaLines(const InfoContext& info) {
  Lines lines;
  const std::vector<ReplicaReport> replicas = NamedReplicas(info.core, info.report);
  for (size_t i = 0; i < replicas.size(); ++i) {
    Add(&lines.text, "slave{}:ip={},port={},state=online,offset={},lag=0", i, replicas[i].host,
        replicas[i].port, replicas[i].held);
  }
  for (size_t i = 0; i < info.report.redis_replicas.size(); ++i) {
    const RedisReplicaReport& replica = info.report.redis_replicas[i];
    Add(&lines.text, "slave{}:ip={},port={},state={},offset={},lag={}", replicas.size() + i,
        replica.host, replica.port, replica.online ? "online" : "send_bulk",
        replica.online ? CommittedEntries(info.report) - replica.behind : 0,
        replica.online ? replica.silent_s : 0);
  }
  const auto& source = info.report.source;
  if ((source.has_value() && source->history.starts_with(redis::kHoldfastHistory) &&
       source->state != data::SourceRecord::State::kGivingBack) ||
      std::ranges::any_of(info.report.redis_replicas, &RedisReplicaReport::is_holdfast)) {
    Add(&lines.text, "replication_warning:{}", redis::kOnlyPlainKeys);
  }
  return lines;
}

constexpr InfoRow kReplication[] = {
    {"", Role},
    // The highest number that WAIT may answer.
    {"connected_slaves",
     [](const InfoContext& info) -> InfoValue {
       return uint64_t{NamedReplicas(info.core, info.report).size() +
                       info.report.redis_replicas.size()};
     }},
    {"",
     [](const InfoContext& info) -> InfoValue {
       return uint64_t{ReadReplicas(info.core, info.report).size() +
                       info.report.redis_replicas.size()};
     },
     kGauge, "redis_connected_slaves", "Other nodes and Redis replicas that are connected"},
    {"", ReplicaLines},
    {"master_failover_state",
     [](const InfoContext&) -> InfoValue { return std::string("no-failover"); }},
    {"master_replid",
     [](const InfoContext& info) -> InfoValue {
       return info.report.source.has_value() ? info.report.source->history : RunId(info.engine);
     }},
    {"master_replid2", [](const InfoContext&) -> InfoValue { return std::string(40, '0'); }},
    {"master_repl_offset",
     [](const InfoContext& info) -> InfoValue {
       return info.report.source.has_value() ? static_cast<uint64_t>(info.report.source->offset)
                                             : CommittedEntries(info.report);
     },
     kGauge, "redis_master_repl_offset", "Grows with each write"},
    {"second_repl_offset", Never},
    {"repl_backlog_active", Zero},
    {"repl_backlog_size", Setting<&Config::repl_backlog_bytes>},
    {"repl_backlog_first_byte_offset", Zero},
    {"repl_backlog_histlen", Zero},
};

// ---- Cluster

// Clients for Redis Cluster look here whether they may ask for slots. redis_mode and HELLO say that
// clients that don't may go on as with a single server. A client that has left database 0 is no
// such client, and tools would leave their database to become one.
constexpr InfoRow kCluster[] = {
    {"cluster_enabled", [](const InfoContext& info) -> InfoValue { return Flag(info.db == 0); }},
};

// ---- Raft: a line for each partition, and one for each other member of those that this node leads

std::string_view NameOf(raft::Role role) {
  switch (role) {
    case raft::Role::kFollower:
      return "follower";
    case raft::Role::kPreCandidate:
      return "pre-candidate";
    case raft::Role::kCandidate:
      return "candidate";
    case raft::Role::kLeader:
      return "leader";
  }
  return "";
}

constexpr PartitionRow kRaftPartition[] = {
    {"role",
     [](const PartitionReport& p) -> InfoValue {
       return std::string(p.has_copy ? NameOf(p.role) : "none");
     }},
    {"leader",
     [](const PartitionReport& p) -> InfoValue { return fmt::format("{:016x}", p.leader); }},
    {"term", Of<&PartitionReport::term>, kGauge, "holdfast_raft_term",
     "How many elections the partition has seen, roughly"},
    {"commit", Of<&PartitionReport::commit_index>, kCounter,
     "holdfast_server_proposals_committed_total", "The last log entry that a majority has"},
    {"applied", Of<&PartitionReport::applied_index>, kCounter,
     "holdfast_server_proposals_applied_total", "The last log entry that is in memory"},
    {"last", Of<&PartitionReport::last_index>, kGauge, "holdfast_partition_log_last_index",
     "The last log entry that this node has"},
    {"stored", Of<&PartitionReport::stored_index>, kGauge, "holdfast_partition_stored_index",
     "The last log entry that is in the store, too"},
    {"log_bytes", Of<&PartitionReport::log_bytes>, kGauge, "holdfast_partition_log_bytes",
     "Size of the log entries in memory"},
    {"elections", Of<&PartitionReport::elections_won>, kCounter,
     "holdfast_partition_elections_won_total", "Elections that this node has won"},
    {"voters",
     [](const PartitionReport& p) -> InfoValue { return uint64_t{p.members.voters.size()}; },
     kGauge, "holdfast_partition_voters", "Nodes that vote"},
    {"learners",
     [](const PartitionReport& p) -> InfoValue { return uint64_t{p.members.learners.size()}; },
     kGauge, "holdfast_partition_learners", "Nodes that get the data, and don't vote yet"},
    {"repairing", [](const PartitionReport& p) -> InfoValue { return Flag(p.repairing); }, kGauge,
     "holdfast_partition_repairing", "1 while this node gets back what its disk has lost"},
};

// What follows `prefix` is the partition's id; the meta group's has none.
std::string LineName(const InfoContext& info, std::string_view prefix, uint32_t partition) {
  if (partition == info.engine.map().meta().id) return "meta";
  return std::string(prefix) + std::to_string(partition);
}

InfoValue RaftLines(const InfoContext& info) {
  Lines lines;
  for (const PartitionReport& partition : info.report.partitions) {
    const std::string name = LineName(info, "partition_", partition.number);
    Add(&lines.text, "{}:{}", name, Join(kRaftPartition, partition));
    for (const auto& [id, peer] : partition.peers) {
      Add(&lines.text, "{}_peer_{:016x}:match={},lag={},lag_bytes={},active={},snapshot={}", name,
          id, peer.match, partition.last_index - std::min(partition.last_index, peer.match),
          peer.lag_bytes, peer.active ? 1 : 0, peer.snapshot ? 1 : 0);
    }
  }
  return lines;
}

InfoValue NodeId(const InfoContext& info) {
  return fmt::format("{:016x}", info.engine.identity().node_id);
}

int64_t StandbyLagMs(const InfoContext& info) {
  return info.services.cluster == nullptr ? 0 : info.services.cluster->lag_gauge().LagMs();
}

constexpr InfoRow kRaft[] = {
    {"node_id", NodeId},
    {"cluster_id",
     [](const InfoContext& info) -> InfoValue {
       return fmt::format("{:016x}", info.engine.identity().cluster_id);
     }},
    {"cluster_version",
     [](const InfoContext& info) -> InfoValue {
       const cluster::Cluster* cluster = info.services.cluster;
       return uint64_t{cluster == nullptr ? kProtocolMax : cluster->view(info.core).stored_version};
     }},
    {"partitions_placed",
     [](const InfoContext& info) -> InfoValue {
       const cluster::Cluster* cluster = info.services.cluster;
       return Flag(cluster != nullptr && cluster->view(info.core).plans.has_places());
     }},
    {"standby",
     [](const InfoContext& info) -> InfoValue {
       const cluster::Cluster* cluster = info.services.cluster;
       return Flag(cluster != nullptr &&
                   cluster->view(info.core).plans.IsStandby(info.engine.identity().node_id));
     },
     kGauge, "holdfast_standby", "1 when this node is in one of the standby-zones"},
    {"standby_lag_ms", [](const InfoContext& info) -> InfoValue { return StandbyLagMs(info); }},
    {"",
     [](const InfoContext& info) -> InfoValue {
       return Decimal{static_cast<double>(StandbyLagMs(info)) / 1000, 3};
     },
     kGauge, "holdfast_standby_lag_seconds",
     "This standby has all writes that were acknowledged so long ago"},
    {"", RaftLines},
};

// ---- Keyspace

InfoValue KeyspaceLines(const InfoContext& info) {
  Lines lines;
  for (size_t db = 0; db < info.report.databases.size(); ++db) {
    const DatabaseReport& database = info.report.databases[db];
    if (database.keys == 0) continue;
    Add(&lines.text, "db{}:keys={},expires={},avg_ttl={},subexpiry={}", db, database.keys,
        database.expires, database.AverageTtlMs(), database.subexpiry);
  }
  return lines;
}

constexpr InfoRow kKeyspace[] = {{"", KeyspaceLines}};

// "1K" for 1024, as Redis writes the smallest size of a bin.
std::string BinName(size_t bin) {
  constexpr std::string_view kUnits = " KMGT";
  if (bin == 0) return "0";
  const size_t unit = (bin - 1) / 10;
  const std::string number = std::to_string(1u << ((bin - 1) % 10));
  return unit == 0 ? number : number + kUnits[unit];
}

InfoValue KeysizesLines(const InfoContext& info) {
  constexpr std::pair<data::ObjectType, std::string_view> kTypes[] = {
      {data::ObjectType::kString, "strings_sizes"}, {data::ObjectType::kList, "lists_items"},
      {data::ObjectType::kSet, "sets_items"},       {data::ObjectType::kSortedSet, "zsets_items"},
      {data::ObjectType::kHash, "hashes_items"},    {data::ObjectType::kStream, "streams_items"}};
  Lines lines;
  for (size_t db = 0; db < info.report.databases.size(); ++db) {
    for (const auto& [type, name] : kTypes) {
      std::string bins;
      for (size_t bin = 0; bin < data::SizeCounts::kBins; ++bin) {
        const uint32_t keys = info.report.databases[db].sizes.of(type, bin);
        if (keys == 0) continue;
        bins += fmt::format("{}{}={}", bins.empty() ? "" : ",", BinName(bin), keys);
      }
      if (!bins.empty()) Add(&lines.text, "db{}_distrib_{}:{}", db, name, bins);
    }
  }
  return lines;
}

constexpr InfoRow kKeysizes[] = {{"", KeysizesLines}};

// ---- Holdfast

constexpr PartitionRow kHoldfastPartition[] = {
    {"role",
     [](const PartitionReport& p) -> InfoValue {
       return std::string(p.leads ? "leader" : "follower");
     }},
    {"", [](const PartitionReport& p) -> InfoValue { return Flag(p.leads); }, kGauge,
     "holdfast_server_is_leader", "1 when this node leads the partition"},
    {"", [](const PartitionReport& p) -> InfoValue { return Flag(p.leader != 0); }, kGauge,
     "holdfast_server_has_leader", "1 when a node is known that leads it"},
    {"core", [](const PartitionReport& p) -> InfoValue { return uint64_t{p.core}; }},
    {"slots",
     [](const PartitionReport& p) -> InfoValue {
       return fmt::format("{}-{}", p.first_slot, p.last_slot);
     }},
    {"term", Of<&PartitionReport::term>},
    {"last", Of<&PartitionReport::last_index>},
    {"committed", Of<&PartitionReport::commit_index>},
    {"stored", Of<&PartitionReport::stored_index>},
    {"keys", Of<&PartitionReport::keys>, kGauge, "holdfast_partition_keys", "Keys"},
    {"bytes", Of<&PartitionReport::memory_bytes>, kGauge, "holdfast_partition_memory_bytes",
     "Memory of keys and values"},
    {"", Of<&PartitionReport::hot_slot_percent>, kGauge, "holdfast_partition_hot_slot_percent",
     "The share of its requests that its busiest slot had in the last rebalance-period"},
    {"", Of<&PartitionReport::hot_key_percent>, kGauge, "holdfast_partition_hot_key_percent",
     "The same for its busiest key, which CLUSTER PARTITIONS names"},
    {"revision", Of<&PartitionReport::revision>},
    {"snapshot_sent", [](const PartitionReport& p) -> InfoValue { return p.snapshots.sent_index; }},
    {"snapshot_installed",
     [](const PartitionReport& p) -> InfoValue { return p.snapshots.installed_index; }},
    {"commands", Load<&PartitionLoad::commands>, kCounter, "holdfast_partition_commands_total",
     "Commands on its keys that ran here"},
    {"usec", [](const PartitionReport& p) -> InfoValue { return p.load.ns / 1000; }},
    {"",
     [](const PartitionReport& p) -> InfoValue {
       return Decimal{static_cast<double>(p.load.ns) / 1e9, 6};
     },
     kCounter, "holdfast_partition_commands_duration_seconds_total", "What they took"},
    {"reply_bytes", Load<&PartitionLoad::reply_bytes>, kCounter,
     "holdfast_partition_reply_bytes_total", "Size of their replies"},
    {"written_bytes", Load<&PartitionLoad::written_bytes>, kCounter,
     "holdfast_partition_written_bytes_total", "Size of the log entries that they made"},
    {"transactions", Load<&PartitionLoad::transactions>, kCounter,
     "holdfast_partition_transactions_total", "Transactions of MULTI that ran"},
    {"transactions_aborted", Load<&PartitionLoad::transactions_aborted>, kCounter,
     "holdfast_partition_transactions_aborted_total",
     "Transactions that didn't run because a key of WATCH had changed"},
    {"transactions_spread", Load<&PartitionLoad::transactions_spread>, kCounter,
     "holdfast_partition_transactions_spread_total",
     "Requests over several partitions that this one ran"},
    {"transactions_void", Load<&PartitionLoad::transactions_void>, kCounter,
     "holdfast_partition_transactions_void_total",
     "How often it gave up leadership, since another partition had lost its part of a transaction"},
    {"waits_for_holds", Load<&PartitionLoad::waits_for_holds>, kCounter,
     "holdfast_partition_waits_for_holds_total",
     "How often a request had to wait for a slot that a far transaction had"},
    {"far_stuck", Load<&PartitionLoad::far_stuck>, kCounter, "holdfast_partition_far_stuck_total",
     "Far transactions whose outcome was unknown for so long that their keys were refused"},
    {"scripts_undone", Load<&PartitionLoad::scripts_undone>, kCounter,
     "holdfast_partition_scripts_undone_total",
     "Scripts that gave way to another one whose keys they had, and ran again"},
    {"internal_errors", Load<&PartitionLoad::internal_errors>, kCounter,
     "holdfast_partition_internal_errors_total",
     "Commands that have met a fault of the server and changed nothing; its log has them"},
    {"waits_for_others", Load<&PartitionLoad::waits_for_others>, kCounter,
     "holdfast_partition_waits_for_others_total",
     "How often committed entries had to wait for another partition's part of a transaction"},
    {"leader_changes", Of<&PartitionReport::leader_changes>, kCounter,
     "holdfast_server_leader_changes_seen_total", "How often another node came to lead it"},
    {"proposals_failed", Load<&PartitionLoad::failed_proposals>, kCounter,
     "holdfast_server_proposals_failed_total",
     "Log entries whose leader was lost before a majority had them"},
};

InfoValue HoldfastLines(const InfoContext& info) {
  Lines lines;
  for (size_t core = 0; core < info.report.max_turn_ns.size(); ++core) {
    Add(&lines.text, "core{}:max_turn_us={}", core, info.report.max_turn_ns[core] / 1000);
  }
  for (const PartitionReport& partition : info.report.partitions) {
    Add(&lines.text, "{}:{}", LineName(info, "partition", partition.number),
        Join(kHoldfastPartition, partition));
  }
  return lines;
}

// "1,3"
InfoValue DatabasesInMemory(const InfoContext& info) {
  const uint32_t in_memory = info.engine.DatabasesInMemory();
  std::string numbers;
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    if ((in_memory >> db & 1) != 0) numbers += (numbers.empty() ? "" : ",") + std::to_string(db);
  }
  return numbers;
}

template <auto kMember>
InfoValue Persisted(const InfoContext& info) {
  return info.report.persisted.*kMember;
}

template <auto kMember>
InfoValue Reshaped(const InfoContext& info) {
  return (info.engine.repartitions().counts().*kMember).load();
}

constexpr InfoRow kHoldfast[] = {
    {"node_id", NodeId},
    {"boot", [](const InfoContext& info) -> InfoValue { return info.engine.identity().boot; }},
    {"cores", [](const InfoContext& info) -> InfoValue { return uint64_t{info.engine.cores()}; }},
    {"partitions",
     [](const InfoContext& info) -> InfoValue {
       return uint64_t{info.engine.map().partitions().size()};
     }},
    {"partition_splits", Reshaped<&engine::Repartitions::Counts::splits>, kCounter,
     "holdfast_partition_splits_total", "Splits that this node has seen"},
    {"partition_merges", Reshaped<&engine::Repartitions::Counts::merges>, kCounter,
     "holdfast_partition_merges_total", "Merges that this node has seen"},
    {"partition_core_moves", Reshaped<&engine::Repartitions::Counts::renewals>, kCounter,
     "holdfast_partition_core_moves_total", "How often a partition went to another core"},
    {"partition_changes_open", Reshaped<&engine::Repartitions::Counts::open>, kGauge,
     "holdfast_partition_changes_open",
     "Those of the three whose old stores aren't deleted yet, since not all nodes have caught up"},
    {"durability",
     [](const InfoContext& info) -> InfoValue {
       return std::string(info.config.durability == engine::Durability::kFsync ? "fsync" : "os");
     }},
    {"databases_in_memory", DatabasesInMemory},
    {"histories", Report<&CoreReport::histories>, kGauge, "holdfast_histories",
     "Prefixes whose order and past are kept"},
    {"history_keys", Report<&CoreReport::history_keys>, kGauge, "holdfast_history_keys",
     "Keys in histories"},
    {"history_disk_bytes", Report<&CoreReport::history_disk_bytes>, kGauge,
     "holdfast_history_disk_bytes", "What their past takes in the stores, before compression"},
    {"history_memory_bytes", Report<&CoreReport::history_memory_bytes>, kGauge,
     "holdfast_history_memory_bytes", "What their order and their last changes take in memory"},
    {"history_feeds",
     [](const InfoContext& info) -> InfoValue {
       return info.engine.counters().history_feeds.load();
     },
     kGauge, "holdfast_history_feeds", "Feeds of this node's clients"},
    {"history_feeds_behind",
     [](const InfoContext& info) -> InfoValue {
       return info.engine.counters().history_feeds_behind.load();
     },
     kGauge, "holdfast_history_feeds_behind",
     "Feeds that wait for their client, or read from the stores"},
    {"history_gone", Stat<&CoreStats::history_gone>, kCounter, "holdfast_history_gone_total",
     "Requests and feeds that wanted more of the past than is kept"},
    {"history_closings", Stat<&CoreStats::history_closings>, kCounter,
     "holdfast_history_closings_total",
     "Entries that were written so that several partitions can be read as of one revision"},
    {"wal_pending_bytes", Report<&CoreReport::log_pending_bytes>},
    {"wal_segment_bytes", Report<&CoreReport::log_segment_bytes>},
    // Each frame is one write and, with durability fsync, one fdatasync.
    {"wal_frames", Report<&CoreReport::log_frames>},
    {"wal_frames_by_cores", Report<&CoreReport::log_frames_of_cores>},
    {"io_uring_calls", Report<&CoreReport::sends_together>},
    {"disk_free_bytes", Report<&CoreReport::free_disk_bytes>, kGauge, "holdfast_disk_free_bytes",
     "Free room on the disk of the data directory"},
    {"", Setting<&Config::disk_reserve_bytes>, kGauge, "holdfast_disk_reserve_bytes",
     "With less free room than that, writes are refused"},
    {"persister_pending_bytes", Report<&CoreReport::persister_pending_bytes>, kGauge,
     "holdfast_persister_pending_bytes", "Changes that the stores have yet to get from the log"},
    {"persister_jobs", Persisted<&data::PersistStats::jobs>},
    {"persister_effects", Persisted<&data::PersistStats::effects>},
    {"persister_records_written", Persisted<&data::PersistStats::records_written>},
    {"persister_records_deleted", Persisted<&data::PersistStats::records_deleted>},
    {"persister_bytes_written", Persisted<&data::PersistStats::bytes_written>, kCounter,
     "holdfast_persister_written_bytes_total", "Bytes that were written to the stores"},
    {"effects", Stat<&CoreStats::effects>, kCounter, "holdfast_effects_total",
     "Changes to keys and their parts"},
    {"", HoldfastLines},
};

}  // namespace

std::span<const InfoRow> PersistenceInfo() { return kPersistence; }
std::span<const InfoRow> ReplicationInfo() { return kReplication; }
std::span<const InfoRow> ClusterInfo() { return kCluster; }
std::span<const InfoRow> KeyspaceInfo() { return kKeyspace; }
std::span<const InfoRow> KeysizesInfo() { return kKeysizes; }
std::span<const InfoRow> RaftInfo() { return kRaft; }
std::span<const InfoRow> HoldfastInfo() { return kHoldfast; }
std::span<const PartitionRow> RaftPartitionInfo() { return kRaftPartition; }
std::span<const PartitionRow> HoldfastPartitionInfo() { return kHoldfastPartition; }

}  // namespace holdfast::commands
