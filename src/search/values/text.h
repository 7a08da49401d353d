// Case, words and stems of UTF-8. Bytes that aren't UTF-8 count as letters without a case. Any
// thread.
#pragma once

#include <absl/functional/function_ref.h>
#include <absl/strings/ascii.h>
#include <cstddef>
#include <string>
#include <string_view>

namespace holdfast::search {

std::string_view Trimmed(std::string_view text);
// In lower case.
std::string Folded(std::string_view text);
// The same, with one form of the Greek sigma.
std::string FoldedWords(std::string_view text);
std::string Uppercased(std::string_view text);
// REQUIRES: at < text.size().
size_t AfterCharacter(std::string_view text, size_t at);

inline bool IsWordByte(char c) { return absl::ascii_isalnum(c) || c == '_' || (c & 0x80) != 0; }
// Whether a backslash makes the next byte a part of a word. REQUIRES: at < text.size().
inline bool IsEscape(std::string_view text, size_t at) {
  return text[at] == '\\' && at + 1 < text.size() &&
         (absl::ascii_ispunct(text[at + 1]) || absl::ascii_isspace(text[at + 1]));
}
// Visits the words, folded and without their backslashes.
void ForEachWord(std::string_view text, absl::FunctionRef<void(std::string_view word)> visit);

// A language of Snowball's stemmers.
class Language {
 public:
  Language() = default;
  // Throws Error.
  explicit Language(std::string_view name);

  // A word of under four letters, or of over 100 bytes, is its own stem.
  std::string Stem(std::string_view word) const;

 private:
  const char* name_ = "english";
};

inline constexpr size_t kMostEdits = 3;
// Whether inserting, deleting or replacing so many characters makes one word of the other.
// REQUIRES: edits <= kMostEdits.
bool AreNear(std::string_view a, std::string_view b, size_t edits);

}  // namespace holdfast::search
