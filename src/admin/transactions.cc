// MULTI, EXEC, DISCARD, WATCH and UNWATCH: the checks; the rest is in dispatch/dispatcher.
#include "admin/rows.h"
#include "dispatch/dispatcher.h"
#include "dispatch/session_context.h"
#include "engine/engine.h"

namespace holdfast::commands {
namespace {

using engine::SessionContext;

// Monitors see the commands of a transaction when they run, and EXEC behind them.
void ShowTransaction(SessionContext& ctx) {
  const engine::Client& client = ctx.client;
  if (!client.multi_failed) {
    for (const engine::QueuedCommand& queued : client.queued) {
      engine::FeedMonitors(&ctx.core, client.db, client.address, *queued.command,
                           queued.args.args());
    }
  }
  engine::FeedMonitors(&ctx.core, client.db, client.address, ctx.command, ctx.args);
}

void Multi(SessionContext& ctx) {
  if (ctx.client.in_multi) {
    ctx.Error("ERR MULTI calls can not be nested");
    return;
  }
  ctx.client.in_multi = true;
  ctx.reply.Ok();
}

void Discard(SessionContext& ctx) {
  if (!ctx.client.in_multi) {
    ctx.Error("ERR DISCARD without MULTI");
    return;
  }
  engine::ResetTransaction(&ctx.client);
  engine::UnwatchAll(&ctx.client);
  ctx.reply.Ok();
}

void Exec(SessionContext& ctx) {
  engine::Client& client = ctx.client;
  if (!client.in_multi) {
    ctx.Error("ERR EXEC without MULTI");
    return;
  }
  if (ctx.core.engine().counters().monitors.load(std::memory_order_relaxed) > 0)
    ShowTransaction(ctx);
  if (client.multi_failed) {
    engine::ResetTransaction(&client);
    engine::UnwatchAll(&client);
    ctx.Error("EXECABORT Transaction discarded because of previous errors.");
    return;
  }
  engine::RunTransaction(&client);
}

// What MULTI has queued. In front of a command the dispatcher takes it off.
void Once(SessionContext& ctx) { ctx.reply.Ok(); }

void Watch(SessionContext& ctx) {
  if (ctx.client.in_multi) {
    ctx.Error("ERR WATCH inside MULTI is not allowed");
    return;
  }
  engine::WatchKeys(&ctx.client, ctx.args);
}

void Unwatch(SessionContext& ctx) {
  engine::UnwatchAll(&ctx.client);
  ctx.reply.Ok();
}

constexpr std::string_view kUseMultiExec = "send all commands of a transaction to /multi-exec";

constexpr Row kTransactionRows[] = {
    Row("multi", Multi, 1, kNoscript | kLoading | kStale | kFast | kAllowBusy, "1.2.0", "",
        "Begins to queue commands for EXEC", "O(1)")
        .Traits(kKeepsToItself | kRunsInsideMulti | kBeginsMulti)
        .NotOverHttp(kUseMultiExec),
    Row("discard", Discard, 1, kNoscript | kLoading | kStale | kFast | kAllowBusy, "2.0.0", "",
        "Drops the queued commands, and leaves MULTI", "O(N) for N commands")
        .Traits(kKeepsToItself | kRunsInsideMulti)
        .NotOverHttp(kUseMultiExec),
    Row("exec", Exec, 1, kNoscript | kLoading | kStale | kSkipSlowlog, "1.2.0", "",
        "Runs the queued commands as one transaction", "That of the commands")
        .Traits(kRunsInsideMulti | kRunsQueued)
        .NotOverHttp(kUseMultiExec),
    Row("once", Once, -2, kNoscript | kMovableKeys | kPrefix, "0.2.0",
        "id [PX milliseconds] [command [arg [arg ...]]]",
        "Runs a command or transaction once: the same id gets the same reply, and changes nothing",
        "That of the command, and O(N) for a request of N bytes"),
    Row("watch", Watch, -2, kNoscript | kLoading | kStale | kFast | kAllowBusy,
        KeysFrom(1, -1, 1, kKeyRo), "2.2.0", "key [key ...]",
        "Makes the next EXEC do nothing if one of these keys changes", "O(N) for N keys")
        .Traits(kRunsInsideMulti | kWatchesKeys)
        .NotOverHttp("compare what was read, by IFREV, CAS, CASREV or SET … IFEQ"),
    Row("unwatch", Unwatch, 1, kNoscript | kLoading | kStale | kFast | kAllowBusy, "2.2.0", "",
        "Cancels every WATCH of this connection", "O(N) for N keys")
        .NotOverHttp("nothing is watched")
        .Traits(kKeepsToItself),
};

}  // namespace

Rows TransactionRows() { return kTransactionRows; }

}  // namespace holdfast::commands
