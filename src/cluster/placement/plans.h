// What the meta group knows of where partitions are to live. Its leader plans
// (cluster/placement/planner.h), and each partition's leader brings that about
// (cluster/members/reconcile.h).
//
//   name                value        written by
//   place/plan/<n>      Plan         the meta group's leader, CLUSTER MOVE, MERGE
//   place/pin/<n>       a number     CLUSTER MOVE, MERGE: it isn't moved for balance; it expires
//   place/apart         -            the same: leaders are spread even among the same voters
//   place/new           -            the founder: replication-factor counts without being set
//   place/node/<id>     NodeReport   that node
//   place/hangs/<id>    1            that node, while its log can't be written
//   place/bytes/<n>     a number     the partition's leader
//   place/borrow/<id>   partitions   that node, which needs copies of them; it expires
//   place/gather        Gathering    a node with a request that needs one leader; it expires
//
// Values are format(1) and the fields, as base/fields.h has them. CLUSTER SETPLACE writes them,
// from kProtocolWithPlans on. It writes nothing unless each record named behind
// kIfPrefix has the value given there: nobody may undo a CLUSTER MOVE that it hasn't seen. Children
// get their parent's plan, and the pin of a move, in the entry that makes them partitions.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "base/fields.h"
#include "base/status.h"
#include "raft/types.h"

namespace holdfast::cluster {

struct Plan {
  std::vector<raft::NodeId> voters;     // in rising order; none: every node
  raft::NodeId leader = raft::kNoNode;  // none: any
  static auto Fields(auto& self) { return std::tie(self.voters, self.leader); }
  bool operator==(const Plan&) const = default;
};

struct NodeReport {
  uint32_t weight = 1;
  std::string zone;
  uint32_t busy = 0;           // percent of the time, of its busiest core, over some minutes
  uint32_t spread = 0;         // percent of its requests that have keys of several partitions
  uint64_t room = UINT64_MAX;  // CoreState::DiskRoom, give or take a tenth
  static auto Fields(auto& self) {
    return std::tie(self.weight, self.zone, self.busy, self.spread, self.room);
  }
  bool operator==(const NodeReport&) const = default;
};

// The node is a voter of these partitions, besides those that are planned or in place of one
// of its zone, and leads them.
struct Gathering {
  raft::NodeId node = raft::kNoNode;
  std::vector<uint32_t> partitions;  // in rising order
  static auto Fields(auto& self) { return std::tie(self.node, self.partitions); }
};

struct Plans {
  std::map<uint32_t, Plan> of_partitions;  // the meta group's among them
  bool apart = false;
  bool is_new = false;
  std::map<raft::NodeId, NodeReport> reports;
  std::map<raft::NodeId, uint64_t> hanging;
  std::map<uint32_t, uint64_t> bytes;
  std::map<uint32_t, uint64_t> pins;
  std::map<raft::NodeId, std::vector<uint32_t>> borrowed;  // in rising order
  Gathering gathering;

  // Takes in a record; an empty value deletes it. Corruption for what PlaceValue doesn't write.
  Status Take(std::string_view name, std::string_view value);

  // Partitions live on the nodes that their plans name, and not on all.
  bool has_places() const {
    return !of_partitions.empty() && !of_partitions.begin()->second.voters.empty();
  }
  Plan Lasting(uint32_t partition) const;
  // With what is gathered.
  Plan Of(uint32_t partition) const;
  bool IsGathered(uint32_t partition) const;
  // It is a learner while the partition is gathered at another node of its zone.
  bool StandsBack(raft::NodeId node, uint32_t partition) const;
  bool Borrows(raft::NodeId node, uint32_t partition) const;
  uint64_t BytesOf(uint32_t partition) const;
  // When CLUSTER MOVE moved it. 0: not so lately that the pin holds.
  uint64_t MovedMs(uint32_t partition) const;
  // For CLUSTER SETPLACE, name and value: the partition's plan is still this one.
  std::pair<std::string, std::string> IfUnchanged(uint32_t partition) const;
};

inline constexpr uint32_t kMostWeight = 100;
// That of a move is its time.
inline constexpr uint64_t kPinOfMerge = 1;

inline constexpr std::string_view kIfPrefix = "if:";
inline constexpr std::string_view kApartKey = "place/apart";
inline constexpr std::string_view kNewClusterKey = "place/new";
inline constexpr std::string_view kGatherKey = "place/gather";
std::string PlanKey(uint32_t partition);
std::string PinKey(uint32_t partition);
std::string ReportKey(raft::NodeId node);
std::string HangsKey(raft::NodeId node);
std::string BytesKey(uint32_t partition);
std::string BorrowKey(raft::NodeId node);
bool IsPlaceKey(std::string_view name);

std::string PlaceValue(const auto&... fields) {
  std::string value(1, '\1');
  (AppendFields(&value, fields), ...);
  return value;
}

}  // namespace holdfast::cluster
