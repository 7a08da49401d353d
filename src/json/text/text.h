// Canonical text: the one form in which documents are kept, logged and answered.
//
// It has no blanks, and no object has a name twice. Strings escape only `"`, `\` and control
// characters, so equal strings have equal bytes. number.h has the form of numbers.
//
// The functions don't validate. On other text their results mean nothing, but stay within it. Any
// thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace holdfast::json {

// The position after the string, or the value, that begins at `at`. REQUIRES: at < text.size().
size_t SkipString(std::string_view text, size_t at);
size_t SkipValue(std::string_view text, size_t at);

inline bool IsContainer(std::string_view text) {
  return text.starts_with('[') ? text.ends_with(']') : text.starts_with('{') && text.ends_with('}');
}

// A string or a container without its first and last character.
inline std::string_view Inside(std::string_view text) {
  return text.size() < 2 ? std::string_view() : text.substr(1, text.size() - 2);
}

void AppendQuoted(std::string* out, std::string_view bytes);
std::string Quote(std::string_view bytes);
std::string Unquote(std::string_view quoted);
// Unquote(quoted).size(), without the copy.
size_t UnquotedSize(std::string_view quoted);

// A cursor over the items of an array or the members of an object.
class Children {
 public:
  // `is_single`: there is exactly one child, so that its end needn't be searched for.
  // REQUIRES: IsContainer(container).
  explicit Children(std::string_view container, bool is_single = false)
      : rest_(Inside(container)), has_names_(container[0] == '{'), is_single_(is_single) {}

  // Moves to the first child, or the next. False: there is none.
  [[nodiscard]] bool Next();

  // With its quotes. In an array it is empty, and points at the value.
  std::string_view name() const { return name_; }
  std::string_view value() const { return value_; }

 private:
  std::string_view rest_;
  const bool has_names_;
  const bool is_single_;
  std::string_view name_;
  std::string_view value_;
};

}  // namespace holdfast::json
