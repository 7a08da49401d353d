// JSON's numbers. Integers from -2^63 to 2^64 - 1 are exact. All others are doubles, and are
// written with the fewest digits that identify them, and always with a point or an exponent: 2.0,
// 0.00001, 1e-6, 1.5e16. Any thread.
#pragma once

#include <absl/numeric/int128.h>

#include <compare>
#include <cstddef>
#include <string>
#include <string_view>
#include <variant>

namespace holdfast::json {

struct NumberToken {
  size_t size = 0;            // 0: there is none
  bool is_canonical = false;  // for certain; a long one may be canonical without this
};
// The number that begins `text`, by JSON's grammar.
NumberToken ScanNumber(std::string_view text);

// REQUIRES: ScanNumber takes all of the text.
inline bool IsInteger(std::string_view canonical) {
  return canonical.find_first_of(".eE") == std::string_view::npos;
}

// The text of a floating-point number, with the digits that its own precision needs. Throws Error
// unless it is finite.
std::string FloatText(double value);
std::string FloatText(float value);

class Number {
 public:
  // Too large a number becomes infinite. REQUIRES: ScanNumber takes all of the text.
  static Number Of(std::string_view text);

  // The result is an integer if both are. Throws Error if that is out of range.
  Number Plus(const Number& other) const;
  Number Times(const Number& other) const;
  // Exact, also between an integer and a double.
  std::partial_ordering Compare(const Number& other) const { return wide() <=> other.wide(); }

  double real() const { return static_cast<double>(wide()); }
  // Throws Error if it is infinite.
  std::string Text() const;

 private:
  explicit Number(absl::int128 integer);
  explicit Number(double real) : value_(real) {}

  const absl::int128* integer() const { return std::get_if<absl::int128>(&value_); }
  long double wide() const;

  std::variant<absl::int128, double> value_;
};

}  // namespace holdfast::json
