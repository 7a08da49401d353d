// At which index each item of a list is, by its position (data/objects/list_object.h): what a Redis
// needs to be told of a change in the middle. Few bytes, however long the list: items that were
// pushed one after the other are a run.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

namespace holdfast::redis {

class ListPositions {
 public:
  uint64_t size() const { return size_; }
  // How many items are before this position, and whether one is at it.
  struct Rank {
    uint64_t index = 0;
    bool taken = false;
  };
  Rank Find(int64_t position) const;
  // REQUIRES: no item is there.
  void Insert(int64_t position);
  // REQUIRES: an item is there.
  void Erase(int64_t position);
  // Erases the first or the last `count` items. REQUIRES: there are so many.
  void Trim(bool is_back, uint64_t count);

 private:
  // Items at first, first + kGap, …
  struct Run {
    int64_t first = 0;
    uint64_t count = 0;
    int64_t last() const;
  };
  // The last run that begins at or before the position; runs_.size() without one.
  size_t RunOf(int64_t position) const;

  std::vector<Run> runs_;  // in order; none is empty
  uint64_t size_ = 0;
};

}  // namespace holdfast::redis
