#include "children.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/check.h"
#include "base/fields.h"
#include "commands.h"
#include "data/split/inheritance.h"
#include "engine/split/repartitions.h"
#include "engine/store/stored_groups.h"
#include "node.h"
#include "partition/txn/local_txn.h"
#include "raft/membership.h"

namespace holdfast::sim {
namespace {

constexpr int64_t kCalmMs = 50;
constexpr raft::LogPosition kFirst{data::kInheritedIndex, data::kInheritedTerm};

// The rows of `next`, with the standings of `before` and the epoch after its own.
engine::SlotMap InPlaceOf(const engine::SlotMap& before, const engine::SlotMap& next) {
  engine::Shape shape = next.ToShape();
  for (const engine::SlotMap::Row& row : next.all().subspan(next.groups().size())) {
    engine::Shape::Change& change = shape.changes.emplace_back();
    change.is_done = row.is_sealed;
    (row.is_sealed ? change.repartition.parents : change.repartition.children)
        .push_back({row.id, row.number, row.slots.first, row.slots.last});
  }
  const auto row_of = [&before](const data::Share& share) { return before.Get(share.id); };
  return engine::SlotMap::Of(shape, row_of, before);
}

}  // namespace

Children::Children(Node* node) : node_(node), maps_{node->lineage().FirstMap()} {
  for (const data::Repartition& one : node->lineage().repartitions()) starts_[one.id()];
}

Status Children::Recover() {
  if (node_->options().mutant == Mutant::kStartNotRecovered) return Status::Ok();
  for (const data::Repartition& repartition : node_->lineage().repartitions()) {
    const Result<engine::StoredChange> stored = engine::RecoverChange(
        repartition, &node_->disks()->directories, node_->options().id,
        [](uint32_t id) { return std::to_string(id); },
        [this](uint32_t id) { return node_->options().rots && IsMarked(node_->disks(), id); });
    RETURN_IF_ERROR(stored.status());
    starts_.at(repartition.id()) = {stored.value().is_sealed, stored.value().is_done};
  }
  return Status::Ok();
}

bool Children::IsHandedOff(uint32_t group) const {
  const data::Repartition* const sealed_by = node_->lineage().RepartitionOf(group);
  return sealed_by != nullptr && starts_.at(sealed_by->id()).is_dealt;
}

void Children::Switch() {
  const auto is_led = [this](const data::Share& child) {
    return node_->LeaderOf(child.id) != raft::kNoNode;
  };
  bool is_old = false;
  for (const data::Repartition& repartition : node_->lineage().repartitions()) {
    ChildStart& start = starts_.at(repartition.id());
    start.has_switched |= start.is_dealt || std::ranges::any_of(repartition.children, is_led);
    is_old |= start.has_switched && !map().IsSealed(repartition.parents.front().id);
  }
  if (!is_old) return;
  const engine::SlotMap next = node_->lineage().Map(
      [this](const data::Repartition& one) { return starts_.at(one.id()).has_switched; });
  maps_.push_back(InPlaceOf(map(), next));
  node_->TakeMap();
}

std::vector<engine::Partition*> Children::ParentsOf(const data::Repartition& repartition) const {
  std::vector<engine::Partition*> parents;
  for (const data::Share& one : repartition.parents) parents.push_back(node_->partition(one.id));
  return parents;
}

// ---- The seal

void Children::TryToSeal(const data::Repartition& repartition) {
  const std::vector<engine::Partition*> parents = ParentsOf(repartition);
  std::string bytes;
  AppendFields(&bytes, repartition);
  const std::string id = std::to_string(parents[0]->id());
  const std::vector<std::string_view> args = {"cluster", "end", id, "FOR", bytes};
  const std::vector<engine::Request> requests = {{RowOf(args), args, 0}};
  for (engine::Partition* const one : parents) {
    data::PrepareKeyspace(repartition, &one->keyspace());
    if (!one->ready() || node_->Inherits(one->id())) return;
    if (!one->Admit({{}, {}, /*is_multi_partition=*/true}, requests, false).runs()) return;
  }
  for (engine::Partition* const one : parents) one->latches().Calm(kCalmMs);
  using Kind = engine::Partition::SealObstacle::Kind;
  const Kind obstacle = engine::Partition::WhyNotSeal(parents, repartition.id()).kind;
  const Mutant mutant = node_->options().mutant;
  const bool is_ignored = (mutant == Mutant::kSealsWithIntents && obstacle == Kind::kDistributed) ||
                          (mutant == Mutant::kMergesApart && obstacle == Kind::kMembers);
  if (obstacle != Kind::kNone && !is_ignored) return;
  std::vector<std::string> replies;
  (void)parents[0]->ExecuteTransaction(requests, engine::Caller(), {}, &replies,
                                       std::make_shared<engine::LocalTxn>(parents, parents[0]));
  for (engine::Partition* const one : parents) {
    if (one->is_sealed()) one->AfterSeal();
  }
}

// ---- The children's start

bool Children::HasWork() const {
  return std::ranges::any_of(node_->lineage().repartitions(), [this](const auto& repartition) {
    const ChildStart& start = starts_.at(repartition.id());
    data::SealRecord seal;
    return start.is_dealt ? start.is_at_work() : MayDeal(repartition, &seal);
  });
}

bool Children::NeedStoreOf(uint32_t group) const {
  const data::Repartition* const sealed_by = node_->lineage().RepartitionOf(group);
  return sealed_by != nullptr && starts_.at(sealed_by->id()).is_at_work();
}

void Children::Step(Rng* rng) {
  const std::vector<data::Repartition>& all = node_->lineage().repartitions();
  const data::Repartition& repartition = all[rng->Below(all.size())];
  ChildStart& start = starts_.at(repartition.id());
  if (!start.is_dealt) {
    if (MayDeal(repartition, &start.seal)) Deal(repartition, &start);
    return;
  }
  if (!start.copies.empty() && (start.parent_states.empty() || rng->Chance(1, 2))) {
    return Copy(&start);
  }
  const auto has_all = [this](const data::Share& one) {
    return node_->StoreOf(one.id) != nullptr &&
           (node_->IsStored(one.id) || node_->options().mutant == Mutant::kCopiedEarly);
  };
  if (start.parent_states.empty() || !std::ranges::all_of(repartition.parents, has_all)) return;
  StartChildren(&start, rng->Chance(1, 2) ? start.parent_states.begin()->first
                                          : start.parent_states.rbegin()->first);
}

bool Children::MayDeal(const data::Repartition& repartition, data::SealRecord* seal) const {
  return std::ranges::all_of(ParentsOf(repartition), [&](engine::Partition* one) {
    const bool is_early = node_->options().mutant == Mutant::kStartsEarly && one->is_sealed();
    if (!one->is_sealed_for_good() && !is_early) return false;
    const auto own = data::DecodeSeal(one->keyspace().OwnValue(data::SealName(one->slots().first)));
    if (own.has_value()) *seal = *own;
    return own.has_value() && own->repartition == repartition;
  });
}

void Children::Deal(const data::Repartition& repartition, ChildStart* start) {
  std::vector<engine::Partition::ParentState> parent_states;
  for (engine::Partition* const one : ParentsOf(repartition)) {
    parent_states.push_back(one->HandOff());
  }
  std::vector<std::unique_ptr<data::Keyspace>> empty;
  for (const data::Share& child : repartition.children) {
    empty.push_back(node_->partition(child.id)->NewKeyspace());
  }
  for (auto& parent_state :
       engine::DealOut(start->seal, std::move(parent_states), std::move(empty))) {
    start->parent_states.emplace(start->parent_states.size(), std::move(parent_state));
  }
  start->is_dealt = true;
}

void Children::StartChildren(ChildStart* start, size_t which) {
  const data::Repartition& repartition = start->seal.repartition;
  engine::Partition::ParentState parent_state =
      std::move(start->parent_states.extract(which).mapped());
  engine::Partition* const child = node_->partition(repartition.children[which].id);
  // Its leader may have been quicker.
  if (!child->is_unstarted() || !child->replica()->group().WantsSnapshot(kFirst)) return;
  CHECK(node_->board()->Restore(child->id(), {}, kFirst.index, kFirst.term).ok());
  node_->BeginInheriting(
      child->id(), repartition.merges() ? nullptr : node_->StoreOf(repartition.parents[0].id));
  const bool forgets = node_->options().mutant == Mutant::kChildrenOfFounders;
  child->Inherit(
      std::move(parent_state),
      forgets ? node_->options().founding : raft::DecodeMembership(start->seal.membership).value());
  node_->TellWaiting();
  start->copies.push_back(which);
}

void Children::Copy(ChildStart* start) {
  const data::Share& child = start->seal.repartition.children[start->copies.front()];
  start->copies.pop_front();
  std::vector<storage::Store*> from;
  for (const data::Share& one : start->seal.repartition.parents) {
    from.push_back(node_->StoreOf(one.id).get());
  }
  storage::Store* const store = node_->EndInheriting(child.id);
  if (!data::InheritStore(start->seal, from, child, store, [] { return true; }).ok()) node_->Die();
}

}  // namespace holdfast::sim
