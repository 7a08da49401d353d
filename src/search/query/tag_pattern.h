// A tag or a word with wildcards. Unlike base/glob.h it counts characters of UTF-8, and gives way.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "search/work.h"

namespace holdfast::search {

class TagPattern {
 public:
  void AddText(std::string_view bytes);
  void AddAnyCharacter() { items_.push_back(kAnyCharacter); }
  void AddAnyText() { items_.push_back(kAnyText); }

  // What all matches begin with.
  std::string Prefix() const;
  bool Matches(std::string_view tag, Work* work) const;

 private:
  static constexpr int16_t kAnyCharacter = -1;
  static constexpr int16_t kAnyText = -2;

  std::vector<int16_t> items_;  // the others are bytes
};

}  // namespace holdfast::search
