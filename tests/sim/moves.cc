// Partitions that live on some of the nodes, and move. The world stands for the meta group: it
// plans, and takes the leaders' reports. Nodes act on what they have heard of that, which may be
// old, as cluster::Cluster::Tick and cluster::RemoteGroups do.
#include <algorithm>
#include <utility>

#include "cluster/members/reconcile.h"
#include "raft/membership.h"
#include "snapshots.h"
#include "world.h"

namespace holdfast::sim {
namespace {

// Four seeds of nineteen among those with moves. Other mutants are caught without.
bool HasStandbys(uint64_t seed, Mutant mutant) {
  if (mutant != Mutant::kNone) return mutant == Mutant::kStandbyVotes;
  return seed % 19 == 1 || seed % 19 == 4 || seed % 19 == 10 || seed % 19 == 11;
}

cluster::Plan PlanByRoles(const cluster::View& view) {
  cluster::Plan plan;
  for (const auto& [id, record] : view.nodes) {
    (view.plans.IsStandby(id) ? plan.standbys : plan.voters).push_back(id);
  }
  return plan;
}

}  // namespace

// ---- The meta group

void World::AddMoves() {
  cluster::View view;
  for (const auto& machine : machines_) {
    view.nodes[machine->id()].state = cluster::NodeState::kMember;
  }
  for (uint32_t p = 0; p < lineage_.founded(); ++p) {
    for (raft::NodeId id = 1; id <= founders_; ++id) view.partitions[p].voters.push_back(id);
    view.plans.of_partitions[p].voters = view.partitions[p].voters;
  }
  views_.push_back(std::move(view));
  if (HasStandbys(seed_, mutant_)) return SwitchStandbys(4, 5);
  for (uint32_t p = 0; p < lineage_.founded(); ++p) Move(p);
  Gather(AnyNode());
}

cluster::View& World::NewView() { return views_.emplace_back(views_.back()); }

void World::SwitchStandbys(raft::NodeId first, raft::NodeId second) {
  cluster::View& view = NewView();
  for (const auto& [id, record] : view.nodes) view.plans.reports[id].zone = std::to_string(id);
  view.plans.roles.standby_zones = {std::to_string(first), std::to_string(second)};
  for (auto& [id, plan] : view.plans.of_partitions) plan = PlanByRoles(view);
  if (view.plans.MayLead(view.plans.gathering.node) && !view.plans.gathering.partitions.empty())
    return;
  // As the planner drops a standby's gathering, and the next request makes a new one.
  view.plans.gathering = {};
  Gather(AnyNode());
}

uint64_t World::DistanceUs(raft::NodeId from, raft::NodeId to) const {
  return has_standbys() && (from <= founders_) != (to <= founders_) ? 5000 : 0;
}

// No plan waits for the one before it.
void World::ChangePlans() {
  if (rng_.Chance(1, 6)) return Gather(rng_.Chance(1, 4) ? raft::kNoNode : AnyNode());
  if (has_standbys()) {
    const raft::NodeId first = AnyNode();
    return SwitchStandbys(first, first % machines_.size() + 1);
  }
  const uint32_t partition = AnyPartition();
  const std::vector<raft::NodeId> before = NewView().plans.of_partitions[partition].voters;
  Move(partition);
  // Some moves are taken back at once, so that a learner comes and goes.
  if (before.empty() || !rng_.Chance(1, 3)) return;
  After(rng_.Below(kViewUs),
        [this, partition, before] { NewView().plans.of_partitions[partition].voters = before; });
}

void World::Move(uint32_t partition) {
  std::vector<raft::NodeId>& voters = NewView().plans.of_partitions[partition].voters;
  if (voters.empty()) return;  // a child that hasn't reported yet
  raft::NodeId to = AnyNode();
  while (cluster::Contains(voters, to)) to = AnyNode();
  voters[rng_.Below(voters.size())] = to;
  std::ranges::sort(voters);
}

// As cluster::Reshaper::ColocateLeaders.
void World::ColocateCopies(uint32_t first, uint32_t second) {
  const cluster::Plans& plans = views_.back().plans;
  const std::vector<raft::NodeId> voters = plans.Of(first).voters;
  if (voters.empty() || (voters == plans.Of(second).voters && plans.IsGathered(first))) return;
  cluster::Plans& next = NewView().plans;
  next.of_partitions[second] = next.of_partitions[first];
  if (!next.IsGathered(first)) Gather(voters.front());
}

void World::Gather(raft::NodeId node) {
  while (views_.back().plans.IsStandby(node)) node = AnyNode();
  cluster::Gathering& gathering = NewView().plans.gathering;
  gathering = {node, {}};
  for (uint32_t p = 0; p < partitions_ && node != raft::kNoNode; ++p) {
    gathering.partitions.push_back(p);
  }
}

// Voters and standbys are the planned ones, and no other node has anything of the partition.
bool World::IsPlaced(uint32_t partition) {
  const cluster::Plan plan = views_.back().plans.Of(partition);
  const raft::Membership& members = Leader(partition)->node()->group(partition).membership();
  if (members != raft::Membership{plan.voters, {}, plan.standbys}) return false;
  return std::ranges::all_of(machines_, [&](const auto& machine) {
    const raft::Group& group = machine->node()->group(partition);
    return raft::IsMemberOf(members, machine->id()) !=
           (group.has_left() || group.last_index() == 0);
  });
}

// ---- A node

bool World::Machine::ReachesMeta() {
  const raft::NodeId leader = world_->AnyNode();
  return world_->At(leader).node() != nullptr && !world_->cut_.contains({id_, leader}) &&
         !world_->cut_.contains({leader, id_});
}

void World::Machine::FollowPlans() {
  Rng& rng = world_->rng_;
  if (world_->now_us_ >= view_due_us_ && ReachesMeta()) {
    const size_t latest = world_->views_.size() - 1;
    if (std::exchange(view_, latest) != latest) node_->StoreMeta();
    const bool is_late = !world_->repaired_ && rng.Chance(1, 20);
    view_due_us_ = world_->now_us_ + rng.Below(is_late ? kLateViewUs : kViewUs);
  }
  const cluster::View& view = world_->views_[view_];
  for (uint32_t p = 0; p < node_->partitions(); ++p) {
    engine::Partition* const partition = node_->partition(p);
    const cluster::PartitionRecord& record = view.RecordOf(p);
    partition->NoteRemoved(record.Has(id_) ? 0 : record.epoch);
    partition->replica()->SetGeography({!view.plans.MayLead(id_), world_->has_standbys()});
    Machine* const leader = world_->Leader(p);
    const bool is_heard = leader != nullptr && !world_->cut_.contains({leader->id(), id_});
    if (is_heard) {
      engine::PartitionStanding& standing = *node_->map().Get(p).standing;
      const uint64_t term = leader->node()->group(p).term();
      standing.NoteTerm(term);
      if (!partition->has_copy()) standing.NoteLeaderTerm(term);
    }
    node_->HearLeader(p, is_heard ? leader->id() : raft::kNoNode);
    AskForCommitStatuses(p, record);
    if (!node_->map().Serves(p)) continue;
    if (partition->ready()) {
      ReportMembers(p, record);
      Reconcile(p, view);
    } else if (const uint64_t removed_at = cluster::RemovedAt(id_, p, view); removed_at != 0) {
      partition->replica()->NoteCommitted({.index = removed_at, .term = record.term});
      node_->snapshots()->Leave(p, removed_at);
    }
  }
}

void World::Machine::ReportMembers(uint32_t partition, const cluster::PartitionRecord& known) {
  const raft::Group& group = node_->group(partition);
  const raft::Membership& members = group.membership();
  if (group.changing()) return;
  // As Cluster::Report.
  const uint64_t term = group.standing().term;
  const bool renews = (known.epoch < group.membership_index() || known.term < term) &&
                      world_->mutant_ != Mutant::kEpochNotRenewed;
  if (known.voters == members.voters && known.learners == members.learners && !renews) return;
  // That mutant shows only if no report names a learner that comes and goes, which is rare.
  const bool loses_learners =
      world_->mutant_ == Mutant::kEpochNotRenewed && !world_->has_standbys();
  if (loses_learners && !members.learners.empty()) return;
  if (!ReachesMeta() || world_->rng_.Below(200) < world_->weather_.loss_per_mille) return;
  const cluster::PartitionRecord record{
      group.commit_index(), members.voters, members.learners, {}, term};
  world_->After(world_->Latency(), [world = world_, partition, record] {
    if (record.epoch <= world->views_.back().RecordOf(partition).epoch) return;
    cluster::View& view = world->NewView();
    view.partitions[partition] = record;
    // A child is to stay at nodes where it starts. Voters are added before others go.
    std::vector<raft::NodeId>& planned = view.plans.of_partitions[partition].voters;
    if (!planned.empty()) return;
    planned = record.voters;
    planned.resize(world->founders_);
    if (world->has_standbys()) view.plans.of_partitions[partition] = PlanByRoles(view);
  });
}

void World::Machine::Reconcile(uint32_t partition, const cluster::View& view) {
  replica::Replica* const replica = node_->partition(partition)->replica();
  const raft::Group& group = replica->group();
  if (view.plans.Of(partition).voters.empty()) return;
  if (group.changing() || group.standing().transferring_to != raft::kNoNode) return;
  const auto status_of = [&group](raft::NodeId id) { return group.StatusOf(id); };
  cluster::ReconcileStep step =
      cluster::NextPlannedStep(id_, partition, node_->map(), group.membership(), view, status_of);
  const raft::Membership before = group.membership();
  if (world_->mutant_ == Mutant::kStandbyVotes && step.nothing() && !before.learners.empty()) {
    step.change = {before.voters, {before.learners.begin() + 1, before.learners.end()}};
    step.change->voters.push_back(before.learners.front());
  }
  if (step.nothing() && world_->rng_.Chance(1, 4)) {
    step.transfer_to = cluster::PlannedLeader(id_, partition, group.membership(), view, status_of);
  }
  if (step.change.has_value()) cluster::CheckChange(id_, partition, before, view, *step.change);
  if (step.transfer_to != raft::kNoNode) {
    if (replica->Transfer(step.transfer_to) == raft::Refusal::kNone) {
      ++world_->report_[Count::kTransfers];
    }
  } else if (step.change.has_value() && replica->ChangeMembership(*step.change).accepted()) {
    ++world_->report_[Count::kMembershipChanges];
    for (const raft::NodeId id : group.membership().voters) {
      if (!world_->has_standbys() || cluster::Contains(before.voters, id)) continue;
      ++world_->report_[Count::kStandbysPromoted];
      if (view.plans.IsStandby(id))
        world_->report_.Violation("standby " + std::to_string(id) + " gets a vote");
    }
  }
}

void World::Machine::AskForCommitStatuses(uint32_t partition,
                                          const cluster::PartitionRecord& record) {
  const bool follows =
      node_->partition(partition)->has_copy() && node_->group(partition).leader() != raft::kNoNode;
  if (!node_->board()->TakeWanted(partition, follows)) return;
  if (world_->mutant_ == Mutant::kStatusesNotAsked) return;
  const auto answer = [world = world_, asker = id_, partition](Node* at) {
    if (!at->partition(partition)->has_copy()) return;
    txn::CommitBoard::Told told = at->board()->Tell(partition);
    if (world->mutant_ == Mutant::kStatusesToldEarly) told.committed = UINT64_MAX;
    at->options().surroundings->Call(asker, [world, partition, told](Node* node) {
      ++world->report_[Count::kStatusesHeard];
      node->board()->Hear(partition, told);
      node->TellWaiting();
    });
  };
  for (const raft::NodeId voter : record.voters) Call(voter, answer);
  // A child may be sealed before it has reported its members. Real nodes have its commit statuses
  // from the shape.
  if (record.voters.empty() && world_->truth_->map().IsSealed(partition)) {
    for (const auto& machine : world_->machines_) Call(machine->id(), answer);
  }
  node_->TellWaiting();  // what still waits then wants it again
}

}  // namespace holdfast::sim
