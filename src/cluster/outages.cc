#include "cluster/outages.h"

#include "cluster/topology.h"

namespace holdfast::cluster {

void Outages::Tick(const engine::Core& core, const View& view, int64_t tick_ms) {
  for (const auto& [id, record] : view.nodes) {
    if (record.state != NodeState::kRemoved && !CanReach(core, id)) {
      missing_ms_[id] += tick_ms;
    } else {
      missing_ms_.erase(id);
    }
  }
}

bool Outages::HasFailed(const engine::Core& core, raft::NodeId node) const {
  const auto missing = missing_ms_.find(node);
  if (missing == missing_ms_.end() || core.Reaches(node)) return false;
  return missing->second >= core.config().election_timeout_ms;
}

}  // namespace holdfast::cluster
