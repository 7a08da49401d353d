// The liveness of groups, as node heartbeats carry it. These need neither a core's loop nor a link
// that carries data (docs/pitfalls.md P23). So a long command, or a large value on a slow link,
// causes no election, and a busy follower isn't taken for dead.
//
//   this node    core's loop ──Tell──▶ Liveness ──For──▶ NodeHeartbeat ──┐
//   other node   core's loop ◀──Take── Liveness ◀─Heard─ NodeHeartbeat ◀─┘
//                └─▶ raft::PeerAlive
//
// A core's report stays valid while its loop makes progress, and for the stall limit afterwards. A
// heartbeat to a node lists a group only while the group's core is linked to that node. Otherwise
// the leader would be unreachable, and another one has to be elected.
//
// Any thread, unless a function says otherwise.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/function_ref.h>

#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "raft/types.h"

namespace holdfast::transport {

// The sender's role in one group.
struct GroupLiveness {
  uint32_t group = 0;
  uint64_t leads = 0;  // the term in which the sender leads; 0: it doesn't lead
  // Its copy has yet to build search indexes.
  bool lacks_indexes = false;

  bool operator==(const GroupLiveness&) const = default;
};

// Item kNodeHeartbeat: u8 1 | for each group: varint group, varint leads
// If any lacks its indexes: u8 2 | for each group: varint group, varint leads, u8 lacks_indexes
std::string EncodeLiveness(const std::vector<GroupLiveness>& liveness);
// Corruption for anything that EncodeLiveness doesn't write, Unsupported for another version.
Status DecodeLiveness(std::string_view bytes, std::vector<GroupLiveness>* liveness);

class Liveness {
 public:
  // All times are of one monotonic clock.
  Liveness(uint32_t cores, int64_t stall_limit_ms);

  // ---- For the cores.
  // Reports the core's groups, and the nodes that it is linked to. To be called regularly: the
  // calls show that the loop makes progress.
  void Tell(uint32_t core, int64_t now_ms, std::vector<GroupLiveness> groups,
            std::vector<raft::NodeId> linked);
  // Shows each node's latest heartbeat, if it has come since this core's last call.
  void Take(uint32_t core,
            absl::FunctionRef<void(raft::NodeId from, const GroupLiveness& role)> show);
  // Whether the core was linked to the node at its last Tell.
  bool IsLinked(uint32_t core, raft::NodeId node) const;

  // ---- For NodeHeartbeat.
  // The contents of the next heartbeat to `node`.
  std::vector<GroupLiveness> For(raft::NodeId node, int64_t now_ms) const;
  // Takes a heartbeat. `run`: the process that sent it (Hello::run).
  void Heard(raft::NodeId from, uint64_t run, int64_t now_ms, std::vector<GroupLiveness> liveness);

  // Whether this process of `node` was heard in the last `ms` milliseconds.
  bool Lives(raft::NodeId node, uint64_t run, int64_t now_ms, int64_t ms) const;

 private:
  struct Core {
    int64_t told_ms = 0;
    std::vector<GroupLiveness> groups;
    std::vector<raft::NodeId> linked;
  };
  struct Node {
    uint64_t run = 0;
    int64_t heard_ms = 0;
    std::shared_ptr<const std::vector<GroupLiveness>> liveness;
    std::vector<bool> taken;  // by core
  };

  const int64_t stall_limit_ms_;
  mutable std::mutex mutex_;  // guards everything below
  std::vector<Core> cores_;
  absl::flat_hash_map<raft::NodeId, Node> nodes_;
};

}  // namespace holdfast::transport
