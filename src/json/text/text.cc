#include "json/text/text.h"

#include <algorithm>
#include <charconv>
#include <cstdint>

namespace holdfast::json {
namespace {

// The characters with an escape of one letter, and these letters.
constexpr std::string_view kEscaped = "\"\\\b\f\n\r\t";
constexpr std::string_view kEscapeLetters = "\"\\bfnrt";

// Calls `take` with the pieces of a string's bytes, in order.
template <typename Take>
void ForEachUnquoted(std::string_view quoted, Take take) {
  std::string_view rest = Inside(quoted);
  while (true) {
    const size_t plain = std::min(rest.find('\\'), rest.size());
    take(rest.substr(0, plain));
    rest.remove_prefix(plain);
    if (rest.size() < 2) return;
    if (const size_t letter = kEscapeLetters.find(rest[1]); letter != std::string_view::npos) {
      take(kEscaped.substr(letter, 1));
      rest.remove_prefix(2);
    } else {
      const std::string_view digits = rest.substr(2, 4);
      char control = 0;
      std::from_chars(digits.data(), digits.data() + digits.size(), control, 16);
      take(std::string_view(&control, 1));
      rest.remove_prefix(2 + digits.size());
    }
  }
}

}  // namespace

size_t SkipString(std::string_view text, size_t at) {
  for (size_t end = at; (end = text.find('"', end + 1)) != std::string_view::npos;) {
    size_t escapes = end;
    while (escapes > at && text[escapes - 1] == '\\') --escapes;
    if ((end - escapes) % 2 == 0) return end + 1;
  }
  return text.size();
}

size_t SkipValue(std::string_view text, size_t at) {
  if (text[at] == '"') return SkipString(text, at);
  size_t open = text[at] == '[' || text[at] == '{' ? 1 : 0;
  for (++at; at < text.size(); ++at) {
    const char c = text[at];
    if (c == '"') {
      at = SkipString(text, at) - 1;
    } else if (c == '[' || c == '{') {
      ++open;
    } else if (c == ']' || c == '}') {
      if (open <= 1) return at + open;
      --open;
    } else if (c == ',' && open == 0) {
      break;
    }
  }
  return at;
}

void AppendQuoted(std::string* out, std::string_view bytes) {
  out->push_back('"');
  size_t copied = 0;
  for (size_t i = 0; i < bytes.size(); ++i) {
    const auto byte = static_cast<uint8_t>(bytes[i]);
    if (byte >= ' ' && byte != '"' && byte != '\\') continue;
    out->append(bytes, copied, i - copied).push_back('\\');
    copied = i + 1;
    if (const size_t letter = kEscaped.find(bytes[i]); letter != std::string_view::npos) {
      out->push_back(kEscapeLetters[letter]);
    } else {
      out->append(byte < 16 ? "u000" : "u001").push_back("0123456789abcdef"[byte % 16]);
    }
  }
  out->append(bytes, copied).push_back('"');
}

std::string Quote(std::string_view bytes) {
  std::string quoted;
  AppendQuoted(&quoted, bytes);
  return quoted;
}

std::string Unquote(std::string_view quoted) {
  std::string bytes;
  ForEachUnquoted(quoted, [&bytes](std::string_view piece) { bytes.append(piece); });
  return bytes;
}

size_t UnquotedSize(std::string_view quoted) {
  size_t size = 0;
  ForEachUnquoted(quoted, [&size](std::string_view piece) { size += piece.size(); });
  return size;
}

bool Children::Next() {
  if (rest_.empty()) return false;
  name_ = rest_.substr(0, has_names_ ? SkipString(rest_, 0) : 0);
  const size_t begin = has_names_ ? name_.size() + 1 : 0;
  if (begin >= rest_.size()) return false;
  const size_t end = is_single_ ? rest_.size() : SkipValue(rest_, begin);
  value_ = rest_.substr(begin, end - begin);
  rest_.remove_prefix(std::min(end + 1, rest_.size()));
  return true;
}

}  // namespace holdfast::json
