#include "redis/list_positions.h"

#include <algorithm>

#include "base/check.h"
#include "data/objects/list_object.h"

namespace holdfast::redis {
namespace {

constexpr int64_t kGap = data::ListObject::kGap;

}  // namespace

int64_t ListPositions::Run::last() const { return first + static_cast<int64_t>(count - 1) * kGap; }

size_t ListPositions::RunOf(int64_t position) const {
  const auto behind = std::upper_bound(runs_.begin(), runs_.end(), position,
                                       [](int64_t at, const Run& run) { return at < run.first; });
  return behind == runs_.begin() ? runs_.size() : static_cast<size_t>(behind - runs_.begin()) - 1;
}

ListPositions::Rank ListPositions::Find(int64_t position) const {
  const size_t at = RunOf(position);
  if (at == runs_.size()) return {};
  Rank place;
  if (at + 1 == runs_.size()) {
    place.index = size_ - runs_[at].count;
  } else {
    for (size_t i = 0; i < at; ++i) place.index += runs_[i].count;
  }
  const Run& run = runs_[at];
  if (position > run.last()) {
    place.index += run.count;
    return place;
  }
  const auto distance = static_cast<uint64_t>(position - run.first);
  place.taken = distance % kGap == 0;
  place.index += distance / kGap + (place.taken ? 0 : 1);
  return place;
}

void ListPositions::Insert(int64_t position) {
  ++size_;
  const size_t at = RunOf(position);
  if (at == runs_.size()) {
    if (!runs_.empty() && position + kGap == runs_[0].first) {
      runs_[0].first = position;
      ++runs_[0].count;
    } else {
      runs_.insert(runs_.begin(), {position, 1});
    }
    return;
  }
  Run& run = runs_[at];
  const auto next = runs_.begin() + static_cast<std::ptrdiff_t>(at) + 1;
  if (position == run.last() + kGap) {
    ++run.count;
  } else if (position > run.last()) {
    runs_.insert(next, {position, 1});
  } else {
    const auto before = static_cast<uint64_t>(position - run.first) / kGap + 1;
    const Run rest{run.first + static_cast<int64_t>(before) * kGap, run.count - before};
    run.count = before;
    runs_.insert(next, {{position, 1}, rest});
  }
}

void ListPositions::Trim(bool is_back, uint64_t count) {
  CHECK(count <= size_);
  size_ -= count;
  size_t emptied = 0;
  while (count > 0) {
    Run& run = runs_[is_back ? runs_.size() - 1 - emptied : emptied];
    const uint64_t taken = std::min(count, run.count);
    count -= taken;
    run.count -= taken;
    if (run.count == 0) {
      ++emptied;
    } else if (!is_back) {
      run.first += static_cast<int64_t>(taken) * kGap;
    }
  }
  const auto first = is_back ? runs_.end() - static_cast<std::ptrdiff_t>(emptied) : runs_.begin();
  runs_.erase(first, first + static_cast<std::ptrdiff_t>(emptied));
}

void ListPositions::Erase(int64_t position) {
  const size_t at = RunOf(position);
  CHECK(at < runs_.size());
  Run& run = runs_[at];
  const auto place = runs_.begin() + static_cast<std::ptrdiff_t>(at);
  --size_;
  if (run.count == 1) {
    runs_.erase(place);
  } else if (position == run.first) {
    run.first += kGap;
    --run.count;
  } else if (position == run.last()) {
    --run.count;
  } else {
    const auto before = static_cast<uint64_t>(position - run.first) / kGap;
    const Run rest{position + kGap, run.count - before - 1};
    run.count = before;
    runs_.insert(place + 1, rest);
  }
}

}  // namespace holdfast::redis
