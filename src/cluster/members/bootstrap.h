// How a node that belongs to no cluster comes into one, or founds it.
//
// It asks the nodes that it was told of, and listens itself. As soon as one of them belongs to a
// cluster, it joins that one. A new cluster is founded only when all of them answer that they
// belong to none, and all have chosen the same node to found it. Until then it waits, and says for
// whom.
//
// A founder that was told of nobody listens for a while first: when its data directory was lost,
// the other nodes of its cluster still dial its address. So it finds them.
//
// What a node without a cluster tells those that dialed it, as an item kEmpty:
//   u8 its Claim | u64 the node that it has chosen, 0: it hasn't heard from all yet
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
  kHasData = 2,  // founds it with its own data, if anybody does
};

// What is known of a node without a cluster.
struct EmptyNode {
  raft::NodeId id = raft::kNoNode;
  Claim claim = Claim::kJoin;
  raft::NodeId choice = raft::kNoNode;
};

std::string EncodeEmptyNode(const EmptyNode& node);
// All but the id.
Status DecodeEmptyNode(std::string_view bytes, EmptyNode* node);

// The one of these nodes that is to found the cluster: the one with data, else the one with the
// smallest id. kNoNode when none may, or when several have data. The same for all nodes that see
// the same ones.
raft::NodeId ChooseFounder(const std::vector<EmptyNode>& nodes);

struct BootstrapOptions {
  std::vector<std::string> nodes;  // cluster addresses; this node's own may be among them
  Claim claim = Claim::kJoin;
  uint64_t listen_ms = 0;   // how long a founder listens that was told of nobody else
  uint64_t timeout_ms = 0;  // after which it is an error that no node was found; 0: never
};

// Blocks until the node may found a cluster or was let into one. `listening`: the cluster port.
// `credentials` are those of a node without a cluster. Start-up thread. Errors: the time is over,
// or the data directory was copied (Code::kDuplicate).
Result<engine::ClusterEntry> EnterCluster(const BootstrapOptions& options,
                                          const transport::Credentials& credentials,
                                          net::Socket listening);

}  // namespace holdfast::cluster
