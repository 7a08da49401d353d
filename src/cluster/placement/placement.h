// Which nodes a partition lives on, and which of them leads it. Pure functions: what is planned
// goes in, and comes out changed by as little as need be.
//
// Each node has points on a ring, more with a larger weight. A partition may live on the next 16
// nodes behind its own point, and takes the emptiest, no two in one zone while there are others.
// What lies well stays (docs/design.md#a-partition-lives-on-some-of-the-nodes).
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "raft/types.h"

namespace holdfast::cluster {

struct PlacementNode {
  // In the order in which they keep a replica, when a partition has too many.
  enum class State : uint8_t {
    kUp,
    kAway,     // keeps what it has, and gets nothing
    kGone,     // is replaced, where another node can take its place
    kLeaving,  // is replaced, or else left out
  };
  raft::NodeId id = raft::kNoNode;
  State state = State::kUp;
  uint32_t weight = 1;         // not 0
  std::string zone = {};       // empty: one of its own
  bool is_moving = false;      // a replica comes or goes
  uint64_t room = UINT64_MAX;  // on its disk
};

struct PlacedPartition {
  uint32_t id = 0;
  uint64_t bytes = 1;                     // not 0
  std::vector<raft::NodeId> voters = {};  // in rising order
  raft::NodeId leader = raft::kNoNode;
  bool is_moving = false;
  bool is_pinned = false;  // EvenOut leaves it where it is
};

// Gives each partition `factor` voters, as far as there are nodes. Voters that aren't among `nodes`
// are left out. Zones count first, then room.
void FillPlaces(const std::vector<PlacementNode>& nodes, size_t factor,
                std::vector<PlacedPartition>* partitions);

// Begins moves: out of a zone that has too many of a partition's voters, to a node below 0.95 of
// its share, and from one above 1.05. One at a time for each node and partition. Returns how many.
// None goes to a node without room for it. `only_for_zones`: only moves of the first kind.
// REQUIRES: FillPlaces has seen them.
size_t EvenOut(const std::vector<PlacementNode>& nodes, std::vector<PlacedPartition>* partitions,
               bool only_for_zones = false);

// Has each node that is up lead as many partitions as its weight says, as far as it has them.
// Unless `apart`, those with the same voters have one leader, where requests over several of them
// are quickest. While something moves, only partitions without a leader get one.
void ChooseLeaders(const std::vector<PlacementNode>& nodes, bool apart,
                   std::vector<PlacedPartition>* partitions);

}  // namespace holdfast::cluster
