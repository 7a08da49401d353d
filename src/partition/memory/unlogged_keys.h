// The keys of databases in memory that the present request has changed. No batch has their effects,
// so this is all that is known of them (docs/design.md#a-database-in-memory-has-no-log).
//
// Loop thread of the partition's core only.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "data/effect.h"
#include "data/table.h"

namespace holdfast::engine {

class UnloggedKeys {
 public:
  bool empty() const { return keys_.empty(); }
  size_t bytes() const { return names_.size() + keys_.size() * sizeof(Noted); }
  // The memory that the request has added to its keys, after its first change.
  size_t growth() const { return static_cast<size_t>(std::max<int64_t>(growth_, 0)); }

  void Add(const data::Effect& effect) {
    names_.append(effect.key);
    keys_.push_back({effect.hash, names_.size(), effect.database, effect.slot});
  }
  void AddGrowth(int64_t bytes) { growth_ += bytes; }
  // Calls visit(physical database, key), also several times for one key.
  template <typename Visit>
  void ForEach(Visit visit) const {
    size_t begin = 0;
    for (const Noted& key : keys_) {
      const std::string_view name(names_.data() + begin, key.end - begin);
      visit(key.database, data::HashedKey{name, key.hash, key.slot});
      begin = key.end;
    }
  }
  void Clear() {
    if (keys_.empty() && growth_ == 0) return;
    const bool is_large = bytes() > kKeptBytes;
    names_.clear();
    keys_.clear();
    growth_ = 0;
    if (!is_large) return;
    names_.shrink_to_fit();
    keys_.shrink_to_fit();
  }

 private:
  static constexpr size_t kKeptBytes = 64 << 10;
  struct Noted {
    uint64_t hash;
    size_t end;  // of its name in names_
    uint32_t database;
    uint16_t slot;
  };

  std::string names_;
  std::vector<Noted> keys_;
  int64_t growth_ = 0;
};

}  // namespace holdfast::engine
