#include "search/query/neighbours.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>
#include <vector>
#include "search/top.h"

namespace holdfast::search {
namespace {

// In standard deviations. The last of the nearest rows is missed with a probability of about 2 %,
// nearer ones less often; a row at the edge of a range about once in three million times.
constexpr float kNearestMargin = 2.0F;
constexpr float kRangeMargin = 5.0F;

}  // namespace

void ScanVectors(const Probe& probe, const Segment& segment, const RowSet& rows, float limit,
                 Work* work, absl::FunctionRef<float(RowId row, float remoteness)> visit) {
  const auto measure = [&](float bound, RowId row) {
    const std::optional<float> distance = DistanceOf(probe, segment, row, work);
    if (distance.has_value() && *distance <= limit) limit = visit(row, std::max(bound, *distance));
    return true;
  };
  const Column& column = segment.column(*probe.field);
  if (!probe.uses_sketches || column.unsketched.has_value())
    return rows.ForEach([&](RowId row) { return measure(-INFINITY, row); });
  // The column may get another centre while this search gives way.
  const std::shared_ptr<const Sketches> sketches = column.sketches;
  if (!probe.sketch.has_value() || probe.sketch->centre != sketches->centre()) {
    probe.sketch = sketches->OfQuery(probe.vector);
  }

  // The most promising rows are measured first, so that the limit falls early.
  using Bounded = std::pair<float, RowId>;
  Top<Bounded, std::less<>> promising(std::min(2 * probe.count, kMostResults), {}, work);
  std::vector<Bounded> possible;
  possible.reserve(rows.size());
  rows.ForEachBatch([&](std::span<const RowId> some) {
    float bounds[RowSet::kBatch];
    sketches->Bound(*probe.sketch, probe.count > 0 ? kNearestMargin : kRangeMargin, some, bounds);
    for (size_t i = 0; i < some.size(); ++i) {
      if (bounds[i] > limit) continue;
      const Bounded one{bounds[i], some[i]};
      possible.push_back(one);
      if (promising.last() == nullptr || one.first < promising.last()->first)
        promising.Offer(Bounded(one));
    }
    work->Step(some.size() * sketches->bytes_per_row() / 8);
  });
  const std::vector<Bounded> first = promising.Take();
  // A few at a time, so that their cache misses overlap.
  constexpr size_t kAtOnce = 8;
  std::vector<Bounded> next;
  std::vector<RowId> next_rows;
  const auto measure_next = [&] {
    segment.PrefetchCells(next_rows);
    for (const auto& [bound, row] : next) {
      if (bound <= limit) measure(bound, row);
    }
    next.clear();
    next_rows.clear();
  };
  const auto offer = [&](const Bounded& one) {
    next.push_back(one);
    next_rows.push_back(one.second);
    if (next.size() == kAtOnce) measure_next();
  };
  for (const Bounded& one : first) offer(one);
  for (const Bounded& one : possible) {
    if (one.first <= limit && (first.empty() || one > first.back())) offer(one);
  }
  measure_next();
}

std::optional<float> DistanceOf(const Probe& probe, const Segment& segment, RowId row, Work* work) {
  const std::string_view vectors = segment.CellOf(row, *probe.field);
  work->Step(vectors.size() / 16 + probe.field->position);
  const float distance = probe.field->space.Distance(probe.vector, vectors);
  return !vectors.empty() && distance <= probe.radius ? std::optional(distance) : std::nullopt;
}

}  // namespace holdfast::search
