// The planner computes the next plans of the meta group's leader, from the cluster's records and
// the nodes that it reaches. It is a pure function, like cluster/members/reconcile.h, so another
// node can take over at any time.
//
// While there are no more nodes than replication-factor, and no standby-zones, each node has
// every partition, and plans name no voters. The planner changes, in this order:
//
//   voters    where a node is gone, leaves or has become a standby, or the factor has changed
//   moves     out of zones that have too many of a partition's voters
//   moves     until each node has its share                          with `rebalance`
//   moves     that unite a bundle (bundles.h)                        with `rebalance`
//   leaders   over all nodes, when voters differ or a node is busy   with `rebalance`
//   standbys  as voters and their moves, over the nodes of standby-zones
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

// The most voters of the meta group. All other nodes are its learners.
inline constexpr size_t kMostMetaVoters = 7;

// The number of voters for each partition, given the option replication-factor; SIZE_MAX: every
// node.
size_t FactorOf(const View& view, int64_t option);
// The replication-factor for a cluster that has none recorded: the option, unless that would delete
// copies.
int64_t FirstFactor(const View& view, const engine::SlotMap& map, int64_t option);
// Whether the cluster has more than `factor` nodes. A node that has come back without its data
// counts once.
bool HasMoreNodesThan(const View& view, size_t factor);
// Whether plans have to name the voters, since not every node is to be one.
bool NeedsPlaces(const View& view, size_t factor);

struct Circumstances {
  size_t factor = SIZE_MAX;
  bool rebalance = true;
  // Nodes that can't be reached: kAway, or kGone after replace-after.
  std::map<raft::NodeId, PlacementNode::State> absent = {};
  std::map<uint32_t, raft::NodeId> taken_back = {};  // see SpreadTrial
  bool operator==(const Circumstances&) const = default;
};

// Records of cluster/placement/plans.h to write: names and values.
using PlaceRecords = std::vector<std::pair<std::string, std::string>>;
PlaceRecords NextPlans(const View& view, const engine::SlotMap& map, const Circumstances& now);

// Whether a node is joining or leaving, or a group's voters or standbys are changing or about to.
bool HasMovesLeft(const View& view, const engine::SlotMap& map, const Circumstances& now);

}  // namespace holdfast::cluster
