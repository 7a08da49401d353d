// Members of sets that expire, as Redis has them since 8.12: SEXPIRE and its kin, and SADDEX.
#include <string>

#include "types/counted_change.h"
#include "types/element_times.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using data::ObjectType;
using engine::ExecContext;
using engine::Key;

// The arguments MEMBERS count member…, of which the first is args[*i]; *i becomes the last one.
bool TakeMembers(ExecContext& ctx, std::string_view bad_number, size_t* i, engine::Args* members) {
  if (members->empty()) {
    return TakeElements(ctx, 1, bad_number, "ERR wrong number of arguments", i, members);
  }
  ctx.Error("ERR MEMBERS keyword specified multiple times");
  return false;
}

// False, with the error replied, when the command names no members.
bool HasMembers(ExecContext& ctx, const engine::Args& members) {
  if (members.empty()) ctx.Error("ERR missing MEMBERS argument");
  return !members.empty();
}

void ExpireMembers(ExecContext& ctx, bool relative, bool seconds) {
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kSet)) return;
  int64_t at_ms;
  if (!ParseElementTime(ctx, 2, relative, seconds, &at_ms)) return;
  ExpireWhen when = ExpireWhen::kAlways;
  bool clashes = false;
  engine::Args members;
  for (size_t i = 3; i < ctx.args.size(); ++i) {
    const ExpireWhen condition = ExpireWhenOf(ctx.args[i]);
    if (condition != ExpireWhen::kAlways) {
      clashes |= when != ExpireWhen::kAlways && when != condition;
      when = condition;
    } else if (!EqualsIgnoreCase(ctx.args[i], "MEMBERS")) {
      return ctx.Error("ERR unknown argument: " + std::string(ctx.args[i]));
    } else if (!TakeMembers(ctx, "ERR Parameter `numMembers` should be greater than 0", &i,
                            &members)) {
      return;
    }
  }
  if (!HasMembers(ctx, members)) return;
  if (clashes) return ctx.Error("ERR Multiple condition flags specified");
  ExpireElements(ctx, kTimedMembers, &key, when, at_ms, members);
}

bool ParseSaddexOptions(ExecContext& ctx, SetexOptions* options, engine::Args* members) {
  for (size_t i = 2; i < ctx.args.size(); ++i) {
    if (EqualsIgnoreCase(ctx.args[i], "MEMBERS")) {
      if (!TakeMembers(ctx, "ERR invalid number of members", &i, members)) return false;
      continue;
    }
    const Parsed parsed = TakeSetexOption(ctx, kTimedMembers, &i, options);
    if (parsed == Parsed::kNo) ctx.Error("ERR unknown argument: " + std::string(ctx.args[i]));
    if (parsed != Parsed::kYes) return false;
  }
  return HasMembers(ctx, *members);
}

// Whether anything has changed.
bool AddWithTimes(ExecContext& ctx, Key* key, const SetexOptions& options, engine::Args members) {
  CountedChange change(ctx, key, ObjectType::kSet);
  bool adds = false;
  bool persists = false;
  for (const std::string_view member : members) {
    if (!change.IsThere(member)) adds |= change.Put(member, {});
    if (options.has_time) {
      change.SetExpiry(member, options.at_ms);
    } else if (!options.keeps_times && change.ExpiryOf(member) != 0) {
      change.SetExpiry(member, 0);
      persists = true;
    }
  }
  change.Emit(adds ? "sadd" : options.has_time ? "sexpire" : "spersist");
  if (adds && options.has_time) ctx.Notify(*key, engine::kSetEvents, "sexpire", change.elements());
  return adds || persists || options.has_time;
}

bool DeleteMembers(ExecContext& ctx, Key* key, engine::Args members) {
  CountedChange change(ctx, key, ObjectType::kSet);
  bool deletes = false;
  for (const std::string_view member : members) deletes |= change.Delete(member);
  change.Emit("srem");
  return deletes;
}

void Sexpire(ExecContext& ctx) { ExpireMembers(ctx, true, true); }
void Spexpire(ExecContext& ctx) { ExpireMembers(ctx, true, false); }
void Sexpireat(ExecContext& ctx) { ExpireMembers(ctx, false, true); }
void Spexpireat(ExecContext& ctx) { ExpireMembers(ctx, false, false); }

void Sttl(ExecContext& ctx) { ReplyElementTimes(ctx, kTimedMembers, false, true); }
void Spttl(ExecContext& ctx) { ReplyElementTimes(ctx, kTimedMembers, false, false); }
void Sexpiretime(ExecContext& ctx) { ReplyElementTimes(ctx, kTimedMembers, true, true); }
void Spexpiretime(ExecContext& ctx) { ReplyElementTimes(ctx, kTimedMembers, true, false); }
void Spersist(ExecContext& ctx) { PersistElements(ctx, kTimedMembers); }

void Saddex(ExecContext& ctx) {
  SetexOptions options;
  engine::Args members;
  if (!ParseSaddexOptions(ctx, &options, &members)) return;
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, ObjectType::kSet)) return;
  bool changes = false;
  if (ElementsAreAsWanted(options, key, members)) {
    if (options.has_time && ctx.IsOver(options.at_ms)) {
      changes = DeleteMembers(ctx, &key, members);
    } else {
      changes = AddWithTimes(ctx, &key, options, members);
    }
  }
  ctx.reply.Integer(changes ? 1 : 0);
}

constexpr Row kSetMemberRows[] = {
    Row("sexpire", Sexpire, -6, kWrite | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "8.12.0",
        "key seconds [NX | XX | GT | LT] MEMBERS nummembers member [member ...]",
        "Makes members expire after so many seconds", "O(N log M) for N of M members"),
    Row("spexpire", Spexpire, -6, kWrite | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "8.12.0",
        "key milliseconds [NX | XX | GT | LT] MEMBERS nummembers member [member ...]",
        "Makes members expire after so many milliseconds", "O(N log M) for N of M members"),
    Row("sexpireat", Sexpireat, -6, kWrite | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "8.12.0",
        "key unix-time-seconds [NX | XX | GT | LT] MEMBERS nummembers member [member ...]",
        "Makes members expire at a Unix time in seconds", "O(N log M) for N of M members"),
    Row("spexpireat", Spexpireat, -6, kWrite | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "8.12.0",
        "key unix-time-milliseconds [NX | XX | GT | LT] MEMBERS nummembers member [member ...]",
        "Makes members expire at a Unix time in milliseconds", "O(N log M) for N of M members"),
    Row("sttl", Sttl, -5, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "8.12.0",
        "key MEMBERS nummembers member [member ...]", "Says how many seconds members have left",
        "O(N) for N members")
        .Tips("nondeterministic_output"),
    Row("spttl", Spttl, -5, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "8.12.0",
        "key MEMBERS nummembers member [member ...]",
        "Says how many milliseconds members have left", "O(N) for N members")
        .Tips("nondeterministic_output"),
    Row("sexpiretime", Sexpiretime, -5, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "8.12.0",
        "key MEMBERS nummembers member [member ...]", "Says when members expire, in Unix seconds",
        "O(N) for N members"),
    Row("spexpiretime", Spexpiretime, -5, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess),
        "8.12.0", "key MEMBERS nummembers member [member ...]",
        "Says when members expire, in Unix milliseconds", "O(N) for N members"),
    Row("spersist", Spersist, -5, kWrite | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "8.12.0",
        "key MEMBERS nummembers member [member ...]", "Keeps members from expiring",
        "O(N log M) for N of M members"),
    Row("saddex", Saddex, -5, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "8.12.0",
        "key [MNX | MXX] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
        "unix-time-milliseconds | KEEPTTL] MEMBERS nummembers member [member ...]",
        "Puts members into a set, with an optional condition and time to live",
        "O(N log M) for N of M members"),
};

}  // namespace

Rows SetMemberRows() { return kSetMemberRows; }

}  // namespace holdfast::commands
