// What the persister does to a store between its jobs, so that it takes no more room than its keys.
//
//     RemovePast   what histories keep no longer
//     Sweep        records of flushed databases and deleted collections; dead values in files
//     Compact      LevelDB's tables, when the keys have shrunk
//     FreeBuffer   LevelDB's buffer, when nothing is written
//
// The first two have to keep pace with any load. So they go before the next job, with twice the
// work of the last one, and an idle store takes one step after the other.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "base/memory.h"
#include "engine/core.h"
#include "engine/store/persister.h"

namespace holdfast::engine {
namespace {

// Records that one step of collecting dead ones looks at.
constexpr size_t kCollectStep = 2000;
// Between two looks at what histories have that is too old.
constexpr int64_t kRemovePastMs = 1000;
// Bytes that one step of a compaction rewrites, roughly: a fraction of a second, for which the
// core's stores are not written.
constexpr uint64_t kCompactStep = uint64_t{32} << 20;
// The most that a compaction of LevelDB rewrites at once, but for rare ones: some files of one
// level and what they overlap with in the next. More than that waits for room
// (storage/fs/disk_room.h).
constexpr uint64_t kMaxCompactionBytes = uint64_t{256} << 20;

// Of value files that a step goes through, unless a job asks for more.
constexpr uint64_t kTidyStep = uint64_t{16} << 20;

// For the ShrinkGauge.
uint64_t LiveBytes(const Partition& partition) {
  return partition.keyspace().MemoryBytes() + partition.keyspace().ColdBytes();
}

// Whether the pass is complete. Ends the process when the store has failed.
bool TakeSteps(uint64_t steps, absl::FunctionRef<Result<bool>()> step) {
  for (uint64_t i = 0; i < steps; ++i) {
    const Result<bool> is_complete = step();
    if (!is_complete.ok()) {
      Fatal("LevelDB collection failed, ending: " + is_complete.status().message());
    }
    if (is_complete.value()) return true;
  }
  return false;
}

}  // namespace

// ---- What comes next

bool Persister::MayTidy(const Slot& slot) const {
  // The children of a sealed partition copy its store as it is.
  return !slot.writing && !slot.hold.has_value() && !slot.rebuild.has_value() &&
         !slot.partition->is_sealed() && core_->clock().MonotonicMs() >= slot.wanted_until_ms;
}

void Persister::KeepPace(Slot* slot, const data::PersistStats& job) {
  slot->gauge.Written(job.bytes_written, LiveBytes(*slot->partition));
  slot->effects_since_removal += job.effects;
  slot->has_garbage |= job.removed > 0;
  slot->is_untidy |= job.effects > 0;
  slot->bytes_since_tidy += job.bytes_written;
  slot->unswept = {job.records_written, job.bytes_written};
  if (!MayTidy(*slot)) return;
  if (RemovalIsDue(*slot)) {
    RemovePast(slot);
  } else if (SweepIsDue(*slot)) {
    Sweep(slot);
  }
}

void Persister::Tidy(Slot* slot) {
  if (slot->hold.has_value()) return ShowIfThere(slot);
  ContinueRebuild(slot);
  if (!MayTidy(*slot)) return;
  if (RemovalIsDue(*slot)) {
    RemovePast(slot);
  } else if (SweepIsDue(*slot)) {
    Sweep(slot);
  } else if (CompactIsDue(slot)) {
    Compact(slot);
  } else if (HasIdleBuffer(*slot)) {
    FreeBuffer(slot);
  }
}

void Persister::GoOn(Slot* slot) {
  if (slot->missed_write || WriteIsDue(*slot)) WriteAllowed(slot);
  CheckWaiters();
  Tidy(slot);
}

// ---- Sweeping

bool Persister::Slot::HasDeadRecords() const {
  return collector != nullptr || (collect_at.has_value() && *collect_at <= stored_index);
}

bool Persister::TidyIsDue(const Slot& slot) const {
  constexpr uint64_t kLeastGrowth = uint64_t{64} << 20;
  constexpr int64_t kQuietMs = 2000;
  // Under writes, values die by themselves that an early pass would move.
  constexpr int64_t kBusyMs = 30'000;
  // A pass takes at most about a fiftieth of the time.
  constexpr uint64_t kBytesEachMs = uint64_t{2} << 20;
  if (slot.is_tidying) return true;
  // The empty store of a child has to be free for BeginInheriting at any moment.
  if (!slot.is_untidy || slot.stored_index == 0) return false;
  if (slot.bytes_since_tidy >= std::max(kLeastGrowth, slot.store_bytes / 2)) return true;
  const int64_t now_ms = core_->clock().MonotonicMs();
  const bool is_quiet = slot.oldest_ms == 0 && now_ms - slot.written_ms >= kQuietMs;
  const int64_t pause_ms = is_quiet || core_->DiskIsFull() ? kQuietMs : kBusyMs;
  const auto large_ms = static_cast<int64_t>(slot.store_bytes / kBytesEachMs);
  return now_ms - slot.tidied_ms >= std::max(pause_ms, large_ms);
}

bool Persister::SweepIsDue(const Slot& slot) const {
  return !core_->draining() && (slot.HasDeadRecords() || slot.HasGarbage() || TidyIsDue(slot));
}

void Persister::Sweep(Slot* slot) {
  const Slot::Unswept job = std::exchange(slot->unswept, {});
  SweepOrder order{.steps = 1 + 2 * job.records / kCollectStep, .has_dead = slot->HasDeadRecords()};
  // What dies while a pass is under way may lie behind it, and asks for another one.
  if (order.has_dead && slot->collector == nullptr) slot->collect_at.reset();
  if (slot->garbage_collector == nullptr && std::exchange(slot->has_garbage, false)) {
    slot->garbage_collector = std::make_unique<data::GarbageCollector>();
  }
  if (TidyIsDue(*slot)) {
    order.tidy = {std::max(kTidyStep, 4 * job.bytes), core_->log().free_bytes()};
    if (!std::exchange(slot->is_tidying, true)) {
      slot->is_untidy = false;
      slot->bytes_since_tidy = 0;
    }
  }
  slot->is_untidy |= order.has_dead || slot->garbage_collector != nullptr;
  slot->writing = true;
  ++writing_;
  const bool posted = thread_.TryPost([this, slot, order] {
    core_->PostFromAnyThread([this, slot, done = SweepStore(slot, order)] { Swept(slot, done); });
  });
  CHECK_MSG(posted, "the persister's queue is bounded by its partitions");
}

Persister::SweepDone Persister::SweepStore(Slot* slot, const SweepOrder& order) {
  storage::Store* const store = slot->store.get();
  SweepDone done;
  const auto collect_dead = [&]() -> Result<bool> {
    if (slot->collector == nullptr) {
      // What is dead is what the store says is dead. The memory runs ahead of it: records of a
      // database whose flush is not stored yet are still needed.
      ASSIGN_OR_RETURN(const data::DatabaseMap live, data::ReadDatabases(store));
      const SlotRange slots = slot->partition->slots();
      slot->collector = std::make_unique<data::DeadRecordCollector>(slots.first, slots.last, live);
    }
    return slot->collector->Step(store, kCollectStep);
  };
  done.has_ended_dead = order.has_dead && TakeSteps(order.steps, collect_dead);
  if (data::GarbageCollector* const garbage = slot->garbage_collector.get()) {
    done.has_ended_garbage =
        TakeSteps(order.steps, [&] { return garbage->Step(store, kCollectStep); });
    done.garbage_bytes = garbage->TakeDeletedBytes();
  }
  if (order.tidy.has_value()) {
    const Result<storage::Store::Tidied> tidied = store->Tidy(*order.tidy);
    if (!tidied.ok()) Fatal("a store can't be tidied, ending: " + tidied.status().message());
    done.tidied = tidied.value();
    done.store_bytes = store->ApproximateBytes("", "");
  }
  return done;
}

void Persister::Swept(Slot* slot, const SweepDone& done) {
  using enum storage::Store::Tidied;
  slot->writing = false;
  --writing_;
  if (done.has_ended_dead) slot->collector = nullptr;
  if (done.has_ended_garbage) slot->garbage_collector = nullptr;
  slot->gauge.Collected(done.garbage_bytes);
  if (done.tidied.has_value()) {
    slot->store_bytes = done.store_bytes;
    slot->is_tidying = done.tidied == kInPart;
    slot->is_untidy |= done.tidied == kButForReaders || core_->DiskIsFull();
    slot->tidied_ms = core_->clock().MonotonicMs();
  }
  if (FoldIsDue(*slot) && !WriteIsDue(*slot) && !slot->missed_write) Fold(slot);
  GoOn(slot);
}

void Persister::CollectDead(Partition* partition) {
  for (auto& slot : slots_) {
    if (slot->partition == partition) slot->collect_at = partition->memory_end();
  }
}

// ---- The past of histories

bool Persister::RemovalIsDue(const Slot& slot) const {
  return slot.partition->keyspace().map().next != slot.no_past_below &&
         core_->clock().MonotonicMs() >= slot.past_at_ms && !core_->draining();
}

void Persister::RemovePast(Slot* slot) {
  if (slot->past_remover == nullptr) {
    slot->past_remover = std::make_unique<data::PastRemover>(slot->partition->slots());
  }
  slot->writing = true;
  ++writing_;
  // It has to keep pace with the writes: it may remove twice the records that they have added.
  const uint64_t steps = 1 + 2 * std::exchange(slot->effects_since_removal, 0) / kCollectStep;
  const bool posted = thread_.TryPost([this, slot, steps, has_room = !core_->DiskIsFull()] {
    const bool finished = TakeSteps(
        steps, [&] { return slot->past_remover->Step(slot->store.get(), kCollectStep, has_room); });
    const bool measures = finished || steps > 1;
    Result<std::vector<data::PastFigures>> figures = std::vector<data::PastFigures>();
    if (measures) figures = slot->past_remover->Measure(slot->store.get(), core_->clock().WallMs());
    if (!figures.ok()) Fatal("LevelDB read failed, ending: " + figures.status().message());
    core_->PostFromAnyThread(
        [this, slot, finished, measures, figures = std::move(figures).value()]() mutable {
          slot->writing = false;
          --writing_;
          if (finished) {
            slot->past_at_ms = core_->clock().MonotonicMs() + kRemovePastMs;
            slot->no_past_below = slot->past_remover->clean_below();
          }
          if (measures) slot->partition->histories().TakeFigures(std::move(figures));
          if (slot->unswept.records > 0 && MayTidy(*slot) && SweepIsDue(*slot)) Sweep(slot);
          GoOn(slot);
        });
  });
  CHECK_MSG(posted, "the persister's queue is bounded by its partitions");
}

// ---- LevelDB's files

uint64_t Persister::Slot::BufferedBytes() const {
  return std::min<uint64_t>(written_bytes, storage::LevelStoreOptions().write_buffer_bytes);
}

uint64_t Persister::CompactionBytes() const {
  uint64_t largest = 0;
  for (const auto& slot : slots_) {
    largest = std::max(largest, slot->store_bytes + slot->BufferedBytes());
  }
  return std::min(largest, kMaxCompactionBytes);
}

// A piece needs room for its new files before the old ones go: for what LevelDB has in its buffer,
// and for what is left of the store's keys. It may come from the reserve, since this is what gives
// the room of deleted keys back on a full disk (P43).
uint64_t Persister::RoomForPiece(const Slot& slot) {
  const uint64_t most = std::min(kCompactStep, slot.store_bytes);
  const data::Keyspace& keyspace = slot.partition->keyspace();
  const uint64_t left = keyspace.has_cold() ? most : std::min(most, keyspace.MemoryBytes());
  return left + slot.BufferedBytes();
}

bool Persister::CompactIsDue(Slot* slot) {
  if (compacting_ || core_->draining()) return false;
  if (core_->log().free_bytes() < RoomForPiece(*slot)) return false;
  if (slot->compactor != nullptr) return true;
  const Partition& partition = *slot->partition;
  const uint64_t live = LiveBytes(partition);
  if (!slot->shrunk.has_value()) {
    const bool helps = core_->DiskIsFull() && slot->gauge.DueOnFullDisk(live);
    const bool has_lost_cold =
        partition.keyspace().has_cold() && slot->gauge.DueByCollected(slot->store_bytes);
    if (!slot->gauge.Due(live) && !helps && !has_lost_cold) return false;
    slot->shrunk = Slot::Shrunk{partition.memory_end(), live};
  }
  // The memory runs ahead of the store: what made it due has to be stored first, and the records of
  // flushed databases have to be collected.
  if (slot->stored_index < slot->shrunk->index) return false;
  if (slot->collect_at.has_value() || slot->HasDeadRecords() || slot->HasGarbage()) return false;
  slot->gauge.PassBegins(std::max(slot->shrunk->live_bytes, live));
  slot->shrunk.reset();
  slot->compactor =
      std::make_unique<data::StoreCompactor>(partition.slots().first, partition.slots().last);
  return true;
}

void Persister::Compact(Slot* slot) {
  slot->writing = compacting_ = true;
  ++writing_;
  const bool posted = thread_.TryPost([this, slot] {
    Result<bool> step = slot->compactor->Step(slot->store.get(), kCompactStep);
    if (!step.ok()) Fatal("LevelDB compaction failed, ending: " + step.status().message());
    core_->PostFromAnyThread([this, slot, finished = step.value()] { Compacted(slot, finished); });
  });
  CHECK_MSG(posted, "the persister's queue is bounded by its partitions");
}

void Persister::Compacted(Slot* slot, bool finished) {
  slot->writing = compacting_ = false;
  --writing_;
  if (finished) {
    slot->compactor = nullptr;
    slot->is_untidy = true;  // the manifest names all the tables that have gone
  }
  // What has become due meanwhile goes first; the next piece comes with a later tick.
  if (HasMuch(*slot)) WriteAllowed(slot);
  ContinueRebuild(slot);
  CheckWaiters();
}

bool Persister::HasIdleBuffer(const Slot& slot) const {
  constexpr uint64_t kWorthBytes = uint64_t{2} << 20;
  constexpr int64_t kIdleMs = 2000;
  return slot.written_bytes >= kWorthBytes && slot.oldest_ms == 0 && !compacting_ &&
         core_->clock().MonotonicMs() - slot.written_ms >= kIdleMs && !core_->draining() &&
         !core_->DiskIsFull();
}

void Persister::FreeBuffer(Slot* slot) {
  slot->writing = compacting_ = true;
  ++writing_;
  const bool posted = thread_.TryPost([this, slot] {
    slot->store->WriteBufferOut();
    PurgeAllocator();
    core_->PostFromAnyThread([this, slot, store_bytes = slot->store->ApproximateBytes("", "")] {
      slot->written_bytes = 0;
      slot->store_bytes = store_bytes;
      Compacted(slot, /*finished=*/false);
    });
  });
  CHECK_MSG(posted, "the persister's queue is bounded by its partitions");
}

}  // namespace holdfast::engine
