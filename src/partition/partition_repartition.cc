// How a partition's group is sealed, and how a child starts
// (docs/design.md#sealed-groups-have-children). A sealed partition is like a leader whose transfer
// never ends: it keeps its leadership and its gates, and refuses requests, which their routers take
// to the children.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "base/numbers.h"
#include "data/split/inheritance.h"
#include "partition/partition.h"
#include "partition/txn/local_txn.h"
#include "raft/membership.h"

namespace holdfast::engine {
namespace {

uint64_t DeclinedBy(const Partition& partition) {
  uint64_t id = 0;
  (void)ParseUint64(partition.keyspace().OwnValue(data::DeclinedName(partition.slots().first)),
                    &id);
  return id;
}

bool HaveSameNodes(const raft::Membership& a, const raft::Membership& b) {
  return std::ranges::is_permutation(a.voters, b.voters) &&
         std::ranges::is_permutation(a.learners, b.learners);
}

}  // namespace

Partition::SealObstacle Partition::WhyNotSeal(const std::vector<Partition*>& parents,
                                              uint32_t repartition) {
  using enum SealObstacle::Kind;
  const Partition& first = *parents.front();
  SealObstacle distributed;
  for (const Partition* const one : parents) {
    const raft::Group& group = one->replica_->group();
    const auto because = [one](std::string_view why, SealObstacle::Kind kind = kOther) {
      return SealObstacle{kind, fmt::format("partition {} {}", one->number(), why)};
    };
    if (DeclinedBy(*one) >= repartition) return because("wasn't at rest in time");
    if (one->keyspace().has_source()) return because("follows a Redis: REPLICAOF NO ONE first");
    if (one->runs_.suspended()) return because("is busy with a long command");
    if (one->apply_queue_.holds_commits()) return because("is being backed up");
    if (group.changing()) return because("is on its way to other nodes");
    if (!HaveSameNodes(group.membership(), first.replica_->group().membership())) {
      return because("lives on other nodes than its neighbour, or one of them has borrowed it",
                     kMembers);
    }
    if (!data::Inheritance::MayMerge(one->keyspace().map(), first.keyspace().map())) {
      return because("has other histories than its neighbour");
    }
    if (one->has_latches() || !one->keyspace().txn_records().commit_records().empty()) {
      distributed = because("has far transactions that wait for other partitions", kDistributed);
    }
  }
  return distributed;
}

void Partition::Seal(const std::vector<Partition*>& parents, const data::Repartition& repartition) {
  Partition& first = *parents.front();
  const int64_t now_ms = first.host_->NowMs();
  data::SealRecord seal{
      repartition, raft::EncodeMembership(first.replica_->group().membership()), 0, {}};
  for (const Partition* const one : parents) {
    const data::Keyspace& keyspace = one->keyspace();
    seal.revision = std::max(seal.revision, one->revisions_->NextAt(now_ms));
    seal.receipts_ms.push_back(
        keyspace.receipts()->table.size() == 0 ? 0 : keyspace.ReceiptsMs(now_ms));
  }
  const std::string value = data::EncodeSeal(seal);
  for (Partition* const one : parents) {
    one->notes_.AddWritesInMemory();
    one->PutOwn(data::SealName(one->slots_.first), value, now_ms);
  }
}

void Partition::AfterSeal() {
  participant_.Forget();
  moments_.Forget();
  notes_.Forget();
  values_.EndLoads();
  waits_.GiveBlockedBack();
  host_->StandingChanged(this);
}

void Partition::Decline(uint32_t repartition) {
  if (DeclinedBy(*this) >= repartition) return;
  PutOwn(data::DeclinedName(slots_.first), std::to_string(repartition), host_->NowMs());
}

Partition::ParentState Partition::HandOff() {
  handover_.DropCopy();
  ParentState parent_state{std::exchange(keyspace_, NewKeyspace()), waits_.ForgetServed(),
                           std::exchange(watches_, {}), leadership_.leads(),
                           messages_.TakeRecent()};
  parent_state.keyspace->loaded_ends = histories_.recent().Ends();
  keyspace_->NoteSealed();
  values_.StoreReplaced(parent_state.keyspace->max_revision());
  return parent_state;
}

bool Partition::is_unstarted() const {
  return !replica_->frozen() && replica_->last_index() == 0 && follows() &&
         !replica_->group().is_damaged();
}

void Partition::Inherit(ParentState parent_state, raft::Membership members) {
  replica_->Freeze();
  Replace(std::move(parent_state.keyspace), data::kInheritedIndex);
  messages_.Inherit(std::move(parent_state.messages));
  waits_.InheritServed(std::move(parent_state.served));
  const raft::Group& group = replica_->group();
  has_leader_state_ = parent_state.is_leaders && group.term() <= data::kInheritedTerm;
  if (has_leader_state_) {
    watches_ = std::move(parent_state.watches);
  } else {
    keyspace_->EmptyDatabasesInMemory();
  }
  replica_->Inherit({{data::kInheritedIndex, data::kInheritedTerm},
                     std::move(members),
                     data::kInheritedTerm,
                     raft::kNoNode});
  if (has_leader_state_) replica_->LeadFirst(data::kInheritedTerm);
  host_->StandingChanged(this);
}

// ---- For the handlers

void ExecContext::SealPartitions(const data::Repartition& repartition) {
  for (Partition* const partition : partitions()) local_txn_->Use(partition);
  local_txn_->Change();
  Partition::Seal(partitions(), repartition);
  emitted_ = true;
}

void ExecContext::DeclineRepartition(uint32_t id) {
  home_->Decline(id);
  DependsOnAll();
}

}  // namespace holdfast::engine
