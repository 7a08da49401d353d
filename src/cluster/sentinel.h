// What clients with a Sentinel configuration are told. They ask a Sentinel for the address of a
// master by its name, connect there, and listen to the Sentinel for changes. Here every node
// answers as a Sentinel, and the master is the leader of the first partition.
//
// Loop thread of the core whose clients they are.
#pragma once

#include <optional>
#include <string_view>

#include "cluster/meta/view.h"
#include "cluster/topology.h"
#include "engine/core.h"

namespace holdfast::cluster {

inline constexpr std::string_view kSwitchChannel = "+switch-master";

// The node that clients are sent to; nullptr when it can't be told. `nodes`: from TellNodes.
const ToldNode* MasterOf(engine::Core& core, const std::vector<ToldNode>& nodes);

// Tells the subscribers of one core of each new leader. While there is none they are told nothing,
// since this node, which they are connected to, holds their requests until there is.
class SwitchTeller {
 public:
  // To be called regularly. `view`: as this core knows it.
  void Tick(engine::Core& core, const View& view);

 private:
  std::optional<NodeRecord> master_;  // the one that was told last
  raft::NodeId master_id_ = raft::kNoNode;
  int64_t reached_ms_ = 0;  // when this node last had a link to it; monotonic
};

}  // namespace holdfast::cluster
