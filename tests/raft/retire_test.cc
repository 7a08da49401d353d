// A node that its cluster has given up (Retire).
#include <vector>

#include "raft/raft.h"
#include "world.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::raft::testing {
namespace {

void Found(World* world, const std::vector<NodeId>& voters) {
  for (const NodeId id : voters) {
    Disk disk;
    disk.membership.voters = voters;
    REQUIRE(world->AddNode({.self = id, .seed = id}, disk).ok());
  }
}

// Lets five seconds pass at node 1 alone.
void TickFirst(World* world, uint64_t from_ms) {
  for (uint64_t ms = from_ms; ms < from_ms + 5000; ms += 10) {
    world->Step(1, Tick{.now_ms = ms});
    REQUIRE(world->Settle());
  }
}

TEST_CASE("a retired voter doesn't lead again, even if it is the only one") {
  World world;
  Found(&world, {1});
  TickFirst(&world, 0);
  REQUIRE(world.At(1).group->ready());
  world.Step(1, Retire{});
  TickFirst(&world, 5000);
  CHECK(world.At(1).group->role() == Role::kFollower);
}

TEST_CASE("a retired voter gives no vote") {
  World world;
  Found(&world, {1, 2});
  world.Step(2, Retire{});
  TickFirst(&world, 0);
  CHECK(world.At(1).group->role() == Role::kPreCandidate);
}

}  // namespace
}  // namespace holdfast::raft::testing
