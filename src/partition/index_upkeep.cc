#include "partition/index_upkeep.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "config/audit.h"
#include "config/redact.h"
#include "data/index/indexes.h"
#include "partition/partition.h"
#include "request/module.h"

namespace holdfast::engine {
namespace {

using Use = data::Indexes::Use;

// An index is outrun while its owed keys would take longer than this.
constexpr int64_t kMostOwedNs = 4'000'000;
// What the owed keys of all indexes get in a turn.
constexpr int64_t kMostForOwedKeysNs = 10'000'000;
constexpr int64_t kBacklogSliceNs = 250'000;
constexpr int64_t kRestOfLoadsMs = 1000;
// The pauses after a look for suggestions that has come to its end, and after one that hasn't.
constexpr int64_t kSuggestionPauseMs = 500;
constexpr int64_t kShortSuggestionPauseMs = 50;
// The most keys that a search indexes or expires by itself. For more it waits in the queue.
constexpr uint64_t kFewKeys = 500;
// The time that a search may spend on these. It is needed since a few long texts can take longer.
constexpr int64_t kMostForFewKeysMs = 10;
// The time that may pass between a search's admission and its run.
constexpr int64_t kAdmittedMs = 10;
// How long new searches leave an index to a waiting request. That is tried again sooner.
constexpr int64_t kReservedMs = 5;
// Beside writers an older backlog shrinks slowly. So while a search waits for it, they take turns.
// The turns go by the time of day, since a writer may need several indexes and nodes at one moment.
constexpr int64_t kBacklogsTurnMs = 500;
constexpr int64_t kWritersTurnMs = 250;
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

int64_t OwedNs(const data::Index& index) {
  return static_cast<int64_t>(index.owed_keys) * index.ns_per_key;
}

// A request over several partitions needs all of them at one moment, and would find each one just
// outrun again by other writers. So it has twice their limit. Beyond that all wait until nothing is
// owed, or such requests could keep the others out.
bool IsOutrun(const data::Index& index, bool for_several_partitions) {
  if (index.is_far_behind && index.owed_keys > 0) return true;
  return OwedNs(index) > (for_several_partitions ? 2 * kMostOwedNs : kMostOwedNs);
}

// Indexes the owed keys, no longer than until this monotonic time.
void PayOwedKeys(data::Index& index, const Clock& clock, int64_t until_ns) {
  CHECK_MSG(!index.is_pinned(), "catching up would make running searches fail");
  const uint64_t owed = index.owed_keys;
  const int64_t began_ns = clock.MonotonicNs();
  int64_t now_ns = began_ns;
  while (index.owed_keys > 0 && now_ns < until_ns) {
    index.CatchUp();
    now_ns = clock.MonotonicNs();
  }
  const auto paid = static_cast<int64_t>(owed - index.owed_keys);
  if (paid > 0) index.ns_per_key = (index.ns_per_key + (now_ns - began_ns) / paid) / 2;
}

// Whether the command may make a key of this type where there is none.
bool MayCreate(const Command& command, data::ObjectType type) {
  // As COPY, RENAME and RESTORE.
  if ((command.acl & kAclKeyspace) != 0) return command.has(kDenyOom);
  if (type == data::ObjectType::kHash) return (command.acl & kAclHash) != 0;
  return std::ranges::any_of(Modules(), [&](const Module& module) {
    return module.type != nullptr && module.type->type == type && (command.acl & module.acl) != 0;
  });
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
  if (partition_->keyspace().has_indexes()) FollowSuggestion();
  return wakes_;
}

size_t IndexUpkeep::MostDivided() const {
  size_t most = kFewKeys / 2;
  VisitIndexed(partition_->keyspace(), [&most](const data::Database& database) {
    if (std::ranges::any_of(database.indexes->behind(), &data::Index::is_pinned)) most = 0;
  });
  return most;
}

bool IndexUpkeep::IsBuilding() const {
  bool is_building = false;
  VisitIndexed(partition_->keyspace(), [&](const data::Database& database) {
    for (const data::Index* const index : database.indexes->behind()) {
      is_building |= !index->is_built && !IsPaused(*index);
    }
  });
  return is_building;
}

void IndexUpkeep::Work() {
  CHECK(scheduled_ != nullptr);
  scheduled_ = nullptr;
  const Clock& clock = host_->clock();
  const int64_t owed_until_ns = clock.MonotonicNs() + kMostForOwedKeysNs;
  bool goes_on = false;
  VisitIndexed(partition_->keyspace(), [&](const data::Database& database) {
    const std::vector<data::Index*>& behind = database.indexes->behind();
    const int64_t began_ns = clock.MonotonicNs();
    for (data::Index* const index : behind) {
      if (index->owed_keys == 0) continue;
      wakes_ |= IsOutrun(*index, /*for_several_partitions=*/false);
      const bool is_far_behind = IsOutrun(*index, /*for_several_partitions=*/true);
      PayOwedKeys(*index, clock, owed_until_ns);
      // A follower holds up no writer, and shouldn't begin to lead by doing so for long.
      if (!partition_->ready()) index->owed_keys = 0;
      index->is_far_behind = is_far_behind && index->owed_keys > 0;
      goes_on |= index->owed_keys > 0;
    }
    const int64_t now_ns = clock.MonotonicNs();
    const int64_t until_ns = now_ns + std::clamp(now_ns - began_ns, kBacklogSliceNs, kMostOwedNs);
    for (data::Index* const index : behind) goes_on |= WorkOnBacklog(database, *index, until_ns);
    database.indexes->Recount();
  });
  if (wakes_) {
    wakes_ = false;
    partition_->queue().Wake(awaited::Index());
    partition_->queue().Run();
  }
  if (goes_on) Schedule();
}

bool IndexUpkeep::WorkOnBacklog(const data::Database& database, data::Index& index,
                                int64_t until_ns) {
  const Clock& clock = host_->clock();
  const bool catches_up = !index.is_pinned() && !IsPaused(index);
  if (catches_up) {
    while (clock.MonotonicNs() < until_ns && index.CatchUp()) {
    }
    LoadColdKeys(database, index);
  } else if (!index.is_pinned()) {
    LogPause(index);
  }
  while (index.may_improve() && clock.MonotonicNs() < until_ns) index.Improve();
  if (!partition_->ready() || !IsLate(index)) {
    index.late_since_ms = 0;
  } else if (index.late_since_ms == 0) {
    index.late_since_ms = clock.MonotonicMs();
  }
  return index.may_improve() || (catches_up && index.backlog() > 0);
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
             partition_->id(), LoggedUserData(name));
}

void IndexUpkeep::LoadColdKeys(const data::Database& database, data::Index& index) {
  if (!index.has_cold_keys()) return;
  const bool leads = partition_->ready();
  const int64_t now_ms = host_->clock().MonotonicMs();
  if (leads ? !partition_->has_whole_memory()
            : !partition_->follows() || now_ms < index.loads_rest_until_ms) {
    return;
  }
  ColdValues& values = partition_->values();
  // The next keys are asked for when the last ones have come.
  if (values.IsLoading({index.awaited_value})) return;
  std::vector<const data::Object*> objects = index.NextColdKeys(kFewKeys);
  if (objects.empty() && leads) objects = index.NextColdKeys(kFewKeys);
  if (objects.empty()) {
    // These keys have changed while they were loaded, and may do so each time.
    index.loads_rest_until_ms = now_ms + kRestOfLoadsMs;
    index.is_built |= index.backlog() <= kFewKeys && !index.is_walked();
    return;
  }
  std::vector<ColdValue> wanted;
  for (const data::Object* const object : objects) {
    wanted.push_back(ColdValues::ColdValueOf(database, *object));
  }
  index.awaited_value = wanted.back().record_key;
  leads ? values.WantValues(wanted, nullptr) : values.WantWhileFollowing(std::move(wanted));
}

void IndexUpkeep::FollowSuggestion() {
  const Clock& clock = host_->clock();
  const int64_t now_ms = clock.MonotonicMs();
  if (now_ms < suggestions_at_ms_ || !partition_->ready()) return;
  suggestions_at_ms_ = now_ms + kShortSuggestionPauseMs;
  const data::Keyspace& keyspace = partition_->keyspace();
  for (uint32_t db = 0; db < keyspace.used_databases(); ++db) {
    if (keyspace.Logical(db)->indexes == nullptr) continue;
    for (const std::unique_ptr<data::Index>& index : keyspace.Logical(db)->indexes->all()) {
      std::vector<std::string> command = index->SuggestCommand(now_ms);
      if (!command.empty()) return host_->RunOwnCommand(db, std::move(command));
      if (clock.MonotonicMs() > now_ms + 1) return;
    }
  }
  suggestions_at_ms_ = now_ms + kSuggestionPauseMs;
}

// ---- Writes

bool IndexUpkeep::HoldsWriters(const data::Index& index, bool for_several_partitions) const {
  if (IsOutrun(index, for_several_partitions)) return true;
  if (index.is_pinned() || !IsLate(index)) return false;
  const Clock& clock = host_->clock();
  if (clock.MonotonicMs() >= index.holds_writers_until_ms) return false;
  return clock.WallMs() % (kBacklogsTurnMs + kWritersTurnMs) < kBacklogsTurnMs;
}

bool IndexUpkeep::Writes(const Request& request, const data::Index& index) const {
  const data::Keyspace& keyspace = partition_->keyspace();
  std::vector<int> positions;
  if (!FindKeys(*request.command, request.args, &positions)) return false;
  return std::ranges::any_of(positions, [&](int position) {
    const std::string_view name = request.args[static_cast<size_t>(position)];
    if (!index.HasPrefixOf(name)) return false;
    const data::HashedKey key = keyspace.Hash(name);
    if (!partition_->Owns(key.slot)) return false;
    const data::Object* const object = keyspace.Logical(request.db)->table.Find(key);
    return object != nullptr ? index.Covers(*object)
                             : MayCreate(*request.command, index.key_type());
  });
}

bool IndexUpkeep::WritesHeldKeys(const Request& request, bool is_multi_partition) const {
  const Command& command = *request.command;
  const data::Keyspace& keyspace = partition_->keyspace();
  bool writes = false;
  VisitIndexed(keyspace, [&](const data::Database& database) {
    for (const data::Index* const index : database.indexes->behind()) {
      if (writes || !HoldsWriters(*index, is_multi_partition)) continue;
      if (RunsScript(command)) {
        // It may select any database.
        const auto written = database.indexes->UsedBy(request.args[1], Use::kWrite);
        writes = std::ranges::count(written, index) > 0;
      } else if (keyspace.has_source()) {
        writes = command.has(kInternal);  // it has many changes of the source
      } else {
        writes = &database == keyspace.Logical(request.db) && Writes(request, *index);
      }
    }
  });
  return writes;
}

bool IndexUpkeep::MustWaitToWrite(uint32_t db, std::string_view key) const {
  const data::Keyspace& keyspace = partition_->keyspace();
  const data::Database& database = *keyspace.Logical(db);
  if (database.indexes == nullptr) return false;
  return std::ranges::any_of(database.indexes->behind(), [&](const data::Index* index) {
    if (!HoldsWriters(*index, /*for_several_partitions=*/true) || !index->HasPrefixOf(key))
      return false;
    const data::Object* const object = database.table.Find(keyspace.Hash(key));
    return object == nullptr || index->Covers(*object);
  });
}

void IndexUpkeep::NoteScriptWrite(const ExecContext& context) const {
  if (!partition_->keyspace().has_indexes()) return;
  const Request inner{&context.command, context.args, context.db()};
  const Request* const script = context.script();
  data::Indexes* const indexes = partition_->keyspace().Logical(inner.db)->indexes.get();
  if (script == nullptr || indexes == nullptr) return;
  for (data::Index* const index : indexes->behind()) {
    // The script's text is hashed each time, so only while it matters.
    if (HoldsWriters(*index, /*for_several_partitions=*/false) && Writes(inner, *index)) {
      indexes->NoteScript(script->args[1], Use::kWrite, index);
    }
  }
}

// ---- Searches

bool IndexUpkeep::IsLate(const data::Index& index) const {
  if (index.backlog() > index.owed_keys + kFewKeys || index.has_cold_keys()) return true;
  return index.backlog() > 0 && IsPaused(index);
}

bool IndexUpkeep::IsOnlyBehindWrites(const data::Index& index) const {
  return index.is_built && !index.has_cold_keys() && !IsPaused(index);
}

bool IndexUpkeep::IsOverdue(const data::Index& index) const {
  if (IsOnlyBehindWrites(index)) return false;
  return index.late_since_ms != 0 && IsLate(index) &&
         host_->clock().MonotonicMs() - index.late_since_ms >=
             host_->config().cluster_retry_timeout_ms;
}

bool IndexUpkeep::MustWait(std::span<const Request> requests, bool is_multi_partition) const {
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
        for (data::Index* const index : any.indexes->UsedBy(request.args[1], Use::kSearch)) {
          waits |= MustWaitFor(any, *index, /*writes_first=*/true);
        }
      });
      if (waits) return true;
    }
    if (command.may_write() && WritesHeldKeys(request, is_multi_partition)) return true;
    has_written |= command.may_write();
  }
  return false;
}

bool IndexUpkeep::MustWaitFor(const data::Database& database, data::Index& index,
                              bool writes_first) const {
  const int64_t now_ms = host_->clock().MonotonicMs();
  // Notes when the wait has begun or got on, and returns whether it may go on.
  const auto keep_waiting = [&] {
    const bool has_progress = !index.is_pinned() && index.backlog() < index.least_awaited_backlog;
    if (index.awaited_since_ms == 0 || has_progress) {
      index.awaited_since_ms = now_ms;
      index.least_awaited_backlog = index.is_pinned() ? UINT64_MAX : index.backlog();
    }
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
  if (IsLate(index)) {
    if (!IsOnlyBehindWrites(index)) return !IsOverdue(index);
    index.holds_writers_until_ms = now_ms + kBacklogsTurnMs;
    return keep_waiting();
  }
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
