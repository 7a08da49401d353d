// SESSION: keys of type `session`. A key that ends with one names it in its meta
// (data::Meta::expire_at_ms), and is deleted in the entry that deletes the session, or soon after
// that when it is in another partition (partition/expiry/sessions_elsewhere.h).
#include "types/lock/sessions.h"

#include <string>

#include "base/check.h"
#include "partition/partition.h"
#include "request/lease_questions.h"
#include "types/limits.h"
#include "types/options.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using data::ObjectType;
using engine::ExecContext;
using engine::Expiry;
using engine::Key;
using engine::kMaxSessionKeys;

bool IsInSession(const Key& key, const data::SessionId& session) {
  return key && key.object->heap_position == data::kInSession &&
         key.database->sessions.SessionOf(key.object).Matches(session);
}

}  // namespace

bool FindSession(ExecContext& ctx, std::string_view id, std::string_view name,
                 data::SessionId* session) {
  const Key key = ctx.FindForRead(id);
  if (!ctx.IsOrMissing(key, ObjectType::kSession)) return false;
  if (!key) {
    ctx.Error("NOSESSION there is no session of this name; SESSION OPEN makes one");
    return false;
  }
  *session = ctx.SessionIdOf(key);
  if (ctx.CountOfSession(key) >= kMaxSessionKeys && !IsInSession(ctx.Peek(name), *session)) {
    ctx.Error("ERR the session has " + std::to_string(kMaxSessionKeys) +
              " locks and keys already; open another one");
    return false;
  }
  return true;
}

namespace {

void SessionOpen(ExecContext& ctx) {
  int64_t ms;
  if (!ctx.ParseInt(3, &ms)) return;
  if (ms < 1 || ms > kLongestLeaseMs) {
    ctx.Error("ERR lease must be 1 to " + std::to_string(kLongestLeaseMs) + " milliseconds");
    return;
  }
  Key key = ctx.FindForWrite(ctx.args[2]);
  if (!ctx.IsOrMissing(key, ObjectType::kSession)) return;
  const bool is_new = !key;
  data::LockValue lease;
  if (!is_new) CHECK(data::DecodeLock(key.object->value(), &lease));
  if (static_cast<uint64_t>(ms) > lease.lease_ms) {
    lease.lease_ms = static_cast<uint64_t>(ms);
    ctx.Put(&key, ObjectType::kSession, data::EncodeLock(lease), Expiry::Clear(), /*raw=*/false,
            /*fence=*/0, /*keep_revision=*/true);
  } else if (ms > ctx.LeaseRemainingMs(key)) {
    ctx.RenewLease(key, 0, ms);
  }
  if (is_new) ctx.Notify(key, engine::kGenericEvents, "open");
  ctx.reply.Integer(is_new ? 1 : 0);
}

void SessionKeep(ExecContext& ctx) {
  const Key key = ctx.FindForWrite(ctx.args[2]);
  if (!ctx.IsOrMissing(key, ObjectType::kSession)) return;
  if (key) {
    data::LockValue lease;
    CHECK(data::DecodeLock(key.object->value(), &lease));
    ctx.RenewLease(key, 0, static_cast<int64_t>(lease.lease_ms));
  }
  ctx.reply.Integer(key ? 1 : 0);
}

void SessionClose(ExecContext& ctx) {
  Key key = ctx.FindForWrite(ctx.args[2]);
  if (!ctx.IsOrMissing(key, ObjectType::kSession)) return;
  const bool was_open = static_cast<bool>(key);
  if (was_open) {
    ctx.Delete(&key);
    ctx.Notify(key, engine::kGenericEvents, "close");
  }
  ctx.reply.Integer(was_open ? 1 : 0);
}

void SessionInfo(ExecContext& ctx) {
  const Key key = ctx.Peek(ctx.args[2]);
  if (!ctx.IsOrMissing(key, ObjectType::kSession)) return;
  if (!key) {
    ctx.reply.NullArray();
    return;
  }
  data::LockValue lease;
  CHECK(data::DecodeLock(key.object->value(), &lease));
  ctx.reply.Map(3);
  ctx.reply.Bulk("lease-ms");
  ctx.reply.Integer(static_cast<int64_t>(lease.lease_ms));
  ctx.reply.Bulk("remaining-ms");
  ctx.reply.Integer(ctx.LeaseRemainingMs(key));
  ctx.reply.Bulk("keys");
  const std::vector<Key> keys = ctx.KeysOfSession(key);
  ctx.reply.Array(keys.size());
  for (const Key& one : keys) ctx.reply.Bulk(one.hashed.key);
}

void SessionLeases(ExecContext& ctx) {
  std::vector<int64_t> left;
  for (size_t i = 3; i < ctx.args.size(); ++i) {
    engine::LeaseQuestion asked{.slots = ctx.partition().slots()};
    if (!asked.Parse(ctx.args[i])) return ctx.Error(engine::kSyntaxError);
    const bool is_here = ctx.partition().slots().Has(asked.slots);
    left.push_back(is_here ? ctx.SessionLeftMs(asked.created, asked.slots)
                           : engine::LeaseQuestion::kNotHere);
  }
  ctx.reply.Array(left.size());
  for (const int64_t ms : left) ctx.reply.Integer(ms);
}

constexpr std::string_view kSessionHelp[] = {
    "CLOSE <id>",
    "    End a session, with all locks and keys that were given to it.",
    "INFO <id>",
    "    Tell the session's lease, the time that is left of it, and its locks and keys.",
    "KEEP <id>",
    "    Restart the session's lease.",
    "OPEN <id> <milliseconds>",
    "    Open a session that ends unless it is kept.",
};

// SESSION OPEN id milliseconds.
int64_t RepeatOpenMs(engine::Args args) { return engine::LeaseMsAt(args, 3); }

constexpr Row kSessionRows[] = {
    Container("session", "0.2.0", "Manages sessions: one lease for many locks and keys",
              kSessionHelp)
        .Traits(kAboutSession),
    HelpRow("session|help", "0.2.0"),
    Row("session|open", SessionOpen, 4, kWrite | kDenyOom | kFast,
        KeyAt(2, kKeyRw | kKeyAccess | kKeyUpdate), "0.2.0", "id milliseconds",
        "Opens a session, which ends unless it is kept", "O(log N) for N leases")
        .Traits(kZeroWhenRepeated)
        .SafeToRepeat(RepeatOpenMs),
    Row("session|keep", SessionKeep, 3, kWrite | kFast, KeyAt(2, kKeyRw | kKeyAccess | kKeyUpdate),
        "0.2.0", "id", "Restarts a session's lease", "O(log N) for N leases")
        .Traits(kKeepsSession)
        .SafeToRepeat(engine::AlwaysSafe),
    Row("session|close", SessionClose, 3, kWrite | kFast,
        KeyAt(2, kKeyRw | kKeyAccess | kKeyDelete), "0.2.0", "id",
        "Ends a session, with its locks and keys", "O(N) for N locks and keys")
        .NeedsEveryPartition(),
    Row("session|info", SessionInfo, 3, kReadonly, KeyAt(2, kKeyRo | kKeyAccess), "0.2.0", "id",
        "Tells a session's lease, remaining time, locks and keys", "O(N) for N locks and keys")
        .NeedsEveryPartition(),
    Row("session|leases", SessionLeases, -4, kReadonly | kNoscript | kNoMulti | kInternal, "0.2.0",
        "partition session [session ...]",
        "Tells what is left of sessions; other partitions ask this", "O(N) for N sessions")
        .RunsOn(Route::kPartition),
};

}  // namespace

Rows SessionRows() { return kSessionRows; }

}  // namespace holdfast::commands
