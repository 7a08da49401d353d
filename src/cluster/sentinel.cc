#include "cluster/sentinel.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>

#include "engine/notify/pubsub.h"

namespace holdfast::cluster {
namespace {

// The clients of a master that has died are connecting anew by themselves. If ioredis hears of a
// switch in the middle of that, it gives up for good.
constexpr int64_t kReconnectsMs = 500;

// "10.0.0.1 6379", as the client may reach it.
std::string AddressFor(const engine::Client& client, const NodeRecord& record) {
  const ToldNode node = TellAddress(record, client.encrypted);
  return node.host + ' ' + std::to_string(node.port);
}

}  // namespace

const ToldNode* MasterOf(engine::Core& core, const std::vector<ToldNode>& nodes) {
  const auto seated = std::ranges::find_if(nodes, &ToldNode::has_seat);
  const bool is_seated = seated != nodes.end() && seated->connected;
  const raft::NodeId master =
      is_seated ? seated->id : ServerOf(core, core.engine().map().first().id);
  for (const ToldNode& node : nodes) {
    if (node.id == master && !node.host.empty()) return &node;
  }
  return nullptr;
}

void SentinelEvents::Tick(engine::Core& core, const View& view, const Outages& outages) {
  TellOfMaster(core, view);
  if (master_.has_value()) TellOfReplicas(core, view, outages);
}

void SentinelEvents::TellOfMaster(engine::Core& core, const View& view) {
  const int64_t now_ms = core.clock().MonotonicMs();
  if (CanReach(core, master_id_)) {
    reached_ms_ = now_ms;
  } else if (now_ms - reached_ms_ < kReconnectsMs) {
    return;
  }
  const raft::NodeId seated = view.plans.sentinel_seat.node;
  const raft::NodeId master =
      CanReach(core, seated) ? seated : core.engine().map().first().standing->leader();
  const NodeRecord* record = view.Find(master);
  if (record == nullptr || !CanReach(core, master)) return;
  const NodeRecord old = master_.value_or(*record);
  master_ = *record;
  master_id_ = master;
  if (old.client_address == record->client_address && old.tls_port == record->tls_port) return;
  core.pubsub().Tell(kSwitchChannel, [&core, &old, record](const engine::Client& client) {
    return core.config().sentinel_master_name + ' ' + AddressFor(client, old) + ' ' +
           AddressFor(client, *record);
  });
}

void SentinelEvents::TellOfReplicas(engine::Core& core, const View& view, const Outages& outages) {
  for (const auto& [id, record] : view.nodes) {
    const bool is_replica = id != master_id_ && !IsDistant(core, view, id);
    const bool is_down = is_replica && outages.HasFailed(core, id);
    if (is_down == down_.contains(id)) continue;
    if (is_down) {
      down_.insert(id);
    } else {
      down_.erase(id);
    }
    // A node that is removed hasn't returned.
    if (record.state == NodeState::kRemoved) continue;
    const auto describe = [this, &core, &replica = record](const engine::Client& client) {
      const ToldNode node = TellAddress(replica, client.encrypted);
      return fmt::format("slave {}:{} {} @ {} {}", node.host, node.port,
                         AddressFor(client, replica), core.config().sentinel_master_name,
                         AddressFor(client, *master_));
    };
    core.pubsub().Tell(is_down ? "+sdown" : "-sdown", describe);
  }
}

}  // namespace holdfast::cluster
