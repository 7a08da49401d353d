#include "engine/empty_node.h"

#include <algorithm>
#include <memory>

#include "base/log.h"
#include "data/effect.h"
#include "data/store/persist.h"
#include "data/store/record.h"
#include "engine/store/stored_groups.h"
#include "storage/identity.h"
#include "storage/store/store.h"
#include "storage/wal/wal_reader.h"

namespace holdfast::engine {
namespace {

// Whether the store has a key of any database, SELECT's or Holdfast's own, or a receipt.
Result<bool> HasData(storage::Store* store) {
  const Result<data::DatabaseMap> databases = data::ReadDatabases(store);
  RETURN_IF_ERROR(databases.status());
  bool found = false;
  RETURN_IF_ERROR(store->Scan({}, {}, [&](std::string_view record_key, std::string_view) {
    // Elements, their expiries and pieces of values belong to a key, or are garbage; and so are
    // keys that were flushed.
    constexpr std::string_view kParts = "exgls";
    uint16_t slot;
    uint32_t database;
    std::string_view key;
    found = kParts.find(record_key[0]) == std::string_view::npos &&
            (!data::ParseMetaKey(record_key, &slot, &database, &key) ||
             databases.value().IsLive(database));
    return !found;
  }));
  return found;
}

// Sets `*found` when the entry does more than delete.
Status LookForEffects(std::string_view payload, bool* found) {
  return data::ForEachEffect(payload, [found](const data::Effect& effect) {
    *found |= effect.kind != data::EffectKind::kDelete;
    return Status::Ok();
  });
}

// Whether the log has something that the stores haven't. They are empty, so nothing is deleted.
Result<bool> HasEffects(const raft::Restored& group) {
  bool found = false;
  for (const raft::Entry& entry : group.entries) {
    if (entry.kind != raft::EntryKind::kData) continue;
    RETURN_IF_ERROR(LookForEffects(*entry.payload, &found));
  }
  return found;
}

// Whether changes wait for log-archive-dir. After a FLUSHALL by accident they are the only copy of
// what was written last.
Result<bool> OwesToArchive(storage::FileSystem* fs, const storage::DataDirectory& node) {
  const Result<bool> archives = fs->Exists(node.outbox_path());
  if (!archives.ok() || !archives.value()) return archives;
  const Result<std::vector<storage::SegmentFile>> segments =
      storage::FindSegments(fs, node.wal_path());
  RETURN_IF_ERROR(segments.status());
  bool found = false;
  const auto look = [&found](const storage::WalRecord& record) {
    if (found || record.kind != storage::WalKind::kData) return Status::Ok();
    return LookForEffects(record.payload, &found);
  };
  for (size_t i = 0; i < segments.value().size() && !found; ++i) {
    bool is_whole;
    RETURN_IF_ERROR(storage::ReadSegment(fs, segments.value()[i], look, &is_whole).status());
  }
  return found;
}

// Whether it has led its partitions. Else it was ended as it entered a cluster, which may know it
// by its id already.
bool RanAlone(const StoredGroups& stored) {
  return std::any_of(stored.groups.begin(), stored.groups.end(), [](const raft::Restored& group) {
    return group.applied.index != 0 || !group.entries.empty();
  });
}

Result<bool> HoldsNothing(const StoredGroups& stored) {
  for (const auto& store : stored.stores) {
    const Result<bool> has_data = HasData(store.get());
    if (!has_data.ok() || has_data.value()) return has_data.ok() ? false : has_data;
  }
  for (const raft::Restored& group : stored.groups) {
    const Result<bool> has_effects = HasEffects(group);
    if (!has_effects.ok() || has_effects.value()) return has_effects.ok() ? false : has_effects;
  }
  return true;
}

// A node that joins makes its stores for the cluster's number of partitions, before its identity
// has that number. If it was ended in between, they go. False: they aren't such ones.
Result<bool> RemoveBlankStores(storage::FileSystem* fs, const storage::DataDirectory& node,
                               storage::StoreFactory* factory) {
  if (node.used()) return false;
  const std::string partitions = node.path() + "/partitions";
  const Result<std::vector<std::string>> names = fs->List(partitions);
  RETURN_IF_ERROR(names.status());
  std::vector<std::string> paths = {node.meta_path()};
  for (const std::string& name : names.value()) {
    const bool is_store = name.find_first_not_of("0123456789") == std::string::npos;
    if (is_store) paths.push_back(partitions + "/" + name);
  }
  for (const std::string& path : paths) {
    const Result<bool> exists = fs->Exists(path);
    RETURN_IF_ERROR(exists.status());
    if (!exists.value()) continue;
    const Result<std::unique_ptr<storage::Store>> store = factory->Open(path);
    RETURN_IF_ERROR(store.status());
    const Result<data::AppliedState> applied = data::ReadApplied(store.value().get());
    RETURN_IF_ERROR(applied.status());
    const Result<bool> has_data = HasData(store.value().get());
    RETURN_IF_ERROR(has_data.status());
    if (applied.value().index != 0 || has_data.value()) return false;
  }
  for (const std::string& path : paths) RETURN_IF_ERROR(factory->Destroy(path));
  return true;
}

}  // namespace

Result<bool> ForgetEmptyNode(storage::FileSystem* fs, const std::string& directory) {
  const std::string identity = directory + "/identity";
  // A node that waits for others to found a cluster with has neither, and keeps its id.
  bool has_run = false;
  for (const char* name : {"/wal", "/partitions"}) {
    const Result<bool> exists = fs->Exists(directory + name);
    RETURN_IF_ERROR(exists.status());
    has_run |= exists.value();
  }
  const Result<bool> is_node = fs->Exists(identity);
  RETURN_IF_ERROR(is_node.status());
  if (!has_run || !is_node.value()) return true;
  const Result<storage::DataDirectory> opened = storage::OpenDataDirectory(fs, directory, 0);
  RETURN_IF_ERROR(opened.status());
  const storage::DataDirectory& node = opened.value();
  if (node.identity().cluster_id != 0 || !node.identity().shape.empty()) return false;

  const SlotMap map = SlotMap::Founded(node.identity().partitions);
  const auto factory = storage::NewLevelStoreFactory(fs, storage::LevelStoreOptions());
  // It keeps its id, by which the cluster may know it.
  const Result<bool> was_joining = RemoveBlankStores(fs, node, factory.get());
  if (!was_joining.ok() || was_joining.value()) return was_joining.ok() ? false : was_joining;
  {
    const Result<StoredGroups> stored =
        OpenStoredGroups(fs, node, map, [&factory](const SlotMap::Row&) { return factory.get(); });
    RETURN_IF_ERROR(stored.status());
    if (!RanAlone(stored.value())) return false;
    const Result<bool> nothing = HoldsNothing(stored.value());
    if (!nothing.ok() || !nothing.value()) return nothing;
  }
  const Result<bool> owes = OwesToArchive(fs, node);
  if (!owes.ok() || owes.value()) return owes.ok() ? false : owes;
  // The log goes first and as a whole, since a part of it, or one without its stores, looks like
  // damage. The identity goes last: nothing may be left that belongs to it.
  const std::string doomed = node.wal_path() + ".empty";
  RETURN_IF_ERROR(storage::RemoveTree(fs, doomed));
  const Result<bool> has_log = fs->Exists(node.wal_path());
  RETURN_IF_ERROR(has_log.status());
  if (has_log.value()) {
    RETURN_IF_ERROR(fs->Rename(node.wal_path(), doomed));
    RETURN_IF_ERROR(fs->SyncDirectory(directory));
    RETURN_IF_ERROR(storage::RemoveTree(fs, doomed));
  }
  for (const SlotMap::Row& row : map.groups()) {
    RETURN_IF_ERROR(factory->Destroy(StorePath(node, map, row.id)));
  }
  RETURN_IF_ERROR(storage::RemoveTree(fs, directory + "/partitions"));
  RETURN_IF_ERROR(fs->Remove(identity));
  RETURN_IF_ERROR(fs->SyncDirectory(directory));
  // A machine's image may have been made while the node ran.
  RETURN_IF_ERROR(fs->Truncate(directory + "/lock", 0));
  LogNotice("{} was the data directory of a node without data, and is that of a new node now",
            directory);
  return true;
}

}  // namespace holdfast::engine
