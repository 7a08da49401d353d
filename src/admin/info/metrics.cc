#include "admin/info/metrics.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "admin/info/info_rows.h"
#include "admin/info/info_sections.h"
#include "base/durations.h"
#include "base/log.h"
#include "cluster/cluster.h"
#include "cluster/topology.h"
#include "engine/version.h"

namespace holdfast::commands {
namespace {

// The words that Holdfast's own errors begin with. A script may begin its errors with anything, a
// key for example, so those are counted together.
constexpr std::string_view kErrorWords[] = {
    "BUSY",      "BUSYGROUP",  "BUSYKEY",      "CLUSTERDOWN", "CROSSSLOT",    "DENIED",
    "ERR",       "EXECABORT",  "FENCED",       "INDOUBT",     "INVALIDOBJ",   "LOADING",
    "LOCKLOST",  "MISCONF",    "NOAUTH",       "NOGROUP",     "NOMASTERLINK", "NOPERM",
    "NOPROTO",   "NOQUORUM",   "NOSCRIPT",     "NOSESSION",   "NOTBUSY",      "NOTOWNER",
    "ONCEDONE",  "ONCEFULL",   "ONCEMISMATCH", "OOM",         "READONLY",     "TRYAGAIN",
    "UNBLOCKED", "UNKILLABLE", "WRONGPASS",    "WRONGTYPE"};

// The bounds of redis_commands_latencies_usec: powers of two up to a second.
constexpr int kLatencyBounds = 21;

// The names that redis_exporter gives to other figures of INFO, which have no meaning of their own
// here.
struct ExporterName {
  std::string_view field;
  std::string_view metric;
  bool is_counter = false;
};
constexpr ExporterName kExporterNames[] = {
    {"process_id", "redis_process_id"},
    {"io_threads_active", "redis_io_threads_active"},
    {"allocator_frag_ratio", "redis_allocator_frag_ratio"},
    {"allocator_frag_bytes", "redis_allocator_frag_bytes"},
    {"allocator_rss_ratio", "redis_allocator_rss_ratio"},
    {"allocator_rss_bytes", "redis_allocator_rss_bytes"},
    {"used_memory_vm_eval", "redis_memory_used_vm_eval_bytes"},
    {"used_memory_vm_functions", "redis_memory_used_vm_functions_bytes"},
    {"used_memory_scripts", "redis_memory_used_scripts_bytes"},
    {"used_memory_vm_total", "redis_memory_used_vm_total"},
    {"mem_fragmentation_bytes", "redis_mem_fragmentation_bytes"},
    {"mem_clients_slaves", "redis_mem_clients_slaves"},
    {"mem_cluster_links", "redis_mem_cluster_links_bytes"},
    {"mem_aof_buffer", "redis_mem_aof_buffer_bytes"},
    {"mem_replication_backlog", "redis_mem_replication_backlog_bytes"},
    {"mem_not_counted_for_evict", "redis_mem_not_counted_for_eviction_bytes"},
    {"mem_total_replication_buffers", "redis_mem_total_replication_buffers_bytes"},
    {"lazyfreed_objects", "redis_lazyfreed_objects"},
    {"active_defrag_running", "redis_active_defrag_running"},
    {"migrate_cached_sockets", "redis_migrate_cached_sockets_total"},
    {"active_defrag_hits", "redis_defrag_hits"},
    {"active_defrag_misses", "redis_defrag_misses"},
    {"active_defrag_key_hits", "redis_defrag_key_hits"},
    {"active_defrag_key_misses", "redis_defrag_key_misses"},
    {"loading", "redis_loading_dump_file"},
    {"async_loading", "redis_async_loading"},
    {"rdb_last_bgsave_time_sec", "redis_rdb_last_bgsave_duration_sec"},
    {"rdb_current_bgsave_time_sec", "redis_rdb_current_bgsave_duration_sec"},
    {"rdb_saves", "redis_rdb_saves_total"},
    {"rdb_last_cow_size", "redis_rdb_last_cow_size_bytes"},
    {"rdb_last_load_keys_expired", "redis_rdb_last_load_expired_keys"},
    {"rdb_last_load_keys_loaded", "redis_rdb_last_load_loaded_keys"},
    {"aof_enabled", "redis_aof_enabled"},
    {"aof_rewrite_in_progress", "redis_aof_rewrite_in_progress"},
    {"aof_rewrite_scheduled", "redis_aof_rewrite_scheduled"},
    {"aof_last_rewrite_time_sec", "redis_aof_last_rewrite_duration_sec"},
    {"aof_current_rewrite_time_sec", "redis_aof_current_rewrite_duration_sec"},
    {"aof_last_cow_size", "redis_aof_last_cow_size_bytes"},
    {"aof_base_size", "redis_aof_base_size_bytes"},
    {"aof_pending_rewrite", "redis_aof_pending_rewrite"},
    {"aof_pending_bio_fsync", "redis_aof_pending_bio_fsync"},
    {"aof_delayed_fsync", "redis_aof_delayed_fsync"},
    {"aof_last_bgrewrite_status", "redis_aof_last_bgrewrite_status"},
    {"module_fork_in_progress", "redis_module_fork_in_progress"},
    {"module_fork_last_cow_size", "redis_module_fork_last_cow_size"},
    {"latest_fork_usec", "redis_latest_fork_seconds"},
    {"instantaneous_eventloop_cycles_per_sec", "redis_instantaneous_eventloop_cycles_per_sec"},
    {"instantaneous_eventloop_duration_usec", "redis_instantaneous_eventloop_duration_usec"},
    {"repl_backlog_size", "redis_replication_backlog_bytes"},
    {"repl_backlog_active", "redis_repl_backlog_is_active"},
    {"repl_backlog_first_byte_offset", "redis_repl_backlog_first_byte_offset"},
    {"repl_backlog_histlen", "redis_repl_backlog_history_bytes"},
    {"second_repl_offset", "redis_second_repl_offset"},
    {"slave_expires_tracked_keys", "redis_slave_expires_tracked_keys"},
    {"sync_full", "redis_replica_resyncs_full"},
    {"sync_partial_ok", "redis_replica_partial_resync_accepted"},
    {"sync_partial_err", "redis_replica_partial_resync_denied"},
    {"total_net_repl_input_bytes", "redis_net_repl_input_bytes_total", true},
    {"total_net_repl_output_bytes", "redis_net_repl_output_bytes_total", true},
    {"used_cpu_sys_children", "redis_cpu_sys_children_seconds_total", true},
    {"used_cpu_user_children", "redis_cpu_user_children_seconds_total", true},
    {"used_cpu_sys_main_thread", "redis_cpu_sys_main_thread_seconds_total", true},
    {"used_cpu_user_main_thread", "redis_cpu_user_main_thread_seconds_total", true},
    {"unexpected_error_replies", "redis_unexpected_error_replies", true},
    {"dump_payload_sanitizations", "redis_dump_payload_sanitizations", true},
    {"io_threaded_reads_processed", "redis_io_threaded_reads_processed", true},
    {"io_threaded_writes_processed", "redis_io_threaded_writes_processed", true},
};

// Metrics of one name come one after the other, behind their type and meaning.
class MetricsWriter {
 public:
  void Begin(std::string_view name, std::string_view type, std::string_view meaning) {
    name_ = name;
    text_ += fmt::format("# HELP {} {}\n# TYPE {} {}\n", name, meaning, name, type);
  }
  // `labels`: `cmd="get"`, or nothing. `suffix`: _bucket, _sum or _count.
  template <typename Number>
  void Add(std::string_view labels, const Number& value, std::string_view suffix = {}) {
    text_.append(name_).append(suffix);
    if (!labels.empty()) text_.append("{").append(labels).append("}");
    // Not fmt::format_to, which would compile all of fmt's formatting into this folder.
    text_ += fmt::format(" {}\n", value);
  }
  void Add(std::string_view labels, const Durations::Counts& counts) {
    uint64_t sum = 0;
    const std::string more(labels.empty() ? "" : ",");
    for (size_t i = 0; i < counts.buckets.size(); ++i) {
      sum += counts.buckets[i];
      const std::string bound =
          i == Durations::kBounds
              ? "+Inf"
              : fmt::format("{:g}", static_cast<double>(Durations::BoundNs(i)) / 1e9);
      Add(fmt::format("{}{}le=\"{}\"", labels, more, bound), sum, "_bucket");
    }
    Add(labels, static_cast<double>(counts.sum_ns) / 1e9, "_sum");
    Add(labels, sum, "_count");
  }
  std::string Take() { return std::move(text_); }

 private:
  std::string text_;
  std::string_view name_;
};

std::string_view TypeName(MetricType type) {
  return type == MetricType::kCounter ? "counter" : "gauge";
}

// A status counts as 1 when it is good, as redis_exporter has it.
std::string Number(const InfoValue& value) {
  if (const std::string* text = std::get_if<std::string>(&value)) return *text == "ok" ? "1" : "0";
  return Shown(value);
}

// Alerts want one master, and no more. All nodes take all commands, so it is who leads the first
// partition.
std::string_view RoleOf(const InfoContext& info) {
  return !info.report.source.has_value() && info.engine.map().first().standing->leads() ? "master"
                                                                                        : "slave";
}

void WriteRow(const InfoContext& info, const InfoRow& row, MetricsWriter* out) {
  if (row.type != MetricType::kNone) {
    out->Begin(row.metric, TypeName(row.type), row.meaning);
    return out->Add("", Number(row.get(info)));
  }
  const auto* const name = std::find_if(
      std::begin(kExporterNames), std::end(kExporterNames),
      [&row](const ExporterName& one) { return !row.field.empty() && one.field == row.field; });
  if (name == std::end(kExporterNames)) return;
  out->Begin(name->metric, TypeName(name->is_counter ? MetricType::kCounter : MetricType::kGauge),
             "As in INFO");
  out->Add("", Number(row.get(info)));
}

int64_t CountUnreachable(const engine::Core& core, const cluster::View& view) {
  return std::ranges::count_if(view.nodes, [&core](const auto& node) {
    return node.second.state != cluster::NodeState::kRemoved &&
           !cluster::CanReach(core, node.first);
  });
}

// What redis_exporter gets from CONFIG, SLOWLOG and CLUSTER.
void WriteAnswers(const InfoContext& info, MetricsWriter* out) {
  const auto write = [out](std::string_view name, std::string_view meaning, const auto& value) {
    out->Begin(name, "gauge", meaning);
    out->Add("", value);
  };
  write("redis_config_maxclients", "The option maxclients", info.config.maxclients);
  write("redis_config_maxmemory", "The option maxmemory", info.config.maxmemory_bytes);
  write("redis_slowlog_length", "Commands in the slow log", info.report.slow_commands);
  write("redis_slowlog_last_id", "The number of the last one", info.report.last_slow.id);
  write("redis_last_slow_execution_duration_seconds", "How long it took",
        static_cast<double>(info.report.last_slow.us) / 1e6);
  uint64_t served = 0;
  std::set<raft::NodeId> leaders;
  for (const engine::SlotMap::Row& row : info.engine.map().partitions()) {
    const raft::NodeId leader = row.standing->leader();
    if (leader == raft::kNoNode) continue;
    served += row.slots.size();
    leaders.insert(leader);
  }
  const cluster::Cluster* const all = info.services.cluster;
  write("redis_cluster_enabled", "Always 1", 1);
  write("redis_cluster_state", "1 when each slot has a leader", served == kSlots ? 1 : 0);
  write("redis_cluster_slots_assigned", "All slots", kSlots);
  write("redis_cluster_slots_ok", "Slots with a leader", served);
  write("redis_cluster_slots_pfail", "Always 0", 0);
  write("redis_cluster_slots_fail", "Slots without a leader", kSlots - served);
  write("redis_cluster_known_nodes", "Nodes of the cluster",
        all == nullptr ? 1 : all->view(info.core).members());
  write("holdfast_cluster_unreachable_nodes", "Other nodes that this one has no connection to",
        all == nullptr ? 0 : CountUnreachable(info.core, all->view(info.core)));
  write("redis_cluster_size", "Nodes that lead a partition", leaders.size());
  write("holdfast_cluster_rebalancing", "1 while nodes join or leave, or copies have to move",
        info.services.IsRebalancing(info.core) ? 1 : 0);
}

void WriteNode(const InfoContext& info, MetricsWriter* out) {
  out->Begin("redis_up", "gauge", "Always 1");
  out->Add("", 1);
  out->Begin("redis_instance_info", "gauge", "What runs here");
  out->Add(
      fmt::format("role=\"{}\",redis_version=\"{}\",holdfast_version=\"{}\",node_id=\"{:016x}\"",
                  RoleOf(info), engine::kRedisVersion, engine::kVersion,
                  info.engine.identity().node_id),
      1);
  for (const auto rows : {ServerInfo(), ClientsInfo(), MemoryInfo(), PersistenceInfo(), StatsInfo(),
                          ReplicationInfo(), CpuInfo(), HoldfastInfo()}) {
    for (const InfoRow& row : rows) WriteRow(info, row, out);
  }
  WriteAnswers(info, out);
  out->Begin("holdfast_disk_wal_fsync_duration_seconds", "histogram",
             "How long the log took to be on disk");
  out->Add("", info.report.log_syncs);
}

void WritePartitions(const InfoContext& info, MetricsWriter* out) {
  const auto label = [&info](const PartitionReport& partition) {
    return partition.number == info.engine.map().meta().id
               ? std::string("partition=\"meta\"")
               : fmt::format("partition=\"{}\"", partition.number);
  };
  for (const auto rows : {RaftPartitionInfo(), HoldfastPartitionInfo()}) {
    for (const PartitionRow& row : rows) {
      if (row.type == MetricType::kNone) continue;
      out->Begin(row.metric, TypeName(row.type), row.meaning);
      for (const PartitionReport& partition : info.report.partitions) {
        out->Add(label(partition), Number(row.get(partition)));
      }
    }
  }
  out->Begin("holdfast_partition_follower_lag", "gauge",
             "Log entries that another node lacks, as its leader here sees it");
  for (const PartitionReport& partition : info.report.partitions) {
    for (const auto& [id, peer] : partition.peers) {
      out->Add(fmt::format("{},To=\"{:016x}\"", label(partition), id),
               partition.last_index - std::min(partition.last_index, peer.match));
    }
  }
  if (info.services.cluster == nullptr) return;
  out->Begin("holdfast_network_peer_round_trip_time_seconds", "histogram",
             "How long a message took to another node and back");
  for (const auto& [id, counts] : info.services.cluster->RoundTrips()) {
    out->Add(fmt::format("To=\"{:016x}\"", id), counts);
  }
}

void WriteDatabases(const InfoContext& info, MetricsWriter* out) {
  const auto write = [&](std::string_view name, std::string_view meaning, const auto& get) {
    out->Begin(name, "gauge", meaning);
    for (size_t db = 0; db < data::kLogicalDatabases; ++db) {
      const DatabaseReport& database = info.report.databases[db];
      if (db == 0 || database.keys > 0) out->Add(fmt::format("db=\"db{}\"", db), get(database));
    }
  };
  write("redis_db_keys", "Keys", [](const DatabaseReport& database) { return database.keys; });
  write("redis_db_keys_expiring", "Keys that are to expire",
        [](const DatabaseReport& database) { return database.expires; });
  write("redis_db_avg_ttl_seconds", "When they do, on average",
        [](const DatabaseReport& database) { return database.AverageTtlMs() / 1000; });
}

void WriteCommands(const InfoContext& info, MetricsWriter* out) {
  std::vector<std::pair<std::string, const engine::CommandStats*>> used;
  for (uint32_t id = 0; id < info.report.stats.commands.size(); ++id) {
    const engine::CommandStats& stats = info.report.stats.commands[id];
    if (stats.calls == 0 && stats.rejected == 0 && stats.failed == 0) continue;
    used.emplace_back(fmt::format("cmd=\"{}\"", FullName(info.engine.commands().ById(id))), &stats);
  }
  const auto write = [&](std::string_view name, std::string_view meaning, const auto& get) {
    out->Begin(name, "counter", meaning);
    for (const auto& [label, stats] : used) out->Add(label, get(*stats));
  };
  write("redis_commands_total", "Calls of each command",
        [](const engine::CommandStats& stats) { return stats.calls; });
  write("redis_commands_duration_seconds_total", "What they took",
        [](const engine::CommandStats& stats) { return static_cast<double>(stats.ns) / 1e9; });
  write("redis_commands_rejected_calls_total", "Calls that were refused before they ran",
        [](const engine::CommandStats& stats) { return stats.rejected; });
  write("redis_commands_failed_calls_total", "Calls that ran and were answered an error",
        [](const engine::CommandStats& stats) { return stats.failed; });
  if (!info.config.latency_tracking) return;
  out->Begin("redis_commands_latencies_usec", "histogram", "How long each command took");
  for (const auto& [label, stats] : used) {
    for (int i = 0; i < kLatencyBounds; ++i) {
      const uint64_t us = uint64_t{1} << i;
      out->Add(fmt::format("{},le=\"{}\"", label, us), stats->latency.CountUpTo(us * 1000),
               "_bucket");
    }
    out->Add(label + ",le=\"+Inf\"", stats->latency.count(), "_bucket");
    out->Add(label, stats->ns / 1000, "_sum");
    out->Add(label, stats->latency.count(), "_count");
  }
  // As in redis_exporter, the quantiles are in percent. The option may have one twice, a page not.
  std::map<std::string, double> quantiles;
  for (const double percentile : info.config.latency_percentiles) {
    quantiles.emplace(ShortPercentile(percentile), percentile);
  }
  out->Begin("redis_latency_percentiles_usec", "summary", "Percentiles of that, since the start");
  for (const auto& [label, stats] : used) {
    if (stats->latency.count() == 0) continue;
    for (const auto& [quantile, percentile] : quantiles) {
      out->Add(fmt::format("{},quantile=\"{}\"", label, quantile),
               static_cast<double>(stats->latency.Percentile(percentile)) / 1000);
    }
    out->Add(label, stats->ns / 1000, "_sum");
    out->Add(label, stats->latency.count(), "_count");
  }
}

void WriteErrors(const InfoContext& info, MetricsWriter* out) {
  out->Begin("redis_errors_total", "counter", "Errors that clients were answered, by first word");
  uint64_t others = 0;
  for (const auto& [word, count] : info.report.stats.errors) {
    if (std::find(std::begin(kErrorWords), std::end(kErrorWords), word) == std::end(kErrorWords)) {
      others += count;
    } else {
      out->Add(fmt::format("err=\"{}\"", word), count);
    }
  }
  if (others > 0) out->Add("err=\"of scripts\"", others);
}

}  // namespace

void WriteMetrics(engine::Core& home, std::function<void(std::string)> done) {
  home.engine().Gather<CoreReport>(
      home, [](engine::Core& core) { return ReadCore(core, /*with_commands=*/true); },
      [&home, done = std::move(done)](std::vector<CoreReport> reports) {
        const CoreReport report = MergeReports(reports);
        const InfoContext info(home, report);
        MetricsWriter out;
        WriteNode(info, &out);
        WritePartitions(info, &out);
        WriteDatabases(info, &out);
        WriteCommands(info, &out);
        WriteErrors(info, &out);
        done(out.Take());
      });
}

}  // namespace holdfast::commands
