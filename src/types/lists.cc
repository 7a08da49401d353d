// Commands on one list.
#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/numbers.h"
#include "data/objects/list_object.h"
#include "partition/partition.h"
#include "types/list_change.h"
#include "types/lists.h"
#include "types/options.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using data::ListObject;
using data::ObjectType;
using engine::ExecContext;
using engine::Key;

constexpr std::string_view kMustBePositive = "ERR value is out of range, must be positive";

// The list that the command reads; false, with WRONGTYPE replied, when the key is something else.
bool FindList(ExecContext& ctx, const ListObject** list) {
  const Key key = ctx.FindForRead(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kList)) return false;
  *list = ListAt(key);
  return true;
}

void PushCommand(ExecContext& ctx, End end, bool only_if_there) {
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kList)) return;
  if (only_if_there && !key) {
    ctx.reply.Integer(0);
    return;
  }
  ListChange change(ctx, &key);
  for (size_t i = 2; i < ctx.args.size(); ++i) change.Push(end, ctx.args[i]);
  change.Emit(PushEvent(end));
  ctx.reply.Integer(static_cast<int64_t>(change.size() + ctx.AbsentElements()));
}

void PopCommand(ExecContext& ctx, End end) {
  if (ctx.args.size() > 3) {
    ctx.ErrorArity();
    return;
  }
  int64_t count = 1;
  const bool has_count = ctx.args.size() == 3;
  if (has_count && (!ParseInt64(ctx.args[2], &count) || count < 0)) {
    ctx.Error(kMustBePositive);
    return;
  }
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kList)) return;
  if (!key) {
    has_count ? ctx.reply.NullArray() : ctx.reply.Null();
    return;
  }
  const Items items = Pop(ctx, &key, end, static_cast<uint64_t>(count));
  if (has_count) {
    ReplyItems(ctx, items);
  } else {
    ctx.reply.Bulk(items[0]);
  }
}

// The part [first, end) of a list that two indexes of a client mean.
std::pair<uint64_t, uint64_t> PartOf(int64_t start, int64_t stop, uint64_t list_size) {
  const auto size = static_cast<int64_t>(list_size);
  if (start < 0) start = std::max<int64_t>(start + size, 0);
  if (stop < 0) stop += size;
  stop = std::min(stop, size - 1);
  if (start > stop) return {0, 0};
  return {static_cast<uint64_t>(start), static_cast<uint64_t>(stop) + 1};
}

// The item of an index of a client, which counts from the end when negative.
std::optional<ListObject::Item> ItemAt(const ListObject& list, int64_t index) {
  if (index < 0) index += static_cast<int64_t>(list.size());
  if (index < 0 || static_cast<uint64_t>(index) >= list.size()) return std::nullopt;
  return list.At(static_cast<uint64_t>(index));
}

struct LposOptions {
  int64_t rank = 1;
  int64_t count = -1;  // not given: one, and no array
  int64_t max_length = 0;
};

bool ParseLposOptions(ExecContext& ctx, LposOptions* options) {
  for (size_t i = 3; i < ctx.args.size(); i += 2) {
    const bool has_value = i + 1 < ctx.args.size();
    if (has_value && EqualsIgnoreCase(ctx.args[i], "RANK")) {
      if (!ctx.ParseInt(i + 1, &options->rank)) return false;
      if (options->rank == 0) {
        ctx.Error(
            "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second "
            "... or use negative to start from the end of the list");
        return false;
      }
      if (options->rank == INT64_MIN) {
        ctx.Error("ERR value is out of range, must be greater than -9223372036854775808");
        return false;
      }
    } else if (has_value && EqualsIgnoreCase(ctx.args[i], "COUNT")) {
      if (!ParseInt64(ctx.args[i + 1], &options->count) || options->count < 0) {
        ctx.Error("ERR COUNT can't be negative");
        return false;
      }
    } else if (has_value && EqualsIgnoreCase(ctx.args[i], "MAXLEN")) {
      if (!ParseInt64(ctx.args[i + 1], &options->max_length) || options->max_length < 0) {
        ctx.Error("ERR MAXLEN can't be negative");
        return false;
      }
    } else {
      ctx.Error(engine::kSyntaxError);
      return false;
    }
  }
  return true;
}

}  // namespace

Items Pop(ExecContext& ctx, Key* key, End end, uint64_t count) {
  Items popped;
  ListChange change(ctx, key);
  const ListObject* list = ListAt(*key);
  count = std::min(count, list->size());
  if (count == 0) return popped;
  list->Walk(end == End::kFront ? 0 : list->size() - 1, end == End::kBack,
             [&](const ListObject::Item& item) {
               popped.emplace_back(item.value);
               return popped.size() < count;
             });
  change.Trim(end, count);
  change.Emit(PopEvent(end));
  return popped;
}

void ReplyItems(ExecContext& ctx, const Items& items) {
  ctx.reply.Array(items.size());
  for (const std::string& item : items) ctx.reply.Bulk(item);
}

void StoreList(ExecContext& ctx, Key* key, std::span<const std::string_view> items,
               std::string_view event) {
  if (*key && items.empty()) {
    DeleteKey(ctx, key);
  } else if (*key) {
    NotifyOverwritten(ctx, *key, TypeOf(*key), ObjectType::kList);
    ctx.Delete(key);
  }
  ListChange change(ctx, key);
  for (const std::string_view item : items) change.Push(End::kBack, item);
  change.Emit(event);
}

namespace {

void Lpush(ExecContext& ctx) { PushCommand(ctx, End::kFront, false); }
void Rpush(ExecContext& ctx) { PushCommand(ctx, End::kBack, false); }
void Lpushx(ExecContext& ctx) { PushCommand(ctx, End::kFront, true); }
void Rpushx(ExecContext& ctx) { PushCommand(ctx, End::kBack, true); }
void Lpop(ExecContext& ctx) { PopCommand(ctx, End::kFront); }
void Rpop(ExecContext& ctx) { PopCommand(ctx, End::kBack); }

void Llen(ExecContext& ctx) {
  const ListObject* list;
  if (!FindList(ctx, &list)) return;
  ctx.reply.Integer(list != nullptr ? static_cast<int64_t>(list->size() + ctx.AbsentElements())
                                    : 0);
}

void Lindex(ExecContext& ctx) {
  const ListObject* list;
  if (!FindList(ctx, &list)) return;
  int64_t index;
  if (list == nullptr) {
    ctx.reply.Null();
    return;
  }
  if (!ctx.ParseInt(2, &index)) return;
  const std::optional<ListObject::Item> item = ItemAt(*list, index);
  if (item.has_value()) {
    ctx.reply.Bulk(item->value);
  } else {
    ctx.reply.Null();
  }
}

void Lset(ExecContext& ctx) {
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!key) {
    ctx.Error(engine::kNoSuchKey);
    return;
  }
  if (!ctx.IsOrMissing(key, ObjectType::kList)) return;
  int64_t index;
  if (!ctx.ParseInt(2, &index)) return;
  const std::optional<ListObject::Item> item = ItemAt(*ListAt(key), index);
  if (!item.has_value()) {
    ctx.Error(engine::kOutOfRange);
    return;
  }
  ListChange change(ctx, &key);
  change.Set(item->position, ctx.args[3]);
  change.Emit("lset");
  ctx.reply.Ok();
}

void Lrange(ExecContext& ctx) {
  int64_t start;
  int64_t stop;
  if (!ctx.ParseInt(2, &start) || !ctx.ParseInt(3, &stop)) return;
  const ListObject* list;
  if (!FindList(ctx, &list)) return;
  const auto [first, end] = PartOf(start, stop, list != nullptr ? list->size() : 0);
  if (ctx.NeedsTime(end - first)) return;
  ctx.reply.Array(end - first);
  if (first == end) return;
  uint64_t left = end - first;
  list->Walk(first, false, [&](const ListObject::Item& item) {
    ctx.reply.Bulk(item.value);
    // Meanwhile items of the middle could come in, which the walk wouldn't survive.
    if (list->middle() == nullptr) ctx.GiveWay();
    return --left > 0;
  });
}

void Ltrim(ExecContext& ctx) {
  int64_t start;
  int64_t stop;
  if (!ctx.ParseInt(2, &start) || !ctx.ParseInt(3, &stop)) return;
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kList)) return;
  if (key) {
    const ListObject* list = ListAt(key);
    const auto [first, end] = PartOf(start, stop, list->size());
    ListChange change(ctx, &key);
    const uint64_t size = list->size();
    change.Trim(End::kFront, first);
    change.Trim(End::kBack, size - end);
    change.Emit("ltrim");
    // As in Redis, also when nothing was removed.
    if (first == 0 && end == size) ctx.Notify(key, engine::kListEvents, "ltrim");
  }
  ctx.reply.Ok();
}

void Lrem(ExecContext& ctx) {
  int64_t count;
  if (!ctx.ParseInt(2, &count)) return;
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kList)) return;
  int64_t removed = 0;
  if (key) {
    const ListObject* list = ListAt(key);
    ListChange change(ctx, &key);
    // INT64_MIN has no opposite.
    const int64_t most = count == 0 || count == INT64_MIN ? INT64_MAX : std::abs(count);
    list->Walk(count < 0 ? list->size() - 1 : 0, count < 0, [&](const ListObject::Item& item) {
      if (item.value == ctx.args[3]) {
        change.Delete(item.position);
        ++removed;
      }
      return removed < most;
    });
    change.Emit("lrem");
  }
  ctx.reply.Integer(removed);
}

void Linsert(ExecContext& ctx) {
  const bool before = EqualsIgnoreCase(ctx.args[2], "BEFORE");
  if (!before && !EqualsIgnoreCase(ctx.args[2], "AFTER")) {
    ctx.Error(engine::kSyntaxError);
    return;
  }
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kList)) return;
  if (!key) {
    ctx.reply.Integer(0);
    return;
  }
  const ListObject* list = ListAt(key);
  uint64_t pivot = 0;
  bool found = false;
  list->Walk(0, false, [&](const ListObject::Item& item) {
    found = item.value == ctx.args[3];
    if (!found) ++pivot;
    return !found;
  });
  if (!found) {
    ctx.reply.Integer(-1);
    return;
  }
  const uint64_t at = before ? pivot : pivot + 1;
  ListChange change(ctx, &key);
  if (at == 0 || at == list->size()) {
    change.Push(at == 0 ? End::kFront : End::kBack, ctx.args[4]);
  } else {
    change.Insert(at, ctx.args[4]);
  }
  change.Emit("linsert");
  ctx.reply.Integer(static_cast<int64_t>(change.size()));
}

void Lpos(ExecContext& ctx) {
  LposOptions options;
  if (!ParseLposOptions(ctx, &options)) return;
  const ListObject* list;
  if (!FindList(ctx, &list)) return;
  std::vector<uint64_t> found;
  if (list != nullptr) {
    const bool backwards = options.rank < 0;
    const uint64_t most = options.count == 0  ? UINT64_MAX
                          : options.count < 0 ? 1
                                              : static_cast<uint64_t>(options.count);
    uint64_t skip = static_cast<uint64_t>(std::abs(options.rank)) - 1;
    uint64_t index = backwards ? list->size() - 1 : 0;
    int64_t looked_at = 0;
    list->Walk(index, backwards, [&](const ListObject::Item& item) {
      if (item.value == ctx.args[2] && skip-- == 0) {
        found.push_back(index);
        skip = 0;
      }
      index += backwards ? UINT64_MAX : 1;  // one back, or one on
      ++looked_at;
      return found.size() < most && (options.max_length == 0 || looked_at < options.max_length);
    });
  }
  if (options.count >= 0) {
    ctx.reply.Array(found.size());
  } else if (found.empty()) {
    ctx.reply.Null();
  }
  for (const uint64_t index : found) ctx.reply.Integer(static_cast<int64_t>(index));
}

// Of LINDEX and LRANGE, by which monitors look at the next jobs of a queue.
uint64_t EndsOfRange(engine::Args args) {
  constexpr int64_t kMostItems = 10'000;
  int64_t start;
  int64_t stop;
  if (!ParseInt64(args[2], &start) || !ParseInt64(args.back(), &stop)) return 0;
  if (start < 0 && start >= -kMostItems) return static_cast<uint64_t>(-start);
  return stop >= 0 && stop < kMostItems ? static_cast<uint64_t>(stop) + 1 : data::kAllItems;
}

constexpr Row kListRows[] = {
    Row("lpush", Lpush, -3, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyInsert), "1.0.0",
        "key element [element ...]", "Puts elements at the head of a list",
        "O(N) for N new elements")
        .Elements(ElementUse::kNone),
    Row("rpush", Rpush, -3, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyInsert), "1.0.0",
        "key element [element ...]", "Puts elements at the tail of a list",
        "O(N) for N new elements")
        .Elements(ElementUse::kNone),
    Row("lpushx", Lpushx, -3, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyInsert), "2.2.0",
        "key element [element ...]", "Does LPUSH, but creates no list", "O(N) for N new elements")
        .Elements(ElementUse::kNone),
    Row("rpushx", Rpushx, -3, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyInsert), "2.2.0",
        "key element [element ...]", "Does RPUSH, but creates no list", "O(N) for N new elements")
        .Elements(ElementUse::kNone),
    Row("lpop", Lpop, -2, kWrite | kFast, KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete), "1.0.0",
        "key [count]", "Takes elements from the head of a list", "O(count)")
        .Elements(ElementUse::kCountedEnd),
    Row("rpop", Rpop, -2, kWrite | kFast, KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete), "1.0.0",
        "key [count]", "Takes elements from the tail of a list", "O(count)")
        .Elements(ElementUse::kCountedEnd),
    Row("llen", Llen, 2, kReadonly | kFast, KeyAt(1, kKeyRo), "1.0.0", "key",
        "Counts the elements of a list", "O(1)")
        .Elements(ElementUse::kNone),
    Row("lindex", Lindex, 3, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "1.0.0", "key index",
        "Reads the element at an index of a list", "O(N) for N elements from the nearer end")
        .Ends(EndsOfRange),
    Row("lset", Lset, 4, kWrite | kDenyOom, KeyAt(1, kKeyRw | kKeyUpdate), "1.0.0",
        "key index element", "Replaces the element at an index of a list",
        "O(N) for N elements from the nearer end"),
    Row("lrange", Lrange, 4, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "1.0.0", "key start stop",
        "Reads the elements of a list between two indexes",
        "O(S + N) for S elements skipped and N read")
        .Ends(EndsOfRange),
    Row("ltrim", Ltrim, 4, kWrite, KeyAt(1, kKeyRw | kKeyDelete), "1.0.0", "key start stop",
        "Keeps only the elements of a list between two indexes", "O(N) for N elements deleted"),
    Row("lrem", Lrem, 4, kWrite, KeyAt(1, kKeyRw | kKeyDelete), "1.0.0", "key count element",
        "Deletes elements of a list that equal a value", "O(N) for N elements"),
    Row("linsert", Linsert, 5, kWrite | kDenyOom, KeyAt(1, kKeyRw | kKeyInsert), "2.2.0",
        "key <BEFORE | AFTER> pivot element",
        "Puts an element next to the first one that equals the pivot", "O(N) for N elements"),
    Row("lpos", Lpos, -3, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "6.0.6",
        "key element [RANK rank] [COUNT num-matches] [MAXLEN len]",
        "Finds where a list has a value", "O(N) for N elements searched"),
};

}  // namespace

Rows ListRows() { return kListRows; }

}  // namespace holdfast::commands
