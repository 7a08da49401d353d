// The rows of a search index in the order of a number. One thread at a time.
#pragma once

#include <cstdint>

#include "data/objects/counted_tree.h"

namespace holdfast::data {

#pragma pack(push, 4)
struct NumberEntry {
  uint64_t number = 0;
  uint32_t row = 0;

  bool IsBefore(const NumberEntry& other) const {
    return number != other.number ? number < other.number : row < other.row;
  }
  bool IsSame(const NumberEntry& other) const { return number == other.number && row == other.row; }
};
#pragma pack(pop)

using NumberTree = CountedTree<NumberEntry>;

}  // namespace holdfast::data
