// A regular expression in a filter. RE2 matches it in linear time. Its steps are counted without a
// clock, so that the limits are the same on a slow machine.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "json/work.h"

namespace re2 {
class RE2;
}

namespace holdfast::json {

class Pattern {
 public:
  // match() and search() take I-Regexp (RFC 9485), and `=~` takes the syntax of RE2.
  enum class Use : uint8_t { kMatch, kSearch, kOperator };

  explicit Pattern(Use use);
  ~Pattern();

  // Both are canonical strings. The pattern may come from the document, so it is compiled whenever
  // it differs from the last one. An invalid one matches nothing, as RFC 9535 demands. Throws Error
  // at a limit.
  bool Matches(std::string_view subject, std::string_view pattern, Work* work);

 private:
  void Compile(std::string_view pattern);

  const Use use_;
  std::string source_;
  std::unique_ptr<re2::RE2> compiled_;
  uint64_t compile_steps_ = 0;
  size_t width_ = 0;  // about how many places in the pattern a byte may be at
};

}  // namespace holdfast::json
