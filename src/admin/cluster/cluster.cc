// CLUSTER. Subcommands that change the cluster's records run on the meta partition, whichever node
// leads it. Those that only show them are answered from this core's view.
#include <algorithm>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "access/acl_rules.h"
#include "admin/cluster/cluster_users.h"
#include "admin/cluster/node_errors.h"
#include "admin/cluster/node_removal.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "base/check.h"
#include "base/hash.h"
#include "base/numbers.h"
#include "base/protocol.h"
#include "cluster/cluster.h"
#include "cluster/meta/users.h"
#include "cluster/standby/roles.h"
#include "cluster/topology.h"
#include "config/redact.h"
#include "dispatch/session_context.h"
#include "engine/engine.h"

namespace holdfast::commands {
namespace {

using cluster::FormatId;
using cluster::NodeRecord;
using cluster::NodeState;
using cluster::PartitionRecord;
using cluster::ToldNode;
using engine::ExecContext;
using engine::Expiry;
using engine::Key;
using engine::SessionContext;

constexpr std::string_view kBadPartition = "ERR Invalid partition number";

[[nodiscard]] bool ParseNode(ExecContext& ctx, size_t i, raft::NodeId* id) {
  if (cluster::ParseId(ctx.args[i], id)) return true;
  ctx.Error(kBadId);
  return false;
}

// `name` is NodeKey(id), and must outlive the result.
Key FindNode(ExecContext& ctx, const std::string& name, NodeRecord* record) {
  Key key = ctx.FindForWriteIn(0, name);
  if (key) CHECK(cluster::DecodeNode(key.object->value(), record).ok());
  return key;
}

// As FindNode, for a node that has to be there; false, with the error replied, when it isn't.
[[nodiscard]] bool FindKnownNode(ExecContext& ctx, const std::string& name, Key* key,
                                 NodeRecord* record) {
  *key = FindNode(ctx, name, record);
  if (!*key) ctx.Error(std::string(kUnknownNode) + std::string(ctx.args[2]));
  return static_cast<bool>(*key);
}

// 0: there is no record.
uint16_t StoredVersion(ExecContext& ctx) {
  uint16_t version = 0;
  const Key key = ctx.FindForWriteIn(0, cluster::kVersionKey);
  if (key) CHECK(cluster::DecodeVersion(key.object->value(), &version).ok());
  return version;
}

void PutNode(ExecContext& ctx, Key* key, const NodeRecord& record) {
  ctx.Put(key, data::ObjectType::kString, cluster::EncodeNode(record), Expiry::Clear());
}

// "10.0.0.1:16379 " would break the record's form.
bool IsPlain(std::string_view address) {
  return address.find_first_of(" \r\n\t") == std::string_view::npos && address.size() <= 256;
}

// ---- On the meta partition

// CLUSTER ADDNODE id cluster-address [client-address [tls-port [etcd-url]]]
void ClusterAddnode(ExecContext& ctx) {
  raft::NodeId id;
  if (!ParseNode(ctx, 2, &id)) return;
  if (ctx.args.size() > 7) return ctx.ErrorArity();
  NodeRecord wanted;
  if (ctx.args.size() > 6) {
    wanted.etcd_url = ctx.args[6];
    if (!IsPlain(wanted.etcd_url)) return ctx.Error("ERR Invalid URL for etcd");
  }
  wanted.cluster_address = ctx.args[3];
  if (ctx.args.size() > 4) wanted.client_address = ctx.args[4];
  if (!IsPlain(wanted.cluster_address) || !IsPlain(wanted.client_address) ||
      wanted.cluster_address.rfind(':') == std::string::npos) {
    return ctx.Error("ERR Invalid node address: an address or name with a port is expected");
  }
  if (ctx.args.size() > 5 && (ctx.args[5] != "0" || wanted.etcd_url.empty())) {
    uint64_t port;
    if (!ParseUint64(ctx.args[5], &port) || port == 0 || port > UINT16_MAX) {
      return ctx.Error("ERR Invalid port for TLS");
    }
    wanted.tls_port = static_cast<uint16_t>(port);
  }
  NodeRecord present;
  const std::string name = cluster::NodeKey(id);
  Key key = FindNode(ctx, name, &present);
  if (key) {
    if (!present.present()) {
      return ctx.Error("ERR Node " + FormatId(id) +
                       " was removed from this cluster; an id is used only once");
    }
    wanted.state = present.state;
  }
  if (!key || wanted != present) PutNode(ctx, &key, wanted);
  ctx.reply.Simple("OK");
}

// CLUSTER REMOVENODE id, on the meta partition.
void ApplyRemovenode(ExecContext& ctx) {
  raft::NodeId id;
  if (!ParseNode(ctx, 2, &id)) return;
  NodeRecord record;
  const std::string name = cluster::NodeKey(id);
  Key key;
  if (!FindKnownNode(ctx, name, &key, &record)) return;
  if (record.present()) {
    size_t members = 0;
    size_t others = 0;
    data::Keyspace& keyspace = ctx.partition().keyspace();
    cluster::ViewBuilder all;
    CHECK(all.Reset(keyspace).ok());
    for (const auto& [other, other_record] : all.view().nodes) {
      if (other == id || !other_record.present()) continue;
      ++others;
      members += other_record.state == NodeState::kMember ? 1 : 0;
    }
    if (others == 0) return ctx.Error("ERR The last member can't be removed");
    if (members == 0) return ctx.Error("TRYAGAIN The other nodes have not arrived yet");
    cluster::View without = all.view();
    without.nodes.erase(id);
    if (cluster::CountElectors(without) == 0 && cluster::CountElectors(all.view()) > 0) {
      return ctx.Error("ERR Only standbys would be left: change standby-zones first");
    }
    record.state = NodeState::kLeaving;
    PutNode(ctx, &key, record);
  }
  ctx.reply.Simple("OK");
}

// CLUSTER SETNODE id member|removed: the meta leader notes that a node has arrived or is gone.
void ClusterSetnode(ExecContext& ctx) {
  raft::NodeId id;
  if (!ParseNode(ctx, 2, &id)) return;
  NodeRecord record;
  const std::string name = cluster::NodeKey(id);
  Key key;
  if (!FindKnownNode(ctx, name, &key, &record)) return;
  const std::string_view state = ctx.args[3];
  if (EqualsIgnoreCase(state, "member") && record.state == NodeState::kJoining) {
    record.state = NodeState::kMember;
  } else if (EqualsIgnoreCase(state, "removed") && record.state == NodeState::kLeaving) {
    record.state = NodeState::kRemoved;
  } else {
    return ctx.Error("ERR A node that is " + std::string(cluster::NameOf(record.state)) +
                     " does not become " + std::string(state));
  }
  PutNode(ctx, &key, record);
  ctx.reply.Simple("OK");
}

// CLUSTER SETPARTITION number epoch voters learners [ready [term]]: a partition's leader reports
// its members, which learners have caught up, and its term.
void ClusterSetpartition(ExecContext& ctx) {
  uint64_t number;
  PartitionRecord wanted;
  if (ctx.args.size() > 8) return ctx.ErrorArity();
  if (!ParseUint64(ctx.args[2], &number) || number > UINT32_MAX) return ctx.Error(kBadPartition);
  if (!ParseUint64(ctx.args[3], &wanted.epoch) || !cluster::ParseIds(ctx.args[4], &wanted.voters) ||
      !cluster::ParseIds(ctx.args[5], &wanted.learners) || wanted.voters.empty() ||
      (ctx.args.size() > 6 && !cluster::ParseIds(ctx.args[6], &wanted.ready)) ||
      (ctx.args.size() > 7 && !ParseUint64(ctx.args[7], &wanted.term))) {
    return ctx.Error(engine::kSyntaxError);
  }
  const std::string name = cluster::PartitionKey(static_cast<uint32_t>(number));
  Key key = ctx.FindForWriteIn(0, name);
  if (key) {
    PartitionRecord present;
    CHECK(cluster::DecodePartition(key.object->value(), &present).ok());
    // Within one epoch the members are the same, and only more of them get ready, or the term
    // is added.
    const bool later = wanted.epoch > present.epoch ||
                       (wanted.epoch == present.epoch &&
                        (wanted.ready.size() > present.ready.size() || wanted.term > present.term));
    if (!later) return ctx.Error("ERR A later report is known");
  }
  ctx.Put(&key, data::ObjectType::kString, cluster::EncodePartition(wanted), Expiry::Clear());
  ctx.reply.Simple("OK");
}

// CLUSTER SETVERSION version: all nodes can read what this version writes.
void ClusterSetversion(ExecContext& ctx) {
  uint64_t wanted;
  if (!ParseUint64(ctx.args[2], &wanted) || wanted > kProtocolMax) {
    return ctx.Error("ERR Invalid version: a number up to " + std::to_string(kProtocolMax) +
                     " is expected");
  }
  const uint16_t present = StoredVersion(ctx);
  if (wanted < present) return ctx.Error("ERR The version of a cluster never goes back");
  if (wanted > present) {
    Key key = ctx.FindForWriteIn(0, cluster::kVersionKey);
    const std::string record = cluster::EncodeVersion(static_cast<uint16_t>(wanted));
    ctx.Put(&key, data::ObjectType::kString, record, Expiry::Clear());
  }
  ctx.reply.Simple("OK");
}

}  // namespace

// Whether requirepass can stand in for the record of the default user. If not, the error is
// replied.
[[nodiscard]] bool MayForgetPassword(ExecContext& ctx, const engine::CommandTable& commands) {
  const Key key = ctx.FindForWriteIn(0, cluster::kDefaultUserKey);
  if (!key) return true;
  // A file's line for that user wouldn't count again, and beside it there is seldom a requirepass.
  // An aclfile may have got one since the start.
  const Services& services = ServicesOf(*ctx.partition().host()->core());
  const bool only_file = services.cluster != nullptr && !ctx.config().aclfile.empty() &&
                         services.cluster->settings().own().requirepass.empty();
  if (only_file || (services.users != nullptr && services.users->own().contains("default"))) {
    ctx.Error(
        "ERR the default user comes from users or aclfile, not from requirepass: ACL LOAD or "
        "CONFIG SET requirepass gives it another password");
    return false;
  }
  Result<engine::AclUser> user =
      cluster::DecodeUser(commands, cluster::kDefaultUserKey, key.object->value());
  if (!user.ok()) {
    ctx.Error("ERR " + user.status().message());
    return false;
  }
  const std::vector<std::string_view> no_password = {"resetpass", "nopass"};
  engine::AclUser& rules = user.value();
  (void)engine::ApplyRules(commands, no_password, /*all_channels=*/false, &rules);
  const auto plain = engine::AclUser::Default(commands, {});
  if (rules.Describe(commands) != plain.Describe(commands)) {
    ctx.Error(
        "ERR the default user has rules of its own, which no configuration has: CONFIG SET "
        "requirepass gives it another password");
    return false;
  }
  return true;
}

// CLUSTER SETOPTION FORGET name […]
void ForgetOptions(ExecContext& ctx) {
  std::vector<std::string> records;
  for (const std::string_view name : ctx.args.subspan(3)) {
    const engine::Option* option = engine::FindOption(name);
    if (option == nullptr) return ctx.Error("ERR Unknown option of the cluster");
    if ((option->flags & engine::kFounding) != 0) {
      return ctx.Error("ERR " + std::string(option->name) +
                       " can't be each node's own: CONFIG SET changes it");
    }
    const bool is_password = option->name == "requirepass";
    const engine::CommandTable& commands = ctx.partition().host()->core()->engine().commands();
    if (is_password && !MayForgetPassword(ctx, commands)) return;
    records.push_back(is_password ? std::string(cluster::kDefaultUserKey)
                                  : cluster::SettingKey(option->name));
  }
  uint64_t revision = 0;
  for (const std::string& record : records) {
    if (record == cluster::kDefaultUserKey) {
      revision = std::max(revision, DeleteUser(ctx, "default"));
      continue;
    }
    Key key = ctx.FindForWriteIn(0, record);
    if (key) revision = std::max(revision, ctx.Delete(&key));
  }
  ctx.reply.Integer(static_cast<int64_t>(revision));
}

namespace {

// Whether the zones may get the roles that `changes` (by key) give them. If not, the error is
// replied.
[[nodiscard]] bool MayChangeRoles(ExecContext& ctx, const engine::Config& wanted,
                                  const std::map<std::string, const engine::Option*>& changes) {
  cluster::ViewBuilder all;
  CHECK(all.Reset(ctx.partition().keyspace()).ok());
  cluster::Roles roles = all.view().plans.roles;
  std::string_view name;
  for (const auto& [key, option] : changes) {
    if ((option->flags & engine::kFounding) == 0) continue;
    name = option->name;
    cluster::TakeRole(key, cluster::EncodeSetting(engine::GetOption(wanted, *option)), &roles);
  }
  if (name.empty()) return true;
  const raft::Group& group = ctx.partition().replica()->group();
  const auto reaches = [&group](raft::NodeId id) {
    return id == group.self() || group.StatusOf(id).value_or(raft::PeerStatus()).active;
  };
  const engine::SlotMap& map = ctx.partition().host()->core()->engine().map();
  const std::string why = cluster::WhyNotRoles(all.view(), map, roles, reaches);
  if (!why.empty()) ctx.Error(engine::ConfigSetFailed(name, why));
  return why.empty();
}

// CLUSTER SETOPTION name value […]. The reply is the revision of the change, or of the last one
// when nothing changes.
void ClusterSetoption(ExecContext& ctx) {
  if (EqualsIgnoreCase(ctx.args[2], cluster::kForget)) return ForgetOptions(ctx);
  if (ctx.args.size() % 2 != 0) return ctx.Error(engine::kSyntaxError);
  engine::Config scratch = ctx.config();
  std::map<std::string, const engine::Option*> changes;
  for (size_t i = 2; i < ctx.args.size(); i += 2) {
    const engine::Option* option = engine::FindOption(ctx.args[i]);
    if (option == nullptr || (option->flags & engine::kShared) == 0) {
      return ctx.Error("ERR Unknown option of the cluster");
    }
    std::string key_name = cluster::SettingKey(option->name);
    const Key key = ctx.FindForWriteIn(0, key_name);
    std::string_view present;
    // An option of several parts may be set in part, so its newest value is the base.
    if (changes.emplace(key_name, option).second && key &&
        cluster::DecodeSetting(key.object->value(), &present).ok()) {
      (void)engine::SetOption(&scratch, *option, present);
    }
    const Status status = engine::SetOption(&scratch, *option, ctx.args[i + 1]);
    if (!status.ok()) return ctx.Error(engine::ConfigSetFailed(option->name, status.message()));
  }
  if (!MayChangeRoles(ctx, scratch, changes)) return;
  uint64_t revision = 0;
  for (const auto& [key_name, option] : changes) {
    Key key = ctx.FindForWriteIn(0, key_name);
    const std::string record = cluster::EncodeSetting(engine::GetOption(scratch, *option));
    const uint64_t at = key && key.object->value() == record
                            ? key.object->revision()
                            : ctx.Put(&key, data::ObjectType::kString, record, Expiry::Clear());
    revision = std::max(revision, at);
  }
  ctx.reply.Integer(static_cast<int64_t>(revision));
}

// ---- On the partition

// CLUSTER TRANSFER partition id
void ClusterTransfer(ExecContext& ctx) {
  raft::NodeId id;
  if (!ParseNode(ctx, 3, &id)) return;
  // The reply doesn't wait for a read round, since leadership may be gone before it is over.
  ctx.TellsNoState();
  if (id == ctx.partition().replica()->group().self()) return ctx.reply.Simple("OK");
  // This command runs on its partition's own thread, never under a core lock.
  engine::CoreState& state = *ctx.partition().host()->core();
  const engine::Core& core = state.engine().core(state.number());
  const cluster::Cluster* const all = ServicesOf(core).cluster;
  if (all != nullptr) {
    if (all->IsEnding(core, id))
      return ctx.Error("ERR Node " + FormatId(id) + " can't lead: it is stopping");
    const cluster::Plans& plans = all->view(core).plans;
    if (!plans.MayLead(id) && plans.MayLead(core.engine().identity().node_id)) {
      return ctx.Error("ERR Node " + FormatId(id) + " isn't to lead: its zone is among " +
                       (plans.IsStandby(id) ? "standby-zones" : "no-leader-zones"));
    }
  }
  // An attempt stops the partition's writes for an election timeout, and a request over several
  // partitions asks again and again (Cluster::ColocateLeaders).
  const auto status = ctx.partition().replica()->group().StatusOf(id);
  if (status.has_value() && (!status->active || status->stalls)) {
    return ctx.Error("ERR Node " + FormatId(id) + " can't lead now: it doesn't answer the leader");
  }
  if (status.has_value() && status->snapshot) {
    return ctx.Error("ERR Node " + FormatId(id) +
                     " lacks too much of the log, or is being repaired");
  }
  // A node asks for requests that need one leader, and these can't wait for a build.
  const bool is_by_node = ctx.caller.address.empty();
  if (!is_by_node && status.has_value() && all != nullptr &&
      all->LacksIndexes(core, ctx.partition(), id)) {
    return ctx.Error("TRYAGAIN Node " + FormatId(id) + " is still building its search indexes");
  }
  switch (ctx.partition().handover().Transfer(id, {})) {
    case raft::Refusal::kNone:
      return ctx.reply.Simple("OK");
    case raft::Refusal::kTransferring:
      return ctx.Error("ERR Leadership is on its way to another node already");
    case raft::Refusal::kInvalid:
      return ctx.Error(
          "ERR Node " + FormatId(id) +
          " can't lead this partition: it isn't among its voters, see CLUSTER PARTITIONS");
    default:
      return ctx.Error("ERR Node " + FormatId(id) + " can't lead this partition");
  }
}

// ---- On any node

void ClusterMyid(SessionContext& ctx) {
  ctx.reply.Bulk(FormatId(ctx.core.engine().identity().node_id));
}

void ClusterKeyslot(SessionContext& ctx) { ctx.reply.Integer(KeySlot(ctx.args[2])); }

void ClusterInfoCommand(SessionContext& ctx) {
  const engine::Engine& engine = ctx.core.engine();
  const std::vector<ToldNode> nodes = cluster::TellNodes(ServicesOf(ctx.core).cluster, ctx.client);
  size_t led = 0;
  size_t leaders = 0;
  for (const ToldNode& node : nodes) {
    if (ctx.core.redirect_after_removal) break;  // what it knows is out of date
    leaders += node.led.empty() ? 0 : 1;
    for (const SlotRange& range : node.led) led += range.last - range.first + 1u;
  }
  uint64_t epoch = 0;
  if (ServicesOf(engine).cluster != nullptr) {
    for (const auto& [number, record] : ServicesOf(engine).cluster->view(ctx.core).partitions) {
      epoch = std::max(epoch, record.epoch);
    }
  }
  std::string text;
  const auto line = [&text](std::string_view name, const std::string& value) {
    text.append(name).append(":").append(value).append("\r\n");
  };
  line("cluster_state", led == kSlots ? "ok" : "fail");
  line("cluster_slots_assigned", std::to_string(kSlots));
  line("cluster_slots_ok", std::to_string(led));
  line("cluster_slots_pfail", "0");
  line("cluster_slots_fail", std::to_string(kSlots - led));
  line("cluster_known_nodes", std::to_string(nodes.size()));
  line("cluster_size", std::to_string(leaders));
  line("cluster_current_epoch", std::to_string(epoch));
  line("cluster_my_epoch", std::to_string(epoch));
  line("cluster_enabled", "1");
  line("cluster_id", FormatId(engine.identity().cluster_id));
  line("cluster_partitions", std::to_string(engine.map().partitions().size()));
  line("cluster_rebalancing", ServicesOf(engine).IsRebalancing(ctx.core) ? "1" : "0");
  ctx.reply.Verbatim("txt", text);
}

constexpr std::string_view kClusterHelp[] = {
    "ADDNODE <node-id> <cluster-address> [<client-address> [<tls-port>]]",
    "    Admit a node to the cluster.",
    "CHECK [<partition> | META]",
    "    Read the stored copies of one partition, or of all, and compare their digests.",
    "COUNTKEYSINSLOT <slot>",
    "    Count this database's keys in the slot.",
    "GETKEYSINSLOT <slot> <count>",
    "    List at most <count> of this database's keys in the slot.",
    "INFO",
    "    Sum up the cluster's health and size.",
    "KEYSLOT <key>",
    "    Compute which slot the key belongs to.",
    "LINKS",
    "    Describe the connections between this node and the others.",
    "MAYSTOP",
    "    Answer OK if every group would keep its majority without this node.",
    "MERGE <partition>",
    "    Give the partition the slots and keys of the next one.",
    "MOVE <partition> [<from-node-id> <to-node-id>]",
    "    Move a copy of the partition to another node; without nodes, the partition to another "
    "core.",
    "MYID",
    "    Tell this node's id.",
    "MYSHARDID",
    "    Tell the shard's id, which is the same at all nodes.",
    "NODES",
    "    Describe each node as this one sees it, in a line with these columns:",
    "    id, ip:port@cluster-port, flags, leader, ping, pong, epoch, link, slots.",
    "PARTITIONS",
    "    Describe each partition: slots, nodes, size, load and hottest key.",
    "READY [ALL]",
    "    Answer OK when this node has caught up, and reaches the leader of each partition",
    "    that has one. With ALL, each has to have one. Needs no login.",
    "REMOVENODE <node-id>",
    "    Move the node's leaderships and copies to the others, and reply when it has left for "
    "good.",
    "REPAIR <partition> | META <node-id>",
    "    Restart this node, which is <node-id>, and replace its copy with the leader's.",
    "REPLICAS <node-id>",
    "    Describe the nodes that clients are told are this master's replicas.",
    "SHARDS",
    "    List the masters, each with its slots and replicas. A node that leads is a master.",
    "SLOTS",
    "    List the ranges of slots: start, end, the master and its replicas, each with address,",
    "    port and id.",
    "SPLIT <partition> [<slot>]",
    "    Make a new partition of <slot> (default: the middle one) and those after it.",
    "STATS",
    "    Report each node's version, load, memory, lag and last backup.",
    "TRANSFER <partition> <node-id>",
    "    Have <node-id> lead the partition.",
    "WAIT <partition> <copies> <timeout> [<index>]",
    "    Wait until <copies> other nodes hold the partition's log up to <index> (default: what it",
    "    holds now) on disk, at most <timeout> milliseconds (0: forever). Return how many do, and",
    "    the index.",
};

constexpr Row kClusterRows[] = {
    Container("cluster", "3.0.0", "Shows and changes nodes and partitions", kClusterHelp)
        .Traits(kAboutCluster),
    HelpRow("cluster|help", "5.0.0"),
    Row("cluster|addnode", ClusterAddnode, -4, kWrite | kAdmin | kNoscript | kNoMulti | kAudited,
        "0.1.0", "node-id cluster-address [client-address [tls-port [etcd-url]]]",
        "Admits a node to the cluster; a node that joins sends this", "O(1)")
        .RunsOn(Route::kMeta)
        .Traits(kChangesMembers),
    Row("cluster|removenode", ClusterRemovenode, 3,
        kWrite | kAdmin | kNoscript | kNoMulti | kAudited, "0.1.0", "node-id",
        "Moves a node's leaderships and copies to the others, and replies when it has left for "
        "good",
        "O(N) for N nodes")
        .OnMeta(ApplyRemovenode)
        .Traits(kChangesMembers),
    Row("cluster|setnode", ClusterSetnode, 4, kWrite | kAdmin | kNoscript | kNoMulti | kAudited,
        "0.1.0", "node-id <MEMBER | REMOVED>",
        "Notes that a node has arrived or is gone; nodes send this", "O(1)")
        .RunsOn(Route::kMeta),
    Row("cluster|setpartition", ClusterSetpartition, -6,
        kWrite | kAdmin | kNoscript | kNoMulti | kAudited, "0.1.0",
        "partition epoch voters learners [ready [term]]",
        "Notes the members of a partition's group; its leader sends this", "O(N) for N members")
        .RunsOn(Route::kMeta),
    Row("cluster|setversion", ClusterSetversion, 3,
        kWrite | kAdmin | kNoscript | kNoMulti | kInternal, "0.2.0", "version",
        "Notes which protocol all nodes can read; nodes send this", "O(1)")
        .RunsOn(Route::kMeta),
    Row("cluster|setoption", ClusterSetoption, -4,
        kWrite | kAdmin | kNoscript | kNoMulti | kInternal, "0.1.0",
        "parameter value [parameter value ...]",
        "Sets options of the whole cluster; CONFIG SET sends this", "O(N) for N options")
        .RunsOn(Route::kMeta)
        .Secrets(engine::IsValueOfSecretOption),
    Row("cluster|transfer", ClusterTransfer, 4,
        kAdmin | kNoscript | kNoMulti | kAllowBusy | kAudited, "0.1.0", "partition node-id",
        "Has another node lead a partition", "O(1)")
        .RunsOn(Route::kPartition)
        .Traits(kMovesLeader),
    Row("cluster|myid", ClusterMyid, 2, kLoading | kStale, "3.0.0", "", "Tells this node's id",
        "O(1)"),
    Row("sentinel|myid", ClusterMyid, 2, kAdmin, "6.2.0", "", "Tells this node's id", "O(1)"),
    Row("cluster|keyslot", ClusterKeyslot, 3, kLoading | kStale, "3.0.0", "key",
        "Computes which slot a key belongs to", "O(N) for N bytes"),
    Row("cluster|info", ClusterInfoCommand, 2, kLoading | kStale, "3.0.0", "",
        "Sums up the cluster's health and size", "O(N) for N partitions")
        .Tips("nondeterministic_output"),
};

}  // namespace

Rows ClusterRows() { return kClusterRows; }

}  // namespace holdfast::commands
