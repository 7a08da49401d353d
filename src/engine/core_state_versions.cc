// What this node may write and answer while members of the cluster are older than it.
#include "base/protocol.h"
#include "engine/core_state.h"
#include "engine/engine.h"

namespace holdfast::engine {

std::string_view CoreState::WhyNoNewRecords() const {
  if (AllRead(kProtocolWithNewRecords)) return {};
  return old_nodes_ ? kOldNodes : kVersionsUnknown;
}

bool CoreState::AllRead(uint16_t version) const {
  return common_version_ >= version || !engine_->in_cluster();
}

}  // namespace holdfast::engine
