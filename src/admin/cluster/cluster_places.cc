// CLUSTER: where partitions live (cluster/placement/plans.h), and what nodes without a copy ask of
// leaders.
#include <map>
#include <string>

#include "admin/deferred.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "base/fields.h"
#include "base/numbers.h"
#include "cluster/cluster.h"
#include "cluster/split/shape_policy.h"
#include "request/errors.h"

namespace holdfast::commands {
namespace {

void ReplyIds(resp::Writer& reply, const std::vector<raft::NodeId>& ids) {
  reply.Array(ids.size());
  for (const raft::NodeId id : ids) reply.Bulk(cluster::FormatId(id));
}

struct CopyHere {
  uint64_t keys = 0;
  uint64_t bytes = 0;
  engine::Heat heat;
};
using CopiesHere = std::map<uint32_t, CopyHere>;  // by id

CopiesHere FindCopies(engine::Core& core) {
  CopiesHere copies;
  for (const auto& partition : core.partitions()) {
    if (!partition->has_copy()) continue;
    CopyHere& copy = copies[partition->id()];
    copy = {0, cluster::BytesOf(*partition), partition->sample().heat()};
    for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
      copy.keys += partition->keyspace().Logical(db)->table.size();
    }
  }
  return copies;
}

// Until a child's are known they are its parent's, which it begins with.
cluster::PartitionRecord MembersOf(const engine::Core& core, const engine::SlotMap::Row& row) {
  const cluster::Cluster* const all = ServicesOf(core).cluster;
  cluster::PartitionRecord record;
  if (all != nullptr) record = all->view(core).RecordOf(row.id);
  if (record.voters.empty() && row.standing->has_copy()) record.voters = row.standing->voters();
  if (!record.voters.empty()) return record;
  const engine::SlotMap::Row* parent = nullptr;
  for (const engine::SlotMap::Row& other : core.engine().map().all()) {
    const bool is_one = other.is_sealed && other.id < row.id && other.slots.Has(row.slots.first);
    if (is_one && (parent == nullptr || other.id > parent->id)) parent = &other;
  }
  return parent == nullptr ? record : MembersOf(core, *parent);
}

// `copy`: null when this node has none.
void ReplyPartition(resp::Writer& reply, const engine::Core& core, const engine::SlotMap::Row& row,
                    const CopyHere* copy, bool tells_keys) {
  const cluster::PartitionRecord record = MembersOf(core, row);
  cluster::Plan plan;
  uint64_t bytes = copy == nullptr ? 0 : copy->bytes;
  if (const cluster::Cluster* const all = ServicesOf(core).cluster) {
    const cluster::View& view = all->view(core);
    plan = view.plans.Of(row.id);
    if (copy == nullptr) bytes = view.plans.BytesOf(row.id);
  }
  const auto number = [&reply](std::string_view name, bool is_known, uint64_t value) {
    reply.Bulk(name);
    is_known ? reply.Integer(static_cast<int64_t>(value)) : reply.Null();
  };
  const raft::NodeId leader = row.standing->leader();
  reply.Map(15);
  number("id", true, row.number);
  reply.Bulk("slots");
  reply.Array(2);
  reply.Integer(row.slots.first);
  reply.Integer(row.slots.last);
  reply.Bulk("leader");
  leader == raft::kNoNode ? reply.Null() : reply.Bulk(cluster::FormatId(leader));
  reply.Bulk("voters");
  ReplyIds(reply, record.voters);
  reply.Bulk("learners");
  ReplyIds(reply, record.learners);
  reply.Bulk("planned");
  ReplyIds(reply, plan.voters.empty() ? record.voters : plan.voters);
  number("bytes", true, bytes);
  const CopyHere here = copy == nullptr ? CopyHere() : *copy;
  number("keys", copy != nullptr, here.keys);
  number("core", copy != nullptr, row.core);
  const bool leads = row.standing->leads();
  number("load", leads, (row.standing->load.load() + 5000) / 10'000);
  const bool has_slot = leads && here.heat.of_hot_slot > 0;
  number("hot-slot", has_slot, here.heat.hot_slot);
  number("hot-slot-percent", has_slot, here.heat.of_hot_slot);
  const bool has_key = leads && here.heat.of_hot_key > 0;
  reply.Bulk("hot-key");
  has_key&& tells_keys ? reply.Bulk(here.heat.hot_key) : reply.Null();
  number("hot-key-percent", has_key, here.heat.of_hot_key);
  reply.Bulk("standbys");
  ReplyIds(reply, plan.standbys);
}

// CLUSTER SETPLACE milliseconds name value […]
// Answers the entry that has the deletions; 0: nothing was evicted.
void ClusterEvict(engine::ExecContext& ctx) {
  uint64_t bytes;
  uint64_t followers_limit;
  if (!ParseUint64(ctx.args[3], &bytes) || bytes > INT64_MAX ||
      !ParseUint64(ctx.args[4], &followers_limit)) {
    return ctx.Error(engine::kNotInteger);
  }
  // A lower limit in one node's file is no reason to delete keys at the others.
  const uint64_t limit = ctx.config().maxmemory_bytes;
  const bool evicts = limit != 0 && followers_limit >= limit &&
                      ctx.partition().eviction().EvictForFollower(bytes) > 0;
  ctx.DependsOnAll();
  ctx.reply.Integer(evicts ? static_cast<int64_t>(ctx.partition().memory_end()) : 0);
}

void ClusterSetplace(engine::ExecContext& ctx) {
  uint64_t ms;
  if (ctx.args.size() % 2 == 0 || !ParseUint64(ctx.args[2], &ms) || ms > INT32_MAX) {
    return ctx.Error(engine::kSyntaxError);
  }
  cluster::Plans scratch;
  for (size_t i = 3; i < ctx.args.size(); i += 2) {
    const bool is_condition = ctx.args[i].starts_with(cluster::kIfPrefix);
    const std::string_view name = ctx.args[i].substr(is_condition ? cluster::kIfPrefix.size() : 0);
    if (!cluster::IsPlaceKey(name) || !scratch.Take(name, ctx.args[i + 1]).ok()) {
      return ctx.Error("ERR Invalid record of the cluster's plans");
    }
    if (!is_condition) continue;
    const engine::Key key = ctx.FindForWriteIn(0, name);
    if (key ? key.object->value() != ctx.args[i + 1] : !ctx.args[i + 1].empty()) {
      return ctx.Error("TRYAGAIN a record has changed meanwhile; nothing was written");
    }
  }
  const engine::Expiry expiry = ms == 0
                                    ? engine::Expiry::Clear()
                                    : engine::Expiry::At(ctx.now_ms() + static_cast<int64_t>(ms));
  for (size_t i = 3; i < ctx.args.size(); i += 2) {
    if (ctx.args[i].starts_with(cluster::kIfPrefix)) continue;
    engine::Key key = ctx.FindForWriteIn(0, ctx.args[i]);
    if (!ctx.args[i + 1].empty()) {
      ctx.Put(&key, data::ObjectType::kString, ctx.args[i + 1], expiry);
    } else if (key) {
      ctx.Delete(&key);
    }
  }
  ctx.reply.Ok();
}

// CLUSTER CHANGED partition index
void ClusterChanged(engine::ExecContext& ctx) {
  uint64_t index;
  if (!ParseUint64(ctx.args[3], &index)) return ctx.Error(engine::kNotInteger);
  if (ctx.partition().is_meta()) return ctx.Error("ERR Invalid partition number");
  engine::CoreState* const core = ctx.partition().host()->core();
  std::string bytes;
  AppendFields(&bytes,
               core->changed_keys().Since(ctx.partition(), index, core->clock().MonotonicMs()));
  ctx.reply.Bulk(bytes);
}

// CLUSTER PARTITIONS
void ClusterPartitions(engine::SessionContext& ctx) {
  // A key's name is for those who may read it.
  const engine::AclUserPtr& user = ctx.client.user;  // a script's client has none
  const bool tells_keys = ctx.client.unrestricted || (user != nullptr && user->has_all_rights());
  GatherReply<CopiesHere>(
      ctx, FindCopies,
      [&core = ctx.core, tells_keys](std::vector<CopiesHere>& of_cores, resp::Writer& reply) {
        CopiesHere all;
        for (CopiesHere& some : of_cores) all.merge(some);
        const auto rows = core.engine().map().partitions();
        reply.Array(rows.size());
        for (const engine::SlotMap::Row& row : rows) {
          const auto it = all.find(row.id);
          ReplyPartition(reply, core, row, it == all.end() ? nullptr : &it->second, tells_keys);
        }
      });
}

constexpr Row kClusterPlaceRows[] = {
    Row("cluster|evict", ClusterEvict, 5, kWrite | kAdmin | kNoscript | kNoMulti | kInternal,
        "0.4.0", "partition bytes maxmemory",
        "Evicts keys for a follower that is above maxmemory; nodes send this", "O(N) for N keys")
        .RunsOn(Route::kPartition),
    Row("cluster|setplace", ClusterSetplace, -5, kWrite | kAdmin | kNoscript | kNoMulti | kAudited,
        "0.3.0", "milliseconds name value [name value ...]",
        "Notes where partitions are to live; nodes send this", "O(N) for N records")
        .RunsOn(Route::kMeta),
    Row("cluster|changed", ClusterChanged, 4,
        kAdmin | kNoscript | kNoMulti | kInternal | kAllowBusy, "0.3.0", "partition index",
        "Lists the keys that a partition has changed; nodes without a copy ask this",
        "O(N) for N keys")
        .RunsOn(Route::kPartition),
    Row("cluster|partitions", ClusterPartitions, 2, kLoading | kStale, "0.3.0", "",
        "Describes each partition, with the nodes that have it", "O(N) for N partitions"),
};

}  // namespace

Rows ClusterPlaceRows() { return kClusterPlaceRows; }

}  // namespace holdfast::commands
