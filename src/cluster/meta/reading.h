// What a node's files, variables and flags say about things that all nodes share, as digests. The
// data directory keeps the last such reading, so that a start can tell what has been edited since.
//
// `<dir>/reading` is text:
//
//   1 <the node's id>
//   <SHA-256> user/<name>        of the user's rules, as ACL LIST shows them
//   <SHA-256> setting/<name>     of the value of requirepass or of a cluster-wide option, unless
//                                that is the default
//
// Until the first start after a restore, it may instead be the word "restored".
//
// Any thread. The functions that name a directory block on the disk.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "cluster/meta/users.h"
#include "config/config.h"
#include "storage/fs/file_system.h"

namespace holdfast::cluster {

class Reading {
 public:
  Reading(const engine::CommandTable& table, const engine::Config& config, const UserMap& users);
  // Nullopt: the directory's node has stored none, as in releases up to 0.5.0.
  static std::optional<Reading> StoredIn(const std::string& directory);
  Status StoreIn(const std::string& directory, uint64_t node_id) const;
  // Whether each database that the option has put in memory has a record (named.h), so that the
  // others are there by FLUSHDB MEMORY. So it is once a reading is stored, and after NoteRestored.
  static bool TellsOfDatabases(const std::string& directory);
  // For the directory of a backup that has such records.
  static Status NoteRestored(storage::FileSystem* fs, const std::string& directory);

  void SetUsers(const engine::CommandTable& table, const UserMap& users);
  void SetOptions(const engine::Config& config);
  void Forget(std::string_view key) { digests_.erase(std::string(key)); }

  // By UserKey and SettingKey.
  const std::map<std::string, std::string, std::less<>>& digests() const { return digests_; }
  // Empty without one.
  std::string_view DigestOf(std::string_view key) const;
  bool operator==(const Reading&) const = default;

 private:
  Reading() = default;

  std::map<std::string, std::string, std::less<>> digests_;
};

// Refuses a requirepass that a line for the default user would keep from counting. A password that
// has been replaced in that line since, as by ACL SAVE, may stay in the configuration.
Status CheckRequirepass(const engine::Config& config, const UserMap& users);

}  // namespace holdfast::cluster
