// CLUSTER: where partitions live (cluster/plans.h), and what nodes without a copy ask of leaders.
#include <string>

#include "admin/meta_handlers.h"
#include "admin/server_handlers.h"
#include "admin/services.h"
#include "base/fields.h"
#include "base/numbers.h"
#include "cluster/cluster.h"
#include "request/errors.h"

namespace holdfast::commands {
namespace {

void ReplyIds(resp::Writer& reply, const std::vector<raft::NodeId>& ids) {
  reply.Array(ids.size());
  for (const raft::NodeId id : ids) reply.Bulk(cluster::FormatId(id));
}

}  // namespace

// CLUSTER SETPLACE milliseconds name value […]
void ClusterSetplace(engine::ExecContext& ctx) {
  uint64_t ms;
  if (ctx.args.size() % 2 == 0 || !ParseUint64(ctx.args[2], &ms) || ms > INT32_MAX) {
    return ctx.Error(engine::kSyntaxError);
  }
  cluster::Plans scratch;
  for (size_t i = 3; i < ctx.args.size(); i += 2) {
    if (!cluster::IsPlaceKey(ctx.args[i]) || !scratch.Take(ctx.args[i], ctx.args[i + 1]).ok()) {
      return ctx.Error("ERR Invalid record of the cluster's plans");
    }
  }
  const engine::Expiry expiry = ms == 0
                                    ? engine::Expiry::Clear()
                                    : engine::Expiry::At(ctx.now_ms() + static_cast<int64_t>(ms));
  for (size_t i = 3; i < ctx.args.size(); i += 2) {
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
  engine::LentCore* const core = ctx.partition().host()->core();
  std::string bytes;
  AppendFields(&bytes,
               core->changed_keys().Since(ctx.partition(), index, core->clock().MonotonicMs()));
  ctx.reply.Bulk(bytes);
}

// CLUSTER PARTITIONS
void ClusterPartitions(engine::SessionContext& ctx) {
  const engine::Engine& engine = ctx.core.engine();
  const cluster::Cluster* const all = ServicesOf(engine).cluster;
  if (all == nullptr) return ctx.Error(engine::kNoCluster);
  const cluster::View& view = all->view(ctx.core);
  ctx.reply.Array(engine.map().partitions().size());
  for (const engine::SlotMap::Row& row : engine.map().partitions()) {
    const cluster::PartitionRecord& record = view.RecordOf(row.id);
    const raft::NodeId leader = row.standing->leader();
    const std::vector<raft::NodeId> planned = view.plans.Of(row.id).voters;
    ctx.reply.Map(7);
    ctx.reply.Bulk("id");
    ctx.reply.Integer(row.id);
    ctx.reply.Bulk("slots");
    ctx.reply.Array(2);
    ctx.reply.Integer(row.slots.first);
    ctx.reply.Integer(row.slots.last);
    ctx.reply.Bulk("leader");
    leader == raft::kNoNode ? ctx.reply.Null() : ctx.reply.Bulk(cluster::FormatId(leader));
    ctx.reply.Bulk("voters");
    ReplyIds(ctx.reply, record.voters);
    ctx.reply.Bulk("learners");
    ReplyIds(ctx.reply, record.learners);
    ctx.reply.Bulk("planned");
    ReplyIds(ctx.reply, planned.empty() ? record.voters : planned);
    ctx.reply.Bulk("bytes");
    view.plans.has_places() ? ctx.reply.Integer(static_cast<int64_t>(view.plans.BytesOf(row.id)))
                            : ctx.reply.Null();
  }
}

}  // namespace holdfast::commands
