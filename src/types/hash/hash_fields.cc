// Fields of hashes that expire, as Redis has them since 7.4: HEXPIRE and its kin, HGETEX, HSETEX
// and HGETDEL.
#include <string>

#include "base/numbers.h"
#include "types/element_times.h"
#include "types/hash/hash_change.h"
#include "types/options.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using data::ObjectType;
using engine::ExecContext;
using engine::Key;

// Since Redis 8.6 options may also stand behind the fields. The errors are those of earlier
// versions.
void ErrorOption(ExecContext& ctx, const engine::Args& fields) {
  ctx.Error(fields.empty() ? kTimedFields.no_block : kTimedFields.other_number);
}

// Whether a block of fields begins at args[i].
bool BeginsFields(const ExecContext& ctx, size_t i, const engine::Args& fields) {
  return fields.empty() && EqualsIgnoreCase(ctx.args[i], kTimedFields.block);
}

void ExpireFields(ExecContext& ctx, bool relative, bool seconds) {
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kHash)) return;
  int64_t at_ms;
  if (!ParseElementTime(ctx, 2, relative, seconds, &at_ms)) return;
  ExpireWhen when = ExpireWhen::kAlways;
  engine::Args fields;
  for (size_t i = 3; i < ctx.args.size(); ++i) {
    if (BeginsFields(ctx, i, fields)) {
      if (!TakeElements(ctx, 1, "ERR Parameter `numFields` should be greater than 0",
                        kTimedFields.other_number, &i, &fields)) {
        return;
      }
      continue;
    }
    const ExpireWhen condition = ExpireWhenOf(ctx.args[i]);
    if (condition == ExpireWhen::kAlways || (when != ExpireWhen::kAlways && when != condition)) {
      return ErrorOption(ctx, fields);
    }
    when = condition;
  }
  if (fields.empty()) return ErrorOption(ctx, fields);
  ExpireElements(ctx, kTimedFields, &key, when, at_ms, fields);
}

// Looks for Valkey's NX and XX at args[i].
Parsed TakeKeyCondition(ExecContext& ctx, size_t i, SetexOptions::MustBe* key_must_be) {
  using MustBe = SetexOptions::MustBe;
  const bool must_be_missing = EqualsIgnoreCase(ctx.args[i], "NX");
  if (!must_be_missing && !EqualsIgnoreCase(ctx.args[i], "XX")) return Parsed::kNo;
  if (*key_must_be != MustBe::kAnything) {
    ctx.Error("ERR Only one of XX or NX arguments can be specified");
    return Parsed::kError;
  }
  *key_must_be = must_be_missing ? MustBe::kMissing : MustBe::kThere;
  return Parsed::kYes;
}

// `pairs`: fields and their values.
bool ParseSetexOptions(ExecContext& ctx, SetexOptions* options, SetexOptions::MustBe* key_must_be,
                       engine::Args* pairs) {
  for (size_t i = 2; i < ctx.args.size(); ++i) {
    if (BeginsFields(ctx, i, *pairs)) {
      if (!TakeElements(ctx, 2, "ERR invalid number of fields", {}, &i, pairs)) return false;
      continue;
    }
    Parsed parsed = TakeSetexOption(ctx, kTimedFields, &i, options);
    if (parsed == Parsed::kNo) parsed = TakeKeyCondition(ctx, i, key_must_be);
    if (parsed == Parsed::kNo) {
      pairs->empty() ? ctx.Error("ERR unknown argument: " + std::string(ctx.args[i]))
                     : ctx.ErrorArity();
    }
    if (parsed != Parsed::kYes) return false;
  }
  if (pairs->empty()) ctx.Error(kTimedFields.no_block);
  return !pairs->empty();
}

struct GetexOptions {
  bool persists = false;
  bool has_time = false;
  int64_t at_ms = 0;
};

bool ParseGetexOptions(ExecContext& ctx, GetexOptions* options, engine::Args* fields) {
  for (size_t i = 2; i < ctx.args.size(); ++i) {
    if (BeginsFields(ctx, i, *fields)) {
      if (!TakeElements(ctx, 1, kTimedFields.bad_number, kTimedFields.other_number, &i, fields)) {
        return false;
      }
      continue;
    }
    bool relative;
    bool seconds;
    const bool is_time = IsTimeOption(ctx.args[i], &relative, &seconds);
    const bool persists = EqualsIgnoreCase(ctx.args[i], "PERSIST");
    if ((!is_time && !persists) || options->has_time || options->persists) {
      ErrorOption(ctx, *fields);
      return false;
    }
    options->persists = persists;
    options->has_time = is_time;
    if (!is_time) continue;
    if (++i == ctx.args.size()) {
      ctx.ErrorArity();
      return false;
    }
    if (!ParseElementTime(ctx, i, relative, seconds, &options->at_ms)) return false;
  }
  if (fields->empty()) ErrorOption(ctx, *fields);
  return !fields->empty();
}

void WriteFields(ExecContext& ctx, Key* key, const SetexOptions& options, engine::Args pairs) {
  HashChange change(ctx, key);
  for (size_t i = 0; i < pairs.size(); i += 2) {
    const std::string_view field = pairs[i];
    if (options.has_time || options.keeps_times) {
      change.PutValue(field, pairs[i + 1]);
    } else {
      change.Put(field, pairs[i + 1]);
    }
    if (options.has_time) change.SetExpiry(field, options.at_ms);
  }
  change.Emit("hset");
  if (options.has_time) ctx.Notify(*key, engine::kHashEvents, "hexpire", change.elements());
}

// The fields expire at once. Clients are told of all that happens in Redis then.
void SetAndExpire(ExecContext& ctx, Key* key, engine::Args pairs) {
  std::string fields;
  if (ctx.WantsElements(engine::kHashEvents)) {
    for (size_t i = 0; i < pairs.size(); i += 2) engine::AppendElement(&fields, pairs[i]);
  }
  ctx.Notify(*key, engine::kHashEvents, "hset", fields);
  HashChange change(ctx, key);
  bool deletes = false;
  for (size_t i = 0; i < pairs.size(); i += 2) deletes |= change.Delete(pairs[i]);
  if (deletes) {
    change.Emit("hdel");
    return;
  }
  ctx.Notify(*key, engine::kHashEvents, "hdel", fields);
  if (!*key) ctx.Notify(*key, engine::kGenericEvents, "del");
}

void Hexpire(ExecContext& ctx) { ExpireFields(ctx, true, true); }
void Hpexpire(ExecContext& ctx) { ExpireFields(ctx, true, false); }
void Hexpireat(ExecContext& ctx) { ExpireFields(ctx, false, true); }
void Hpexpireat(ExecContext& ctx) { ExpireFields(ctx, false, false); }

void Httl(ExecContext& ctx) { ReplyElementTimes(ctx, kTimedFields, false, true); }
void Hpttl(ExecContext& ctx) { ReplyElementTimes(ctx, kTimedFields, false, false); }
void Hexpiretime(ExecContext& ctx) { ReplyElementTimes(ctx, kTimedFields, true, true); }
void Hpexpiretime(ExecContext& ctx) { ReplyElementTimes(ctx, kTimedFields, true, false); }
void Hpersist(ExecContext& ctx) { PersistElements(ctx, kTimedFields); }

void Hgetex(ExecContext& ctx) {
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kHash)) return;
  GetexOptions options;
  engine::Args fields;
  if (!ParseGetexOptions(ctx, &options, &fields)) return;
  const bool is_over = options.has_time && ctx.IsOver(options.at_ms);
  HashChange change(ctx, &key);
  ctx.reply.Array(fields.size());
  for (const std::string_view field : fields) {
    if (ctx.ReplyTooLong(UINT64_MAX)) return;
    if (!change.IsThere(field)) {
      ctx.reply.Null();
      continue;
    }
    ctx.reply.Bulk(*HashAt(key)->Find(field));
    if (is_over) {
      change.Delete(field);
    } else if (options.has_time || options.persists) {
      change.SetExpiry(field, options.at_ms);
    }
  }
  change.Emit(is_over ? "hdel" : options.persists ? "hpersist" : "hexpire");
}

void Hsetex(ExecContext& ctx) {
  using MustBe = SetexOptions::MustBe;
  SetexOptions options;
  MustBe key_must_be = MustBe::kAnything;
  engine::Args pairs;
  if (!ParseSetexOptions(ctx, &options, &key_must_be, &pairs)) return;
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kHash)) return;
  const bool key_is_as_wanted = key_must_be != (key ? MustBe::kMissing : MustBe::kThere);
  if (!key_is_as_wanted || !ElementsAreAsWanted(options, key, pairs, /*stride=*/2)) {
    ctx.reply.Integer(0);
    return;
  }
  if (options.has_time && ctx.IsOver(options.at_ms)) {
    SetAndExpire(ctx, &key, pairs);
  } else {
    WriteFields(ctx, &key, options, pairs);
  }
  ctx.reply.Integer(1);
}

void Hgetdel(ExecContext& ctx) {
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kHash)) return;
  engine::Args fields;
  if (!ParseElements(ctx, 2, kTimedFields, kTimedFields.bad_number, &fields)) return;
  HashChange change(ctx, &key);
  ctx.reply.Array(fields.size());
  for (const std::string_view field : fields) {
    if (change.IsThere(field)) {
      ctx.reply.Bulk(*HashAt(key)->Find(field));
      change.Delete(field);
    } else {
      ctx.reply.Null();
    }
  }
  change.Emit("hdel");
}

constexpr Row kHashFieldRows[] = {
    Row("hexpire", Hexpire, -6, kWrite | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "7.4.0",
        "key seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]",
        "Makes fields expire after so many seconds", "O(N log M) for N of M fields"),
    Row("hpexpire", Hpexpire, -6, kWrite | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "7.4.0",
        "key milliseconds [NX | XX | GT | LT] FIELDS numfields field [field ...]",
        "Makes fields expire after so many milliseconds", "O(N log M) for N of M fields"),
    Row("hexpireat", Hexpireat, -6, kWrite | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "7.4.0",
        "key unix-time-seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]",
        "Makes fields expire at a Unix time in seconds", "O(N log M) for N of M fields"),
    Row("hpexpireat", Hpexpireat, -6, kWrite | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "7.4.0",
        "key unix-time-milliseconds [NX | XX | GT | LT] FIELDS numfields field [field ...]",
        "Makes fields expire at a Unix time in milliseconds", "O(N log M) for N of M fields"),
    Row("httl", Httl, -5, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "7.4.0",
        "key FIELDS numfields field [field ...]", "Says how many seconds fields have left",
        "O(N) for N fields")
        .Tips("nondeterministic_output"),
    Row("hpttl", Hpttl, -5, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "7.4.0",
        "key FIELDS numfields field [field ...]", "Says how many milliseconds fields have left",
        "O(N) for N fields")
        .Tips("nondeterministic_output"),
    Row("hexpiretime", Hexpiretime, -5, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "7.4.0",
        "key FIELDS numfields field [field ...]", "Says when fields expire, in Unix seconds",
        "O(N) for N fields"),
    Row("hpexpiretime", Hpexpiretime, -5, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "7.4.0",
        "key FIELDS numfields field [field ...]", "Says when fields expire, in Unix milliseconds",
        "O(N) for N fields"),
    Row("hpersist", Hpersist, -5, kWrite | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "7.4.0",
        "key FIELDS numfields field [field ...]", "Keeps fields from expiring",
        "O(N log M) for N of M fields"),
    Row("hgetex", Hgetex, -5, kWrite | kFast, KeyAt(1, kKeyRw | kKeyAccess | kKeyUpdate), "8.0.0",
        "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds "
        "| PERSIST] FIELDS numfields field [field ...]",
        "Reads fields, and can change when they expire", "O(N log M) for N of M fields"),
    Row("hsetex", Hsetex, -6, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "8.0.0",
        "key [NX | XX] [FNX | FXX] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
        "unix-time-milliseconds | KEEPTTL] FIELDS numfields field value [field value ...]",
        "Writes fields, with an optional condition and time to live",
        "O(N log M) for N of M fields"),
    Row("hgetdel", Hgetdel, -5, kWrite | kFast, KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete), "8.0.0",
        "key FIELDS numfields field [field ...]", "Reads fields and takes them out of the hash",
        "O(N) for N fields"),
};

}  // namespace

Rows HashFieldRows() { return kHashFieldRows; }

}  // namespace holdfast::commands
