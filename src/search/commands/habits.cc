#include "search/commands/habits.h"

#include "base/protocol.h"
#include "engine/client/client_request.h"
#include "engine/core.h"
#include "partition/context.h"
#include "partition/partition.h"

namespace holdfast::search {
namespace {

constexpr int kValkeysDialect = 2;

Habits HabitsAt(const engine::PartitionHost& node, const engine::Caller& caller) {
  Habits habits;
  habits.dialect = static_cast<int>(node.config().default_dialect);
  if (caller.library == engine::LibraryKind::kOther || caller.in_script) return habits;
  habits.is_for_valkey = true;
  habits.needs_arrays = caller.library == engine::LibraryKind::kGlide && caller.protocol == 3;
  if (habits.needs_arrays || node.AllRead(kProtocolWithValkeysDialect)) {
    habits.dialect = kValkeysDialect;
  }
  return habits;
}

}  // namespace

Habits Habits::Of(engine::ExecContext& ctx) {
  return HabitsAt(*ctx.partition().host(), ctx.caller);
}

Habits Habits::Of(const engine::Client& client) {
  return HabitsAt(*client.core, engine::CallerOf(client));
}

}  // namespace holdfast::search
