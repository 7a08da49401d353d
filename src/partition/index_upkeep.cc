#include "partition/index_upkeep.h"

#include <algorithm>
#include <utility>

#include "data/index/indexes.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

constexpr int64_t kMostForRecentKeysNs = 10'000'000;
constexpr int64_t kBacklogSliceNs = 250'000;
// A search indexes or expires so many keys itself, and doesn't wait.
constexpr uint64_t kFewKeys = 500;
// Long texts may take longer even so.
constexpr int64_t kMostForFewKeysMs = 10;
// The time that may pass between a search's admission and its run.
constexpr int64_t kAdmittedMs = 10;
// Longer than it takes until a waiting request is tried again.
constexpr int64_t kReservedMs = 5;
// The heaps have all keys of the database, so a search has to look at those that it doesn't cover.
constexpr uint64_t kMostDueKeys = 20'000;

bool IsLate(const data::Index& index) {
  return index.backlog() > index.recent_keys + kFewKeys || !index.ColdKeys(1).empty();
}

// False: some is left. The requests that come next then don't try, so that the core gets free.
bool CatchUpBriefly(data::Index& index, const Clock& clock) {
  const int64_t began_ms = clock.MonotonicMs();
  if (began_ms < index.reserved_until_ms) return false;
  while (index.CatchUp() && clock.MonotonicMs() - began_ms <= kMostForFewKeysMs) {
  }
  if (index.backlog() > 0) index.reserved_until_ms = clock.MonotonicMs() + kMostForFewKeysMs;
  return index.backlog() == 0;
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
  uint64_t weight = 0;
  VisitDue(database, now_ms, [&](const data::Object& object) {
    return (weight += index.Covers(object) ? kMostDueKeys / kFewKeys : 1) <= kMostDueKeys;
  });
  return weight > kMostDueKeys;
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
  scheduled_ = nullptr;
  const Clock& clock = host_->clock();
  const int64_t recent_until_ns = clock.MonotonicNs() + kMostForRecentKeysNs;
  bool goes_on = false;
  VisitIndexed(partition_->keyspace(), [&](const data::Database& database) {
    const std::vector<data::Index*>& behind = database.indexes->behind();
    for (data::Index* const index : behind) {
      uint64_t left = std::exchange(index->recent_keys, 0);
      if (index->is_pinned()) continue;
      while (left > 0 && clock.MonotonicNs() < recent_until_ns && index->CatchUp()) --left;
    }
    const int64_t until_ns = clock.MonotonicNs() + kBacklogSliceNs;
    for (data::Index* const index : behind) {
      if (index->is_pinned()) continue;
      while (clock.MonotonicNs() < until_ns && index->CatchUp()) {
      }
      goes_on |= index->backlog() > 0;
      const bool leads = partition_->ready();
      if (leads) LoadColdKeys(database, *index);
      if (!leads || !IsLate(*index)) {
        index->late_since_ms = 0;
      } else if (index->late_since_ms == 0) {
        index->late_since_ms = clock.MonotonicMs();
      }
    }
    database.indexes->Recount();
  });
  if (std::exchange(wakes_, false)) {
    partition_->queue().Wake(awaited::Index());
    partition_->queue().Run();
  }
  if (goes_on) Schedule();
}

void IndexUpkeep::LoadColdKeys(const data::Database& database, const data::Index& index) {
  if (!partition_->has_whole_memory()) return;
  const std::vector<const data::Object*> first = index.ColdKeys(1);
  ColdValues& values = partition_->values();
  if (first.empty() || values.IsLoading(ColdValues::ColdValueOf(database, *first[0]))) return;
  std::vector<ColdValue> wanted;
  for (const data::Object* const object : index.ColdKeys(kFewKeys)) {
    wanted.push_back(ColdValues::ColdValueOf(database, *object));
  }
  values.WantValues(wanted, nullptr);
}

// ---- Searches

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
      if (index != nullptr && MustWaitFor(database, *index, has_written && !command.has(kGuard)))
        return true;
    } else if (RunsScript(command)) {
      bool waits = false;
      // It may select any database.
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
  const auto may_wait = [&] {
    if (index.awaited_since_ms == 0) index.awaited_since_ms = now_ms;
    return now_ms - index.awaited_since_ms < host_->config().cluster_retry_timeout_ms;
  };
  if (index.is_pinned() && (writes_first || index.backlog() > 0 ||
                            !DueKeys(database, index, host_->NowMs() + kAdmittedMs).empty())) {
    if (writes_first) index.reserved_until_ms = now_ms + kReservedMs;
    if (may_wait()) return true;
    index.BreakPins();
  }
  if (!writes_first && now_ms < index.reserved_until_ms) return true;
  if (IsLate(index)) return !IsOverdue(index);
  if (index.backlog() > 0 && !CatchUpBriefly(index, host_->clock()) && may_wait()) return true;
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
