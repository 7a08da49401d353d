#include "cluster/subscribers.h"

#include <doctest/doctest.h>

namespace holdfast::cluster {
namespace {

constexpr int64_t kHourMs = 3'600'000;

TEST_CASE("a program counts nodes itself when it has asked where the slots are") {
  ClusterPrograms programs;
  const int64_t now_ms = 100 * kHourMs;
  CHECK(!programs.Has("p", now_ms, 0));
  programs.Learn("p", now_ms, 0);
  CHECK(programs.Has("p", now_ms, 0));
  CHECK(!programs.Has("q", now_ms, 0));

  // Its connections may be older or younger, and last long.
  CHECK(programs.Has("p", now_ms + kHourMs, 2 * kHourMs));
  CHECK(programs.Has("p", now_ms + 23 * kHourMs, 0));
  CHECK(programs.Has("p", now_ms + 1000 * kHourMs, 999 * kHourMs));
  // One that connects a day later without asking is another kind of client.
  CHECK(!programs.Has("p", now_ms + 25 * kHourMs, 0));
}

TEST_CASE("the programs that are remembered are bounded") {
  ClusterPrograms programs;
  for (int64_t i = 0; i < 10'010; ++i) programs.Learn(std::to_string(i), 1'000'000 + i, 0);
  CHECK(!programs.Has("9", 1'010'010, 0));
  CHECK(programs.Has("10", 1'010'010, 0));
  CHECK(programs.Has("10009", 1'010'010, 0));
}

TEST_CASE("listeners of several cores add up") {
  CHECK(Sum({{{"a", 1}, {"b", 2}}, {}, {{"b", 3}, {"c", 4}}}) ==
        ClusterSubscribers{{"a", 1}, {"b", 5}, {"c", 4}});
}

}  // namespace
}  // namespace holdfast::cluster
