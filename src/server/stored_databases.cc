#include "server/stored_databases.h"

#include <algorithm>
#include <bit>
#include <map>
#include <set>
#include <utility>

#include "base/clock.h"
#include "cluster/meta/named.h"
#include "cluster/meta/reading.h"
#include "data/effect.h"
#include "data/store/persist.h"
#include "offline/stopped_node.h"
#include "storage/fs/overlay_file_system.h"

namespace holdfast::server {
namespace {

// Whether each key that the log has changed exists at its end, by physical database.
using LoggedKeys = std::map<uint32_t, std::map<std::string, bool, std::less<>>>;

bool HasExpiredBy(const data::Meta& meta, int64_t now_ms) {
  return !data::HasLease(meta.type) && meta.expire_at_ms > 0 && meta.expire_at_ms <= now_ms;
}

Status ReadLoggedKeys(const raft::Restored& log, data::DatabaseMap* map, LoggedKeys* keys) {
  const int64_t now_ms = SystemClock()->WallMs();
  const auto take = [&](const data::Effect& effect) {
    using enum data::EffectKind;
    if (effect.kind == kDatabases) return data::ParseDatabaseMap(effect.value, map);
    (*keys)[effect.database][std::string(effect.key)] =
        effect.kind != kDelete && effect.kind != kRemove && !HasExpiredBy(effect.meta, now_ms);
    return Status::Ok();
  };
  for (const raft::Entry& entry : log.entries) {
    if (entry.kind != raft::EntryKind::kData) continue;
    RETURN_IF_ERROR(data::ForEachEffect(*entry.payload, take));
  }
  return Status::Ok();
}

// The physical databases with keys. The store is ordered by slot and then by database, so this
// skips the rest of a database in each slot.
Result<std::set<uint32_t>> FindUsedDatabases(storage::Store* store, const data::DatabaseMap& map,
                                             const LoggedKeys& logged) {
  const int64_t now_ms = SystemClock()->WallMs();
  std::set<uint32_t> used;
  for (const auto& [database, keys] : logged) {
    if (std::ranges::any_of(keys, [](const auto& key) { return key.second; }))
      used.insert(database);
  }
  std::string from;
  data::AppendMetaKey(&from, 0, 0, "");
  while (!from.empty()) {
    const auto visit = [&](std::string_view record_key, std::string_view record) {
      uint16_t slot;
      uint32_t database;
      std::string_view key;
      if (!data::ParseMetaKey(record_key, &slot, &database, &key)) return false;
      if (map.IsLive(database) && !used.contains(database)) {
        const auto changed = logged.find(database);
        if (changed != logged.end() && changed->second.contains(key)) return true;
        data::Meta meta;
        std::string_view value;
        std::optional<data::ValuePieces> pieces;
        const bool is_read = data::ParseStoredMeta(record, &meta, &value, &pieces).ok();
        if (is_read && HasExpiredBy(meta, now_ms)) return true;
        used.insert(database);
      }
      const auto next_slot = static_cast<uint16_t>(slot + (database == UINT32_MAX ? 1 : 0));
      data::AppendMetaKey(&from, next_slot, database + 1, "");
      return false;
    };
    RETURN_IF_ERROR(store->Scan(std::exchange(from, {}), {}, visit));
  }
  return used;
}

Status AddPartition(const offline::Copy& copy, StoredDatabases* stored) {
  ASSIGN_OR_RETURN(data::DatabaseMap map, data::ReadDatabases(copy.store));
  LoggedKeys logged;
  RETURN_IF_ERROR(ReadLoggedKeys(*copy.log, &map, &logged));
  ASSIGN_OR_RETURN(const std::set<uint32_t> used, FindUsedDatabases(copy.store, map, logged));
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    if (used.contains(map.physical[db])) stored->with_keys |= 1u << db;
  }
  stored->in_memory |= map.in_memory;
  return Status::Ok();
}

// As cluster::Named::DatabasesOfOption, for the meta group of a node that hasn't swept yet.
Result<uint32_t> ReadDatabasesOfOption(const offline::Copy& meta) {
  uint32_t databases = 0;
  RETURN_IF_ERROR(meta.store->Scan({}, {}, [&](std::string_view record_key, std::string_view) {
    uint16_t slot;
    uint32_t database;
    std::string_view key;
    if (data::ParseMetaKey(record_key, &slot, &database, &key)) {
      databases |= cluster::DatabaseNamedBy(key);
    }
    return true;
  }));
  data::DatabaseMap map;
  LoggedKeys logged;
  RETURN_IF_ERROR(ReadLoggedKeys(*meta.log, &map, &logged));
  for (const auto& [key, exists] : logged[0]) databases |= cluster::DatabaseNamedBy(key);
  return databases;
}

// The overlay makes locks of its own in the place of files that it lacks.
void HideLocks(const std::string& directory, storage::OverlayFileSystem* overlay) {
  (void)overlay->Remove(directory + storage::kLockFile);
  for (const std::string& parent : {directory, directory + "/partitions"}) {
    const Result<std::vector<std::string>> names = overlay->List(parent);
    if (!names.ok()) continue;
    for (const std::string& name : names.value()) {
      (void)overlay->Remove(parent + '/' + name + "/LOCK");
    }
  }
}

}  // namespace

Status CheckDatabases(const engine::Config& config, const StoredDatabases& stored) {
  const int needed = std::bit_width(stored.with_keys | stored.unexplained);
  if (needed > config.databases) {
    const bool has_keys = (stored.with_keys >> (needed - 1) & 1) != 0;
    return Status::InvalidArgument(fmt::format(
        "databases is {}, but database {} {}, and clients couldn't reach it: set databases to {}. "
        "To do without that database, send FLUSHDB DISK in it first, which deletes its keys",
        config.databases, needed - 1, has_keys ? "has keys" : "is in memory only", needed));
  }
  const uint32_t unnamed = stored.unexplained & ~config.MemoryDatabases();
  if (unnamed == 0) return Status::Ok();
  return Status::InvalidArgument(
      fmt::format("memory-databases doesn't name {0}, but an earlier release has left that in "
                  "memory only, where a restart empties it. To keep it so, add {0} to "
                  "memory-databases. To make it durable, send FLUSHDB DISK in each such database, "
                  "which deletes its keys: at a node that "
                  "runs, or after one start with the option",
                  engine::DatabaseList(unnamed)));
}

Status HasKeysOnDisk(uint32_t db) {
  return Status::InvalidArgument(fmt::format(
      "memory-databases names database {}, which has keys on disk. To keep them, take it out of "
      "the option. To delete them, send FLUSHDB MEMORY in that database: at a node that runs, or "
      "after one start without the option",
      db));
}

Result<StoredDatabases> ReadStoredDatabases(const std::string& directory) {
  std::string path = directory;
  while (path.size() > 1 && path.ends_with('/')) path.pop_back();
  storage::OverlayFileSystem overlay(storage::PosixFileSystem());
  HideLocks(path, &overlay);
  ASSIGN_OR_RETURN(offline::StoppedNode node, offline::StoppedNode::Open(&overlay, path));
  StoredDatabases stored;
  for (const engine::SlotMap::Row& row : node.map().partitions()) {
    RETURN_IF_ERROR(AddPartition(node.CopyOf(row), &stored));
  }
  if (cluster::Reading::TellsOfDatabases(path)) return stored;
  ASSIGN_OR_RETURN(const uint32_t of_option, ReadDatabasesOfOption(node.CopyOf(node.map().meta())));
  stored.unexplained = stored.in_memory & ~of_option;
  return stored;
}

}  // namespace holdfast::server
