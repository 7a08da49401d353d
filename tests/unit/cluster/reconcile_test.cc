#include "cluster/members/reconcile.h"

#include <map>

#include <doctest/doctest.h>

namespace holdfast::cluster {
namespace {

using Ids = std::vector<raft::NodeId>;

constexpr uint32_t kMeta = 2;

// What leader 1 sees.
struct World {
  raft::Membership members;
  View view;
  std::map<raft::NodeId, raft::PeerStatus> peers;

  void Node(raft::NodeId id, NodeState state) {
    view.nodes[id] = {state, "a" + std::to_string(id) + ":1", ""};
  }
  void Peer(raft::NodeId id, uint64_t match, bool promotable, bool active = true) {
    raft::PeerStatus status;
    status.match = match;
    status.active = active;
    status.promotable = promotable;
    peers[id] = status;
  }
  // The meta group has heard that these nodes have the data of all groups.
  void HaveAllData(const Ids& ids) {
    for (uint32_t group = 0; group <= kMeta; ++group) view.partitions[group].ready = ids;
  }
  PeerStatusOf StatusOf() const {
    return [this](raft::NodeId id) -> std::optional<raft::PeerStatus> {
      const auto it = peers.find(id);
      if (it == peers.end()) return std::nullopt;
      return it->second;
    };
  }
  ReconcileStep Next(uint32_t partition = 0) const {
    return NextStep(1, partition, engine::SlotMap::Founded(kMeta), members, view, StatusOf());
  }
};

TEST_CASE("newcomers become learners, and voters one by one when they have caught up") {
  World world;
  world.members.voters = {1};
  world.Node(1, NodeState::kMember);
  CHECK(world.Next().nothing());
  world.Node(2, NodeState::kJoining);
  world.Node(3, NodeState::kJoining);
  ReconcileStep step = world.Next();
  REQUIRE(step.change.has_value());
  CHECK(step.change->voters == Ids{1});
  CHECK(step.change->learners == Ids{2, 3});

  world.members.learners = {2, 3};
  world.HaveAllData({2, 3});
  CHECK(world.Next().nothing());
  world.Peer(2, 10, /*promotable=*/false);
  CHECK(world.Next().nothing());
  world.Peer(2, 90, true, /*active=*/false);
  CHECK(world.Next().nothing());
  world.Peer(2, 90, true);
  world.Peer(3, 90, true);
  step = world.Next();
  REQUIRE(step.change.has_value());
  CHECK(step.change->voters == Ids{1, 2});
  CHECK(step.change->learners == Ids{3});
}

TEST_CASE("a machine that comes back without its data votes in place of the node that it was") {
  World world;
  world.members.voters = {1, 2, 3};
  world.members.learners = {4};
  for (raft::NodeId id = 1; id <= 4; ++id) world.Node(id, NodeState::kMember);
  world.view.nodes[4].cluster_address = world.view.nodes[3].cluster_address;
  world.Peer(2, 90, true);
  world.Peer(3, 50, false);
  world.Peer(4, 90, true);
  world.HaveAllData({4});
  CHECK(world.Next().nothing());  // the old one was heard of a moment ago
  world.Peer(3, 50, false, /*active=*/false);
  const ReconcileStep step = world.Next();
  REQUIRE(step.change.has_value());
  CHECK(step.change->voters == Ids{1, 2, 4});
  CHECK(step.change->learners == Ids{3});
}

TEST_CASE("nobody votes before he has the data of all groups") {
  World world;
  world.members.voters = {1};
  world.members.learners = {2};
  world.Node(1, NodeState::kMember);
  world.Node(2, NodeState::kJoining);
  world.Peer(2, 90, true);
  CHECK(world.Next().nothing());
  world.view.partitions[0] = {5, {1}, {2}, {2}};
  world.view.partitions[1] = {5, {1}, {2}, {}};
  world.view.partitions[kMeta] = {5, {1}, {2}, {2}};
  CHECK(world.Next().nothing());
  CHECK(world.Next(kMeta).nothing());
  world.view.partitions[1].ready = {2};
  CHECK(world.Next().change->voters == Ids{1, 2});
  world.view.partitions[1] = {6, {1, 2}, {}, {}};  // votes there already
  CHECK(world.Next(kMeta).change->voters == Ids{1, 2});
  world.Peer(2, 90, true, /*active=*/false);  // lost since
  CHECK(world.Next().nothing());
}

TEST_CASE("who leaves goes before anybody comes") {
  World world;
  world.members.voters = {1, 2, 3};
  world.Node(1, NodeState::kMember);
  world.Node(2, NodeState::kLeaving);
  world.Node(3, NodeState::kMember);
  world.Node(4, NodeState::kJoining);
  world.Peer(3, 90, true);
  const ReconcileStep step = world.Next();
  REQUIRE(step.change.has_value());
  CHECK(step.change->voters == Ids{1, 3});
  CHECK(step.change->learners.empty());
}

TEST_CASE("who leaves follows every partition until it votes in none") {
  World world;
  world.members.voters = {1, 2, 3};
  for (const raft::NodeId id : {1, 3}) world.Node(id, NodeState::kMember);
  world.Node(2, NodeState::kLeaving);
  world.Peer(2, 90, true);
  world.Peer(3, 90, true);
  world.view.partitions[0].voters = {1, 2, 3};
  world.view.partitions[1].voters = {1, 2, 3};
  world.view.partitions[kMeta].voters = {1, 2, 3};
  ReconcileStep step = world.Next();
  REQUIRE(step.change.has_value());
  CHECK(step.change->voters == Ids{1, 3});
  CHECK(step.change->learners == Ids{2});
  world.members = {{1, 3}, {}, {2}};
  CHECK(world.Next().nothing());
  world.view.partitions[1] = {6, {1, 3}, {2}, {2}};
  step = world.Next();
  REQUIRE(step.change.has_value());
  CHECK(step.change->learners.empty());
}

TEST_CASE("who leaves stays as long as the others would be no majority") {
  World world;
  world.members.voters = {1, 2, 3};
  world.Node(1, NodeState::kMember);
  world.Node(2, NodeState::kLeaving);
  world.Node(3, NodeState::kMember);
  world.Peer(2, 90, true);
  world.Peer(3, 50, true, /*active=*/false);
  CHECK(world.Next().nothing());
  // A new node may come, and then it goes.
  world.Node(4, NodeState::kJoining);
  CHECK(world.Next().change->learners == Ids{4});
  world.members.learners = {4};
  world.Peer(4, 90, true);
  world.HaveAllData({4});
  CHECK(world.Next().change->voters == Ids{1, 2, 3, 4});
  world.members = {{1, 2, 3, 4}, {}, {}};
  CHECK(world.Next().change->voters == Ids{1, 3, 4});
  // Or the lost one leaves as well.
  world.members.voters = {1, 2, 3};
  world.Node(3, NodeState::kLeaving);
  world.Node(4, NodeState::kRemoved);
  CHECK(world.Next().change->voters == Ids{1});
}

TEST_CASE("the meta group keeps a node that leaves until every other group has let it go") {
  World world;
  world.members.voters = {1, 2, 3};
  for (const raft::NodeId id : {1, 3}) world.Node(id, NodeState::kMember);
  world.Node(2, NodeState::kLeaving);
  world.Peer(3, 90, true);
  world.view.partitions[0].voters = {1, 2, 3};
  world.view.partitions[1].voters = {1, 3};
  world.view.partitions[kMeta].voters = {1, 2, 3};
  CHECK(world.Next(kMeta).nothing());
  REQUIRE(world.Next(0).change.has_value());
  world.view.partitions[0].voters = {1, 3};
  world.view.partitions[1].learners = {2};
  CHECK(world.Next(kMeta).nothing());
  world.view.partitions[1].learners.clear();
  const ReconcileStep step = world.Next(kMeta);
  REQUIRE(step.change.has_value());
  CHECK(step.change->voters == Ids{1, 3});
}

TEST_CASE("a leader that leaves hands over to the voter that has most") {
  World world;
  world.members.voters = {1, 2, 3};
  for (const raft::NodeId id : {1, 2, 3}) world.Node(id, NodeState::kMember);
  world.Node(1, NodeState::kLeaving);
  CHECK(world.Next().nothing());
  world.Peer(2, 50, true);
  world.Peer(3, 70, true);
  CHECK(world.Next().transfer_to == 3);
  world.Peer(3, 70, true, /*active=*/false);
  CHECK(world.Next().transfer_to == 2);
  world.Node(2, NodeState::kRemoved);
  CHECK(world.Next().nothing());
}

TEST_CASE("a leader that leaves and has no successor takes a newcomer in") {
  World world;
  world.members.voters = {1, 2, 3};
  for (const raft::NodeId id : {1, 3}) world.Node(id, NodeState::kLeaving);
  for (const raft::NodeId id : {2, 4}) world.Node(id, NodeState::kMember);
  world.Peer(2, 10, false, /*active=*/false);
  world.Peer(3, 70, true);
  const ReconcileStep step = world.Next();
  REQUIRE(step.change.has_value());
  CHECK(step.change->voters == world.members.voters);
  CHECK(step.change->learners == std::vector<raft::NodeId>{4});
}

TEST_CASE("a leader that can't serve hands on to each in turn") {
  World world;
  world.members.voters = {3, 1, 2, 4};
  for (const raft::NodeId id : {1, 2, 3, 4}) world.Node(id, NodeState::kMember);
  const auto next = [&world](raft::NodeId self) {
    return NextInTurn(self, world.members, world.view, world.StatusOf());
  };
  CHECK(next(2) == raft::kNoNode);
  for (const raft::NodeId id : {1, 3, 4}) world.Peer(id, 50, true);
  CHECK(next(2) == 3);
  world.Node(3, NodeState::kLeaving);
  CHECK(next(2) == 4);
  world.Peer(4, 50, true, /*active=*/false);
  CHECK(next(2) == 1);
  world.Peer(1, 5, /*promotable=*/false);
  CHECK(next(2) == raft::kNoNode);
}

TEST_CASE("nobody is left, or a member is unknown: nothing is changed") {
  World world;
  world.members.voters = {2};
  world.Node(1, NodeState::kMember);
  world.Node(2, NodeState::kRemoved);
  CHECK(world.Next().nothing());
  world.members.voters = {1, 9};
  CHECK(world.Next().nothing());
}

TEST_CASE("a leader that stops hands over to the voter that is up and has most") {
  World world;
  world.members.voters = {1, 2, 3, 4};
  world.members.learners = {5};
  for (raft::NodeId id = 1; id <= 5; ++id) world.Node(id, NodeState::kMember);
  CHECK(Successor(world.members, world.view, world.StatusOf()) == raft::kNoNode);
  world.Peer(2, 80, true, /*active=*/false);
  world.Peer(5, 99, true);
  CHECK(Successor(world.members, world.view, world.StatusOf()) == raft::kNoNode);
  world.Peer(3, 0, true);
  CHECK(Successor(world.members, world.view, world.StatusOf()) == 3);
  world.Peer(4, 50, true);
  CHECK(Successor(world.members, world.view, world.StatusOf()) == 4);
  world.Node(4, NodeState::kLeaving);
  CHECK(Successor(world.members, world.view, world.StatusOf()) == 3);
}

}  // namespace
}  // namespace holdfast::cluster
