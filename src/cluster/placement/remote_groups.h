// What a node needs to know of partitions that it has no copy of, and hears from those that have.
//
//   who leads          node heartbeats say that (transport/liveness.h). A new leader sends one at
//   once what is committed  a part of a transaction needs entries of other partitions
//   (txn/resolver.h).
//                      Any of their voters tells, also without a leader: what it says stays true
//
// A node with a copy asks as well, when its store lacks the terms of such entries. 0.2.0 could
// leave it so.
//
// Item kAskCommitStatuses: varint partition. kCommitStatuses: the same, varint committed,
// TermHistory::Encode.
//
// Loop thread of its core.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <string_view>

#include "base/status.h"
#include "cluster/meta/view.h"
#include "engine/core.h"
#include "transport/liveness.h"

namespace holdfast::cluster {

class RemoteGroups {
 public:
  explicit RemoteGroups(engine::Core* core) : core_(core) {}

  // Of a partition of this core.
  void Hear(raft::NodeId from, const transport::GroupLiveness& sign);
  // Tells all nodes, if the partition is led here now.
  void Announce(engine::Partition& partition);
  // kAskCommitStatuses or kCommitStatuses. Not ok: it is malformed.
  Status OnCommitStatuses(transport::PeerLink& link, transport::ItemKind kind,
                          std::string_view bytes);
  void Tick(const View& view);
  void ForgetGone();

 private:
  struct Leader {
    raft::NodeId node = raft::kNoNode;
    uint64_t term = 0;
    int64_t heard_ms = 0;
  };

  void AskForCommitStatuses(const View& view);

  engine::Core* const core_;
  absl::flat_hash_map<uint32_t, Leader> leaders_;  // by partition
};

}  // namespace holdfast::cluster
