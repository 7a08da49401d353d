#include "partition/index_upkeep.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "config/redact.h"
#include "data/index/indexes.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

constexpr int64_t kMostForRecentKeysNs = 10'000'000;
constexpr int64_t kBacklogSliceNs = 250'000;
// The most keys that a search indexes or expires by itself. For more it waits in the queue.
constexpr uint64_t kFewKeys = 500;
// The time that a search may spend on these. It is needed since a few long texts can take longer.
constexpr int64_t kMostForFewKeysMs = 10;
// The time that may pass between a search's admission and its run.
constexpr int64_t kAdmittedMs = 10;
// How long new searches leave an index to a waiting request. That is tried again sooner.
constexpr int64_t kReservedMs = 5;
// What expired keys cost a search. The heaps have all keys of the database, so it also meets keys
// that its index doesn't cover.
constexpr uint64_t kCostOfSkipping = 1;
constexpr uint64_t kCostOfDeleting = 40;
constexpr uint64_t kMostCost = kFewKeys * kCostOfDeleting;

// Indexes pending keys for up to 10 ms, and returns whether all are done. If not, requests leave
// the index alone for 10 ms, so that other clients get the core.
bool CatchUpBriefly(data::Index& index, const Clock& clock) {
  CHECK_MSG(!index.is_pinned(), "catching up would make running searches fail");
  const int64_t began_ms = clock.MonotonicMs();
  if (began_ms < index.reserved_until_ms) return false;
  while (index.CatchUp()) {
    if (clock.MonotonicMs() - began_ms > kMostForFewKeysMs) break;
  }
  if (index.backlog() > 0) index.reserved_until_ms = clock.MonotonicMs() + kMostForFewKeysMs;
  return index.backlog() == 0;
}

// Catches up at most `steps` times, and no longer than until this monotonic time.
void CatchUpUntil(data::Index& index, uint64_t steps, const Clock& clock, int64_t until_ns) {
  CHECK_MSG(!index.is_pinned(), "catching up would make running searches fail");
  for (uint64_t step = 0; step < steps && clock.MonotonicNs() < until_ns; ++step) {
    const bool had_work = index.CatchUp();
    if (!had_work) return;
  }
}

template <typename Visit>
void VisitDue(const data::Database& database, int64_t now_ms, const Visit& visit) {
  const auto visit_heap = [&](const auto& heap) {
    if (heap.empty() || heap.top().deadline_ms > now_ms) return;
    heap.VisitUntil(now_ms, [&visit](const auto& item) { return visit(*item.object); });
  };
  visit_heap(database.expiries);
  visit_heap(database.element_expiries);
}

bool HasManyDueKeys(const data::Database& database, const data::Index& index, int64_t now_ms) {
  uint64_t cost = 0;
  VisitDue(database, now_ms, [&](const data::Object& object) {
    // The search has to delete an expired key that the index covers, and only skips the others.
    cost += index.Covers(object) ? kCostOfDeleting : kCostOfSkipping;
    return cost <= kMostCost;
  });
  return cost > kMostCost;
}

template <typename Visit>
void VisitIndexed(const data::Keyspace& keyspace, const Visit& visit) {
  for (uint32_t db = 0; db < keyspace.used_databases(); ++db) {
    if (keyspace.Logical(db)->indexes != nullptr) visit(*keyspace.Logical(db));
  }
}

}  // namespace

// ---- The work

void IndexUpkeep::Schedule() {
  if (scheduled_ != nullptr) return;
  bool has_work = wakes_;
  VisitIndexed(partition_->keyspace(), [&has_work](const data::Database& database) {
    has_work |= !database.indexes->behind().empty();
  });
  if (!has_work) return;
  scheduled_ = std::make_shared<char>();
  host_->RunSoon([this, alive = std::weak_ptr(scheduled_)] {
    if (!alive.expired()) Work();
  });
}

bool IndexUpkeep::Tick() {
  wakes_ = !partition_->queue().empty() && partition_->queue().Awaits(awaited::Index());
  Schedule();
  return wakes_;
}

size_t IndexUpkeep::MostDivided() const {
  size_t most = kFewKeys / 2;
  VisitIndexed(partition_->keyspace(), [&most](const data::Database& database) {
    if (std::ranges::any_of(database.indexes->behind(), &data::Index::is_pinned)) most = 0;
  });
  return most;
}

void IndexUpkeep::Work() {
  CHECK(scheduled_ != nullptr);
  scheduled_ = nullptr;
  const Clock& clock = host_->clock();
  const int64_t recent_until_ns = clock.MonotonicNs() + kMostForRecentKeysNs;
  bool goes_on = false;
  VisitIndexed(partition_->keyspace(), [&](const data::Database& database) {
    const std::vector<data::Index*>& behind = database.indexes->behind();
    for (data::Index* const index : behind) {
      const uint64_t recent_keys = std::exchange(index->recent_keys, 0);
      if (!index->is_pinned()) CatchUpUntil(*index, recent_keys, clock, recent_until_ns);
    }
    const int64_t until_ns = clock.MonotonicNs() + kBacklogSliceNs;
    for (data::Index* const index : behind) {
      if (index->is_pinned()) continue;
      const bool leads = partition_->ready();
      if (IsPaused(*index)) {
        LogPause(*index);
      } else {
        CatchUpUntil(*index, UINT64_MAX, clock, until_ns);
        goes_on |= index->backlog() > 0;
        if (leads) LoadColdKeys(database, *index);
      }
      if (!leads || !IsLate(*index)) {
        index->late_since_ms = 0;
      } else if (index->late_since_ms == 0) {
        index->late_since_ms = clock.MonotonicMs();
      }
    }
    database.indexes->Recount();
  });
  if (wakes_) {
    wakes_ = false;
    partition_->queue().Wake(awaited::Index());
    partition_->queue().Run();
  }
  if (goes_on) Schedule();
}

bool IndexUpkeep::IsPaused(const data::Index& index) const {
  const Config& config = host_->config();
  if (!index.is_new || config.maxmemory_bytes == 0) return false;
  // The keys of a Redis that is followed are taken regardless of maxmemory, too.
  if (partition_->keyspace().has_source()) return false;
  // Eviction makes room only now and then, and only when memory is above the limit.
  const uint64_t margin = config.Evicts() ? config.maxmemory_bytes / 10 : 0;
  return host_->UsedMemory() > config.maxmemory_bytes + margin;
}

void IndexUpkeep::LogPause(data::Index& index) const {
  if (index.has_logged_pause) return;
  index.has_logged_pause = true;
  std::string name;
  AppendQuoted(index.definition.name, &name);
  LogWarning("partition {}: the build of index {} waits, since memory is above maxmemory",
             partition_->id(), name);
}

void IndexUpkeep::LoadColdKeys(const data::Database& database, const data::Index& index) {
  CHECK_MSG(partition_->ready(), "only a leader loads values");
  if (!partition_->has_whole_memory()) return;
  const std::vector<const data::Object*> first = index.ColdKeys(1);
  ColdValues& values = partition_->values();
  if (first.empty()) return;
  CHECK_MSG(first[0] != nullptr, "a cold row names no key");
  // The next keys are asked for when the last ones have come.
  if (values.IsLoading(ColdValues::ColdValueOf(database, *first[0]))) return;
  std::vector<ColdValue> wanted;
  for (const data::Object* const object : index.ColdKeys(kFewKeys)) {
    wanted.push_back(ColdValues::ColdValueOf(database, *object));
  }
  values.WantValues(wanted, nullptr);
}

// ---- Searches

bool IndexUpkeep::IsLate(const data::Index& index) const {
  if (index.backlog() > index.recent_keys + kFewKeys || !index.ColdKeys(1).empty()) return true;
  return index.backlog() > 0 && IsPaused(index);
}

bool IndexUpkeep::IsOverdue(const data::Index& index) const {
  return index.late_since_ms != 0 && IsLate(index) &&
         host_->clock().MonotonicMs() - index.late_since_ms >=
             host_->config().cluster_retry_timeout_ms;
}

bool IndexUpkeep::MustWait(std::span<const Request> requests) const {
  bool has_written = false;
  for (const Request& request : requests) {
    const Command& command = *request.command;
    const data::Database& database = *partition_->keyspace().Logical(request.db);
    if (ReadsIndex(command, request.args)) {
      data::Index* const index = database.FindIndex(request.args[1]);
      // A guard is asked before any command of its transaction runs.
      const bool writes_first = has_written && !command.has(kGuard);
      if (index != nullptr && MustWaitFor(database, *index, writes_first)) return true;
    } else if (RunsScript(command)) {
      bool waits = false;
      // A script may select any database.
      VisitIndexed(partition_->keyspace(), [&](const data::Database& any) {
        for (data::Index* const index : any.indexes->SearchedBy(request.args[1])) {
          waits |= MustWaitFor(any, *index, /*writes_first=*/true);
        }
      });
      if (waits) return true;
    }
    has_written |= command.may_write();
  }
  return false;
}

bool IndexUpkeep::MustWaitFor(const data::Database& database, data::Index& index,
                              bool writes_first) const {
  const int64_t now_ms = host_->clock().MonotonicMs();
  // Notes when the wait has begun, and returns whether it may go on.
  const auto keep_waiting = [&] {
    if (index.awaited_since_ms == 0) index.awaited_since_ms = now_ms;
    return now_ms - index.awaited_since_ms < host_->config().cluster_retry_timeout_ms;
  };
  const auto would_change_index = [&] {
    if (writes_first || index.backlog() > 0) return true;
    return !DueKeys(database, index, host_->NowMs() + kAdmittedMs).empty();
  };
  if (index.is_pinned() && would_change_index()) {
    if (writes_first) index.reserved_until_ms = now_ms + kReservedMs;
    if (keep_waiting()) return true;
    index.BreakPins();
  }
  if (!writes_first && now_ms < index.reserved_until_ms) return true;
  if (IsLate(index)) return !IsOverdue(index);
  if (index.backlog() > 0) {
    const bool has_caught_up = CatchUpBriefly(index, host_->clock());
    if (!has_caught_up && keep_waiting()) return true;
  }
  return host_->ActiveExpireEnabled() && !partition_->keyspace().has_source() &&
         HasManyDueKeys(database, index, host_->NowMs());
}

bool IndexUpkeep::FindsDueKeys(const Request& request) const {
  const data::Database& database = *partition_->keyspace().Logical(request.db);
  const data::Index* const index = database.FindIndex(request.args[1]);
  return index != nullptr && !DueKeys(database, *index, host_->NowMs() + kAdmittedMs).empty();
}

std::vector<std::string> IndexUpkeep::DueKeys(const data::Database& database,
                                              const data::Index& index, int64_t now_ms) {
  std::vector<std::string> names;
  VisitDue(database, now_ms, [&](const data::Object& object) {
    if (index.Covers(object)) names.emplace_back(object.key());
    return true;
  });
  return names;
}

}  // namespace holdfast::engine
