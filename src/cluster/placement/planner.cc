#include "cluster/placement/planner.h"

#include <algorithm>
#include <set>

#include "base/check.h"
#include "cluster/placement/bundles.h"
#include "cluster/standby/roles.h"

namespace holdfast::cluster {
namespace {

constexpr size_t kDefaultFactor = 5;
// Of the option. Only a cluster where all nodes have everything has more copies.
constexpr size_t kMostFactor = 15;
// A partition counts as so much larger: its log and store cost something, and small ones are dealt
// out by their number.
constexpr uint64_t kEmptyPartitionBytes = uint64_t{16} << 20;
// A full disk may be reported with so much room, since small changes aren't told.
constexpr uint64_t kRoomOfFullDisk = uint64_t{1} << 20;
// In percent; see NodeReport.
constexpr uint32_t kBusyNode = 70;
constexpr uint32_t kCalmNode = 50;
// A distributed transaction costs as much as up to a hundred commands. From this share on, that
// could double the work.
constexpr uint32_t kManyMultiPartition = 1;

bool StaysInCluster(const PlacementNode& node) { return node.state < PlacementNode::State::kGone; }

std::vector<PlacementNode> NodesToPlan(const View& view, const Circumstances& now) {
  using enum PlacementNode::State;
  std::set<std::string_view> reached;
  for (const auto& [id, record] : view.nodes) {
    if (record.present() && !now.absent.contains(id)) reached.insert(record.cluster_address);
  }
  std::vector<PlacementNode> nodes;
  for (const auto& [id, record] : view.nodes) {
    if (record.state == NodeState::kRemoved) continue;
    // Its zone has to be known before it gets anything.
    PlacementNode node{id, kAway};
    if (const auto report = view.plans.reports.find(id); report != view.plans.reports.end()) {
      node = {id, kUp, report->second.weight, report->second.zone};
      // A disk that hangs takes no more than a full one.
      node.room = view.plans.hanging.contains(id) ? 0 : report->second.room;
    }
    if (const auto absent = now.absent.find(id); absent != now.absent.end()) {
      // Its machine may have come back without its data.
      node.state = reached.contains(record.cluster_address) ? kGone : absent->second;
    }
    if (!record.present()) node.state = kLeaving;
    nodes.push_back(std::move(node));
  }
  return nodes;
}

PlacedPartition AsPlanned(const View& view, uint32_t id) {
  PlacedPartition partition{id, view.plans.BytesOf(id) + kEmptyPartitionBytes};
  const Plan plan = view.plans.Lasting(id);
  partition.voters = plan.voters.empty() ? view.RecordOf(id).voters : plan.voters;
  partition.leader = plan.leader;
  std::ranges::sort(partition.voters);
  partition.is_pinned = view.plans.pins.contains(id);
  return partition;
}

// A move to a node that is away keeps no other node from the next one.
void NoteMoves(const View& view, std::vector<PlacementNode>* nodes,
               std::vector<PlacedPartition>* partitions) {
  std::map<raft::NodeId, PlacementNode*> up;
  for (PlacementNode& node : *nodes) {
    if (node.state == PlacementNode::State::kUp) up[node.id] = &node;
  }
  for (PlacedPartition& partition : *partitions) {
    const std::vector<raft::NodeId>& voters = view.RecordOf(partition.id).voters;
    for (const raft::NodeId id : partition.voters) {
      if (view.plans.StandsBack(id, partition.id)) continue;
      if (!Contains(voters, id) && up.contains(id)) partition.is_moving = up[id]->is_moving = true;
    }
    for (const raft::NodeId id : voters) {
      if (partition.is_moving && !Contains(partition.voters, id) && up.contains(id)) {
        up[id]->is_moving = true;
      }
    }
  }
}

// As many as leave a majority when any one zone is lost, if that many are at least `factor`.
size_t MetaVoters(const View& view, const std::vector<PlacementNode>& nodes, size_t factor) {
  const auto staying = static_cast<size_t>(std::ranges::count_if(nodes, StaysInCluster));
  const size_t most = std::min(kMostMetaVoters, std::max(staying, factor));
  for (size_t voters = most; voters >= factor && voters > 2; --voters) {
    std::map<std::string_view, size_t> in_zone;
    size_t found = 0;
    for (const PlacementNode& node : nodes) {
      if (!StaysInCluster(node) || !view.plans.reports.contains(node.id)) continue;
      if (node.zone.empty() || 2 * ++in_zone[node.zone] < voters) ++found;
    }
    if (found >= voters) return voters;
  }
  return most;
}

// Whether each node that stays has a vote in every partition, and none leaves.
bool AllHaveEverything(const View& view, const engine::SlotMap& map,
                       const std::vector<PlacementNode>& nodes) {
  return std::ranges::all_of(nodes, [&](const PlacementNode& node) {
    const auto has_it = [&](uint32_t id) { return Contains(view.RecordOf(id).voters, node.id); };
    if (node.state == PlacementNode::State::kLeaving) return false;
    return !StaysInCluster(node) || std::ranges::all_of(map.partition_ids(), has_it);
  });
}

// A busy node gives leaders away, unless that would make many of its requests distributed
// transactions. The leaders are colocated again when one node could do it all.
bool AreLeadersApart(const View& view, const std::vector<PlacementNode>& nodes) {
  uint32_t all = 0;
  bool is_busy = false;
  for (const PlacementNode& node : nodes) {
    if (node.state != PlacementNode::State::kUp) continue;
    const NodeReport& report = view.plans.reports.at(node.id);
    if (report.multi_partition >= kManyMultiPartition && report.busy >= kCalmNode / 2) return false;
    all += report.busy;
    is_busy |= report.busy >= kBusyNode;
  }
  return is_busy || (view.plans.apart && all >= kCalmNode);
}

// A leader whose disk is full refuses writes. That is right only where no majority has room.
void ChooseLeadersWithRoom(const Plans& plans, const std::vector<PlacementNode>& nodes, bool apart,
                           std::vector<PlacedPartition>* partitions) {
  std::set<raft::NodeId> full;
  std::set<raft::NodeId> with_room;
  for (const PlacementNode& node : nodes) {
    if (node.state != PlacementNode::State::kUp) continue;
    (node.room <= kRoomOfFullDisk ? full : with_room).insert(node.id);
  }
  const auto has_room = [&with_room](raft::NodeId id) { return with_room.contains(id); };
  std::vector<PlacedPartition> narrowed = *partitions;
  // In a switch all partitions move alike, and their leaders stay together.
  const bool switches = std::ranges::any_of(narrowed, [&plans](const PlacedPartition& partition) {
    return plans.IsStandby(partition.leader);
  });
  for (PlacedPartition& partition : narrowed) {
    partition.is_moving &= !switches;
    if (2 * std::ranges::count_if(partition.voters, has_room) > std::ssize(partition.voters)) {
      std::erase_if(partition.voters, [&full](raft::NodeId id) { return full.contains(id); });
    }
    const auto leads = [&](raft::NodeId id) {
      return plans.MayLead(id) && (has_room(id) || full.contains(id));
    };
    if (std::ranges::any_of(partition.voters, leads)) {
      std::erase_if(partition.voters, [&plans](raft::NodeId id) { return !plans.MayLead(id); });
    }
  }
  ChooseLeaders(nodes, apart, &narrowed);
  for (size_t i = 0; i < narrowed.size(); ++i) (*partitions)[i].leader = narrowed[i].leader;
}

// Returns the standbys that stay. Among `nodes` they count as gone: they get no vote, and lose one
// when another node can take it. If all nodes are in standby zones, none is a standby.
std::vector<PlacementNode> SetStandbysApart(const View& view, std::vector<PlacementNode>* nodes) {
  std::vector<PlacementNode> standbys;
  if (CountElectors(view) == 0) return standbys;
  for (PlacementNode& node : *nodes) {
    if (!view.plans.IsStandby(node.id) || node.state == PlacementNode::State::kLeaving) continue;
    standbys.push_back(node);
    node.state = PlacementNode::State::kGone;
  }
  return standbys;
}

void AddInOrder(raft::NodeId id, std::vector<raft::NodeId>* ids) {
  if (!Contains(*ids, id)) ids->insert(std::ranges::lower_bound(*ids, id), id);
}

// In a switch the votes go to the nodes that have the data.
void PromoteFormerStandbys(const View& view, const std::vector<PlacementNode>& nodes,
                           std::vector<PlacedPartition>* partitions) {
  for (PlacedPartition& partition : *partitions) {
    for (const raft::NodeId id : view.plans.Lasting(partition.id).standbys) {
      const auto node = std::ranges::find(nodes, id, &PlacementNode::id);
      if (node != nodes.end() && StaysInCluster(*node)) AddInOrder(id, &partition.voters);
    }
  }
}

// By partition. Voters that have become standbys keep their copies.
std::map<uint32_t, std::vector<raft::NodeId>> PlaceStandbys(const View& view,
                                                            const engine::SlotMap& map,
                                                            const Circumstances& now,
                                                            std::vector<PlacementNode> nodes) {
  if (nodes.empty()) return {};
  std::vector<PlacedPartition> partitions;
  for (const uint32_t id : map.partition_ids()) {
    PlacedPartition& partition = partitions.emplace_back(AsPlanned(view, id));
    const Plan plan = view.plans.Lasting(id);
    for (const raft::NodeId node :
         plan.voters.empty() ? view.RecordOf(id).learners : plan.standbys) {
      AddInOrder(node, &partition.voters);
    }
  }
  FillPlaces(nodes, view.plans.roles.copies != 0 ? view.plans.roles.copies : now.factor,
             &partitions);
  for (PlacedPartition& partition : partitions) {
    for (PlacementNode& node : nodes) {
      if (Contains(partition.voters, node.id) && !HasFullCopy(view, node.id, partition.id)) {
        partition.is_moving = node.is_moving = true;
      }
    }
  }
  EvenOut(nodes, &partitions, /*only_for_zones=*/!now.rebalance);
  std::map<uint32_t, std::vector<raft::NodeId>> standbys;
  for (PlacedPartition& one : partitions) standbys[one.id] = std::move(one.voters);
  return standbys;
}

// Checks the roles in a partition's new plan. A node may be both voter and standby there: a voter
// that has become a standby keeps its vote until another node can take it.
void CheckRoles(const View& view, uint32_t partition, const Plan& plan,
                const std::vector<PlacementNode>& standby_nodes) {
  const auto is_standby = [&standby_nodes](raft::NodeId id) {
    return std::ranges::count(standby_nodes, id, &PlacementNode::id) > 0;
  };
  CHECK_MSG(std::ranges::all_of(plan.standbys, is_standby), "a standby outside of standby-zones");
  for (const raft::NodeId id : plan.voters) {
    if (!is_standby(id)) continue;
    CHECK_MSG(Contains(AsPlanned(view, partition).voters, id), "a plan gives a standby a new vote");
  }
}

// Whether partitions are gathered at a node that isn't to lead, although another one could.
bool IsGatheredAmiss(const View& view, const std::vector<PlacementNode>& nodes) {
  const Plans& plans = view.plans;
  if (plans.MayLead(plans.gathering.node)) return false;
  return std::ranges::any_of(nodes, [&plans](const PlacementNode& node) {
    return node.state == PlacementNode::State::kUp && !plans.hanging.contains(node.id) &&
           plans.MayLead(node.id);
  });
}

// Those of nodes that were removed.
void ForgetReports(const View& view, PlaceRecords* records) {
  for (const auto& [id, report] : view.plans.reports) {
    const NodeRecord* const node = view.Find(id);
    if (node == nullptr || node->state != NodeState::kRemoved) continue;
    records->emplace_back(ReportKey(id), "");
    if (view.plans.rates.contains(id)) records->emplace_back(RateKey(id), "");
    if (view.plans.hanging.contains(id)) records->emplace_back(HangsKey(id), "");
  }
}

}  // namespace

size_t FactorOf(const View& view, int64_t option) {
  return option > 0 ? static_cast<size_t>(option) : view.plans.is_new ? kDefaultFactor : SIZE_MAX;
}

int64_t FirstFactor(const View& view, const engine::SlotMap& map, int64_t option) {
  size_t copies = 0;
  for (const uint32_t id : map.partition_ids()) {
    copies = std::max(copies, AsPlanned(view, id).voters.size());
  }
  if (FactorOf(view, option) >= copies) return option;
  return copies > kMostFactor ? 0 : static_cast<int64_t>(copies);
}

bool HasMoreNodesThan(const View& view, size_t factor) {
  if (view.nodes.size() <= factor) return false;
  std::set<std::string_view> addresses;
  for (const auto& [id, record] : view.nodes) {
    if (record.present()) addresses.insert(record.cluster_address);
  }
  return addresses.size() > factor;
}

bool NeedsPlaces(const View& view, size_t factor) {
  return !view.plans.roles.standby_zones.empty() || HasMoreNodesThan(view, factor);
}

PlaceRecords NextPlans(const View& view, const engine::SlotMap& map, const Circumstances& now) {
  for (const uint32_t id : map.group_ids()) {
    if (view.RecordOf(id).voters.empty()) return {};
  }
  // It may be a voter by now, which a plan without it would undo.
  for (const auto& [id, record] : view.nodes) {
    const bool is_due = record.present() && !now.absent.contains(id);
    if (is_due && !view.plans.has_places() && !view.plans.reports.contains(id)) return {};
  }
  std::vector<PlacementNode> nodes = NodesToPlan(view, now);
  const std::vector<PlacementNode> standby_nodes = SetStandbysApart(view, &nodes);
  const size_t factor =
      standby_nodes.empty() ? now.factor : std::min(now.factor, CountElectors(view));
  std::vector<PlacedPartition> partitions;
  for (const uint32_t id : map.partition_ids()) partitions.push_back(AsPlanned(view, id));
  std::vector<PlacedPartition> meta = {AsPlanned(view, map.meta().id)};
  const bool has_places = NeedsPlaces(view, now.factor) ||
                          (view.plans.has_places() && !AllHaveEverything(view, map, nodes));
  if (now.rebalance) FindBundles(view.plans, nodes, factor, &partitions);
  if (has_places) {
    PromoteFormerStandbys(view, nodes, &partitions);
    PlaceAsBundles(&partitions, [&](auto* units) { FillPlaces(nodes, factor, units); });
    FillPlaces(nodes, MetaVoters(view, nodes, factor), &meta);
    EvenOut(nodes, &meta);  // also without `rebalance`: all nodes have its data
    NoteMoves(view, &nodes, &partitions);
    PlaceAsBundles(&partitions,
                   [&](auto* units) { EvenOut(nodes, units, /*only_for_zones=*/!now.rebalance); });
    // A zone may have room for only a part of a bundle.
    if (std::ranges::none_of(partitions, &PlacedPartition::is_moving)) {
      EvenOut(nodes, &partitions, /*only_for_zones=*/true);
    }
    JoinBundle(nodes, &partitions);
  }
  const bool apart =
      now.rebalance && map.is_divided() && now.taken_back.empty() && AreLeadersApart(view, nodes);
  const bool has_leaders = now.rebalance && (has_places || apart || !now.taken_back.empty());
  for (PlacedPartition& partition : partitions) {
    const auto former = now.taken_back.find(partition.id);
    if (view.plans.apart && former != now.taken_back.end()) partition.leader = former->second;
  }
  if (has_leaders) ChooseLeadersWithRoom(view.plans, nodes, apart, &partitions);

  PlaceRecords records;
  if (apart != view.plans.apart) records.emplace_back(kApartKey, apart ? PlaceValue() : "");
  if (IsGatheredAmiss(view, nodes)) records.emplace_back(kGatherKey, "");
  auto standbys = PlaceStandbys(view, map, now, standby_nodes);
  partitions.push_back(std::move(meta[0]));
  for (PlacedPartition& partition : partitions) {
    Plan plan;
    if (has_places) plan.voters = std::move(partition.voters);
    if (has_leaders) plan.leader = partition.leader;
    plan.standbys = std::move(standbys[partition.id]);
    if (plan == view.plans.Lasting(partition.id)) continue;
    CheckRoles(view, partition.id, plan, standby_nodes);
    records.emplace_back(PlanKey(partition.id), plan == Plan() ? "" : PlaceValue(plan));
  }
  // Plans::has_places may go by that of a parent, which stays as long as a node is away.
  for (const auto& [id, plan] : view.plans.of_partitions) {
    if (!map.Serves(id) && plan.voters.empty() == has_places) records.emplace_back(PlanKey(id), "");
  }
  ForgetReports(view, &records);
  return records;
}

bool HasMovesLeft(const View& view, const engine::SlotMap& map, const Circumstances& now) {
  for (const auto& [id, record] : view.nodes) {
    if (record.state == NodeState::kJoining || record.state == NodeState::kLeaving) return true;
  }
  Plans next = view.plans;
  for (const auto& [name, value] : NextPlans(view, map, now)) CHECK(next.Take(name, value).ok());
  return std::ranges::any_of(map.group_ids(), [&](uint32_t id) {
    const std::vector<raft::NodeId> planned = next.Of(id).voters;
    const std::vector<raft::NodeId>& voters = view.RecordOf(id).voters;
    const auto has_it = [&](raft::NodeId node) { return HasFullCopy(view, node, id); };
    if (!std::ranges::all_of(next.Lasting(id).standbys, has_it)) return true;
    return voters.empty() || next.Lasting(id).voters != view.plans.Lasting(id).voters ||
           !(planned.empty() || std::ranges::is_permutation(planned, voters));
  });
}

}  // namespace holdfast::cluster
