// Writes under conditions: Holdfast's own, by value and by revision, and those of Redis 8.4 and
// Valkey 9. SET's conditions are in types/options.h, with what SET shares with these.
#include <optional>
#include <string>
#include <vector>

#include "base/numbers.h"
#include "partition/context.h"
#include "partition/partition.h"
#include "request/history_request.h"
#include "types/limits.h"
#include "types/lock/lock_grants.h"
#include "types/options.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using data::ObjectType;
using engine::ExecContext;
using engine::Expiry;
using engine::Key;

// What CAS, CASREV and EXTEND answer: whether it was done, and the revision the key has now.
void ReplyOutcome(ExecContext& ctx, bool done, uint64_t revision) {
  ctx.reply.Array(2);
  ctx.reply.Integer(done ? 1 : 0);
  ctx.reply.Integer(static_cast<int64_t>(revision));
}

// The expiry options from args[first] on, and nothing else.
bool ParseExpiryOptions(ExecContext& ctx, size_t first, Expiry* expiry) {
  ExpiryOption option;
  for (size_t i = first; i < ctx.args.size(); ++i) {
    const Parsed parsed = TakeExpiry(ctx, ExpiryOption::Kind::kKeepttl, &i, &option);
    if (parsed == Parsed::kNo) ctx.Error(engine::kSyntaxError);
    if (parsed != Parsed::kYes) return false;
  }
  return ResolveExpiry(ctx, option, expiry);
}

// CAS and CASREV behind their parameters: writes args[3] when the condition holds.
void CompareAndSet(ExecContext& ctx, const Condition& condition) {
  Expiry expiry;
  if (!ParseExpiryOptions(ctx, 4, &expiry)) return;
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsStringOrMissing(key)) return;
  if (!Holds(condition, key.object)) {
    ReplyOutcome(ctx, false, key ? key.object->revision() : 0);
    return;
  }
  ReplyOutcome(ctx, true, StoreString(ctx, &key, ctx.args[3], expiry));
}

void DeleteIf(ExecContext& ctx, const Condition& condition) {
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (condition.compares_value() && !ctx.IsStringOrMissing(key)) return;
  const bool deletes = key && Holds(condition, key.object);
  if (deletes) DeleteKey(ctx, &key);
  ctx.reply.Integer(deletes ? 1 : 0);
}

// EXTEND of a lock. The owner may make its lease shorter, too.
void ExtendLock(ExecContext& ctx, Key* key, int64_t ms, std::string_view owner) {
  const data::LockHolder mine = HolderOf(*key, owner);
  if (mine.token == 0) {
    ctx.Error(engine::kNotOwner);
    return;
  }
  const uint64_t token = mine.token;
  SetLease(ctx, key, mine, ms);
  ctx.Notify(*key, engine::kGenericEvents, "expire");
  ReplyOutcome(ctx, true, token);
}

struct MsetexOptions {
  ExpiryOption expiry;
  Condition condition;
};

bool ParseMsetexOptions(ExecContext& ctx, size_t first, MsetexOptions* options) {
  for (size_t i = first; i < ctx.args.size(); ++i) {
    Parsed parsed = TakeExpiry(ctx, ExpiryOption::Kind::kKeepttl, &i, &options->expiry);
    if (parsed == Parsed::kNo) parsed = TakeCondition(ctx, true, &i, &options->condition);
    if (parsed == Parsed::kError) return false;
    // Only the conditions NX and XX are about several keys.
    if (parsed == Parsed::kNo || options->condition.kind > Condition::Kind::kXx) {
      ctx.Error(engine::kSyntaxError);
      return false;
    }
  }
  return true;
}

void Cas(ExecContext& ctx) {
  Condition condition;
  condition.kind = Condition::Kind::kIfeq;
  condition.value = ctx.args[2];
  CompareAndSet(ctx, condition);
}

void Casrev(ExecContext& ctx) {
  Condition condition;
  condition.kind = Condition::Kind::kIfrev;
  if (!ParseUint64(ctx.args[2], &condition.number)) {
    ctx.Error(kBadRevision);
    return;
  }
  CompareAndSet(ctx, condition);
}

}  // namespace

void Getrev(ExecContext& ctx) {
  std::optional<engine::PastMoment> moment;
  const std::string_view error = engine::ParseGetrev(ctx.args, &moment);
  if (!error.empty()) return ctx.Error(error);
  if (moment.has_value()) {
    const bool is_kept =
        ctx.partition().keyspace().map().histories.Of(ctx.db(), ctx.args[1]) != nullptr;
    return ctx.Error(is_kept ? engine::kPastInTransaction : engine::kNoHistory);
  }
  const Key key = ctx.FindForRead(ctx.args[1]);
  if (!ctx.IsStringOrMissing(key)) return;
  if (!key) {
    ctx.reply.NullArray();
    return;
  }
  ctx.reply.Array(3);
  ctx.reply.Bulk(key.object->value());
  ctx.reply.Integer(static_cast<int64_t>(key.object->revision()));
  ctx.reply.Integer(key.object->version());
}

namespace {

void Ifrev(ExecContext& ctx) {
  if (ctx.args.size() % 2 == 0) return ctx.ErrorArity();
  std::vector<uint64_t> revisions(ctx.args.size() / 2);
  for (size_t i = 0; i < revisions.size(); ++i) {
    if (!ParseUint64(ctx.args[2 * i + 2], &revisions[i])) return ctx.Error(kBadRevision);
  }
  // EXEC has asked before it ran anything, and what it does counts as done then.
  for (size_t i = 0; i < revisions.size() && !ctx.caller.guards_asked; ++i) {
    const Key key = ctx.Peek(ctx.args[2 * i + 1]);
    if ((key ? key.object->revision() : 0) != revisions[i])
      return ErrorChanged(ctx, key.hashed.key);
  }
  ctx.reply.Ok();
}

void Extend(ExecContext& ctx) {
  int64_t ms;
  if (!ctx.ParseInt(2, &ms)) return;
  const bool has_owner = ctx.args.size() == 5 && EqualsIgnoreCase(ctx.args[3], "OWNER");
  if (ctx.args.size() > 3 && !has_owner) {
    ctx.Error(engine::kSyntaxError);
    return;
  }
  if (ms <= 0 || ms > kLongestLeaseMs) {
    ErrorExpireTime(ctx);
    return;
  }
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!key) {
    ReplyOutcome(ctx, false, 0);
    return;
  }
  if (key.Is(ObjectType::kSession)) {
    ctx.Error(engine::kWrongType);
    return;
  }
  if (data::IsLock(key.object->type()) != has_owner) {
    ctx.Error(has_owner ? engine::kWrongType
                        : "ERR a lock is extended by its owner only: EXTEND key ms OWNER owner");
    return;
  }
  if (has_owner) {
    ExtendLock(ctx, &key, ms, ctx.args[4]);
    return;
  }
  ctx.SetExpiry(&key, ctx.now_ms() + ms, true);
  ctx.Notify(key, engine::kGenericEvents, "expire");
  ReplyOutcome(ctx, true, key.object->revision());
}

void Delex(ExecContext& ctx) {
  Condition condition;
  for (size_t i = 2; i < ctx.args.size(); ++i) {
    const Parsed parsed = TakeCondition(ctx, false, &i, &condition);
    if (parsed == Parsed::kNo) ctx.Error(engine::kSyntaxError);
    if (parsed != Parsed::kYes) return;
  }
  DeleteIf(ctx, condition);
}

void Delifeq(ExecContext& ctx) {
  Condition condition;
  condition.kind = Condition::Kind::kIfeq;
  condition.value = ctx.args[2];
  DeleteIf(ctx, condition);
}

void Digest(ExecContext& ctx) {
  const Key key = ctx.FindForRead(ctx.args[1]);
  if (!ctx.IsStringOrMissing(key)) return;
  if (key) {
    ctx.reply.Bulk(FormatDigest(ValueDigest(key.object->value())));
  } else {
    ctx.reply.Null();
  }
}

void Msetex(ExecContext& ctx) {
  int64_t count;
  if (!ParseInt64(ctx.args[1], &count) || count < 1 || count > INT32_MAX) {
    ctx.Error("ERR invalid numkeys value");
    return;
  }
  const auto keys = static_cast<size_t>(count);
  if (keys > (ctx.args.size() - 2) / 2) {
    ctx.Error("ERR wrong number of key-value pairs");
    return;
  }
  const size_t end = 2 + 2 * keys;
  MsetexOptions options;
  Expiry expiry;
  if (!ParseMsetexOptions(ctx, end, &options)) return;
  if (!ResolveExpiry(ctx, options.expiry, &expiry)) return;
  bool holds = true;
  for (size_t i = 2; i < end; i += 2) {
    const Key key = ctx.FindForWrite(ctx.args[i]);
    if (!MayBeReplaced(ctx, key)) return;
    holds = holds && Holds(options.condition, key.object);
  }
  // A key may be named twice: each is looked up when its turn comes.
  for (size_t i = 2; holds && i < end; i += 2) {
    Key key = ctx.FindForWrite(ctx.args[i]);
    StoreString(ctx, &key, ctx.args[i + 1], expiry);
  }
  ctx.reply.Integer(holds ? 1 : 0);
}

// Without OWNER it could extend a lock that another client has taken since.
int64_t RepeatExtendMs(engine::Args args) { return args.size() == 5 ? engine::kAlwaysSafeMs : 0; }

constexpr Row kCasRows[] = {
    Row("cas", Cas, -4, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyAccess | kKeyUpdate),
        "0.1.0",
        "key expected value [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
        "unix-time-milliseconds | KEEPTTL]",
        "Writes a string, if it has the expected value", "O(1); O(log N) among N keys that expire"),
    Row("casrev", Casrev, -4, kWrite | kDenyOom | kFast, KeyAt(1, kKeyRw | kKeyAccess | kKeyUpdate),
        "0.1.0",
        "key revision value [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
        "unix-time-milliseconds | KEEPTTL]",
        "Writes a string, if it has this revision; 0 stands for a missing key",
        "O(1); O(log N) among N keys that expire"),
    Row("ifrev", Ifrev, -3, kReadonly | kFast | kGuard, KeysFrom(1, -1, 2, kKeyRo | kKeyAccess),
        "0.3.0", "key revision [key revision ...]",
        "Makes a transaction do nothing unless keys have these revisions", "O(N) for N keys")
        .Values(ValueUse::kNever)
        .Group("transactions")
        .Acl(kAclTransaction),
    Row("extend", Extend, -3, kWrite | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "0.1.0",
        "key milliseconds [OWNER owner]",
        "Restarts a key's time to live or a lock's lease, and keeps its revision",
        "O(log N) for N keys that expire")
        .Group("generic")
        .Acl(kAclKeyspace | kAclLock)
        .SafeToRepeat(RepeatExtendMs)
        .OnlyRenewsIf([](engine::Args) { return true; }),
    Row("delex", Delex, -2, kWrite | kFast, KeyAt(1, kKeyRm | kKeyAccess | kKeyDelete), "0.1.0",
        "key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest | IFREV revision]",
        "Deletes a key, if its value, digest or revision meets a condition", "O(N) for N bytes"),
    Row("delifeq", Delifeq, 3, kWrite | kFast, KeyAt(1, kKeyRm | kKeyAccess | kKeyDelete), "0.1.0",
        "key value", "Deletes a key, if it has this value", "O(1)"),
    Row("digest", Digest, 2, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "0.1.0", "key",
        "Hashes a string with XXH3, to 16 hexadecimal digits", "O(N) for N bytes"),
    Row("msetex", Msetex, -4, kWrite | kDenyOom | kMovableKeys,
        CountedKeys(1, 2, kKeyOw | kKeyUpdate), "0.1.0",
        "numkeys key value [key value ...] [NX | XX] [EX seconds | PX milliseconds | EXAT "
        "unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]",
        "Writes several strings with one condition and time to live, all or none",
        "O(N) for N keys"),
};

}  // namespace

Rows CasRows() { return kCasRows; }

}  // namespace holdfast::commands
