// Hashes.
#include <cmath>
#include <string>
#include <utility>
#include <vector>

#include "base/numbers.h"
#include "data/objects/hash_object.h"
#include "partition/partition.h"
#include "types/hash/hash_change.h"
#include "types/options.h"
#include "types/random_picks.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using data::HashObject;
using data::ObjectType;
using engine::ExecContext;
using engine::Key;

// The hash that the command reads; false, with WRONGTYPE replied, when the key is something else.
bool FindHash(ExecContext& ctx, const HashObject** hash) {
  const Key key = ctx.FindForRead(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kHash)) return false;
  *hash = HashAt(key);
  return true;
}

void ReplyField(ExecContext& ctx, const HashObject* hash, std::string_view field) {
  const auto value = hash != nullptr ? hash->Find(field) : std::nullopt;
  if (value.has_value()) {
    ctx.reply.Bulk(*value);
  } else {
    ctx.reply.Null();
  }
}

// How many fields are new; nothing when an error was replied.
bool SetFields(ExecContext& ctx, int64_t* added) {
  if (ctx.args.size() % 2 != 0) {
    ctx.ErrorArity();
    return false;
  }
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kHash)) return false;
  HashChange change(ctx, &key);
  *added = 0;
  for (size_t i = 2; i < ctx.args.size(); i += 2) {
    *added += change.Put(ctx.args[i], ctx.args[i + 1]) ? 1 : 0;
  }
  change.Emit("hset");
  return true;
}

enum class Part : uint8_t { kFields, kValues };

void ReplyAll(ExecContext& ctx, Part part) {
  const HashObject* hash;
  if (!FindHash(ctx, &hash)) return;
  if (hash != nullptr && ctx.NeedsTime(hash->size())) return;
  ctx.reply.Array(hash != nullptr ? hash->size() : 0);
  if (hash == nullptr) return;
  hash->ForEach([&ctx, part](std::string_view field, std::string_view value) {
    ctx.GiveWay();
    ctx.reply.Bulk(part == Part::kFields ? field : value);
  });
}

using Field = std::pair<std::string_view, std::string_view>;

void Hset(ExecContext& ctx) {
  int64_t added;
  if (SetFields(ctx, &added)) ctx.reply.Integer(added);
}

void Hmset(ExecContext& ctx) {
  int64_t added;
  if (SetFields(ctx, &added)) ctx.reply.Ok();
}

void Hsetnx(ExecContext& ctx) {
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kHash)) return;
  if (key && HashAt(key)->Find(ctx.args[2]).has_value()) {
    ctx.reply.Integer(0);
    return;
  }
  HashChange change(ctx, &key);
  change.Put(ctx.args[2], ctx.args[3]);
  change.Emit("hset");
  ctx.reply.Integer(1);
}

void Hget(ExecContext& ctx) {
  const HashObject* hash;
  if (FindHash(ctx, &hash)) ReplyField(ctx, hash, ctx.args[2]);
}

void Hmget(ExecContext& ctx) {
  const HashObject* hash;
  if (!FindHash(ctx, &hash) || ctx.NeedsTime(ctx.args.size())) return;
  ctx.reply.Array(ctx.args.size() - 2);
  for (size_t i = 2; i < ctx.args.size() && !ctx.ReplyTooLong(UINT64_MAX); ++i) {
    ctx.GiveWay();
    ReplyField(ctx, hash, ctx.args[i]);
  }
}

void Hgetall(ExecContext& ctx) {
  const HashObject* hash;
  if (!FindHash(ctx, &hash)) return;
  if (hash != nullptr && ctx.NeedsTime(hash->size())) return;
  ctx.reply.Map(hash != nullptr ? hash->size() : 0);
  if (hash == nullptr) return;
  hash->ForEach([&ctx](std::string_view field, std::string_view value) {
    ctx.GiveWay();
    ctx.reply.Bulk(field);
    ctx.reply.Bulk(value);
  });
}

void Hkeys(ExecContext& ctx) { ReplyAll(ctx, Part::kFields); }
void Hvals(ExecContext& ctx) { ReplyAll(ctx, Part::kValues); }

void Hlen(ExecContext& ctx) {
  const HashObject* hash;
  if (!FindHash(ctx, &hash)) return;
  ctx.reply.Integer(hash != nullptr ? static_cast<int64_t>(hash->size() + ctx.AbsentElements())
                                    : 0);
}

void Hexists(ExecContext& ctx) {
  const HashObject* hash;
  if (!FindHash(ctx, &hash)) return;
  ctx.reply.Integer(hash != nullptr && hash->Find(ctx.args[2]).has_value() ? 1 : 0);
}

void Hstrlen(ExecContext& ctx) {
  const HashObject* hash;
  if (!FindHash(ctx, &hash)) return;
  const auto value = hash != nullptr ? hash->Find(ctx.args[2]) : std::nullopt;
  ctx.reply.Integer(value.has_value() ? static_cast<int64_t>(value->size()) : 0);
}

// The dispatcher has put the names of the fields in front of their values (dispatch/field_names.h).
void HimportSet(ExecContext& ctx) {
  Key key = ctx.FindForWrite(ctx.args[2]);
  if (!ctx.IsOrMissing(key, ObjectType::kHash)) return;
  if (key) ctx.Delete(&key);
  HashChange change(ctx, &key);
  for (size_t i = 3; i + 1 < ctx.args.size(); i += 2) change.Put(ctx.args[i], ctx.args[i + 1]);
  change.Emit("hset");
  ctx.reply.Ok();
}

void Hdel(ExecContext& ctx) {
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kHash)) return;
  HashChange change(ctx, &key);
  int64_t deleted = 0;
  for (size_t i = 2; i < ctx.args.size(); ++i) deleted += change.Delete(ctx.args[i]) ? 1 : 0;
  change.Emit("hdel");
  ctx.reply.Integer(deleted);
}

void Hincrby(ExecContext& ctx) {
  int64_t by;
  if (!ctx.ParseInt(3, &by)) return;
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kHash)) return;
  int64_t value = 0;
  const auto old = key ? HashAt(key)->Find(ctx.args[2]) : std::nullopt;
  if (old.has_value() && !ParseInt64(*old, &value)) {
    ctx.Error("ERR hash value is not an integer");
    return;
  }
  if (__builtin_add_overflow(value, by, &value)) {
    ctx.Error("ERR increment or decrement would overflow");
    return;
  }
  HashChange change(ctx, &key);
  change.PutValue(ctx.args[2], std::to_string(value));
  change.Emit("hincrby");
  ctx.reply.Integer(value);
}

void Hincrbyfloat(ExecContext& ctx) {
  long double by;
  if (!ParseLongDouble(ctx.args[3], &by)) {
    ctx.Error(engine::kNotFloat);
    return;
  }
  if (std::isnan(by) || std::isinf(by)) {
    ctx.Error("ERR value is NaN or Infinity");
    return;
  }
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kHash)) return;
  long double value = 0;
  const auto old = key ? HashAt(key)->Find(ctx.args[2]) : std::nullopt;
  if (old.has_value() && !ParseLongDouble(*old, &value)) {
    ctx.Error("ERR hash value is not a float");
    return;
  }
  value += by;
  if (std::isnan(value) || std::isinf(value)) {
    ctx.Error("ERR increment would produce NaN or Infinity");
    return;
  }
  const std::string text = FormatLongDouble(value);
  HashChange change(ctx, &key);
  change.PutValue(ctx.args[2], text);
  change.Emit("hincrbyfloat");
  ctx.reply.Bulk(text);
}

void Hscan(ExecContext& ctx) {
  uint64_t cursor;
  if (!ParseCursor(ctx, 2, &cursor)) return;
  const HashObject* hash;
  if (!FindHash(ctx, &hash)) return;
  ScanOptions options;
  if (hash != nullptr &&
      !ParseScanOptions(ctx, 3, /*has_type=*/false, &options, /*only_names=*/"NOVALUES")) {
    return;
  }
  const auto count = static_cast<uint64_t>(options.count);
  if (hash != nullptr && ctx.NeedsTime(std::min(count, hash->size()))) return;
  std::vector<Field> fields;
  cursor = hash == nullptr
               ? 0
               : hash->Scan(cursor, count, [&](std::string_view field, std::string_view value) {
                   ctx.GiveWay();
                   if (Matches(options.pattern, field)) fields.emplace_back(field, value);
                 });
  ctx.reply.Array(2);
  ctx.reply.Bulk(std::to_string(cursor));
  ctx.reply.Array(fields.size() * (options.only_names ? 1 : 2));
  for (const auto& [field, value] : fields) {
    ctx.GiveWay();
    ctx.reply.Bulk(field);
    if (!options.only_names) ctx.reply.Bulk(value);
  }
}

void Hrandfield(ExecContext& ctx) {
  if (ctx.args.size() == 2) {
    const HashObject* hash;
    if (!FindHash(ctx, &hash)) return;
    if (hash == nullptr) {
      ctx.reply.Null();
    } else {
      ctx.reply.Bulk(hash->Random(ctx.partition().rng()).first);
    }
    return;
  }
  int64_t count;
  if (!ParseRandomCount(ctx, &count)) return;
  const bool with_values = ctx.args.size() == 4 && EqualsIgnoreCase(ctx.args[3], "WITHVALUES");
  if (ctx.args.size() > 4 || (ctx.args.size() == 4 && !with_values)) {
    ctx.Error(engine::kSyntaxError);
    return;
  }
  const int64_t most = with_values ? INT64_MAX / 2 : INT64_MAX;
  if (count < -most || count > most) {
    ctx.Error("ERR value is out of range");
    return;
  }
  const HashObject* hash;
  if (!FindHash(ctx, &hash)) return;
  if (hash == nullptr) return ctx.reply.Array(0);
  if (ctx.NeedsTime(WorkOfPicks(count, hash->size()))) return;
  const uint64_t picks = PicksOf(count, hash->size());
  with_values ? ctx.reply.Pairs(picks) : ctx.reply.Array(picks);
  PickRandom<Field>(
      ctx, count, hash->size(), [&] { return hash->Random(ctx.partition().rng()); },
      [&](auto visit) {
        hash->ForEach(
            [&](std::string_view field, std::string_view value) { visit({field, value}); });
      },
      [&](const Field& field) {
        if (with_values) ctx.reply.Pair();
        ctx.reply.Bulk(field.first);
        if (with_values) ctx.reply.Bulk(field.second);
      });
}

constexpr Row kHashRows[] = {
    Row("hset", Hset, -4, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "2.0.0",
        "key field value [field value ...]", "Writes fields of a hash, and counts the new ones",
        "O(N) for N fields")
        .Elements(ElementUse::kNamedInPairs),
    Row("hmset", Hmset, -4, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "2.0.0",
        "key field value [field value ...]", "Writes fields as HSET does, but answers OK",
        "O(N) for N fields")
        .Elements(ElementUse::kNamedInPairs),
    Row("hsetnx", Hsetnx, 4, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyInsert), "2.0.0",
        "key field value", "Writes a field, unless the hash has it", "O(1)")
        .Elements(ElementUse::kNamedInPairs),
    Row("hget", Hget, 3, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "2.0.0", "key field",
        "Reads one field of a hash", "O(1)")
        .Elements(ElementUse::kNamed),
    Row("hmget", Hmget, -3, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "2.0.0",
        "key field [field ...]", "Reads several fields of a hash", "O(N) for N fields")
        .Elements(ElementUse::kNamed),
    Row("hgetall", Hgetall, 2, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "2.0.0", "key",
        "Reads a whole hash", "O(N) for N fields"),
    Row("hkeys", Hkeys, 2, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "2.0.0", "key",
        "Lists the field names of a hash", "O(N) for N fields"),
    Row("hvals", Hvals, 2, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "2.0.0", "key",
        "Lists the values of a hash, without their names", "O(N) for N fields"),
    Row("hlen", Hlen, 2, kReadonly | kFast, KeyAt(1, kKeyRo), "2.0.0", "key",
        "Counts the fields of a hash", "O(1)")
        .Elements(ElementUse::kNone),
    Row("hexists", Hexists, 3, kReadonly | kFast, KeyAt(1, kKeyRo), "2.0.0", "key field",
        "Says whether a hash has a field", "O(1)")
        .Elements(ElementUse::kNamed),
    Row("hstrlen", Hstrlen, 3, kReadonly | kFast, KeyAt(1, kKeyRo), "3.2.0", "key field",
        "Counts the bytes of a field's value", "O(1)")
        .Elements(ElementUse::kNamed),
    Row("himport|set", HimportSet, -5, kWrite | kDenyOom | kNoscript, KeyAt(2, kKeyOw | kKeyUpdate),
        "8.10.0", "key fieldset-name value [value ...]",
        "Makes a hash from a fieldset and its values", "O(N) for N fields"),
    Row("hdel", Hdel, -3, kWrite | kFast, KeyAt(1, kKeyRw | kKeyDelete), "2.0.0",
        "key field [field ...]", "Takes fields out of a hash", "O(N) for N fields")
        .Elements(ElementUse::kNamed),
    Row("hincrby", Hincrby, 4, kWrite | kDenyOom | kFast,
        KeyAt(1, kKeyRw | kKeyAccess | kKeyUpdate), "2.0.0", "key field increment",
        "Adds an integer to a field", "O(1)")
        .Elements(ElementUse::kNamedInPairs),
    Row("hincrbyfloat", Hincrbyfloat, 4, kWrite | kDenyOom | kFast,
        KeyAt(1, kKeyRw | kKeyAccess | kKeyUpdate), "2.6.0", "key field increment",
        "Adds a floating-point number to a field", "O(1)")
        .Elements(ElementUse::kNamedInPairs),
    Row("hscan", Hscan, -3, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "2.8.0",
        "key cursor [MATCH pattern] [COUNT count] [NOVALUES]", "Reads a hash page by page",
        "O(count) for each call"),
    Row("hrandfield", Hrandfield, -2, kReadonly, KeyAt(1, kKeyRo | kKeyAccess), "6.2.0",
        "key [count [WITHVALUES]]", "Picks fields of a hash at random", "O(count)"),
};

}  // namespace

Rows HashRows() { return kHashRows; }

}  // namespace holdfast::commands
