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

}  // namespace

Heirs::Heirs(Node* node) : node_(node), maps_{node->lineage().FirstMap()} {
  for (const data::Succession& one : node->lineage().successions()) births_[one.id()];
}

Status Heirs::Settle() {
  if (node_->options().mutant == Mutant::kBirthNotSettled) return Status::Ok();
  for (const data::Succession& succession : node_->lineage().successions()) {
    const Result<engine::StoredChange> stored =
        engine::SettleChange(succession, &node_->disks()->directories, node_->options().id,
                             [](uint32_t id) { return std::to_string(id); });
    RETURN_IF_ERROR(stored.status());
    births_.at(succession.id()) = {stored.value().has_ended, stored.value().is_done};
  }
  return Status::Ok();
}

bool Heirs::IsBequeathed(uint32_t group) const {
  const data::Succession* const end = node_->lineage().EndOf(group);
  return end != nullptr && births_.at(end->id()).is_dealt;
}

void Heirs::Switch() {
  const auto is_led = [this](const data::Share& heir) {
    return node_->LeaderOf(heir.id) != raft::kNoNode;
  };
  bool is_old = false;
  for (const data::Succession& succession : node_->lineage().successions()) {
    Birth& birth = births_.at(succession.id());
    birth.has_switched |= birth.is_dealt || std::ranges::any_of(succession.heirs, is_led);
    is_old |= birth.has_switched && !map().HasEnded(succession.ancestors.front().id);
  }
  if (!is_old) return;
  maps_.push_back(node_->lineage().Map(
      [this](const data::Succession& one) { return births_.at(one.id()).has_switched; }));
}

std::vector<engine::Partition*> Heirs::AncestorsOf(const data::Succession& succession) const {
  std::vector<engine::Partition*> ancestors;
  for (const data::Share& one : succession.ancestors) ancestors.push_back(node_->partition(one.id));
  return ancestors;
}

// ---- The end

void Heirs::TryToEnd(const data::Succession& succession) {
  const std::vector<engine::Partition*> ancestors = AncestorsOf(succession);
  std::string bytes;
  AppendFields(&bytes, succession);
  const std::string id = std::to_string(ancestors[0]->id());
  const std::vector<std::string_view> args = {"cluster", "end", id, "FOR", bytes};
  const std::vector<engine::Request> requests = {{RowOf(args), args, 0}};
  for (engine::Partition* const one : ancestors) {
    data::PrepareKeyspace(succession, &one->keyspace());
    if (!one->ready() || node_->Inherits(one->id())) return;
    if (!one->Admit({{}, {}, /*is_spread=*/true}, requests, false).runs()) return;
  }
  for (engine::Partition* const one : ancestors) one->holds().Calm(kCalmMs);
  using Kind = engine::Partition::EndObstacle::Kind;
  const Kind obstacle = engine::Partition::WhyNotEnd(ancestors, succession.id()).kind;
  const Mutant mutant = node_->options().mutant;
  const bool is_ignored = (mutant == Mutant::kEndsWhileFar && obstacle == Kind::kFar) ||
                          (mutant == Mutant::kMergesApart && obstacle == Kind::kMembers);
  if (obstacle != Kind::kNone && !is_ignored) return;
  std::vector<std::string> replies;
  (void)engine::Span::Execute(std::make_unique<engine::Span>(ancestors, ancestors[0]), requests,
                              engine::Caller(), {}, &replies);
  for (engine::Partition* const one : ancestors) {
    if (one->has_ended()) one->AfterEnd();
  }
}

// ---- Birth

bool Heirs::HasWork() const {
  return std::ranges::any_of(node_->lineage().successions(), [this](const auto& succession) {
    const Birth& birth = births_.at(succession.id());
    data::End end;
    return birth.is_dealt ? birth.is_at_work() : MayDeal(succession, &end);
  });
}

bool Heirs::NeedStoreOf(uint32_t group) const {
  const data::Succession* const end = node_->lineage().EndOf(group);
  return end != nullptr && births_.at(end->id()).is_at_work();
}

void Heirs::Step(Rng* rng) {
  const std::vector<data::Succession>& all = node_->lineage().successions();
  const data::Succession& succession = all[rng->Below(all.size())];
  Birth& birth = births_.at(succession.id());
  if (!birth.is_dealt) {
    if (MayDeal(succession, &birth.end)) Deal(succession, &birth);
    return;
  }
  if (!birth.copies.empty() && (birth.estates.empty() || rng->Chance(1, 2))) return Copy(&birth);
  const auto has_all = [this](const data::Share& one) {
    return node_->StoreOf(one.id) != nullptr &&
           (node_->IsStored(one.id) || node_->options().mutant == Mutant::kCopiedEarly);
  };
  if (birth.estates.empty() || !std::ranges::all_of(succession.ancestors, has_all)) return;
  Bear(&birth, rng->Chance(1, 2) ? birth.estates.begin()->first : birth.estates.rbegin()->first);
}

bool Heirs::MayDeal(const data::Succession& succession, data::End* end) const {
  return std::ranges::all_of(AncestorsOf(succession), [&](engine::Partition* one) {
    const bool is_early = node_->options().mutant == Mutant::kBornEarly && one->has_ended();
    if (!one->has_ended_for_good() && !is_early) return false;
    const auto own = data::DecodeEnd(one->keyspace().OwnValue(data::EndName(one->slots().first)));
    if (own.has_value()) *end = *own;
    return own.has_value() && own->succession == succession;
  });
}

void Heirs::Deal(const data::Succession& succession, Birth* birth) {
  std::vector<engine::Partition::Estate> estates;
  for (engine::Partition* const one : AncestorsOf(succession)) estates.push_back(one->Bequeath());
  std::vector<std::unique_ptr<data::Keyspace>> empty;
  for (const data::Share& heir : succession.heirs) {
    empty.push_back(node_->partition(heir.id)->NewKeyspace());
  }
  for (auto& estate : engine::DealOut(birth->end, std::move(estates), std::move(empty))) {
    birth->estates.emplace(birth->estates.size(), std::move(estate));
  }
  birth->is_dealt = true;
}

void Heirs::Bear(Birth* birth, size_t which) {
  const data::Succession& succession = birth->end.succession;
  engine::Partition::Estate estate = std::move(birth->estates.extract(which).mapped());
  engine::Partition* const heir = node_->partition(succession.heirs[which].id);
  // Its leader may have been quicker.
  if (!heir->is_unborn() || !heir->replica()->group().WantsSnapshot(kFirst)) return;
  CHECK(node_->board()->Restore(heir->id(), {}, kFirst.index, kFirst.term).ok());
  node_->BeginInheriting(
      heir->id(), succession.merges() ? nullptr : node_->StoreOf(succession.ancestors[0].id));
  const bool forgets = node_->options().mutant == Mutant::kHeirsOfFounders;
  heir->Inherit(std::move(estate), forgets ? node_->options().founding
                                           : raft::DecodeMembership(birth->end.membership).value());
  node_->TellWaiting();
  birth->copies.push_back(which);
}

void Heirs::Copy(Birth* birth) {
  const data::Share& heir = birth->end.succession.heirs[birth->copies.front()];
  birth->copies.pop_front();
  std::vector<storage::Store*> from;
  for (const data::Share& one : birth->end.succession.ancestors) {
    from.push_back(node_->StoreOf(one.id).get());
  }
  storage::Store* const store = node_->EndInheriting(heir.id);
  if (!data::InheritStore(birth->end, from, heir, store, [] { return true; }).ok()) node_->Die();
}

}  // namespace holdfast::sim
