// BLESS: keys that are never evicted. SCAN is with the other walks (databases.cc).
#include "base/numbers.h"
#include "base/protocol.h"
#include "partition/context.h"
#include "types/handlers.h"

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
    if (!ctx.MayWriteNewRecords(kProtocolWithBlessings)) return;
    ctx.Bless(&key, blessed);
    ctx.Notify(key, engine::kGenericEvents, blessed ? "bless" : "unbless");
  }
  ctx.reply.Integer(changes ? 1 : 0);
}

}  // namespace

void BlessSet(ExecContext& ctx) { SetBlessing(ctx, true); }
void BlessClear(ExecContext& ctx) { SetBlessing(ctx, false); }

void BlessGet(ExecContext& ctx) {
  const Key key = ctx.FindForRead(ctx.args[2]);
  if (!key) return ctx.Error(engine::kNoSuchKey);
  const bool blessed = !key.object->may_be_evicted();
  ctx.reply.Array(blessed ? 1 : 0);
  if (blessed) ctx.reply.Bulk("NO-EVICT");
}

}  // namespace holdfast::commands
