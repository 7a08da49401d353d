// Which of a node's stores are damaged (docs/design.md#a-damaged-store-is-replaced). Stores are
// named by their paths.
//
// `<store>/DAMAGED`, the *mark*, has the reason as text. It tells the next start not to load the
// store, and goes with the directory when a snapshot takes its place.
// `<dir>/damages` has the numbers of a History as text. Nothing depends on it but metrics and the
// limit of restarts.
//
// Any thread.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <string>

#include "base/status.h"

namespace holdfast::engine {

class StoreDamage {
 public:
  explicit StoreDamage(const std::string& directory);

  // The store is to be replaced. False: that was known.
  bool Condemn(const std::string& store, const std::string& why);
  bool IsCondemned(const std::string& store) const;
  // The store isn't used any more.
  void Forget(const std::string& store);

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
  static bool IsMarked(const std::string& store);
  // Marks the condemned stores, durably. False: there was no new one.
  Result<bool> MarkAll();
  // Counts a restart for a repair. False: there have been too many within an hour.
  bool MayRestart();

 private:
  void Save();

  const std::string path_;
  std::mutex files_mutex_;  // is held while the disk is used, so no loop may take it
  mutable std::mutex mutex_;
  std::map<std::string, std::string> condemned_;  // with the reasons; guarded by mutex_
  History history_;                               // guarded by mutex_
};

}  // namespace holdfast::engine
