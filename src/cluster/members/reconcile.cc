#include "cluster/members/reconcile.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "cluster/standby/roles.h"
#include "raft/quorum.h"

namespace holdfast::cluster {
namespace {

using Ids = std::vector<raft::NodeId>;

// Whether a partition other than `partition` has the node, by its leader's last report.
bool IsElsewhere(const View& view, raft::NodeId id, uint32_t partition,
                 const engine::SlotMap& map) {
  for (const auto& [number, record] : view.partitions) {
    if (number == partition || !map.Serves(number)) continue;
    if (record.Has(id)) return true;
  }
  return false;
}

// Whether the node has a vote in a partition of the keyspace other than `partition`, by its
// leader's last report.
bool VotesElsewhere(const View& view, raft::NodeId id, uint32_t partition,
                    const engine::SlotMap& map) {
  return std::any_of(view.partitions.begin(), view.partitions.end(), [&](const auto& known) {
    return known.first != partition && known.first != map.meta().id && map.Serves(known.first) &&
           Contains(known.second.voters, id);
  });
}

// As `self` sees it, which leads.
bool HasMajorityUp(raft::NodeId self, const Ids& voters, const PeerStatusOf& status_of) {
  const auto up = std::count_if(voters.begin(), voters.end(), [&](raft::NodeId id) {
    const std::optional<raft::PeerStatus> status = status_of(id);
    return id == self || (status.has_value() && status->active);
  });
  return static_cast<size_t>(up) >= raft::MajorityOf(voters.size());
}

// The voter that was at the address of this learner, whose machine has come back without its data.
// kNoNode: there is none.
raft::NodeId PredecessorOf(raft::NodeId learner, const Ids& voters, const View& view) {
  const auto known = view.nodes.find(learner);
  if (known == view.nodes.end()) return raft::kNoNode;
  const auto old = std::find_if(voters.begin(), voters.end(), [&](raft::NodeId id) {
    const auto other = view.nodes.find(id);
    return other != view.nodes.end() &&
           other->second.cluster_address == known->second.cluster_address;
  });
  return old == voters.end() ? raft::kNoNode : *old;
}

bool HasCaughtUp(raft::NodeId id, const PeerStatusOf& status_of) {
  const std::optional<raft::PeerStatus> status = status_of(id);
  return status.has_value() && status->active && status->promotable;
}

// The voters behind one step towards `planned`.
Ids NextVoters(raft::NodeId self, const Ids& planned, const raft::Membership& members,
               const PeerStatusOf& status_of) {
  Ids voters = members.voters;
  for (const raft::NodeId id : members.learners) {
    if (!Contains(planned, id) || !HasCaughtUp(id, status_of)) continue;
    voters.insert(std::ranges::lower_bound(voters, id), id);
    break;
  }
  raft::NodeId surplus = raft::kNoNode;  // one that is down, if there is one
  for (const raft::NodeId id : voters) {
    if (id == self || Contains(planned, id)) continue;
    if (surplus == raft::kNoNode || !HasCaughtUp(id, status_of)) surplus = id;
  }
  if (voters.size() > planned.size()) std::erase(voters, surplus);
  return HasMajorityUp(self, voters, status_of) ? voters : members.voters;
}

// Whether the node is to have a standby's copy. One that is moved stays until the new ones are
// complete, unless its node leaves and is down.
bool StandsBy(raft::NodeId id, uint32_t partition, const View& view,
              const PeerStatusOf& status_of) {
  const Ids planned = view.plans.Lasting(partition).standbys;
  if (Contains(planned, id) && !HasToGo(view, id)) return true;
  if (!view.plans.IsStandby(id)) return false;
  const std::optional<raft::PeerStatus> status = status_of(id);
  if (!status.has_value() || (HasToGo(view, id) && !status->active)) return false;
  const auto has_it = [&](raft::NodeId node) { return HasFullCopy(view, node, partition); };
  return has_it(id) && (Contains(planned, id) || !std::ranges::all_of(planned, has_it));
}

}  // namespace

// Nodes without a record are left alone: a group may know of a node before this view does.
bool HasToGo(const View& view, raft::NodeId id) {
  const NodeRecord* record = view.Find(id);
  return record != nullptr && !record->present();
}

raft::NodeId Successor(const raft::Membership& members, const View& view,
                       const PeerStatusOf& status_of) {
  raft::NodeId successor = raft::kNoNode;
  std::pair<bool, uint64_t> best;
  for (const raft::NodeId id : members.voters) {
    if (HasToGo(view, id)) continue;
    const std::optional<raft::PeerStatus> status = status_of(id);
    if (!status.has_value() || !status->active || status->snapshot) continue;
    const std::pair rank(view.plans.MayLead(id), status->match);
    if (successor != raft::kNoNode && rank <= best) continue;
    successor = id;
    best = rank;
  }
  return successor;
}

raft::NodeId NextInTurn(raft::NodeId self, const raft::Membership& members, const View& view,
                        const PeerStatusOf& status_of) {
  raft::NodeId next = raft::kNoNode;
  for (const raft::NodeId id : members.voters) {
    const std::optional<raft::PeerStatus> status = status_of(id);
    if (HasToGo(view, id) || !status.has_value() || !status->active) continue;
    if (!status->promotable) continue;
    // Numbers below `self` wrap around, to the end.
    if (next == raft::kNoNode || id - self < next - self) next = id;
  }
  return next;
}

ReconcileStep NextStep(raft::NodeId self, uint32_t partition, const engine::SlotMap& map,
                       const raft::Membership& members, const View& view,
                       const PeerStatusOf& status_of) {
  ReconcileStep step;
  if (HasToGo(view, self)) {
    step.transfer_to = Successor(members, view, status_of);
    // Without a successor it goes on with its work, which may bring one in.
    if (step.transfer_to != raft::kNoNode) return step;
  }
  const bool is_meta = partition == map.meta().id;
  const auto waits = [&](raft::NodeId id) {
    return is_meta ? IsElsewhere(view, id, partition, map)
                   : VotesElsewhere(view, id, partition, map);
  };
  raft::ChangeMembership wanted;
  Ids learners;
  for (const raft::NodeId id : members.voters) {
    const bool votes = id == self || !HasToGo(view, id) || (is_meta && waits(id));
    (votes ? wanted.voters : learners).push_back(id);
  }
  if (wanted.voters.empty()) return step;
  if (!HasMajorityUp(self, wanted.voters, status_of)) {
    wanted.voters = members.voters;
    learners.clear();
  }
  learners.insert(learners.end(), members.learners.begin(), members.learners.end());
  for (const raft::NodeId id : learners) {
    if (!HasToGo(view, id) || waits(id)) wanted.learners.push_back(id);
  }
  if (wanted.voters != members.voters || wanted.learners != members.learners) {
    step.change = std::move(wanted);
    return step;
  }
  for (const auto& [id, record] : view.nodes) {
    if (!record.present()) continue;
    if (Contains(wanted.voters, id) || Contains(wanted.learners, id)) continue;
    wanted.learners.push_back(id);
  }
  if (wanted.learners != members.learners) {
    step.change = std::move(wanted);
    return step;
  }
  for (const raft::NodeId id : members.learners) {
    const std::optional<raft::PeerStatus> status = status_of(id);
    if (!status.has_value() || !status->active || !status->promotable) continue;
    if (HasToGo(view, id) || view.plans.IsStandby(id) || !view.HasAllData(id, map)) continue;
    // It votes in place of the node that it was: else each such return would cost the cluster a
    // vote. Until that one is seen to be gone it has to wait.
    if (const raft::NodeId old = PredecessorOf(id, members.voters, view); old != raft::kNoNode) {
      const std::optional<raft::PeerStatus> before = status_of(old);
      if (old == self || (before.has_value() && before->active)) continue;
      std::erase(wanted.voters, old);
      wanted.learners.push_back(old);
    }
    std::erase(wanted.learners, id);
    wanted.voters.push_back(id);
    CheckChange(self, partition, members, view, wanted);
    step.change = std::move(wanted);
    return step;
  }
  return step;
}

ReconcileStep NextPlannedStep(raft::NodeId self, uint32_t partition, const engine::SlotMap& map,
                              const raft::Membership& members, const View& view,
                              const PeerStatusOf& status_of) {
  const Ids planned = view.plans.Of(partition).voters;
  raft::ChangeMembership wanted;
  wanted.voters = NextVoters(self, planned, members, status_of);
  for (const auto& [id, record] : view.nodes) {
    if (Contains(wanted.voters, id)) continue;
    const bool is_wanted =
        partition == map.meta().id
            ? record.present() || IsElsewhere(view, id, partition, map)
            : record.present() && (Contains(planned, id) || view.plans.Borrows(id, partition) ||
                                   view.plans.StandsBack(id, partition));
    if (is_wanted || StandsBy(id, partition, view, status_of)) wanted.learners.push_back(id);
  }
  ReconcileStep step;
  if (wanted.voters != members.voters || wanted.learners != members.learners) {
    CheckChange(self, partition, members, view, wanted);
    step.change = std::move(wanted);
    return step;
  }
  const bool is_surplus = !Contains(planned, self) && members.voters.size() > planned.size();
  if (!is_surplus && !HasToGo(view, self)) return step;
  step.transfer_to = PlannedLeader(self, partition, members, view, status_of);
  for (const raft::NodeId id : members.voters) {
    if (step.transfer_to != raft::kNoNode) break;
    if (Contains(planned, id) && !HasToGo(view, id) && HasCaughtUp(id, status_of))
      step.transfer_to = id;
  }
  return step;
}

void CheckChange(raft::NodeId self, uint32_t partition, const raft::Membership& members,
                 const View& view, const raft::ChangeMembership& change) {
  CHECK_MSG(!Contains(members.voters, self) || Contains(change.voters, self),
            "a leader takes its own vote away");
  const Ids planned = view.plans.Of(partition).voters;
  size_t promoted = 0;
  for (const raft::NodeId id : change.voters) {
    CHECK_MSG(!Contains(change.learners, id), "a node is both voter and learner");
    if (Contains(members.voters, id)) continue;
    ++promoted;
    CHECK_MSG(Contains(members.learners, id), "a node without a copy gets a vote");
    // The plan decides, not the node's zone: a plan may be older than a change of the roles.
    const bool may_vote = planned.empty() ? !view.plans.IsStandby(id) : Contains(planned, id);
    CHECK_MSG(may_vote, "a learner that is to stay one gets a vote");
  }
  CHECK(promoted <= 1);
}

raft::NodeId PlannedLeader(raft::NodeId self, uint32_t partition, const raft::Membership& members,
                           const View& view, const PeerStatusOf& status_of) {
  const Plans& plans = view.plans;
  const auto can = [&](raft::NodeId id) {
    return id != self && Contains(members.voters, id) && !HasToGo(view, id) &&
           HasCaughtUp(id, status_of);
  };
  const raft::NodeId planned = plans.Of(partition).leader;
  // A plan names a node of no-leader-zones only when the others are away, or have no room.
  if (can(planned)) return planned;
  if (plans.MayLead(self) || plans.IsStandby(self) || planned == self) return raft::kNoNode;
  for (const raft::NodeId id : members.voters) {
    if (can(id) && plans.MayLead(id)) return id;
  }
  return raft::kNoNode;
}

uint64_t RemovedAt(raft::NodeId self, uint32_t partition, const View& view) {
  const PartitionRecord& record = view.RecordOf(partition);
  // A node that leaves the cluster keeps its data, for whoever has removed it by mistake.
  if (!view.plans.has_places() || record.Has(self) || HasToGo(view, self)) return 0;
  const bool is_wanted = Contains(view.plans.Of(partition).voters, self) ||
                         Contains(view.plans.Of(partition).standbys, self) ||
                         view.plans.Borrows(self, partition) ||
                         view.plans.StandsBack(self, partition);
  return is_wanted ? 0 : record.epoch;
}

}  // namespace holdfast::cluster
