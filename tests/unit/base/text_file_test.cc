#include "base/text_file.h"

#include <doctest/doctest.h>

namespace holdfast {

TEST_CASE("a file's text is its bytes, without the mark of UTF-8") {
  for (const std::string text : {"", "p\xc3\xb6\xe2\x82\xac\r\nx\r\n", "p\xe4ss"}) {
    CHECK(PlainText(text, "f").value() == text);
    CHECK(PlainText("\xef\xbb\xbf" + text, "f").value() == text);
  }
}

TEST_CASE("a file in UTF-16 is refused, with the remedy") {
  for (const std::string& bytes : {std::string("\xff\xfep\0", 4), std::string("\xfe\xff\0p", 4),
                                   std::string("p\0", 2), std::string("\0p", 2)}) {
    const std::string message = PlainText(bytes, "f").status().message();
    CHECK(message.starts_with("f: it seems to be UTF-16"));
    CHECK(message.contains("Save it as UTF-8"));
  }
}

TEST_CASE("text of other encodings is told apart") {
  for (const std::string_view text :
       {"", "p", "p\xc3\xa4ss", "\xe2\x82\xac", "\xed\x9f\xbf", "\xf4\x8f\xbf\xbf"}) {
    CHECK(IsUtf8(text));
  }
  for (const std::string_view text :
       {"p\xe4ss", "\x80", "\xc3", "\xc1\xa4", "\xe0\x9f\xbf", "\xed\xa0\x80", "\xf4\x90\x80\x80",
        "\xf5\x80\x80\x80", "\xe2\x82", "\xff"}) {
    CHECK_FALSE(IsUtf8(text));
  }
  CHECK_FALSE(IsUtf8(std::string_view("a\0\xff", 3)));
}

TEST_CASE("lines that end in a carriage return alone are lines") {
  CHECK(PlainText("# a\rb\rc", "f").value() == "# a\nb\nc");
  CHECK(PlainText("a\r\nb\r", "f").value() == "a\r\nb\r");
}

}  // namespace holdfast
