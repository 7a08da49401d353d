// What the meta group's leader plans next, given the cluster's records and which nodes it reaches.
// A pure function, as cluster/members/reconcile.h: it does no harm when another node takes over.
//
// While there are no more nodes than replication-factor, each has every partition, and plans name
// no voters. In this order:
//
//   voters    where a node is gone or leaves, or the factor has changed
//   moves     out of zones that have too many of a partition's voters
//   moves     until each node has its share                          with `rebalance`
//   leaders   over all nodes, when voters differ or a node is busy   with `rebalance`
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "cluster/meta/view.h"
#include "cluster/placement/placement.h"
#include "request/slot_map.h"

namespace holdfast::cluster {

// Voters of the meta group at most. The other nodes are its learners.
inline constexpr size_t kMostMetaVoters = 7;

// How many voters a partition is to have, given the option; SIZE_MAX: every node.
size_t FactorOf(const View& view, int64_t option);
// The value for a cluster that remembers none: the option, unless it would delete copies.
int64_t FirstFactor(const View& view, const engine::SlotMap& map, int64_t option);
// Whether that leaves nodes out. One that has come back without its data counts once.
bool HasMoreNodesThan(const View& view, size_t factor);

struct Circumstances {
  size_t factor = SIZE_MAX;
  bool rebalance = true;
  // Nodes that can't be reached: kAway, or kGone after replace-after.
  std::map<raft::NodeId, PlacementNode::State> absent = {};
  bool operator==(const Circumstances&) const = default;
};

// The records of cluster/placement/plans.h that are to change, with their values.
using PlaceRecords = std::vector<std::pair<std::string, std::string>>;
PlaceRecords NextPlans(const View& view, const engine::SlotMap& map, const Circumstances& now);

}  // namespace holdfast::cluster
