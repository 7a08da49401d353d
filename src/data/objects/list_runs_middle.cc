// How the middle of a list leaves memory and comes back; see data/objects/list_middle.h.
#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.h"
#include "data/objects/list_runs.h"

namespace holdfast::data {

void ListRuns::SetRevisionOfAll(uint64_t revision) {
  for (const std::unique_ptr<Run>& run : runs_) run->revision = revision;
}

void ListRuns::SetSize(uint64_t count) {
  CHECK(gap_ != nullptr);
  if (count <= size_) return gap_.reset();
  ListMiddle& middle = gap_->middle;
  if (count == size()) return;
  middle.bytes = middle.bytes / middle.count * (count - size_);
  middle.count = count - size_;
}

// So that a later read doesn't begin among deleted records.
void ListRuns::NarrowMiddle(int64_t first, int64_t last) {
  ListMiddle& middle = gap_->middle;
  if (!middle.is_regular) return;
  if (first <= middle.first && middle.Has(last) && last < middle.last) {
    middle.first = last + kGap;
  } else if (last >= middle.last && middle.Has(first) && first > middle.first) {
    middle.last = first - kGap;
  }
}

ListRead ListRuns::MissingEnds(uint64_t items) const {
  return {.front = items - std::min(items, gap_->before),
          .back = items - std::min(items, size_ - gap_->before),
          .middle = gap_->middle};
}

size_t ListRuns::DropMiddle(uint64_t stored_revision, uint64_t end_items, size_t end_bytes) {
  constexpr size_t kMostRuns = 2000;
  if (end_items >= size_) return 0;
  // The position of the last run that stays at an end; `none` if there is no run.
  const auto last_kept = [&](auto at, auto end, int64_t none) {
    int64_t position = none;
    uint64_t items = 0;
    size_t bytes = 0;
    for (; at != end && (items < end_items || bytes < end_bytes) && !IsAcross(**at, none); ++at) {
      items += (*at)->count;
      bytes += (*at)->MemoryBytes();
      position = (*at)->first;
    }
    return position;
  };
  const int64_t front = last_kept(runs_.begin(), runs_.end(), INT64_MIN);
  const int64_t back = last_kept(runs_.rbegin(), runs_.rend(), INT64_MAX);
  const auto may_go = [&](const Run& run) {
    return run.revision <= stored_revision && run.first > front && run.first < back;
  };
  if (gap_ == nullptr) {
    uint64_t before = 0;
    auto at = runs_.begin();
    for (; at != runs_.end() && !may_go(**at); ++at) before += (*at)->count;
    if (at == runs_.end()) return 0;
    SetMiddle({.first = (*at)->first, .last = (*at)->first, .is_regular = true}, before);
  }
  ListMiddle& middle = gap_->middle;
  size_t dropped = 0;
  for (; dropped < kMostRuns; ++dropped) {
    auto at = runs_.lower_bound(middle.first);
    if ((at == runs_.end() || !may_go(**at)) && (at == runs_.begin() || !may_go(**--at))) break;
    const Run& run = **at;
    Count(run.first, -static_cast<int>(run.count));
    middle = {std::min(middle.first, run.first), std::max(middle.last, run.last),
              middle.count + run.count, middle.bytes + run.MemoryBytes(),
              middle.is_regular && IsRegular(run)};
    run_bytes_ -= run.MemoryBytes();
    runs_.erase(at);
  }
  return dropped;
}

void ListRuns::PutCold(int64_t position, size_t value_bytes) {
  constexpr size_t kVarintBytes = 2;
  if (gap_ == nullptr) SetMiddle({.first = position, .is_regular = true}, size_);
  ListMiddle& middle = gap_->middle;
  middle.last = position;
  ++middle.count;
  middle.bytes += value_bytes + kVarintBytes;
  middle.is_regular &= position % kGap == 0;
}

void ListRuns::SetMiddle(const ListMiddle& middle, uint64_t front) {
  CHECK(gap_ == nullptr);
  gap_ = std::make_unique<Gap>(Gap{middle, front});
}

void ListRuns::FillMiddle(ListRuns&& items) {
  CHECK(gap_ != nullptr && items.size() == gap_->middle.count);
  if (items.gap_ != nullptr) items.gap_->before += gap_->before;
  gap_ = std::move(items.gap_);
  size_ += items.size_;
  run_bytes_ += items.run_bytes_;
  // The fewer ones move.
  if (items.runs_.size() > runs_.size()) runs_.swap(items.runs_);
  while (!items.runs_.empty()) runs_.insert(items.runs_.extract(items.runs_.begin()));
}

}  // namespace holdfast::data
