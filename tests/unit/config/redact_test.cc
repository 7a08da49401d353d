#include "config/redact.h"

#include <string>

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

TEST_CASE("quoting") {
  const auto quoted = [](std::string_view text) {
    std::string out;
    AppendQuoted(text, &out);
    return out;
  };
  CHECK(quoted("") == "\"\"");
  CHECK(quoted("plain text") == "\"plain text\"");
  CHECK(quoted("a\"b\\c") == "\"a\\\"b\\\\c\"");
  CHECK(quoted("\n\r\t\a\b") == "\"\\n\\r\\t\\a\\b\"");
  CHECK(quoted(std::string_view("\0\x7f\xff", 3)) == "\"\\x00\\x7f\\xff\"");
}

}  // namespace
}  // namespace holdfast::engine
