// Locks: keys of type `lock`. The log mints the fencing token of each grant, so tokens rise from
// grant to grant whatever becomes of leaders and clocks (docs/pitfalls.md P32).
#include <algorithm>
#include <span>
#include <string>

#include "base/numbers.h"
#include "config/config.h"
#include "types/limits.h"
#include "types/lock/lock_grants.h"
#include "types/lock/sessions.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using data::LockHolder;
using data::LockHolders;
using engine::ExecContext;
using engine::Key;

constexpr std::string_view kSharesIt =
    "ERR this owner holds the lock together with others: UNLOCK it first, or ask with another "
    "owner";

struct LockRequest {
  LockHolder holder;
  std::optional<std::string_view> session;  // SESSION id; none: it has a lease
  int64_t wait_ms = 0;                      // 0: no waiting
  bool only_renew = false;                  // XX
  bool any = false;                         // of several
};

enum class LockForm : uint8_t { kOne, kSeveral };  // LOCK, LOCKM

bool CheckOwner(ExecContext& ctx, std::string_view owner) {
  if (!owner.empty() && owner.size() <= kMaxOwnerBytes) return true;
  ctx.Error("ERR owner must be 1 to " + std::to_string(kMaxOwnerBytes) + " bytes long");
  return false;
}

// A duration in milliseconds at args[i], `least` or more.
bool ParseDuration(ExecContext& ctx, size_t i, std::string_view what, int64_t least, int64_t* ms) {
  if (!ctx.ParseInt(i, ms)) return false;
  if (*ms >= least && *ms <= kLongestLeaseMs) return true;
  ctx.Error("ERR " + std::string(what) + " must be " + std::to_string(least) + " to " +
            std::to_string(kLongestLeaseMs) + " milliseconds");
  return false;
}

bool ParseLimit(ExecContext& ctx, size_t i, uint64_t* limit) {
  int64_t number;
  if (!ctx.ParseInt(i, &number)) return false;
  if (number < 1 || number >= static_cast<int64_t>(LockHolders::kNoLimit)) {
    ctx.Error("ERR LIMIT must be 1 to " + std::to_string(LockHolders::kNoLimit - 1) + " holders");
    return false;
  }
  *limit = static_cast<uint64_t>(number);
  return true;
}

// The owner, and how he wants to hold it, at args[*i]. The position is behind them afterwards.
bool ParseHolder(ExecContext& ctx, size_t* i, LockForm form, LockRequest* request) {
  request->holder.owner = ctx.args[*i];
  if (!CheckOwner(ctx, request->holder.owner)) return false;
  const bool has_session = form == LockForm::kOne && *i + 2 < ctx.args.size() &&
                           EqualsIgnoreCase(ctx.args[*i + 1], "SESSION");
  if (has_session) {
    request->session = ctx.args[*i + 2];
    request->holder.limit = 1;
    *i += 3;
    return true;
  }
  int64_t lease_ms;
  if (!ParseDuration(ctx, *i + 1, "lease", 1, &lease_ms)) return false;
  request->holder.lease_ms = static_cast<uint64_t>(lease_ms);
  *i += 2;
  return true;
}

// The owner, the lease and what may follow, from args[i] on.
bool ParseLock(ExecContext& ctx, size_t i, LockForm form, LockRequest* request) {
  if (!ParseHolder(ctx, &i, form, request)) return false;
  bool waits = false;
  for (; i < ctx.args.size(); ++i) {
    const std::string_view word = ctx.args[i];
    const bool has_value = i + 1 < ctx.args.size();
    const bool may_share = form == LockForm::kOne && request->holder.limit == 0;
    if (EqualsIgnoreCase(word, "WAIT") && has_value && !waits) {
      if (!ParseDuration(ctx, ++i, "WAIT", 0, &request->wait_ms)) return false;
      waits = true;
    } else if (EqualsIgnoreCase(word, "SHARED") && may_share) {
      request->holder.limit = LockHolders::kNoLimit;
    } else if (EqualsIgnoreCase(word, "LIMIT") && has_value && may_share) {
      if (!ParseLimit(ctx, ++i, &request->holder.limit)) return false;
    } else if (EqualsIgnoreCase(word, "XX") && form == LockForm::kOne && !request->only_renew) {
      request->only_renew = true;
    } else if (EqualsIgnoreCase(word, "ANY") && form == LockForm::kSeveral && !request->any) {
      request->any = true;
    } else {
      ctx.Error(engine::kSyntaxError);
      return false;
    }
  }
  if (request->only_renew && waits) {
    ctx.Error("ERR XX and WAIT options at the same time are not compatible");
    return false;
  }
  if (request->holder.limit == 0) request->holder.limit = 1;
  return true;
}

// The owner asks again, perhaps because the first answer was lost: same token, and at least the
// lease that is asked for, never less than is left.
void Renew(ExecContext& ctx, Key* key, const LockHolder& holder, const LockHolder& wanted) {
  if (wanted.session) {
    JoinSession(ctx, key, holder, wanted.session);
    return;
  }
  const auto ms = static_cast<int64_t>(wanted.lease_ms);
  if (ms > ctx.LeaseRemainingMs(*key, holder.token)) SetLease(ctx, key, holder, ms);
}

// Whether Renew has to know first how long the session lasts that the lock is held with: only if
// that isn't long enough does the lock get a lease of its own.
bool WaitsForSession(ExecContext& ctx, const Key& key, const LockHolder& holder,
                     const LockRequest& request) {
  if (!holder.session || request.holder.session) return false;
  const auto ms = static_cast<int64_t>(request.holder.lease_ms);
  return ms > ctx.LeaseRemainingMs(key, holder.token) && ctx.MustAskSession(key);
}

// The session's partition may have no leader, which the request waits for as any other does.
void WaitForSession(ExecContext& ctx, std::span<const std::string_view> names) {
  if (ctx.caller.in_transaction) return;  // it goes on where it may be suspended
  ctx.Block(names, {.timeout_ms = std::max<int64_t>(1, ctx.config().cluster_retry_timeout_ms),
                    .in_line = engine::InLine::kTogether,
                    .in_vain = engine::InVain::kAskAgain});
}

uint64_t GrantAndTell(ExecContext& ctx, Key* key, const LockHolder& holder) {
  const uint64_t token = Grant(ctx, key, holder);
  ctx.Notify(*key, engine::kGenericEvents, "lock");
  return token;
}

// First come, first served: when there is a place, requests that wait for it go before a new one. A
// retry is the first of those.
bool MayJoin(ExecContext& ctx, const Key& key, uint64_t limit) {
  return HasPlace(key, limit) && (ctx.caller.retry || ctx.WaitersInTurn(key) == 0);
}

void Lock(ExecContext& ctx) {
  LockRequest request;
  if (!ParseLock(ctx, 2, LockForm::kOne, &request)) return;
  const bool has_session = request.session.has_value();
  if (has_session && !FindSession(ctx, *request.session, ctx.args[1], &request.holder.session)) {
    return;
  }
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!IsLockOrMissing(ctx, key)) return;
  const LockHolder mine = HolderOf(key, request.holder.owner);
  if (mine.token != 0) {
    // XX renews a lease as it is; but only who holds a lock alone may hold it with a session.
    if ((!request.only_renew || has_session) && request.holder.limit < mine.limit) {
      ctx.Error(kSharesIt);
      return;
    }
    if (WaitsForSession(ctx, key, mine, request)) {
      WaitForSession(ctx, ctx.args.subspan(1, 1));
      return;
    }
    const uint64_t token = mine.token;
    Renew(ctx, &key, mine, request.holder);
    ctx.reply.Integer(static_cast<int64_t>(token));
  } else if (!request.only_renew && MayJoin(ctx, key, request.holder.limit)) {
    ctx.reply.Integer(static_cast<int64_t>(GrantAndTell(ctx, &key, request.holder)));
  } else if (request.wait_ms > 0 && !ctx.caller.in_transaction) {
    ctx.Block(ctx.args.subspan(1, 1),
              {.timeout_ms = request.wait_ms, .in_vain = engine::InVain::kNull});
  } else {
    ctx.reply.Null();
  }
}

void Unlock(ExecContext& ctx) {
  if (!CheckOwner(ctx, ctx.args[2])) return;
  const bool has_token = ctx.args.size() == 5 && EqualsIgnoreCase(ctx.args[3], "TOKEN");
  if (ctx.args.size() > 3 && !has_token) {
    ctx.Error(engine::kSyntaxError);
    return;
  }
  int64_t token = 0;
  if (has_token && !ctx.ParseInt(4, &token)) return;
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!IsLockOrMissing(ctx, key)) return;
  const LockHolder mine = HolderOf(key, ctx.args[2]);
  const bool held = mine.token != 0 && (!has_token || mine.token == static_cast<uint64_t>(token));
  if (held) {
    Release(ctx, &key, mine);
    ctx.Notify(key, engine::kGenericEvents, "unlock");
  }
  ctx.reply.Integer(held ? 1 : 0);
}

void Held(ExecContext& ctx) {
  int64_t token;
  if (!ctx.ParseInt(2, &token)) return;
  // EXEC has asked before it ran anything, and what it does counts as done then.
  if (ctx.caller.guards_asked) {
    ctx.reply.Ok();
    return;
  }
  const Key key = ctx.FindForRead(ctx.args[1]);
  if (!IsLockOrMissing(ctx, key)) return;
  if (token > 0 && HolderWith(key, static_cast<uint64_t>(token)).token != 0) {
    ctx.reply.Ok();
  } else {
    ctx.Error(engine::kLockLost);
  }
}

void Lockinfo(ExecContext& ctx) {
  const Key key = ctx.Peek(ctx.args[1]);
  if (!IsLockOrMissing(ctx, key)) return;
  if (!key) {
    ctx.reply.NullArray();
    return;
  }
  const std::vector<LockHolder> holders = HoldersOf(key);
  const LockHolder& first = holders.front();
  const bool is_shared = first.limit != 1;
  ctx.reply.Map(is_shared ? 6 : 4);
  ctx.reply.Bulk("owner");
  ctx.reply.Bulk(first.owner);
  ctx.reply.Bulk("token");
  ctx.reply.Integer(static_cast<int64_t>(first.token));
  ctx.reply.Bulk("remaining-ms");
  ctx.reply.Integer(ctx.LeaseRemainingMs(key, first.token));
  ctx.reply.Bulk("waiters");
  ctx.reply.Integer(static_cast<int64_t>(ctx.Waiters(key)));
  if (!is_shared) return;
  const uint64_t limit = data::HoldersOf(key.object)->limit();
  ctx.reply.Bulk("limit");
  ctx.reply.Integer(limit == LockHolders::kNoLimit ? 0 : static_cast<int64_t>(limit));
  ctx.reply.Bulk("holders");
  ctx.reply.Array(holders.size());
  for (const LockHolder& holder : holders) {
    ctx.reply.Array(3);
    ctx.reply.Bulk(holder.owner);
    ctx.reply.Integer(static_cast<int64_t>(holder.token));
    ctx.reply.Integer(ctx.LeaseRemainingMs(key, holder.token));
  }
}

// ---- Several locks at once

struct LockNames {
  engine::Args args;
  std::vector<Key> keys;
};

bool FindLocks(ExecContext& ctx, size_t* next, LockNames* names) {
  int64_t count;
  if (!ctx.ParseInt(1, &count)) return false;
  if (count < 1 || static_cast<uint64_t>(count) > ctx.args.size() - 4) {
    ctx.Error(count < 1 ? "ERR numkeys should be greater than 0" : engine::kSyntaxError);
    return false;
  }
  names->args = ctx.args.subspan(2, static_cast<size_t>(count));
  *next = 2 + names->args.size();
  for (const std::string_view name : names->args) {
    names->keys.push_back(ctx.FindForWrite(name));
    if (!IsLockOrMissing(ctx, names->keys.back())) return false;
  }
  return true;
}

// Takes the lock at `i`, or renews the lease if it is the owner's already.
void TakeForReply(ExecContext& ctx, const LockNames& names, size_t i, const LockHolder& wanted) {
  // The same name may come twice, and an earlier grant has changed the key.
  Key key = ctx.Peek(names.args[i]);
  const LockHolder mine = HolderOf(key, wanted.owner);
  uint64_t token = mine.token;
  if (token != 0) {
    Renew(ctx, &key, mine, wanted);
  } else {
    token = GrantAndTell(ctx, &key, wanted);
  }
  ctx.reply.Bulk(names.args[i]);
  ctx.reply.Integer(static_cast<int64_t>(token));
}

void Lockm(ExecContext& ctx) {
  LockNames names;
  LockRequest request;
  size_t next;
  if (!FindLocks(ctx, &next, &names)) return;
  if (!ParseLock(ctx, next, LockForm::kSeveral, &request)) return;
  const LockHolder& wanted = request.holder;
  std::vector<size_t> held;
  std::vector<size_t> free;
  bool asks = false;
  for (size_t i = 0; i < names.keys.size(); ++i) {
    const LockHolder mine = HolderOf(names.keys[i], wanted.owner);
    if (mine.token != 0 && mine.limit != 1) {
      ctx.Error(kSharesIt);
      return;
    }
    if (mine.token != 0) {
      // All at once: a request that runs again asks no more.
      asks |= WaitsForSession(ctx, names.keys[i], mine, request);
      held.push_back(i);
    } else if (MayJoin(ctx, names.keys[i], 1)) {
      free.push_back(i);
    }
  }
  if (asks) {
    WaitForSession(ctx, names.args);
  } else if (request.any && held.size() + free.size() > 0) {
    // One that he holds first: it may be the answer that he didn't get.
    ctx.reply.Array(2);
    TakeForReply(ctx, names, held.empty() ? free[0] : held[0], wanted);
  } else if (!request.any && held.size() + free.size() == names.keys.size()) {
    ctx.reply.Array(2 * names.keys.size());
    for (size_t i = 0; i < names.keys.size(); ++i) TakeForReply(ctx, names, i, wanted);
  } else if (request.wait_ms > 0 && !ctx.caller.in_transaction) {
    // Who waits for several locks at once holds up nobody: a holder of one of them who wants
    // another one would wait for him, and he for the holder.
    const engine::InLine in_line =
        request.any ? engine::InLine::kInTurn : engine::InLine::kTogether;
    ctx.Block(names.args, {.timeout_ms = request.wait_ms, .in_line = in_line});
  } else {
    ctx.reply.NullArray();
  }
}

// LOCK name owner milliseconds.
int64_t RepeatLockMs(engine::Args args) { return engine::LeaseMsAt(args, 3); }

// LOCKM numkeys name [name …] owner milliseconds.
int64_t RepeatLockmMs(engine::Args args) {
  int64_t names;
  if (!ParseInt64(args[1], &names) || names < 1 || names > 1 << 20) return 0;
  return engine::LeaseMsAt(args, 3 + static_cast<size_t>(names));
}

// Without TOKEN it could give back a lock that its owner has taken again since.
int64_t RepeatUnlockMs(engine::Args args) { return args.size() == 5 ? engine::kAlwaysSafeMs : 0; }

// LOCK name owner milliseconds [SHARED | LIMIT holders] XX. With SESSION it may join one.
bool OnlyRenewsLock(engine::Args args) {
  if (args.size() < 5 || EqualsIgnoreCase(args[3], "SESSION")) return false;
  return std::ranges::any_of(args.subspan(4),
                             [](std::string_view word) { return EqualsIgnoreCase(word, "XX"); });
}

constexpr Row kLockRows[] = {
    Row("lock", Lock, -4, kWrite | kDenyOom | kBlocking | kFast,
        KeyAt(1, kKeyRw | kKeyAccess | kKeyUpdate), "0.1.0",
        "name owner <milliseconds [SHARED | LIMIT holders] | SESSION id> [XX | WAIT milliseconds]",
        "Takes or prolongs a lock, and returns its fencing token", "O(log N) for N leases")
        .MoreKeys(KeyAfter("SESSION", 3, kKeyRo | kKeyAccess))
        .Traits(kTakesLocks)
        .SafeToRepeat(RepeatLockMs)
        .OnlyRenewsIf(OnlyRenewsLock),
    Row("unlock", Unlock, -3, kWrite | kFast, KeyAt(1, kKeyRw | kKeyAccess | kKeyDelete), "0.1.0",
        "name owner [TOKEN token]", "Releases a lock, if this owner holds it",
        "O(log N) for N leases")
        .Traits(kZeroWhenRepeated)
        .SafeToRepeat(RepeatUnlockMs),
    Row("held", Held, 3, kReadonly | kFast | kGuard, KeyAt(1, kKeyRo | kKeyAccess), "0.2.0",
        "name token", "Makes a transaction do nothing unless a lock is held with this token",
        "O(1)"),
    Row("lockinfo", Lockinfo, 2, kReadonly | kFast, KeyAt(1, kKeyRo | kKeyAccess), "0.1.0", "name",
        "Tells a lock's owner, fencing token, remaining time and number of waiters", "O(1)"),
    Row("lockm", Lockm, -5, kWrite | kDenyOom | kBlocking | kMovableKeys,
        CountedKeys(1, 1, kKeyRw | kKeyAccess | kKeyUpdate), "0.2.0",
        "numkeys name [name ...] owner milliseconds [ANY] [WAIT milliseconds]",
        "Takes several locks at once, or the first that is free",
        "O(M log N) for M locks among N leases")
        .Traits(kTakesLocks)
        .SafeToRepeat(RepeatLockmMs),
};

}  // namespace

Rows LockRows() { return kLockRows; }

}  // namespace holdfast::commands
