#include "server/packing_policy.h"

#include <doctest/doctest.h>

#include <vector>

namespace holdfast::server {
namespace {

using ClientMoves = std::vector<ClientMove>;
constexpr uint32_t kIdleMachine = 800;

TEST_CASE("clients stay where they are while their core carries them") {
  PackingPolicy policy;
  for (int period = 0; period < 20; ++period) {
    CHECK(policy.EndPeriod({{84, 50}, {0, 0}, {0, 0}}, kIdleMachine).empty());
  }
}

TEST_CASE("a full core gives half of its busy clients to the first one with room") {
  PackingPolicy policy;
  CHECK(policy.EndPeriod({{100, 50}, {0, 0}, {0, 0}}, kIdleMachine) ==
        ClientMoves{{0, 1, 50, true}});
  CHECK(policy.EndPeriod({{100, 25}, {100, 25}, {30, 0}, {0, 0}}, kIdleMachine) ==
        ClientMoves{{0, 2, 35, true}, {1, 3, 50, true}});
  CHECK(policy.EndPeriod({{100, 25}, {70, 25}}, kIdleMachine).empty());
}

TEST_CASE("a further thread is of no use without a processor for it") {
  PackingPolicy policy;
  CHECK(policy.EndPeriod({{100, 50}, {0, 0}}, PackingPolicy::kSpare - 1).empty());
  CHECK(policy.EndPeriod({{100, 9}, {100, 9}, {0, 0}, {0, 0}}, PackingPolicy::kSpare).size() == 1);
}

TEST_CASE("clients come back when their load has fit into an earlier core for a while") {
  PackingPolicy policy;
  const std::vector<CoreUse> calm = {{30, 10}, {25, 10}, {25, 10}};
  for (uint32_t period = 1; period < PackingPolicy::kCalmPeriods; ++period) {
    CHECK(policy.EndPeriod(calm, 0).empty());
  }
  SUBCASE("as far as they fit") {
    CHECK(policy.EndPeriod(calm, 0) == ClientMoves{{1, 0, 100}, {2, 1, 100}});
  }
  SUBCASE("but not after a busy period") {
    CHECK(policy.EndPeriod({{70, 10}, {70, 10}, {70, 10}}, 0).empty());
    CHECK(policy.EndPeriod(calm, 0).empty());
  }
}

TEST_CASE("with spread-clients large differences are evened out") {
  CHECK(PackingPolicy::Spread({{0, 20}, {0, 0}}) == ClientMoves{{0, 1, 50}});
  CHECK(PackingPolicy::Spread({{0, 6}, {0, 1}}).empty());
}

}  // namespace
}  // namespace holdfast::server
