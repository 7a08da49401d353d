// A core as its operations, router and peer server see it (engine/route/route_host.h).
#include <algorithm>
#include <utility>

#include "base/rng.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "engine/route/route_host.h"
#include "partition/txn/workspace.h"

namespace holdfast::engine {
namespace {

class CoreRouteHost final : public RouteHost {
 public:
  explicit CoreRouteHost(Core* core) : core_(*core), engine_(core->engine()) {}

  const SlotMap& map() const override { return engine_.map(); }
  uint64_t node_id() const override { return engine_.identity().node_id; }
  uint64_t author_node() const override { return engine_.author_node(); }
  bool in_cluster() const override { return engine_.in_cluster(); }
  uint32_t cores() const override { return engine_.cores(); }
  WideScripts& wide_scripts() override { return engine_.wide_scripts(); }
  bool has_caching_clients() const override { return engine_.counters().tracking_clients > 0; }
  std::atomic<size_t>& held_bytes(uint32_t core) override { return engine_.held_bytes(core); }
  uint64_t NextClientId() override { return engine_.NextClientId(); }
  uint64_t NextTxnName() override {
    static std::atomic<uint64_t> next{RandomSeed()};
    return next.fetch_add(1, std::memory_order_relaxed);
  }
  Forwarding& ForwardingOf(uint32_t core) override { return engine_.core(core).forwarding(); }
  Forwarding& ForwardingOf(Partition& partition) override {
    return ForwardingOf(partition.host()->core()->number());
  }

  Partition* FindPartition(uint32_t id) override { return core_.FindPartition(id); }
  void Post(uint32_t core, Task task) override { core_.Post(core, std::move(task)); }
  void RunAfter(uint64_t ms, Task task) override { core_.RunAfter(ms, std::move(task)); }
  void WakeAt(int64_t at_ms) override { core_.WakeAt(at_ms); }
  void LockCores(std::span<const uint32_t> cores) override { core_.LockCores(cores); }
  TxnSetting MakeTxnSetting() override {
    return {&core_,
            &map(),
            core_.revisions(),
            engine_.collection_options(),
            [this](uint64_t ms, Task task) { RunAfter(ms, std::move(task)); },
            engine_.shared_map()};
  }
  Colocation ColocateLeaders(const std::vector<uint32_t>& partitions, bool required) override {
    return engine_.host().ColocateLeaders(core_, partitions, required);
  }

  std::string WhyRevoked(const PeerRequest& request) override {
    return core_.access().WhyRevoked(request.acl_user, request.acl_revision, request.commands);
  }

  bool IsPaused(const Routed& routed) override {
    const Client* const client = core_.FindClient(routed.reply.client);
    if (client != nullptr && client->lags_in_reading) return true;
    if (core_.pause().until_ms == 0) return false;
    // The client is gone, and the request still must not run during the pause.
    if (client == nullptr) return routed.writes() || !core_.pause().only_writes;
    return std::ranges::any_of(routed.request.commands, [&](const PeerCommand& one) {
      return core_.IsPaused(*client, *one.command, one.args.args());
    });
  }

  void TrackReads(const Routed& routed) override {
    Client* const client = core_.FindClient(routed.reply.client);
    if (client == nullptr || client->tracking == nullptr) return;
    for (const PeerCommand& one : routed.request.commands) {
      if (routed.request.asks_reads && routed.request.type == PeerRequestType::kCommand) {
        core_.tracking().RememberScript(routed.reply, *one.command, one.args.args());
      } else {
        core_.tracking().Remember(client, *one.command, one.args.args());
      }
    }
  }

  void TrackScriptReads(uint64_t client, const ScriptReads* reads, int64_t left_ns) override {
    // A leader of 0.5.0 never tells them.
    if (reads == nullptr && !core_.AllRead(kProtocolWithOneOrder)) return;
    core_.tracking().TakeScriptReads(client, reads, left_ns);
  }

  std::string_view AttachScripts(PeerRequest* request) override {
    request->functions_revision = engine_.counters().functions_revision.load();
    for (PeerCommand& one : request->commands) {
      if (one.command->forward == nullptr) continue;
      const std::string_view error = one.command->forward(core_, &one.command, &one.args);
      // Otherwise it is left to the leader, which may know the script or have kept its reply.
      if (error.empty() || !request->IsCommand() || request->once.has_value()) continue;
      core_.CommandRejected(*one.command, error);
      return error;
    }
    return {};
  }

  void AfterCaches(const ReplyAddress& place, std::vector<uint32_t> partitions,
                   Task then) override {
    if (partitions.empty()) return then();
    Client* const client = core_.FindClient(place.client);
    if (client != nullptr && client->WaitsForKeysAt(place.slot)) {
      client->key_wait.reply_is_late = true;
    }
    const uint32_t partition = partitions.back();
    partitions.pop_back();
    core_.CatchUp(partition,
                  [this, place, rest = std::move(partitions), then = std::move(then)]() mutable {
                    AfterCaches(place, std::move(rest), std::move(then));
                  });
  }

  void Reply(const Routed& routed, PeerReply&& reply) override {
    if (routed.request.asks_reads) {
      const PeerCommand& script = routed.request.commands[0];
      core_.tracking().ScriptAnswered(routed.reply, *script.command, script.args.args(),
                                      reply.read_nothing);
    }
    Client* const client = core_.FindClient(routed.reply.client);
    if (client == nullptr || routed.cancel == PeerCancelMode::kGone) return;
    if (reply.too_long) return client->CloseForReply();
    client->NoteLateRequest(reply.took_ns);
    client->ReplyArrived(routed.reply.slot, reply.TakeBytes());
  }

  uint32_t DatabasesInMemory() const override { return core_.engine().DatabasesInMemory(); }

  void AdoptGated() override { core_.AdoptGated(); }

  bool AdoptGatedOf(uint64_t id) override {
    Client* const client = core_.FindClient(id);
    return client != nullptr && AdoptKeptRequests(client);
  }

  void WaitForKeys(const Routed& routed) override {
    Client* const client = core_.FindClient(routed.reply.client);
    if (client == nullptr || client->wait() != nullptr) return;
    client->WaitForKeys(routed.request.commands[0].args.args(), routed.reply.slot);
    core_.ResumeLater(client);  // its input may have ended meanwhile
  }

  void Release(uint64_t id) override {
    if (Client* const client = core_.FindClient(id)) {
      client->GateOpened();
      client->Release();
    }
  }

 private:
  Core& core_;
  Engine& engine_;
};

}  // namespace

std::unique_ptr<RouteHost> MakeRouteHost(Core* core) {
  return std::make_unique<CoreRouteHost>(core);
}

void Core::CatchUp(uint32_t partition, absl::AnyInvocable<void()> then) {
  Core& there = CoreOf(partition);
  Post(there.number(), [&there, home = number_, partition, then = std::move(then)]() mutable {
    const SlotMap& map = there.engine().map();
    Partition* const own = there.FindPartition(partition);
    auto tell = [&there, home, then = std::move(then)]() mutable {
      there.Post(home, std::move(then));
    };
    if (map.Find(partition) == nullptr || map.IsSealed(partition)) {
      there.tracking().EverythingChanged();
      tell();
    } else if (own->has_copy()) {
      own->reads().CatchUp(std::move(tell));
    } else {
      there.change_polls().CatchUp(partition, std::move(tell));
    }
  });
}

}  // namespace holdfast::engine
