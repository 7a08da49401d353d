// BLESS: keys that are never evicted. SCAN is with the other walks (databases.cc).
#include "base/numbers.h"
#include "partition/context.h"
#include "types/rows.h"

namespace holdfast::commands {
namespace {

using engine::ExecContext;
using engine::Key;

// BLESS SET and CLEAR key NO-EVICT.
void SetBlessing(ExecContext& ctx, bool blessed) {
  if (!EqualsIgnoreCase(ctx.args[3], "NO-EVICT")) return ctx.Error(engine::kSyntaxError);
  Key key = ctx.FindForWrite(ctx.args[2]);
  if (!key) return ctx.Error(engine::kNoSuchKey);
  // Locks, sessions and sequences are never evicted anyway.
  const bool changes = data::MayBeEvicted(key.object->type()) && key.object->blessed() != blessed;
  if (changes) {
    ctx.Bless(&key, blessed);
    ctx.Notify(key, engine::kGenericEvents, blessed ? "bless" : "unbless");
  }
  ctx.reply.Integer(changes ? 1 : 0);
}

void BlessSet(ExecContext& ctx) { SetBlessing(ctx, true); }
void BlessClear(ExecContext& ctx) { SetBlessing(ctx, false); }

void BlessGet(ExecContext& ctx) {
  const Key key = ctx.FindForRead(ctx.args[2]);
  if (!key) return ctx.Error(engine::kNoSuchKey);
  const bool blessed = !key.object->may_be_evicted();
  ctx.reply.Array(blessed ? 1 : 0);
  if (blessed) ctx.reply.Bulk("NO-EVICT");
}

constexpr std::string_view kBlessHelp[] = {
    "CLEAR <key> NO-EVICT",
    "    Let the key be evicted again.",
    "GET <key>",
    "    Say what protects the key.",
    "SCAN <cursor> NO-EVICT [COUNT <count>]",
    "    List the protected keys page by page.",
    "SET <key> NO-EVICT",
    "    Exempt the key from eviction.",
};

constexpr Row kBlessRows[] = {
    Container("bless", "8.12.0", "Protects keys from eviction", kBlessHelp),
    HelpRow("bless|help", "8.12.0").Acl(0),
    Row("bless|set", BlessSet, 4, kWrite | kDenyOom | kFast, KeyAt(2, kKeyRw | kKeyUpdate),
        "8.12.0", "key NO-EVICT", "Exempts a key from eviction", "O(1)")
        .Values(ValueUse::kNever)
        .Acl(kAclDangerous),
    Row("bless|clear", BlessClear, 4, kWrite | kFast, KeyAt(2, kKeyRw | kKeyUpdate), "8.12.0",
        "key NO-EVICT", "Lets a key be evicted again", "O(1)")
        .Values(ValueUse::kNever)
        .Acl(kAclDangerous),
    Row("bless|get", BlessGet, 3, kReadonly | kFast, KeyAt(2, kKeyRo), "8.12.0", "key",
        "Says what protects a key", "O(1)")
        .Values(ValueUse::kNever),
};

}  // namespace

Rows BlessRows() { return kBlessRows; }

}  // namespace holdfast::commands
