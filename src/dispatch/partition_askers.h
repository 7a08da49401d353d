// The node's own clients for asking several partitions at once. A blocking command holds its client
// until the reply, so a single InternalClient would take a round trip for each partition.
//
// Loop thread of its core only.
#pragma once

#include <cstdint>
#include <map>

#include "dispatch/internal_client.h"

namespace holdfast::engine {

class PartitionAskers {
 public:
  explicit PartitionAskers(Core* core) : core_(core) {}

  // The client for this partition's questions. It lives as long as this object.
  InternalClient& Of(uint32_t partition) {
    InternalClient& asker = askers_.try_emplace(partition, core_).first->second;
    asker.counts_as_blocked = false;
    return asker;
  }

 private:
  Core* const core_;
  std::map<uint32_t, InternalClient> askers_;
};

}  // namespace holdfast::engine
