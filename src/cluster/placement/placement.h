// Placement chooses each partition's voters and leader. These are pure functions, which change the
// present plan as little as possible.
//
// Each node has points on a ring, in proportion to its weight. A partition may live on the 16 nodes
// that follow its own point. It takes the emptiest of them, in different zones as far as possible.
// A well-placed replica stays (docs/design.md#a-partition-lives-on-some-of-the-nodes).
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "raft/types.h"

namespace holdfast::cluster {

struct PlacementNode {
  // When a partition has too many replicas, the node with the last of these states loses its
  // replica first.
  enum class State : uint8_t {
    kUp,
    kAway,     // keeps its replicas, and gets no new ones
    kGone,     // is replaced if another node can take its place
    kLeaving,  // is replaced if possible, and else dropped
  };
  raft::NodeId id = raft::kNoNode;
  State state = State::kUp;
  uint32_t weight = 1;         // not 0
  std::string zone = {};       // empty: the node is a zone by itself
  bool is_moving = false;      // a replica is moving to or from the node
  uint64_t room = UINT64_MAX;  // free bytes on its disk
};

struct PlacedPartition {
  uint32_t id = 0;
  uint64_t bytes = 1;                     // not 0
  std::vector<raft::NodeId> voters = {};  // in rising order
  raft::NodeId leader = raft::kNoNode;
  bool is_moving = false;
  bool is_pinned = false;  // EvenOut doesn't move the partition
  size_t bundle = 0;       // the same for partitions that are to stay together (bundles.h); 0: none
};

// Gives each partition `factor` voters, as far as there are nodes. Voters that aren't among `nodes`
// are dropped. Zones count first, then room.
void FillPlaces(const std::vector<PlacementNode>& nodes, size_t factor,
                std::vector<PlacedPartition>* partitions);

// Plans moves, and returns how many. Replicas move out of a zone with too many of a partition's
// voters, to a node below 0.95 of its share, and from a node above 1.05. Each node and each
// partition has one move at a time, and no move goes to a node without room. `only_for_zones`: only
// moves of the first kind. REQUIRES: FillPlaces has run on `partitions`.
size_t EvenOut(const std::vector<PlacementNode>& nodes, std::vector<PlacedPartition>* partitions,
               bool only_for_zones = false);

// Deals leaderships out to the nodes that are up, by their weights, as far as they are voters.
// Unless `apart`, partitions with the same voters get the same leader, which is quickest for
// multi-partition requests; those of a bundle always do. While a partition moves, only partitions
// without a leader get one.
void ChooseLeaders(const std::vector<PlacementNode>& nodes, bool apart,
                   std::vector<PlacedPartition>* partitions);

}  // namespace holdfast::cluster
