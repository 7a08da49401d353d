#include "cluster/topology.h"

#include <algorithm>

#include "base/hash.h"
#include "cluster/cluster.h"
#include "net/address.h"

namespace holdfast::cluster {
namespace {

std::vector<SlotRange> LedBy(const engine::Engine& engine, raft::NodeId node) {
  std::vector<SlotRange> led;
  for (const engine::SlotMap::Row& row : engine.map().partitions()) {
    if (row.standing->leader() != node) continue;
    const SlotRange slots = row.slots;
    if (!led.empty() && led.back().last + 1 == slots.first) {
      led.back().last = slots.last;
    } else {
      led.push_back(slots);
    }
  }
  return led;
}

// The node that is asked, without a record. It is told by the address at which the client has found
// it: with several addresses in `bind` no other one is sure to be good for this client.
ToldNode TellSelf(const engine::Client& client) {
  engine::Core& core = *client.core;
  const std::string& announced = core.config().client_announce;
  NodeRecord record;
  record.state = NodeState::kMember;
  record.client_address = announced.empty() ? client.local_address : announced;
  if (announced.empty() && net::IsSocketPath(client.local_address)) {
    record.client_address = Cluster::ClientAddress(core.config());
  } else if (announced.empty() && client.by_http) {
    const int64_t port = core.config().port != 0 ? core.config().port : core.config().tls_port;
    record.client_address = net::JoinAddress(net::HostOfAddress(client.local_address), port);
  }
  if (!announced.empty() && core.config().port != 0) {
    record.tls_port = static_cast<uint16_t>(core.config().tls_port);
  }
  record.etcd_url = Cluster::EtcdUrl(core.config());
  ToldNode node = TellAddress(record, client.encrypted);
  node.id = core.engine().identity().node_id;
  node.cluster_port = "0";
  node.myself = true;
  node.connected = true;
  node.led = LedBy(core.engine(), node.id);
  return node;
}

}  // namespace

bool CanReach(const engine::Core& core, raft::NodeId node) {
  return node == core.engine().identity().node_id || core.Reaches(node);
}

ToldNode TellAddress(const NodeRecord& record, bool encrypted) {
  ToldNode node;
  node.state = record.state;
  node.cluster_port = net::PortOfAddress(record.cluster_address);
  const Result<net::HostPort> address = net::SplitAddress(record.client_address);
  if (!address.ok()) return node;
  node.host = address.value().host;
  node.port = encrypted && record.tls_port != 0 ? record.tls_port : address.value().port;
  if (net::IsEveryAddress(node.host)) {
    const Result<net::HostPort> cluster_address = net::SplitAddress(record.cluster_address);
    if (cluster_address.ok()) node.host = cluster_address.value().host;
  }
  node.etcd_url = record.etcd_url;
  if (const size_t gap = node.etcd_url.find("//:"); gap != std::string::npos) {
    node.etcd_url.replace(gap + 2, std::string::npos,
                          net::JoinAddress(node.host, net::PortOfAddress(record.etcd_url)));
  }
  return node;
}

bool IsDistant(const engine::Core& core, const View& view, raft::NodeId node) {
  return view.plans.IsStandby(node) && !view.plans.IsStandby(core.engine().identity().node_id);
}

std::vector<ToldNode> TellNodes(const Cluster* cluster, const engine::Client& client) {
  engine::Core& core = *client.core;
  const engine::Engine& engine = core.engine();
  if (cluster == nullptr) return {TellSelf(client)};
  const View& view = cluster->view(core);
  std::vector<ToldNode> nodes;
  // It has only just founded the cluster.
  if (view.nodes.empty()) nodes.push_back(TellSelf(client));
  for (const auto& [id, record] : view.nodes) {
    if (record.state == NodeState::kRemoved) continue;
    ToldNode node = TellAddress(record, client.encrypted);
    node.id = id;
    node.myself = id == engine.identity().node_id;
    node.connected = CanReach(core, id);
    node.has_failed = cluster->outages(core).HasFailed(core, id);
    node.led = LedBy(engine, id);
    node.has_seat = id == view.plans.sentinel_seat.node;
    node.is_distant = node.led.empty() && !node.has_seat && IsDistant(core, view, id);
    nodes.push_back(std::move(node));
  }
  return nodes;
}

raft::NodeId ServerOf(engine::Core& core, uint32_t partition) {
  const raft::NodeId leader = core.engine().LeaderOf(partition);
  return leader != raft::kNoNode && CanReach(core, leader) ? leader
                                                           : core.engine().identity().node_id;
}

std::vector<ServedRange> ServedRanges(engine::Core& core) {
  const engine::SlotMap& map = core.engine().map();
  if (!core.config().cluster_many_masters) return {{SlotRange(), ServerOf(core, map.first().id)}};
  std::vector<ServedRange> ranges;
  for (const engine::SlotMap::Row& row : map.partitions()) {
    const SlotRange slots = row.slots;
    const raft::NodeId server = ServerOf(core, row.id);
    if (!ranges.empty() && ranges.back().server == server) {
      ranges.back().slots.last = slots.last;
    } else {
      ranges.push_back({slots, server});
    }
  }
  return ranges;
}

std::vector<Shard> ShardsOf(engine::Core& core, const std::vector<ToldNode>& nodes) {
  std::vector<Shard> shards;
  const auto shard_of = [&shards](const ToldNode& node) {
    return std::ranges::find(shards, &node, &Shard::master);
  };
  for (const ServedRange& range : ServedRanges(core)) {
    const auto server = std::ranges::find(nodes, range.server, &ToldNode::id);
    if (server == nodes.end()) continue;
    if (shard_of(*server) == shards.end()) shards.push_back({&*server, {}, {}});
    shard_of(*server)->slots.push_back(range.slots);
  }
  if (shards.empty()) return shards;
  for (const ToldNode& node : nodes) {
    if (shard_of(node) == shards.end()) shards.front().replicas.push_back(&node);
  }
  return shards;
}

}  // namespace holdfast::cluster
