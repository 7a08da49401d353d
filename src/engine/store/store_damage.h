// Which of a node's stores are damaged (docs/design.md#a-damaged-store-is-replaced). Stores are
// named by their paths.
//
// `<store>/DAMAGED`, the *mark*, tells the next start not to load the store, and goes with the
// directory when a snapshot takes its place. Its first line is the reason. If the store's Position
// was known, its fields (base/fields.h) and their XXH3 (u64) follow: the store may not open again.
// `<dir>/damages` has the numbers of a History as text. Nothing depends on it but metrics and the
// limit of restarts.
//
// Any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <tuple>

#include "base/status.h"
#include "storage/fs/file_system.h"

namespace holdfast::engine {

class StoreDamage {
 public:
  explicit StoreDamage(const std::string& directory);

  // The store is to be replaced. False: that was known.
  bool Condemn(const std::string& store, const std::string& why);
  bool IsCondemned(const std::string& store) const;
  // The store isn't used any more.
  void Forget(const std::string& store);

  struct Position {
    uint64_t index = 0;
    uint64_t term = 0;
    std::string membership;  // encoded
    static auto Fields(auto& self) { return std::tie(self.index, self.term, self.membership); }
  };
  // The store has this entry, durably. An empty membership is the one of the last call. False: the
  // log has to keep its entries nevertheless, since the store is marked with an earlier one.
  bool NoteStored(const std::string& store, Position position);

  // Children that wait in vain for a snapshot, and that a start would copy from their parents.
  std::atomic<int> orphans{0};

  struct History {
    int64_t damages = 0;
    int64_t last_damage_s = 0;  // Unix time, as the other one
    int64_t restarts = 0;       // since first_restart_s
    int64_t first_restart_s = 0;
  };
  History history() const;

  // ---- These block on the disk.
  // Condemns a store that has failed a checksum, and logs and counts that once.
  void Note(const std::string& store, const std::string& why);
  // Counts damage for the metrics.
  void Count();
  static bool IsMarked(const std::string& store,
                       storage::FileSystem* fs = storage::PosixFileSystem());
  static std::optional<Position> PositionInMark(const std::string& store, storage::FileSystem* fs);
  static Status Mark(const std::string& store, std::string_view mark, storage::FileSystem* fs);
  // For a store that is used in spite of its mark.
  static Status Unmark(const std::string& store);
  // Marks the condemned stores, durably. False: there was no new one.
  Result<bool> MarkAll();
  // Counts a restart for a repair. False: there have been too many within an hour.
  bool MayRestart();

 private:
  void Save();

  const std::string path_;
  std::mutex files_mutex_;  // is held while the disk is used, so no loop may take it
  mutable std::mutex mutex_;
  struct Known {
    std::string why;  // it is condemned; empty: it isn't
    Position position;
    bool is_marked = false;
  };
  std::map<std::string, Known> stores_;  // guarded by mutex_
  History history_;                      // guarded by mutex_
};

}  // namespace holdfast::engine
