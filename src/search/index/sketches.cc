#include "search/index/sketches.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/rng.h"

namespace holdfast::search {
namespace {

constexpr size_t kRowsPerBlock = 256;
constexpr size_t kPlanes = 4;

// A new centre has to leave no more than this share of the mean squared distance.
constexpr double kBetterSpread = 0.75;
// Relative to the product of the lengths: what rounding may do to a product of two vectors.
constexpr double kProductRounding = 2e-6;

// With the centre c, a vector x and a query q, only the product p of x - c and q - c is estimated:
//
//     L2           |x - c|^2 + |q - c|^2 - 2p
//     IP, COSINE   1 - (x - c)c - qc - p
struct SketchHead {
  float offset;     // what the vector by itself adds to each bound; NaN: it gets none
  float scale;      // from the product of the signs with a query's rotated vector to p / |q - c|
  float deviation;  // of that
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

std::vector<float> NumbersOfVector(std::string_view vector) {
  std::vector<float> numbers(vector.size() / sizeof(float));
  std::memcpy(numbers.data(), vector.data(), vector.size());
  return numbers;
}

std::vector<float> NumbersOfCentre(const VectorSpace& space, std::string_view centre) {
  std::vector<float> numbers(space.dimensions);
  if (!IsCentre(space, centre)) return numbers;
  const auto step = std::bit_cast<float>(LoadFixed32(centre.data()));
  for (size_t i = 0; i < numbers.size(); ++i) {
    numbers[i] = step * static_cast<float>(static_cast<int8_t>(centre[sizeof step + i]));
  }
  return numbers;
}

std::vector<float> Difference(std::string_view vector, std::span<const float> centre) {
  std::vector<float> numbers = NumbersOfVector(vector);
  for (size_t i = 0; i < numbers.size(); ++i) numbers[i] -= centre[i];
  return numbers;
}

double ProductOf(std::span<const float> a, std::span<const float> b) {
  double sum = 0;
  for (size_t i = 0; i < a.size(); ++i) sum += static_cast<double>(a[i]) * b[i];
  return sum;
}

// The sum of the squared distances.
double SpreadAround(std::span<const float> centre, std::span<const std::string_view> vectors) {
  double sum = 0;
  for (const std::string_view vector : vectors) {
    const std::vector<float> difference = Difference(vector, centre);
    sum += ProductOf(difference, difference);
  }
  return sum;
}

// Of length 1, and padded to whole words. A length that floats can't square comes out as NaN.
std::vector<float> Rotated(std::vector<float> numbers, float* length) {
  const double squares = ProductOf(numbers, numbers);
  numbers.resize(WordsFor(numbers.size()) * 64);
  const bool is_usual = squares > 1e-30 && squares < 1e30;
  *length = is_usual ? static_cast<float>(std::sqrt(squares)) : NAN;
  if (!is_usual) return std::vector<float>(numbers.size());
  for (const float scale = 1 / *length; float& number : numbers) number *= scale;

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
[[gnu::always_inline]] inline int SumOfLevels(const uint64_t* signs,
                                              std::span<const uint64_t> planes) {
  int sum = 0;
  for (size_t i = 0; i < planes.size(); i += kPlanes, ++signs) {
    sum += std::popcount(*signs & planes[i]) + 2 * std::popcount(*signs & planes[i + 1]) +
           4 * (std::popcount(*signs & planes[i + 2]) + 2 * std::popcount(*signs & planes[i + 3]));
  }
  return sum;
}

}  // namespace

bool IsCentre(const VectorSpace& space, std::string_view bytes) {
  if (bytes.size() != sizeof(float) + space.dimensions) return false;
  const auto step = std::bit_cast<float>(LoadFixed32(bytes.data()));
  return step >= 0 && step < 1e12F;
}

std::optional<std::string> BetterCentre(const VectorSpace& space, std::string_view present,
                                        std::span<const std::string_view> vectors) {
  std::vector<double> mean(space.dimensions);
  for (const std::string_view vector : vectors) {
    const std::vector<float> numbers = NumbersOfVector(vector);
    for (size_t i = 0; i < mean.size(); ++i) mean[i] += numbers[i];
  }
  double largest = 0;
  for (double& number : mean) {
    number /= static_cast<double>(vectors.size());
    largest = std::max(largest, std::abs(number));
  }
  const double step = std::max(largest / INT8_MAX, 1e-30);
  std::string centre;
  AppendFixed32(&centre, std::bit_cast<uint32_t>(static_cast<float>(step)));
  for (const double number : mean) centre.push_back(static_cast<char>(std::lround(number / step)));
  if (!IsCentre(space, centre)) return std::nullopt;
  const double spread = SpreadAround(NumbersOfCentre(space, centre), vectors);
  const double present_spread = SpreadAround(NumbersOfCentre(space, present), vectors);
  if (spread < kBetterSpread * present_spread) return centre;
  return std::nullopt;
}

Sketches::Sketches(const VectorSpace& space, std::string_view centre)
    : space_(space),
      centre_(centre),
      centre_numbers_(NumbersOfCentre(space, centre)),
      stride_(kHeadWords + WordsFor(space.dimensions)) {}

QuerySketch Sketches::OfQuery(std::string_view vector) const {
  QuerySketch query;
  query.centre = centre_;
  const std::vector<float> numbers = Rotated(Difference(vector, centre_numbers_), &query.length);
  query.least = std::ranges::min(numbers);
  query.step = std::max((std::ranges::max(numbers) - query.least) / ((1 << kPlanes) - 1), 1e-9F);
  query.planes.resize(numbers.size() / 64 * kPlanes);
  for (size_t i = 0; i < numbers.size(); ++i) {
    const auto level = static_cast<uint64_t>(std::lround((numbers[i] - query.least) / query.step));
    for (size_t bit = 0; bit < kPlanes; ++bit)
      query.planes[i / 64 * kPlanes + bit] |= (level >> bit & 1) << i % 64;
    query.sum += query.least + query.step * static_cast<float>(level);
  }
  if (space_.metric == Metric::kL2) {
    query.offset = query.length * query.length;
    return query;
  }
  const std::vector<float> whole = NumbersOfVector(vector);
  const double lengths =
      std::sqrt(ProductOf(whole, whole) * ProductOf(centre_numbers_, centre_numbers_));
  query.offset =
      static_cast<float>(1 - ProductOf(whole, centre_numbers_) - kProductRounding * lengths);
  return query;
}

void Sketches::Set(RowId row, std::string_view vectors) {
  if (row / kRowsPerBlock >= blocks_.size()) blocks_.resize(row / kRowsPerBlock + 1);
  std::vector<uint64_t>& block = blocks_[row / kRowsPerBlock];
  block.resize(std::max(block.size(), std::bit_ceil(row % kRowsPerBlock + 1) * stride_));
  uint64_t* const words = &block[row % kRowsPerBlock * stride_];
  std::fill_n(words, stride_, 0);

  std::vector<float> difference =
      Difference(vectors.substr(0, space_.vector_bytes()), centre_numbers_);
  const auto with_centre = static_cast<float>(ProductOf(difference, centre_numbers_));
  float length = 0;
  const std::vector<float> numbers = Rotated(std::move(difference), &length);
  SketchHead head = {};
  head.offset = space_.metric == Metric::kL2 ? length * length : -with_centre;
  if (vectors.size() > space_.vector_bytes()) head.offset = NAN;
  float own_product = 0;
  for (size_t i = 0; i < numbers.size(); ++i) {
    const uint64_t sign = numbers[i] > 0 ? 1 : 0;
    words[kHeadWords + i / 64] |= sign << i % 64;
    head.ones += static_cast<float>(sign);
    own_product += std::abs(numbers[i]);
  }
  const float scale = 1 / std::max(own_product, 1.0F);
  head.scale = length * scale;
  // Rounding a query to its levels adds about 2 % of its square to the variance.
  head.deviation =
      length * std::sqrt(1.02F * scale * scale - 1 / static_cast<float>(numbers.size()));
  std::memcpy(words, &head, sizeof head);
}

HOLDFAST_ALSO_FOR("popcnt")
void Sketches::Bound(const QuerySketch& query, float margin, std::span<const RowId> rows,
                     float* bounds) const {
  CHECK_MSG(query.centre == centre_, "the bounds would exclude true neighbours");
  const float factor = space_.metric == Metric::kL2 ? 2 * query.length : query.length;
  for (const RowId row : rows) {
    const uint64_t* const words = &blocks_[row / kRowsPerBlock][row % kRowsPerBlock * stride_];
    SketchHead head;
    std::memcpy(&head, words, sizeof head);
    const auto levels = static_cast<float>(SumOfLevels(words + kHeadWords, query.planes));
    const float with_signs = 2 * (query.least * head.ones + query.step * levels) - query.sum;
    const float bound =
        head.offset + query.offset - factor * (with_signs * head.scale + margin * head.deviation);
    *bounds++ = std::isnan(bound) ? -INFINITY : bound;
  }
}

}  // namespace holdfast::search
