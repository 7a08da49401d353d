#include "search/values/functions.h"

#include <algorithm>
#include <bitset>
#include <cmath>
#include <cstring>
#include <ctime>
#include <string>
#include <utility>
#include <vector>
#include "search/values/text.h"

namespace holdfast::search {
namespace {

// A function doesn't give way.
constexpr size_t kLongestArgument = size_t{2} << 20;
constexpr size_t kMostPieces = 100'000;
constexpr size_t kLongestTime = 1024;

}  // namespace

struct Arguments {
  std::string_view function;
  std::span<const Value> values;

  double Number(size_t i) const {
    if (const std::optional<double> number = values[i].ToNumber()) return *number;
    Fail("takes a number, not '" + Shown(Text(i)) + "'");
  }
  std::string Text(size_t i, std::string_view if_absent = {}) const {
    if (i >= values.size() || values[i].is_null()) return std::string(if_absent);
    if (values[i].number() != nullptr) return NumberText(*values[i].number());
    if (values[i].text() == nullptr) Fail("takes no list");
    CheckSize(*values[i].text());
    return *values[i].text();
  }
  void CheckSize(const std::string& text) const {
    if (text.size() > kLongestArgument) Fail("works on strings of 2 MB at most");
  }
  [[noreturn]] void Fail(const std::string& why) const {
    throw Error{"ERR `" + std::string(function) + "` " + why};
  }

  // Beside a number, a string counts as a number.
  std::partial_ordering Compare() const {
    if (values[0].is_null() != values[1].is_null()) return std::partial_ordering::unordered;
    if (values[0].number() == nullptr && values[1].number() == nullptr)
      return values[0] <=> values[1];
    return values[0].ToNumber().value_or(NAN) <=> values[1].ToNumber().value_or(NAN);
  }
};

namespace {

template <double (*kFunction)(double)>
Value OfNumber(Arguments in) {
  return Value(kFunction(in.Number(0)));
}

// ---- Strings

Value Substring(Arguments in) {
  const std::string text = in.Text(0);
  // A negative number counts from the end.
  const auto within = [](double number, size_t size) {
    const auto end = static_cast<double>(size);
    return static_cast<size_t>(std::fmin(std::fmax(number < 0 ? end + number : number, 0), end));
  };
  const size_t begin = within(in.Number(1), text.size());
  return Value(text.substr(begin, within(in.Number(2), text.size() - begin)));
}

Value CountOccurrences(Arguments in) {
  const std::string text = in.Text(0);
  const std::string part = in.Text(1);
  if (part.empty()) return Value(static_cast<double>(text.size() + 1));
  double count = 0;
  for (size_t at = 0;
       const void* found = memmem(&text[at], text.size() - at, part.data(), part.size()); ++count) {
    at = static_cast<size_t>(static_cast<const char*>(found) - text.data()) + part.size();
  }
  return Value(count);
}

Value Format(Arguments in) {
  const std::string format = in.Text(0);
  std::string text;
  for (size_t at = 0, next = 1; at < format.size(); ++at) {
    if (format[at] != '%' || format[++at] == '%') {
      text += format[at];
    } else if (format[at] == 's' && next < in.values.size()) {
      in.CheckSize(text += in.Text(next++, "(null)"));
    } else {
      in.Fail("takes %% and %s, with an argument for each %s");
    }
  }
  return Value(std::move(text));
}

auto IsOneOf(std::string_view bytes) {
  std::bitset<256> set;
  for (const char c : bytes) set[static_cast<uint8_t>(c)] = true;
  return [set](char c) { return set[static_cast<uint8_t>(c)]; };
}

Value Split(Arguments in) {
  const std::string text = in.Text(0);
  const auto separates = IsOneOf(in.Text(1, ","));
  const auto is_stripped = IsOneOf(in.Text(2, " "));
  std::vector<Value> pieces;
  for (auto at = text.begin(); at != text.end(); at = std::find_if_not(at, text.end(), separates)) {
    auto end = std::find_if(at, text.end(), separates);
    const auto begin = std::find_if_not(std::exchange(at, end), end, is_stripped);
    while (end != begin && is_stripped(end[-1])) --end;
    if (begin != end) pieces.emplace_back(std::string(begin, end));
    if (pieces.size() > kMostPieces) in.Fail("makes 100,000 pieces at most");
  }
  return Value(std::move(pieces));
}

// ---- Times, in seconds since 1970 and in UTC

bool ReadCalendar(Arguments in, std::tm* calendar) {
  if (!(std::abs(in.Number(0)) < 1e16)) return false;
  const auto seconds = static_cast<time_t>(std::floor(in.Number(0)));
  return gmtime_r(&seconds, calendar) != nullptr;
}

template <int std::tm::*kPart, int kOffset = 0>
Value PartOfTime(Arguments in) {
  std::tm calendar;
  return ReadCalendar(in, &calendar) ? Value(calendar.*kPart + kOffset) : Value();
}

template <int kSeconds>
Value RoundedTime(Arguments in) {
  return Value(std::floor(in.Number(0) / kSeconds) * kSeconds);
}

Value StartOfMonth(Arguments in) {
  std::tm calendar;
  if (!ReadCalendar(in, &calendar)) return {};
  return Value((std::floor(in.Number(0) / 86400) - (calendar.tm_mday - 1)) * 86400);
}

// The C library takes %s to be in the node's time zone.
std::string TimeFormat(Arguments in) {
  std::string format = in.Text(1, "%FT%TZ");
  if (format.size() > kLongestTime) in.Fail("takes a format of 1 KB at most");
  for (size_t at = format.find('%'); at < format.size(); at = format.find('%', at + 1)) {
    at = std::min(format.find_first_not_of("_-^#EO0123456789", at + 1), format.size());
    if (format[at] == 's') in.Fail("takes no %s: use the number itself");
  }
  return format;
}

Value FormatTime(Arguments in) {
  std::tm calendar;
  if (!ReadCalendar(in, &calendar)) return {};
  char text[kLongestTime];
  const size_t size = std::strftime(text, sizeof text, TimeFormat(in).c_str(), &calendar);
  return size == 0 ? Value() : Value(std::string(text, size));
}

Value ReadTime(Arguments in) {
  std::tm calendar = {};
  calendar.tm_mday = 1;
  if (strptime(in.Text(0).c_str(), TimeFormat(in).c_str(), &calendar) == nullptr) return {};
  const int64_t offset = calendar.tm_gmtoff;
  return Value(static_cast<double>(timegm(&calendar) - offset));
}

// Each of the two positions is a string or two numbers.
Value GeoDistance(Arguments in) {
  std::vector<commands::Position> ends;
  for (size_t i = 0; i < in.values.size(); ++i) {
    if (i + 1 < in.values.size() && in.values[i].ToNumber().has_value()) {
      ends.push_back({in.Number(i), in.Number(i + 1)});
      ++i;
    } else {
      ends.push_back(ReadPosition(in.Text(i)).value_or(commands::Position{NAN, NAN}));
    }
  }
  if (ends.size() != 2 || !std::ranges::all_of(ends, IsOnEarth))
    in.Fail("takes two positions, as longitude,latitude");
  return Value(std::round(commands::DistanceBetween(ends[0], ends[1]) * 100) / 100);
}

}  // namespace

struct Function {
  std::string_view name;
  size_t least;  // arguments
  size_t most;
  Value (*call)(Arguments);
  bool takes_null = false;  // otherwise the result is null, too
};

constexpr Function kFunctions[] = {
    {"==", 2, 2, [](Arguments in) { return Truth(in.Compare() == 0); }, true},
    {"!=", 2, 2, [](Arguments in) { return Truth(in.Compare() != 0); }, true},
    {"<", 2, 2, [](Arguments in) { return Truth(in.Compare() < 0); }},
    {"<=", 2, 2, [](Arguments in) { return Truth(in.Compare() <= 0); }},
    {">", 2, 2, [](Arguments in) { return Truth(in.Compare() > 0); }},
    {">=", 2, 2, [](Arguments in) { return Truth(in.Compare() >= 0); }},
    {"!", 1, 1, [](Arguments in) { return Truth(!in.values[0].IsTrue()); }, true},
    {"exists", 1, 1, [](Arguments in) { return Truth(!in.values[0].is_null()); }, true},
    {"+", 2, 2, [](Arguments in) { return Value(in.Number(0) + in.Number(1)); }},
    {"-", 2, 2, [](Arguments in) { return Value(in.Number(0) - in.Number(1)); }},
    {"*", 2, 2, [](Arguments in) { return Value(in.Number(0) * in.Number(1)); }},
    {"/", 2, 2, [](Arguments in) { return Value(in.Number(0) / in.Number(1)); }},
    {"%", 2, 2, [](Arguments in) { return Value(std::fmod(in.Number(0), in.Number(1))); }},
    {"^", 2, 2, [](Arguments in) { return Value(std::pow(in.Number(0), in.Number(1))); }},
    {"abs", 1, 1, OfNumber<fabs>},
    {"ceil", 1, 1, OfNumber<ceil>},
    {"floor", 1, 1, OfNumber<floor>},
    {"exp", 1, 1, OfNumber<exp>},
    {"log", 1, 1, OfNumber<log>},
    {"log2", 1, 1, OfNumber<log2>},
    {"sqrt", 1, 1, OfNumber<sqrt>},
    {"to_number", 1, 1, [](Arguments in) { return Value(in.Number(0)); }},
    {"to_str", 1, 1, [](Arguments in) { return Value(in.Text(0)); }},
    {"lower", 1, 1, [](Arguments in) { return Value(Folded(in.Text(0))); }},
    {"upper", 1, 1, [](Arguments in) { return Value(Uppercased(in.Text(0))); }},
    {"strlen", 1, 1, [](Arguments in) { return Value(static_cast<double>(in.Text(0).size())); }},
    {"startswith", 2, 2, [](Arguments in) { return Truth(in.Text(0).starts_with(in.Text(1))); }},
    {"contains", 2, 2, CountOccurrences},
    {"substr", 3, 3, Substring},
    {"format", 1, 256, Format, true},
    {"split", 1, 3, Split},
    {"timefmt", 1, 2, FormatTime},
    {"parsetime", 2, 2, ReadTime},
    {"minute", 1, 1, RoundedTime<60>},
    {"hour", 1, 1, RoundedTime<3600>},
    {"day", 1, 1, RoundedTime<86400>},
    {"month", 1, 1, StartOfMonth},
    {"dayofweek", 1, 1, PartOfTime<&std::tm::tm_wday>},
    {"dayofmonth", 1, 1, PartOfTime<&std::tm::tm_mday>},
    {"dayofyear", 1, 1, PartOfTime<&std::tm::tm_yday>},
    {"monthofyear", 1, 1, PartOfTime<&std::tm::tm_mon>},
    {"year", 1, 1, PartOfTime<&std::tm::tm_year, 1900>},
    {"geodistance", 2, 4, GeoDistance},
};

const Function& FindFunction(std::string_view name, size_t arguments) {
  const Function* const found = std::ranges::find(kFunctions, name, &Function::name);
  if (found == std::end(kFunctions)) ThrowUnsupported("the function " + Shown(name));
  if (arguments >= found->least && arguments <= found->most) return *found;
  throw Error{"ERR the function " + std::string(name) + " takes " + std::to_string(found->least) +
              (found->most > found->least ? " to " + std::to_string(found->most) : "") +
              (found->most > 1 ? " arguments" : " argument")};
}

Value CallFunction(const Function& function, std::span<const Value> arguments) {
  if (!function.takes_null && std::ranges::any_of(arguments, &Value::is_null)) return {};
  return function.call({function.name, arguments});
}

}  // namespace holdfast::search
