#include "http/json_commands.h"

#include <absl/strings/str_join.h>

#include <doctest/doctest.h>

namespace holdfast::http {
namespace {

// The commands, "SET k v; GET k", or what is wrong.
std::string Read(std::string_view json, bool several = false) {
  const auto commands = ReadCommands(json, several);
  if (!commands.ok()) return "error: " + commands.status().message();
  return absl::StrJoin(commands.value(), "; ", [](std::string* out, const auto& command) {
    out->append(absl::StrJoin(command, " "));
  });
}

std::string Write(std::string_view resp, bool base64 = false) {
  resp::ReplyParser parser;
  CHECK(parser.Next(resp) == resp::ParseOutcome::kRequest);
  std::string text;
  AppendReply(parser.reply(), base64, &text);
  return text;
}

TEST_CASE("commands are arrays of strings, numbers and booleans") {
  CHECK(Read(R"(["SET","k","v","EX",60])") == "SET k v EX 60");
  CHECK(Read(R"( ["a", -5, 18446744073709551615, 1.50, 1e21, true, false, "\u00e4\n"] )") ==
        "a -5 18446744073709551615 1.50 1e21 true false ä\n");
  CHECK(ReadCommands(R"(["\u0000"])", false).value()[0][0] == std::string(1, '\0'));
  CHECK(Read(R"([["SET","k",1],["GET","k"]])", true) == "SET k 1; GET k");
  // Halves of an emoji, as JSON.stringify writes them, and whole ones.
  CHECK(Read(R"(["\ud83d","\uDE00x","\\ud83d","\ud83d\ude00"])") ==
        "\xef\xbf\xbd \xef\xbf\xbdx \\ud83d \xf0\x9f\x98\x80");
  CHECK(Read("[1e400]") == "error: a number is too large: send it as a string");
}

TEST_CASE("anything else is refused, and says what to send") {
  CHECK(Read("") == "error: the body is empty");
  CHECK(Read("[]") == "error: a command is empty");
  CHECK(Read("[]", true) == "error: there is no command in it");
  CHECK(Read(R"([["GET","k"],[]])", true) == "error: a command is empty");
  CHECK(Read(R"("GET")") == R"(error: send an array, such as ["GET","key"])");
  CHECK(Read(R"(["GET","k"])", true) ==
        R"(error: send an array of arrays, such as [["GET","key"]])");
  CHECK(Read(R"(["SET","k",{"a":1}])") ==
        "error: an object is no argument: send its JSON as a string");
  CHECK(Read(R"(["SET","k",[1]])") == "error: an array is no argument: send its JSON as a string");
  CHECK(Read(R"(["SET","k",null])").starts_with("error: null is no argument"));
  CHECK(Read(R"(["GET")") == "error: the body isn't JSON, as byte 7 shows");
  CHECK(Read(R"(["GET"] x)") == "error: the body isn't JSON, as byte 9 shows");
  CHECK(Read("[\"\xff\"]").starts_with("error: the body isn't JSON"));
  // As deep as one likes.
  CHECK(Read(std::string(1'000'000, '[')).starts_with("error: an array is no argument"));
}

TEST_CASE("a million arguments are the most") {
  constexpr size_t kMost = size_t{1} << 20;
  const auto with = [](size_t arguments) {
    std::string json = "[[1]";
    for (size_t i = 1; i < arguments; ++i) json += ",[1]";
    return json + "]";
  };
  CHECK(ReadCommands(with(kMost), true).value().size() == kMost);
  CHECK(ReadCommands(with(kMost + 1), true).status().code() == Code::kNoSpace);
}

TEST_CASE("replies keep their types") {
  CHECK(Write("+OK\r\n") == R"({"result":"OK"})");
  CHECK(Write(":9007199254740993\r\n") == R"({"result":9007199254740993})");
  CHECK(Write("$-1\r\n") == R"({"result":null})");
  CHECK(Write("*3\r\n$4\r\na\"\n\x01\r\n*1\r\n:1\r\n*-1\r\n") ==
        R"({"result":["a\"\n\u0001",[1],null]})");
  CHECK(Write("*2\r\n$1\r\n\"\r\n$1\r\n\\\r\n") == R"({"result":["\"","\\"]})");
  CHECK(Write("$1\r\n\xff\r\n") == "{\"result\":\"\xef\xbf\xbd\"}");
  CHECK(Write("-ERR \"no\"\r\n") == R"({"error":"ERR \"no\""})");
}

TEST_CASE("in base64 all strings but the OK that stands alone") {
  CHECK(Write("+OK\r\n", true) == R"({"result":"OK"})");
  CHECK(Write("+PONG\r\n", true) == R"({"result":"UE9ORw=="})");
  CHECK(Write("$2\r\nOK\r\n", true) == R"({"result":"T0s="})");
  CHECK(Write("*2\r\n+OK\r\n$1\r\n\xff\r\n", true) == R"({"result":["T0s=","/w=="]})");
  CHECK(Write("-ERR no\r\n", true) == R"({"error":"ERR no"})");
}

}  // namespace
}  // namespace holdfast::http
