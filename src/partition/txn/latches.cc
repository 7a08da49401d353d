#include "partition/txn/latches.h"

#include <algorithm>

#include "base/check.h"
#include "base/hash.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

bool IsInClockHistory(const data::Database& database, std::string_view name) {
  const data::NameIndex* const index = database.HistoryOf(name);
  return index != nullptr && !index->history.is_numbered;
}

}  // namespace

// ---- What others may do

std::optional<TxnId> Latches::InTheWay(uint16_t slot, bool writes) const {
  if (const TxnId* const owner = partition_->keyspace().txn_records().IntentIn(slot)) return *owner;
  if (!writes) return std::nullopt;
  auto it = by_slot_.find(slot);
  if (it == by_slot_.end()) it = by_slot_.find(data::kEverySlot);
  return it == by_slot_.end() ? std::nullopt : std::optional(it->second.front());
}

std::optional<TxnId> Latches::InTheWay(const data::Database& database, std::string_view name,
                                       bool writes) const {
  const std::optional<TxnId> id = InTheWay(KeySlot(name), writes);
  if (id.has_value() || !writes || !IsInClockHistory(database, name)) return id;
  return InTheWay(data::kHistoriesSlot, writes);
}

std::optional<Obstacle> Latches::InTheWayOfAll(bool writes) const {
  const auto& intents = partition_->keyspace().txn_records().intents();
  if (!stuck_.empty()) return Obstacle{*stuck_.begin(), /*wants_all=*/true};
  if (!intents.empty()) return Obstacle{intents.begin()->first, /*wants_all=*/true};
  if (!writes || latched_.empty()) return std::nullopt;
  return Obstacle{latched_.begin()->first, /*wants_all=*/true};
}

bool Latches::Keeps(const data::Database& database, std::string_view name) const {
  return InTheWay(database, name, /*writes=*/true).has_value();
}

bool Latches::MayHaveChanged(const data::Database& database, std::string_view name) const {
  const TxnId* const id = partition_->keyspace().txn_records().IntentIn(KeySlot(name));
  if (id == nullptr) return false;
  const data::WriteSet write_set = partition_->participant().IntentWriteSet(*id);
  // Its database may be flushed or swapped.
  bool changes =
      (write_set.databases >> partition_->keyspace().LogicalOf(database.physical) & 1) != 0;
  const auto look = [&](const data::Effect& effect) {
    changes |= effect.database == database.physical && effect.key == name;
    return Status::Ok();
  };
  const std::string& effects = database.in_memory ? write_set.unlogged : write_set.effects;
  if (!effects.empty()) CHECK(data::ForEachEffect(effects, look).ok());
  return changes;
}

std::optional<Obstacle> Latches::ObstacleOf(const Request& request, bool in_local_txn,
                                            bool heeds_time) const {
  const Command& command = *request.command;
  const bool is_about_group = command.route == Route::kPartition && command.has(kAboutCluster) &&
                              !command.needs_every_partition;
  if (is_about_group || command.has(kAllowBusy)) return std::nullopt;
  // A script that meets a latch starts over. Where there is only one partition, as after a merge,
  // its connection's next requests don't wait for that (Operation::IsExclusive).
  if (RunsScript(command) && (in_local_txn || partition_->slots().size() == kSlots))
    return InTheWayOfAll(/*writes=*/true);
  if (command.searches()) {
    const bool writes = heeds_time && partition_->indexes().FindsDueKeys(request);
    if (UsesOtherKeys(command, request.args)) return InTheWayOfAll(writes);
    const std::optional<TxnId> id = InTheWay(KeySlot(request.args[1]), writes);
    return id.has_value() ? std::optional(Obstacle{*id}) : std::nullopt;
  }
  const bool has_keys = command.runs_on_keys();
  if (!has_keys || UsesOtherKeys(command, request.args)) {
    // These close revisions, of which the transaction may have drawn one.
    if (command.names_prefix() || command.has(kClosesRevisions)) {
      const bool only_closes = command.has(kOnlyClosesRevisions);
      std::optional<TxnId> id = InTheWay(data::kHistoriesSlot, /*writes=*/true);
      // A numbered history has the slot of its prefix. An intent there may be acknowledged already.
      if (!id.has_value() && only_closes && data::HasHashTag(request.args[3])) {
        id = InTheWay(KeySlot(request.args[3]), /*writes=*/false);
      }
      if (id.has_value()) return Obstacle{*id};
      if (only_closes) return std::nullopt;
    }
    return InTheWayOfAll(command.may_write() || command.needs_every_partition);
  }
  std::vector<int> positions;
  if (!FindKeys(command, request.args, &positions)) return std::nullopt;
  const data::Database& database = *partition_->keyspace().Logical(request.db);
  for (const int i : positions) {
    const data::HashedKey key = partition_->keyspace().Hash(request.args[static_cast<size_t>(i)]);
    if (!partition_->Owns(key.slot)) continue;
    // It may write into a history of another database.
    const bool crosses = command.crosses_databases();
    for (uint32_t db = 0; crosses && db < data::kLogicalDatabases; ++db) {
      const data::Database& other = *partition_->keyspace().Logical(db);
      if (const auto id = InTheWay(other, key.key, /*writes=*/true)) return Obstacle{*id};
    }
    if (!Keeps(database, key.key)) continue;
    // A read that finds a key expired deletes it.
    const data::Object* const object = heeds_time ? database.table.Find(key) : nullptr;
    const bool writes = command.may_write() ||
                        (object != nullptr && expirer_->IsDue(database, object, host_->NowMs()));
    if (const std::optional<TxnId> id = InTheWay(database, key.key, writes)) return Obstacle{*id};
  }
  return std::nullopt;
}

std::optional<Obstacle> Latches::ObstacleOf(std::span<const Request> requests,
                                            bool in_local_txn) const {
  for (const Request& request : requests) {
    if (const auto obstacle = ObstacleOf(request, in_local_txn, /*heeds_time=*/true))
      return obstacle;
  }
  return std::nullopt;
}

std::optional<Obstacle> Latches::ObstacleOfWatches(std::span<const WatchedKey> watched) const {
  for (const WatchedKey& key : watched) {
    const uint16_t slot = KeySlot(key.key);
    if (!partition_->Owns(slot)) continue;
    if (const std::optional<TxnId> id = InTheWay(slot, /*writes=*/false)) return Obstacle{*id};
  }
  return std::nullopt;
}

bool Latches::Blocks(std::span<const Request> requests, bool in_local_txn) const {
  return std::ranges::any_of(requests, [this, in_local_txn](const Request& request) {
    return ObstacleOf(request, in_local_txn, /*heeds_time=*/false).has_value();
  });
}

std::optional<Obstacle> Latches::ObstacleOf(const TxnId& id, const Latch& latch) const {
  if (latch.is_whole()) {
    return latched_.contains(id) ? std::nullopt : InTheWayOfAll(/*writes=*/true);
  }
  if (const auto whole = by_slot_.find(data::kEverySlot); whole != by_slot_.end()) {
    return Obstacle{whole->second.front()};
  }
  for (const uint16_t slot : latch.slots) {
    const Obstacle::Turn turn{id, slot, latch.writes};
    if (const std::optional<TxnId> other = InTheWay(turn)) return Obstacle{*other, false, turn};
  }
  return std::nullopt;
}

std::optional<TxnId> Latches::InTheWay(const Obstacle::Turn& turn) const {
  if (const auto owner = InTheWay(turn.slot, /*writes=*/false)) return owner;
  const auto it = by_slot_.find(turn.slot);
  if (it == by_slot_.end()) return std::nullopt;
  for (const TxnId& other : it->second) {
    // Readers that follow each other would keep a writer waiting for ever.
    if (other != turn.waiter &&
        (turn.writes || latched_.at(other).writes || lines_.contains(other))) {
      return other;
    }
  }
  return std::nullopt;
}

std::vector<uint16_t> Latches::TakenSlots(const TxnId& id, const Latch& latch) const {
  std::vector<uint16_t> taken = latch.slots;
  std::erase_if(taken, [&](uint16_t slot) { return !InTheWay({id, slot, latch.writes}); });
  return taken;
}

bool Latches::IsClosed() const {
  const int64_t local_until_ms = local_pin_.use_count() > 1 ? local_until_ms_ : 0;
  return host_->clock().MonotonicMs() <
         std::max({closed_until_ms_, local_until_ms, calm_until_ms_});
}

bool Latches::IsCalm() const { return host_->clock().MonotonicMs() < calm_until_ms_; }

// ---- Waiting

// The transaction that is waited for may have lost its coordinator. The distributed transactions
// that are refused meanwhile keep half of their time.
int64_t Latches::EndOfClosureMs() const {
  constexpr int64_t kLeastMs = 50;
  const int64_t half_ms = host_->config().cluster_retry_timeout_ms / 2;
  return host_->clock().MonotonicMs() + std::max(half_ms, kLeastMs);
}

void Latches::Close(std::vector<ValuePin>* pins) {
  if (!std::ranges::contains(*pins, local_pin_)) pins->push_back(local_pin_);
  local_until_ms_ = EndOfClosureMs();
}

void Latches::Hold(const Obstacle& obstacle, std::string connection, HeldRequest request) {
  if (obstacle.wants_all && std::exchange(closed_for_, obstacle.id) != obstacle.id) {
    closed_until_ms_ = EndOfClosureMs();
  }
  ++load_->waits_for_holds;
  Line& line = lines_[obstacle.id];
  line.wants_all |= obstacle.wants_all;
  WaitReason reason = awaited::Latch{obstacle.id};
  if (const std::optional<Obstacle::Turn>& turn = obstacle.turn) {
    line.turns[turn->slot].push_back(*turn);
    reason = awaited::LatchTurn{turn->waiter};
  }
  partition_->queue().Add(std::move(connection), std::move(request), {std::move(reason)});
}

void Latches::WakeAfter(const TxnId& id, uint32_t db, std::string_view key) {
  std::vector<WaitedKey>& keys = lines_[id].keys;
  const WaitedKey waited(db, key);
  if (std::ranges::find(keys, waited) == keys.end()) keys.push_back(waited);
}

bool Latches::PutsOffEnd(const data::Database& database, std::string_view name) {
  if (!partition_->Keeps(database, name)) return false;
  lines_[*InTheWay(database, name, /*writes=*/true)].puts_off_ends = true;
  return true;
}

void Latches::Wake(const TxnId& id) {
  if (closed_for_ == id) {
    closed_for_ = {};
    closed_until_ms_ = 0;
  }
  const auto line = lines_.extract(id);
  if (line.empty()) return;
  // Where transactions follow each other, no Tick finds the slot free.
  if (line.mapped().puts_off_ends) expirer_->EndWhatIsDue();
  for (const auto& [db, key] : line.mapped().keys) partition_->waits().Wake(db, key);
  partition_->waits().ServeReadyKeys();
  partition_->queue().Wake(awaited::Latch{id});
  // Requests for the whole partition that follow each other would always come first.
  if (line.mapped().wants_all) {
    for (const auto& [slot, turns] : std::exchange(line.mapped().turns, {})) {
      for (const auto& turn : turns) partition_->queue().Wake(awaited::LatchTurn{turn.waiter});
    }
  }
  partition_->queue().Run();
  for (auto& [slot, turns] : line.mapped().turns) GiveTurns(std::move(turns));
}

void Latches::GiveTurns(std::list<Obstacle::Turn> turns) {
  for (; !turns.empty(); turns.pop_front()) {
    const std::optional<TxnId> holder = InTheWay(turns.front());
    if (holder.has_value() && !IsStuck(*holder)) {
      std::list<Obstacle::Turn>& next = lines_[*holder].turns[turns.front().slot];
      return next.splice(next.begin(), turns);
    }
    partition_->queue().Wake(awaited::LatchTurn{turns.front().waiter});
    partition_->queue().Run();
  }
}

// ---- The table

void Latches::AddSlots(const data::Database& database, std::string_view name, Latch* latch) {
  latch->slots.push_back(KeySlot(name));
  if (latch->writes && IsInClockHistory(database, name)) {
    latch->slots.push_back(data::kHistoriesSlot);
  }
}

const Latches::Latch* Latches::Find(const TxnId& id) const {
  const auto it = latched_.find(id);
  return it == latched_.end() ? nullptr : &it->second;
}

void Latches::Add(const TxnId& id, Latch latch) {
  for (const uint16_t slot : latch.slots) by_slot_[slot].push_back(id);
  CHECK(latched_.emplace(id, std::move(latch)).second);
}

void Latches::Remove(const TxnId& id) {
  const auto latch = latched_.extract(id);
  if (latch.empty()) return;
  for (const uint16_t slot : latch.mapped().slots) {
    const auto it = by_slot_.find(slot);
    it->second.erase(std::ranges::find(it->second, id));
    if (it->second.empty()) by_slot_.erase(it);
  }
}

std::vector<TxnId> Latches::GivenUntil(int64_t ms) const {
  std::vector<TxnId> ids;
  for (const auto& [id, latch] : latched_) {
    if (latch.since_ms <= ms) ids.push_back(id);
  }
  return ids;
}

void Latches::Calm(int64_t ms) { calm_until_ms_ = ms == 0 ? 0 : host_->clock().MonotonicMs() + ms; }

void Latches::Clear() {
  latched_.clear();
  by_slot_.clear();
  lines_.clear();
  stuck_.clear();
  closed_until_ms_ = local_until_ms_ = 0;
}

}  // namespace holdfast::engine
