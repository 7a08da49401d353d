// CLUSTER's commands for clients that look for the node of a slot. Any member takes any command, so
// what they are told saves them a hop, and is never needed to reach a key. No member says MOVED or
// ASK.
#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "admin/client/library_habits.h"
#include "admin/cluster/node_errors.h"
#include "admin/deferred.h"
#include "admin/info/info_report.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "cluster/cluster.h"
#include "cluster/topology.h"
#include "dispatch/removed_node.h"
#include "dispatch/session_context.h"
#include "engine/engine.h"
#include "transport/transport.h"

namespace holdfast::commands {
namespace {

using cluster::FormatId;
using cluster::NodeState;
using cluster::Shard;
using cluster::ToldNode;
using engine::SessionContext;

std::vector<ToldNode> NodesFor(SessionContext& ctx) {
  return cluster::TellNodes(ServicesOf(ctx.core).cluster, ctx.client);
}

// Whether the node that is asked reaches no majority. The fault may be its own then.
bool IsCutOff(const std::vector<ToldNode>& nodes) {
  return 2 * std::ranges::count_if(nodes, &ToldNode::connected) <= std::ssize(nodes);
}

// The replicas that CLUSTER SLOTS names: those that can answer. A node that is cut off names all
// members, since clients forget the addresses that are left out.
std::vector<const ToldNode*> UsableReplicas(const Shard& shard, bool is_cut_off) {
  std::vector<const ToldNode*> replicas = shard.replicas;
  std::erase_if(replicas, [is_cut_off](const ToldNode* node) {
    return is_cut_off ? node->state != NodeState::kMember : !node->serves() || node->is_distant;
  });
  return replicas;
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

// What CLUSTER SHARDS tells, as of when it was asked.
struct ShardsReply {
  std::vector<ToldNode> nodes;
  std::vector<Shard> shards;
  bool encrypted = false;  // the client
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
    reply.Array(1 + shard.replicas.size());
    ReplyShardNode(reply, *shard.master, told.encrypted, /*master=*/true, entries(*shard.master));
    for (const ToldNode* node : shard.replicas) {
      ReplyShardNode(reply, *node, told.encrypted, /*master=*/false, entries(*node));
    }
  }
}

// Notes that the client asks for the nodes. `by_slots`: by SLOTS or SHARDS. False, with the
// error replied, when it isn't to be told.
bool MayTellNodes(SessionContext& ctx, bool by_slots) {
  if (HidesCluster(ctx)) return false;
  cluster::Cluster* const cluster = ServicesOf(ctx.core).cluster;
  if (cluster == nullptr) return true;
  // CLUSTER NODES without a library's name is an operator's, and says nothing of other connections.
  if (by_slots || !ctx.client.lib_name.empty()) cluster->NoteRoutesBySlots(ctx.client);
  if (by_slots) cluster->NoteAddsUp(ctx.client);
  ctx.client.asked_slots |= by_slots;
  if (!ctx.core.redirect_after_removal) return true;
  ctx.Error(engine::kNodeRemoved);
  return false;
}

void ClusterSlots(SessionContext& ctx) {
  if (!MayTellNodes(ctx, /*by_slots=*/true)) return;
  const std::vector<ToldNode> nodes = NodesFor(ctx);
  const std::vector<Shard> shards = cluster::ShardsOf(ctx.core, nodes);
  std::vector<std::pair<SlotRange, const Shard*>> ranges;
  for (const Shard& shard : shards) {
    for (const SlotRange& slots : shard.slots) ranges.emplace_back(slots, &shard);
  }
  std::ranges::sort(ranges, {}, [](const auto& range) { return range.first.first; });
  ctx.reply.Array(ranges.size());
  for (const auto& [slots, shard] : ranges) {
    const std::vector<const ToldNode*> replicas = UsableReplicas(*shard, IsCutOff(nodes));
    ctx.reply.Array(3 + replicas.size());
    ctx.reply.Integer(slots.first);
    ctx.reply.Integer(slots.last);
    ReplyNode(ctx.reply, *shard->master);
    for (const ToldNode* replica : replicas) ReplyNode(ctx.reply, *replica);
  }
}

void ClusterShards(SessionContext& ctx) {
  if (!MayTellNodes(ctx, /*by_slots=*/true)) return;
  const auto told = std::make_shared<ShardsReply>();
  told->nodes = NodesFor(ctx);
  told->shards = cluster::ShardsOf(ctx.core, told->nodes);
  told->encrypted = ctx.client.encrypted;
  GatherReply<CoreReport>(
      ctx, [](engine::Core& core) { return ReadCore(core, false); },
      [&home = ctx.core, told](std::vector<CoreReport>& cores, resp::Writer& reply) {
        const CoreReport report = MergeReports(cores);
        ReplyShards(reply, *told, report, ReadReplicas(home, report));
      });
}

// The nodes of CLUSTER NODES and REPLICAS. A node that is cut off gives up none of the others.
std::vector<ToldNode> ListedNodes(SessionContext& ctx) {
  std::vector<ToldNode> nodes = NodesFor(ctx);
  if (IsCutOff(nodes)) {
    for (ToldNode& node : nodes) node.has_failed = false;
  } else if (WaitsForListedNodes(ctx.client)) {
    // At once: the client asks right after the loss, and then not for a long time.
    std::erase_if(nodes, [](const ToldNode& node) { return !node.connected; });
  }
  return nodes;
}

// One line of CLUSTER NODES, as Redis writes it. But "fail?" stays beside "fail", since operators'
// scripts look for it.
std::string NodeLine(const ToldNode& node, const std::vector<Shard>& shards) {
  const auto own = std::ranges::find(shards, &node, &Shard::master);
  const bool master = own != shards.end() || shards.empty();
  std::string line = FormatId(node.id) + ' ' + node.host + ':' + std::to_string(node.port) + '@' +
                     node.cluster_port + ' ';
  if (node.myself) line += "myself,";
  line += master ? "master" : "slave";
  if (!node.connected) line += ",fail?";
  if (node.has_failed) line += ",fail";
  if (node.state == NodeState::kJoining) line += ",handshake";
  if (node.state == NodeState::kLeaving) line += ",noaddr";
  line += ' ' + (master ? "-" : FormatId(shards.front().master->id)) + " 0 0 0 ";
  line += node.connected ? "connected" : "disconnected";
  if (own == shards.end()) return line;
  for (const SlotRange& range : own->slots) {
    line += ' ' + std::to_string(range.first);
    if (range.last != range.first) line += '-' + std::to_string(range.last);
  }
  return line;
}

void ClusterNodes(SessionContext& ctx) {
  if (!MayTellNodes(ctx, /*by_slots=*/false)) return;
  const std::vector<ToldNode> nodes = ListedNodes(ctx);
  const std::vector<Shard> shards = cluster::ShardsOf(ctx.core, nodes);
  std::string text;
  for (const ToldNode& node : nodes) text += NodeLine(node, shards) + '\n';
  ctx.reply.Verbatim("txt", text);
}

// CLUSTER REPLICAS id
void ClusterReplicas(SessionContext& ctx) {
  raft::NodeId wanted;
  if (!cluster::ParseId(ctx.args[2], &wanted)) return ctx.Error(kBadId);
  const std::vector<ToldNode> nodes = ListedNodes(ctx);
  const auto found = std::ranges::find(nodes, wanted, &ToldNode::id);
  if (found == nodes.end()) return ctx.Error(std::string(kUnknownNode) + FormatId(wanted));
  const std::vector<Shard> shards = cluster::ShardsOf(ctx.core, nodes);
  const auto shard = std::ranges::find(shards, &*found, &Shard::master);
  if (shard == shards.end()) return ctx.reply.Array(0);
  ctx.reply.Array(shard->replicas.size());
  for (const ToldNode* node : shard->replicas) ctx.reply.Bulk(NodeLine(*node, shards));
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
        "Lists the ranges of slots, each with its master and replicas", "O(N) for N nodes")
        .Tips("nondeterministic_output"),
    Row("cluster|shards", ClusterShards, 2, kLoading | kStale, "7.0.0", "",
        "Lists the masters, each with its slots and replicas", "O(N) for N nodes")
        .Tips("nondeterministic_output"),
    Row("cluster|nodes", ClusterNodes, 2, kLoading | kStale, "3.0.0", "",
        "Describes each node, as this one sees it", "O(N) for N nodes")
        .Tips("nondeterministic_output"),
    Row("cluster|replicas", ClusterReplicas, 3, kAdmin | kStale, "5.0.0", "node-id",
        "Describes the nodes that clients are told are a master's replicas", "O(N) for N nodes")
        .Tips("nondeterministic_output"),
    Row("cluster|myshardid", ClusterMyshardid, 2, kLoading | kStale, "7.2.0", "",
        "Tells the shard's id, which is the same at all nodes", "O(1)")
        .Tips("nondeterministic_output"),
    Row("cluster|links", ClusterLinks, 2, kStale, "7.0.0", "",
        "Describes the connections between this node and the others", "O(N) for N nodes")
        .Tips("nondeterministic_output"),
    Row("asking", Asking, 1, kFast, "3.0.0", "",
        "Does nothing, since Holdfast never redirects with ASK", "O(1)")
        .Acl(kAclConnection)
        .Traits(kKeepsToItself),
};

}  // namespace

Rows ClusterSlotRows() { return kClusterSlotRows; }

}  // namespace holdfast::commands
