// The bootstrap of a node that belongs to no cluster: it joins one, or founds one.
//
// The node dials the nodes in its options, and accepts connections itself. As soon as one of those
// nodes belongs to a cluster, it joins that cluster. A new cluster is founded only when all of them
// answer that they belong to none, and all have chosen the same founder. Until then the node waits,
// and logs which nodes it waits for.
//
// A founder whose options name no other node first listens for a while. If it has lost its data
// directory, the other nodes of its old cluster still dial its address, and so it finds them.
//
// A node without a cluster sends an item kEmpty to each node that has dialed it:
//
//   u8 its Claim | u64 the founder that it has chosen; 0: it hasn't heard from all nodes yet
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "engine/engine.h"
#include "net/socket.h"
#include "raft/types.h"
#include "transport/hello.h"

namespace holdfast::cluster {

// What a node without a cluster may do. Sent to other nodes; never renumber.
enum class Claim : uint8_t {
  kJoin = 0,     // joins only
  kFound = 1,    // may found a cluster
  kHasData = 2,  // only this node may be the founder, and it keeps its data
};

// What is known of a node without a cluster.
struct EmptyNode {
  raft::NodeId id = raft::kNoNode;
  Claim claim = Claim::kJoin;
  raft::NodeId choice = raft::kNoNode;
};

std::string EncodeEmptyNode(const EmptyNode& node);
// Fills in all of `node` but its id.
Status DecodeEmptyNode(std::string_view bytes, EmptyNode* node);

// The founder among these nodes: the node with data, else the smallest id that may found. All nodes
// that see the same set get the same result. kNoNode if none may found, or several have data.
raft::NodeId ChooseFounder(const std::vector<EmptyNode>& nodes);

struct BootstrapOptions {
  std::vector<std::string> nodes;  // cluster addresses; this node's own may be among them
  Claim claim = Claim::kJoin;
  uint64_t listen_ms = 0;   // how long a founder listens if `nodes` names no other node
  uint64_t timeout_ms = 0;  // when to give up with an error; 0: never
};

// Blocks until the node may found a cluster, or was let into one. `listening`: the cluster port.
// `credentials`: those of a node without a cluster. Fails at the timeout, or with Code::kDuplicate
// if the data directory is a copy of a running node's. Start-up thread.
Result<engine::ClusterEntry> EnterCluster(const BootstrapOptions& options,
                                          const transport::Credentials& credentials,
                                          net::Socket listening);

}  // namespace holdfast::cluster
