// A set of rows: a compressed bitmap (CRoaring). One of a single row, as most values of a unique
// tag have, allocates nothing. One thread at a time.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

struct roaring_bitmap_s;

namespace holdfast::search {

// A key's number in its segment (segment.h). It differs from node to node, and is used again.
using RowId = uint32_t;

// g++ drops a function that only prefetches, unless it has an `asm`.
inline void PrefetchLine(const void* address) {
  __builtin_prefetch(address);
  asm volatile("");
}

class RowSet {
 public:
  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  bool Contains(RowId row) const;
  // Visits the rows in rising order until `visit` returns false. It may throw.
  void ForEach(absl::FunctionRef<bool(RowId)> visit) const { ForEachFrom(0, visit); }
  void ForEachFrom(RowId first, absl::FunctionRef<bool(RowId)> visit) const;
  // Visits them a few at a time, which is quicker.
  static constexpr size_t kBatch = 256;
  void ForEachBatch(absl::FunctionRef<void(std::span<const RowId>)> visit) const;
  // An estimate, of the work of combining it with another set as well.
  size_t MemoryBytes() const;

  // Before a new row is added to each. Their cache misses then overlap.
  static void Prefetch(std::span<RowSet* const> sets);

  // These return whether the set has changed.
  bool Add(RowId row);
  bool Remove(RowId row);
  void AddAll(const RowSet& other);
  RowSet Intersection(const RowSet& other) const;
  RowSet Without(const RowSet& other) const;

 private:
  struct Free {
    void operator()(roaring_bitmap_s* bitmap) const;
  };
  static RowSet Adopt(roaring_bitmap_s* bitmap);
  roaring_bitmap_s* MakeBitmap();

  std::unique_ptr<roaring_bitmap_s, Free> bitmap_;
  uint32_t size_ = 0;
  RowId only_ = 0;  // if it has a row and no bitmap
};

}  // namespace holdfast::search
