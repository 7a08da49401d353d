// The meta group's records about placement. The meta group's leader writes the plans
// (cluster/placement/planner.h), and each partition's leader carries its plan out
// (cluster/members/reconcile.h).
//
//   name                value        written by
//   place/plan/<n>      Plan         the meta group's leader, CLUSTER MOVE, MERGE
//   place/pin/<n>       a number     CLUSTER MOVE, MERGE: no moves for balance; expires
//   place/apart         -            the meta group's leader: leaders aren't colocated
//   place/new           -            the founder: replication-factor applies without being set
//   place/node/<id>     NodeReport   that node
//   place/hangs/<id>    1            that node, while its log can't be written
//   place/lags/<id>     1            that standby, while it is seconds behind; expires
//   place/bytes/<n>     a number     the partition's leader
//   place/borrow/<id>   partitions   that node, which needs copies of them; expires
//   place/gather        Gathering    a node with a request that needs one leader; expires
//   place/needed/<n>    1            the same, for each of the request's partitions; expires
//   place/rate/<id>     a number     that node: its commands a second
//   place/pair/<n, n>   time of day  a node that sees the two partitions used together; expires
//   place/sentinel      SentinelSeat see cluster/sentinel_seat.h
//
// A value is format(1), then the fields (base/fields.h). CLUSTER SETPLACE writes the records.
// A name with kIfPrefix is a condition: nothing is written unless that
// record has the given value, so no writer undoes a CLUSTER MOVE that it hasn't seen. Children get
// their parent's plan, and the pin of a move, in the entry that makes them partitions.
//
// A plan with standbys has format(2), and these after its fields.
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
  std::vector<raft::NodeId> voters;         // in rising order; empty: every node
  raft::NodeId leader = raft::kNoNode;      // kNoNode: any voter
  std::vector<raft::NodeId> standbys = {};  // learners that stay, in rising order
  static auto Fields(auto& self) { return std::tie(self.voters, self.leader); }
  bool operator==(const Plan&) const = default;
};

struct NodeReport {
  uint32_t weight = 1;
  std::string zone;
  uint32_t busy = 0;             // the busiest core's load over some minutes, in percent
  uint32_t multi_partition = 0;  // multi-partition requests for each 100 commands
  uint64_t room = UINT64_MAX;    // CoreState::DiskRoom, to within a tenth
  static auto Fields(auto& self) {
    return std::tie(self.weight, self.zone, self.busy, self.multi_partition, self.room);
  }
  bool operator==(const NodeReport&) const = default;
};

// The partitions that are gathered at `node`. That node leads them. It is an additional voter, or
// takes the place of a voter in its zone.
struct Gathering {
  raft::NodeId node = raft::kNoNode;
  std::vector<uint32_t> partitions;  // in rising order
  static auto Fields(auto& self) { return std::tie(self.node, self.partitions); }
};

// The process that Sentinel clients are sent to (cluster/sentinel_seat.h).
struct SentinelSeat {
  raft::NodeId node = raft::kNoNode;  // kNoNode: the seat is vacant
  uint64_t run = 0;                   // Hello::run
  static auto Fields(auto& self) { return std::tie(self.node, self.run); }
  bool operator==(const SentinelSeat&) const = default;
};

// See cluster/standby/roles.h.
struct Roles {
  std::vector<std::string> standby_zones = {};
  std::vector<std::string> no_leader_zones = {};
  size_t copies = 0;  // standby-copies
  bool operator==(const Roles&) const = default;
};

struct Plans {
  Roles roles;
  std::map<uint32_t, Plan> of_partitions;  // including the meta group
  bool apart = false;
  bool is_new = false;
  std::map<raft::NodeId, NodeReport> reports;
  std::map<raft::NodeId, uint64_t> hanging;
  std::map<raft::NodeId, uint64_t> lagging;
  std::map<uint32_t, uint64_t> bytes;
  std::map<uint32_t, uint64_t> pins;
  std::map<raft::NodeId, std::vector<uint32_t>> borrowed;  // in rising order
  Gathering gathering;
  std::map<uint32_t, uint64_t> needed;
  std::map<raft::NodeId, uint64_t> rates;
  std::map<uint64_t, uint64_t> pairs;  // by PairOf
  bool has_sentinel_clients = false;   // the next one has a record
  SentinelSeat sentinel_seat;

  // Applies a record; an empty value deletes it. Corruption for bytes that PlaceValue doesn't
  // write.
  Status Take(std::string_view name, std::string_view value);

  // Whether partitions live only on the nodes that their plans name.
  bool has_places() const {
    return !of_partitions.empty() && !of_partitions.begin()->second.voters.empty();
  }
  // Empty: it has none, or hasn't reported yet.
  std::string_view ZoneOf(raft::NodeId node) const;
  bool IsStandby(raft::NodeId node) const;
  // False: only while no other voter can.
  bool MayLead(raft::NodeId node) const;
  Plan Lasting(uint32_t partition) const;
  // The partition's plan, adjusted for a gathering. Lasting is the plan without that.
  Plan Of(uint32_t partition) const;
  bool IsGathered(uint32_t partition) const;
  // Whether the node is only a learner while the partition is gathered at another node of its zone.
  bool StandsBack(raft::NodeId node, uint32_t partition) const;
  bool Borrows(raft::NodeId node, uint32_t partition) const;
  uint64_t BytesOf(uint32_t partition) const;
  // The time of the partition's last CLUSTER MOVE; 0 if there was none, or its pin has expired.
  uint64_t MovedMs(uint32_t partition) const;
  // A condition for CLUSTER SETPLACE, as name and value: the partition's plan is still the one
  // here.
  std::pair<std::string, std::string> IfUnchanged(uint32_t partition) const;
};

inline constexpr uint32_t kMostWeight = 100;
// The value of a merge's pin. A move's pin has the time of the move.
inline constexpr uint64_t kPinOfMerge = 1;

inline constexpr std::string_view kIfPrefix = "if:";
inline constexpr std::string_view kApartKey = "place/apart";
inline constexpr std::string_view kNewClusterKey = "place/new";
inline constexpr std::string_view kGatherKey = "place/gather";
inline constexpr std::string_view kSentinelKey = "place/sentinel";
std::string PlanKey(uint32_t partition);
std::string PinKey(uint32_t partition);
std::string ReportKey(raft::NodeId node);
std::string HangsKey(raft::NodeId node);
std::string LagsKey(raft::NodeId node);
std::string BytesKey(uint32_t partition);
std::string BorrowKey(raft::NodeId node);
std::string NeededKey(uint32_t partition);
std::string RateKey(raft::NodeId node);
inline uint64_t PairOf(uint32_t lower, uint32_t higher) { return uint64_t{lower} << 32 | higher; }
std::string PairKey(uint64_t pair);
bool IsPlaceKey(std::string_view name);

std::string PlaceValue(const auto&... fields) {
  std::string value(1, '\1');
  (AppendFields(&value, fields), ...);
  return value;
}
std::string PlaceValue(const Plan& plan);

}  // namespace holdfast::cluster
