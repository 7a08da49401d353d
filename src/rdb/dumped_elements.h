// Makes a collection of what a DUMP payload has, element by element: nothing else is kept of them,
// since a few compressed bytes may be millions. Any thread.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <cstdint>
#include <string>
#include <string_view>

#include "base/text_arena.h"
#include "data/objects/element_expiries.h"
#include "rdb/dump.h"

namespace holdfast::data {

class DumpedElements {
 public:
  // `type`: a list, set, hash or sorted set.
  DumpedElements(ObjectType type, DumpedValue* dumped) : type_(type), dumped_(*dumped) {}

  // The next item or member; of a hash fields and values in turn, of a sorted set members and
  // scores. False when it can't be one, as for all of these.
  [[nodiscard]] bool Take(std::string_view text);
  // An element as it is stored. `at_ms`: when it expires; 0: it doesn't.
  [[nodiscard]] bool Put(std::string_view name, std::string_view value, uint64_t at_ms = 0);
  // Gives a time to an element that was put without one. Names that aren't there are passed over,
  // as are a second time and the elements of types that can't expire. REQUIRES: no Put follows.
  void Expire(std::string_view name, int64_t at_ms);
  // There are no others.
  [[nodiscard]] bool Finish();

 private:
  // Behind each element. False when there are too many.
  bool Note();
  void SetTime(std::string_view name, int64_t at_ms);

  // The last time that Redis can write.
  static constexpr uint64_t kLastTime = (uint64_t{1} << 48) - 2;

  const ObjectType type_;
  DumpedValue& dumped_;
  ElementsHead head_;
  absl::flat_hash_set<std::string_view> names_;  // each comes once
  TextArena texts_;                              // that these are in
  bool has_name_ = false;                        // its value is next
  std::string name_;
};

}  // namespace holdfast::data
