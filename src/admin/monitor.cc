// MONITOR. dispatch/monitor.cc writes the lines that its clients get.
#include "admin/server_handlers.h"
#include "dispatch/session_context.h"
#include "engine/engine.h"

namespace holdfast::commands {

void Monitor(engine::SessionContext& ctx) {
  if (!ctx.client.monitor) {
    ctx.client.monitor = true;
    ctx.core.engine().counters().monitors.fetch_add(1);
  }
  ctx.reply.Ok();
}

}  // namespace holdfast::commands
