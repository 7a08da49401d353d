// Whole databases of one partition: walking, counting, emptying and swapping them.
#include <absl/functional/function_ref.h>

#include <algorithm>
#include <string>
#include <vector>

#include "base/hash.h"
#include "base/numbers.h"
#include "base/text_arena.h"
#include "partition/context.h"
#include "partition/partition.h"
#include "types/key/histories.h"
#include "types/key/keys.h"
#include "types/options.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using data::Database;
using data::Object;
using data::ObjectType;
using data::Table;
using engine::ExecContext;
using engine::Key;

// Keys that KEYS and SCAN look at between two chances for others to run.
constexpr size_t kKeysAtOnce = 64;

// Looks at objects on the way through a table. An object, with its name, is valid only until the
// command gives way: a read beside it may load the value, which replaces the object.
class Walk {
 public:
  explicit Walk(ExecContext& ctx)
      : ctx_(ctx), database_(ctx.partition().keyspace().Logical(ctx.db())) {}

  const Table& table() const { return database_->table; }

  // Whether the object hasn't expired. Remembers the names of expired ones.
  bool IsAlive(Object* object) {
    const bool alive =
        !HasEnded(object) && !data::Keyspace::AllElementsExpired(*database_, object, ctx_.now_ms());
    if (!alive) expired_.emplace_back(object->key());
    return alive;
  }

  // Deletes the expired keys that were met: the reply tells that they are gone, so it has to wait
  // until that is committed.
  void DeleteExpired() {
    for (const std::string& name : expired_) {
      [[maybe_unused]] const Key key = ctx_.Peek(name);
    }
    expired_.clear();
  }

 private:
  bool HasEnded(Object* object) const {
    if (object->heap_position == data::kNotInHeap) return false;
    // What ends with a session is there until it is deleted.
    if (object->heap_position == data::kInSession) return false;
    if (data::HasLease(object->type())) {
      Key key;
      key.hashed.slot = KeySlot(object->key());
      key.database = database_;
      key.object = object;
      return !ctx_.LeasesLast(key) && ctx_.LeaseRemainingMs(key) <= 0;
    }
    return data::Keyspace::ExpireAt(*database_, object) <= ctx_.now_ms();
  }

  ExecContext& ctx_;
  Database* database_;
  std::vector<std::string> expired_;
};

bool HasSlot(ExecContext& ctx, int64_t slot) {
  return slot >= ctx.partition().slots().first && slot <= ctx.partition().slots().last;
}

void ReplyNames(ExecContext& ctx, const std::vector<std::string_view>& names) {
  ctx.reply.Array(names.size());
  for (const std::string_view name : names) {
    ctx.GiveWay();
    ctx.reply.Bulk(name);
  }
}

// Whether FLUSHDB or FLUSHALL has this option, and no other.
bool HasOption(const ExecContext& ctx, std::string_view name) {
  return ctx.args.size() == 2 && EqualsIgnoreCase(ctx.args[1], name);
}

// Both ways free the memory in the background.
bool ParseFlushMode(ExecContext& ctx) {
  if (ctx.args.size() == 1 || HasOption(ctx, "ASYNC") || HasOption(ctx, "SYNC")) return true;
  ctx.Error(engine::kSyntaxError);
  return false;
}

// The beginnings of all keys that etcds have in the partition, such as "{etcd}" (etcd/keys.h).
std::vector<std::string> TagsOfEtcds(const ExecContext& ctx, const engine::Partition& partition) {
  std::vector<std::string> tags;
  for (const data::History& history : partition.keyspace().map().histories.all) {
    if (!engine::IsKeyspaceOfEtcd(ctx.config(), history)) continue;
    if (!partition.slots().Has(KeySlot(history.prefix))) continue;
    tags.push_back(history.prefix.substr(0, history.prefix.size() - 1));
  }
  return tags;
}

// How many keys of database 0 share their partitions with an etcd.
uint64_t CountKeysBesideEtcds(const ExecContext& ctx) {
  uint64_t keys = 0;
  for (const engine::Partition* const partition : ctx.partitions()) {
    if (TagsOfEtcds(ctx, *partition).empty()) continue;
    keys += partition->keyspace().Logical(0)->table.size();
  }
  return keys;
}

// Deletes the partition's keys in database 0, except those that begin with one of the tags.
void DeleteAllBut(ExecContext& ctx, const std::vector<std::string>& tags) {
  const Clock& clock = ctx.partition().host()->clock();
  const int64_t begin_ms = clock.MonotonicMs();
  const Table& table = ctx.partition().keyspace().Logical(0)->table;
  std::vector<std::string> names;
  uint64_t cursor = 0;
  do {
    ctx.GiveWay(kKeysAtOnce);
    names.clear();
    cursor = table.Scan(cursor, kKeysAtOnce, [&](Object* object) {
      const auto begins = [object](const std::string& tag) {
        return object->key().starts_with(tag);
      };
      if (std::ranges::none_of(tags, begins)) names.emplace_back(object->key());
    });
    for (const std::string& name : names) {
      // A trial can change only the map. After this error, one node gets all partitions.
      if (ctx.partition().participant().trial() != nullptr) ExecContext::Fail(engine::kTryAgain);
      Key key = ctx.FindForWriteIn(0, name);
      if (key) ctx.Delete(&key);
    }
  } while (cursor != 0);
  // Renewals have waited meanwhile, as in an election. After short flushes leases go on, or
  // frequent ones would keep them for ever.
  constexpr int64_t kNoticedPauseMs = 100;
  if (clock.MonotonicMs() - begin_ms >= kNoticedPauseMs) ctx.partition().keyspace().RestartLeases();
}

// Empties the databases first..last: their numbers mean new physical databases from now on. An etcd
// stays as it is, so its partition keeps database 0, and deletes the other keys one by one.
// `in_memory`: see data::DatabaseMap.
void Flush(ExecContext& ctx, uint32_t first, uint32_t last, uint32_t in_memory) {
  const data::Keyspace& keyspace = ctx.partition().keyspace();
  data::DatabaseMap map = keyspace.map();
  if (!HasNumbersLeft(ctx, map)) return;
  std::vector<std::string> spared;
  if (first == 0) {
    if (ctx.NeedsTime(CountKeysBesideEtcds(ctx))) return;
    spared = TagsOfEtcds(ctx, ctx.partition());
  }
  if (!spared.empty()) DeleteAllBut(ctx, spared);
  map.in_memory = in_memory;
  uint32_t affected = 0;
  for (uint32_t db = first; db <= last; ++db) {
    map.indexes[db].clear();
    if (keyspace.Logical(db)->table.size() == 0 || (db == 0 && !spared.empty())) continue;
    map.physical[db] = map.next++;
    affected |= 1u << db;
  }
  for (data::History& history : map.histories.all) {
    if (history.db < first || history.db > last) continue;
    if (engine::IsKeyspaceOfEtcd(ctx.config(), history)) continue;
    ctx.partition().histories().BeginAnew(&history, map.next++, ctx.now_ms());
  }
  // Also when the databases are empty: clients that cache what they have read are always told.
  ctx.SetDatabases(map, affected);
  // A database may be empty because of an entry that isn't committed yet.
  ctx.DependsOnAll();
  ctx.reply.Ok();
}

// Whether all keys of the database have expired, though they may not be deleted yet.
bool HasOnlyExpiredKeys(const Database& database, int64_t now_ms) {
  if (database.table.size() > database.expiries.size() + database.element_expiries.size()) {
    return false;
  }
  size_t expired = 0;
  database.expiries.VisitUntil(now_ms, [&expired](const auto&) {
    ++expired;
    return true;
  });
  database.element_expiries.VisitUntil(now_ms, [&](const auto& item) {
    const int64_t at_ms = data::Keyspace::ExpireAt(database, item.object);
    const bool is_counted = at_ms > 0 && at_ms <= now_ms;
    if (!is_counted && data::Keyspace::AllElementsExpired(database, item.object, now_ms)) ++expired;
    return true;
  });
  return expired == database.table.size();
}

// FLUSHDB MEMORY IFEMPTY leaves a database alone that is in memory already, or that has keys in any
// partition. In a distributed transaction each leader looks at its own, and one error stops all.
bool AnswersWithoutFlush(ExecContext& ctx) {
  ctx.DependsOnAll();
  if (ctx.partition().keyspace().map().IsInMemory(ctx.db())) {
    ctx.reply.Ok();
    return true;
  }
  const auto is_empty = [&ctx](engine::Partition* partition) {
    return HasOnlyExpiredKeys(*partition->keyspace().Logical(ctx.db()), ctx.now_ms());
  };
  if (std::ranges::all_of(ctx.partitions(), is_empty)) return false;
  ctx.Error(
      "ERR this database has keys on disk: FLUSHDB MEMORY deletes them, and keeps it in memory");
  return true;
}

bool ParseKeyCursor(ExecContext& ctx, size_t i, uint64_t* cursor) {
  if (!ParseCursor(ctx, i, cursor)) return false;
  *cursor = data::TableCursor(*cursor);
  if (Table::CursorSlot(*cursor) < kSlots) return true;
  ctx.Error("ERR invalid cursor");
  return false;
}

void ScanKeys(ExecContext& ctx, uint64_t cursor, int64_t count,
              absl::FunctionRef<bool(const Object& object)> wanted) {
  ctx.DependsOnAll();
  Walk walk(ctx);
  auto left = static_cast<uint64_t>(count);
  if (ctx.NeedsTime(std::min<uint64_t>(left, walk.table().size()))) return;
  TextArena copies;
  std::vector<std::string_view> names;
  do {
    const size_t some = std::min<uint64_t>(left, kKeysAtOnce);
    ctx.GiveWay(some);
    cursor = walk.table().Scan(cursor, some, [&](Object* object) {
      if (walk.IsAlive(object) && wanted(*object)) names.push_back(copies.Add(object->key()));
    });
    left -= some;
  } while (cursor != 0 && left > 0);
  // The walk goes on in the partition of the next slot.
  const uint32_t next_slot = ctx.partition().slots().last + 1u;
  if (cursor == 0 && next_slot < kSlots) {
    cursor = Table::SlotCursor(static_cast<uint16_t>(next_slot));
  }
  ctx.reply.Array(2);
  ctx.reply.Bulk(std::to_string(data::ClientCursor(cursor)));
  ReplyNames(ctx, names);
  walk.DeleteExpired();
}

void Scan(ExecContext& ctx) {
  uint64_t cursor;
  ScanOptions options;
  if (!ParseKeyCursor(ctx, 1, &cursor) || !ParseScanOptions(ctx, 2, /*has_type=*/true, &options)) {
    return;
  }
  ScanKeys(ctx, cursor, options.count, [&options](const Object& object) {
    return Matches(options.pattern, object.key()) &&
           (!options.type || EqualsIgnoreCase(*options.type, data::TypeName(object.type())));
  });
}

void BlessScan(ExecContext& ctx) {
  uint64_t cursor;
  if (!ParseKeyCursor(ctx, 2, &cursor)) return;
  int64_t count = 1024;
  const bool has_count = ctx.args.size() == 6 && EqualsIgnoreCase(ctx.args[4], "COUNT");
  if (!EqualsIgnoreCase(ctx.args[3], "NO-EVICT") || (ctx.args.size() != 4 && !has_count)) {
    return ctx.Error(engine::kSyntaxError);
  }
  if (has_count && !ctx.ParseInt(5, &count)) return;
  if (count < 1) return ctx.Error(engine::kSyntaxError);
  ScanKeys(ctx, cursor, count, [](const Object& object) { return object.blessed(); });
}

void Keys(ExecContext& ctx) {
  ctx.DependsOnAll();
  Walk walk(ctx);
  if (ctx.NeedsTime(walk.table().size())) return;
  const size_t mark = ctx.reply.Mark();
  size_t count = 0;
  uint64_t cursor = 0;
  do {
    ctx.GiveWay();
    cursor = walk.table().Scan(cursor, kKeysAtOnce, [&](Object* object) {
      if (!walk.IsAlive(object) || !Matches(ctx.args[1], object->key())) return;
      ctx.reply.Bulk(object->key());
      ++count;
    });
  } while (cursor != 0);
  ctx.reply.ArrayAt(mark, count);
  walk.DeleteExpired();
}

// LOCKLIST [COUNT count]. Each lock has a lease or a session, so other keys aren't looked at.
void Locklist(ExecContext& ctx) {
  constexpr int64_t kMostLocks = 10'000;
  int64_t count = 100;
  const bool has_count = ctx.args.size() == 3 && EqualsIgnoreCase(ctx.args[1], "COUNT");
  if (ctx.args.size() != 1 && !has_count) return ctx.Error(engine::kSyntaxError);
  if (has_count && !ctx.ParseInt(2, &count)) return;
  if (count < 1 || count > kMostLocks)
    return ctx.Error("ERR COUNT must be from 1 to 10000; SCAN with TYPE lock finds all");
  ctx.DependsOnAll();
  const data::Keyspace& keyspace = ctx.partition().keyspace();
  Walk walk(ctx);
  const size_t mark = ctx.reply.Mark();
  int64_t found = 0;
  const auto add = [&](const Object* object) {
    if (!data::IsLock(object->type())) return;
    Object* const here = walk.table().Find(keyspace.Hash(object->key()));
    if (here != object || !walk.IsAlive(here)) return;
    ctx.reply.Bulk(object->key());
    ++found;
  };
  for (size_t i = 0; i < keyspace.leases().size() && found < count; ++i)
    add(keyspace.leases().at(i).object);
  const auto& attached = keyspace.Logical(ctx.db())->sessions.all();
  for (auto it = attached.begin(); it != attached.end() && found < count; ++it) add(it->first);
  ctx.reply.ArrayAt(mark, static_cast<size_t>(found));
  walk.DeleteExpired();
}

void Randomkey(ExecContext& ctx) {
  ctx.DependsOnAll();
  Walk walk(ctx);
  // Most draws find a key that is there, or delete an expired one. Those of a Redis that is
  // followed stay until it deletes them, and there may be no others.
  constexpr int kMaxDraws = 100;
  for (int i = 0; i < kMaxDraws; ++i) {
    const Object* object = walk.table().Random(ctx.partition().rng());
    if (object == nullptr) return ctx.reply.Null();
    const std::string name(object->key());
    if (ctx.Peek(name)) return ctx.reply.Bulk(name);
  }
  const Object* found = nullptr;
  uint64_t cursor = 0;
  do {
    cursor = walk.table().Scan(cursor, kKeysAtOnce, [&](Object* object) {
      if (found == nullptr && walk.IsAlive(object)) found = object;
    });
  } while (found == nullptr && cursor != 0);
  if (found != nullptr) {
    ctx.reply.Bulk(found->key());
  } else {
    ctx.reply.Null();
  }
  walk.DeleteExpired();
}

void Dbsize(ExecContext& ctx) {
  ctx.DependsOnAll();
  const Database* database = ctx.partition().keyspace().Logical(ctx.db());
  ctx.reply.Integer(static_cast<int64_t>(database->table.size()));
}

// CLUSTER COUNTKEYSINSLOT slot
void ClusterCountkeysinslot(ExecContext& ctx) {
  int64_t slot;
  if (!ctx.ParseInt(2, &slot)) return;
  if (!HasSlot(ctx, slot)) return ctx.Error("ERR Invalid slot");
  ctx.DependsOnAll();
  const Table& table = ctx.partition().keyspace().Logical(ctx.db())->table;
  ctx.reply.Integer(static_cast<int64_t>(table.SlotSize(static_cast<uint16_t>(slot))));
}

// CLUSTER GETKEYSINSLOT slot count
void ClusterGetkeysinslot(ExecContext& ctx) {
  int64_t number;
  int64_t wanted;
  if (!ctx.ParseInt(2, &number) || !ctx.ParseInt(3, &wanted)) return;
  if (!HasSlot(ctx, number) || wanted < 0) {
    return ctx.Error("ERR Invalid slot or number of keys");
  }
  ctx.DependsOnAll();
  const auto slot = static_cast<uint16_t>(number);
  Walk walk(ctx);
  const auto most = std::min(static_cast<uint64_t>(wanted), walk.table().SlotSize(slot));
  if (ctx.NeedsTime(most)) return;
  const size_t mark = ctx.reply.Mark();
  size_t count = 0;
  uint64_t cursor = Table::SlotCursor(slot);
  while (count < most) {
    ctx.GiveWay();
    cursor = walk.table().Scan(cursor, kKeysAtOnce, [&](Object* object) {
      // The walk may end in the next slot.
      if (count == most || KeySlot(object->key()) != slot || !walk.IsAlive(object)) return;
      ctx.reply.Bulk(object->key());
      ++count;
    });
    if (cursor == 0 || Table::CursorSlot(cursor) != slot) break;
  }
  ctx.reply.ArrayAt(mark, count);
  walk.DeleteExpired();
}

void Flushdb(ExecContext& ctx) {
  uint32_t in_memory = ctx.partition().keyspace().map().in_memory;
  const auto has_options = [&ctx](std::string_view mode, std::string_view condition) {
    return ctx.args.size() == 3 && EqualsIgnoreCase(ctx.args[1], mode) &&
           EqualsIgnoreCase(ctx.args[2], condition);
  };
  const bool if_empty = has_options("MEMORY", "IFEMPTY");
  if (if_empty && AnswersWithoutFlush(ctx)) return;
  const bool if_memory = has_options("DISK", "IFMEMORY");
  if (if_memory && (in_memory >> ctx.db() & 1) == 0) {
    ctx.DependsOnAll();
    return ctx.reply.Ok();
  }
  if (if_empty || HasOption(ctx, "MEMORY")) {
    if (ctx.partition().keyspace().map().histories.HasAnyIn(ctx.db())) {
      ctx.DependsOnAll();
      return ctx.Error(
          "ERR this database has histories, which need the log: HISTORY DROP them first");
    }
    in_memory |= 1u << ctx.db();
  } else if (if_memory || HasOption(ctx, "DISK")) {
    in_memory &= ~(1u << ctx.db());
  } else if (!ParseFlushMode(ctx)) {
    return;
  }
  Flush(ctx, ctx.db(), ctx.db(), in_memory);
}

void Flushall(ExecContext& ctx) {
  if (!ParseFlushMode(ctx)) return;
  Flush(ctx, 0, data::kLogicalDatabases - 1, ctx.partition().keyspace().map().in_memory);
}

void Swapdb(ExecContext& ctx) {
  uint32_t first;
  uint32_t second;
  int64_t first_number;
  int64_t second_number;
  if (!ParseDatabaseNumber(ctx, 1, "ERR invalid first DB index", &first_number)) return;
  if (!ParseDatabaseNumber(ctx, 2, "ERR invalid second DB index", &second_number)) return;
  if (!CheckDatabase(ctx, first_number, &first)) return;
  if (!CheckDatabase(ctx, second_number, &second)) return;
  if (first != second) {
    data::DatabaseMap map = ctx.partition().keyspace().map();
    if (map.IsInMemory(first) != map.IsInMemory(second)) {
      ctx.DependsOnAll();
      return ctx.Error(
          "ERR one of these databases is in memory only, and the other on disk: swap two of a "
          "kind");
    }
    if (ctx.partition().RankOf(first) != ctx.partition().RankOf(second)) {
      return ctx.Error(
          "ERR one of these databases is among cache-databases, and the other's keys would be "
          "evicted in its place: swap two of a kind");
    }
    if (map.histories.HasAnyIn(first) || map.histories.HasAnyIn(second)) {
      ctx.DependsOnAll();
      return ctx.Error("ERR one of these databases has histories: HISTORY DROP them first");
    }
    std::swap(map.physical[first], map.physical[second]);
    std::swap(map.indexes[first], map.indexes[second]);
    ctx.SetDatabases(map, (1u << first) | (1u << second));
  }
  ctx.reply.Ok();
}

constexpr Row kDatabaseRows[] = {
    Row("scan", Scan, -2, kReadonly, "2.8.0", "cursor [MATCH pattern] [COUNT count] [TYPE type]",
        "Lists the keys of this database page by page", "O(count) for each call")
        .RunsOn(Route::kByCursor)
        .Tips("nondeterministic_output request_policy:special"),
    Row("bless|scan", BlessScan, -4, kReadonly, "8.12.0", "cursor NO-EVICT [COUNT count]",
        "Lists the protected keys page by page", "O(count) for each call")
        .RunsOn(Route::kByCursor)
        .Tips("nondeterministic_output request_policy:special response_policy:special"),
    Row("keys", Keys, 2, kReadonly, "1.0.0", "pattern",
        "Lists every key of this database that fits a pattern", "O(N) for N keys in the database")
        .RunsOn(Route::kEveryPartition, Merge::kConcatArrays)
        .Acl(kAclKeyspace | kAclDangerous)
        .Tips("request_policy:all_shards nondeterministic_output_order")
        .Traits(kRunsApart),
    Row("locklist", Locklist, -1, kReadonly, "0.4.0", "[COUNT count]",
        "Names the locks that are held in this database",
        "O(N) for N locks, sessions and keys of sessions")
        .RunsOn(Route::kEveryPartition, Merge::kConcatArrays)
        .Group("lock")
        .Acl(kAclLock | kAclDangerous)
        .Tips("nondeterministic_output"),
    Row("randomkey", Randomkey, 1, kReadonly, "1.0.0", "", "Picks a key of this database at random",
        "O(N) for N partitions")
        .RunsOn(Route::kEveryPartition, Merge::kFirstNonNil)
        .Values(ValueUse::kNever)
        .Tips("request_policy:all_shards nondeterministic_output"),
    Row("dbsize", Dbsize, 1, kReadonly | kFast, "1.0.0", "", "Counts the keys of this database",
        "O(N) for N partitions")
        .RunsOn(Route::kEveryPartition, Merge::kSumIntegers)
        .Group("server")
        .Tips("request_policy:all_shards response_policy:agg_sum"),
    Row("cluster|countkeysinslot", ClusterCountkeysinslot, 3, kStale, "3.0.0", "slot",
        "Counts this database's keys in a slot", "O(1)")
        .RunsOn(Route::kSlot),
    Row("cluster|getkeysinslot", ClusterGetkeysinslot, 4, kStale, "3.0.0", "slot count",
        "Lists some of this database's keys in a slot", "O(count)")
        .RunsOn(Route::kSlot)
        .Tips("nondeterministic_output"),
    Row("flushdb", Flushdb, -1, kWrite | kAudited, "1.0.0",
        "[ASYNC | SYNC | MEMORY [IFEMPTY] | DISK [IFMEMORY]]",
        "Empties this database, and can move it between disk and memory",
        "O(N + M) for N partitions, and M keys in that of an etcd")
        .RunsOn(Route::kEveryPartition, Merge::kFirstOk)
        .RunsInEach()
        .Group("server")
        .Acl(kAclKeyspace | kAclDangerous)
        .Tips("request_policy:all_shards response_policy:all_succeeded"),
    Row("flushall", Flushall, -1, kWrite | kAudited, "1.0.0", "[ASYNC | SYNC]",
        "Empties every database, and frees the memory in the background",
        "O(N + M) for N partitions, and M keys in that of an etcd")
        .RunsOn(Route::kEveryPartition, Merge::kFirstOk)
        .RunsInEach()
        .Group("server")
        .Acl(kAclKeyspace | kAclDangerous)
        .Tips("request_policy:all_shards response_policy:all_succeeded")
        .Databases(DatabaseUse::kAll),
    Row("swapdb", Swapdb, 3, kWrite | kFast | kAudited, "4.0.0", "index1 index2",
        "Exchanges the contents of two databases",
        "O(N) for N partitions and keys that clients wait for or watch")
        .RunsOn(Route::kEveryPartition, Merge::kFirstOk)
        .RunsInEach()
        .Group("server")
        .Acl(kAclKeyspace | kAclDangerous)
        .Databases(DatabaseUse::kNamed, EachNamesDatabase),
};

}  // namespace

Rows DatabaseRows() { return kDatabaseRows; }

}  // namespace holdfast::commands
