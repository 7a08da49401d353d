#include "cluster/split/shape_policy.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <utility>

#include "base/rng.h"
#include "engine/core_state.h"

namespace holdfast::cluster {
namespace {

using Wish = ShapePolicy::Wish;

// In millionths of a core's time.
// Only commands count. What their connections take moves with the clients (server/core_packer.h).
constexpr uint64_t kBusyCore = 600'000;
// The period before a busy one may have had only the beginning of the load.
constexpr uint64_t kBecomingBusy = kBusyCore / 4;
constexpr uint32_t kIdlePartition = 5'000;
// In percent of a partition's requests.
constexpr uint32_t kOneHotSlot = 60;
constexpr uint32_t kMostOverSlots = 10;
constexpr uint32_t kLeastSampled = 100;

// Whether ordinary keys have half of the bytes at least, by some that are drawn. An ordinary
// key takes up to a quarter of a partition.
bool HasEvenKeys(engine::Partition& partition, uint64_t max_bytes) {
  constexpr int kDrawn = 256;
  const data::Keyspace& keyspace = partition.keyspace();
  if (keyspace.has_cold()) return true;
  uint64_t estimate = 0;
  uint64_t all = 0;
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    const data::Database& database = *keyspace.Logical(db);
    uint64_t drawn = 0;
    for (int i = 0; i < kDrawn && database.table.size() > 0; ++i) {
      const uint64_t bytes = database.table.Random(partition.rng())->MemoryBytes();
      // Among few keys the large ones are drawn, too.
      if (bytes <= max_bytes / 4 || database.table.size() >= 4 * kDrawn) drawn += bytes;
    }
    estimate += drawn * database.table.size() / kDrawn;
    all += database.Total(&data::Tally::object_bytes);
  }
  return estimate >= all / 2;
}

uint16_t HalvingSlotOf(const engine::Partition& partition) {
  const data::Keyspace& keyspace = partition.keyspace();
  const auto count = [&keyspace](uint16_t slot) {
    uint64_t keys = 0;
    for (uint32_t db = 0; db < keyspace.used_databases(); ++db) {
      keys += keyspace.Logical(db)->table.SlotSize(slot);
    }
    return keys;
  };
  uint64_t all = 0;
  for (uint32_t db = 0; db < keyspace.used_databases(); ++db) {
    all += keyspace.Logical(db)->table.size();
  }
  uint16_t best = 0;
  uint64_t most = all / 10;  // that the smaller part has
  uint64_t before = 0;
  for (uint16_t slot = partition.slots().first; slot < partition.slots().last; ++slot) {
    before += count(slot);
    if (std::min(before, all - before) <= most) continue;
    most = std::min(before, all - before);
    best = static_cast<uint16_t>(slot + 1);
  }
  return best;
}

// Counters begin anew at CONFIG RESETSTAT.
uint64_t MillionthsOf(uint64_t* before_ns, uint64_t now_ns, int64_t ms) {
  const uint64_t last = std::exchange(*before_ns, now_ns);
  return (now_ns - std::min(last, now_ns)) / static_cast<uint64_t>(std::max<int64_t>(1, ms));
}

}  // namespace

uint64_t BytesOf(engine::Partition& partition) {
  const uint64_t bytes = partition.keyspace().MemoryBytes();
  if (!partition.keyspace().has_cold()) return bytes;
  return std::max(bytes, partition.host()->core()->persister().store_bytes(&partition));
}

PartitionFigures MeasurePartition(engine::Partition& partition, uint64_t max_bytes) {
  partition.sample().EndPeriod();
  PartitionFigures figures{partition.id(),      partition.number(),
                           partition.slots(),   partition.host()->core()->number(),
                           partition.ready(),   BytesOf(partition),
                           partition.load().ns, partition.sample().heat()};
  if (figures.leads && max_bytes != 0 && figures.bytes > max_bytes &&
      !partition.runs().suspended() && HasEvenKeys(partition, max_bytes)) {
    figures.halving_slot = HalvingSlotOf(partition);
  }
  return figures;
}

uint32_t ShapePolicy::LoadOf(uint32_t id) const {
  const auto it = known_.find(id);
  return it == known_.end() ? 0 : it->second.load;
}

void ShapePolicy::Note(const NodeFigures& now) {
  const int64_t ms = now.at_ms - std::exchange(at_ms_, now.at_ms);
  const bool is_first = ++period_ == 1;
  std::vector<uint64_t> loads(now.cores);
  std::map<uint32_t, Known> all;
  for (const PartitionFigures& partition : now.partitions) {
    const Known fresh{is_first ? 0 : period_, period_};
    Known& known = all[partition.id] = known_.try_emplace(partition.id, fresh).first->second;
    known.load = static_cast<uint32_t>(MillionthsOf(&known.ns, partition.ns, ms));
    if (known.load > kIdlePartition || !partition.leads) known.idle_since = period_;
    loads[partition.core] += known.load;
  }
  known_ = std::move(all);
  cores_.resize(now.cores);
  for (const auto [core, load] : std::views::zip(cores_, loads)) {
    core = {.load = load, .is_busy = load > kBusyCore && core.load > kBecomingBusy};
  }
}

bool ShapePolicy::HasRested(uint32_t id, uint64_t periods) const {
  const uint64_t since = known_.at(id).since;
  return since == 0 || period_ >= since + periods;
}

std::optional<Wish> ShapePolicy::EndPeriod(const NodeFigures& now) {
  Note(now);
  std::vector<Wish> wishes;
  for (const PartitionFigures& one : now.partitions) {
    if (one.halving_slot == 0) continue;
    wishes.push_back(
        {Wish::Kind::kSplit, one.number, one.halving_slot, "it has more than partition-max-bytes"});
  }
  for (uint32_t core = 0; core < cores_.size(); ++core) {
    if (!cores_[core].is_busy) continue;
    std::optional<Wish> wish = Relieve(now, core);
    if (!wish.has_value()) continue;
    if (wish->kind == Wish::Kind::kTell) return wish;  // it comes only once
    wishes.push_back(*std::move(wish));
  }
  if (std::optional<Wish> wish = FindMerge(now)) wishes.push_back(*std::move(wish));
  if (wishes.empty()) return std::nullopt;
  // By lot, or one that is refused again and again would keep all others waiting.
  return wishes[Rng(period_).Below(wishes.size())];
}

std::optional<Wish> ShapePolicy::Relieve(const NodeFigures& now, uint32_t core) {
  const uint64_t hot = cores_[core].load;
  const uint64_t cold = std::ranges::min_element(cores_, {}, &Core::load)->load;
  const bool has_room = cold * 5 < hot * 2;
  const std::string why = fmt::format("core {} is busy", core);
  const PartitionFigures* hottest = nullptr;
  const PartitionFigures* movable = nullptr;
  uint64_t least = hot * 4 / 5;  // that the busier of the two cores would have
  for (const PartitionFigures& one : now.partitions) {
    if (one.core != core || !one.leads) continue;
    const uint64_t load = LoadOf(one.id);
    if (hottest == nullptr || load > LoadOf(hottest->id)) hottest = &one;
    const uint64_t after = std::max(hot - load, cold + load);
    if (one.slots.first == 0 || !HasRested(one.id, kRestPeriods) || after >= least) continue;
    least = after;
    movable = &one;
  }
  if (has_room && movable != nullptr) return Wish{Wish::Kind::kOtherCore, movable->number, 0, why};
  if (hottest == nullptr || hottest->heat.sampled < kLeastSampled) return std::nullopt;
  const engine::Heat& heat = hottest->heat;
  Known& known = known_.at(hottest->id);
  if (heat.of_hot_slot > kOneHotSlot) {
    if (std::exchange(known.told_slot, heat.hot_slot) == heat.hot_slot) return std::nullopt;
    const bool is_one_key = heat.of_hot_key > kOneHotSlot / 2;
    return Wish{Wish::Kind::kTell, hottest->number, heat.hot_slot,
                fmt::format("{}, and {} % of the partition's requests are for {}, which no split "
                            "can divide. CLUSTER PARTITIONS names the key",
                            why, is_one_key ? heat.of_hot_key : heat.of_hot_slot,
                            is_one_key ? "one key" : "keys of one slot")};
  }
  // Requests over several slots would become transactions over partitions.
  const bool helps = (has_room || now.partitions.size() < now.nodes) &&
                     heat.over_slots <= kMostOverSlots && heat.middle_slot > hottest->slots.first;
  if (!helps || !HasRested(hottest->id, kBusyPeriods)) return std::nullopt;
  return Wish{Wish::Kind::kSplit, hottest->number, heat.middle_slot, why};
}

std::optional<Wish> ShapePolicy::FindMerge(const NodeFigures& now) const {
  if (now.partitions.size() <= now.least_partitions) return std::nullopt;
  const auto is_idle = [this](const PartitionFigures& one) {
    return !one.was_moved && period_ - known_.at(one.id).idle_since >= kIdlePeriods;
  };
  for (size_t i = 0; i + 1 < now.partitions.size(); ++i) {
    const PartitionFigures& first = now.partitions[i];
    const PartitionFigures& second = now.partitions[i + 1];
    if (is_idle(first) && is_idle(second) && first.bytes + second.bytes < now.max_bytes / 4) {
      return Wish{Wish::Kind::kMerge, first.number, 0, "it and the next one are small and idle"};
    }
  }
  return std::nullopt;
}

}  // namespace holdfast::cluster
