#include "partition/txn/latches.h"

#include <algorithm>

#include "base/check.h"
#include "base/hash.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

// For so long at most no new hold is given while a request waits for those that there are.
constexpr int64_t kMostClosedMs = 50;

bool IsInClockHistory(const data::Database& database, std::string_view name) {
  const data::NameIndex* const index = database.HistoryOf(name);
  return index != nullptr && !index->history.is_numbered;
}

std::string NameOfWait(const std::string& origin) { return "held for " + origin; }

}  // namespace

// ---- What others may do

std::optional<FarId> Holds::InTheWay(uint16_t slot, bool writes) const {
  if (const FarId* const prepared = partition_->keyspace().far().PreparedIn(slot)) return *prepared;
  if (!writes) return std::nullopt;
  auto it = by_slot_.find(slot);
  if (it == by_slot_.end()) it = by_slot_.find(data::kEverySlot);
  return it == by_slot_.end() ? std::nullopt : std::optional(it->second.front());
}

std::optional<FarId> Holds::InTheWay(const data::Database& database, std::string_view name,
                                     bool writes) const {
  const std::optional<FarId> id = InTheWay(KeySlot(name), writes);
  if (id.has_value() || !writes || !IsInClockHistory(database, name)) return id;
  return InTheWay(data::kHistoriesSlot, writes);
}

std::optional<Obstacle> Holds::InTheWayOfAll(bool writes) const {
  const auto& prepared = partition_->keyspace().far().prepared();
  if (!stuck_.empty()) return Obstacle{*stuck_.begin(), /*wants_all=*/true};
  if (!prepared.empty()) return Obstacle{prepared.begin()->first, /*wants_all=*/true};
  if (!writes || held_.empty()) return std::nullopt;
  return Obstacle{held_.begin()->first, /*wants_all=*/true};
}

bool Holds::Keeps(const data::Database& database, std::string_view name) const {
  return InTheWay(database, name, /*writes=*/true).has_value();
}

bool Holds::MayHaveChanged(const data::Database& database, std::string_view name) const {
  const FarId* const id = partition_->keyspace().far().PreparedIn(KeySlot(name));
  if (id == nullptr) return false;
  const data::FarPart part = partition_->far().PreparedPart(*id);
  // Its database may be flushed or swapped.
  bool changes = (part.databases >> partition_->keyspace().LogicalOf(database.physical) & 1) != 0;
  const auto look = [&](const data::Effect& effect) {
    changes |= effect.database == database.physical && effect.key == name;
    return Status::Ok();
  };
  if (!part.effects.empty()) CHECK(data::ForEachEffect(part.effects, look).ok());
  return changes;
}

std::optional<Obstacle> Holds::ObstacleOf(const Request& request, bool has_all,
                                          bool heeds_time) const {
  const Command& command = *request.command;
  const bool is_about_group = command.route == Route::kPartition && command.parent == "cluster" &&
                              !command.needs_every_partition;
  if (is_about_group || command.has(kAllowBusy)) return std::nullopt;
  if (has_all && RunsScript(command)) return InTheWayOfAll(/*writes=*/true);
  const bool has_keys = command.route == Route::kKeys || command.route == Route::kSpread;
  if (!has_keys || UsesOtherKeys(command, request.args)) {
    // These close revisions, of which the transaction may have drawn one.
    if (command.names_prefix() || command.parent == "history") {
      const std::optional<FarId> id = InTheWay(data::kHistoriesSlot, /*writes=*/true);
      if (id.has_value()) return Obstacle{*id};
      if (command.name == "close") return std::nullopt;
    }
    return InTheWayOfAll(command.may_write() || command.needs_every_partition);
  }
  std::vector<int> positions;
  if (!FindKeys(command, request.args, &positions)) return std::nullopt;
  const data::Database& database = *partition_->keyspace().Logical(request.db);
  for (const int i : positions) {
    const data::HashedKey key = partition_->keyspace().Hash(request.args[static_cast<size_t>(i)]);
    if (!partition_->Owns(key.slot)) continue;
    // These may write into a history of another database.
    const bool crosses = command.name == "copy" || command.name == "move";
    for (uint32_t db = 0; crosses && db < data::kLogicalDatabases; ++db) {
      const data::Database& other = *partition_->keyspace().Logical(db);
      if (const auto id = InTheWay(other, key.key, /*writes=*/true)) return Obstacle{*id};
    }
    if (!Keeps(database, key.key)) continue;
    // Who finds a key expired deletes it.
    const data::Object* const object = heeds_time ? database.table.Find(key) : nullptr;
    const bool writes =
        command.may_write() ||
        (object != nullptr && partition_->expirer().IsDue(database, object, host_->NowMs()));
    if (const std::optional<FarId> id = InTheWay(database, key.key, writes)) return Obstacle{*id};
  }
  return std::nullopt;
}

std::optional<Obstacle> Holds::ObstacleOf(std::span<const Request> requests, bool has_all) const {
  for (const Request& request : requests) {
    if (const auto obstacle = ObstacleOf(request, has_all, /*heeds_time=*/true)) return obstacle;
  }
  return std::nullopt;
}

bool Holds::Blocks(std::span<const Request> requests, bool has_all) const {
  return std::ranges::any_of(requests, [this, has_all](const Request& request) {
    return ObstacleOf(request, has_all, /*heeds_time=*/false).has_value();
  });
}

std::optional<Obstacle> Holds::ObstacleOf(const FarId& id, const Hold& hold) const {
  if (hold.is_whole()) return held_.contains(id) ? std::nullopt : InTheWayOfAll(/*writes=*/true);
  if (const auto whole = by_slot_.find(data::kEverySlot); whole != by_slot_.end()) {
    return Obstacle{whole->second.front()};
  }
  for (const uint16_t slot : hold.slots) {
    if (const FarId* const prepared = partition_->keyspace().far().PreparedIn(slot)) {
      return Obstacle{*prepared};
    }
    const auto it = by_slot_.find(slot);
    if (it == by_slot_.end()) continue;
    for (const FarId& other : it->second) {
      // Readers that follow each other would keep a writer waiting for ever.
      if (other != id && (hold.writes || held_.at(other).writes || lines_.contains(other))) {
        return Obstacle{other};
      }
    }
  }
  return std::nullopt;
}

bool Holds::IsClosed() const {
  return host_->clock().MonotonicMs() <
         std::max({closed_until_ms_, near_until_ms_, calm_until_ms_});
}

bool Holds::IsCalm() const { return host_->clock().MonotonicMs() < calm_until_ms_; }

// ---- Waiting

void Holds::Wait(const Obstacle& obstacle, std::string origin, HeldRequest request) {
  if (obstacle.wants_all && std::exchange(closed_for_, obstacle.id) != obstacle.id) {
    closed_until_ms_ = host_->clock().MonotonicMs() + kMostClosedMs;
  }
  if (request.is_spread) near_until_ms_ = host_->clock().MonotonicMs() + kMostClosedMs;
  ++partition_->load_.waits_for_holds;
  lines_[obstacle.id].origins.push_back(origin);
  const ColdValue wait{NameOfWait(origin), 0, 0};
  std::vector<ColdValue> fresh;
  partition_->values().loads().Hold(std::move(origin), std::move(request), {wait}, &fresh);
}

void Holds::WakeBehind(const FarId& id, uint32_t db, std::string_view key) {
  std::vector<ValueLoads::WaitedKey>& keys = lines_[id].keys;
  const ValueLoads::WaitedKey waited(db, key);
  if (std::ranges::find(keys, waited) == keys.end()) keys.push_back(waited);
}

bool Holds::PutsOffEnd(const data::Database& database, std::string_view name) {
  if (!partition_->Keeps(database, name)) return false;
  lines_[*InTheWay(database, name, /*writes=*/true)].puts_off_ends = true;
  return true;
}

void Holds::Wake(const FarId& id) {
  if (closed_for_ == id) {
    closed_for_ = {};
    closed_until_ms_ = 0;
  }
  const auto line = lines_.extract(id);
  if (line.empty()) return;
  // Where transactions follow each other, no Tick finds the slot free.
  if (line.mapped().puts_off_ends) partition_->expirer().EndWhatIsDue();
  for (const auto& [db, key] : line.mapped().keys) partition_->waits().Wake(db, key);
  partition_->waits().ServeReadyKeys();
  ValueLoads& loads = partition_->values().loads();
  for (const std::string& origin : line.mapped().origins) loads.Loaded(NameOfWait(origin));
  loads.Run();
}

// ---- The table

void Holds::AddSlots(const data::Database& database, std::string_view name, Hold* hold) {
  hold->slots.push_back(KeySlot(name));
  if (hold->writes && IsInClockHistory(database, name)) hold->slots.push_back(data::kHistoriesSlot);
}

const Holds::Hold* Holds::Find(const FarId& id) const {
  const auto it = held_.find(id);
  return it == held_.end() ? nullptr : &it->second;
}

void Holds::Add(const FarId& id, Hold hold) {
  for (const uint16_t slot : hold.slots) by_slot_[slot].push_back(id);
  CHECK(held_.emplace(id, std::move(hold)).second);
}

void Holds::Remove(const FarId& id) {
  const auto hold = held_.extract(id);
  if (hold.empty()) return;
  for (const uint16_t slot : hold.mapped().slots) {
    const auto it = by_slot_.find(slot);
    it->second.erase(std::ranges::find(it->second, id));
    if (it->second.empty()) by_slot_.erase(it);
  }
}

std::vector<FarId> Holds::GivenUntil(int64_t ms) const {
  std::vector<FarId> ids;
  for (const auto& [id, hold] : held_) {
    if (hold.since_ms <= ms) ids.push_back(id);
  }
  return ids;
}

void Holds::Calm(int64_t ms) { calm_until_ms_ = ms == 0 ? 0 : host_->clock().MonotonicMs() + ms; }

void Holds::Clear() {
  held_.clear();
  by_slot_.clear();
  lines_.clear();
  stuck_.clear();
  closed_until_ms_ = near_until_ms_ = 0;
}

}  // namespace holdfast::engine
