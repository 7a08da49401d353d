// The content of a text file that a person has written, on whichever system. Any thread.
#pragma once

#include <string>
#include <string_view>

#include "base/status.h"

namespace holdfast {

// The bytes of `file` without UTF-8's byte-order mark. Lines end in \n, or stay with \r\n.
// InvalidArgument for UTF-16 and UTF-32, with a message that says how to save the file.
Result<std::string> PlainText(std::string_view bytes, const std::string& file);

inline bool HasUtf16Mark(std::string_view bytes) {
  return bytes.starts_with("\xff\xfe") || bytes.starts_with("\xfe\xff");
}

// Whether the text is UTF-8. Text of another encoding hardly ever is, unless it is ASCII.
[[nodiscard]] bool IsUtf8(std::string_view text);

}  // namespace holdfast
