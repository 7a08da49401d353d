#include "engine/notify/changed_keys.h"

#include <algorithm>

#include "base/check.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

constexpr size_t kMostKeptBytes = size_t{1} << 20;
// What a key takes besides its name, roughly.
constexpr size_t kKeptKeyBytes = 64;
// Nothing is kept of a partition that no node has asked about for so long.
constexpr int64_t kUnaskedMs = 5000;

}  // namespace

bool ForEachChangedKey(std::string_view payload,
                       absl::FunctionRef<void(const data::Effect& effect, uint32_t number)> show) {
  bool only_keys = true;
  uint32_t number = 0;
  const auto take = [&](const data::Effect& effect) {
    // A lock whose lease was renewed is still held as before (ExecContext::Put, Change).
    const bool is_renewal =
        (effect.kind == data::EffectKind::kPut && effect.meta.type == data::ObjectType::kLock &&
         effect.meta.version > 1) ||
        (effect.kind == data::EffectKind::kElements &&
         effect.meta.type == data::ObjectType::kSharedLock && effect.meta.raw);
    only_keys &= effect.kind != data::EffectKind::kDatabases;
    // Clients know neither receipts nor what partitions keep for themselves.
    if (only_keys && !is_renewal && effect.database < data::kOwnDatabase) show(effect, number);
    ++number;
    return Status::Ok();
  };
  CHECK(data::ForEachEffect(payload, take).ok());
  return only_keys;
}

ChangedSince ChangedKeys::Since(const Partition& partition, uint64_t index, int64_t now_ms) {
  const auto [place, is_new] = kept_.try_emplace(partition.id());
  Kept& kept = place->second;
  if (is_new) kept.behind = partition.heard_index();
  kept.asked_ms = now_ms;
  ChangedSince changed{.index = partition.heard_index(),
                       .everything = index < kept.behind,
                       .in_memory = partition.databases_in_memory()};
  if (changed.everything) return changed;
  const auto is_known = [index](const auto& key) { return key.first <= index; };
  for (auto it = std::ranges::partition_point(kept.keys, is_known); it != kept.keys.end(); ++it) {
    changed.keys.push_back(it->second);
  }
  return changed;
}

void ChangedKeys::Tick(int64_t now_ms) {
  absl::erase_if(kept_,
                 [now_ms](const auto& one) { return now_ms - one.second.asked_ms > kUnaskedMs; });
}

void ChangedKeys::OnCommitted(const Committed& entry) {
  if (kept_.empty() || !kept_.contains(entry.partition)) return;
  Kept& kept = kept_[entry.partition];
  const uint64_t index = entry.position.entry;
  if (index <= kept.behind || (!kept.keys.empty() && index <= kept.keys.back().first)) return;
  const auto keep = [&kept, index](const data::Effect& effect, uint32_t) {
    kept.keys.push_back(
        {index, {std::string(effect.key), effect.author.node, effect.author.client}});
    kept.bytes += effect.key.size() + kKeptKeyBytes;
    for (; kept.bytes > kMostKeptBytes; kept.keys.pop_front()) {
      kept.behind = std::max(kept.behind, kept.keys.front().first);
      kept.bytes -= kept.keys.front().second.name.size() + kKeptKeyBytes;
    }
  };
  if (!ForEachChangedKey(*entry.payload, keep)) kept.behind = index;
}

}  // namespace holdfast::engine
