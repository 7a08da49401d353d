// What the meta group knows: the nodes of the cluster, and the members of each partition's group.
//
// The meta group is a partition like any other, with a keyspace of its own that no client sees.
// Its keys are the records below, in database 0; their values are words separated by blanks, the
// first of which is the format's version:
//
//   node/<id>         1 <state> <cluster address> <client address or ->
//                     2 <state> <cluster address> <client address> <tls port>
//                     when clients have a port of their own for TLS
//                     3 <state> <cluster address> <client address> <tls port or 0> <etcd url>
//                     with an etcd-port
//   partition/<n>     1 <epoch> <voters> <learners>      ids separated by commas, - for none
//                     2 <epoch> <voters> <learners> <ready>
//                     3 <epoch> <voters> <learners> <ready> <term>
//   version           1 <number>                         what all members can read
//   former/<id>       1                                  a cluster that this one was recovered from
//   rehearsal         1, or 0 after a real recovery      the former clusters go on serving
//   place/…           see cluster/placement/plans.h
//   shape             see request/shape.h; <n> above is the id of a group
//
// Ids are 16 hexadecimal digits. Changes are commands of the table (CLUSTER ADDNODE …) that run on
// the partition's leader like every other command, and are replicated as its effects.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/protocol.h"
#include "cluster/meta/meta_table.h"
#include "cluster/placement/plans.h"
#include "data/keyspace.h"
#include "partition/partition.h"
#include "raft/types.h"
#include "request/slot_map.h"

namespace holdfast::cluster {

// A node's way through the cluster. It never goes back: an id is used once (docs/pitfalls.md P14).
enum class NodeState : uint8_t {
  kJoining,  // known; not yet a voter of every partition, or partitions lack voters
  kMember,
  kLeaving,  // is being removed from all groups
  kRemoved,  // the record stays, so that no node comes back under this id
};

std::string_view NameOf(NodeState state);

struct NodeRecord {
  NodeState state = NodeState::kJoining;
  std::string cluster_address;  // an address or name, with a port
  std::string client_address;   // empty: unknown
  uint16_t tls_port = 0;        // for clients that speak TLS; 0: client_address has the only one
  std::string etcd_url = {};    // empty: it has no etcd-port. Without a host: that of the others
  bool operator==(const NodeRecord&) const = default;

  bool present() const { return state == NodeState::kJoining || state == NodeState::kMember; }
};

// The members of a partition's group, as its leader reported them last.
struct PartitionRecord {
  uint64_t epoch = 0;  // grows with every report
  std::vector<raft::NodeId> voters;
  std::vector<raft::NodeId> learners;
  std::vector<raft::NodeId> ready;  // learners that have caught up, now or earlier
  uint64_t term = 0;  // of the committed entry whose index is `epoch`; 0: not reported
  bool operator==(const PartitionRecord&) const = default;

  bool Has(raft::NodeId id) const;
};

bool Contains(const std::vector<raft::NodeId>& ids, raft::NodeId id);

std::string FormatId(raft::NodeId id);
std::string FormatIds(const std::vector<raft::NodeId>& ids);
// False unless `text` is what FormatId writes.
[[nodiscard]] bool ParseId(std::string_view text, raft::NodeId* id);
[[nodiscard]] bool ParseIds(std::string_view text, std::vector<raft::NodeId>* ids);

// The key of the cluster's version (base/protocol.h).
inline constexpr std::string_view kVersionKey = "version";

std::string NodeKey(raft::NodeId id);
std::string FormerKey(uint64_t cluster_id);
inline constexpr std::string_view kRehearsalKey = "rehearsal";
std::string PartitionKey(uint32_t partition);
// False unless `key` is what NodeKey makes.
[[nodiscard]] bool ParseNodeKey(std::string_view key, raft::NodeId* id);
bool IsPartitionKey(std::string_view key);
std::string EncodeNode(const NodeRecord& record);
std::string EncodePartition(const PartitionRecord& record);
std::string EncodeVersion(uint16_t version);
// Corruption for anything that the encoders don't write.
Status DecodeNode(std::string_view value, NodeRecord* record);
Status DecodePartition(std::string_view value, PartitionRecord* record);
Status DecodeVersion(std::string_view value, uint16_t* version);

// Immutable once it is handed around; any thread.
struct View {
  std::map<raft::NodeId, NodeRecord> nodes;
  std::map<uint32_t, PartitionRecord> partitions;
  uint16_t stored_version = 0;  // 0: there is no record
  Plans plans;
  std::vector<uint64_t> former_clusters = {};
  bool is_rehearsal = false;  // no node of another cluster is told that it was removed

  // What all members that can link read. Older ones are refused, so this needs no record.
  uint16_t version() const { return std::max(stored_version, kProtocolMin); }
  // nullptr when the node was never part of the cluster.
  const NodeRecord* Find(raft::NodeId id) const;
  // As its leader reported it last; an empty one before that.
  const PartitionRecord& RecordOf(uint32_t partition) const;
  // How many nodes have arrived (NodeState::kMember).
  size_t members() const;
  // Whether a new node has the data of all groups, so that it may begin to vote.
  bool HasAllData(raft::NodeId id, const engine::SlotMap& map) const;
};

// Of the last change to a record with this prefix that the log has, and that isn't applied yet; 0:
// there is none. At a start nobody knows whether it is committed, and it may have been
// acknowledged.
uint64_t UnappliedRevision(engine::Partition& meta, std::string_view prefix);

// Follows what the meta partition commits. Loop thread of the meta partition's core.
class ViewBuilder {
 public:
  // Takes in everything that the keyspace holds, in place of what was known.
  Status Reset(const data::Keyspace& keyspace);
  // Takes in the effects of a committed entry. Corruption for records that can't be read.
  Status Apply(std::string_view payload);
  // The same for one record.
  Status Take(const MetaChange& change);
  const View& view() const { return view_; }

 private:
  Status Put(std::string_view key, std::string_view value);
  void Erase(std::string_view key);

  View view_;
};

}  // namespace holdfast::cluster
