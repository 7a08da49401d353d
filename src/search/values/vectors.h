// Vectors and their distances. A vector is a string of floats, which need no alignment.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace holdfast::search {

// Compiles a function a second time for processors with this feature; the loader chooses. Its
// choice would run before a sanitizer has started, and those builds are clang's.
#if defined(__x86_64__) && !defined(__clang__)
#define HOLDFAST_ALSO_FOR(feature) [[gnu::target_clones(feature, "default")]]
#else
#define HOLDFAST_ALSO_FOR(feature)
#endif

// The form in which clients send a vector's numbers.
struct NumberType {
  std::string_view name;
  size_t bytes;
  double (*read)(const char* bytes);
};
std::span<const NumberType> NumberTypes();

enum class Metric : uint8_t { kL2, kInnerProduct, kCosine };
inline constexpr std::string_view kMetricNames[] = {"L2", "IP", "COSINE"};

struct VectorSpace {
  const NumberType* type = nullptr;
  size_t dimensions = 0;
  Metric metric = Metric::kL2;

  size_t vector_bytes() const { return dimensions * sizeof(float); }
  // These append a vector, for COSINE of length 1. They return why they can't, or nothing.
  std::string AppendBlob(std::string_view blob, std::string* vectors) const;
  std::string Append(std::span<const double> numbers, std::string* vectors) const;
  // To the nearest of the others. Never NaN, and the same with and without vector instructions.
  float Distance(std::string_view vector, std::string_view others) const;
};

}  // namespace holdfast::search
