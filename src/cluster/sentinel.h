// What clients with a Sentinel configuration are told. They ask a Sentinel for the address of a
// master by its name, connect there, and listen to the Sentinel for changes. Here every node
// answers as a Sentinel, and the master is the node that has the seat (cluster/sentinel_seat.h).
// While none has it, or that node can't be reached, it is the leader of the first partition.
//
// Loop thread of the core whose clients they are.
#pragma once

#include <optional>
#include <set>
#include <string_view>

#include "cluster/meta/view.h"
#include "cluster/outages.h"
#include "cluster/topology.h"
#include "engine/core.h"

namespace holdfast::cluster {

inline constexpr std::string_view kSwitchChannel = "+switch-master";

// The node that clients are sent to; nullptr when it can't be told. `nodes`: from TellNodes.
const ToldNode* MasterOf(engine::Core& core, const std::vector<ToldNode>& nodes);

// Tells the subscribers of one core of each new master, and of replicas that fail or return. While
// there is no master they are told nothing, since this node, which they are connected to, holds
// their requests until there is.
class SentinelEvents {
 public:
  // To be called regularly. `view`: as this core knows it.
  void Tick(engine::Core& core, const View& view, const Outages& outages);

 private:
  void TellOfMaster(engine::Core& core, const View& view);
  // REQUIRES: master_ is set.
  void TellOfReplicas(engine::Core& core, const View& view, const Outages& outages);

  std::optional<NodeRecord> master_;  // the one that was told last
  raft::NodeId master_id_ = raft::kNoNode;
  int64_t reached_ms_ = 0;       // when this node last had a link to it; monotonic
  std::set<raft::NodeId> down_;  // the replicas whose last event was +sdown
};

}  // namespace holdfast::cluster
