// What the bounds of sketches exclude, with and without a centre.
#include "search/index/sketches.h"

#include <algorithm>
#include <numeric>
#include <string>
#include <vector>

#include "base/rng.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::search {
namespace {

constexpr size_t kSketchedDimensions = 384;

// Vectors in groups of 20, around a common offset.
std::vector<std::string> GroupedVectors(const VectorSpace& space, double offset, size_t count) {
  Rng rng(1);
  // Evenly distributed, with the variance 1.
  const auto noise = [&rng] { return (static_cast<double>(rng.Below(3465)) - 1732) / 1000; };
  const auto around = [&](std::vector<double> numbers, double deviation) {
    for (double& number : numbers) number += deviation * noise();
    return numbers;
  };
  const std::vector<double> common = around(std::vector<double>(space.dimensions), offset);
  std::vector<double> group;
  std::vector<std::string> vectors(count);
  for (size_t i = 0; i < count; ++i) {
    if (i % 20 == 0) group = around(common, 1);
    REQUIRE(space.Append(around(group, 1), &vectors[i]).empty());
  }
  return vectors;
}

std::vector<std::string_view> SampleOf(const std::vector<std::string>& vectors) {
  std::vector<std::string_view> sample;
  for (size_t i = 0; i < vectors.size(); i += vectors.size() / 64) sample.push_back(vectors[i]);
  return sample;
}

// Shares, in searches for the ten nearest.
struct Exclusion {
  double measured = 0;  // of all vectors
  double found = 0;     // of the true neighbours
};

Exclusion ExclusionWith(const VectorSpace& space, std::string_view centre,
                        const std::vector<std::string>& vectors) {
  constexpr size_t kQueries = 30;
  Sketches sketches(space, centre);
  std::vector<RowId> rows(vectors.size());
  std::iota(rows.begin(), rows.end(), 0);
  for (const RowId row : rows) sketches.Set(row, vectors[row]);
  Exclusion shares;
  for (size_t i = 0; i < kQueries; ++i) {
    const std::string& query = vectors[i * 20];
    std::vector<float> bounds(rows.size());
    sketches.Bound(sketches.OfQuery(query), /*margin=*/2, rows, bounds.data());
    std::vector<float> distances;
    distances.reserve(vectors.size());
    for (const std::string& other : vectors) distances.push_back(space.Distance(query, other));
    std::vector<float> sorted = distances;
    std::ranges::sort(sorted);
    for (const RowId row : rows) {
      if (bounds[row] > sorted[9]) continue;
      shares.measured += 1.0 / static_cast<double>(kQueries * rows.size());
      if (distances[row] <= sorted[9]) shares.found += 1.0 / (kQueries * 10);
    }
  }
  return shares;
}

TEST_CASE("with a centre, sketches exclude vectors that share an offset") {
  for (const Metric metric : {Metric::kL2, Metric::kInnerProduct, Metric::kCosine}) {
    const VectorSpace space{NumberTypes().data(), kSketchedDimensions, metric};
    const std::vector<std::string> vectors = GroupedVectors(space, /*offset=*/4, 1000);
    CHECK(ExclusionWith(space, "", vectors).measured > 0.5);
    const std::string centre = BetterCentre(space, "", SampleOf(vectors)).value_or("");
    const Exclusion centred = ExclusionWith(space, centre, vectors);
    CHECK(centred.measured < 0.1);
    CHECK(centred.found > 0.99);
    CHECK(!BetterCentre(space, centre, SampleOf(vectors)).has_value());

    const std::vector<std::string> others = GroupedVectors(space, /*offset=*/0, 1000);
    CHECK(!BetterCentre(space, "", SampleOf(others)).has_value());
    CHECK(ExclusionWith(space, centre, others).found > 0.99);
    CHECK(BetterCentre(space, centre, SampleOf(others)).has_value());
  }
}

TEST_CASE("equal or huge vectors give a centre that loses nothing, or none") {
  const VectorSpace space{NumberTypes().data(), kSketchedDimensions, Metric::kInnerProduct};
  for (const double number : {0.0, 1e-35, 1.0, 1e10, 1e38}) {
    std::string vector;
    REQUIRE(space.Append(std::vector<double>(space.dimensions, number), &vector).empty());
    const std::vector<std::string_view> sample(64, vector);
    Sketches sketches(space, BetterCentre(space, "", sample).value_or(""));
    const RowId row = 0;
    sketches.Set(row, vector);
    float bound = 0;
    sketches.Bound(sketches.OfQuery(vector), /*margin=*/5, {&row, 1}, &bound);
    CHECK(bound <= space.Distance(vector, vector));
  }
}

}  // namespace
}  // namespace holdfast::search
