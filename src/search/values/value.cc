#include "search/values/value.h"

#include <algorithm>
#include <bit>
#include <charconv>
#include <cmath>
#include "base/numbers.h"
#include "search/values/text.h"

namespace holdfast::search {
namespace {

constexpr uint64_t kSignBit = uint64_t{1} << 63;
// Each step of an aggregation can add one.
constexpr size_t kMostListLevels = 1100;

enum class Encoded : uint8_t { kNull, kNumber, kText, kList, kLast = kList };

std::vector<Value> TakeLevel(ByteReader* in, size_t level, Work* work) {
  const auto count = TakeFromPart<uint64_t>(in);
  if (count > in->rest().size() || level > kMostListLevels) ThrowDamagedPart();
  std::vector<Value> values(count);
  for (Value& value : values) {
    const auto kind = TakeFromPart<Encoded>(in);
    if (kind == Encoded::kNumber) value = Value(std::bit_cast<double>(TakeFromPart<uint64_t>(in)));
    if (kind == Encoded::kText) value = Value(TakeFromPart<std::string>(in));
    if (kind == Encoded::kList) value = Value(TakeLevel(in, level + 1, work));
    work->Step(value.MemoryBytes());
  }
  return values;
}

}  // namespace

// std::from_chars is several times quicker than ParseDouble, but takes fewer forms.
std::optional<double> ReadNumber(std::string_view text) {
  double number;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  const bool is_read = error == std::errc() && end == text.data() + text.size();
  if (is_read ? std::isnan(number) : !ParseDouble(text, &number)) return std::nullopt;
  return number;
}

std::string NumberText(double number) {
  if (std::isnan(number)) return "nan";
  if (std::abs(number) < 0x1p63 && number == std::trunc(number))
    return std::to_string(static_cast<int64_t>(number));
  char text[kMaxDoubleText];
  return {text, std::to_chars(text, std::end(text), number, std::chars_format::general, 12).ptr};
}

uint64_t NumberKey(double number) {
  if (std::isnan(number)) return UINT64_MAX - 1;
  const auto bits = std::bit_cast<uint64_t>(number == 0 ? 0.0 : number);  // -0 equals 0
  return (bits & kSignBit) != 0 ? ~bits : bits | kSignBit;
}

double NumberOfKey(uint64_t key) {
  return std::bit_cast<double>((key & kSignBit) != 0 ? key & ~kSignBit : ~key);
}

bool IsOnEarth(const commands::Position& position) {
  return std::abs(position.longitude) <= commands::kMaxLongitude &&
         std::abs(position.latitude) <= commands::kMaxLatitude;
}

std::optional<commands::Position> ReadPosition(std::string_view text) {
  text = Trimmed(text);
  const size_t comma = text.find(',');
  const size_t gap = comma != std::string_view::npos ? comma : text.find(' ');
  if (gap == std::string_view::npos) return std::nullopt;
  const commands::Position position{ReadNumber(Trimmed(text.substr(0, gap))).value_or(NAN),
                                    ReadNumber(Trimmed(text.substr(gap + 1))).value_or(NAN)};
  return IsOnEarth(position) ? std::optional(position) : std::nullopt;
}

struct Value::List {
  size_t bytes;
  std::vector<Value> items;
};

Value::Value(std::vector<Value> items)
    : value_(std::make_shared<const List>(
          List{sizeof(List) + search::MemoryBytes(items), std::move(items)})) {}

const std::vector<Value>* Value::list() const {
  const auto* const shared = std::get_if<std::shared_ptr<const List>>(&value_);
  return shared == nullptr ? nullptr : &(*shared)->items;
}

std::optional<double> Value::ToNumber() const {
  if (number() != nullptr) return *number();
  return text() != nullptr ? ReadNumber(*text()) : std::nullopt;
}

bool Value::IsTrue() const {
  if (number() != nullptr) return *number() != 0;
  return text() != nullptr ? !text()->empty() : list() != nullptr && !list()->empty();
}

size_t Value::MemoryBytes() const {
  if (list() != nullptr) return sizeof *this + std::get<std::shared_ptr<const List>>(value_)->bytes;
  return sizeof *this + (text() != nullptr ? text()->size() : 0);
}

std::weak_ordering Value::operator<=>(const Value& other) const {
  if (value_.index() != other.value_.index() || is_null())
    return value_.index() <=> other.value_.index();
  if (number() != nullptr) return NumberKey(*number()) <=> NumberKey(*other.number());
  return text() != nullptr ? *text() <=> *other.text() : *list() <=> *other.list();
}

size_t MemoryBytes(std::span<const Value> values) {
  size_t bytes = 0;
  for (const Value& value : values) bytes += value.MemoryBytes();
  return bytes;
}

void AppendValues(std::string* out, std::span<const Value> values, Work* work) {
  AppendFields(out, values.size());
  for (const Value& value : values) {
    if (value.number() != nullptr) {
      AppendFields(out, std::pair(Encoded::kNumber, std::bit_cast<uint64_t>(*value.number())));
    } else if (value.text() != nullptr) {
      AppendFields(out, Encoded::kText);
      AppendFields(out, *value.text());
    } else {
      AppendFields(out, value.is_null() ? Encoded::kNull : Encoded::kList);
      if (!value.is_null()) AppendValues(out, value.items(), work);
    }
    CheckReplyBytes(out->size());
    work->Step(value.MemoryBytes());
  }
}

std::vector<Value> TakeValues(ByteReader* in, Work* work) { return TakeLevel(in, 0, work); }

}  // namespace holdfast::search
