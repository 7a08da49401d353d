#include "engine/store/persister.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "base/memory.h"
#include "data/store/value_pieces.h"
#include "engine/core.h"
#include "engine/engine.h"

namespace holdfast::engine {
namespace {

// What one entry counts at most of persist-queue-limit: others still have room beside a value that
// is larger than all of it.
uint64_t MostLoad(uint64_t limit) { return limit / 4 * 3; }

// The last entry that all other members have. Only a leader knows of any that they lack.
uint64_t LastAtAllMembers(const raft::Group& group) {
  const raft::Membership& members = group.membership();
  uint64_t last = UINT64_MAX;
  for (const auto* nodes : {&members.voters, &members.outgoing, &members.learners}) {
    for (const raft::NodeId node : *nodes) {
      const std::optional<raft::PeerStatus> status = group.StatusOf(node);
      if (status.has_value()) last = std::min(last, status->match);
    }
  }
  return last;
}

}  // namespace

Persister::Persister(Core* core)
    : core_(core),
      thread_("hf-persist-" + std::to_string(core->number())),
      reader_("hf-read-" + std::to_string(core->number()), kMaxReads) {
  removed_->writing = true;
}

Persister::~Persister() { Stop(); }

void Persister::Stop() {
  thread_.Stop();
  reader_.Stop();
}

void Persister::AddPartition(Partition* partition, std::unique_ptr<storage::Store> store,
                             uint64_t applied_index, bool collect_dead) {
  auto slot = std::make_unique<Slot>();
  slot->partition = partition;
  slot->store = std::move(store);
  slot->stored_index = applied_index;
  slot->pending.applied_index = applied_index;
  if (collect_dead) slot->collect_at = 0;
  slot->has_garbage = partition->keyspace().found_garbage();
  slot->store_bytes = slot->store->ApproximateBytes("", "");
  slot->gauge.Opened(slot->store_bytes);
  slots_.push_back(std::move(slot));
}

void Persister::Add(Partition* partition, data::PersistJob job) {
  Slot* slot = Find(partition);
  if (slot->oldest_ms == 0) slot->oldest_ms = core_->clock().MonotonicMs();
  pending_bytes_ += job.bytes;
  const uint64_t most = MostLoad(QueueLimit());
  for (const auto& payload : job.payloads) job.load += std::min<uint64_t>(payload->size(), most);
  pending_load_ += job.load;
  data::AppendJob(&slot->pending, std::move(job));
  if (HasMuch(*slot)) WriteAllowed(slot);
  WriteForChangedValues();
  if (FoldIsDue(*slot)) Fold(slot);
  if (withheld_load_ > 0) UpdatePace();
}

// Of many partitions none may have much by itself, and the core stops reading at the limit.
bool Persister::HasMuch(const Slot& slot) const {
  if (slot.pending.bytes >= core_->config().flush_max_bytes) return true;
  return pending_bytes_ > QueueLimit() / 2 && MakesMostRoom(slot);
}

// The thread writes one job at a time anyway. Jobs that are cut only when their turn has come are
// several times as large, and so are their tables.
bool Persister::MakesMostRoom(const Slot& slot) const {
  // What a standby's store may take doesn't follow from what is pending.
  if (StaysBehind(slot)) return true;
  const auto has_more = [&](const auto& other) {
    const bool is_free = !other->writing && !other->hold.has_value() && !StaysBehind(*other);
    return is_free && other->pending.bytes > slot.pending.bytes;
  };
  return jobs_under_way_ == 0 && std::ranges::none_of(slots_, has_more);
}

bool Persister::TakesMore(Partition* partition) const {
  const Slot* slot = Find(partition);
  // It may be held until it has just the entries that are still to come.
  if (slot->hold.has_value()) return true;
  return !QueueIsFull() &&
         partition->replica()->group().committed_bytes_after(slot->pending.applied_index) <=
             core_->config().persist_queue_limit_bytes;
}

bool Persister::WriteIsDue(const Slot& slot) const {
  if (HasMuch(slot)) return true;
  // Also when there are only entries without effects: the log's files stay until then.
  return slot.oldest_ms != 0 &&
         core_->clock().MonotonicMs() - slot.oldest_ms >= core_->config().flush_interval_ms;
}

void Persister::UpdatePace() {
  const int64_t now_ms = core_->clock().MonotonicMs();
  withheld_load_ = pace_.Withheld(now_ms, QueueLimit());
  if (withheld_load_ > 0 && saturated()) core_->WakeAt(now_ms + 1);
}

void Persister::Pump(bool force) {
  UpdatePace();
  for (auto& slot : slots_) {
    if (force || WriteIsDue(*slot)) WriteAllowed(slot.get());
    Tidy(slot.get());
  }
}

void Persister::StayBehind(std::optional<int64_t> until_ms) {
  until_ms_ = until_ms;
  if (!until_ms.has_value()) return;
  for (auto& slot : slots_) slot->delay.Mark(slot->pending, core_->clock().MonotonicMs());
}

bool Persister::StaysBehind(const Slot& slot) const {
  return until_ms_.has_value() && !slot.partition->is_meta() && !slot.hold.has_value() &&
         !QueueIsFull() && !core_->DiskIsFull();
}

void Persister::WriteAllowed(Slot* slot) {
  if (slot->writing || !StaysBehind(*slot)) return Write(slot);
  const bool needs_room = pending_bytes_ > QueueLimit() / 2;
  std::optional<data::PersistJob> job =
      slot->delay.Take(&slot->pending, slot->stored_index, until_ms_.value_or(0), needs_room);
  if (!job.has_value()) return;
  slot->oldest_ms = core_->clock().MonotonicMs();
  WriteJob(slot, std::move(*job));
}

void Persister::Write(Slot* slot) {
  if (slot->writing) {
    slot->missed_write = true;
    return;
  }
  slot->missed_write = false;
  if (slot->pending.applied_index == slot->stored_index) {
    slot->oldest_ms = 0;
    return;
  }
  if (slot->hold.has_value()) return ShowIfThere(slot);
  data::PersistJob job = std::exchange(slot->pending, {});
  slot->oldest_ms = 0;
  slot->pending.applied_index = job.applied_index;
  slot->pending.applied_term = job.applied_term;
  WriteJob(slot, std::move(job));
}

void Persister::WriteJob(Slot* slot, data::PersistJob due) {
  CHECK_MSG(!slot->hold.has_value() || due.applied_index == slot->hold->at.index,
            "a held store is written up to another entry than its holder has named");
  auto job = std::make_shared<data::PersistJob>(std::move(due));
  job->piece_bytes = data::kPieceBytes;
  job->may_use_format_6 = core_->AllRead(kProtocolWithFormat6);
  SizeBatches(*slot, job.get());
  slot->changed_bytes = slot->partition->values().TakeChangedBytes();
  slot->writing = true;
  ++writing_;
  if (jobs_under_way_++ == 0 && job->load >= QueueLimit() / 4) {
    pace_.JobBegins(core_->clock().MonotonicMs(), pending_load_);
    UpdatePace();
  }
  const bool posted = thread_.TryPost([this, slot, job, purge_above = core_->budget().purge_above] {
    data::PersistStats stats;
    const Status status = data::PersistEntries(slot->store.get(), *job, true, &stats);
    // The log still has everything: end, and replay it into a newly opened store (docs/pitfalls.md
    // P52, P53).
    if (!status.ok()) Fatal("LevelDB write failed, ending: " + status.message());
    job->payloads.clear();
    job->folded = {};
    if (purge_above != 0 && ResidentBytes() > purge_above) PurgeAllocator();
    core_->PostFromAnyThread([this, slot, job, store_bytes = slot->store->ApproximateBytes("", ""),
                              stats] { Written(slot, *job, store_bytes, stats); });
  });
  CHECK_MSG(posted, "the persister's queue is bounded by its partitions");
}

// Under a light load the write buffer gathers several jobs in one table, which means fewer tables.
void Persister::SizeBatches(const Slot& slot, data::PersistJob* job) const {
  // So does a large job that changes few keys.
  constexpr uint64_t kSmallTableBytes = uint64_t{8} << 20;
  const MemoryBudget& budget = core_->budget();
  uint64_t least_bytes = core_->config().flush_table_bytes;
  // What fills half of one of the two write buffers would soon be in a table anyway.
  if (budget.write_buffers != 0) least_bytes = std::min(least_bytes, budget.write_buffers / 4);
  // On a full disk tables wait, while LevelDB's log may use the reserve (storage/fs/disk_room.h).
  // The store has to go on then, so that the log's files can be removed.
  const bool makes_tables =
      job->bytes >= least_bytes && slot.store->TakesTables() && !core_->DiskIsFull();
  job->batch_bytes = budget.batch;
  job->table_bytes = makes_tables ? std::min(least_bytes, kSmallTableBytes) : 0;
}

uint64_t Persister::FoldLimit() const {
  const auto has_keys = [](const auto& slot) { return !slot->partition->is_meta(); };
  const auto partitions = static_cast<uint64_t>(std::ranges::count_if(slots_, has_keys));
  return core_->budget().folded / std::max<uint64_t>(partitions, 1);
}

// A held store and a standby's have to stop at entries that aren't known yet.
bool Persister::FoldIsDue(const Slot& slot) const {
  constexpr uint64_t kFoldsInJob = 64;
  const data::PersistJob& pending = slot.pending;
  const uint64_t unfolded_bytes = pending.bytes - pending.folded.payload_bytes;
  if (slot.writing || unfolded_bytes < core_->config().flush_max_bytes / kFoldsInJob) return false;
  if (slot.hold.has_value() || until_ms_.has_value() || slot.partition->is_meta()) return false;
  return pending.folded.batch_bytes < FoldLimit();
}

void Persister::Fold(Slot* slot) {
  const data::AppliedState end{slot->pending.applied_index, slot->pending.applied_term};
  auto job = std::make_shared<data::PersistJob>(data::TakeUpTo(&slot->pending, end));
  job->batch_bytes = FoldLimit();
  slot->missed_write = false;
  slot->writing = true;
  ++writing_;
  const bool posted = thread_.TryPost([this, slot, job] {
    const Status status = data::FoldEntries(slot->store.get(), job.get());
    if (!status.ok()) Fatal("LevelDB write failed, ending: " + status.message());
    core_->PostFromAnyThread([this, slot, job] { Folded(slot, std::move(*job)); });
  });
  CHECK_MSG(posted, "the persister's queue is bounded by its partitions");
}

void Persister::Folded(Slot* slot, data::PersistJob job) {
  slot->writing = false;
  --writing_;
  data::AppendJob(&job, std::move(slot->pending));
  slot->pending = std::move(job);
  // Only memory forgets them. A snapshot has to wait for the store then (Snapshots::Send). What a
  // member lacks stays until it is written, or any moment of lag would cost a snapshot.
  replica::Replica* const replica = slot->partition->replica();
  const uint64_t unneeded =
      std::min(slot->pending.folded.last_index, LastAtAllMembers(replica->group()));
  if (unneeded > slot->stored_index) replica->Compact(unneeded);
  GoOn(slot);
  if (slot->partition->is_sealed()) core_->RepartitionGoesOn();
}

void Persister::Written(Slot* slot, const data::PersistJob& job, uint64_t store_bytes,
                        const data::PersistStats& stats) {
  const uint64_t index = job.applied_index;
  slot->writing = false;
  --writing_;
  --jobs_under_way_;
  pace_.JobEnds(core_->clock().MonotonicMs());
  UpdatePace();
  slot->stored_index = index;
  slot->changed_bytes = 0;
  slot->store_bytes = store_bytes;
  slot->written_bytes += stats.bytes_written;
  slot->written_ms = core_->clock().MonotonicMs();
  CHECK(pending_bytes_ >= job.bytes && pending_load_ >= job.load);
  pending_bytes_ -= job.bytes;
  pending_load_ -= job.load;
  stats_.jobs += stats.jobs;
  stats_.effects += stats.effects;
  stats_.records_written += stats.records_written;
  stats_.records_deleted += stats.records_deleted;
  stats_.records_skipped += stats.records_skipped;
  stats_.base_reads += stats.base_reads;
  slot->partition->values().Stored(stats.max_revision);
  if (auto changes = slot->partition->histories().recent().Stored(index); !changes.empty()) {
    FreeLater(std::make_shared<data::RecentChanges::Chunks>(std::move(changes)));
  }
  stats_.bytes_written += stats.bytes_written;
  // The store is synced up to here: memory, log and old segments may forget it.
  slot->partition->replica()->Compact(index);
  const Engine& engine = core_->engine();
  const std::string members(job.membership == nullptr ? std::string_view() : *job.membership);
  if (engine.damage().NoteStored(engine.StorePath(slot->partition->id()),
                                 {index, job.applied_term, members})) {
    core_->log().RemoveObsolete({{slot->partition->id(), index}});
  }
  CheckWaiters();
  KeepPace(slot, stats);
  if (slot->pending.bytes >= core_->config().flush_max_bytes || !waiters_.empty()) {
    WriteAllowed(slot);
  }
  Tidy(slot);
  // After Tidy, or a short queue would leave it no turn.
  for (const auto& next : slots_) {
    if (HasMuch(*next)) WriteAllowed(next.get());
  }
  if (slot->partition->is_sealed()) core_->RepartitionGoesOn();
  if (stats.effects > 0) DropValues();
  TellCaughtUp();
}

namespace {

Rebuilt ReadForRebuild(const Partition& partition, storage::Store* store,
                       const RebuildRequest& request) {
  Rebuilt rebuilt;
  Status status;
  if (request.whole) {
    rebuilt.keyspace = partition.NewKeyspace();
    status = data::LoadKeyspace(store, rebuilt.keyspace.get(), nullptr);
  } else {
    status = data::ReadRecords(store, request.keys, partition.keyspace().collection_options(),
                               &rebuilt.records, request.lists);
  }
  if (!status.ok()) Fatal("LevelDB read failed, ending: " + status.message());
  return rebuilt;
}

}  // namespace

void Persister::Rebuild(Partition* partition, RebuildRequest request) {
  Slot* slot = Find(partition);
  CHECK(!slot->rebuild.has_value());
  slot->rebuild = std::move(request);
  // A hold that has all its entries ends soon, and Tidy then continues.
  const bool is_shown_soon = slot->hold.has_value() && slot->hold->show != nullptr &&
                             slot->pending.applied_index >= slot->hold->at.index;
  if (is_shown_soon) return ShowIfThere(slot);
  // No further entry comes before the partition has what it asks for.
  DropHold(slot);
  ContinueRebuild(slot);
}

void Persister::ContinueRebuild(Slot* slot) {
  if (!slot->rebuild.has_value() || slot->writing) return;
  if (slot->pending.applied_index != slot->stored_index) {
    Write(slot);
    return;
  }
  slot->writing = true;
  ++writing_;
  const bool posted = thread_.TryPost([this, slot, request = std::move(*slot->rebuild)] {
    auto rebuilt =
        std::make_shared<Rebuilt>(ReadForRebuild(*slot->partition, slot->store.get(), request));
    core_->PostFromAnyThread([this, slot, rebuilt = std::move(rebuilt)]() mutable {
      slot->writing = false;
      --writing_;
      slot->partition->TakeRebuilt(rebuilt.get());
      FreeLater(std::move(rebuilt));
      CheckWaiters();
    });
  });
  CHECK_MSG(posted, "the persister's queue is bounded by its partitions");
  slot->rebuild.reset();
}

Persister::Slot* Persister::Find(const Partition* partition) const {
  for (const auto& slot : slots_) {
    if (slot->partition == partition) return slot.get();
  }
  return removed_.get();
}

void Persister::Flush(absl::AnyInvocable<void()> done) {
  Waiter waiter;
  for (const auto& slot : slots_) {
    if (core_->draining() && StaysBehind(*slot)) continue;
    waiter.indexes[slot.get()] = slot->pending.applied_index;
  }
  waiter.done = std::move(done);
  waiters_.push_back(std::move(waiter));
  Pump(true);
  CheckWaiters();
}

void Persister::FlushUpTo(const Partition* partition, uint64_t index,
                          absl::AnyInvocable<void()> done) {
  Slot* const slot = Find(partition);
  CHECK(slot->stored_index < index && index <= slot->pending.applied_index);
  waiters_.push_back({{{slot, index}}, std::move(done)});
  Write(slot);
}

void Persister::CheckWaiters() {
  for (size_t i = 0; i < waiters_.size();) {
    bool reached = true;
    for (const auto& [slot, index] : waiters_[i].indexes) {
      if (slot->stored_index < index) {
        reached = false;
        Write(slot);
      }
    }
    if (!reached) {
      ++i;
      continue;
    }
    absl::AnyInvocable<void()> done = std::move(waiters_[i].done);
    waiters_.erase(waiters_.begin() + static_cast<ptrdiff_t>(i));
    done();
  }
}

void Persister::FreeLater(std::shared_ptr<void> garbage, size_t keys) {
  keys_to_free_.fetch_add(keys, std::memory_order_relaxed);
  {
    const std::lock_guard lock(garbage_mutex_);
    garbage_.emplace_back(std::move(garbage), keys);
    if (garbage_.size() > 1) return;  // the task is posted
  }
  // When the thread has ended, it is freed here.
  if (!thread_.TryPost([this] { FreeGarbage(); })) FreeGarbage();
}

void Persister::FreeGarbage() {
  std::vector<std::pair<std::shared_ptr<void>, size_t>> garbage;
  {
    const std::lock_guard lock(garbage_mutex_);
    garbage.swap(garbage_);
  }
  for (auto& [what, keys] : garbage) {
    what.reset();
    keys_freed_.fetch_add(keys, std::memory_order_relaxed);
    keys_to_free_.fetch_sub(keys, std::memory_order_relaxed);
  }
}

}  // namespace holdfast::engine
