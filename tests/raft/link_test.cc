// Followers' reads wait for what depends on an entry outside of the group (Group::Link).
#include "raft/raft.h"
#include "world.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::raft::testing {
namespace {

constexpr NodeId kLeader = 1;
constexpr NodeId kFollower = 2;

// Three nodes, of which the first one leads.
void Found(World* world) {
  for (const NodeId id : {1, 2, 3}) {
    GroupConfig config;
    config.self = id;
    config.seed = id;
    Disk disk;
    disk.membership.voters = {1, 2, 3};
    REQUIRE(world->AddNode(config, disk).ok());
  }
  for (uint64_t ms = 0; !world->At(kLeader).group->ready(); ms += 100) {
    REQUIRE(ms < 100'000);
    world->Step(kLeader, Tick{.now_ms = ms});
    REQUIRE(world->Settle());
  }
}

// Delivers everything but entries.
void DeliverWithoutEntries(World* world) {
  for (bool moved = true; moved;) {
    moved = false;
    for (auto& [link, queue] : world->network()) {
      std::deque<Message> messages;
      messages.swap(queue);
      for (const Message& message : messages) {
        if (message.kind == MessageKind::kAppend) continue;
        world->Step(link.second, message);
        moved = true;
      }
    }
  }
}

bool ReadIsOver(World* world, uint64_t round) {
  world->Step(kFollower, ReadIndex{.round = round, .forward = true});
  DeliverWithoutEntries(world);
  return world->At(kFollower).reads.empty();
}

TEST_CASE("raft group: a follower's read waits for a linked entry") {
  World world;
  Found(&world);
  Group& leader = *world.At(kLeader).group;
  const Payload payload = std::make_shared<const std::string>("x");
  world.Step(kLeader, Propose{payload});
  // An entry that isn't committed is no reason to wait.
  CHECK(ReadIsOver(&world, 1));
  leader.Link(leader.last_index());
  CHECK_FALSE(ReadIsOver(&world, 2));
  CHECK(leader.commit_index() < leader.last_index());
  // The leader's own reads don't wait.
  world.Step(kLeader, ReadIndex{.round = 1});
  DeliverWithoutEntries(&world);
  CHECK(world.At(kLeader).reads.empty());
  // Entries that were lost are sent again in time.
  for (uint64_t ms = 200'000; !world.At(kFollower).reads.empty(); ms += 100) {
    REQUIRE(ms < 300'000);
    world.Step(kLeader, Tick{.now_ms = ms});
    REQUIRE(world.Settle());
  }
  CHECK(leader.commit_index() == leader.last_index());
  CHECK(ReadIsOver(&world, 3));
  CHECK(world.violations().empty());
}

TEST_CASE("raft group: a testimony names a linked entry, and holds for its term alone") {
  World world;
  Found(&world);
  Group& leader = *world.At(kLeader).group;
  const Group& follower = *world.At(kFollower).group;
  const uint64_t term = leader.term();
  CHECK(leader.witnesses() == Witnesses{2, 3});
  CHECK(follower.testimony().For(kLeader, term) == 0);
  CHECK_FALSE(follower.testimony().For(3, term).has_value());
  world.Step(kLeader, Propose{std::make_shared<const std::string>("x")});
  CHECK(leader.testimony().For(kFollower, term) == leader.last_index() - 1);
  leader.Link(leader.last_index());
  CHECK(leader.testimony().For(kFollower, term) == leader.last_index());
  CHECK_FALSE(leader.testimony().For(kFollower, term + 1).has_value());
  CHECK_FALSE(leader.testimony().For(4, term).has_value());
  REQUIRE(world.Settle());
  world.Step(kLeader, TransferLeadership{3});
  REQUIRE(world.Settle());
  REQUIRE(follower.leader() == 3);
  CHECK_FALSE(follower.testimony().For(kLeader, term).has_value());
  CHECK_FALSE(leader.testimony().For(kFollower, term).has_value());
  CHECK_FALSE(leader.IsWitness(kFollower, term));
  CHECK(follower.IsWitness(3, follower.term()));
}

TEST_CASE("raft group: several reads of followers wait for one linked entry") {
  constexpr NodeId kOtherFollower = 3;
  World world;
  Found(&world);
  Group& leader = *world.At(kLeader).group;
  world.Step(kLeader, Propose{std::make_shared<const std::string>("x")});
  leader.Link(leader.last_index());
  // None of them has a round at the leader.
  CHECK_FALSE(ReadIsOver(&world, 1));
  world.Step(kOtherFollower, ReadIndex{.round = 1, .forward = true});
  CHECK_FALSE(ReadIsOver(&world, 2));
  CHECK(world.At(kOtherFollower).reads.size() == 1);
  for (uint64_t ms = 200'000; leader.commit_index() < leader.last_index(); ms += 100) {
    REQUIRE(ms < 300'000);
    world.Step(kLeader, Tick{.now_ms = ms});
    REQUIRE(world.Settle());
  }
  CHECK(world.At(kFollower).reads.empty());
  CHECK(world.At(kOtherFollower).reads.empty());
  CHECK(world.violations().empty());
}

}  // namespace
}  // namespace holdfast::raft::testing
