// One bit for each dimension of a field's vectors, from which a search gets a lower bound of each
// distance. It computes the true distance only where the bound is low enough.
//
// This is RaBitQ (Gao and Long, SIGMOD 2024) without centroids: a *sketch* has the signs of the
// vector after a fixed random rotation. Nothing is trained, so a bound depends only on the two
// vectors. It is an estimate minus a margin, and so is too high with a small probability.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>
#include "search/index/row_set.h"
#include "search/values/vectors.h"

namespace holdfast::search {

// With fewer dimensions the bounds exclude too little.
inline constexpr size_t kLeastSketchedDimensions = 256;

// A query's vector, rotated and of length 1. Each number is `least` + `step` * a level of four
// bits.
struct QuerySketch {
  explicit QuerySketch(std::string_view vector);

  std::vector<uint64_t> planes;  // for each 64 dimensions, a word for each bit of their levels
  float least = 0;
  float step = 0;
  float sum = 0;
  float length = 0;
};

class Sketches {
 public:
  explicit Sketches(const VectorSpace& space);

  // A row with several vectors gets no bound.
  void Set(RowId row, std::string_view vectors);
  // Writes a bound for each row; -infinity if there is none. `margin`: in standard deviations of
  // the estimate. REQUIRES: the rows were set.
  void Bound(const QuerySketch& query, float margin, std::span<const RowId> rows,
             float* bounds) const;
  size_t bytes_per_row() const { return stride_ * sizeof(uint64_t); }

 private:
  const VectorSpace space_;
  const size_t stride_;                        // words of a row: a SketchHead and the signs
  std::vector<std::vector<uint64_t>> blocks_;  // of consecutive rows; empty until one is set
};

}  // namespace holdfast::search
