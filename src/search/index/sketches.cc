#include "search/index/sketches.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include "base/rng.h"

namespace holdfast::search {
namespace {

constexpr size_t kRowsPerBlock = 256;
constexpr size_t kPlanes = 4;

struct SketchHead {
  float length;
  float scale;      // from the product of the signs with a query to the cosine
  float deviation;  // of that cosine
  float ones;       // positive signs
};
constexpr size_t kHeadWords = sizeof(SketchHead) / sizeof(uint64_t);

size_t WordsFor(size_t dimensions) { return (dimensions + 63) / 64; }

// Turns each pair of numbers that are `gap` apart by 45 degrees.
void Butterflies(std::span<float> numbers, size_t gap) {
  constexpr float kSine = 0.70710678F;
  for (size_t begin = 0; begin < numbers.size(); begin += 2 * gap) {
    for (size_t i = begin; i < begin + gap; ++i) {
      const float a = numbers[i];
      const float b = numbers[i + gap];
      numbers[i] = (a + b) * kSine;
      numbers[i + gap] = (a - b) * kSine;
    }
  }
}

// Of length 1, and padded to whole words. A length that floats can't square comes out as NaN.
std::vector<float> Rotated(std::string_view vector, float* length) {
  std::vector<float> numbers(WordsFor(vector.size() / sizeof(float)) * 64);
  std::memcpy(numbers.data(), vector.data(), vector.size());
  double squares = 0;
  for (const double number : numbers) squares += number * number;
  const bool is_usual = squares > 1e-30 && squares < 1e30;
  *length = is_usual ? static_cast<float>(std::sqrt(squares)) : NAN;
  for (const float scale = is_usual ? 1 / *length : 0; float& number : numbers) number *= scale;

  // A Hadamard transform needs a power of two, so the rounds take the front and the back in turn.
  const size_t size = std::bit_floor(numbers.size());
  Rng rng(1);
  for (int round = 0; round < 4; ++round) {
    for (uint64_t i = 0, signs = 0; i < numbers.size(); ++i, signs >>= 1) {
      if (i % 64 == 0) signs = rng.Next();
      numbers[i] = std::bit_cast<float>(std::bit_cast<uint32_t>(numbers[i]) ^
                                        static_cast<uint32_t>(signs << 31));
    }
    if (size != numbers.size()) Butterflies(numbers, numbers.size() / 2);
    const auto some =
        round % 2 == 0 ? std::span(numbers).first(size) : std::span(numbers).last(size);
    for (size_t gap = 1; gap < size; gap *= 2) Butterflies(some, gap);
  }
  return numbers;
}

// The sum of the query's levels where the signs are positive.
HOLDFAST_ALSO_FOR("popcnt")
int SumOfLevels(const uint64_t* signs, std::span<const uint64_t> planes) {
  int sum = 0;
  for (size_t i = 0; i < planes.size(); i += kPlanes, ++signs) {
    sum += std::popcount(*signs & planes[i]) + 2 * std::popcount(*signs & planes[i + 1]) +
           4 * (std::popcount(*signs & planes[i + 2]) + 2 * std::popcount(*signs & planes[i + 3]));
  }
  return sum;
}

}  // namespace

QuerySketch::QuerySketch(std::string_view vector) {
  const std::vector<float> numbers = Rotated(vector, &length);
  least = std::ranges::min(numbers);
  step = std::max((std::ranges::max(numbers) - least) / ((1 << kPlanes) - 1), 1e-9F);
  planes.resize(numbers.size() / 64 * kPlanes);
  for (size_t i = 0; i < numbers.size(); ++i) {
    const auto level = static_cast<uint64_t>(std::lround((numbers[i] - least) / step));
    for (size_t bit = 0; bit < kPlanes; ++bit)
      planes[i / 64 * kPlanes + bit] |= (level >> bit & 1) << i % 64;
    sum += least + step * static_cast<float>(level);
  }
}

Sketches::Sketches(const VectorSpace& space)
    : space_(space), stride_(kHeadWords + WordsFor(space.dimensions)) {}

void Sketches::Set(RowId row, std::string_view vectors) {
  if (row / kRowsPerBlock >= blocks_.size()) blocks_.resize(row / kRowsPerBlock + 1);
  std::vector<uint64_t>& block = blocks_[row / kRowsPerBlock];
  block.resize(std::max(block.size(), std::bit_ceil(row % kRowsPerBlock + 1) * stride_));
  uint64_t* const words = &block[row % kRowsPerBlock * stride_];
  std::fill_n(words, stride_, 0);

  SketchHead head = {};
  const std::vector<float> numbers =
      Rotated(vectors.substr(0, space_.vector_bytes()), &head.length);
  if (vectors.size() > space_.vector_bytes()) head.length = NAN;
  float own_product = 0;
  for (size_t i = 0; i < numbers.size(); ++i) {
    const uint64_t sign = numbers[i] > 0 ? 1 : 0;
    words[kHeadWords + i / 64] |= sign << i % 64;
    head.ones += static_cast<float>(sign);
    own_product += std::abs(numbers[i]);
  }
  head.scale = 1 / std::max(own_product, 1.0F);
  // Rounding a query to its levels adds about 2 % of its square to the variance.
  head.deviation =
      std::sqrt(1.02F * head.scale * head.scale - 1 / static_cast<float>(numbers.size()));
  std::memcpy(words, &head, sizeof head);
}

void Sketches::Bound(const QuerySketch& query, float margin, std::span<const RowId> rows,
                     float* bounds) const {
  for (const RowId row : rows) {
    const uint64_t* const words = &blocks_[row / kRowsPerBlock][row % kRowsPerBlock * stride_];
    SketchHead head;
    std::memcpy(&head, words, sizeof head);
    const auto levels = static_cast<float>(SumOfLevels(words + kHeadWords, query.planes));
    const float with_signs = 2 * (query.least * head.ones + query.step * levels) - query.sum;
    const float cosine = with_signs * head.scale + margin * head.deviation;
    const float product = cosine * head.length * query.length;
    const float bound = space_.metric != Metric::kL2
                            ? 1 - product
                            : head.length * head.length + query.length * query.length - 2 * product;
    *bounds++ = std::isnan(bound) ? -INFINITY : bound;
  }
}

}  // namespace holdfast::search
