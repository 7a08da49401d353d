#include "search/index/row_set.h"

#include <roaring/roaring.h>

#include <algorithm>

namespace holdfast::search {

void RowSet::Free::operator()(roaring_bitmap_s* bitmap) const { roaring_bitmap_free(bitmap); }

RowSet RowSet::Adopt(roaring_bitmap_s* bitmap) {
  RowSet set;
  set.bitmap_.reset(bitmap);
  set.size_ = static_cast<uint32_t>(roaring_bitmap_get_cardinality(bitmap));
  return set;
}

roaring_bitmap_s* RowSet::MakeBitmap() {
  if (bitmap_ == nullptr) {
    bitmap_.reset(roaring_bitmap_create());
    if (!empty()) roaring_bitmap_add(bitmap_.get(), only_);
  }
  return bitmap_.get();
}

bool RowSet::Contains(RowId row) const {
  return bitmap_ != nullptr ? roaring_bitmap_contains(bitmap_.get(), row)
                            : !empty() && row == only_;
}

void RowSet::ForEachFrom(RowId first, absl::FunctionRef<bool(RowId)> visit) const {
  if (bitmap_ == nullptr) {
    if (!empty() && only_ >= first) visit(only_);
    return;
  }
  roaring_uint32_iterator_t at;
  roaring_init_iterator(bitmap_.get(), &at);
  if (first > 0) roaring_move_uint32_iterator_equalorlarger(&at, first);
  while (at.has_value && visit(at.current_value)) roaring_advance_uint32_iterator(&at);
}

void RowSet::ForEachBatch(absl::FunctionRef<void(std::span<const RowId>)> visit) const {
  if (bitmap_ == nullptr) return visit({&only_, size_});
  roaring_uint32_iterator_t at;
  roaring_init_iterator(bitmap_.get(), &at);
  RowId rows[kBatch];
  while (const uint32_t count = roaring_read_uint32_iterator(&at, rows, kBatch))
    visit({rows, count});
}

// A container has the rows of a range of 65,536: as two bytes each, or as 8 KB of bits.
size_t RowSet::MemoryBytes() const {
  if (bitmap_ == nullptr) return 0;
  const auto containers = static_cast<size_t>(bitmap_->high_low_container.size);
  return 64 + containers * 48 + std::min(size() * 3, containers * 8192);
}

// Each pass follows one more pointer, towards the end of the last container.
void RowSet::Prefetch(std::span<RowSet* const> sets) {
  for (const RowSet* const set : sets) PrefetchLine(set->bitmap_.get());
  for (int pass = 0; pass < 3; ++pass) {
    for (const RowSet* const set : sets) {
      if (set->bitmap_ == nullptr || set->empty()) continue;
      const roaring_array_t& all = set->bitmap_->high_low_container;
      const int last = all.size - 1;
      if (pass == 0) PrefetchLine(&all.containers[last]);
      if (pass == 1) PrefetchLine(all.containers[last]);
      if (pass != 2 || all.typecodes[last] != ARRAY_CONTAINER_TYPE_CODE) continue;
      const auto* const rows = static_cast<const array_container_t*>(all.containers[last]);
      PrefetchLine(rows->array + rows->cardinality - 1);
    }
  }
}

bool RowSet::Add(RowId row) {
  if (bitmap_ == nullptr && (empty() || row == only_)) {
    if (!empty()) return false;
    only_ = row;
  } else if (!roaring_bitmap_add_checked(MakeBitmap(), row)) {
    return false;
  }
  ++size_;
  return true;
}

bool RowSet::Remove(RowId row) {
  if (!Contains(row)) return false;
  if (--size_ == 0) {
    bitmap_.reset();
  } else {
    roaring_bitmap_remove(bitmap_.get(), row);
  }
  return true;
}

void RowSet::AddAll(const RowSet& other) {
  // A union copies each container that it changes.
  constexpr size_t kAddedOneByOne = 64;
  if (other.size() <= kAddedOneByOne) {
    return other.ForEach([this](RowId row) {
      Add(row);
      return true;
    });
  }
  roaring_bitmap_or_inplace(MakeBitmap(), other.bitmap_.get());
  *this = Adopt(bitmap_.release());
}

RowSet RowSet::Intersection(const RowSet& other) const {
  if (bitmap_ != nullptr && other.bitmap_ != nullptr) {
    return Adopt(roaring_bitmap_and(bitmap_.get(), other.bitmap_.get()));
  }
  const RowId row = bitmap_ == nullptr ? only_ : other.only_;
  RowSet both;
  if (Contains(row) && other.Contains(row)) both.Add(row);
  return both;
}

RowSet RowSet::Without(const RowSet& other) const {
  if (bitmap_ != nullptr && other.bitmap_ != nullptr) {
    return Adopt(roaring_bitmap_andnot(bitmap_.get(), other.bitmap_.get()));
  }
  const RowId row = bitmap_ == nullptr ? only_ : other.only_;
  RowSet rest;
  rest.AddAll(*this);
  if (other.Contains(row)) rest.Remove(row);
  return rest;
}

}  // namespace holdfast::search
