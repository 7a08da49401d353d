#include "admin/services.h"

#include <utility>

#include "admin/client/client_list.h"
#include "backup/backups.h"
#include "cluster/cluster.h"
#include "cluster/meta/settings.h"
#include "cluster/repair/repairer.h"
#include "dispatch/internal_client.h"
#include "engine/store/stored_groups.h"
#include "history/readers.h"
#include "redis/replica_feed.h"

namespace holdfast::commands {

// What can't be read here is reported when the meta partition is loaded.
void Services::TakeSharedOption(std::string_view name, const engine::StoredGroups& stored,
                                size_t meta, engine::Config* config) {
  const Result<std::string> record = stored.LastRecord(meta, cluster::SettingKey(name));
  std::string_view value;
  if (!record.ok() || !cluster::DecodeSetting(record.value(), &value).ok()) return;
  (void)engine::SetOption(config, *engine::FindOption(name), value);
}

void Services::OnReshaped(engine::Core& core) {
  (*history_readers)[core.number()]->OnReshaped();
  if (cluster != nullptr) cluster->OnReshaped(core);
}

bool Services::IsRebalancing(const engine::Core& core) const {
  return cluster != nullptr && cluster->rebalancer().IsRebalancing(core);
}

engine::Colocation Services::ColocateLeaders(engine::Core& core,
                                             const std::vector<uint32_t>& partitions,
                                             bool required) {
  return cluster == nullptr ? engine::Colocation::kSoon
                            : cluster->ColocateLeaders(core, partitions, required);
}

void Services::RunOwnCommand(engine::Core& core, uint32_t db, std::vector<std::string> args) {
  const auto client = std::make_shared<engine::InternalClient>(&core);
  client->db = db;
  client->Call(std::move(args), [&core, client](const resp::Reply&) {
    core.RunAfter(0, [client] {});  // it must not end inside its own call
  });
}

bool Services::Borrow(engine::Core& core, const std::vector<uint32_t>& partitions) {
  return cluster == nullptr || cluster->rebalancer().Borrow(core, partitions);
}

void Services::OnStoresWanted(engine::Core& core, uint32_t partition) {
  replica_feeds->OnStoresWanted(core);
  backups->OnStoresWanted(partition);
}

void Services::OnBackupItem(uint64_t from, std::string_view bytes) {
  backups->remote_views().OnItem(from, bytes);
}

void Services::OnCheckItem(uint64_t from, std::string_view bytes) {
  repairer->checks().OnItem(from, bytes);
}

bool Services::AskCutDeputy(const cluster::PositionQuery& query,
                            std::function<void(cluster::CutPositions)> done) {
  return cluster != nullptr && cluster->AskCutDeputy(query, std::move(done));
}

std::string Services::Describe(const engine::Client& client) { return DescribeClient(client); }

}  // namespace holdfast::commands
