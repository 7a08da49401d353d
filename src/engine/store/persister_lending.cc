// What others than the persister get of its stores: readers, backups, snapshots and children.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "engine/store/persister.h"

namespace holdfast::engine {
namespace {

// How long a store counts as wanted by a snapshot, which asks for it ten times as often.
constexpr int64_t kWantedMs = 100;

}  // namespace

std::shared_ptr<storage::Store> Persister::HoldStore(const Partition* partition) {
  const Slot* slot = Find(partition);
  if (!slot->has_store() || core_->clock().MonotonicMs() < slot->wanted_until_ms) return nullptr;
  if (slot->partition->replica()->group().is_damaged()) return nullptr;
  ++*slot->holders;
  return {slot->store.get(),
          [store = slot->store, holders = slot->holders](storage::Store*) mutable {
            store.reset();
            --*holders;
          }};
}

bool Persister::HoldStores(uint64_t holder, const Partition* only) {
  const auto is_meant = [this, only](const Slot& slot) {
    return only == nullptr ? core_->engine().map().Serves(slot.partition->id())
                           : slot.partition == only;
  };
  for (const auto& slot : slots_) {
    // A rebuild waits for a write, and its partition answers nobody until then.
    const bool is_taken = slot->hold.has_value() || slot->rebuild.has_value();
    if (is_meant(*slot) && (!slot->has_store() || slot->partition->is_sealed() || is_taken)) {
      return false;
    }
  }
  for (auto& slot : slots_) {
    if (is_meant(*slot)) slot->hold.emplace(Slot::Hold{holder, {}, nullptr});
  }
  return true;
}

void Persister::ShowAt(const Partition* partition, uint64_t holder, const data::AppliedState& at,
                       Show show) {
  Slot* slot = Find(partition);
  CHECK(at.index > 0);
  // The partition may have stopped leading since, and read its store.
  if (!slot->hold.has_value() || slot->hold->holder != holder) return ShowNothing(std::move(show));
  slot->hold->at = at;
  slot->hold->show = std::move(show);
  ShowIfThere(slot);
}

void Persister::EndHold(uint64_t holder) {
  for (auto& slot : slots_) {
    if (slot->hold.has_value() && slot->hold->holder == holder) slot->hold.reset();
  }
  Pump(/*force=*/false);
  CheckWaiters();  // SAVE, for one
}

void Persister::ShowNothing(Show show) {
  CHECK(thread_.TryPost([show = std::move(show)]() mutable { show(nullptr); }));
}

// Writes what the store lacks to be shown, or shows it; else waits for further entries.
void Persister::ShowIfThere(Slot* slot) {
  const data::AppliedState at = slot->hold->at;
  if (slot->writing || slot->hold->show == nullptr || slot->pending.applied_index < at.index)
    return;
  // Another leader may have put another entry there.
  const uint64_t passed = std::max(slot->stored_index, slot->pending.folded.last_index);
  const bool is_it = passed <= at.index && slot->partition->replica()->TermAt(at.index) == at.term;
  if (is_it && slot->stored_index < at.index) {
    return WriteJob(slot, data::TakeUpTo(&slot->pending, at));
  }
  std::shared_ptr<storage::Store> store = is_it ? HoldStore(slot->partition) : nullptr;
  CHECK_MSG(store == nullptr || slot->stored_index == at.index,
            "a store is shown at another entry");
  Show show = std::exchange(slot->hold->show, nullptr);
  slot->writing = true;
  ++writing_;
  const bool posted =
      thread_.TryPost([this, slot, at, store = std::move(store), show = std::move(show)]() mutable {
        show(std::move(store));
        core_->PostFromAnyThread([this, slot, at] {
          slot->writing = false;
          --writing_;
          // Unless the store is held anew, to be shown there once more.
          const bool is_over = slot->hold.has_value() && slot->hold->at == at && !slot->hold->show;
          if (is_over) slot->hold.reset();
          CheckWaiters();
          Tidy(slot);
        });
      });
  CHECK_MSG(posted, "the persister's queue is bounded by its partitions");
}

bool Persister::AskToLend(const Partition* partition) {
  Slot* slot = Find(partition);
  slot->wanted_until_ms = core_->clock().MonotonicMs() + kWantedMs;
  // The entries that a hold waits for won't come to this store.
  DropHold(slot);
  return !slot->writing && !slot->rebuild.has_value() && slot->reading == 0 && *slot->holders == 0;
}

std::shared_ptr<storage::Store> Persister::Lend(const Partition* partition) {
  CHECK(AskToLend(partition));
  Slot* slot = Find(partition);
  slot->writing = true;
  ++writing_;
  slot->collector = nullptr;
  slot->garbage_collector = nullptr;
  slot->compactor = nullptr;
  slot->past_remover = nullptr;
  slot->no_past_below = 0;
  return std::move(slot->store);
}

void Persister::Return(Partition* partition, std::shared_ptr<storage::Store> store, uint64_t index,
                       uint64_t term, uint64_t bytes) {
  Slot* slot = Find(partition);
  CHECK(slot->writing && slot->store == nullptr && !slot->rebuild.has_value());
  CHECK(index >= slot->pending.applied_index && pending_bytes_ >= slot->pending.bytes);
  pending_bytes_ -= slot->pending.bytes;
  pending_load_ -= slot->pending.load;
  slot->pending = data::PersistJob();
  slot->oldest_ms = 0;
  slot->pending.applied_index = slot->stored_index = index;
  slot->pending.applied_term = term;
  slot->store = std::move(store);
  slot->store_bytes = bytes;
  slot->written_bytes = 0;
  slot->collect_at.reset();
  if (partition->keyspace().found_dead_records()) slot->collect_at = 0;
  slot->has_garbage = partition->keyspace().found_garbage();
  slot->is_tidying = false;
  slot->shrunk.reset();
  slot->gauge = ShrinkGauge();
  slot->gauge.Opened(bytes);
  slot->writing = false;
  --writing_;
  CheckWaiters();
}

void Persister::DropHold(Slot* slot) {
  if (slot->hold.has_value() && slot->hold->show) ShowNothing(std::move(slot->hold->show));
  slot->hold.reset();
}

// ---- Repartitions

bool Persister::IsAtRest(const Partition* partition) const {
  constexpr uint64_t kFewBytes = uint64_t{256} << 10;
  const Slot* const slot = Find(partition);
  return !slot->writing && !slot->hold.has_value() && slot->pending.bytes <= kFewBytes;
}

std::shared_ptr<storage::Store> Persister::HoldSealedStore(const Partition* partition) {
  Slot* const slot = Find(partition);
  DropHold(slot);
  Write(slot);
  return slot->writing ? nullptr : HoldStore(partition);
}

std::shared_ptr<storage::Store> Persister::BeginInheriting(
    const Partition* partition, std::shared_ptr<storage::Store> parents) {
  Slot* const slot = Find(partition);
  CHECK(!slot->writing && slot->pending.applied_index == 0);
  DropHold(slot);
  slot->writing = slot->inherits = true;
  ++writing_;
  slot->pending.applied_index = data::kInheritedIndex;
  slot->pending.applied_term = data::kInheritedTerm;
  return std::exchange(slot->store, std::move(parents));
}

void Persister::EndInheriting(const Partition* partition, std::shared_ptr<storage::Store> store) {
  Slot* const slot = Find(partition);
  slot->writing = slot->inherits = false;
  --writing_;
  slot->store = std::move(store);
  slot->stored_index = data::kInheritedIndex;
  slot->store_bytes = slot->store->ApproximateBytes("", "");
  slot->gauge.Opened(slot->store_bytes);
  slot->has_garbage = true;  // what the parents hadn't collected
  for (Reading& piece : std::exchange(slot->put_off, {})) reads_.push_back(std::move(piece));
  PumpReads();
  WriteAllowed(slot);
  Tidy(slot);
  CheckWaiters();
}

std::shared_ptr<storage::Store> Persister::Remove(const Partition* partition) {
  CHECK(AskToLend(partition));
  Slot* const slot = Find(partition);
  pending_bytes_ -= slot->pending.bytes;
  pending_load_ -= slot->pending.load;
  std::shared_ptr<storage::Store> store = std::move(slot->store);
  for (Waiter& waiter : waiters_) waiter.indexes.erase(slot);
  std::erase_if(slots_, [slot](const auto& one) { return one.get() == slot; });
  CheckWaiters();
  return store;
}

}  // namespace holdfast::engine
