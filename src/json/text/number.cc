#include "json/text/number.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstdint>
#include <cstdlib>
#include <limits>

#include "base/numbers.h"
#include "json/work.h"

namespace holdfast::json {
namespace {

static_assert(std::numeric_limits<long double>::digits >= 64, "it has to hold every integer");

[[noreturn]] void ThrowOverflow() {
  throw Error{"numeric overflow: an integer has 64 bits. Write 2.0 for 2 to compute with doubles"};
}

template <typename Float>
std::string ShortestText(Float value) {
  if (!std::isfinite(value)) throw Error{"a JSON number has to be between -1.79e308 and 1.79e308"};
  char buffer[kMaxDoubleText];
  char* const end =
      std::to_chars(buffer, std::end(buffer), std::abs(value), std::chars_format::scientific).ptr;
  char* const e = std::find(buffer, end, 'e');
  int exponent = 0;
  std::from_chars(e + (e[1] == '+' ? 2 : 1), end, exponent);
  std::string text = std::signbit(value) ? "-" : "";
  if (exponent < -5 || exponent > 15) return text.append(buffer, e + 1) + std::to_string(exponent);
  const std::string_view digits(buffer, std::remove(buffer, e, '.'));
  if (exponent < 0) {
    text.append("0.").append(static_cast<size_t>(-exponent) - 1, '0').append(digits);
  } else if (const size_t whole = static_cast<size_t>(exponent) + 1; whole < digits.size()) {
    text.append(digits, 0, whole).append(".").append(digits, whole);
  } else {
    text.append(digits).append(whole - digits.size(), '0').append(".0");
  }
  return text;
}

}  // namespace

NumberToken ScanNumber(std::string_view text) {
  size_t at = 0;
  const auto take = [&](char c) {
    const bool is_next = at < text.size() && text[at] == c;
    if (is_next) ++at;
    return is_next;
  };
  const auto digits = [&] {
    const size_t begin = at;
    while (at < text.size() && text[at] >= '0' && text[at] <= '9') ++at;
    return text.substr(begin, at - begin);
  };
  const bool is_negative = take('-');
  const std::string_view whole = digits();
  if (whole.empty() || (whole[0] == '0' && whole.size() > 1)) return {};
  bool is_canonical =
      whole.size() <= std::numeric_limits<int64_t>::digits10 && !(is_negative && whole[0] == '0');
  if (take('.')) {
    const std::string_view fraction = digits();
    if (fraction.empty()) return {};
    is_canonical = whole.size() + fraction.size() <= std::numeric_limits<double>::digits10 &&
                   (fraction.size() == 1 || fraction.back() != '0') &&
                   !fraction.starts_with("00000");
  }
  if (take('e') || take('E')) {
    if (!take('+')) take('-');
    if (digits().empty()) return {};
    is_canonical = false;
  }
  return {at, is_canonical};
}

std::string FloatText(double value) { return ShortestText(value); }
std::string FloatText(float value) { return ShortestText(value); }

Number::Number(absl::int128 integer) : value_(integer) {
  if (integer < INT64_MIN || integer > UINT64_MAX) ThrowOverflow();
}

Number Number::Of(std::string_view text) {
  if (int64_t small; ParseInt64(text, &small)) return Number(absl::int128(small));
  if (uint64_t large; ParseUint64(text, &large)) return Number(absl::int128(large));
  double real = 0;
  if (std::from_chars(text.data(), text.data() + text.size(), real).ec != std::errc()) {
    // Only this one tells too small from too large.
    real = std::strtod(std::string(text).c_str(), nullptr);
  }
  return Number(real);
}

Number Number::Plus(const Number& other) const {
  if (integer() == nullptr || other.integer() == nullptr) return Number(real() + other.real());
  return Number(*integer() + *other.integer());
}

Number Number::Times(const Number& other) const {
  const double product = real() * other.real();
  if (integer() == nullptr || other.integer() == nullptr) return Number(product);
  if (std::abs(product) > 0x1p100) ThrowOverflow();  // 128 bits may not be enough
  return Number(*integer() * *other.integer());
}

long double Number::wide() const {
  return integer() != nullptr ? static_cast<long double>(*integer()) : std::get<double>(value_);
}

std::string Number::Text() const {
  if (integer() == nullptr) return FloatText(std::get<double>(value_));
  return *integer() < 0 ? std::to_string(static_cast<int64_t>(*integer()))
                        : std::to_string(static_cast<uint64_t>(*integer()));
}

}  // namespace holdfast::json
