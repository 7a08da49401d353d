#include "search/query/tag_pattern.h"

#include "search/values/text.h"

namespace holdfast::search {

void TagPattern::AddText(std::string_view bytes) {
  for (const char c : bytes) items_.push_back(static_cast<uint8_t>(c));
}

std::string TagPattern::Prefix() const {
  std::string prefix;
  for (size_t i = 0; i < items_.size() && items_[i] >= 0; ++i)
    prefix += static_cast<char>(items_[i]);
  return prefix;
}

// After a mismatch the last star takes one more character. Earlier stars never need to.
bool TagPattern::Matches(std::string_view tag, Work* work) const {
  size_t item = 0;
  size_t at = 0;
  size_t item_after_star = 0;  // 0: there was none
  size_t at_after_star = 0;
  for (size_t steps = 0; item < items_.size() || at < tag.size(); ++steps) {
    if (steps % 16 == 0) work->Step();
    const bool has_both = item < items_.size() && at < tag.size();
    if (item < items_.size() && items_[item] == kAnyText) {
      if (++item == items_.size()) return true;
      item_after_star = item;
      at_after_star = at;
    } else if (has_both && items_[item] == kAnyCharacter) {
      ++item;
      at = AfterCharacter(tag, at);
    } else if (has_both && items_[item] == static_cast<uint8_t>(tag[at])) {
      ++item;
      ++at;
    } else if (item_after_star != 0 && at < tag.size()) {
      item = item_after_star;
      at = at_after_star = AfterCharacter(tag, at_after_star);
    } else {
      return false;
    }
  }
  return true;
}

}  // namespace holdfast::search
