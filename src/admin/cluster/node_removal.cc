#include "admin/cluster/node_removal.h"

#include <memory>
#include <string>
#include <string_view>

#include "admin/cluster/node_errors.h"
#include "admin/deferred.h"
#include "admin/services.h"
#include "cluster/cluster.h"
#include "dispatch/internal_client.h"
#include "request/errors.h"

namespace holdfast::commands {
namespace {

constexpr uint64_t kRemovalLookMs = 10;
constexpr std::string_view kStillLeaving =
    "INDOUBT the node is still leaving: keep it running, and ask another node to remove it";

bool HasLeft(const engine::Core& core, raft::NodeId node) {
  // A removed node never gets its own last record.
  if (node == core.engine().identity().node_id) return core.redirect_after_removal != nullptr;
  const cluster::NodeRecord* const record = ServicesOf(core).cluster->view(core).Find(node);
  return record != nullptr && record->state == cluster::NodeState::kRemoved;
}

engine::Task<resp::Reply> NoteRemoval(engine::Core& core, raft::NodeId node) {
  const engine::CommandTable& table = core.engine().commands();
  const engine::Command& command = *table.FindSubcommand(*table.Find("cluster"), "removenode");
  engine::InternalClient asker(&core);
  co_return co_await asker.AskOn(core.engine().map().meta().id, command,
                                 {"CLUSTER", "REMOVENODE", cluster::FormatId(node)});
}

engine::Task<> AnswerRemovenode(std::shared_ptr<Deferred> deferred, raft::NodeId node) {
  engine::Core& core = deferred->home();
  const resp::Reply noted = co_await NoteRemoval(core, node);
  if (noted.is_error()) co_return deferred->FinishError(noted.string);
  while (!HasLeft(core, node)) {
    if (deferred->client() == nullptr || core.draining() || core.redirect_after_removal) {
      co_return deferred->FinishError(kStillLeaving);
    }
    co_await engine::Sleep(core, kRemovalLookMs);
  }
  deferred->FinishOk();
}

}  // namespace

void ClusterRemovenode(engine::SessionContext& ctx) {
  if (!ctx.core.engine().in_cluster()) return ctx.Error(engine::kNoCluster);
  raft::NodeId node;
  if (!cluster::ParseId(ctx.args[2], &node)) return ctx.Error(kBadId);
  ctx.core.Spawn(AnswerRemovenode(Deferred::Make(ctx), node));
}

}  // namespace holdfast::commands
