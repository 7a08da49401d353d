#include "engine/store/write_pace.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

TEST_CASE("writers get half of the queue's room evenly, over the time of the last job") {
  constexpr uint64_t kLimit = 10'000;
  WritePace pace;
  pace.JobBegins(0, 6000);
  CHECK(pace.Withheld(0, kLimit) == 0);
  pace.JobEnds(100);
  CHECK(pace.Withheld(100, kLimit) == 0);
  pace.JobBegins(1000, 6000);
  CHECK(pace.Withheld(1000, kLimit) == 2000);
  CHECK(pace.Withheld(1075, kLimit) == 500);
  CHECK(pace.Withheld(1200, kLimit) == 0);
  CHECK(pace.Withheld(1000, 5000) == 0);
  pace.JobEnds(1005);
  pace.JobBegins(2000, 6000);
  CHECK(pace.Withheld(2000, kLimit) == 0);
}

}  // namespace
}  // namespace holdfast::engine
