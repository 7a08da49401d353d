// What each core of a Cluster does at every tick: it tells that it lives, takes the next step in
// the groups that it leads, and keeps the meta group's records true.
#include <algorithm>
#include <utility>

#include "base/clock.h"
#include "base/log.h"
#include "base/protocol.h"
#include "cluster/cluster.h"
#include "cluster/members/join.h"
#include "cluster/members/marks.h"
#include "cluster/standby/roles.h"
#include "cluster/topology.h"
#include "dispatch/removed_node.h"

namespace holdfast::cluster {
namespace {

// Between two attempts to colocate leaders.
constexpr int64_t kColocateMs = 100;
// That takes a few milliseconds as a rule. Requests that needn't wait for it do so until leaders
// have been apart for so long, with no longer a pause between two requests than the other time.
constexpr int64_t kMostApartMs = 250;
constexpr int64_t kApartPauseMs = 1000;
// Between two attempts of this node to hand a partition to the leader of its plan.
constexpr int64_t kPlannedLeaderMs = 3000;
// How long a leader may take until it serves.
constexpr uint64_t kUnreadyMs = 1000;

void LogRefusal(const resp::Reply& reply) {
  if (reply.is_error()) LogVerbose("the cluster's records were not changed: {}", reply.string);
}

}  // namespace

void Cluster::TellLiveness(const Side& side) {
  std::vector<transport::GroupLiveness> groups;
  for (const auto& partition : side.core->partitions()) {
    const raft::Group& group = partition->replica()->group();
    // No leader may count on a node that can't tell what it has confirmed (raft/repair.cc).
    if (group.is_damaged() && group.has_left()) continue;
    const bool leads = group.role() == raft::Role::kLeader;
    // A copy that is on its way has its builds ahead.
    const bool lacks_indexes =
        partition->indexes().IsBuilding() || side.core->snapshots().Receives(partition->id()) ||
        (partition->keyspace().has_indexes() && !partition->has_whole_memory());
    groups.push_back({partition->id(), leads ? group.term() : 0, lacks_indexes});
  }
  std::vector<raft::NodeId> linked;
  for (const auto& [id, record] : side.view->nodes) {
    if (id != node_ && side.core->Reaches(id)) linked.push_back(id);
  }
  liveness_.Tell(side.core->number(), SystemClock()->MonotonicMs(), std::move(groups),
                 std::move(linked));
}

void Cluster::ExchangeLiveness(Side* side) {
  TellLiveness(*side);
  liveness_.Take(side->core->number(),
                 [side](raft::NodeId from, const transport::GroupLiveness& role) {
                   engine::Partition* const partition = side->core->FindPartition(role.group);
                   if (partition == nullptr) return;
                   partition->replica()->NoteAlive(from, role.leads);
                   side->remote_groups.Hear(from, role);
                   if (role.lacks_indexes) {
                     side->with_indexes[from].erase(role.group);
                   } else {
                     side->with_indexes[from].insert(role.group);
                   }
                 });
}

bool Cluster::LacksIndexes(const engine::Core& core, engine::Partition& partition,
                           raft::NodeId node) const {
  if (!partition.keyspace().has_indexes()) return false;
  const Side& side = *sides_[core.number()];
  const auto heard = side.with_indexes.find(node);
  return heard == side.with_indexes.end() || !heard->second.contains(partition.id());
}

void Cluster::Tick(Side* side) {
  if (side->core->number() == 0) lacks_meta_ = engine_->meta().replica()->group().is_damaged();
  LinkMembers(*side);
  ExchangeLiveness(side);
  side->remote_groups.Tick(*side->view);
  const bool disk_hangs = DiskHangs(side);
  rebalancer_.Tick(*side->core, disk_hangs);
  if (!seeds_.empty()) SeekPeers(side);
  side->outages.Tick(*side->core, *side->view, kTickMs);
  side->sentinel_events.Tick(*side->core, *side->view, side->outages);
  side->shard_channels.Tick(*side->core);
  side->subscriber_queries.Tick();
  lag_gauge_.Tick(*side->core, *side->view);
  const Plans& plans = side->view->plans;
  const raft::Geography geography{.campaigns_late = !plans.MayLead(node_),
                                  .has_distant_members = !plans.roles.standby_zones.empty()};
  for (const auto& partition : side->core->partitions()) {
    partition->replica()->SetGeography(geography);
    // It may be the child of a split, or have been frozen.
    if (HasWithdrawn(*side)) partition->replica()->Retire();
    if (partition->is_sealed_for_good() || !engine_->map().Serves(partition->id())) continue;
    if (!partition->ready()) {
      HandOn(side, partition.get(), disk_hangs);
      const uint64_t removed_at = RemovedAt(node_, partition->id(), *side->view);
      if (removed_at != 0 && !partition->is_meta() && partition->follows()) {
        const uint64_t term = side->view->RecordOf(partition->id()).term;
        partition->replica()->NoteCommitted({.index = removed_at, .term = term});
        side->core->snapshots().Leave(partition.get(), removed_at);
      }
      continue;
    }
    side->unready_ms.erase(partition->id());
    // Without the meta group's records this node knows neither plans nor the cluster's options.
    const bool lacks_records = lacks_meta_.load();
    if (!lacks_records) Report(side, *partition);
    Reconcile(side, partition.get(), disk_hangs || lacks_records);
  }
  if (side->core->number() != 0) return;
  rebalancer_.ReportLag(lag_gauge_.LagMs());
  LookForOriginal(side);
  LookForRemoval(side);
  KeepRecords(side);
  seat_keeper_.Tick(*side->view);
}

void Cluster::OnReshaped(engine::Core& core) {
  Side* const side = sides_[core.number()].get();
  const auto is_sealed = [this](const auto& one) { return engine_->map().IsSealed(one.first); };
  std::erase_if(side->unready_ms, is_sealed);
  std::erase_if(side->planned_at_ms, is_sealed);
  for (auto& [node, ids] : side->with_indexes) {
    std::erase_if(ids, [this](uint32_t id) { return engine_->map().IsSealed(id); });
  }
  side->remote_groups.ForgetGone();
  rebalancer_.TakeView(core, side->view);
}

// The others go on without this node's disk for a while, but no longer than what it hasn't written
// has room in memory. Then all clients of the leader would wait for it.
bool Cluster::DiskHangs(Side* side) {
  const storage::Log& log = side->core->log();
  const int64_t now_ms = side->core->clock().MonotonicMs();
  const uint64_t durable = log.durable_ticket();
  if (side->durable_at_ms == 0) side->durable_at_ms = now_ms;  // the first tick
  if (log.pending_bytes() == 0 || std::exchange(side->durable, durable) != durable) {
    side->durable_at_ms = now_ms;
  }
  return now_ms - side->durable_at_ms >= side->core->config().loop_stall_limit_ms;
}

void Cluster::Reconcile(Side* side, engine::Partition* partition, bool hands_over) {
  replica::Replica* replica = partition->replica();
  const raft::Group& group = replica->group();
  if (side->ending.contains(partition->handover().copies_to())) partition->handover().DropCopy();
  if (group.changing() || group.standing().transferring_to != raft::kNoNode) return;
  const ReconcileStep step =
      hands_over ? ReconcileStep{{}, Successor(group.membership(), *side->view, StatusIn(group))}
                 : StepOf(side, partition);
  if (step.transfer_to != raft::kNoNode) {
    Transfer(partition, step.transfer_to,
             {.until_ms = hands_over ? 0 : INT64_MAX, .is_optional = step.is_optional});
  } else if (step.change.has_value()) {
    CheckChange(node_, partition->id(), group.membership(), *side->view, *step.change);
    const raft::Proposal proposal = replica->ChangeMembership(*step.change);
    LogNotice("{}: members change to voters {}, learners {}: {}", partition->Name(),
              FormatIds(step.change->voters), FormatIds(step.change->learners),
              proposal.accepted() ? "proposed" : "not now");
  }
}

ReconcileStep Cluster::StepOf(Side* side, engine::Partition* partition) {
  const View& view = *side->view;
  const uint32_t id = partition->id();
  const raft::Group& group = partition->replica()->group();
  const engine::Config& config = side->core->config();
  ReconcileStep step;
  if (engine_->map().Get(id).is_to_be_sealed) return step;
  // A node whose disk hangs answers, but confirms nothing, so no majority may count on it.
  const PeerStatusOf status_of = [&](raft::NodeId peer) {
    std::optional<raft::PeerStatus> status = group.StatusOf(peer);
    if (status.has_value() && view.plans.hanging.contains(peer)) status->active = false;
    return status;
  };
  // No plan gives a vote or the leadership to a node that ends. Nor to one that isn't reported
  // as a member yet: the meta group would let it leave at once, and take its vote along.
  // Nor to one whose disk hangs: each attempt would hold up the writes.
  const PeerStatusOf for_plans = [&](raft::NodeId peer) {
    std::optional<raft::PeerStatus> status = status_of(peer);
    const bool stays = !side->ending.contains(peer) && view.RecordOf(id).Has(peer);
    if (status.has_value() && (!stays || status->stalls)) status->promotable = false;
    return status;
  };
  if (!view.plans.Of(id).voters.empty()) {
    step = NextPlannedStep(node_, id, engine_->map(), group.membership(), view, for_plans);
  } else if (partition->is_meta() ||
             !NeedsPlaces(view, FactorOf(view, config.replication_factor))) {
    step = NextStep(node_, id, engine_->map(), group.membership(), view, status_of);
  }
  // Searches would fail there. Requests wait for a gathered partition, so that moves all the same.
  // So does one of a node that is being removed and builds, too: one new index after another would
  // keep that node for ever.
  const auto waits_for_indexes = [&] {
    return step.transfer_to != raft::kNoNode && !view.plans.IsGathered(id) &&
           !(HasToGo(view, node_) && partition->indexes().IsBuilding()) &&
           LacksIndexes(*side->core, *partition, step.transfer_to);
  };
  if (waits_for_indexes()) return {};
  if (!step.nothing()) return step;
  step.is_optional = !view.plans.IsGathered(id) && view.plans.MayLead(node_);
  // Plans still name leaders for a moment after `rebalance no`, and would undo a CLUSTER TRANSFER.
  if (!config.rebalance && step.is_optional) return step;
  step.transfer_to = PlannedLeader(node_, id, group.membership(), view, for_plans);
  if (waits_for_indexes()) return {};
  if (step.nothing()) return step;
  // Each attempt holds up the partition's writes, and that node may hand it on again.
  const int64_t now_ms = side->core->clock().MonotonicMs();
  if (now_ms < side->planned_at_ms[id]) return {};
  side->planned_at_ms[id] = now_ms + (view.plans.IsGathered(id) ? kColocateMs : kPlannedLeaderMs);
  return step;
}

void Cluster::HandOn(Side* side, engine::Partition* partition, bool disk_hangs) {
  const raft::Group& group = partition->replica()->group();
  const raft::Standing standing = group.standing();
  if (standing.role != raft::Role::kLeader) {
    side->unready_ms.erase(partition->id());
    return;
  }
  uint64_t& unready_ms = side->unready_ms[partition->id()];
  unready_ms += kTickMs;
  const bool is_stuck = disk_hangs || (unready_ms >= kUnreadyMs && standing.ready);
  if (!is_stuck || standing.transferring_to != raft::kNoNode) return;
  const raft::NodeId next = NextInTurn(node_, group.membership(), *side->view, StatusIn(group));
  if (next != raft::kNoNode) Transfer(partition, next, {.until_ms = 0});
}

void Cluster::Transfer(engine::Partition* partition, raft::NodeId to,
                       engine::Handover::Terms terms) {
  const bool has_begun = partition->handover().is_copying();
  if (partition->handover().Transfer(to, terms) != raft::Refusal::kNone || has_begun) return;
  LogNotice("{}: hands leadership over to node {}", partition->Name(), FormatId(to));
}

engine::Colocation Cluster::ColocateLeaders(const engine::Core& core,
                                            const std::vector<uint32_t>& partitions,
                                            bool required) {
  using enum engine::Colocation;
  Side* const side = sides_[core.number()].get();
  const int64_t now_ms = side->core->clock().MonotonicMs();
  if (!side->view->plans.of_partitions.empty()) {
    return !required ? kNo : rebalancer_.Gather(core, partitions) ? kSoon : kTooLarge;
  }
  const bool lacks_leader = std::ranges::any_of(
      partitions, [this](uint32_t id) { return engine_->LeaderOf(id) == raft::kNoNode; });
  // One node may lack the room for the keys in memory of several.
  const bool may_move = core.config().rebalance && engine_->DatabasesInMemory() == 0;
  if (!required && !may_move) return lacks_leader ? kSoon : kNo;
  if (lacks_leader || now_ms - side->apart_at_ms > kApartPauseMs) side->apart_since_ms = now_ms;
  side->apart_at_ms = now_ms;
  const engine::Colocation waits =
      required || now_ms - side->apart_since_ms < kMostApartMs ? kSoon : kNo;
  const raft::NodeId to = engine_->map().first().standing->leader();
  if (now_ms < side->colocate_at_ms || to == raft::kNoNode) return waits;
  side->colocate_at_ms = now_ms + kColocateMs;
  for (const uint32_t partition : partitions) {
    const raft::NodeId leader = engine_->LeaderOf(partition);
    if (leader == to || leader == raft::kNoNode || side->self->pending() >= kMaxCalls) continue;
    LogNotice("partition {}: is to be led by node {}, for requests over several partitions",
              engine_->map().Get(partition).number, FormatId(to));
    // When it can't lead yet, the request that wants it asks again.
    side->self->Call({"CLUSTER", "TRANSFER", std::to_string(partition), FormatId(to)},
                     [](const resp::Reply&) {});
  }
  return waits;
}

void Cluster::Report(Side* side, engine::Partition& partition) {
  const raft::Group& group = partition.replica()->group();
  if (group.changing() || side->self->pending() >= kMaxCalls) return;
  // Its repetitions would take the places of the other partitions' reports.
  if (side->reporting.contains(partition.id())) return;
  const raft::Membership& members = group.membership();
  const PartitionRecord& known = side->view->RecordOf(partition.id());
  std::vector<raft::NodeId> ready;
  for (const raft::NodeId id : members.learners) {
    const std::optional<raft::PeerStatus> status = group.StatusOf(id);
    const bool caught_up = status.has_value() && status->active && status->promotable;
    // A former voter has its copy, also while it is down.
    if (caught_up || HasFullCopy(*side->view, id, partition.id())) ready.push_back(id);
  }
  // A learner that came and went between two reports can't leave as of the first. One whose
  // addition was never committed can leave only when it knows of a later term (raft/leave.cc).
  const bool tells_term = side->view->plans.has_places() && !partition.is_meta();
  const uint64_t term = tells_term ? group.standing().term : 0;
  if (known.voters == members.voters && known.learners == members.learners &&
      known.ready == ready && known.epoch >= group.membership_index() && known.term >= term) {
    return;
  }
  std::vector<std::string> report = {"CLUSTER",
                                     "SETPARTITION",
                                     std::to_string(partition.id()),
                                     std::to_string(group.commit_index()),
                                     FormatIds(members.voters),
                                     FormatIds(members.learners)};
  if (!ready.empty() || tells_term) report.push_back(FormatIds(ready));
  if (tells_term) report.push_back(std::to_string(term));
  side->reporting.insert(partition.id());
  side->self->Call(std::move(report), [side, id = partition.id()](const resp::Reply& reply) {
    side->reporting.erase(id);
    LogRefusal(reply);
  });
}

uint16_t Cluster::CommonVersion(const Side& side) const {
  uint16_t common = kProtocolMax;
  for (const auto& [id, record] : side.view->nodes) {
    if (id == node_ || record.state == NodeState::kRemoved) continue;
    const transport::PeerLink* link = side.core->transport()->Link(id);
    if (link == nullptr) return kProtocolMin;
    common = std::min(common, link->peer().protocol_max);
  }
  return common;
}

bool Cluster::HasArrived(raft::NodeId node, const Side& side) const {
  const View& view = *side.view;
  const PartitionRecord& meta = view.RecordOf(engine_->map().meta().id);
  if (!Contains(meta.voters, node) && !Contains(meta.ready, node)) return false;
  return std::ranges::all_of(engine_->map().group_ids(), [&](uint32_t id) {
    const std::vector<raft::NodeId>& voters = view.RecordOf(id).voters;
    if (!view.plans.has_places()) return Contains(voters, node);
    return view.plans.reports.contains(node) && voters.size() >= view.plans.Of(id).voters.size();
  });
}

bool Cluster::IsNowhere(raft::NodeId node, const View& view) const {
  return std::ranges::all_of(engine_->map().group_ids(), [&](uint32_t id) {
    return !view.RecordOf(id).voters.empty() && !view.RecordOf(id).Has(node);
  });
}

void Cluster::NameForerunner(Side* side) {
  for (const auto& [id, record] : side->view->nodes) {
    if (id == node_ || id == forerunner_ || !record.present()) continue;
    if (record.cluster_address != credentials_.self.cluster_address) continue;
    forerunner_ = id;
    LogWarning(
        "node {} was at this address before. This one will vote in its place. If its data is lost: "
        "CLUSTER REMOVENODE {}",
        FormatId(id), FormatId(id));
  }
}

void Cluster::LookForOriginal(Side* side) {
  const std::string& copied = side->core->transport()->copied();
  // Who was linked in this run is the original, whatever others say after a pause.
  side->copied_ms = copied.empty() || side->linked ? 0 : side->copied_ms + kTickMs;
  if (side->copied_ms < kCopiedMs) return;
  const Status marked = engine_->MarkCopied(copied);
  if (!marked.ok()) LogWarning("{}", marked.message());
  Fatal("this data directory was copied: " + copied +
        ". Delete this one, and let the node join with an empty directory");
}

// The meta group removes a node before it records that, so only its peers' refusals tell it.
void Cluster::LookForRemoval(Side* side) {
  if (HasWithdrawn(*side)) return;
  if (!side->core->transport()->IsRefusedWith(RemovalOf(node_))) return;
  if (const Status marked = MarkAsRemoved(engine_->directory()); !marked.ok()) {
    LogWarning("{}: never start this node again with its data directory", marked.message());
  }
  LogWarning("this node was removed from the cluster, and sends its clients away: stop it");
  Withdraw(side);
  for (uint32_t i = 1; i < engine_->cores(); ++i) {
    side->core->Post(i, [this, other = sides_[i].get()] { Withdraw(other); });
  }
}

void Cluster::Withdraw(Side* side) {
  engine::Core& core = *side->core;
  core.redirect_after_removal = [this](const engine::Client& one) { return RedirectOf(one); };
  engine::CloseListeners(core);
  UpdatePeers(side);
  for (const auto& partition : core.partitions()) partition->replica()->Retire();
}

bool Cluster::HasTriedAllNodes() {
  LookForRemoval(sides_[0].get());
  return std::ranges::all_of(sides_[0]->core->transport()->Stats(), [](const auto& peer) {
    return peer.up || !peer.last_error.empty() || peer.id == raft::kNoNode;
  });
}

// This node's view is stale, and any of its members may be gone by now. So they take turns.
std::string Cluster::RedirectOf(const engine::Client& client) const {
  if (!RoutesBySlots(client)) return {};
  Side& side = *sides_[client.core->number()];
  std::vector<ToldNode> members = TellNodes(this, client);
  std::erase_if(members, [](const ToldNode& node) {
    return node.myself || node.state != NodeState::kMember || node.host.empty();
  });
  if (members.empty()) return {};
  const ToldNode& member = members[side.redirects++ % members.size()];
  return member.host + ':' + std::to_string(member.port);
}

NodeRecord Cluster::OwnRecord(const Side& side) const {
  const engine::Config& config = side.core->config();
  NodeRecord own;
  own.cluster_address = credentials_.self.cluster_address;
  own.client_address = ClientAddress(config);
  if (config.port != 0) own.tls_port = static_cast<uint16_t>(config.tls_port);
  own.etcd_url = EtcdUrl(config);
  return own;
}

void Cluster::Found(Side* side) {
  if (!side->view->plans.is_new) {
    side->self->Call({"CLUSTER", "SETPLACE", "0", std::string(kNewClusterKey), PlaceValue()},
                     LogRefusal);
  }
  std::vector<std::string> call = FoundingOptions(settings_->own(), engine_->meta().keyspace());
  if (call.empty()) return;
  call.insert(call.begin(), {"CLUSTER", "SETOPTION"});
  side->self->Call(std::move(call), [](const resp::Reply& reply) {
    if (reply.is_error())
      LogWarning("the zones of the configuration are not used: {}", reply.string);
  });
}

void Cluster::KeepRecords(Side* side) {
  if (side->self->pending() > 0) return;
  const View& view = *side->view;
  const NodeRecord* own = view.Find(node_);
  if (own != nullptr && own->state == NodeState::kJoining) NameForerunner(side);
  engine::Partition* meta = &engine_->meta();
  // The founder adds its own record. Every node corrects its address there when it has changed.
  const bool unknown = own == nullptr && meta->ready();
  if (unknown && view.nodes.empty()) Found(side);
  NodeRecord wanted = OwnRecord(*side);
  if (own != nullptr) wanted.state = own->state;
  if (unknown || (own != nullptr && own->present() && *own != wanted)) {
    std::vector<std::string> call = {"CLUSTER", "ADDNODE", FormatId(node_), wanted.cluster_address,
                                     wanted.client_address};
    const bool has_url = !wanted.etcd_url.empty();
    if (wanted.tls_port != 0 || has_url) call.push_back(std::to_string(wanted.tls_port));
    if (has_url) call.push_back(wanted.etcd_url);
    side->self->Call(std::move(call), LogRefusal);
    return;
  }
  if (!meta->ready()) return;
  if (view.stored_version < kProtocolMax) {
    const uint16_t common = CommonVersion(*side);
    if (common > view.stored_version) {
      side->self->Call({"CLUSTER", "SETVERSION", std::to_string(common)}, LogRefusal);
      return;
    }
  }
  for (const auto& [id, record] : view.nodes) {
    if (record.state == NodeState::kJoining && HasArrived(id, *side)) {
      side->self->Call({"CLUSTER", "SETNODE", FormatId(id), "member"}, LogRefusal);
    } else if (record.state == NodeState::kLeaving && IsNowhere(id, view)) {
      // It needs its links until its Sentinel clients have their replies.
      if (view.plans.sentinel_seat.node == id) continue;
      side->self->Call({"CLUSTER", "SETNODE", FormatId(id), "removed"}, LogRefusal);
    }
  }
}

}  // namespace holdfast::cluster
