// CLUSTER CHECK and CLUSTER REPAIR (cluster/repair).
#include <fmt/format.h>

#include <memory>
#include <numeric>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "admin/cluster/node_errors.h"
#include "admin/deferred.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "base/numbers.h"
#include "cluster/meta/view.h"
#include "cluster/repair/repairer.h"
#include "request/errors.h"

namespace holdfast::commands {
namespace {

// The group that the third word names. Null: the client has got an error.
const engine::SlotMap::Row* NamedGroup(engine::SessionContext& ctx) {
  const engine::SlotMap& map = ctx.core.engine().map();
  if (EqualsIgnoreCase(ctx.args[2], "meta")) return &map.meta();
  uint64_t number;
  const auto* const row = ParseUint64(ctx.args[2], &number) ? map.FindNumber(number) : nullptr;
  if (row == nullptr) ctx.Error("ERR Invalid partition: name an id of CLUSTER PARTITIONS, or META");
  return row;
}

void ReplyChecked(resp::Writer& reply, const cluster::CheckedCopies& checked) {
  constexpr std::string_view kVerdicts[] = {"equal", "different", "incomplete"};
  reply.Bulk("status");
  reply.Bulk(kVerdicts[static_cast<size_t>(checked.verdict)]);
  reply.Bulk("index");
  reply.Integer(static_cast<int64_t>(checked.index));
  reply.Bulk("copies");
  reply.Map(checked.copies.size());
  for (const auto& [node, copy] : checked.copies) {
    reply.Bulk(cluster::FormatId(node));
    reply.Bulk(copy.digest.empty()
                   ? "unchecked: " + copy.failure
                   : fmt::format("{:016x}", std::reduce(copy.digest.begin(), copy.digest.end())));
  }
  reply.Bulk("differences");
  reply.Array(checked.differences.size());
  for (const SlotRange& slots : checked.differences) {
    reply.Array(2);
    reply.Integer(slots.first);
    reply.Integer(slots.last);
  }
}

struct CheckCommand {
  std::shared_ptr<Deferred> deferred;
  std::vector<engine::SlotMap::Row> groups;
  std::vector<cluster::CheckedCopies> results = {};
};

// Checks the next group, or replies. On the client's core.
void ContinueCheck(const std::shared_ptr<CheckCommand>& command) {
  engine::Core& home = command->deferred->home();
  if (command->results.size() < command->groups.size() && command->deferred->client() != nullptr) {
    return home.Post(0, [&home, command] {
      const auto done = [&home, command](cluster::CheckedCopies checked) {
        command->results.push_back(std::move(checked));
        home.PostFromAnyThread([command] { ContinueCheck(command); });
      };
      const uint32_t next = command->groups[command->results.size()].id;
      ServicesOf(home).repairer->checks().Check(next, /*is_slow=*/false, done);
    });
  }
  command->deferred->Finish([&](resp::Writer& reply) {
    reply.Array(command->results.size());
    for (size_t i = 0; i < command->results.size(); ++i) {
      const engine::SlotMap::Row& row = command->groups[i];
      reply.Map(5);
      reply.Bulk("id");
      row.id == home.engine().map().meta().id ? reply.Bulk("meta") : reply.Integer(row.number);
      ReplyChecked(reply, command->results[i]);
    }
  });
}

void ClusterCheck(engine::SessionContext& ctx) {
  if (ctx.args.size() > 3) return ctx.Error(engine::kSyntaxError);
  std::span<const engine::SlotMap::Row> groups = ctx.core.engine().map().groups();
  if (ctx.args.size() == 3) {
    const engine::SlotMap::Row* const row = NamedGroup(ctx);
    if (row == nullptr) return;
    groups = {row, 1};
  }
  ContinueCheck(std::make_shared<CheckCommand>(
      CheckCommand{Deferred::Make(ctx), {groups.begin(), groups.end()}}));
}

// The node's id guards against a load balancer's choice.
void ClusterRepair(engine::SessionContext& ctx) {
  engine::Engine& engine = ctx.core.engine();
  const engine::SlotMap::Row* const row = NamedGroup(ctx);
  if (row == nullptr) return;
  raft::NodeId node;
  if (!cluster::ParseId(ctx.args[3], &node)) return ctx.Error(kBadId);
  if (node != engine.identity().node_id) {
    return ctx.Error("ERR This is node " + cluster::FormatId(engine.identity().node_id) +
                     ": send the command to the node whose copy is to be replaced");
  }
  if (!row->standing->has_copy()) {
    return ctx.Error("ERR This node has no copy of the partition, or is getting a new one already");
  }
  if (std::ranges::all_of(row->standing->voters(), [node](auto id) { return id == node; })) {
    return ctx.Error("ERR This is the partition's only copy: only a backup can replace it");
  }
  engine.damage().Condemn(engine.StorePath(row->id), "CLUSTER REPAIR");
  ctx.reply.Ok();
}

constexpr Row kClusterCheckRows[] = {
    Row("cluster|check", ClusterCheck, -2, kAdmin | kNoscript | kNoMulti, "0.4.0",
        "[partition | META]", "Compares the copies of partitions", "O(N) for N stored bytes")
        .Tips("nondeterministic_output"),
    Row("cluster|repair", ClusterRepair, 4, kAdmin | kNoscript | kNoMulti | kAudited, "0.4.0",
        "<partition | META> node-id", "Restarts this node to replace its copy of a partition",
        "O(1)"),
};

}  // namespace

Rows ClusterCheckRows() { return kClusterCheckRows; }

}  // namespace holdfast::commands
