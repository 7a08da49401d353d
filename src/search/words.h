// A cursor over a command's arguments. Its functions throw an Error that names the last option.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>

#include "base/numbers.h"
#include "search/work.h"

namespace holdfast::search {

class Words {
 public:
  using Span = std::span<const std::string_view>;
  using Names = std::initializer_list<std::string_view>;

  explicit Words(Span all, std::string_view option = "the command") : rest_(all), option_(option) {}

  bool empty() const { return rest_.empty(); }
  size_t size() const { return rest_.size(); }
  // The option that Take has found last.
  std::string_view option() const { return option_; }

  // Skips the next word if it is this static option, in any case.
  bool Take(std::string_view option) {
    if (empty() || !EqualsIgnoreCase(rest_.front(), option)) return false;
    option_ = option;
    rest_ = rest_.subspan(1);
    return true;
  }
  bool TakeAny(Names options) {
    for (const std::string_view option : options) {
      if (Take(option)) return true;
    }
    return false;
  }
  void RefuseAny(Names options) {
    if (TakeAny(options)) ThrowUnsupported(option_);
  }

  Span Next(uint64_t count) {
    if (count > rest_.size()) Fail("an argument is missing");
    const Span some = rest_.first(count);
    rest_ = rest_.subspan(count);
    return some;
  }
  std::string_view Next() { return Next(1).front(); }
  uint64_t Number(uint64_t least, uint64_t most) {
    uint64_t number;
    if (ParseUint64(Next(), &number) && number >= least && number <= most) return number;
    Fail("expected an integer from " + std::to_string(least) + " to " + std::to_string(most));
  }
  double Real(double least, double most) {
    double number;
    if (ParseDouble(Next(), &number) && number >= least && number <= most) return number;
    Fail("expected a number from " + FormatDouble(least) + " to " + FormatDouble(most));
  }
  // A count, and so many words.
  Span List(uint64_t most) { return Next(Number(0, most)); }

  [[noreturn]] void Fail(const std::string& why) const {
    throw Error{"ERR Bad arguments for " + std::string(option_) + ": " + why};
  }
  // REQUIRES: !empty().
  [[noreturn]] void FailUnknown() const {
    throw Error{"ERR Unknown argument `" + Shown(rest_.front()) + "`"};
  }

 private:
  Span rest_;
  std::string_view option_;
};

}  // namespace holdfast::search
