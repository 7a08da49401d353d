#include "base/text_file.h"

#include <utf8proc.h>

#include <algorithm>

namespace holdfast {

Result<std::string> PlainText(std::string_view bytes, const std::string& file) {
  if (HasUtf16Mark(bytes) || bytes.substr(0, 2).contains('\0')) {
    return Status::InvalidArgument(
        file +
        ": it seems to be UTF-16 or UTF-32. Save it as UTF-8, in an editor or by "
        "`iconv -f UTF-16 -t UTF-8`");
  }
  constexpr std::string_view kMark = "\xef\xbb\xbf";
  std::string text(bytes.substr(bytes.starts_with(kMark) ? kMark.size() : 0));
  // Lines that end in \r alone would be one line, and a comment if the first one is.
  if (!text.contains('\n')) std::ranges::replace(text, '\r', '\n');
  return text;
}

bool IsUtf8(std::string_view text) {
  // Without a buffer, this only counts the characters.
  return utf8proc_decompose(reinterpret_cast<const utf8proc_uint8_t*>(text.data()),
                            std::ssize(text), nullptr, 0, utf8proc_option_t{}) >= 0;
}

}  // namespace holdfast
