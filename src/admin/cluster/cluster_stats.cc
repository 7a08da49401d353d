#include "admin/cluster/cluster_stats.h"

#include <algorithm>
#include <string>
#include <vector>

#include "admin/all_nodes.h"
#include "admin/info/info_report.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "backup/backups.h"
#include "base/memory.h"
#include "cluster/meta/view.h"
#include "cluster/repair/repairer.h"
#include "cluster/topology.h"
#include "engine/version.h"

namespace holdfast::commands {
namespace {

constexpr std::string_view kStatsWord = "stats";

std::string StatName(raft::NodeId node, std::string_view field) {
  return fmt::format("{} {}", cluster::FormatId(node), field);
}

void WriteNodeStats(const cluster::ToldNode& node, const cluster::ClusterSubscribers& all,
                    resp::Writer& reply) {
  const std::string prefix = StatName(node.id, "");
  const auto begin = all.lower_bound(prefix);
  const auto end = std::find_if(
      begin, all.end(), [&prefix](const auto& one) { return !one.first.starts_with(prefix); });
  reply.Map(1 + static_cast<size_t>(std::distance(begin, end)));
  reply.Bulk("id");
  reply.Bulk(cluster::FormatId(node.id));
  for (auto it = begin; it != end; ++it) {
    const std::string_view field = std::string_view(it->first).substr(prefix.size());
    const size_t text = field.find('=');
    reply.Bulk(field.substr(0, text));
    // Each core has added its own.
    const int64_t number = field == "memory-full" ? std::min<int64_t>(it->second, 1) : it->second;
    text == std::string_view::npos ? reply.Integer(number) : reply.Bulk(field.substr(text + 1));
  }
}

void ClusterStats(engine::SessionContext& ctx) {
  cluster::SubscriberQuery query;
  query.of_clients = true;
  query.names.emplace_back(kStatsWord);
  ReplyFromAllNodes(ctx, query, /*whole=*/true,
                    [nodes = cluster::TellNodes(ServicesOf(ctx.core).cluster, ctx.client)](
                        const cluster::ClusterSubscribers& all, resp::Writer& reply) {
                      reply.Array(nodes.size());
                      for (const cluster::ToldNode& node : nodes) WriteNodeStats(node, all, reply);
                    });
}

constexpr Row kClusterStatsRows[] = {
    Row("cluster|stats", ClusterStats, 2, kNoscript | kLoading | kStale, "0.4.0", "",
        "Reports each node's version, load, memory, lag and last backup",
        "O(N) for N partitions and clients")
        .Acl(kAclDangerous)
        .Tips("nondeterministic_output"),
};

}  // namespace

bool AsksForStats(const cluster::SubscriberQuery& query) {
  return query.of_clients && query.names.size() == 1 && query.names[0] == kStatsWord;
}

cluster::ClusterSubscribers StatsOn(engine::Core& core) {
  engine::Engine& engine = core.engine();
  cluster::ClusterSubscribers stats;
  const auto add = [&](std::string_view field, auto number) {
    stats[StatName(engine.identity().node_id, field)] += static_cast<int64_t>(number);
  };
  const CoreReport report = ReadCore(core, /*with_commands=*/false);
  add("commands-per-second", report.rates.commands);
  add("hits-per-second", report.rates.hits);
  add("misses-per-second", report.rates.misses);
  add("evictions-per-second", report.rates.evictions);
  add("oom-per-second", report.rates.oom_replies);
  add("evictable-memory", report.evictable_bytes);
  // A write's own buffer counts, so a node just below its limit may refuse large ones.
  add("memory-full",
      core.rates().HasRefused(core.clock().MonotonicMs()) || !core.evictor().MayWrite());
  add("led-keys", 0);
  for (const PartitionReport& partition : report.partitions) {
    if (!partition.leads) continue;
    if (partition.number != engine.map().meta().id) add("led-keys", partition.keys);
    add("lag", 0);
    for (const auto& [id, peer] : partition.peers) {
      stats[StatName(id, "lag")] +=
          static_cast<int64_t>(partition.last_index - std::min(partition.last_index, peer.match));
    }
  }
  if (core.number() != 0) return stats;
  const Services& services = ServicesOf(core);
  add("version=" + std::string(engine::kVersion), 0);
  add("zone=" + core.config().zone, 0);
  add("start-time", engine.start_s());
  add("clients", engine.clients());
  add("memory", engine.UsedMemory(core));
  add("process-memory", ResidentBytes());
  add("maxmemory", core.config().maxmemory_bytes);
  add("evicts", core.config().Evicts());
  add("resident-memory", core.config().resident_memory_bytes);
  add("disk-free", report.free_disk_bytes);
  add("disk-full", core.DiskIsFull());
  add("backup-time", services.backups->report().last_s);
  add("backup-failed", services.backups->report().failed);
  add("scrub-time", services.repairer->scrubber().last_pass_s());
  add("damaged-stores", services.repairer->FindDamaged().size());
  add("differing-partitions", services.repairer->checks().differing());
  return stats;
}

Rows ClusterStatsRows() { return kClusterStatsRows; }

}  // namespace holdfast::commands
