#include "cluster/sentinel.h"

#include <string>

#include "engine/notify/pubsub.h"

namespace holdfast::cluster {
namespace {

// "10.0.0.1 6379", as the client may reach it.
std::string AddressFor(const engine::Client& client, const NodeRecord& record) {
  const ToldNode node = TellAddress(record, client.encrypted);
  return node.host + ' ' + std::to_string(node.port);
}

}  // namespace

const ToldNode* MasterOf(engine::Core& core, const std::vector<ToldNode>& nodes) {
  const raft::NodeId master = ServerOf(core, core.engine().map().first().id);
  for (const ToldNode& node : nodes) {
    if (node.id == master && !node.host.empty()) return &node;
  }
  return nullptr;
}

void SwitchTeller::Tick(engine::Core& core, const View& view) {
  const raft::NodeId leader = core.engine().map().first().standing->leader();
  const NodeRecord* record = view.Find(leader);
  if (leader != ServerOf(core, core.engine().map().first().id) || record == nullptr) return;
  const NodeRecord old = master_.value_or(*record);
  master_ = *record;
  if (old.client_address == record->client_address && old.tls_port == record->tls_port) return;
  core.pubsub().Tell(kSwitchChannel, [&core, &old, record](const engine::Client& client) {
    return core.config().sentinel_master_name + ' ' + AddressFor(client, old) + ' ' +
           AddressFor(client, *record);
  });
}

}  // namespace holdfast::cluster
