// CLUSTER: partitions are split, merged and moved (cluster/split/reshaper.h).
#include <optional>
#include <string>
#include <utility>

#include "admin/deferred.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "base/fields.h"
#include "base/numbers.h"
#include "cluster/split/reshaper.h"
#include "request/errors.h"

namespace holdfast::commands {
namespace {

using cluster::Reshaper;

[[nodiscard]] bool ParsePartitionNumber(engine::SessionContext& ctx, uint32_t* number) {
  uint64_t parsed = 0;
  const bool is_number = ParseUint64(ctx.args[2], &parsed) && parsed <= UINT32_MAX;
  if (!is_number) ctx.Error("ERR Invalid partition number");
  *number = static_cast<uint32_t>(parsed);
  return is_number;
}

// `tells_number`: else the reply is OK.
void AskReshaper(engine::SessionContext& ctx, bool tells_number,
                 absl::AnyInvocable<void(Reshaper&, Reshaper::Done)> ask) {
  engine::Core* const first = &ctx.core.engine().core(0);
  auto done = [first, tells_number, deferred = Deferred::Make(ctx)](const std::string& error,
                                                                    uint32_t number) {
    first->Post(deferred->home().number(), [deferred, tells_number, error, number] {
      if (!error.empty()) return deferred->FinishError(error);
      deferred->Finish(
          [&](resp::Writer& reply) { tells_number ? reply.Integer(number) : reply.Ok(); });
    });
  };
  ctx.core.Post(0, [first, ask = std::move(ask), done = std::move(done)]() mutable {
    ask(*ServicesOf(*first).reshaper, std::move(done));
  });
}

// As the meta group has it now.
engine::Shape ReadShape(engine::ExecContext& ctx) {
  const engine::Key key = ctx.FindForWriteIn(0, engine::kShapeKey);
  return engine::Shape::Decode(key ? key.object->value() : "", ctx.partition().id()).value();
}

void PutRecord(engine::ExecContext& ctx, std::string_view name, std::string_view value,
               engine::Expiry expiry = engine::Expiry::Clear()) {
  engine::Key key = ctx.FindForWriteIn(0, name);
  ctx.Put(&key, data::ObjectType::kString, value, expiry);
}

// The planner may know of the children already, but its plans give way to the latest move.
void HandOffPlan(engine::ExecContext& ctx, const cluster::Plans& plans,
                 const data::Repartition& repartition) {
  const auto moved_ms = [&plans](const data::Share& one) { return plans.MovedMs(one.id); };
  const uint32_t old = std::ranges::max(repartition.parents, {}, moved_ms).id;
  if (!plans.of_partitions.contains(old)) return;
  const std::string pin_name = cluster::PinKey(old);
  for (const data::Share& child : repartition.children) {
    const engine::Key pin = ctx.FindForWriteIn(0, pin_name);
    const bool was_moved = pin && plans.MovedMs(old) != 0;
    if (was_moved) {
      PutRecord(ctx, cluster::PinKey(child.id), cluster::PlaceValue(plans.MovedMs(old)),
                ctx.ExpiryOf(pin));
    }
    if (was_moved || !plans.of_partitions.contains(child.id)) {
      PutRecord(ctx, cluster::PlanKey(child.id), cluster::PlaceValue(plans.Lasting(old)));
    }
  }
}

void ForgetGoneGroups(engine::ExecContext& ctx, const cluster::View& view,
                      const engine::Shape& shape) {
  const auto forget = [&](const auto& records, std::string (*name_of)(uint32_t)) {
    for (const auto& [id, record] : records) {
      if (shape.HasGroup(id)) continue;
      const std::string name = name_of(id);
      if (engine::Key key = ctx.FindForWriteIn(0, name)) ctx.Delete(&key);
    }
  };
  forget(view.partitions, cluster::PartitionKey);
  forget(view.plans.of_partitions, cluster::PlanKey);
  forget(view.plans.bytes, cluster::BytesKey);
  forget(view.plans.pins, cluster::PinKey);
}

// CLUSTER SPLIT partition [slot]
void ClusterSplit(engine::SessionContext& ctx) {
  uint32_t number;
  if (ctx.args.size() > 4) return ctx.Error(engine::kSyntaxError);
  if (!ParsePartitionNumber(ctx, &number)) return;
  std::optional<uint16_t> slot;
  if (ctx.args.size() == 4) {
    uint64_t parsed;
    if (!ParseUint64(ctx.args[3], &parsed) || parsed >= kSlots) {
      return ctx.Error("ERR Invalid or out of range slot");
    }
    slot = static_cast<uint16_t>(parsed);
  }
  AskReshaper(ctx, /*tells_number=*/true, [number, slot](Reshaper& reshaper, Reshaper::Done done) {
    reshaper.Split(number, slot, std::move(done));
  });
}

// CLUSTER MERGE partition
void ClusterMerge(engine::SessionContext& ctx) {
  uint32_t number;
  if (!ParsePartitionNumber(ctx, &number)) return;
  AskReshaper(ctx, /*tells_number=*/false, [number](Reshaper& reshaper, Reshaper::Done done) {
    reshaper.Merge(number, /*is_asked=*/true, std::move(done));
  });
}

// CLUSTER MOVE partition [from to]
void ClusterMove(engine::SessionContext& ctx) {
  uint32_t number;
  if (ctx.args.size() != 3 && ctx.args.size() != 5) return ctx.Error(engine::kSyntaxError);
  if (!ParsePartitionNumber(ctx, &number)) return;
  raft::NodeId from = raft::kNoNode;
  raft::NodeId to = raft::kNoNode;
  if (ctx.args.size() == 5 &&
      (!cluster::ParseId(ctx.args[3], &from) || !cluster::ParseId(ctx.args[4], &to))) {
    return ctx.Error("ERR Invalid node id: 16 hexadecimal digits are expected");
  }
  AskReshaper(ctx, /*tells_number=*/false, [=](Reshaper& reshaper, Reshaper::Done done) {
    to == raft::kNoNode ? reshaper.MoveToOtherCore(number, std::move(done))
                        : reshaper.Move(number, from, to, std::move(done));
  });
}

// CLUSTER SETMOVE partition from to milliseconds
void ClusterSetmove(engine::ExecContext& ctx) {
  uint64_t number;
  uint64_t ms;
  raft::NodeId from;
  raft::NodeId to;
  if (!ParseUint64(ctx.args[2], &number) || !cluster::ParseId(ctx.args[3], &from) ||
      !cluster::ParseId(ctx.args[4], &to) || !ParseUint64(ctx.args[5], &ms) || ms > INT32_MAX) {
    return ctx.Error(engine::kSyntaxError);
  }
  const engine::Shape shape = ReadShape(ctx);
  const auto share = std::ranges::find(shape.partitions, number, &data::Share::number);
  if (share == shape.partitions.end()) {
    return ctx.Error(cluster::NoPartition(static_cast<uint32_t>(number)));
  }
  cluster::ViewBuilder all;
  CHECK(all.Reset(ctx.partition().keyspace()).ok());
  const cluster::View& view = all.view();
  if (!view.plans.has_places()) {
    return ctx.Error(
        "ERR every node has every partition, since there are no more nodes than "
        "replication-factor. CLUSTER TRANSFER moves a leader");
  }
  cluster::Plan plan = view.plans.Lasting(share->id);
  if (plan.voters.empty()) {
    return ctx.Error("TRYAGAIN it isn't known yet where the partition lives; nothing has changed");
  }
  const cluster::NodeRecord* const target = view.Find(to);
  if (target == nullptr || !target->present()) {
    return ctx.Error("ERR Unknown node " + cluster::FormatId(to));
  }
  if (view.plans.IsStandby(from) != view.plans.IsStandby(to)) {
    return ctx.Error(
        "ERR only one of the two nodes is a standby: move a copy between voters, or between "
        "standbys");
  }
  std::vector<raft::NodeId>& nodes = view.plans.IsStandby(to) ? plan.standbys : plan.voters;
  if (!cluster::Contains(nodes, from) || cluster::Contains(nodes, to)) {
    return ctx.Error(
        fmt::format("ERR partition {} lives on {}: move it from one of these to another node",
                    number, cluster::FormatIds(nodes)));
  }
  std::ranges::replace(nodes, from, to);
  std::ranges::sort(nodes);
  if (plan.leader == from) plan.leader = to;
  PutRecord(ctx, cluster::PlanKey(share->id), cluster::PlaceValue(plan));
  PutRecord(ctx, cluster::PinKey(share->id),
            cluster::PlaceValue(static_cast<uint64_t>(ctx.now_ms())),
            engine::Expiry::At(ctx.now_ms() + static_cast<int64_t>(ms)));
  ctx.reply.Ok();
}

// CLUSTER SETSHAPE shape
void ClusterSetshape(engine::ExecContext& ctx) {
  const Result<engine::Shape> wanted = engine::Shape::Decode(ctx.args[2], 1);
  if (!wanted.ok()) return ctx.Error("ERR " + wanted.status().message());
  const engine::Shape present = ReadShape(ctx);
  if (wanted.value().version <= present.version) return ctx.Error("ERR A later shape is known");
  PutRecord(ctx, engine::kShapeKey, ctx.args[2]);
  cluster::ViewBuilder all;
  CHECK(all.Reset(ctx.partition().keyspace()).ok());
  for (const engine::Shape::Change& change : wanted.value().changes) {
    const engine::Shape::Change* const before = present.FindChange(change.repartition.id());
    if (change.is_done && before != nullptr && !before->is_done) {
      HandOffPlan(ctx, all.view().plans, change.repartition);
    }
  }
  ForgetGoneGroups(ctx, all.view(), wanted.value());
  ctx.reply.Ok();
}

// CLUSTER END partition FOR repartition | DECLINE id
void ClusterEnd(engine::ExecContext& ctx) {
  uint64_t id;
  data::Repartition repartition;
  ByteReader in(ctx.args[4]);
  if (ctx.args[3] == "DECLINE" && ParseUint64(ctx.args[4], &id) && id <= UINT32_MAX) {
    ctx.DeclineRepartition(static_cast<uint32_t>(id));
  } else if (ctx.args[3] == "FOR" && ReadFields(&in, &repartition)) {
    ctx.SealPartitions(repartition);
  } else {
    return ctx.Error(engine::kSyntaxError);
  }
  ctx.reply.Ok();
}

constexpr Row kClusterShapeRows[] = {
    Row("cluster|split", ClusterSplit, -3, kAdmin | kNoscript | kNoMulti | kAsksLeaders | kAudited,
        "0.3.0", "partition [slot]",
        "Makes a new partition of the upper slots of one, and returns its number",
        "O(N) for N keys"),
    Row("cluster|merge", ClusterMerge, 3, kAdmin | kNoscript | kNoMulti | kAsksLeaders | kAudited,
        "0.3.0", "partition", "Gives a partition the slots and keys of the next one",
        "O(N) for N keys"),
    Row("cluster|move", ClusterMove, -3, kAdmin | kNoscript | kNoMulti | kAsksLeaders | kAudited,
        "0.3.0", "partition [from-node-id to-node-id]",
        "Moves a partition's copy to another node, or the partition to another core",
        "O(N) for N keys"),
    Row("cluster|setmove", ClusterSetmove, 6, kWrite | kAdmin | kNoscript | kNoMulti | kInternal,
        "0.3.0", "partition from-node-id to-node-id milliseconds",
        "Plans the move of a copy; CLUSTER MOVE sends this", "O(N) for N partitions")
        .RunsOn(Route::kMeta)
        .Traits(kStartsMoves),
    Row("cluster|setshape", ClusterSetshape, 3, kWrite | kAdmin | kNoscript | kNoMulti | kInternal,
        "0.3.0", "shape", "Notes which partitions there are; nodes send this",
        "O(N) for N partitions")
        .RunsOn(Route::kMeta),
    Row("cluster|end", ClusterEnd, 5, kWrite | kAdmin | kNoscript | kNoMulti | kInternal, "0.3.0",
        "partition <FOR succession | DECLINE id>",
        "Seals a partition's group for a split or merge; its leader sends this", "O(1)")
        .RunsOn(Route::kPartition),
};

}  // namespace

Rows ClusterShapeRows() { return kClusterShapeRows; }

}  // namespace holdfast::commands
