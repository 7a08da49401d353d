#include "engine/store/stored_groups.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "base/log.h"
#include "data/split/inheritance.h"
#include "data/store/persist.h"
#include "raft/membership.h"
#include "replica/replay.h"
#include "storage/store/empty_store.h"
#include "storage/store/store_switch.h"

namespace holdfast::engine {
namespace {

// What the store of one partition says of its group.
Result<replica::LogReplay::Stored> ReadStored(storage::Store* store, uint64_t node_id,
                                              uint32_t partition, bool is_child) {
  const Result<data::AppliedState> applied = data::ReadApplied(store);
  RETURN_IF_ERROR(applied.status());
  const Result<std::string> record = data::ReadMembership(store);
  RETURN_IF_ERROR(record.status());
  raft::Membership members{{node_id}, {}, {}};
  if (is_child && applied.value().index == 0) members = MembersOfUnstarted();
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

// Opens a store, and reads what it says of its group. `*store` may stay null if it is damaged.
Result<replica::LogReplay::Stored> OpenGroup(storage::FileSystem* fs,
                                             storage::StoreFactory* factory,
                                             const std::string& path,
                                             const storage::Identity& identity, uint32_t id,
                                             bool is_child,
                                             std::unique_ptr<storage::Store>* store) {
  auto opened = OpenStore(factory, path, identity.node_id, id);
  if (opened.ok()) *store = std::move(opened).value();
  Result<replica::LogReplay::Stored> read =
      *store ? ReadStored(store->get(), identity.node_id, id, is_child) : opened.status();
  if (identity.cluster_id == 0 || (!read.ok() && read.status().code() != Code::kCorruption))
    return read;
  // A founded group got its members when the node entered the cluster: without them its files are
  // gone.
  std::string record;
  const bool is_readable = read.ok() && (is_child || read.value().applied.index > 0 ||
                                         (*store)->Get(data::kMembershipRecord, &record).ok());
  const auto marked = StoreDamage::PositionInMark(path, fs);
  if (is_readable && (!marked.has_value() || marked->index <= read.value().applied.index)) {
    if (StoreDamage::IsMarked(path, fs)) read.value().damage = raft::Damage::kState;
    return read;
  }
  replica::LogReplay::Stored group{id, {}, MembersOfUnstarted(), 0, raft::Damage::kPosition};
  group.is_readable = false;
  if (!marked.has_value()) return group;
  const Result<raft::Membership> members = raft::DecodeMembership(marked->membership);
  RETURN_IF_ERROR(members.status());
  group.applied = {marked->index, marked->term};
  group.membership = members.value();
  group.damage = raft::Damage::kState;
  return group;
}

Status SetDamagedAside(const storage::DataDirectory& directory, const SlotMap& map,
                       StoreDamage* damage, StoredGroups* stored) {
  for (size_t i = 0; i < stored->groups.size(); ++i) {
    raft::Restored& group = stored->groups[i];
    if (group.damage == raft::Damage::kNone) continue;
    stored->stores[i] = storage::NewEmptyStore();
    if (damage == nullptr) {
      group.left_at = UINT64_MAX;
      if (!group.entries.empty())
        group.applied = {group.entries.back().index, group.entries.back().term};
      group.entries.clear();
      continue;
    }
    const std::string path = StorePath(directory, map, map.all()[i].id);
    // The others have their marks, or are orphans, which may yet be copied from their parents.
    if (group.damage == raft::Damage::kPosition) {
      damage->Note(path, path + " lacks entries that are no longer in the log");
      RETURN_IF_ERROR(damage->MarkAll().status());
    }
    damage->Forget(path);
    LogWarning(
        "{} is damaged, and stays unused until a leader has sent its copy. Meanwhile"
        " this node {} in that group",
        path, group.damage == raft::Damage::kState ? "keeps its vote" : "has no vote");
  }
  return Status::Ok();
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
Status CheckNothingLost(const storage::DataDirectory& directory, const SlotMap& map,
                        const std::vector<replica::LogReplay::Stored>& stored,
                        const std::vector<raft::Restored>& groups) {
  for (size_t i = 0; i < groups.size(); ++i) {
    const uint32_t id = map.all()[i].id;
    const raft::Restored& group = groups[i];
    if (group.left_at == UINT64_MAX) continue;  // a recovery was taking it from another node
    if (group.damage != raft::Damage::kNone) continue;
    const uint64_t has = group.entries.empty() ? group.applied.index : group.entries.back().index;
    if (has >= stored[i].noted) continue;
    return Status::Corruption(
        fmt::format("{} is damaged: it had entries up to {}, and those behind {} are gone. Replace "
                    "the node if it is one of a cluster. Else restore a copy of the data "
                    "directory, or go on without them after: rm '{}/applied'",
                    StorePath(directory, map, id), stored[i].noted, has, directory.wal_path()));
  }
  return Status::Ok();
}

Status RemoveStoresOfGone(storage::FileSystem* fs, const storage::DataDirectory& directory,
                          const Shape& shape) {
  const std::string all = directory.path() + "/partitions";
  RETURN_IF_ERROR(fs->CreateDirectory(all));
  const Result<std::vector<std::string>> names = fs->List(all);
  RETURN_IF_ERROR(names.status());
  for (const std::string& name : names.value()) {
    uint32_t id = 0;
    const auto read = std::from_chars(name.data(), name.data() + name.size(), id);
    if (read.ec != std::errc() || id >= shape.next_id || shape.HasGroup(id)) continue;
    RETURN_IF_ERROR(storage::RemoveTree(fs, all + "/" + name));
  }
  return Status::Ok();
}

}  // namespace

Result<std::string> StoredGroups::LastRecord(size_t meta, std::string_view name) const {
  std::string key;
  data::AppendMetaKey(&key, KeySlot(name), 0, name);
  std::vector<data::StoredRecord> records;
  RETURN_IF_ERROR(data::ReadRecords(stores[meta].get(), {key}, {}, &records));
  data::Meta unused;
  std::string_view value;
  if (const auto& stored = records[0].value)
    RETURN_IF_ERROR(data::ParseMeta(*stored, &unused, &value));
  const auto take = [&](const data::Effect& effect) {
    const bool replaces =
        effect.kind == data::EffectKind::kPut || effect.kind == data::EffectKind::kDelete;
    if (replaces && effect.key == name) value = effect.value;
    return Status::Ok();
  };
  for (const raft::Entry& entry : groups[meta].entries) {
    if (entry.kind != raft::EntryKind::kData) continue;
    RETURN_IF_ERROR(data::ForEachEffect(*entry.payload, take));
  }
  return std::string(value);
}

raft::Membership MembersOfUnstarted() { return {{raft::kUnknownNode}, {}, {}}; }

Result<std::unique_ptr<storage::Store>> OpenStore(storage::StoreFactory* factory,
                                                  const std::string& path, uint64_t node_id,
                                                  uint32_t id) {
  RETURN_IF_ERROR(storage::SettleSwitch(factory, path));
  Result<std::unique_ptr<storage::Store>> store = factory->Open(path);
  RETURN_IF_ERROR(store.status());
  RETURN_IF_ERROR(data::CheckOrWriteIdentity(store.value().get(), node_id, id));
  return store;
}

Status AddCommitStatuses(const Shape::Change& change, CommitStatuses* commit_statuses) {
  for (size_t i = 0; i < change.commit_statuses.size(); ++i) {
    txn::CommitBoard::Told& told = (*commit_statuses)[change.repartition.parents.at(i).id];
    told.committed = change.commit_statuses[i].first;
    RETURN_IF_ERROR(txn::TermHistory::Decode(change.commit_statuses[i].second, &told.terms));
  }
  return Status::Ok();
}

Result<StoredChange> RecoverChange(const data::Repartition& repartition,
                                   storage::StoreFactory* factory, uint64_t node_id,
                                   absl::FunctionRef<std::string(uint32_t id)> path_of,
                                   absl::FunctionRef<bool(uint32_t id)> is_damaged) {
  const auto open = [&](const data::Share& group) {
    return OpenStore(factory, path_of(group.id), node_id, group.id);
  };
  data::SealRecord seal;
  std::vector<std::unique_ptr<storage::Store>> owned;
  std::vector<storage::Store*> sealed;
  bool has_damaged_parent = false;
  for (const data::Share& parent : repartition.parents) {
    if (is_damaged(parent.id)) {
      has_damaged_parent = true;
      continue;
    }
    Result<std::unique_ptr<storage::Store>> store = open(parent);
    RETURN_IF_ERROR(store.status());
    const auto own = data::ReadSeal(store.value().get(), parent.first);
    RETURN_IF_ERROR(own.status());
    if (!own.value().has_value() || own.value()->repartition != repartition) continue;
    seal = *own.value();
    sealed.push_back(owned.emplace_back(std::move(store).value()).get());
  }
  const bool is_sealed = sealed.size() == repartition.parents.size();
  // A parent that is damaged may have been sealed, and copied in part.
  const bool may_be_sealed = is_sealed || has_damaged_parent;
  StoredChange change{is_sealed, is_sealed};
  for (const data::Share& child : repartition.children) {
    if (is_damaged(child.id)) continue;
    Result<std::unique_ptr<storage::Store>> store = open(child);
    RETURN_IF_ERROR(store.status());
    const auto stored = ReadStored(store.value().get(), 0, child.id, /*is_child=*/true);
    RETURN_IF_ERROR(stored.status());
    change.is_done |= stored.value().applied.index > 0;
    if (!may_be_sealed || stored.value().applied.index > 0 || stored.value().left_at != 0) continue;
    // Whatever an earlier run had copied goes.
    store.value().reset();
    RETURN_IF_ERROR(factory->Destroy(path_of(child.id)));
    const Result<std::unique_ptr<storage::Store>> fresh = open(child);
    RETURN_IF_ERROR(fresh.status());
    if (!is_sealed) continue;
    RETURN_IF_ERROR(
        data::InheritStore(seal, sealed, child, fresh.value().get(), [] { return true; }));
  }
  return change;
}

Result<StoredShape> RecoverShape(storage::FileSystem* fs, const storage::DataDirectory& directory,
                                 uint32_t founded, const storage::LevelStoreOptions& options) {
  const Result<Shape> known = Shape::Decode(directory.identity().shape, founded);
  RETURN_IF_ERROR(known.status());
  StoredShape shape{known.value(), known.value(), {}};
  if (shape.known.version == 0) return shape;
  RETURN_IF_ERROR(RemoveStoresOfGone(fs, directory, shape.known));
  const auto factory = storage::NewLevelStoreFactory(fs, options);
  const auto path_of = [&directory](uint32_t id) { return directory.partition_path(id); };
  const auto is_damaged = [&](uint32_t id) {
    return directory.identity().cluster_id != 0 && StoreDamage::IsMarked(path_of(id), fs);
  };
  for (const Shape::Change& change : shape.known.changes) {
    const Result<StoredChange> stored = RecoverChange(
        change.repartition, factory.get(), directory.identity().node_id, path_of, is_damaged);
    RETURN_IF_ERROR(stored.status());
    if (stored.value().is_done) shape.effective.Finish(change.repartition.id());
    for (const data::Share& parent : change.repartition.parents) {
      if (stored.value().is_sealed) shape.handed_off.insert(parent.id);
    }
  }
  return shape;
}

void NoteOrphans(const data::Repartition& repartition,
                 std::vector<replica::LogReplay::Stored>* groups) {
  // If a child has started, its parents' stores had the seal, whose members are theirs.
  const auto parent = std::ranges::find_if(*groups, [&](const auto& one) {
    return std::ranges::count(repartition.parents, one.partition, &data::Share::id) > 0 &&
           one.damage == raft::Damage::kState && one.left_at == 0 &&
           one.applied.index >= std::max<uint64_t>(one.noted, 1);
  });
  if (parent == groups->end()) return;
  for (replica::LogReplay::Stored& one : *groups) {
    if (std::ranges::count(repartition.children, one.partition, &data::Share::id) == 0 ||
        one.noted > 0 || one.damage != raft::Damage::kNone)
      continue;
    one.start = {data::kInheritedIndex, data::kInheritedTerm};
    one.first_members = parent->membership;
  }
}

std::string StorePath(const storage::DataDirectory& directory, const SlotMap& map,
                      uint32_t partition) {
  return partition == map.meta().id ? directory.meta_path() : directory.partition_path(partition);
}

Result<StoredGroups> OpenStoredGroups(
    storage::FileSystem* fs, const storage::DataDirectory& directory, const SlotMap& map,
    absl::FunctionRef<storage::StoreFactory*(const SlotMap::Row& row)> factory_of,
    StoreDamage* damage) {
  const storage::Identity& identity = directory.identity();
  RETURN_IF_ERROR(fs->CreateDirectory(directory.path() + "/partitions"));
  RETURN_IF_ERROR(fs->SyncDirectory(directory.path()));
  StoredGroups result;
  std::vector<replica::LogReplay::Stored> stored;
  for (const SlotMap::Row& row : map.all()) {
    Result<replica::LogReplay::Stored> group =
        OpenGroup(fs, factory_of(row), StorePath(directory, map, row.id), identity, row.id,
                  row.id > map.meta().id, &result.stores.emplace_back());
    RETURN_IF_ERROR(group.status());
    const Result<uint64_t> noted =
        storage::ReadNotedApplied(fs, directory.wal_path(), identity.node_id, row.id);
    RETURN_IF_ERROR(noted.status());
    stored.emplace_back(std::move(group).value()).noted = noted.value();
  }
  const Result<Shape> shape = Shape::Decode(identity.shape, map.founded());
  RETURN_IF_ERROR(shape.status());
  for (const Shape::Change& change : shape.value().changes)
    NoteOrphans(change.repartition, &stored);
  replica::LogReplay replay(stored);
  std::vector<storage::WalDamage> damages;
  const auto take = [&](const storage::WalRecord& record) {
    if (identity.shape.empty() || map.Find(record.partition) != nullptr) return replay.Take(record);
    result.gone[record.partition] = UINT64_MAX;
    return Status::Ok();
  };
  Result<storage::WalRecovery> recovered = storage::RecoverWal(
      fs, directory.wal_path(), identity.node_id, identity.boot, take, &damages);
  RETURN_IF_ERROR(recovered.status());
  result.log = std::move(recovered).value();
  storage::HardStates needless;
  for (const auto& [id, state] : result.log.hard_states) {
    if (map.Find(id) == nullptr && !identity.shape.empty()) needless[id] = state;
  }
  for (const auto& [id, state] : needless) result.log.hard_states.erase(id);
  if (!needless.empty()) result.log.old_segments->TakeOver(needless);
  if (identity.cluster_id != 0) RETURN_IF_ERROR(replay.PlanRepairs(identity.node_id));
  if (damages.empty()) {
    Result<std::vector<raft::Restored>> groups = replay.Finish(result.log.hard_states);
    RETURN_IF_ERROR(groups.status());
    result.groups = std::move(groups).value();
    RETURN_IF_ERROR(CheckNothingLost(directory, map, stored, result.groups));
  } else {
    RETURN_IF_ERROR(ReplayDamaged(fs, identity, damages, &replay, &result));
  }
  RETURN_IF_ERROR(SetDamagedAside(directory, map, damage, &result));
  return result;
}

}  // namespace holdfast::engine
