#include "cluster/placement/placement.h"

#include <algorithm>
#include <map>
#include <set>

#include <doctest/doctest.h>

#include "base/rng.h"

namespace holdfast::cluster {
namespace {

// Nodes 1, 2, 3 … and partitions, whose moves end at once.
struct Placed {
  std::vector<PlacementNode> nodes;
  std::vector<PlacedPartition> partitions;
  size_t factor = 3;

  Placed(size_t node_count, uint32_t partition_count) {
    while (nodes.size() < node_count) nodes.push_back({nodes.size() + 1});
    for (uint32_t id = 0; id < partition_count; ++id) partitions.push_back({id, 100});
  }

  void Settle() {
    FillPlaces(nodes, factor, &partitions);
    for (int round = 0; EvenOut(nodes, &partitions) > 0; ++round) {
      REQUIRE(round < 500);
      for (PlacedPartition& partition : partitions) partition.is_moving = false;
    }
  }

  std::map<raft::NodeId, uint64_t> Bytes() const {
    std::map<raft::NodeId, uint64_t> bytes;
    for (const PlacedPartition& partition : partitions) {
      for (const raft::NodeId id : partition.voters) bytes[id] += partition.bytes;
    }
    return bytes;
  }

  // What a node of weight 1 should have.
  double Share() const {
    double bytes = 0;
    double weight = 0;
    for (const auto& [id, some] : Bytes()) bytes += static_cast<double>(some);
    for (const PlacementNode& node : nodes) {
      if (node.state == PlacementNode::State::kUp) weight += node.weight;
    }
    return bytes / weight;
  }

  // Of the emptiest and the fullest node that is up, in shares.
  std::pair<double, double> Fills() const {
    std::set<double> fills;
    std::map<raft::NodeId, uint64_t> bytes = Bytes();
    const double share = Share();
    for (const PlacementNode& node : nodes) {
      if (node.state != PlacementNode::State::kUp) continue;
      fills.insert(static_cast<double>(bytes[node.id]) / node.weight / share);
    }
    return {*fills.begin(), *fills.rbegin()};
  }

  // What nodes other than `but` have got since, in shares.
  double MovedSince(const Placed& before, raft::NodeId but = raft::kNoNode) const {
    double bytes = 0;
    for (size_t p = 0; p < partitions.size(); ++p) {
      for (const raft::NodeId id : partitions[p].voters) {
        if (id == but || std::ranges::count(before.partitions[p].voters, id) > 0) continue;
        bytes += static_cast<double>(partitions[p].bytes);
      }
    }
    return bytes / Share();
  }

  std::map<raft::NodeId, size_t> Led(bool apart) {
    ChooseLeaders(nodes, apart, &partitions);
    std::map<raft::NodeId, size_t> led;
    for (const PlacedPartition& partition : partitions) ++led[partition.leader];
    return led;
  }
};

TEST_CASE("a thousand nodes have their shares, and little moves when one comes or goes") {
  Placed all(1000, 10'000);
  Rng rng(1);
  for (PlacementNode& node : all.nodes) {
    node.weight = node.id % 10 == 0 ? 2 : 1;
    node.zone = std::to_string(node.id % 5);
  }
  for (PlacedPartition& partition : all.partitions) partition.bytes = 1800 + rng.Below(2200);
  all.Settle();
  const auto [emptiest, fullest] = all.Fills();
  CHECK((emptiest >= 0.95 && fullest <= 1.05));
  CHECK(std::ranges::all_of(all.partitions, [](const PlacedPartition& partition) {
    std::set<uint64_t> zones;
    for (const raft::NodeId id : partition.voters) zones.insert(id % 5);
    return zones.size() == 3 && partition.voters.size() == 3;
  }));

  Placed more = all;
  more.nodes.push_back({.id = 1001, .zone = "1"});
  more.Settle();
  CHECK(more.MovedSince(all) == doctest::Approx(0.97).epsilon(0.02));
  CHECK(more.MovedSince(all, 1001) == 0);

  Placed fewer = more;
  fewer.nodes[6].state = PlacementNode::State::kGone;
  fewer.Settle();
  CHECK((!fewer.Bytes().contains(7) && fewer.Fills().second <= 1.05));
  MESSAGE("fullest ", fullest, ", emptiest ", emptiest, "; one comes: ", more.MovedSince(all),
          " moves; one has gone: fullest ", fewer.Fills().second);
}

TEST_CASE("a sixth node gets a sixth, one partition at a time") {
  Placed five(5, 60);
  five.Settle();
  Placed six = five;
  six.nodes.push_back({6});
  CHECK(EvenOut(six.nodes, &six.partitions) == 1);
  six.nodes[5].is_moving = true;
  CHECK(EvenOut(six.nodes, &six.partitions) == 0);
  six.nodes[5].is_moving = false;
  six.Settle();
  CHECK(six.MovedSince(five) == doctest::Approx(1).epsilon(0.05));
  CHECK(six.MovedSince(five, 6) == 0);
}

TEST_CASE("a node that is away keeps what it has, and one that is gone until another takes it") {
  using enum PlacementNode::State;
  Placed placed(4, 8);
  placed.Settle();
  const Placed before = placed;
  placed.nodes[0].state = kAway;
  placed.Settle();
  CHECK(placed.MovedSince(before) == 0);
  placed.nodes[0].state = kGone;
  placed.Settle();
  CHECK(!placed.Bytes().contains(1));
  placed.nodes[1].state = kGone;
  placed.Settle();
  CHECK(placed.Bytes()[2] == 800);
  placed.nodes[1].state = kLeaving;
  placed.Settle();
  CHECK(placed.partitions[0].voters == std::vector<raft::NodeId>{3, 4});
  placed.nodes[2].state = placed.nodes[3].state = kLeaving;
  placed.Settle();
  CHECK(placed.partitions[0].voters.size() == 1);
}

TEST_CASE("zones come before shares, also when they are named later") {
  Placed placed(4, 12);
  placed.factor = 2;
  placed.Settle();
  for (PlacementNode& node : placed.nodes) node.zone = node.id == 1 ? "small" : "large";
  placed.Settle();
  CHECK(placed.Bytes() ==
        std::map<raft::NodeId, uint64_t>{{1, 1200}, {2, 400}, {3, 400}, {4, 400}});
}

TEST_CASE("leaders are spread, and partitions with the same voters have one until they are busy") {
  Placed same(3, 6);
  same.Settle();
  CHECK(same.Led(/*apart=*/false).size() == 1);
  CHECK(same.Led(/*apart=*/true) == std::map<raft::NodeId, size_t>{{1, 2}, {2, 2}, {3, 2}});
  same.nodes[0].state = PlacementNode::State::kAway;
  CHECK(same.Led(/*apart=*/true) == std::map<raft::NodeId, size_t>{{2, 3}, {3, 3}});

  Placed six(6, 60);
  six.Settle();
  for (const auto& [node, count] : six.Led(/*apart=*/true)) CHECK(count == 10);
  const auto led = six.Led(/*apart=*/false);
  CHECK((led.size() == 6 && led == six.Led(/*apart=*/false)));
}

}  // namespace
}  // namespace holdfast::cluster
