// SENTINEL: the commands by which clients with a Sentinel configuration find a node. There is one
// master, under the name that the option sentinel-master-name has.
#include "cluster/sentinel.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "admin/rows.h"
#include "admin/services.h"
#include "base/check.h"
#include "cluster/cluster.h"
#include "cluster/topology.h"
#include "dispatch/session_context.h"
#include "engine/engine.h"

namespace holdfast::commands {
namespace {

using cluster::FormatId;
using cluster::ToldNode;
using engine::SessionContext;

constexpr std::string_view kNoSuchMaster = "ERR No such master with that name";

std::vector<ToldNode> NearNodes(SessionContext& ctx) {
  std::vector<ToldNode> nodes = cluster::TellNodes(ServicesOf(ctx.core).cluster, ctx.client);
  std::erase_if(nodes, [](const ToldNode& node) { return node.is_distant; });
  return nodes;
}

// What one request sees of the nodes.
struct Watched {
  explicit Watched(SessionContext& ctx)
      : nodes(NearNodes(ctx)), master(cluster::MasterOf(ctx.core, nodes)) {}
  Watched(const Watched&) = delete;
  Watched& operator=(const Watched&) = delete;

  // Nodes that can vote for a leader.
  size_t usable() const {
    return static_cast<size_t>(std::count_if(nodes.begin(), nodes.end(),
                                             [](const ToldNode& node) { return node.serves(); }));
  }
  size_t majority() const { return nodes.size() / 2 + 1; }

  const std::vector<ToldNode> nodes;
  const ToldNode* const master;  // null: none can be told
};

bool IsMasterName(SessionContext& ctx, std::string_view name) {
  return name == ctx.core.config().sentinel_master_name;
}

// Writes names and values in turn, and the map's head at last.
class Fields {
 public:
  explicit Fields(resp::Writer* reply) : reply_(*reply), mark_(reply->Mark()) {}
  ~Fields() { reply_.MapAt(mark_, count_); }
  Fields(const Fields&) = delete;
  Fields& operator=(const Fields&) = delete;

  void Add(std::string_view name, std::string_view value) {
    reply_.Bulk(name);
    reply_.Bulk(value);
    ++count_;
  }
  void Add(std::string_view name, uint64_t value) { Add(name, std::to_string(value)); }

 private:
  resp::Writer& reply_;
  const size_t mark_;
  size_t count_ = 0;
};

// What masters, replicas and Sentinels have in common, in Redis's order. The links between nodes
// aren't those of a Sentinel: of these there is nothing to report but whether they are up.
void AddCommon(SessionContext& ctx, Fields* fields, std::string_view name, const ToldNode& node,
               std::string_view role) {
  fields->Add("name", name);
  fields->Add("ip", node.host);
  fields->Add("port", node.port);
  fields->Add("runid", FormatId(node.id));
  fields->Add("flags",
              node.connected ? std::string(role) : "s_down," + std::string(role) + ",disconnected");
  fields->Add("link-pending-commands", 0);
  fields->Add("link-refcount", node.connected ? 1 : 0);
  fields->Add("last-ping-sent", 0);
  fields->Add("last-ok-ping-reply", 0);
  fields->Add("last-ping-reply", 0);
  fields->Add("down-after-milliseconds",
              static_cast<uint64_t>(ctx.core.config().election_timeout_ms));
}

void ReplyMaster(SessionContext& ctx, const Watched& watched) {
  Fields fields(&ctx.reply);
  AddCommon(ctx, &fields, ctx.core.config().sentinel_master_name, *watched.master, "master");
  fields.Add("info-refresh", 0);
  fields.Add("role-reported", "master");
  fields.Add("role-reported-time", 0);
  fields.Add("config-epoch", 0);
  fields.Add("num-slaves", watched.nodes.size() - 1);
  fields.Add("num-other-sentinels", watched.nodes.size() - 1);
  fields.Add("quorum", watched.majority());
  fields.Add("failover-timeout", static_cast<uint64_t>(ctx.core.config().cluster_retry_timeout_ms));
  fields.Add("parallel-syncs", 1);
}

void ReplyReplica(SessionContext& ctx, const ToldNode& node, const ToldNode& master) {
  Fields fields(&ctx.reply);
  AddCommon(ctx, &fields, node.host + ':' + std::to_string(node.port), node, "slave");
  fields.Add("info-refresh", 0);
  fields.Add("role-reported", "slave");
  fields.Add("role-reported-time", 0);
  fields.Add("master-link-down-time", 0);
  fields.Add("master-link-status", node.connected ? "ok" : "err");
  fields.Add("master-host", master.host);
  fields.Add("master-port", master.port);
  fields.Add("slave-priority", 100);
  fields.Add("slave-repl-offset", 0);
  fields.Add("replica-announced", 1);
}

void ReplySentinel(SessionContext& ctx, const ToldNode& node) {
  Fields fields(&ctx.reply);
  AddCommon(ctx, &fields, FormatId(node.id), node, "sentinel");
  fields.Add("last-hello-message", 0);
  fields.Add("voted-leader", "?");
  fields.Add("voted-leader-epoch", 0);
}

// Not for SENTINEL MASTERS, which ordinary connections of StackExchange.Redis send as well.
void NoteSentinelClient(SessionContext& ctx) {
  cluster::Cluster* const cluster = ServicesOf(ctx.core).cluster;
  if (cluster != nullptr && IsMasterName(ctx, ctx.args[2])) cluster->seat_keeper().NoteAsked();
}

void SentinelGetMasterAddrByName(SessionContext& ctx) {
  NoteSentinelClient(ctx);
  const Watched watched(ctx);
  if (!IsMasterName(ctx, ctx.args[2]) || watched.master == nullptr) return ctx.reply.NullArray();
  ctx.reply.Array(2);
  ctx.reply.Bulk(watched.master->host);
  ctx.reply.Bulk(std::to_string(watched.master->port));
}

void SentinelMaster(SessionContext& ctx) {
  NoteSentinelClient(ctx);
  const Watched watched(ctx);
  if (!IsMasterName(ctx, ctx.args[2]) || watched.master == nullptr) return ctx.Error(kNoSuchMaster);
  ReplyMaster(ctx, watched);
}

void SentinelMasters(SessionContext& ctx) {
  ctx.client.asked_masters = true;
  const Watched watched(ctx);
  ctx.reply.Array(watched.master == nullptr ? 0 : 1);
  if (watched.master != nullptr) ReplyMaster(ctx, watched);
}

void SentinelReplicas(SessionContext& ctx) {
  const Watched watched(ctx);
  if (!IsMasterName(ctx, ctx.args[2]) || watched.master == nullptr) return ctx.Error(kNoSuchMaster);
  ctx.reply.Array(watched.nodes.size() - 1);
  for (const ToldNode& node : watched.nodes) {
    if (&node != watched.master) ReplyReplica(ctx, node, *watched.master);
  }
}

// The other nodes.
void SentinelSentinels(SessionContext& ctx) {
  if (!IsMasterName(ctx, ctx.args[2])) return ctx.Error(kNoSuchMaster);
  const std::vector<ToldNode> nodes = cluster::TellNodes(ServicesOf(ctx.core).cluster, ctx.client);
  const auto others =
      std::count_if(nodes.begin(), nodes.end(), [](const ToldNode& node) { return !node.myself; });
  ctx.reply.Array(static_cast<size_t>(others));
  for (const ToldNode& node : nodes) {
    if (!node.myself) ReplySentinel(ctx, node);
  }
}

// Whether a majority can elect a leader, as far as this node knows.
void SentinelCkquorum(SessionContext& ctx) {
  if (!IsMasterName(ctx, ctx.args[2])) return ctx.Error(kNoSuchMaster);
  const Watched watched(ctx);
  const std::string usable = std::to_string(watched.usable()) + " usable Sentinels. ";
  if (watched.usable() >= watched.majority()) {
    return ctx.reply.Simple("OK " + usable + "Quorum and failover authorization can be reached");
  }
  ctx.Error("NOQUORUM " + usable +
            "Not enough available Sentinels to reach the specified quorum for this master. Not "
            "enough available Sentinels to reach the majority and authorize a failover");
}

constexpr std::string_view kSentinelHelp[] = {
    "CKQUORUM <master-name>",
    "    Say whether enough nodes are there to elect a leader.",
    "GET-MASTER-ADDR-BY-NAME <master-name>",
    "    Tell the address of the node that stands for the master.",
    "MASTER <master-name>",
    "    Describe that node.",
    "MASTERS",
    "    As MASTER, in a list of one.",
    "MYID",
    "    Tell this node's id.",
    "REPLICAS <master-name>",
    "    Describe the nodes that follow the master.",
    "SENTINELS <master-name>",
    "    Describe the other nodes, each of which answers as a Sentinel.",
};

constexpr Row kSentinelRows[] = {
    Container("sentinel", "2.8.4", "Answers clients that are configured for Sentinel",
              kSentinelHelp)
        .Flags(kAdmin)
        .Traits(kSilentWhenRemoved),
    HelpRow("sentinel|help", "6.2.0"),
    Row("sentinel|get-master-addr-by-name", SentinelGetMasterAddrByName, 3, kAdmin, "2.8.4",
        "master-name", "Tells the address of the node that stands for the master",
        "O(N) for N nodes"),
    Row("sentinel|master", SentinelMaster, 3, kAdmin, "2.8.4", "master-name",
        "Describes the node that stands for the master", "O(N) for N nodes"),
    Row("sentinel|masters", SentinelMasters, 2, kAdmin, "2.8.4", "",
        "Does SENTINEL MASTER, as a list of one", "O(N) for N nodes"),
    Row("sentinel|replicas", SentinelReplicas, 3, kAdmin, "5.0.0", "master-name",
        "Describes the nodes that follow the master", "O(N) for N nodes"),
    Row("sentinel|slaves", SentinelReplicas, 3, kAdmin, "2.8.0", "master-name",
        "The older name of SENTINEL REPLICAS", "O(N) for N nodes"),
    Row("sentinel|sentinels", SentinelSentinels, 3, kAdmin, "2.8.4", "master-name",
        "Describes the other nodes, each of which answers as a Sentinel", "O(N) for N nodes"),
    Row("sentinel|ckquorum", SentinelCkquorum, 3, kAdmin, "2.8.4", "master-name",
        "Says whether enough nodes are there to elect a leader", "O(N) for N nodes"),
};

}  // namespace

Rows SentinelRows() { return kSentinelRows; }

}  // namespace holdfast::commands
