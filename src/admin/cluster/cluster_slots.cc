// CLUSTER's commands for clients that look for the node of a slot. Any node takes any command, so
// what they are told saves them a hop, and is never needed to reach a key. No node says MOVED or
// ASK.
#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "admin/client/library_habits.h"
#include "admin/deferred.h"
#include "admin/info/info_report.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "cluster/cluster.h"
#include "cluster/topology.h"
#include "dispatch/session_context.h"
#include "engine/engine.h"
#include "transport/transport.h"

namespace holdfast::commands {
namespace {

using cluster::FormatId;
using cluster::ServedRange;
using cluster::ToldNode;
using engine::SessionContext;

const ToldNode* FindTold(const std::vector<ToldNode>& nodes, raft::NodeId id) {
  for (const ToldNode& node : nodes) {
    if (node.id == id) return &node;
  }
  return nullptr;
}

// The ranges whose server clients can be told. A node that was removed from the cluster, and runs
// on, can't name itself.
std::vector<ServedRange> KnownRanges(engine::Core& core, const std::vector<ToldNode>& nodes) {
  std::vector<ServedRange> ranges = cluster::ServedRanges(core);
  std::erase_if(ranges, [&nodes](const ServedRange& range) {
    return FindTold(nodes, range.server) == nullptr;
  });
  return ranges;
}

// Who has the range, beside its server: a follower that can be reached.
std::vector<const ToldNode*> FollowersOf(const ServedRange& range,
                                         const std::vector<ToldNode>& nodes) {
  std::vector<const ToldNode*> followers;
  for (const ToldNode& node : nodes) {
    if (node.id != range.server && node.serves()) followers.push_back(&node);
  }
  return followers;
}

void ReplyNode(resp::Writer& reply, const ToldNode& node) {
  reply.Array(4);
  reply.Bulk(node.host);
  reply.Integer(node.port);
  reply.Bulk(FormatId(node.id));
  reply.Map(0);  // no other names of it
}

// An element of CLUSTER SHARDS' nodes. `entries`: how many committed ones it has, if that is known
// here.
void ReplyShardNode(resp::Writer& reply, const ToldNode& node, bool encrypted, bool master,
                    uint64_t entries) {
  reply.Map(7);
  reply.Bulk("id");
  reply.Bulk(FormatId(node.id));
  reply.Bulk(encrypted ? "tls-port" : "port");
  reply.Integer(node.port);
  reply.Bulk("ip");
  reply.Bulk(node.host);
  reply.Bulk("endpoint");
  reply.Bulk(node.host);
  reply.Bulk("role");
  reply.Bulk(master ? "master" : "replica");
  reply.Bulk("replication-offset");
  reply.Integer(static_cast<int64_t>(entries));
  reply.Bulk("health");
  reply.Bulk(!node.connected ? "fail" : node.serves() ? "online" : "loading");
}

void ReplyLink(resp::Writer& reply, const transport::LinkReport& link) {
  reply.Map(6);
  reply.Bulk("direction");
  reply.Bulk(link.dialed ? "to" : "from");
  reply.Bulk("node");
  reply.Bulk(FormatId(link.node));
  reply.Bulk("create-time");
  reply.Integer(link.up_since_ms);
  reply.Bulk("events");
  reply.Bulk(link.pending_bytes > 0 ? "rw" : "r");
  reply.Bulk("send-buffer-allocated");
  reply.Integer(static_cast<int64_t>(link.pending_bytes));
  reply.Bulk("send-buffer-used");
  reply.Integer(static_cast<int64_t>(link.pending_bytes));
}

// The ranges that clients are sent to one node for.
struct Shard {
  raft::NodeId server = raft::kNoNode;
  std::vector<SlotRange> slots;
};

std::vector<Shard> ShardsOf(const std::vector<ServedRange>& ranges) {
  std::vector<Shard> shards;
  for (const ServedRange& range : ranges) {
    const auto same = std::find_if(shards.begin(), shards.end(), [&range](const Shard& shard) {
      return shard.server == range.server;
    });
    if (same == shards.end()) {
      shards.push_back({range.server, {range.slots}});
    } else {
      same->slots.push_back(range.slots);
    }
  }
  return shards;
}

// What CLUSTER SHARDS tells, as of when it was asked.
struct ShardsReply {
  std::vector<ToldNode> nodes;
  std::vector<Shard> shards;
  bool encrypted;  // the client
};

void ReplyShards(resp::Writer& reply, const ShardsReply& told, const CoreReport& report,
                 const std::vector<ReplicaReport>& replicas) {
  const auto entries = [&replicas, &report](const ToldNode& node) {
    if (node.myself) return CommittedEntries(report);
    const auto found =
        std::find_if(replicas.begin(), replicas.end(),
                     [&node](const ReplicaReport& replica) { return replica.id == node.id; });
    return found == replicas.end() ? 0 : found->held;
  };
  reply.Array(told.shards.size());
  for (const Shard& shard : told.shards) {
    reply.Map(2);
    reply.Bulk("slots");
    reply.Array(2 * shard.slots.size());
    for (const SlotRange& slots : shard.slots) {
      reply.Integer(slots.first);
      reply.Integer(slots.last);
    }
    reply.Bulk("nodes");
    reply.Array(told.nodes.size());
    const ToldNode& server = *FindTold(told.nodes, shard.server);
    ReplyShardNode(reply, server, told.encrypted, /*master=*/true, entries(server));
    for (const ToldNode& node : told.nodes) {
      if (node.id == shard.server) continue;
      ReplyShardNode(reply, node, told.encrypted, /*master=*/false, entries(node));
    }
  }
}

void ClusterSlots(SessionContext& ctx) {
  if (HidesCluster(ctx)) return;
  if (cluster::Cluster* cluster = ServicesOf(ctx.core).cluster) cluster->NoteProgram(ctx.client);
  const std::vector<ToldNode> nodes = cluster::TellNodes(ServicesOf(ctx.core).cluster, ctx.client);
  const std::vector<ServedRange> ranges = KnownRanges(ctx.core, nodes);
  ctx.reply.Array(ranges.size());
  for (const ServedRange& range : ranges) {
    const std::vector<const ToldNode*> followers = FollowersOf(range, nodes);
    ctx.reply.Array(3 + followers.size());
    ctx.reply.Integer(range.slots.first);
    ctx.reply.Integer(range.slots.last);
    ReplyNode(ctx.reply, *FindTold(nodes, range.server));
    for (const ToldNode* follower : followers) ReplyNode(ctx.reply, *follower);
  }
}

void ClusterShards(SessionContext& ctx) {
  if (HidesCluster(ctx)) return;
  if (cluster::Cluster* cluster = ServicesOf(ctx.core).cluster) cluster->NoteProgram(ctx.client);
  ShardsReply told{
      cluster::TellNodes(ServicesOf(ctx.core).cluster, ctx.client), {}, ctx.client.encrypted};
  told.shards = ShardsOf(KnownRanges(ctx.core, told.nodes));
  GatherReply<CoreReport>(
      ctx, [](engine::Core& core) { return ReadCore(core, false); },
      [&home = ctx.core, told](std::vector<CoreReport>& cores, resp::Writer& reply) {
        const CoreReport report = MergeReports(cores);
        ReplyShards(reply, told, report, ReadReplicas(home, report));
      });
}

// All nodes have all slots, so they are one shard by what Redis means by it: nodes that replicate
// each other.
void ClusterMyshardid(SessionContext& ctx) {
  const storage::Identity& identity = ctx.core.engine().identity();
  ctx.reply.Bulk(FormatId(identity.cluster_id != 0 ? identity.cluster_id : identity.node_id));
}

// Each core has links of its own.
void ClusterLinks(SessionContext& ctx) {
  using Links = std::vector<transport::LinkReport>;
  GatherReply<Links>(
      ctx,
      [](engine::Core& core) {
        return core.transport() == nullptr ? Links() : core.transport()->Links();
      },
      [](std::vector<Links>& cores, resp::Writer& reply) {
        size_t count = 0;
        for (const Links& links : cores) count += links.size();
        reply.Array(count);
        for (const Links& links : cores) {
          for (const transport::LinkReport& link : links) ReplyLink(reply, link);
        }
      });
}

// Nothing is ever moved from node to node while clients wait, so there is nothing to ask for.
void Asking(SessionContext& ctx) { ctx.reply.Ok(); }

constexpr Row kClusterSlotRows[] = {
    Row("cluster|slots", ClusterSlots, 2, kLoading | kStale, "3.0.0", "",
        "Lists the ranges of slots, each with its leader and followers", "O(N) for N nodes")
        .Tips("nondeterministic_output"),
    Row("cluster|shards", ClusterShards, 2, kLoading | kStale, "7.0.0", "",
        "Lists the nodes that lead, each with its slots and followers", "O(N) for N nodes")
        .Tips("nondeterministic_output"),
    Row("cluster|myshardid", ClusterMyshardid, 2, kLoading | kStale, "7.2.0", "",
        "Tells the shard's id, which is the same at all nodes", "O(1)")
        .Tips("nondeterministic_output"),
    Row("cluster|links", ClusterLinks, 2, kStale, "7.0.0", "",
        "Describes the connections between this node and the others", "O(N) for N nodes")
        .Tips("nondeterministic_output"),
    Row("asking", Asking, 1, kFast, "3.0.0", "",
        "Does nothing, since Holdfast never redirects with ASK", "O(1)")
        .Acl(kAclConnection),
};

}  // namespace

Rows ClusterSlotRows() { return kClusterSlotRows; }

}  // namespace holdfast::commands
