#include "engine/split/repartitions.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "engine/engine.h"

namespace holdfast::engine {
namespace {

// Between two looks while a change is under way, and else.
constexpr uint64_t kBusyLookMs = 20;
constexpr uint64_t kIdleLookMs = 1000;
constexpr int64_t kLeastRelicMs = 60'000;

bool HaveSameGroups(const Shape& a, const Shape& b) {
  return a.partitions == b.partitions && a.AllGroups() == b.AllGroups();
}

// The change that has this child; null: there is none (any more).
const data::Repartition* OriginOf(const Shape& shape, const data::Share& child) {
  for (const Shape::Change& change : shape.changes) {
    if (std::ranges::count(change.repartition.children, child) > 0) return &change.repartition;
  }
  return nullptr;
}

}  // namespace

Repartitions::Repartitions(Engine* engine, const StoredShape& stored)
    : engine_(engine),
      core_(&engine->core(0)),
      shape_(stored.known),
      wanted_(stored.known),
      timer_(&core_->loop()) {
  for (const Shape::Change& change : stored.effective.changes) {
    ChildStart& start = starts_[change.repartition.id()];
    start.has_switched = change.is_done;
    if (stored.handed_off.contains(change.repartition.parents.front().id)) {
      start.stage = ChildStart::Stage::kOver;
    }
  }
  for (uint32_t i = 0; i < engine->cores(); ++i) engine->core(i).MakeRoomForIds(shape_.next_id);
}

void Repartitions::Begin(storage::AppliedIndexes gone) {
  if (!gone.empty()) core_->log().RemoveObsolete(std::move(gone));
  raft::Restored nothing;
  nothing.membership = MembersOfUnstarted();
  const SlotMap::Row& row = engine_->map().Get(UINT32_MAX);
  tombstone_ = core_->MakeClosed(std::make_unique<Partition>(engine_->OptionsOf(row)),
                                 engine_->GroupConfigOf(row.id), std::move(nothing));
  for (uint32_t id = 0; id < shape_.next_id; ++id) {
    if (engine_->map().Find(id) == nullptr) core_->StandFor(id, tombstone_.partition.get());
  }
  for (const Shape::Change& change : shape_.changes) {
    for (const data::Share& child : change.repartition.children) {
      PartitionStanding& standing = *engine_->map().Get(child.id).standing;
      standing.awaits_start = !standing.has_copy() &&
                              starts_.at(change.repartition.id()).stage != ChildStart::Stage::kOver;
    }
  }
  if (!starts_.empty()) Wake();
}

Repartitions::~Repartitions() {
  ends_ = true;
  quick_.reset();
  copier_.reset();
}

void Repartitions::Follow(const Shape& shape) {
  if (shape.version <= wanted_.version) return;
  wanted_ = shape;
  Wake();
}

void Repartitions::Wake() {
  if (!is_woken_.exchange(true)) core_->PostFromAnyThread([this] { Look(); });
}

bool Repartitions::HasSwitched(uint32_t change) const {
  const auto it = starts_.find(change);
  return it != starts_.end() && it->second.has_switched;
}

void Repartitions::TellCommitStatuses(Shape::Change* change) const {
  const auto it = starts_.find(change->repartition.id());
  const bool has_seen = it != starts_.end() && it->second.has_switched &&
                        it->second.stage != ChildStart::Stage::kAwaited;
  if (!has_seen || !change->commit_statuses.empty()) return;
  for (const data::Share& parent : change->repartition.parents) {
    const txn::CommitBoard::Told told = engine_->board()->Tell(parent.id);
    change->commit_statuses.emplace_back(told.committed, told.terms.Encode());
  }
}

void Repartitions::HearCommitStatuses(const Shape::Change& change) {
  CommitStatuses commit_statuses;
  const Status status = AddCommitStatuses(change, &commit_statuses);
  if (!status.ok()) Fatal("the table of partitions is damaged: " + status.message());
  for (auto& [id, told] : commit_statuses) engine_->board()->Hear(id, std::move(told));
  core_->TellWaiting();
}

bool Repartitions::HaveChildrenStarted() const {
  const auto awaits = [this](const data::Share& child) {
    return engine_->map().Get(child.id).standing->awaits_start.load();
  };
  return std::ranges::none_of(shape_.changes, [&](const Shape::Change& change) {
    const ChildStart& start = starts_.at(change.repartition.id());
    return start.is_at_work() ||
           (start.has_switched && std::ranges::any_of(change.repartition.children, awaits));
  });
}

uint64_t Repartitions::PlannedBytes(uint32_t change) const {
  uint64_t bytes = 0;
  for (const auto& [id, start] : starts_) {
    if (id <= change && start.stage == ChildStart::Stage::kAwaited && !start.has_switched) {
      bytes += start.bytes;
    }
  }
  return bytes;
}

std::vector<Partition*> Repartitions::LockCoresOf(const std::vector<data::Share>& groups) {
  std::vector<uint32_t> cores;
  std::vector<Partition*> partitions;
  for (const data::Share& group : groups) {
    cores.push_back(engine_->map().Get(group.id).core);
    partitions.push_back(engine_->core(cores.back()).FindPartition(group.id));
  }
  std::ranges::sort(cores);
  cores.erase(std::unique(cores.begin(), cores.end()), cores.end());
  core_->LockCores(cores);
  return partitions;
}

void Repartitions::StopOthers() {
  std::vector<uint32_t> all(engine_->cores());
  std::iota(all.begin(), all.end(), 0);
  core_->LockCores(all);
}

void Repartitions::Run(std::unique_ptr<storage::IoThread>* thread, storage::IoThread::Task task) {
  if (*thread == nullptr) *thread = std::make_unique<storage::IoThread>("hf-heirs");
  CHECK_MSG((*thread)->TryPost(std::move(task)), "bounded by Shape::kMostChanges");
}

void Repartitions::Look() {
  is_woken_ = false;
  bool switches = false;
  bool is_busy = wanted_.version > shape_.version;
  for (const Shape::Change& change : shape_.changes) {
    ChildStart& start = starts_.at(change.repartition.id());
    if (!change.commit_statuses.empty() && !std::exchange(start.has_commit_statuses, true)) {
      HearCommitStatuses(change);
    }
    Advance(change.repartition, &start);
    if (!start.has_switched && MaySwitch(change.repartition, &start)) {
      switches = start.has_switched = true;
    }
    is_busy |= !start.has_switched || start.is_at_work();
  }
  if (switches) Publish({});
  counts_.open = shape_.changes.size();
  if (MayOpen()) Open();
  FreeRelics();
  if (is_busy || !starts_.empty() || !relics_.empty()) {
    timer_.Start(is_busy ? kBusyLookMs : kIdleLookMs, 0, [this] { Wake(); });
  }
}

// ---- New groups

bool Repartitions::MayOpen() const {
  // A restart needs the parents' stores until the children have their own.
  const auto holds_back = [this](const auto& start) {
    return start.second.is_at_work() && wanted_.FindChange(start.first) == nullptr;
  };
  return wanted_.version > shape_.version && !is_opening_ && !core_->draining() &&
         core_->clock().MonotonicMs() >= open_at_ms_ && std::ranges::none_of(starts_, holds_back);
}

uint32_t Repartitions::ChooseCore(const Shape& shape, const data::Share& share,
                                  const Rows& fresh) const {
  if (share.first == 0) return 0;
  const SlotMap& map = engine_->map();
  // By core: twentieths of its time, then partitions.
  constexpr uint32_t kTwentieth = 50'000;
  std::vector<std::pair<uint64_t, uint32_t>> taken(engine_->cores());
  const auto count = [&taken](const SlotMap::Row& row) {
    taken[row.core].first += row.standing->load.load();
    ++taken[row.core].second;
  };
  std::ranges::for_each(map.partitions(), count);
  for (const auto& [id, row] : fresh) count(row);
  for (auto& [load, partitions] : taken) load /= kTwentieth;
  const data::Repartition* const origin = OriginOf(shape, share);
  const SlotMap::Row* const old = origin == nullptr ? nullptr : map.Find(origin->parents[0].id);
  if (old != nullptr && old->slots.first == share.first) {
    if (origin->splits() || origin->merges()) return old->core;
    taken[old->core].first = UINT64_MAX;
  }
  return static_cast<uint32_t>(std::ranges::min_element(taken) - taken.begin());
}

void Repartitions::Open() {
  if (HaveSameGroups(wanted_, shape_)) {
    shape_ = wanted_;
    return Wake();
  }
  Rows fresh;
  for (const data::Share& share : wanted_.AllGroups()) {
    if (engine_->map().Find(share.id) != nullptr) continue;
    const SlotMap::Row row{share.id, share.slots(), ChooseCore(wanted_, share, fresh),
                           share.number};
    row.standing->NoteCopy(false);
    fresh.emplace(share.id, row);
  }
  is_opening_ = true;
  Run(&quick_, [this, shape = wanted_, fresh = std::move(fresh)] {
    auto stores = std::make_shared<std::map<uint32_t, std::unique_ptr<storage::Store>>>();
    Status status = engine_->directory_->SetShape(shape.Encode());
    for (auto it = fresh.begin(); it != fresh.end() && status.ok(); ++it) {
      auto store = OpenStore(&engine_->store_factory(it->second.core),
                             engine_->directory_->partition_path(it->first),
                             engine_->identity().node_id, it->first);
      status = store.status();
      if (status.ok()) (*stores)[it->first] = std::move(store).value();
    }
    core_->PostFromAnyThread([this, shape, fresh, stores, status] {
      if (status.ok()) return Adopt(shape, fresh, stores);
      LogWarning("new partitions can't be opened, which is tried again: {}", status.message());
      is_opening_ = false;
      open_at_ms_ = core_->clock().MonotonicMs() + static_cast<int64_t>(kIdleLookMs);
    });
  });
}

void Repartitions::Adopt(
    const Shape& shape, const Rows& fresh,
    std::shared_ptr<std::map<uint32_t, std::unique_ptr<storage::Store>>> stores) {
  StopOthers();
  for (uint32_t i = 0; i < engine_->cores(); ++i) engine_->core(i).MakeRoomForIds(shape.next_id);
  for (const auto& [id, row] : fresh) engine_->board()->Add(id);
  core_->ReleaseCoreLock();
  const auto load = [this, fresh, stores = std::move(stores)](Core& there) {
    for (const auto& [id, row] : fresh) {
      if (row.core != there.number()) continue;
      raft::Restored nothing;
      nothing.membership = MembersOfUnstarted();
      uint64_t records = 0;
      const Status status =
          engine_->LoadPartition(row, std::move(stores->at(id)), std::move(nothing), &records);
      if (!status.ok()) Fatal("a new store can't be read, ending: " + status.message());
      there.FindPartition(id)->HearDatabasesInMemory(engine_->DatabasesInMemory());
    }
    return true;
  };
  engine_->Gather<bool>(*core_, load, [this, shape, fresh](const std::vector<bool>&) {
    is_opening_ = false;
    shape_ = shape;
    std::erase_if(starts_, [this](auto& one) { return shape_.FindChange(one.first) == nullptr; });
    for (const Shape::Change& change : shape_.changes) {
      starts_[change.repartition.id()].has_switched |= change.is_done;
      const SlotMap::Row& old = engine_->map().Get(change.repartition.parents.front().id);
      for (const data::Share& child : change.repartition.children) {
        if (!fresh.contains(child.id)) continue;
        PartitionStanding& standing = *fresh.at(child.id).standing;
        standing.NoteFamily(old.standing->family());
        standing.needed_ms = old.standing->needed_ms.load();
        standing.awaits_start = old.standing->has_copy();
      }
    }
    Publish(fresh);
    Look();
  });
}

void Repartitions::Publish(const Rows& fresh) {
  const SlotMap& before = engine_->map();
  Shape shape = shape_;
  for (const auto& [id, start] : starts_) {
    if (!start.has_switched) continue;
    const data::Repartition repartition = shape.FindChange(id)->repartition;
    shape.Finish(id);
    if (!before.Serves(repartition.parents.front().id)) continue;
    ++(repartition.splits()   ? counts_.splits
       : repartition.merges() ? counts_.merges
                              : counts_.renewals);
  }
  const auto row_of = [&before, &fresh](const data::Share& share) {
    return fresh.contains(share.id) ? fresh.at(share.id) : before.Get(share.id);
  };
  SlotMap map = SlotMap::Of(shape, row_of, before);
  StopOthers();
  relics_.push_back({core_->clock().MonotonicMs(), engine_->SetMap(std::move(map))});
  for (uint32_t id = 0; id < shape.next_id; ++id) {
    const bool is_gone = engine_->map().Find(id) == nullptr;
    if (is_gone && core_->FindPartition(id) == nullptr) {
      core_->StandFor(id, tombstone_.partition.get());
    }
  }
  core_->ReleaseCoreLock();
  for (const SlotMap::Row& row : before.all()) {
    if (engine_->map().Find(row.id) != nullptr) continue;
    Core* const there = &engine_->core(row.core);
    core_->Post(row.core,
                [this, there, id = row.id] { CloseWhenIdle(*there, there->FindPartition(id)); });
  }
  const bool has_switched = before.epoch() != engine_->map().epoch();
  for (uint32_t i = 0; i < engine_->cores(); ++i) {
    core_->Post(i, [there = &engine_->core(i), has_switched] { there->TakeMap(has_switched); });
  }
}

// ---- Groups that are gone

void Repartitions::CloseWhenIdle(Core& there, Partition* partition) {
  std::optional<Core::Closed> closed = there.Close(partition);
  if (!closed.has_value()) {
    return there.RunAfter(kBusyLookMs,
                          [this, &there, partition] { CloseWhenIdle(there, partition); });
  }
  there.Post(0, [this, closed = std::move(*closed)]() mutable {
    relics_.push_back({core_->clock().MonotonicMs(), nullptr, std::move(closed)});
    Wake();
  });
}

void Repartitions::FreeRelics() {
  const int64_t keep_ms = std::max(kLeastRelicMs, 3 * core_->config().cluster_retry_timeout_ms);
  const int64_t until_ms = core_->clock().MonotonicMs() - keep_ms;
  for (; !relics_.empty() && relics_.front().since_ms <= until_ms; relics_.pop_front()) {
    Partition* const partition = relics_.front().group.partition.get();
    if (partition == nullptr) continue;
    StopOthers();
    CoreState* const there = partition->host()->core();
    // The log may have yet to tell its replica of a record.
    if (there->AwaitsLog(relics_.front().group.replica.get())) break;
    there->StandFor(partition->id(), there == core_ ? tombstone_.partition.get() : nullptr);
    engine_->board()->Remove(partition->id());
  }
  core_->ReleaseCoreLock();
}

}  // namespace holdfast::engine
