// The items of a large list that are in the store only (data/README.md#lists-larger-than-memory).
// Plain data: any thread.
#pragma once

#include <cstddef>
#include <cstdint>

namespace holdfast::data {

// A list that takes this much memory may leave its middle in the store.
inline constexpr size_t kLargeListBytes = size_t{1} << 20;
// A list of this size never becomes cold as a whole: to find its ends again, the store would have
// to pass over the deleted records of all items that were popped.
inline constexpr uint64_t kBacklogBytes = uint64_t{16} << 20;
// As a number of items at an end: the whole list.
inline constexpr uint64_t kAllItems = INT64_MAX;

struct ListMiddle {
  // Its items are the store's records with positions in [first, last]. Memory has none there.
  int64_t first = INT64_MIN;
  int64_t last = INT64_MAX;
  uint64_t count = 0;
  uint64_t bytes = 0;       // of memory that they would take, roughly
  bool is_regular = false;  // all positions are known to be multiples of ListObject::kGap

  bool Has(int64_t position) const { return position >= first && position <= last; }
  bool operator==(const ListMiddle&) const = default;
};

// The items to read of a key, if it is a list.
struct ListRead {
  uint64_t front = kAllItems;  // at least so many from each end
  uint64_t back = 0;
  size_t least_bytes = 0;  // from an end of which any are read
  // With items: the ends are those of this middle, which belongs to the list of this generation.
  ListMiddle middle = {};
  uint64_t generation = 0;
};

}  // namespace holdfast::data
