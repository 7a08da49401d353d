// HISTORY: the table of histories, which changes in all partitions at once. KEEP is made of OPEN,
// FILL and READY (history/keeping.h).
#include "types/key/histories.h"

#include <absl/functional/function_ref.h>

#include <algorithm>
#include <string>

#include "base/numbers.h"
#include "data/history/past_renewal.h"
#include "partition/partition.h"
#include "request/history_request.h"
#include "types/limits.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using data::History;
using engine::ExecContext;
using engine::Partition;

// One FILL looks at about so many keys, and ends sooner when those of the history have so many
// bytes. A value that isn't in memory counts as one of kColdFillBytes.
constexpr size_t kFillKeys = 2000;
constexpr size_t kFillBytes = size_t{1} << 20;
constexpr size_t kColdFillBytes = size_t{32} << 10;

const data::HistoryTable& HistoriesOf(const Partition& partition) {
  return partition.keyspace().map().histories;
}

// The history with just this prefix; null without one.
const History* Named(const ExecContext& ctx, const data::HistoryTable& table,
                     std::string_view prefix) {
  const History* const history = table.Of(ctx.db(), prefix);
  return history != nullptr && history->prefix == prefix ? history : nullptr;
}

History* Named(const ExecContext& ctx, data::HistoryTable* table, std::string_view prefix) {
  return const_cast<History*>(Named(ctx, *table, prefix));
}

bool HasKeysOf(const Partition& partition, const History& history) {
  return !history.is_numbered || partition.Owns(KeySlot(history.prefix));
}

// The reply depends on all partitions, whose tables are alike. False, with an error replied, when
// the request hasn't got them.
bool UseAllPartitions(ExecContext& ctx) {
  if (!HasAllPartitions(ctx)) return false;
  for (Partition* const partition : ctx.partitions()) ctx.DependsOn(partition);
  return true;
}

void ChangeTables(ExecContext& ctx,
                  absl::FunctionRef<void(Partition&, data::DatabaseMap*)> change) {
  for (Partition* const partition : ctx.partitions()) {
    data::DatabaseMap map = partition->keyspace().map();
    change(*partition, &map);
    ctx.DependsOn(partition);
    ctx.SetDatabases(map, /*affected=*/0);
  }
}

void DropFrom(Partition& partition, const History& history, data::HistoryTable* table) {
  if (history.is_numbered && HasKeysOf(partition, history)) {
    uint64_t& used = table->used_numbers[KeySlot(history.prefix)];
    used = std::max(used, partition.histories().NewestOf(history));
  }
  std::erase_if(table->all, [id = history.id](const History& one) { return one.id == id; });
}

// Why there can't be a history with this prefix; empty: there can.
std::string WhyNoHistory(ExecContext& ctx, std::string_view prefix) {
  const data::HistoryTable& table = HistoriesOf(ctx.partition());
  if (ctx.partition().keyspace().has_source()) return std::string(engine::kReadOnlyReplica);
  if (ctx.partition().keyspace().map().IsInMemory(ctx.db()))
    return std::string(engine::kNotInMemory);
  if (Named(ctx, table, prefix) != nullptr) return {};
  for (const History& other : table.all) {
    if (other.db == ctx.db() &&
        (prefix.starts_with(other.prefix) || other.prefix.starts_with(prefix))) {
      return "ERR the history '" + other.prefix +
             "' has keys in common with that: no prefix may begin with another one";
    }
  }
  if (table.all.size() < data::kMaxHistories) return {};
  return "ERR there are 64 histories already: drop one, or keep a shorter prefix for several";
}

// The names of some keys with this prefix, from the cursor on, which moves. 0: there are no more.
std::vector<std::string> NextNames(const data::Table& table, std::string_view prefix,
                                   uint64_t* cursor) {
  constexpr size_t kAtOnce = 8;
  const bool is_tagged = data::HasHashTag(prefix);
  const uint16_t slot = KeySlot(prefix);
  if (is_tagged && *cursor == 0) *cursor = data::Table::SlotCursor(slot);
  std::vector<std::string> names;
  size_t bytes = 0;
  for (size_t seen = 0; seen < kFillKeys && bytes < kFillBytes; seen += kAtOnce) {
    *cursor = table.Scan(*cursor, kAtOnce, [&](data::Object* object) {
      if (!object->key().starts_with(prefix)) return;
      names.emplace_back(object->key());
      bytes += object->key().size();
      if (object->type() == data::ObjectType::kString) {
        bytes += object->cold() ? kColdFillBytes : object->value_size();
      }
    });
    if (is_tagged && data::Table::CursorSlot(*cursor) != slot) *cursor = 0;
    if (*cursor == 0) break;
  }
  return names;
}

// False, with an error replied, when a history can't have the key.
bool FitsHistory(ExecContext& ctx, std::string_view prefix, const std::string& name) {
  constexpr size_t kMostShown = 256;
  // The value of another type isn't needed.
  const data::Keyspace& keyspace = ctx.partition().keyspace();
  const data::Object* const object = keyspace.Logical(ctx.db())->table.Find(keyspace.Hash(name));
  const bool is_string = object == nullptr || object->type() == data::ObjectType::kString;
  const engine::Key key = is_string ? ctx.Peek(name) : ctx.FindForWriteIn(ctx.db(), name);
  if (!key || (is_string && key.object->value_size() <= data::kMaxHistoryValue)) return true;
  const std::string shown = ", and '" + name.substr(0, kMostShown);
  ctx.Error(is_string ? std::string(engine::kValueTooLargeForHistory) + shown + "' has more"
                      : engine::OnlyStringsIn(prefix) + shown + "' is a " +
                            std::string(data::TypeName(key.object->type())));
  return false;
}

}  // namespace

bool HasAllPartitions(ExecContext& ctx) {
  if (ctx.HasAllKeys()) return true;
  ctx.Error(engine::kTryAgain);
  return false;
}

bool HasNumbersLeft(ExecContext& ctx, const data::DatabaseMap& map) {
  if (map.next < data::kFirstReservedDatabase - data::kLogicalDatabases - data::kMaxHistories)
    return true;
  ctx.Error("ERR all database numbers of this partition are used up");
  return false;
}

HistoryParts FindHistory(ExecContext& ctx, std::string_view prefix) {
  const bool is_tagged = data::HasHashTag(prefix);
  HistoryParts parts;
  for (Partition* const partition : ctx.partitions()) {
    if (is_tagged && !partition->Owns(KeySlot(prefix))) continue;
    ctx.DependsOn(partition);
    const data::Database* const database = partition->keyspace().Logical(ctx.db());
    const data::NameIndex* const index = database->HistoryOf(prefix);
    if (index == nullptr || index->history.opened != 0) {
      ctx.Error(index == nullptr ? engine::kNoHistory : engine::kHistoryNotReady);
      return {};
    }
    parts.push_back({partition, database, index});
  }
  CHECK(!parts.empty());
  return parts;
}

uint64_t NewestOf(const HistoryParts& parts) {
  uint64_t newest = 0;
  for (const HistoryPart& part : parts) {
    newest = std::max(newest, part.partition->histories().NewestOf(part.index->history));
  }
  return newest;
}

namespace {

// HISTORY OPEN prefix milliseconds bytes. Answers History::opened.
void HistoryOpen(ExecContext& ctx) {
  History wanted;
  wanted.db = ctx.db();
  wanted.prefix = ctx.args[2];
  wanted.is_numbered = data::HasHashTag(wanted.prefix);
  if (!ParseUint64(ctx.args[3], &wanted.keep_ms) || !ParseUint64(ctx.args[4], &wanted.keep_bytes)) {
    return ctx.Error(engine::kNotInteger);
  }
  if (!UseAllPartitions(ctx)) return;
  if (const std::string why = WhyNoHistory(ctx, wanted.prefix); !why.empty()) return ctx.Error(why);
  for (const Partition* partition : ctx.partitions()) {
    if (!HasNumbersLeft(ctx, partition->keyspace().map())) return;
  }
  const History* const old = Named(ctx, HistoriesOf(ctx.partition()), wanted.prefix);
  // Programs send it whenever they start.
  if (old != nullptr && old->keep_ms == wanted.keep_ms && old->keep_bytes == wanted.keep_bytes) {
    return ctx.reply.Integer(static_cast<int64_t>(old->opened));
  }
  const bool goes_on = old != nullptr && old->has_past() == wanted.has_past();
  // FILL would be refused, when the old one is gone already.
  const std::string_view no_room = ctx.WhyRefused(engine::kWrite | engine::kDenyOom);
  if (!goes_on && !no_room.empty()) return ctx.Error(no_room);
  wanted.opened = goes_on ? old->opened : ctx.NewToken();
  ChangeTables(ctx, [&](Partition& partition, data::DatabaseMap* map) {
    data::HistoryTable& table = map->histories;
    History* const same = Named(ctx, &table, wanted.prefix);
    if (goes_on) {
      same->keep_ms = wanted.keep_ms;
      same->keep_bytes = wanted.keep_bytes;
      return;
    }
    if (same != nullptr) DropFrom(partition, *same, &table);
    History& history = table.all.emplace_back(wanted);
    history.id = map->next++;
    // A client that had all changes of the last one must not take this one for the same.
    const auto used = table.used_numbers.find(KeySlot(history.prefix));
    if (history.is_numbered && used != table.used_numbers.end()) history.begin = used->second + 1;
    // There may have been one in the time that a restore or recovery has lost.
    if (history.is_numbered && partition.keyspace().ahead_ms() != 0)
      history.begin = std::max(history.begin, data::NumberAbove(wanted.opened));
  });
  ctx.reply.Integer(static_cast<int64_t>(wanted.opened));
}

// HISTORY FILL partition prefix cursor CHECK | TAKE. Answers the next cursor, 0 at the end.
void HistoryFill(ExecContext& ctx) {
  const std::string_view prefix = ctx.args[3];
  uint64_t cursor;
  if (!ParseUint64(ctx.args[4], &cursor)) return ctx.Error(engine::kNotInteger);
  ctx.DependsOnAll();
  if (const std::string why = WhyNoHistory(ctx, prefix); !why.empty()) return ctx.Error(why);
  const History* const history = Named(ctx, HistoriesOf(ctx.partition()), prefix);
  const bool takes = ctx.args[5] == "TAKE";
  // Nothing else can be in a history. One that is gone or ready is for READY to report.
  if (takes != (history != nullptr) || (takes && history->opened == 0)) return ctx.reply.Bulk("0");
  // Not before: a shorter time for a history that exists may be what makes room.
  const std::string_view no_room = ctx.WhyRefused(engine::kWrite | engine::kDenyOom);
  if (!no_room.empty()) return ctx.Error(no_room);
  const std::vector<std::string> names =
      NextNames(ctx.partition().keyspace().Logical(ctx.db())->table, prefix, &cursor);
  for (const std::string& name : names) {
    if (!FitsHistory(ctx, prefix, name)) return;
  }
  for (size_t i = 0; i < names.size() && takes && ctx.wanted().empty(); ++i) {
    engine::Key key = ctx.Peek(names[i]);
    // By a client's write, or by a KEEP through another node. The key's own word isn't enough: it
    // may be loaded from the record of a history that was dropped.
    const bool is_taken = key && key.object->in_history() &&
                          ctx.partition().histories().HasGiven(*history, key.object->revision());
    if (key && !is_taken) ctx.TakeIntoHistory(&key);
  }
  ctx.reply.Bulk(std::to_string(cursor));
}

// HISTORY READY prefix opened
void HistoryReady(ExecContext& ctx) {
  const std::string_view prefix = ctx.args[2];
  if (!UseAllPartitions(ctx)) return;
  const History* const found = Named(ctx, HistoriesOf(ctx.partition()), prefix);
  if (found != nullptr && found->opened == 0) return ctx.reply.Ok();
  if (found == nullptr || std::to_string(found->opened) != ctx.args[3]) {
    return ctx.Error("ERR another client has dropped the history meanwhile");
  }
  ChangeTables(ctx, [&](Partition& partition, data::DatabaseMap* map) {
    History& history = *Named(ctx, &map->histories, prefix);
    engine::Histories& histories = partition.histories();
    history.begin = history.is_numbered ? histories.NewestOf(history)
                                        : histories.RevisionIn(history, ctx.now_ms());
    history.begin_ms = ctx.now_ms();
    history.opened = 0;
  });
  ctx.reply.Ok();
}

void HistoryDrop(ExecContext& ctx) {
  const std::string_view prefix = ctx.args[2];
  if (!UseAllPartitions(ctx)) return;
  if (Named(ctx, HistoriesOf(ctx.partition()), prefix) == nullptr) return ctx.reply.Integer(0);
  ChangeTables(ctx, [&](Partition& partition, data::DatabaseMap* map) {
    DropFrom(partition, *Named(ctx, &map->histories, prefix), &map->histories);
  });
  ctx.reply.Integer(1);
}

// HISTORY ABANDON prefix opened. Drops the history, unless another KEEP has got it ready or made it
// anew. Answers whether there is none now.
void HistoryAbandon(ExecContext& ctx) {
  const std::string_view prefix = ctx.args[2];
  if (!UseAllPartitions(ctx)) return;
  const History* const found = Named(ctx, HistoriesOf(ctx.partition()), prefix);
  if (found == nullptr) return ctx.reply.Integer(1);
  if (found->opened == 0 || std::to_string(found->opened) != ctx.args[3])
    return ctx.reply.Integer(0);
  HistoryDrop(ctx);
}

// HISTORY CLOSE partition prefix revision. Answers the history's newest revision in the partition,
// and the entry up to which a node has to have its log final to know all up to both.
void HistoryClose(ExecContext& ctx) {
  uint64_t revision;
  if (!ParseUint64(ctx.args[4], &revision)) return ctx.Error(kBadRevision);
  const HistoryParts parts = FindHistory(ctx, ctx.args[3]);
  if (parts.empty()) return;
  const uint64_t newest = NewestOf(parts);
  if (newest < revision && !parts[0].index->history.is_numbered) {
    ctx.CloseRevision(parts[0].partition, revision);
  }
  ctx.reply.Array(2);
  ctx.reply.Integer(static_cast<int64_t>(newest));
  ctx.reply.Integer(static_cast<int64_t>(ctx.gate_index()));
}

void HistoryTrim(ExecContext& ctx) {
  uint64_t revision;
  if (!ParseUint64(ctx.args[3], &revision)) return ctx.Error(kBadRevision);
  if (!UseAllPartitions(ctx)) return;
  const HistoryParts parts = FindHistory(ctx, ctx.args[2]);
  if (parts.empty()) return;
  const History& history = parts[0].index->history;
  if (history.prefix != ctx.args[2]) {
    return ctx.Error("ERR a history is trimmed as a whole: name '" + history.prefix + "'");
  }
  const uint64_t newest = NewestOf(parts);
  if (revision > newest && history.is_numbered) return ctx.Error(engine::kFutureRevision);
  if (revision > newest && revision > ctx.NewToken()) return ctx.Error(engine::kFutureRevision);
  // Not above the last change: a client that has all of them may go on.
  for (const HistoryPart& part : parts) {
    ctx.TrimHistory(part.partition, part.index->history, std::min(revision, newest));
  }
  ctx.reply.Ok();
}

void HistoryList(ExecContext& ctx) {
  if (!UseAllPartitions(ctx)) return;
  std::vector<const History*> all;
  for (const History& history : HistoriesOf(ctx.partition()).all) {
    if (history.db == ctx.db()) all.push_back(&history);
  }
  std::ranges::sort(all, {}, &History::prefix);
  ctx.reply.Array(all.size());
  for (const History* history : all) {
    uint64_t begin = 0;
    uint64_t keys = 0;
    uint64_t bytes = 0;
    for (const Partition* partition : ctx.partitions()) {
      if (!HasKeysOf(*partition, *history)) continue;
      const data::NameIndex& index =
          *partition->keyspace().Logical(ctx.db())->HistoryOf(history->prefix);
      begin = std::max(begin, partition->keyspace().marks().BeginOf(index.history));
      keys += index.names.size();
      bytes += partition->histories().PastBytes(index.history.id);
    }
    ctx.reply.Array(6);
    ctx.reply.Bulk(history->prefix);
    ctx.reply.Integer(static_cast<int64_t>(history->keep_ms));
    ctx.reply.Integer(static_cast<int64_t>(history->keep_bytes));
    history->opened != 0 ? ctx.reply.Null() : ctx.reply.Integer(static_cast<int64_t>(begin));
    ctx.reply.Integer(static_cast<int64_t>(keys));
    ctx.reply.Integer(static_cast<int64_t>(bytes));
  }
}

constexpr uint32_t kByItself = kNoscript | kNoMulti;
// Of what nodes ask each other for a client's request.
constexpr uint32_t kHistoryStep = kByItself | kAdmin | kInternal | kSkipMonitor;

constexpr Row kHistoryRows[] = {
    Row("history|open", HistoryOpen, 5, kWrite | kHistoryStep, "0.3.0", "prefix milliseconds bytes",
        "Begins to record changes; HISTORY KEEP sends this", "O(1)")
        .RunsOn(Route::kKeys)
        .NeedsEveryPartition()
        .RunsInEach(),
    Row("history|fill", HistoryFill, 6, kWrite | kHistoryStep, "0.3.0",
        "partition prefix cursor <CHECK | TAKE>",
        "Takes some keys into a history; HISTORY KEEP sends this", "O(1)")
        .RunsOn(Route::kPartition)
        .ReadsOtherKeys(),
    Row("history|ready", HistoryReady, 4, kWrite | kHistoryStep, "0.3.0", "prefix opened",
        "Lets a history be read; HISTORY KEEP sends this", "O(1)")
        .RunsOn(Route::kKeys)
        .NeedsEveryPartition()
        .RunsInEach(),
    Row("history|abandon", HistoryAbandon, 4, kWrite | kHistoryStep, "0.4.0", "prefix opened",
        "Drops a history that can't take in its keys; HISTORY KEEP sends this", "O(N) for N keys")
        .RunsOn(Route::kKeys)
        .NeedsEveryPartition()
        .RunsInEach(),
    Row("history|close", HistoryClose, 5, kReadonly | kHistoryStep, "0.3.0",
        "partition prefix revision", "Closes a revision in a partition; nodes send this", "O(1)")
        .RunsOn(Route::kPartition)
        .Traits(kOnlyClosesRevisions),
    Row("history|drop", HistoryDrop, 3, kWrite | kAdmin | kByItself, "0.3.0", "prefix",
        "Forgets the order and the past of the keys with a prefix", "O(N) for N keys")
        .RunsOn(Route::kKeys)
        .NeedsEveryPartition()
        .RunsInEach(),
    Row("history|trim", HistoryTrim, 4, kWrite | kAdmin | kByItself, "0.3.0", "prefix revision",
        "Forgets what a history was before a revision", "O(1)")
        .RunsOn(Route::kKeys)
        .NeedsEveryPartition(),
    Row("history|list", HistoryList, 2, kAdmin, "0.3.0", "",
        "Describes the histories of this database", "O(N) for N histories")
        .RunsOn(Route::kKeys, Merge::kHistories)
        .NeedsEveryPartition()
        .RunsInEach(),
};

}  // namespace

Rows HistoryRows() { return kHistoryRows; }

}  // namespace holdfast::commands
