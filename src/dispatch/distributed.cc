#include "dispatch/distributed.h"

#include <algorithm>
#include <atomic>
#include <memory>
#include <utility>

#include "base/protocol.h"
#include "base/rng.h"
#include "dispatch/peer_multi_partition.h"
#include "engine/client/client_request.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "partition/txn/coordinator.h"

namespace holdfast::engine {
namespace {

// Each process counts from another place among 2^64.
uint64_t NextTxnName() {
  static std::atomic<uint64_t> next{RandomSeed()};
  return next.fetch_add(1, std::memory_order_relaxed);
}

TxnSetting TxnSettingOf(Core* core) {
  return {
      core,
      &core->engine().map(),
      core->revisions(),
      core->engine().collection_options(),
      [core](uint64_t ms, absl::AnyInvocable<void()> task) { core->RunAfter(ms, std::move(task)); },
      core->engine().shared_map()};
}

}  // namespace

bool MayRunDistributed(const Core& core, const MultiPartitionRequest& request) {
  if (!core.AllRead(kProtocolWithDistributedTxns)) return false;
  if (!request.in_transaction && request.commands[0].command->runs_in_each) {
    return !request.once.has_value();
  }
  return std::ranges::all_of(
      request.commands, [](const PeerCommand& one) { return MayRunDistributed(*one.command); });
}

// Partitions stay gathered only for requests that turn out to need it, so other requests try a
// distributed transaction. But the node to which a blocking request is sent can't find that out.
bool MayRunLocal(const Core& core, const MultiPartitionRequest& request, bool needs_one_node) {
  const SlotMap& map = core.engine().map();
  const uint64_t family = map.Get(request.partitions.front()).standing->family();
  if (family == 0 || request.partitions.size() == 1) return true;
  if (!request.may_block() && (needs_one_node || !MayRunDistributed(core, request))) return true;
  const auto is_alike = [&](uint32_t id) { return map.Get(id).standing->family() == family; };
  return std::ranges::all_of(request.partitions, is_alike) &&
         (family != PartitionStanding::kGathered || request.may_block());
}

bool WaitsInMemory(const Core& core, const MultiPartitionRequest& request) {
  const uint32_t id = request.partitions.front();
  const uint32_t in_memory = core.engine().CoreOf(id).FindPartition(id)->databases_in_memory();
  return request.may_block() && (in_memory >> request.commands[0].db & 1) != 0;
}

bool NamesKeyWithoutLeader(const Core& core, const MultiPartitionRequest& request) {
  const Engine& engine = core.engine();
  const auto lacks = [&engine](uint32_t id) { return engine.LeaderOf(id) == raft::kNoNode; };
  std::vector<int> positions;
  return std::ranges::any_of(request.commands, [&](const PeerCommand& one) {
    if (one.command->route == Route::kSession) return false;
    const Destination where = FindDestination(engine, *one.command, one.args.args(), &positions);
    return RunsScript(*one.command) ? std::ranges::any_of(where.of_keys, lacks)
                                    : std::ranges::any_of(where.Partitions(engine.map()), lacks);
  });
}

void RunDistributed(Client* client, MultiPartitionRequest* request, const ReplyAddress& place,
                    int64_t began_ms,
                    absl::AnyInvocable<void(PeerReply reply, bool needs_one_node)> done) {
  Core* const core = client->core;
  const bool may_block = request->may_block();
  Caller caller = request->of_peer.has_value() ? request->of_peer->caller : CallerOf(*client);
  caller.once = request->once.has_value() ? &*request->once : nullptr;
  caller.waited_ms = core->clock().MonotonicMs() - began_ms;
  caller.has_waited |= request->has_waited;
  const bool tells_caches = core->engine().counters().tracking_clients.load() > 0;
  Coordinator::Task task{.name = NextTxnName(),
                         .commands = std::move(request->commands),
                         .watched = request->watched,
                         .in_transaction = request->in_transaction,
                         .awaits_resolve = tells_caches || core->config().notify_key_events != 0};
  task.why_revoked = [core, user = std::string(caller.acl_user),
                      rights = caller.acl_revision](const std::vector<PeerCommand>& commands) {
    return core->access().WhyRevoked(user, rights, commands);
  };
  const bool asks_mark = may_block && request->may_be_done;
  if (asks_mark) task.mark = MarkOf(core->engine().author_node(), place);
  auto take = [core, id = client->id, request, asks_mark, tells_caches,
               done = std::move(done)](Coordinator::Result result) mutable {
    if (Client* const owner = core->FindClient(id)) owner->key_wait.unblock_distributed = nullptr;
    request->commands = std::move(result.task.commands);
    if (asks_mark) request->may_be_done = result.task.mark.has_value();
    if (!request->may_be_done) request->commit_ms.reset();
    if (result.reply.may_be_done) request->commit_ms = result.commit_ms;
    if (!tells_caches) result.changed.clear();
    AfterCaches(core, std::move(result.changed),
                [done = std::move(done), needs = result.needs_one_node](PeerReply reply) mutable {
                  done(std::move(reply), needs);
                })(std::move(result.reply));
  };
  const auto run =
      std::make_shared<Coordinator>(TxnSettingOf(core), std::move(task), caller, std::move(take));
  if (may_block) {
    client->key_wait.unblock_distributed = [weak = std::weak_ptr(run)](bool with_error) {
      if (const std::shared_ptr<Coordinator> waiting = weak.lock()) waiting->Unblock(with_error);
    };
  }
  run->Start();
}

}  // namespace holdfast::engine
