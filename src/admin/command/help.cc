#include "admin/rows.h"
#include "base/numbers.h"
#include "dispatch/session_context.h"
#include "engine/engine.h"

namespace holdfast::commands {

void ContainerHelp(engine::SessionContext& ctx) {
  const engine::Command* container = &ctx.command;
  if (!container->parent.empty()) {
    container = ctx.core.engine().commands().Find(container->parent);
  }
  const std::span<const std::string_view> lines = container->help;
  ctx.reply.Array(lines.size() + 3);
  ctx.reply.Simple(ToUpper(container->name) + " <subcommand> is one of these:");
  for (const std::string_view line : lines) ctx.reply.Simple(line);
  ctx.reply.Simple("HELP");
  ctx.reply.Simple("    Show this list.");
}

}  // namespace holdfast::commands
