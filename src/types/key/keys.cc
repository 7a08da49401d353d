// Keys of any type.
#include <string>

#include "base/numbers.h"
#include "data/objects/element_expiries.h"
#include "partition/context.h"
#include "partition/memory/store_copies.h"
#include "types/key/keys.h"
#include "types/options.h"
#include "types/rows.h"
#include "types/whole_collection.h"

namespace holdfast::commands {
namespace {

using engine::ExecContext;
using engine::Expiry;
using engine::Key;

constexpr std::string_view kSameObject = "ERR source and destination objects are the same";

// Whether ExecContext::Copy gives the source's elements to the target, without visiting them. A
// copy that is made in a transaction or script may be wanted before it is in the store.
bool IsHandedOver(const ExecContext& ctx, const Key& source, const Key& target, bool moves) {
  const uint64_t records = source.object->collection()->records();
  return records > (moves ? engine::kMovedWhole : engine::kCopiedWhole) &&
         (moves || !ctx.caller.in_transaction) && ctx.MayCopy(source, target, moves);
}

// Asked before Duplicate: see ExecContext::NeedsTime.
[[nodiscard]] bool NeedsTimeToDuplicate(ExecContext& ctx, const Key& source, const Key& target,
                                        bool moves) {
  const data::Collection* collection = source.object->collection();
  return collection != nullptr && !IsHandedOver(ctx, source, target, moves) &&
         ctx.NeedsTime(collection->records());
}

// Writes what `source` holds to `target`, with its expiry time and fence, over whatever is there.
// Collections have no fence: only a SET takes one. `moves`: the source is deleted next.
void WriteDuplicate(ExecContext& ctx, Key* from, Key* target, bool moves) {
  const Key& source = *from;
  const Expiry expiry = ctx.ExpiryOf(source);
  if (const data::Collection* collection = source.object->collection()) {
    if (IsHandedOver(ctx, source, *target, moves)) {
      if (*target) ctx.Delete(target);
      ctx.Copy(from, target, moves);
      return;
    }
    WholeCollection copy(ctx, source.object->type(), collection->records(),
                         collection->MemoryBytes());
    collection->ForEach(
        [&copy](std::string_view element, std::string_view value) { copy.Put(element, value); });
    if (const data::ElementExpiries* expiries = collection->expiries()) {
      expiries->VisitUntil(INT64_MAX, [&copy](std::string_view element, int64_t at_ms) {
        copy.SetExpiry(element, at_ms);
        return true;
      });
    }
    const std::string head = collection->Head();
    // While others ran, its value may have come into memory, and that is another object.
    if (*target) *target = ctx.FindForWriteIn(target->db, target->hashed.key);
    if (*target) ctx.Delete(target);
    copy.Store(target, head);
    if (expiry.kind != Expiry::Kind::kClear) ctx.SetExpiry(target, expiry);
    return;
  }
  ctx.Put(target, source.object->type(), source.object->value(), expiry, source.object->raw(),
          source.object->fence());
}

// As WriteDuplicate; as in Redis the target is a new key also when one was there.
void Duplicate(ExecContext& ctx, Key* from, Key* target, bool moves) {
  const bool overwrites = static_cast<bool>(*target);
  const bool blessed = from->object->blessed();
  WriteDuplicate(ctx, from, target, moves);
  if (moves && *target && target->object->blessed() != blessed) ctx.Bless(target, blessed);
  if (overwrites) ctx.Notify(*target, engine::kNewKeyEvents, "new");
}

// DEL and UNLINK: freeing a value never stalls here, so that there is one way.
int64_t DeleteAll(ExecContext& ctx) {
  int64_t deleted = 0;
  for (size_t i = 1; i < ctx.args.size(); ++i) {
    ctx.LookAhead(1, i, 1);
    Key key = ctx.FindForWrite(ctx.args[i]);
    if (!key) continue;
    DeleteKey(ctx, &key);
    ++deleted;
  }
  return deleted;
}

void RenameKey(ExecContext& ctx, bool only_if_free) {
  Key source = ctx.FindForWrite(ctx.args[1]);
  if (!source) {
    ctx.Error(engine::kNoSuchKey);
    return;
  }
  if (!IsNotLock(ctx, source)) return;
  const bool same = ctx.args[1] == ctx.args[2];
  Key target = same ? source : ctx.FindForWriteIn(ctx.db(), ctx.args[2]);
  if (only_if_free && target) {
    ctx.reply.Integer(0);
    return;
  }
  if (!same) {
    if (!IsNotLock(ctx, target)) return;
    if (NeedsTimeToDuplicate(ctx, source, target, /*moves=*/true)) return;
    const std::optional<data::ObjectType> before = TypeOf(target);
    const data::ObjectType type = source.object->type();
    Duplicate(ctx, &source, &target, /*moves=*/true);
    ctx.Delete(&source);
    ctx.Notify(source, engine::kGenericEvents, "rename_from");
    ctx.Notify(target, engine::kGenericEvents, "rename_to");
    NotifyOverwritten(ctx, target, before, type);
  }
  if (only_if_free) {
    ctx.reply.Integer(1);
  } else {
    ctx.reply.Ok();
  }
}

struct CopyOptions {
  uint32_t db = 0;
  bool replace = false;
};

bool ParseCopyOptions(ExecContext& ctx, CopyOptions* options) {
  options->db = ctx.db();
  for (size_t i = 3; i < ctx.args.size(); ++i) {
    if (EqualsIgnoreCase(ctx.args[i], "REPLACE")) {
      options->replace = true;
    } else if (EqualsIgnoreCase(ctx.args[i], "DB") && i + 1 < ctx.args.size()) {
      int64_t number;
      if (!ParseDatabaseNumber(ctx, ++i, {}, &number)) return false;
      if (!CheckDatabase(ctx, number, &options->db)) return false;
    } else {
      ctx.Error(engine::kSyntaxError);
      return false;
    }
  }
  return true;
}

}  // namespace

bool ParseDatabaseNumber(ExecContext& ctx, size_t i, std::string_view error, int64_t* number) {
  if (!ctx.ParseInt(i, number, error.empty() ? engine::kNotInteger : error)) return false;
  if (*number >= INT32_MIN && *number <= INT32_MAX) return true;
  ctx.Error(!error.empty() ? error
                           : "ERR value is out of range, value must between -2147483648 and "
                             "2147483647");
  return false;
}

bool CheckDatabase(ExecContext& ctx, int64_t number, uint32_t* db) {
  if (const auto why = ctx.partition().host()->WhyNoDatabase(number); !why.empty()) {
    ctx.Error(why);
    return false;
  }
  *db = static_cast<uint32_t>(number);
  return true;
}

namespace {

void Del(ExecContext& ctx) { ctx.reply.Integer(DeleteAll(ctx)); }

void Exists(ExecContext& ctx) {
  int64_t found = 0;
  for (size_t i = 1; i < ctx.args.size(); ++i) {
    ctx.LookAhead(1, i, 1);
    found += ctx.FindToShow(ctx.args[i]) ? 1 : 0;
  }
  ctx.reply.Integer(found);
}

void Touch(ExecContext& ctx) {
  int64_t found = 0;
  for (size_t i = 1; i < ctx.args.size(); ++i) {
    ctx.LookAhead(1, i, 1);
    found += ctx.FindForRead(ctx.args[i]) ? 1 : 0;
  }
  ctx.reply.Integer(found);
}

void Type(ExecContext& ctx) {
  const Key key = ctx.FindToShow(ctx.args[1]);
  ctx.reply.Simple(key ? data::TypeName(key.object->type()) : "none");
}

void Rename(ExecContext& ctx) { RenameKey(ctx, false); }
void Renamenx(ExecContext& ctx) { RenameKey(ctx, true); }

void Copy(ExecContext& ctx) {
  CopyOptions options;
  if (!ParseCopyOptions(ctx, &options)) return;
  if (options.db == ctx.db() && ctx.args[1] == ctx.args[2]) {
    ctx.Error(kSameObject);
    return;
  }
  Key source = ctx.FindForRead(ctx.args[1]);
  if (!source) {
    ctx.reply.Integer(0);
    return;
  }
  if (!IsNotLock(ctx, source)) return;
  Key target = ctx.FindForWriteIn(options.db, ctx.args[2]);
  if (target && !options.replace) {
    ctx.reply.Integer(0);
    return;
  }
  if (!IsNotLock(ctx, target)) return;
  if (NeedsTimeToDuplicate(ctx, source, target, /*moves=*/false)) return;
  const std::optional<data::ObjectType> before = TypeOf(target);
  const data::ObjectType type = source.object->type();
  Duplicate(ctx, &source, &target, /*moves=*/false);
  ctx.Notify(target, engine::kGenericEvents, "copy_to");
  NotifyOverwritten(ctx, target, before, type);
  ctx.reply.Integer(1);
}

void Move(ExecContext& ctx) {
  int64_t number;
  uint32_t db;
  if (!ParseDatabaseNumber(ctx, 2, {}, &number) || !CheckDatabase(ctx, number, &db)) return;
  if (db == ctx.db()) {
    ctx.Error(kSameObject);
    return;
  }
  Key source = ctx.FindForWrite(ctx.args[1]);
  if (source && !IsNotLock(ctx, source)) return;
  Key target = ctx.FindForWriteIn(db, ctx.args[1]);
  if (!source || target) {
    ctx.reply.Integer(0);
    return;
  }
  if (NeedsTimeToDuplicate(ctx, source, target, /*moves=*/true)) return;
  Duplicate(ctx, &source, &target, /*moves=*/true);
  ctx.Delete(&source);
  ctx.Notify(source, engine::kGenericEvents, "move_from");
  ctx.Notify(target, engine::kGenericEvents, "move_to");
  ctx.reply.Integer(1);
}

bool IsDatabaseOfCopy(engine::Args args, size_t i) {
  return i > 3 && EqualsIgnoreCase(args[i - 1], "DB");
}

bool IsDatabaseOfMove(engine::Args, size_t i) { return i == 2; }

constexpr Row kKeyRows[] = {
    Row("del", Del, -2, kWrite, KeysFrom(1, -1, 1, kKeyRm | kKeyDelete), "1.0.0", "key [key ...]",
        "Deletes keys, and counts those that existed", "O(N) for N keys")
        .RunsOn(Route::kMultiPartition, Merge::kSumIntegers)
        .Values(ValueUse::kNever)
        .Tips("request_policy:multi_shard response_policy:agg_sum"),
    Row("unlink", Del, -2, kWrite | kFast, KeysFrom(1, -1, 1, kKeyRm | kKeyDelete), "4.0.0",
        "key [key ...]", "The same as DEL: both free large values in the background",
        "O(N) for N keys")
        .RunsOn(Route::kMultiPartition, Merge::kSumIntegers)
        .Values(ValueUse::kNever)
        .Tips("request_policy:multi_shard response_policy:agg_sum"),
    Row("exists", Exists, -2, kReadonly | kFast, KeysFrom(1, -1, 1, kKeyRo), "1.0.0",
        "key [key ...]", "Counts how many of the named keys are there", "O(N) for N keys")
        .RunsOn(Route::kMultiPartition, Merge::kSumIntegers)
        .Values(ValueUse::kNever)
        .Tips("request_policy:multi_shard response_policy:agg_sum"),
    Row("touch", Touch, -2, kReadonly | kFast, KeysFrom(1, -1, 1, kKeyRo), "3.2.1", "key [key ...]",
        "Marks keys as just used, and counts those that exist", "O(N) for N keys")
        .RunsOn(Route::kMultiPartition, Merge::kSumIntegers)
        .Values(ValueUse::kNever)
        .Tips("request_policy:multi_shard response_policy:agg_sum")
        .Traits(kAlwaysTouches),
    Row("type", Type, 2, kReadonly | kFast, KeyAt(1, kKeyRo), "1.0.0", "key",
        "Names the kind of value that a key holds", "O(1)")
        .Values(ValueUse::kNever),
    Row("rename", Rename, 3, kWrite, KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete), "1.0.0",
        "key newkey", "Gives a key another name, and replaces what had that name",
        "O(N) for N elements, at most")
        .MoreKeys(KeyAt(2, kKeyOw | kKeyUpdate))
        .Values(ValueUse::kOfFirstKey),
    Row("renamenx", Renamenx, 3, kWrite | kFast, KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete),
        "1.0.0", "key newkey", "Gives a key another name, unless that name is taken",
        "O(N) for N elements, at most")
        .MoreKeys(KeyAt(2, kKeyOw | kKeyInsert))
        .Values(ValueUse::kOfFirstKey),
    Row("copy", Copy, -3, kWrite | kDenyOom, KeyAt(1, kKeyRo | kKeyAccess), "6.2.0",
        "source destination [DB destination-db] [REPLACE]",
        "Duplicates a key, with its time to live", "O(N) for N elements")
        .MoreKeys(KeyAt(2, kKeyOw | kKeyUpdate))
        .Values(ValueUse::kOfFirstKey)
        .Databases(DatabaseUse::kSelectedAndNamed, IsDatabaseOfCopy),
    Row("move", Move, 3, kWrite | kFast, KeyAt(1, kKeyRw | kKeyAccess | kKeyUpdate), "1.0.0",
        "key db", "Transfers a key to a database that lacks it", "O(N) for N elements, at most")
        .Values(ValueUse::kOfFirstKey)
        .Databases(DatabaseUse::kSelectedAndNamed, IsDatabaseOfMove),
};

}  // namespace

Rows KeyRows() { return kKeyRows; }

}  // namespace holdfast::commands
