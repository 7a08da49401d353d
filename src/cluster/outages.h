// Which nodes have been out of reach for too long to take that for a broken connection. Clients are
// told that these have failed.
//
// Loop thread of the core whose links count.
#pragma once

#include <cstdint>
#include <map>

#include "cluster/meta/view.h"
#include "engine/core.h"

namespace holdfast::cluster {

class Outages {
 public:
  // To be called every `tick_ms`. Time is counted in ticks, so that a process that was stopped for
  // a while doesn't blame the others (P19).
  void Tick(const engine::Core& core, const View& view, int64_t tick_ms);
  // Whether the node has been out of reach for cluster-election-timeout, and still is.
  bool HasFailed(const engine::Core& core, raft::NodeId node) const;

 private:
  std::map<raft::NodeId, int64_t> missing_ms_;  // only the nodes that are out of reach
};

}  // namespace holdfast::cluster
