// TIME, SHUTDOWN, ROLE, WAIT, WAITAOF, MODULE and LOLWUT.
#include <string>

#include "admin/lolwut.h"
#include "admin/modules.h"
#include "admin/rows.h"
#include "admin/save.h"
#include "admin/services.h"
#include "base/numbers.h"
#include "script/call.h"
#include "script/session_call.h"

namespace holdfast::commands {
namespace {

using engine::SessionContext;

void WriteTime(int64_t now_us, resp::Writer& reply) {
  reply.Array(2);
  reply.BulkInteger(now_us / 1'000'000);
  reply.BulkInteger(now_us % 1'000'000);
}

void Time(SessionContext& ctx) { WriteTime(ctx.core.clock().WallUs(), ctx.reply); }

void TimeInScript(script::SessionCall& call) { WriteTime(call.script.TimeUs(), call.reply); }

void ModuleList(SessionContext& ctx) { WriteModules(ctx.reply); }

void Shutdown(SessionContext& ctx) {
  bool save = false;
  bool nosave = false;
  bool other = false;
  bool abort = false;
  for (const std::string_view arg : ctx.args.subspan(1)) {
    if (EqualsIgnoreCase(arg, "nosave")) {
      nosave = true;
    } else if (EqualsIgnoreCase(arg, "save")) {
      save = true;
    } else if (EqualsIgnoreCase(arg, "now") || EqualsIgnoreCase(arg, "force")) {
      other = true;
    } else if (EqualsIgnoreCase(arg, "abort")) {
      abort = true;
    } else {
      ctx.Error(engine::kSyntaxError);
      return;
    }
  }
  if ((save && nosave) || (abort && (save || nosave || other))) {
    ctx.Error(engine::kSyntaxError);
    return;
  }
  if (abort) {
    // There are no replicas to wait for, so a shutdown never lingers where it could be called off.
    ctx.Error("ERR No shutdown in progress.");
    return;
  }
  // There is no reply; the connection ends.
  if (save) {
    return SaveThen(ctx, [](Deferred& deferred) {
      if (engine::Client* client = deferred.client()) client->Close("the server is shutting down");
      ServicesOf(deferred.home()).process.RequestShutdown();
    });
  }
  ctx.client.close_after_reply = true;
  ctx.client.MarkDirty();
  ServicesOf(ctx.core).process.RequestShutdown();
}

void Lolwut(SessionContext& ctx) {
  if (ctx.args.size() >= 3 && EqualsIgnoreCase(ctx.args[1], "version")) {
    int64_t version;
    if (!ctx.ParseInt(2, &version)) return;
  }
  ctx.reply.Verbatim("txt", DrawLolwut(static_cast<uint64_t>(ctx.core.clock().WallUs())));
}

constexpr std::string_view kModuleHelp[] = {
    "LIST",
    "    Name the modules of Redis whose commands are built in.",
};

constexpr Row kServerRows[] = {
    Row("time", Time, 1, kLoading | kStale | kFast, "2.6.0", "",
        "Reads this node's clock, in Unix seconds and microseconds", "O(1)")
        .Tips("nondeterministic_output")
        .InScript(TimeInScript),
    Container("module", "4.0.0", "Describes the built-in modules", kModuleHelp),
    HelpRow("module|help", "5.0.0"),
    Row("module|list", ModuleList, 2, kAdmin | kNoscript, "4.0.0", "", "Lists the built-in modules",
        "O(1)")
        .Tips("nondeterministic_output_order"),
    Row("shutdown", Shutdown, -1,
        kAdmin | kNoscript | kLoading | kStale | kNoMulti | kAllowBusy | kAudited, "1.0.0",
        "[NOSAVE | SAVE] [NOW] [FORCE] [ABORT]",
        "Stops this node; only databases in memory lose keys", "O(1); with SAVE, O(N) for N keys"),
    Row("lolwut", Lolwut, -1, kReadonly | kFast, "5.0.0", "[VERSION version]",
        "Draws a picture, with Holdfast's version", "")
        .Acl(kAclRead),
};

}  // namespace

Rows ServerRows() { return kServerRows; }

}  // namespace holdfast::commands
