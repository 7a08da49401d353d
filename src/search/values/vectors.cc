#include "search/values/vectors.h"

#include <algorithm>
#include <bit>
#include <cfloat>
#include <cmath>
#include <cstring>

namespace holdfast::search {
namespace {

template <typename T>
T LoadAs(const char* bytes) {
  T value;
  std::memcpy(&value, bytes, sizeof value);
  return value;
}

template <typename T>
double ReadPlain(const char* bytes) {
  return LoadAs<T>(bytes);
}

double ReadFloat16(const char* bytes) {
  const int bits = LoadAs<uint16_t>(bytes);
  const int exponent = bits >> 10 & 31;
  if (exponent == 31) return NAN;
  const double size =
      std::ldexp((bits & 1023) + (exponent > 0 ? 1024 : 0), std::max(exponent, 1) - 25);
  return bits >> 15 != 0 ? -size : size;
}

double ReadBfloat16(const char* bytes) {
  return std::bit_cast<float>(uint32_t{LoadAs<uint16_t>(bytes)} << 16);
}

constexpr NumberType kNumberTypes[] = {
    {"FLOAT32", 4, ReadPlain<float>}, {"FLOAT64", 8, ReadPlain<double>},
    {"FLOAT16", 2, ReadFloat16},      {"BFLOAT16", 2, ReadBfloat16},
    {"INT8", 1, ReadPlain<int8_t>},   {"UINT8", 1, ReadPlain<uint8_t>}};

// Of a[i] * b[i], or of the squares of a[i] - b[i].
HOLDFAST_ALSO_FOR("avx2")
float SumOfProducts(const char* a, const char* b, size_t bytes, bool of_differences) {
  using Lanes = float __attribute__((vector_size(32)));
  Lanes sums[4] = {};
  size_t at = 0;
  while (at + sizeof sums <= bytes) {
#pragma GCC unroll 4
    for (Lanes& sum : sums) {
      Lanes x;
      Lanes y;
      std::memcpy(&x, a + at, sizeof x);
      std::memcpy(&y, b + at, sizeof y);
      if (of_differences) x = y -= x;
      sum += x * y;
      at += sizeof sum;
    }
  }
  const Lanes lanes = (sums[0] + sums[1]) + (sums[2] + sums[3]);
  float sum = 0;
  for (int i = 0; i < 8; ++i) sum += lanes[i];
  for (; at < bytes; at += sizeof(float)) {
    const auto x = LoadAs<float>(a + at);
    const auto y = LoadAs<float>(b + at);
    sum += of_differences ? (x - y) * (x - y) : x * y;
  }
  return sum;
}

}  // namespace

std::span<const NumberType> NumberTypes() { return kNumberTypes; }

std::string VectorSpace::AppendBlob(std::string_view blob, std::string* vectors) const {
  if (blob.size() != dimensions * type->bytes) {
    return "vector blob size (" + std::to_string(blob.size()) +
           ") does not match index's expected size (" + std::to_string(dimensions * type->bytes) +
           ")";
  }
  std::vector<double> numbers(dimensions);
  for (size_t i = 0; i < dimensions; ++i) numbers[i] = type->read(&blob[i * type->bytes]);
  return Append(numbers, vectors);
}

std::string VectorSpace::Append(std::span<const double> numbers, std::string* vectors) const {
  if (numbers.size() != dimensions)
    return "vector isn't an array of " + std::to_string(dimensions) + " numbers";
  double squares = 0;
  for (const double number : numbers) {
    if (!(std::abs(number) <= FLT_MAX))
      return "vector has NaN, or a number beyond the range of FLOAT32";
    squares += number * number;
  }
  const double scale = metric == Metric::kCosine && squares > 0 ? 1 / std::sqrt(squares) : 1;
  std::vector<float> floats(dimensions);
  for (size_t i = 0; i < dimensions; ++i) floats[i] = static_cast<float>(numbers[i] * scale);
  vectors->append(reinterpret_cast<const char*>(floats.data()), vector_bytes());
  return {};
}

float VectorSpace::Distance(std::string_view vector, std::string_view others) const {
  float least = INFINITY;
  for (; !others.empty(); others.remove_prefix(vector.size())) {
    const auto sum = [&](bool of_differences) {
      return SumOfProducts(vector.data(), others.data(), vector.size(), of_differences);
    };
    float distance = metric == Metric::kL2 ? sum(true) : 1 - sum(false);
    // Rounding must neither part equal vectors nor put opposite ones beyond 2.
    if (metric == Metric::kCosine)
      distance = distance < 1e-5F ? sum(true) / 2 : std::min(distance, 2.0F);
    if (distance < least) least = distance;
  }
  return least;
}

}  // namespace holdfast::search
