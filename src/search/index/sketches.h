// One bit for each dimension of a field's vectors, from which a search gets a lower bound of each
// distance. It computes the true distance only where the bound is low enough.
//
// This is RaBitQ (Gao and Long, SIGMOD 2024) with one centroid at most: a *sketch* has the signs of
// the vector after a fixed random rotation. A bound is an estimate minus a margin, and so is too
// high with a small probability.
//
// The margin grows with the lengths of the two vectors. Some models give all vectors a large common
// offset, and bounds would then exclude nothing. So a field may have a *centre*, which is
// subtracted first. It is a float and, for each dimension, a signed byte to multiply that by; or
// empty for none. It belongs to the definition, so a bound is the same at each node and in each
// partition. A bad centre costs only time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>
#include "search/index/row_set.h"
#include "search/values/vectors.h"

namespace holdfast::search {

// With fewer dimensions the bounds exclude too little.
inline constexpr size_t kLeastSketchedDimensions = 256;

// Whether the bytes are a centre for such vectors.
bool IsCentre(const VectorSpace& space, std::string_view bytes);
// The mean of the vectors, if they are clearly nearer to it than to the present centre.
std::optional<std::string> BetterCentre(const VectorSpace& space, std::string_view present,
                                        std::span<const std::string_view> vectors);

// A query's vector less the centre, rotated and of length 1. Each number is `least` + `step` * a
// level of four bits.
struct QuerySketch {
  std::string centre;
  std::vector<uint64_t> planes;  // for each 64 dimensions, a word for each bit of their levels
  float least = 0;
  float step = 0;
  float sum = 0;
  float length = 0;
  float offset = 0;  // what the query by itself adds to each bound
};

class Sketches {
 public:
  // Bytes that aren't a centre count as none.
  Sketches(const VectorSpace& space, std::string_view centre);

  const std::string& centre() const { return centre_; }
  QuerySketch OfQuery(std::string_view vector) const;

  // A row with several vectors gets no bound.
  void Set(RowId row, std::string_view vectors);
  // Writes a bound for each row; -infinity if there is none. `margin`: in standard deviations of
  // the estimate. REQUIRES: the rows were set.
  void Bound(const QuerySketch& query, float margin, std::span<const RowId> rows,
             float* bounds) const;
  size_t bytes_per_row() const { return stride_ * sizeof(uint64_t); }

 private:
  const VectorSpace space_;
  const std::string centre_;
  const std::vector<float> centre_numbers_;
  const size_t stride_;                        // words of a row: a SketchHead and the signs
  std::vector<std::vector<uint64_t>> blocks_;  // of consecutive rows; empty until one is set
};

}  // namespace holdfast::search
