#include "data/split/inheritance.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace holdfast::data {
namespace {

// The last change of each history, as far as the heirs' stores are going to have them.
std::map<uint32_t, Stamp> EndsOf(const Heritage& heritage,
                                 std::span<const std::unique_ptr<Keyspace>> ancestors) {
  std::map<uint32_t, Stamp> ends;
  const std::vector<History>& all = heritage.map().histories.all;
  for (size_t position = 0; position < all.size(); ++position) {
    Stamp& end = ends[all[position].id];
    for (size_t i = 0; i < ancestors.size(); ++i) {
      const auto it = ancestors[i]->loaded_ends.find(heritage.HistoryIn(i, position));
      if (it == ancestors[i]->loaded_ends.end()) continue;
      end = {std::max(end.revision, it->second.revision), std::max(end.ms, it->second.ms), 0};
    }
  }
  return ends;
}

}  // namespace

Heritage::Heritage(End end, std::vector<Ancestor> ancestors)
    : end_(std::move(end)), ancestors_(std::move(ancestors)), map_(ancestors_.front().map) {
  for (size_t i = 0; i < ancestors_.size(); ++i) {
    const auto& [map, marks] = ancestors_[i];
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

bool Heritage::MayMerge(const DatabaseMap& a, const DatabaseMap& b) {
  const auto is_alike = [](const History& x, const History& y) {
    return x.db == y.db && x.prefix == y.prefix && x.keep_ms == y.keep_ms && x.opened == y.opened;
  };
  return a.in_memory == b.in_memory &&
         std::ranges::equal(a.histories.all, b.histories.all, is_alike);
}

std::optional<uint32_t> Heritage::DatabaseOf(size_t ancestor, uint32_t physical) const {
  const auto& all = ancestors_[ancestor].map.physical;
  const auto logical = std::ranges::find(all, physical);
  if (logical == all.end()) return std::nullopt;
  return map_.physical[static_cast<size_t>(logical - all.begin())];
}

uint32_t Heritage::HistoryIn(size_t ancestor, size_t position) const {
  const History& history = ancestors_[ancestor].map.histories.all[position];
  const SlotRange slots = end_.succession.ancestors[ancestor].slots();
  return !history.is_numbered || slots.Has(KeySlot(history.prefix)) ? history.id : 0;
}

int64_t Heritage::ReceiptsPutOffMs(size_t ancestor) const {
  const int64_t own_ms = end_.receipts_ms[ancestor];
  return own_ms == 0 ? 0 : std::ranges::max(end_.receipts_ms) - own_ms;
}

std::string Heritage::FirstPayload(const Share& heir) const {
  std::string payload;
  AppendPayloadHeader(&payload);
  std::string map;
  AppendDatabaseMap(&map, map_);
  Effect effect;
  effect.kind = EffectKind::kDatabases;
  effect.value = map;
  effect.meta.revision = end_.revision;
  AppendEffect(&payload, effect);
  if (marks_.until == 0 && marks_.begins.empty()) return payload;
  const std::string name = MarksName(heir.first);
  const std::string marks = marks_.Encode();
  effect.kind = EffectKind::kPut;
  effect.slot = heir.first;
  effect.database = kOwnDatabase;
  effect.key = name;
  effect.value = marks;
  effect.meta.version = 1;
  effect.meta.created = end_.revision;
  AppendEffect(&payload, effect);
  return payload;
}

void PrepareKeyspace(const Succession& succession, Keyspace* ancestor) {
  if (succession.splits() || succession.merges()) ancestor->SetBoundary(succession.boundary());
}

void InheritKeyspaces(const End& end, std::span<const std::unique_ptr<Keyspace>> ancestors,
                      std::span<const std::unique_ptr<Keyspace>> heirs) {
  std::vector<Heritage::Ancestor> told;
  for (const auto& ancestor : ancestors) told.push_back({ancestor->map(), ancestor->marks()});
  const Heritage heritage(end, std::move(told));
  const Succession& succession = end.succession;
  const std::map<uint32_t, Stamp> ends = EndsOf(heritage, ancestors);
  for (size_t i = 0; i < ancestors.size(); ++i) {
    ancestors[i]->PutOffReceipts(heritage.ReceiptsPutOffMs(i));
    PrepareKeyspace(succession, ancestors[i].get());
    ancestors[i]->Divide(SIZE_MAX);
  }
  // The first heir takes the first ancestor's databases as they are, when the other has its keys.
  if (succession.splits()) {
    heirs[1]->SetDatabases(heritage.map(), /*revision=*/0);
    heirs[1]->SetBoundary(succession.boundary());
    heirs[1]->TakeSlots(ancestors[0].get(), succession.heirs[1].slots());
  }
  heirs[0]->TakeRest(ancestors[0].get());
  if (succession.merges()) heirs[0]->TakeSlots(ancestors[1].get(), succession.ancestors[1].slots());
  for (size_t i = 0; i < heirs.size(); ++i) {
    CHECK(heirs[i]->ApplyPayload(heritage.FirstPayload(succession.heirs[i])).ok());
    heirs[i]->loaded_ends = ends;
    heirs[i]->SetReceiptsMs(std::ranges::max(end.receipts_ms));
  }
}

}  // namespace holdfast::data
