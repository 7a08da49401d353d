// Changes of a segment's trees that wait to be made in the order of their keys. A build comes to
// the keys in random order, and in a large tree each would miss the cache at every level.
//
//     Add ──▶ gathered ──TakeFirst──▶ being sorted ──TakeFirst──▶ the tree
//
// The sort is a quicksort that does only what the next few changes need, so no step takes long.
// Changes of the same entry keep their order. One thread at a time.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "search/index/row_set.h"

namespace holdfast::search {

struct TreeChange {
  uint16_t tree = 0;
  uint64_t number = 0;        // the entry's key in a tree of numbers
  std::string_view tag = {};  // or in one of tags
  RowId row = 0;
  bool adds = true;  // false: it removes the entry
};

class TreeChanges {
 public:
  size_t size() const { return gathered_.items.size() + sorted_.items.size() - taken_; }
  bool empty() const { return size() == 0; }
  // Whether the gathered changes have to be taken before more are added.
  bool is_full() const;
  bool is_sorting() const { return !piece_ends_.empty(); }
  size_t MemoryBytes() const { return gathered_.MemoryBytes() + sorted_.MemoryBytes(); }

  // Copies the tag.
  void Add(const TreeChange& change);
  // Visits the next few changes, and forgets them. Begins to sort the gathered ones if no others
  // are left. REQUIRES: !empty().
  void TakeFirst(absl::FunctionRef<void(const TreeChange&)> visit);

 private:
  struct Item {
    uint64_t key;  // the number, or the first bytes of the tag
    uint32_t arrival;
    RowId row;
    uint32_t tag_at;  // in Batch::tags, where it has its length in front; kNoTag for a number
    uint16_t tree;
    bool adds;
  };
  struct Batch {
    std::vector<Item> items;
    std::string tags;

    std::string_view TagOf(const Item& item) const;
    bool IsBefore(const Item& a, const Item& b) const;
    size_t MemoryBytes() const { return items.size() * sizeof(Item) + tags.size(); }
  };
  static constexpr uint32_t kNoTag = UINT32_MAX;

  // Divides the first piece into smaller and larger items. REQUIRES: it has three at least.
  void DivideFirstPiece();

  Batch gathered_;
  Batch sorted_;
  size_t taken_ = 0;  // of sorted_
  // The rest of sorted_ consists of pieces, each with smaller items than the next. The end of the
  // first piece is last here.
  std::vector<size_t> piece_ends_;
};

}  // namespace holdfast::search
