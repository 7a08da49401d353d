// The values of expressions, and numbers and positions as text.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>
#include "base/bytes.h"
#include "search/work.h"
#include "types/zset/geohash.h"

namespace holdfast::search {

// Never NaN.
std::optional<double> ReadNumber(std::string_view text);
// An integer in full, any other number with 12 digits.
std::string NumberText(double number);
// An integer that orders as the number does, with NaN last. It is neither 0 nor UINT64_MAX.
uint64_t NumberKey(double number);
double NumberOfKey(uint64_t key);

bool IsOnEarth(const commands::Position& position);
// From "longitude,latitude".
std::optional<commands::Position> ReadPosition(std::string_view text);

// A number, a string, a list or null. Different kinds are ordered in this sequence.
class Value {
 public:
  Value() = default;
  explicit Value(double number) : value_(number) {}
  explicit Value(std::string text) : value_(std::move(text)) {}
  explicit Value(std::string_view text) : value_(std::string(text)) {}
  explicit Value(std::vector<Value> items);

  bool is_null() const { return std::holds_alternative<std::monostate>(value_); }
  // These are null for another kind.
  const double* number() const { return std::get_if<double>(&value_); }
  const std::string* text() const { return std::get_if<std::string>(&value_); }
  const std::vector<Value>* list() const;
  // Those of a list; otherwise the value itself.
  std::span<const Value> items() const {
    return list() != nullptr ? std::span(*list()) : std::span(this, 1);
  }

  // Also of a string that is a number.
  std::optional<double> ToNumber() const;
  // Neither null, 0 nor empty.
  bool IsTrue() const;
  size_t MemoryBytes() const;
  std::weak_ordering operator<=>(const Value& other) const;
  // Without it, std::vector would compare twice at each level of a list.
  bool operator==(const Value& other) const { return (*this <=> other) == 0; }

 private:
  struct List;

  std::variant<double, std::string, std::shared_ptr<const List>, std::monostate> value_ =
      std::monostate();
};

size_t MemoryBytes(std::span<const Value> values);

// For other nodes, and for cursors. Taking throws Error.
void AppendValues(std::string* out, std::span<const Value> values, Work* work);
std::vector<Value> TakeValues(ByteReader* in, Work* work);

}  // namespace holdfast::search
