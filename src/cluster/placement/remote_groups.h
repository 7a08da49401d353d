// What a node has to know of partitions that it has no copy of. It learns that from their members:
//
//   leader hints      Node heartbeats name the leaders (transport/liveness.h), and a new leader
//                     sends one at once. Hints are not passed on.
//   commit statuses   A part of a local transaction needs entries of other partitions
//                     (txn/resolver.h). Any of their voters answers, even without a leader, since a
//                     commit stays true.
//
// A node with a copy also asks if its store lacks the terms of such entries, as a store of release
// 0.2.0 may.
//
//   item kAskCommitStatuses   varint partition
//   item kCommitStatuses      varint partition, varint committed, TermHistory::Encode
//
// One for each core, on its loop thread.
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

  // Takes what a node heartbeat says about a partition of this core.
  void Hear(raft::NodeId from, const transport::GroupLiveness& role);
  // Sends a leader hint to all nodes, if this node leads the partition.
  void Announce(engine::Partition& partition);
  // Takes an item kAskCommitStatuses or kCommitStatuses. Not ok: the item is malformed.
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
