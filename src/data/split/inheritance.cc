#include "data/split/inheritance.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace holdfast::data {
namespace {

// The last change of each history, as far as the children's stores are going to have them.
std::map<uint32_t, Stamp> EndsOf(const Inheritance& inheritance,
                                 std::span<const std::unique_ptr<Keyspace>> parents) {
  std::map<uint32_t, Stamp> ends;
  const std::vector<History>& all = inheritance.map().histories.all;
  for (size_t position = 0; position < all.size(); ++position) {
    Stamp& end = ends[all[position].id];
    for (size_t i = 0; i < parents.size(); ++i) {
      const auto it = parents[i]->loaded_ends.find(inheritance.HistoryIn(i, position));
      if (it == parents[i]->loaded_ends.end()) continue;
      end = {std::max(end.revision, it->second.revision), std::max(end.ms, it->second.ms), 0};
    }
  }
  return ends;
}

}  // namespace

Inheritance::Inheritance(SealRecord seal, std::vector<Parent> parents)
    : seal_(std::move(seal)), parents_(std::move(parents)), map_(parents_.front().map) {
  for (size_t i = 0; i < parents_.size(); ++i) {
    const auto& [map, marks] = parents_[i];
    CHECK(MayMerge(map_, map));
    marks_.until = std::max(marks_.until, marks.until);
    for (const auto& [slot, number] : map.histories.used_numbers) {
      map_.histories.used_numbers[slot] = std::max(map_.histories.used_numbers[slot], number);
    }
    for (size_t position = 0; position < map.histories.all.size(); ++position) {
      if (HistoryIn(i, position) == 0) continue;
      const History& theirs = map.histories.all[position];
      History& history = map_.histories.all[position];
      if (history.is_numbered || theirs.begin > history.begin) {
        history.begin = theirs.begin;
        history.begin_ms = theirs.begin_ms;
      }
      if (const auto it = marks.begins.find(theirs.id); it != marks.begins.end()) {
        marks_.begins[history.id] = std::max(marks_.begins[history.id], it->second);
      }
    }
  }
}

bool Inheritance::MayMerge(const DatabaseMap& a, const DatabaseMap& b) {
  const auto is_alike = [](const History& x, const History& y) {
    return x.db == y.db && x.prefix == y.prefix && x.keep_ms == y.keep_ms && x.opened == y.opened;
  };
  return a.in_memory == b.in_memory && a.indexes == b.indexes &&
         std::ranges::equal(a.histories.all, b.histories.all, is_alike);
}

std::optional<uint32_t> Inheritance::DatabaseOf(size_t parent, uint32_t physical) const {
  const auto& all = parents_[parent].map.physical;
  const auto logical = std::ranges::find(all, physical);
  if (logical == all.end()) return std::nullopt;
  return map_.physical[static_cast<size_t>(logical - all.begin())];
}

uint32_t Inheritance::HistoryIn(size_t parent, size_t position) const {
  const History& history = parents_[parent].map.histories.all[position];
  const SlotRange slots = seal_.repartition.parents[parent].slots();
  return !history.is_numbered || slots.Has(KeySlot(history.prefix)) ? history.id : 0;
}

int64_t Inheritance::ReceiptsPutOffMs(size_t parent) const {
  const int64_t own_ms = seal_.receipts_ms[parent];
  return own_ms == 0 ? 0 : std::ranges::max(seal_.receipts_ms) - own_ms;
}

std::string Inheritance::FirstPayload(const Share& child) const {
  std::string payload;
  AppendPayloadHeader(&payload);
  std::string map;
  AppendDatabaseMap(&map, map_);
  Effect effect;
  effect.kind = EffectKind::kDatabases;
  effect.value = map;
  effect.meta.revision = seal_.revision;
  AppendEffect(&payload, effect);
  if (marks_.until == 0 && marks_.begins.empty()) return payload;
  const std::string name = MarksName(child.first);
  const std::string marks = marks_.Encode();
  effect.kind = EffectKind::kPut;
  effect.slot = child.first;
  effect.database = kOwnDatabase;
  effect.key = name;
  effect.value = marks;
  effect.meta.version = 1;
  effect.meta.created = seal_.revision;
  AppendEffect(&payload, effect);
  return payload;
}

void PrepareKeyspace(const Repartition& repartition, Keyspace* parent) {
  if (repartition.splits() || repartition.merges()) parent->SetBoundary(repartition.boundary());
}

void InheritKeyspaces(const SealRecord& seal, std::span<const std::unique_ptr<Keyspace>> parents,
                      std::span<const std::unique_ptr<Keyspace>> children) {
  std::vector<Inheritance::Parent> told;
  for (const auto& parent : parents) told.push_back({parent->map(), parent->marks()});
  const Inheritance inheritance(seal, std::move(told));
  const Repartition& repartition = seal.repartition;
  const std::map<uint32_t, Stamp> ends = EndsOf(inheritance, parents);
  for (size_t i = 0; i < parents.size(); ++i) {
    parents[i]->PutOffReceipts(inheritance.ReceiptsPutOffMs(i));
    PrepareKeyspace(repartition, parents[i].get());
    parents[i]->Divide(SIZE_MAX);
  }
  // The first child takes the first parent's databases as they are, when the other has its keys.
  if (repartition.splits()) {
    children[1]->SetDatabases(inheritance.map(), /*revision=*/0);
    children[1]->SetBoundary(repartition.boundary());
    children[1]->TakeSlots(parents[0].get(), repartition.children[1].slots());
  }
  children[0]->TakeRest(parents[0].get());
  if (repartition.merges()) {
    children[0]->TakeSlots(parents[1].get(), repartition.parents[1].slots());
  }
  for (size_t i = 0; i < children.size(); ++i) {
    CHECK(children[i]->ApplyPayload(inheritance.FirstPayload(repartition.children[i])).ok());
    children[i]->loaded_ends = ends;
    children[i]->SetReceiptsMs(std::ranges::max(seal.receipts_ms));
  }
}

}  // namespace holdfast::data
