// CLUSTER: partitions are split, merged and moved (cluster/reshaper.h).
#include <optional>
#include <string>
#include <utility>

#include "admin/deferred.h"
#include "admin/meta_handlers.h"
#include "admin/server_handlers.h"
#include "admin/services.h"
#include "base/fields.h"
#include "base/numbers.h"
#include "cluster/reshaper.h"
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

void ForgetGoneGroups(engine::ExecContext& ctx, const engine::Shape& shape) {
  cluster::ViewBuilder all;
  CHECK(all.Reset(ctx.partition().keyspace()).ok());
  const auto forget = [&](const auto& records, std::string (*name_of)(uint32_t)) {
    for (const auto& [id, record] : records) {
      if (shape.HasGroup(id)) continue;
      const std::string name = name_of(id);
      if (engine::Key key = ctx.FindForWriteIn(0, name)) ctx.Delete(&key);
    }
  };
  forget(all.view().partitions, cluster::PartitionKey);
  forget(all.view().plans.of_partitions, cluster::PlanKey);
  forget(all.view().plans.bytes, cluster::BytesKey);
}

}  // namespace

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
    reshaper.Merge(number, std::move(done));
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

// CLUSTER SETSHAPE shape
void ClusterSetshape(engine::ExecContext& ctx) {
  const Result<engine::Shape> wanted = engine::Shape::Decode(ctx.args[2], 1);
  if (!wanted.ok()) return ctx.Error("ERR " + wanted.status().message());
  engine::Key key = ctx.FindForWriteIn(0, engine::kShapeKey);
  const uint64_t present = key ? engine::Shape::Decode(key.object->value(), 1).value().version : 0;
  if (wanted.value().version <= present) return ctx.Error("ERR A later shape is known");
  ctx.Put(&key, data::ObjectType::kString, ctx.args[2], engine::Expiry::Clear());
  ForgetGoneGroups(ctx, wanted.value());
  ctx.reply.Ok();
}

// CLUSTER END partition FOR succession | DECLINE id
void ClusterEnd(engine::ExecContext& ctx) {
  uint64_t id;
  data::Succession succession;
  ByteReader in(ctx.args[4]);
  if (ctx.args[3] == "DECLINE" && ParseUint64(ctx.args[4], &id) && id <= UINT32_MAX) {
    ctx.DeclineSuccession(static_cast<uint32_t>(id));
  } else if (ctx.args[3] == "FOR" && ReadFields(&in, &succession)) {
    ctx.EndPartitions(succession);
  } else {
    return ctx.Error(engine::kSyntaxError);
  }
  ctx.reply.Ok();
}

}  // namespace holdfast::commands
