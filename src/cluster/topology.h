// The nodes as clients are told of them: by CLUSTER NODES, SLOTS and SHARDS, by SENTINEL, and by
// INFO and ROLE. A node that belongs to no cluster is one of a single node, so that clients that
// look for a cluster connect there, too.
//
// Any node takes any command, so a client may go by what it was told for as long as it likes. What
// it is told still is where a request takes no further hop, if that node can be reached.
//
// Clients for Redis Cluster give each node one role, and send some commands to every master. So all
// commands show the same shards (ShardsOf), and a node is in exactly one of them.
//
// Loop thread of the core that is asked.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cluster/meta/view.h"
#include "engine/client/client.h"
#include "engine/engine.h"
#include "raft/types.h"

namespace holdfast::cluster {

class Cluster;

// One node, for one client.
struct ToldNode {
  raft::NodeId id = raft::kNoNode;
  NodeState state = NodeState::kMember;
  std::string host;            // an address without brackets, or a name; empty: unknown
  uint16_t port = 0;           // the one that speaks TLS, if the client does; 0: unknown
  std::string cluster_port;    // "0": it has none
  std::string etcd_url;        // empty: it has no etcd-port
  bool myself = false;         // the node that is asked
  bool connected = false;      // which can reach this one
  bool has_failed = false;     // it hasn't been connected for a while (cluster/outages.h)
  std::vector<SlotRange> led;  // slots of the partitions that it leads, as far as is known
  // A standby, as seen from outside of the standby zones: no replica for that node's clients.
  bool is_distant = false;
  bool has_seat = false;  // of the Sentinel clients' master (cluster/sentinel_seat.h)

  // Whether a client may be sent to it: it has all data, and is there.
  bool serves() const { return connected && state == NodeState::kMember; }
};

// Whether the node is the core's own, or one that it has a link to.
bool CanReach(const engine::Core& core, raft::NodeId node);

// Where clients reach the node of this record. The host of its cluster address, when it has only
// told that it listens on every address.
ToldNode TellAddress(const NodeRecord& record, bool encrypted);

// Whether the node is a standby, and the core's own node is none.
bool IsDistant(const engine::Core& core, const View& view, raft::NodeId node);

// All nodes that weren't removed, by id. `cluster`: null when the node is alone.
std::vector<ToldNode> TellNodes(const Cluster* cluster, const engine::Client& client);

// The node to which a client is sent for a partition: its leader. The node that is asked, while
// there is none that it can reach: it holds requests until there is.
raft::NodeId ServerOf(engine::Core& core, uint32_t partition);

// The slots that clients for Redis Cluster are sent to one node for, in order; all slots together.
struct ServedRange {
  SlotRange slots;
  raft::NodeId server = raft::kNoNode;
  bool operator==(const ServedRange&) const = default;
};
std::vector<ServedRange> ServedRanges(engine::Core& core);

// A master with its slots and replicas. The pointers go into the `nodes` of ShardsOf.
struct Shard {
  const ToldNode* master = nullptr;
  std::vector<SlotRange> slots;  // in order
  std::vector<const ToldNode*> replicas;
};
// One shard for each node that serves slots, in the order of their first slots. All other nodes are
// replicas in the first shard. Slots are left out while their server isn't among `nodes`, which is
// so for a moment at a node that joins. `nodes`: from TellNodes.
std::vector<Shard> ShardsOf(engine::Core& core, const std::vector<ToldNode>& nodes);

}  // namespace holdfast::cluster
