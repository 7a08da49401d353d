#include "base/glob.h"

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <utility>

#include "base/numbers.h"

namespace holdfast {
namespace {

char Fold(char c, bool ignore_case) { return ignore_case ? ToLower(c) : c; }

// Matches one character class that starts after '['. Sets `*end` behind the closing ']' (or at the
// end of the pattern when it is missing, as Redis does).
bool MatchClass(std::string_view pattern, size_t begin, char c, bool ignore_case, size_t* end) {
  size_t i = begin;
  const bool negate = i < pattern.size() && pattern[i] == '^';
  if (negate) ++i;
  const auto folded = static_cast<unsigned char>(Fold(c, ignore_case));
  bool match = false;
  while (i < pattern.size() && pattern[i] != ']') {
    if (pattern[i] == '\\' && i + 1 < pattern.size()) {
      ++i;
      if (pattern[i] == c) match = true;
      ++i;
    } else if (i + 2 < pattern.size() && pattern[i + 1] == '-') {
      // Redis puts the ends in order first and folds them then, so [Z-a] without case is empty.
      auto low = static_cast<unsigned char>(pattern[i]);
      auto high = static_cast<unsigned char>(pattern[i + 2]);
      if (low > high) std::swap(low, high);
      low = static_cast<unsigned char>(Fold(static_cast<char>(low), ignore_case));
      high = static_cast<unsigned char>(Fold(static_cast<char>(high), ignore_case));
      if (folded >= low && folded <= high) match = true;
      i += 3;
    } else {
      if (static_cast<unsigned char>(Fold(pattern[i], ignore_case)) == folded) match = true;
      ++i;
    }
  }
  *end = i < pattern.size() ? i + 1 : i;
  return match != negate;
}

// Matches the single-character element at pattern[p]; `*next` is where the following one begins.
bool MatchOne(std::string_view pattern, size_t p, char c, bool ignore_case, size_t* next) {
  switch (pattern[p]) {
    case '?':
      *next = p + 1;
      return true;
    case '[':
      return MatchClass(pattern, p + 1, c, ignore_case, next);
    case '\\':
      if (p + 1 < pattern.size()) ++p;
      [[fallthrough]];
    default:
      *next = p + 1;
      return Fold(pattern[p], ignore_case) == Fold(c, ignore_case);
  }
}

// Matches text[*t] on with what is in the pattern from `p` to the next star, or to the end.
bool MatchPart(std::string_view pattern, size_t p, std::string_view text, bool ignore_case,
               size_t* t) {
  while (p < pattern.size() && pattern[p] != '*') {
    if (*t == text.size() || !MatchOne(pattern, p, text[*t], ignore_case, &p)) return false;
    ++*t;
  }
  return true;
}

// How many bytes of a text that part matches; *p becomes its end.
size_t PartLength(std::string_view pattern, size_t* p) {
  size_t length = 0;
  for (; *p < pattern.size() && pattern[*p] != '*'; ++length) {
    (void)MatchOne(pattern, *p, '\0', false, p);
  }
  return length;
}

// Where `plain` comes next, from text[t] on; npos when it doesn't.
size_t FindPlain(std::string_view text, size_t t, std::string_view plain) {
  if (plain.empty()) return t;
  // In linear time, unlike std::string_view::find.
  const void* found = memmem(text.data() + t, text.size() - t, plain.data(), plain.size());
  if (found == nullptr) return std::string_view::npos;
  return static_cast<size_t>(static_cast<const char*>(found) - text.data());
}

}  // namespace

bool GlobMatch(std::string_view pattern, std::string_view text, bool ignore_case) {
  // Most patterns are a plain prefix and a star, such as those of users' rules.
  const auto is_plain = [](char c) { return c != '*' && c != '?' && c != '[' && c != '\\'; };
  size_t same = 0;
  const size_t shorter = std::min(pattern.size(), text.size());
  while (same < shorter && pattern[same] == text[same] && is_plain(pattern[same])) ++same;
  pattern.remove_prefix(same);
  text.remove_prefix(same);
  if (pattern == "*") return true;
  if (!pattern.empty() && is_plain(pattern[0]) && !ignore_case) return false;
  size_t p = 0;
  size_t t = 0;
  const size_t head = PartLength(pattern, &p);
  if (!MatchPart(pattern, 0, text, ignore_case, &t)) return false;
  if (p == pattern.size()) return head == text.size();
  // Behind a star each part is taken where it comes first, and the last one at the text's end.
  while (true) {
    const size_t part = ++p;
    const size_t length = PartLength(pattern, &p);
    if (length > text.size() - t) return false;
    if (p == pattern.size()) {
      t = text.size() - length;
      return MatchPart(pattern, part, text, ignore_case, &t);
    }
    const size_t plain_end = ignore_case ? part : pattern.find_first_of("*?[\\", part);
    const std::string_view plain = pattern.substr(part, plain_end - part);
    for (size_t from = t;; ++from) {
      from = FindPlain(text, from, plain);
      if (from == std::string_view::npos || length > text.size() - from) return false;
      t = from + plain.size();
      if (MatchPart(pattern, plain_end, text, ignore_case, &t)) break;
    }
  }
}

}  // namespace holdfast
