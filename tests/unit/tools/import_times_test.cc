#include "tools/import/import_times.h"

#include <absl/strings/str_split.h>

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "resp/request_parser.h"

namespace holdfast::server {
namespace {

constexpr int64_t kYear2026 = 1'800'000'000'000;

// The command with its times put off, in one line; empty when it has none.
std::string PutOffIn(const std::string& command) {
  const std::vector<std::string> split = absl::StrSplit(command, ' ');
  const std::vector<std::string_view> words(split.begin(), split.end());
  std::string out;
  TimesPutOff put_off;
  if (!AppendWithTimesPutOff(words, &out, &put_off)) return out;
  CHECK(put_off.any);
  resp::RequestParser parser;
  REQUIRE(parser.Next(out, resp::ParserLimits()) == resp::ParseOutcome::kRequest);
  std::string line;
  for (const std::string_view word : parser.args())
    line.append(line.empty() ? "" : " ").append(word);
  return line;
}

}  // namespace

TEST_CASE("a time that was put off is found again") {
  for (const int64_t at_ms : {int64_t{1}, kYear2026, int64_t{10'000'000'000'000}}) {
    CHECK(PutOff(at_ms) > 30'000'000'000'000);
    CHECK(TimeBefore(PutOff(at_ms)) == at_ms);
    CHECK(TimeBefore(at_ms) == 0);
  }
  // No time, a wrong one, and many centuries ahead.
  for (const int64_t at_ms : {int64_t{0}, int64_t{-5}, int64_t{99'999'999'999'999}, INT64_MAX}) {
    CHECK(PutOff(at_ms) == at_ms);
    CHECK(TimeBefore(at_ms) == 0);
  }
}

TEST_CASE("times in commands are put off, as milliseconds") {
  const std::string ms = std::to_string(kYear2026);
  const std::string s = std::to_string(kYear2026 / 1000);
  const std::string later = std::to_string(PutOff(kYear2026));
  CHECK(PutOffIn("SET k v PXAT " + ms) == "SET k v PXAT " + later);
  CHECK(PutOffIn("set k pxat XX exat " + s + " GET") == "set k pxat XX PXAT " + later + " GET");
  CHECK(PutOffIn("GETEX k PXAT " + ms) == "GETEX k PXAT " + later);
  CHECK(PutOffIn("PEXPIREAT k " + ms + " GT") == "PEXPIREAT k " + later + " GT");
  CHECK(PutOffIn("EXPIREAT k " + s) == "PEXPIREAT k " + later);
  CHECK(PutOffIn("HPEXPIREAT k " + ms + " FIELDS 1 f") == "HPEXPIREAT k " + later + " FIELDS 1 f");
  CHECK(PutOffIn("HSETEX k PXAT " + ms + " FIELDS 1 f v") ==
        "HSETEX k PXAT " + later + " FIELDS 1 f v");
  CHECK(PutOffIn("SPEXPIREAT k " + ms + " MEMBERS 1 m") ==
        "SPEXPIREAT k " + later + " MEMBERS 1 m");
  CHECK(PutOffIn("SADDEX k MEMBERS 2 PXAT 5 EXAT " + s) ==
        "SADDEX k MEMBERS 2 PXAT 5 PXAT " + later);
  CHECK(PutOffIn("RESTORE k " + ms + " x REPLACE ABSTTL") ==
        "RESTORE k " + later + " x REPLACE ABSTTL");
}

TEST_CASE("other commands stay as they are") {
  for (const char* command :
       {"GET k", "SET k v", "SET PXAT 5", "SET k v EX 5", "SET k v PXAT", "SET k v PXAT soon",
        "PEXPIREAT k", "PERSIST k", "RESTORE k 5 x", "HSETEX k FIELDS 1 PXAT 5",
        "SADDEX k MEMBERS 2 PXAT 5", "RPUSH k PXAT 5"}) {
    CAPTURE(command);
    CHECK(PutOffIn(command).empty());
  }
}

}  // namespace holdfast::server
