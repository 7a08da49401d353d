// MONITOR. dispatch/monitor.cc writes the lines that its clients get.
#include "admin/rows.h"
#include "dispatch/session_context.h"
#include "engine/engine.h"

namespace holdfast::commands {
namespace {

void Monitor(engine::SessionContext& ctx) {
  if (!ctx.client.monitor) {
    ctx.client.monitor = true;
    ctx.core.engine().counters().monitors.fetch_add(1);
  }
  ctx.reply.Ok();
}

constexpr Row kMonitorRows[] = {
    Row("monitor", Monitor, 1, kAdmin | kNoscript | kLoading | kStale, "1.0.0", "",
        "Shows this connection each command that runs at this node", "")
        .NotOverHttp(kUseRedisPort),
};

}  // namespace

Rows MonitorRows() { return kMonitorRows; }

}  // namespace holdfast::commands
