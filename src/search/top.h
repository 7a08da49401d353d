// The first so many of any number of items, by an order without ties.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>
#include "search/work.h"

namespace holdfast::search {

inline constexpr uint64_t kMostResults = 1'000'000;  // offset and count together

template <typename T, typename Less>
class Top {
 public:
  // REQUIRES: most <= kMostResults.
  Top(uint64_t most, Less less, Work* work) : most_(most), less_(less), work_(*work) {}

  // The item that the next one would replace; null while there is room.
  const T* last() const { return most_ > 0 && items_.size() == most_ ? &items_.front() : nullptr; }
  bool Wants(const T& item) const { return last() != nullptr ? less_(item, *last()) : most_ > 0; }

  // Moves from the item only if it is wanted.
  void Offer(T&& item) {
    if (!Wants(item)) return;
    if (last() != nullptr) {
      std::pop_heap(items_.begin(), items_.end(), less_);
      items_.back() = std::move(item);
      std::push_heap(items_.begin(), items_.end(), less_);
      return work_.Add(4);
    }
    // Many items aren't to be moved: that couldn't give way.
    if (items_.size() == 1024 || most_ <= 16) items_.reserve(most_);
    items_.push_back(std::move(item));
    if (last() != nullptr) std::make_heap(items_.begin(), items_.end(), CountingLess());
  }

  // In order. Nothing may follow.
  std::vector<T> Take() {
    std::sort(items_.begin(), items_.end(), CountingLess());
    return std::move(items_);
  }

 private:
  auto CountingLess() {
    return [this](const T& a, const T& b) {
      work_.Step();
      return less_(a, b);
    };
  }

  const uint64_t most_;
  const Less less_;
  Work& work_;
  std::vector<T> items_;  // a heap once it is full
};

}  // namespace holdfast::search
