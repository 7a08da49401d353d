// Node heartbeats between nodes, which need neither a core's loop nor a link that carries data
// (docs/pitfalls.md P23). A long command, or a large value on a slow link, then costs no leader its
// place, and a busy follower isn't taken for dead.
//
//   core's loop ──Tell──▶ Liveness ──For──▶ NodeHeartbeat ~~~~▶ NodeHeartbeat ──Heard──▶ Liveness
//   ──Take──▶
//                                                              core's loop, raft::PeerAlive
//
// What a core told stands for as long as its loop makes progress, and for the stall limit
// afterwards. Between two nodes a group shows signs only while the core that has it reaches
// the other node: without that nobody could reach the leader, and another one has to be elected.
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

// That a node takes part in a group.
struct GroupLiveness {
  uint32_t group = 0;
  uint64_t leads = 0;  // the term in which it leads; 0: it doesn't

  bool operator==(const GroupLiveness&) const = default;
};

// Item kNodeHeartbeat: u8 1 | for each group: varint group, varint leads
std::string EncodeLiveness(const std::vector<GroupLiveness>& liveness);
// Corruption for anything that EncodeLiveness doesn't write, Unsupported for another version.
Status DecodeLiveness(std::string_view bytes, std::vector<GroupLiveness>* liveness);

class Liveness {
 public:
  // All times are of one monotonic clock.
  Liveness(uint32_t cores, int64_t stall_limit_ms);

  // ---- The cores.
  // The groups of this core, and the nodes that it reaches. To be called again and again: that
  // is the loop's progress.
  void Tell(uint32_t core, int64_t now_ms, std::vector<GroupLiveness> groups,
            std::vector<raft::NodeId> linked);
  // Shows what has come since this core's last call.
  void Take(uint32_t core,
            absl::FunctionRef<void(raft::NodeId from, const GroupLiveness& sign)> show);
  // As that core has told last.
  bool IsLinked(uint32_t core, raft::NodeId node) const;

  // ---- The pulse.
  // What `node` is to hear now.
  std::vector<GroupLiveness> For(raft::NodeId node, int64_t now_ms) const;
  // `run`: the process that they came from (Hello::run).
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
  mutable std::mutex mutex_;  // of everything below
  std::vector<Core> cores_;
  absl::flat_hash_map<raft::NodeId, Node> nodes_;
};

}  // namespace holdfast::transport
