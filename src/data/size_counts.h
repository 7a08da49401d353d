// How many keys of a database have values of which size, by type and power of two: INFO keysizes.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>

#include "data/objects/collection.h"
#include "data/objects/object.h"

namespace holdfast::data {

class SizeCounts {
 public:
  // Bin 0 has the empty values, bin n those from 2^(n-1) on.
  static constexpr size_t kBins = 42;

  // Counts a value in, or out with `by` -1: its length, or how many elements it has. Values that
  // are in the store only aren't counted.
  void Add(const Object& object, int by) {
    const ObjectType type = object.type();
    if (type == ObjectType::kString) {
      if (!object.cold()) At(type, object.value_size()) += static_cast<uint32_t>(by);
    } else if (const Collection* collection = object.collection()) {
      if (type < kEnd) At(type, collection->size()) += static_cast<uint32_t>(by);
    }
  }
  // A string has got another length.
  void Resize(size_t from, size_t to) {
    --At(ObjectType::kString, from);
    ++At(ObjectType::kString, to);
  }
  void Merge(const SizeCounts& other) {
    for (size_t i = 0; i < counts_.size(); ++i) counts_[i] += other.counts_[i];
  }
  uint32_t of(ObjectType type, size_t bin) const { return counts_[Row(type) + bin]; }

 private:
  static constexpr ObjectType kEnd = ObjectType::kSharedLock;  // Redis has none from there on
  static constexpr size_t Row(ObjectType type) { return static_cast<size_t>(type) * kBins; }
  uint32_t& At(ObjectType type, uint64_t size) {
    return counts_[Row(type) + std::min<size_t>(std::bit_width(size), kBins - 1)];
  }

  std::array<uint32_t, static_cast<size_t>(kEnd)* kBins> counts_ = {};
};

}  // namespace holdfast::data
