// Late campaigns, and the promotion of distant members (Geography).
#include "raft/raft.h"
#include "world.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::raft::testing {
namespace {

// Founds a group of three, of which only node 1 has a clock. Returns when that one leads.
uint64_t MsUntilElected(World* world, Geography geography) {
  for (const NodeId id : {1, 2, 3}) {
    Disk disk;
    disk.membership.voters = {1, 2, 3};
    REQUIRE(world->AddNode({.self = id, .seed = id}, disk).ok());
  }
  world->At(1).group->SetGeography(geography);
  uint64_t ms = 0;
  for (; !world->At(1).group->ready(); ms += 10) {
    REQUIRE(ms < 10'000);
    world->Step(1, Tick{.now_ms = ms});
    REQUIRE(world->Settle());
  }
  return ms;
}

TEST_CASE("a node that campaigns late wins one election timeout later") {
  World late;
  World other;
  CHECK(MsUntilElected(&late, {.campaigns_late = true}) ==
        MsUntilElected(&other, {}) + GroupConfig().election_timeout_ms);
}

TEST_CASE("a distant member may lack what is in flight") {
  for (const bool is_distant : {false, true}) {
    World world;
    MsUntilElected(&world, {.has_distant_members = is_distant});
    const auto is_promotable_after_more = [&world] {
      world.Step(1, Propose{std::make_shared<const std::string>(5 << 20, 'x')});
      return world.At(1).group->StatusOf(2).value_or(PeerStatus()).promotable;
    };
    CHECK(is_promotable_after_more() == is_distant);
    CHECK(!is_promotable_after_more());
  }
}

}  // namespace
}  // namespace holdfast::raft::testing
