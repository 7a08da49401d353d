#include "engine/stored_groups.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "data/persist.h"
#include "raft/membership.h"
#include "replica/replay.h"
#include "storage/store_switch.h"

namespace holdfast::engine {
namespace {

// What the store of one partition says of its group.
Result<replica::LogReplay::Stored> ReadStored(storage::Store* store, uint64_t node_id,
                                              uint32_t partition) {
  const Result<data::AppliedState> applied = data::ReadApplied(store);
  RETURN_IF_ERROR(applied.status());
  const Result<std::string> record = data::ReadMembership(store);
  RETURN_IF_ERROR(record.status());
  raft::Membership members{{node_id}, {}, {}};
  if (!record.value().empty()) {
    Result<raft::Membership> decoded = raft::DecodeMembership(record.value());
    RETURN_IF_ERROR(decoded.status());
    members = std::move(decoded).value();
  }
  const Result<uint64_t> left_at = data::ReadLeft(store);
  RETURN_IF_ERROR(left_at.status());
  return replica::LogReplay::Stored{partition,
                                    {applied.value().index, applied.value().term},
                                    std::move(members),
                                    left_at.value()};
}

// Acknowledged writes are gone from this disk. A node of a cluster gets them from the others. If it
// can't, somebody has to decide.
Status ReplayDamaged(storage::FileSystem* fs, const storage::Identity& identity,
                     const std::vector<storage::WalDamage>& damages, replica::LogReplay* replay,
                     StoredGroups* stored) {
  uint64_t term = 0;
  for (const storage::WalDamage& damage : damages) term = std::max(term, damage.term);
  Result<std::vector<raft::Restored>> groups =
      replay->FinishDamaged(identity.node_id, term, &stored->log.hard_states);
  if (groups.status().code() == Code::kInvalidArgument) {
    const storage::WalDamage& first = damages.front();
    return Status::Corruption(
        first.what + ". Acknowledged writes were there" +
        (identity.cluster_id != 0 ? ", and " + groups.status().message() : std::string()) +
        ". Restore a copy of the data directory, or start without them after: truncate -s " +
        std::to_string(first.offset) + " '" + first.path + "' && rm '" + first.note_path + "'");
  }
  RETURN_IF_ERROR(groups.status());
  for (const storage::WalDamage& damage : damages) {
    LogWarning("{}. This node gets what it lacks from the others, and votes again when it has it",
               damage.what);
    RETURN_IF_ERROR(storage::CutDamage(fs, damage));
  }
  stored->groups = std::move(groups).value();
  return Status::Ok();
}

// To a store the end of its files may look like a torn tail, and no files like a new node.
Status CheckNothingLost(storage::FileSystem* fs, const storage::DataDirectory& directory,
                        const SlotMap& map, const std::vector<raft::Restored>& groups) {
  for (size_t i = 0; i < groups.size(); ++i) {
    const uint32_t id = map.groups()[i].id;
    const Result<uint64_t> had =
        storage::ReadNotedApplied(fs, directory.wal_path(), directory.identity().node_id, id);
    RETURN_IF_ERROR(had.status());
    const raft::Restored& group = groups[i];
    const uint64_t has = group.entries.empty() ? group.applied.index : group.entries.back().index;
    if (has >= had.value()) continue;
    return Status::Corruption(
        fmt::format("{} is damaged: it had entries up to {}, and those behind {} are gone. Replace "
                    "the node if it is one of a cluster. Else restore a copy of the data "
                    "directory, or go on without them after: rm '{}/applied'",
                    StorePath(directory, map, id), had.value(), has, directory.wal_path()));
  }
  return Status::Ok();
}

}  // namespace

std::string StorePath(const storage::DataDirectory& directory, const SlotMap& map,
                      uint32_t partition) {
  return partition == map.meta().id ? directory.meta_path() : directory.partition_path(partition);
}

Result<StoredGroups> OpenStoredGroups(
    storage::FileSystem* fs, const storage::DataDirectory& directory, const SlotMap& map,
    absl::FunctionRef<storage::StoreFactory*(const SlotMap::Row& row)> factory_of) {
  const storage::Identity& identity = directory.identity();
  RETURN_IF_ERROR(fs->CreateDirectory(directory.path() + "/partitions"));
  RETURN_IF_ERROR(fs->SyncDirectory(directory.path()));
  StoredGroups result;
  std::vector<replica::LogReplay::Stored> stored;
  for (const SlotMap::Row& row : map.groups()) {
    storage::StoreFactory* const factory = factory_of(row);
    const std::string path = StorePath(directory, map, row.id);
    RETURN_IF_ERROR(storage::SettleSwitch(factory, path));
    Result<std::unique_ptr<storage::Store>> store = factory->Open(path);
    RETURN_IF_ERROR(store.status());
    RETURN_IF_ERROR(data::CheckOrWriteIdentity(store.value().get(), identity.node_id, row.id));
    Result<replica::LogReplay::Stored> group =
        ReadStored(store.value().get(), identity.node_id, row.id);
    RETURN_IF_ERROR(group.status());
    stored.push_back(std::move(group).value());
    result.stores.push_back(std::move(store).value());
  }
  replica::LogReplay replay(std::move(stored));
  std::vector<storage::WalDamage> damages;
  Result<storage::WalRecovery> recovered = storage::RecoverWal(
      fs, directory.wal_path(), identity.node_id, identity.boot,
      [&replay](const storage::WalRecord& record) { return replay.Take(record); }, &damages);
  RETURN_IF_ERROR(recovered.status());
  result.log = std::move(recovered).value();
  if (!damages.empty()) {
    RETURN_IF_ERROR(ReplayDamaged(fs, identity, damages, &replay, &result));
    return result;
  }
  Result<std::vector<raft::Restored>> groups = replay.Finish(result.log.hard_states);
  RETURN_IF_ERROR(groups.status());
  result.groups = std::move(groups).value();
  RETURN_IF_ERROR(CheckNothingLost(fs, directory, map, result.groups));
  return result;
}

}  // namespace holdfast::engine
