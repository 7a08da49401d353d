// A change of a key in a history, as clients get it. Any thread.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "data/effect.h"

namespace holdfast::data {

// Its views point into a payload or a record.
struct Change {
  enum class Kind : uint8_t { kSet, kDeleted, kExpired };

  Kind kind = Kind::kSet;
  uint32_t version = 0;  // 0 unless it is set, as `created`
  uint64_t revision = 0;
  uint64_t created = 0;
  uint64_t previous = 0;  // see OfHistory
  uint64_t session = 0;   // SessionId::number of the one that the key ends with; 0: none
  int64_t ms = 0;
  std::string_view name;
  std::string_view value;
  std::string_view record;  // of a set: the key's meta record, which ends with `value`

  bool is_set() const { return kind == Kind::kSet; }
};

// The changes that effects make in one history. A key that a transaction changes twice is there
// once: in the place of the first change, and as the last one leaves it.
class ChangeList {
 public:
  // REQUIRES: the effect is of the history, comes from ForEachEffect, and in the order of the log.
  void Add(const Effect& effect);
  std::vector<Change>& changes() { return changes_; }

 private:
  // In a transaction with fewer changes, names are compared one by one.
  static constexpr size_t kMany = 16;

  // The change of this name in the last transaction; null without one.
  Change* FindInLast(std::string_view name);

  std::vector<Change> changes_;
  size_t last_begin_ = 0;                                 // where the last transaction begins
  absl::flat_hash_map<std::string_view, size_t> places_;  // of its first changes, if there are many
};

}  // namespace holdfast::data
