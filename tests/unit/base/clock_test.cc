#include "base/clock.h"

#include <chrono>

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast {
namespace {

TEST_CASE("the system's clocks agree with the library's") {
  const Clock* clock = SystemClock();
  const auto wall = std::chrono::duration_cast<std::chrono::milliseconds>(
                        std::chrono::system_clock::now().time_since_epoch())
                        .count();
  const int64_t before = clock->WallMs();
  // A minute leaves room for a stalled machine and a stepped clock.
  CHECK(before >= wall - 60'000);
  CHECK(before <= wall + 60'000);
  const int64_t us = clock->WallUs();
  CHECK(us / 1000 >= before - 60'000);
  CHECK(us / 1000 <= before + 60'000);
}

TEST_CASE("times are written and read in UTC") {
  CHECK(UtcTime(0) == "1970-01-01 00:00:00");
  CHECK(UtcTime(1'797'810'545'654) == "2026-12-20 23:49:05");
  int64_t ms = 0;
  REQUIRE(ParseTime("2026-12-20 23:49:05", &ms));
  CHECK(ms == 1'797'810'545'999);
  REQUIRE(ParseTime("2026-12-20T23:49:05.054Z", &ms));
  CHECK(ms == 1'797'810'545'054);
  REQUIRE(ParseTime("2026-12-20 23:49:05.5", &ms));
  CHECK(ms == 1'797'810'545'500);
  REQUIRE(ParseTime("2028-02-29T01:00:00+01", &ms));
  CHECK(UtcTime(ms) == "2028-02-29 00:00:00");
  // The same moment on clocks elsewhere.
  for (const std::string_view there :
       {"2026-12-21 00:49:05.054+01:00", "2026-12-21T00:49:05.054 +0100",
        "2026-12-20 20:19:05.054-03:30", "2026-12-20 23:49:05.054+00:00",
        "2026-12-21 00:49:05.054321+01", "2026-12-20T23:49:05.054999999Z"}) {
    REQUIRE(ParseTime(there, &ms));
    CHECK(ms == 1'797'810'545'054);
  }
  for (const std::string_view wrong :
       {"", "2026-12-20", "2026-12-20 23:49", "2026-12-20 25:49:05", "2026-02-31 23:49:05",
        "2027-02-29 23:49:05", "26-12-20 23:49:05", "infinite-future", "2026-12-20 23:49:05 x",
        "2026-12-20 23:49:05.12x", "1797810545", "2026-12-20 23:49:05+1",
        "2026-12-20 23:49:05+24:00", "2026-12-20 23:49:05+01:60", "2026-12-20 23:49:05+-100"}) {
    CHECK_FALSE(ParseTime(wrong, &ms));
  }
}

TEST_CASE("the monotonic clock never goes back, and goes on") {
  const Clock* clock = SystemClock();
  const int64_t start = clock->MonotonicNs();
  int64_t last = start;
  for (int i = 0; i < 10'000'000 && last == start; ++i) {
    const int64_t now = clock->MonotonicNs();
    REQUIRE(now >= last);
    last = now;
  }
  CHECK(last > start);
  CHECK(clock->MonotonicMs() >= last / 1'000'000);
}

TEST_CASE("a manual clock moves only when told to") {
  ManualClock clock(1'700'000'000'123);
  CHECK(clock.WallMs() == 1'700'000'000'123);
  CHECK(clock.WallUs() == 1'700'000'000'123'000);
  const int64_t start = clock.MonotonicNs();
  CHECK(start > 0);
  CHECK(clock.MonotonicNs() == start);
  clock.AdvanceMs(250);
  CHECK(clock.WallMs() == 1'700'000'000'373);
  CHECK(clock.MonotonicNs() == start + 250'000'000);
  CHECK(clock.MonotonicMs() == (start + 250'000'000) / 1'000'000);
}

TEST_CASE("a jump of the wall clock leaves the monotonic one alone") {
  ManualClock clock(5000);
  const int64_t start = clock.MonotonicNs();
  clock.JumpWallMs(-3000);
  CHECK(clock.WallMs() == 2000);
  CHECK(clock.MonotonicNs() == start);
}

}  // namespace
}  // namespace holdfast
