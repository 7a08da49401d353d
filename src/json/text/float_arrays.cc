#include "json/text/float_arrays.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include "base/numbers.h"
#include "json/text/number.h"
#include "json/text/text.h"

namespace holdfast::json {
namespace {

// The fields have the meanings that std::numeric_limits gives them.
struct FloatType {
  std::string_view name;
  int digits;
  int min_exponent;
  int max_exponent;
};

constexpr FloatType kFloatTypes[] = {{"BF16", 8, -125, 128},
                                     {"FP16", 11, -13, 16},
                                     {"FP32", 24, -125, 128},
                                     {"FP64", 53, -1021, 1024}};

std::string RoundedText(double value, const FloatType& type) {
  if (type.digits == std::numeric_limits<double>::digits) return FloatText(value);
  int exponent;
  std::frexp(value, &exponent);
  const int last_bit = std::max(exponent, type.min_exponent) - type.digits;
  const double rounded = std::ldexp(std::nearbyint(std::ldexp(value, -last_bit)), last_bit);
  if (std::abs(rounded) >= std::ldexp(1.0, type.max_exponent)) {
    throw Error{"value out of range for " + std::string(type.name)};
  }
  return FloatText(static_cast<float>(rounded));
}

}  // namespace

std::string RoundFloatArrays(std::string_view text, std::string_view type, Work* work) {
  const auto* const found = std::ranges::find_if(
      kFloatTypes, [type](const FloatType& one) { return EqualsIgnoreCase(one.name, type); });
  if (found == std::end(kFloatTypes)) throw Error{"FPHA takes BF16, FP16, FP32 or FP64"};
  std::string out;
  for (size_t at = 0, end = 0; at < text.size(); at = end) {
    work->Step();
    const size_t last = text[at] == '[' ? text.find_first_not_of("0123456789.,-e", at + 1) : at;
    if (last <= at + 1 || text[last] != ']') {
      end = text[at] == '"' ? SkipString(text, at) : at + 1;
      out.append(text, at, end - at);
      continue;
    }
    end = last + 1;
    out.push_back('[');
    for (Children item(text.substr(at, end - at)); item.Next();) {
      work->Step();
      out.append(RoundedText(Number::Of(item.value()).real(), *found)).push_back(',');
      CheckDocumentBytes(out.size());
    }
    out.back() = ']';
  }
  return out;
}

}  // namespace holdfast::json
