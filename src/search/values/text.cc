#include "search/values/text.h"

#include <libstemmer.h>
#include <utf8proc.h>
#include <algorithm>
#include <map>
#include <memory>
#include "base/check.h"
#include "base/numbers.h"
#include "search/work.h"

namespace holdfast::search {
namespace {

bool IsAscii(std::string_view text) {
  return std::ranges::all_of(text, [](char c) { return (c & 0x80) == 0; });
}

// Returns its bytes; not above 0 if it is invalid.
utf8proc_ssize_t ReadCharacter(std::string_view text, utf8proc_int32_t* character) {
  return utf8proc_iterate(reinterpret_cast<const utf8proc_uint8_t*>(text.data()), std::ssize(text),
                          character);
}

std::string MapCharacters(std::string_view text, utf8proc_int32_t (*map)(utf8proc_int32_t)) {
  std::string mapped;
  while (!text.empty()) {
    utf8proc_int32_t character;
    const auto size = ReadCharacter(text, &character);
    if (size > 0) {
      utf8proc_uint8_t bytes[4];
      mapped.append(bytes, bytes + utf8proc_encode_char(map(character), bytes));
    } else {
      mapped += text[0];
    }
    text.remove_prefix(size > 0 ? static_cast<size_t>(size) : 1);
  }
  return mapped;
}

// The stemmers rely on valid UTF-8.
bool HasStem(std::string_view word) {
  if (word.size() > 100) return false;
  size_t letters = 0;
  for (utf8proc_int32_t character; !word.empty(); ++letters) {
    const auto size = ReadCharacter(word, &character);
    if (size <= 0) return false;
    word.remove_prefix(static_cast<size_t>(size));
  }
  return letters >= 4;
}

std::string_view FirstCharacter(std::string_view text) {
  return text.empty() ? text : text.substr(0, AfterCharacter(text, 0));
}

}  // namespace

std::string_view Trimmed(std::string_view text) {
  const auto is_blank = [](char c) { return c == ' ' || (c >= '\t' && c <= '\r'); };
  while (!text.empty() && is_blank(text.front())) text.remove_prefix(1);
  while (!text.empty() && is_blank(text.back())) text.remove_suffix(1);
  return text;
}

std::string Folded(std::string_view text) {
  return IsAscii(text) ? ToLower(text) : MapCharacters(text, utf8proc_tolower);
}

std::string FoldedWords(std::string_view text) {
  if (IsAscii(text)) return ToLower(text);
  return MapCharacters(text,
                       [](utf8proc_int32_t c) { return utf8proc_tolower(c == 0x3c2 ? 0x3c3 : c); });
}

std::string Uppercased(std::string_view text) {
  return IsAscii(text) ? ToUpper(text) : MapCharacters(text, utf8proc_toupper);
}

size_t AfterCharacter(std::string_view text, size_t at) {
  const size_t begin = at++;
  while (at < text.size() && at < begin + 4 && (text[at] & 0xc0) == 0x80) ++at;
  return at;
}

void ForEachWord(std::string_view text, absl::FunctionRef<void(std::string_view word)> visit) {
  std::string folded = FoldedWords(text);
  char* const bytes = folded.data();
  for (size_t at = 0; at < folded.size(); ++at) {
    const size_t begin = at;
    while (IsWordByte(bytes[at])) ++at;  // the string's final zero stops it
    size_t end = at;
    while (at < folded.size() && IsEscape(folded, at)) {
      ++at;
      do bytes[end++] = bytes[at++];
      while (IsWordByte(bytes[at]));
    }
    if (end > begin) visit({bytes + begin, end - begin});
  }
}

Language::Language(std::string_view name) {
  for (const char** known = sb_stemmer_list(); *known != nullptr; ++known) {
    if (EqualsIgnoreCase(name_ = *known, name)) return;
  }
  ThrowUnsupported("the LANGUAGE " + Shown(name) + ": use one of Snowball's, such as english");
}

std::string Language::Stem(std::string_view word) const {
  if (!HasStem(word)) return std::string(word);
  thread_local std::map<const char*, std::shared_ptr<sb_stemmer>> stemmers;
  std::shared_ptr<sb_stemmer>& stemmer = stemmers[name_];
  if (stemmer == nullptr) stemmer.reset(sb_stemmer_new(name_, "UTF_8"), sb_stemmer_delete);
  CHECK(stemmer != nullptr);
  const sb_symbol* const stem =
      sb_stemmer_stem(stemmer.get(), reinterpret_cast<const sb_symbol*>(word.data()),
                      static_cast<int>(word.size()));
  CHECK(stem != nullptr);
  const int size = sb_stemmer_length(stemmer.get());
  return size == 0 ? std::string(word) : std::string(stem, stem + size);
}

// An equal first character never needs an edit. So there are 3^edits ways at most.
bool AreNear(std::string_view a, std::string_view b, size_t edits) {
  if (edits == 0) return a == b;
  while (!a.empty() && FirstCharacter(a) == FirstCharacter(b)) {
    b.remove_prefix(AfterCharacter(a, 0));
    a.remove_prefix(AfterCharacter(a, 0));
  }
  const std::string_view rest_of_a = a.substr(FirstCharacter(a).size());
  const std::string_view rest_of_b = b.substr(FirstCharacter(b).size());
  return AreNear(rest_of_a, rest_of_b, edits - 1) || AreNear(rest_of_a, b, edits - 1) ||
         AreNear(a, rest_of_b, edits - 1);
}

}  // namespace holdfast::search
