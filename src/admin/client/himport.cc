// HIMPORT PREPARE, DISCARD and DISCARDALL: what the client's HIMPORT SET will refer to.
#include <absl/container/flat_hash_set.h>

#include <memory>

#include "admin/server_handlers.h"
#include "dispatch/session_context.h"

namespace holdfast::commands {

using engine::FieldSets;
using engine::SessionContext;

void HimportPrepare(SessionContext& ctx) {
  FieldSets::Fields fields;
  absl::flat_hash_set<std::string_view> names;
  for (const std::string_view field : ctx.args.subspan(3)) {
    if (!names.insert(field).second) return ctx.Error("ERR duplicate field name in the fieldset");
    fields.emplace_back(field);
  }
  std::unique_ptr<FieldSets>& sets = ctx.client.field_sets;
  if (sets != nullptr && sets->bytes() > ctx.core.config().query_buffer_limit_bytes) {
    return ctx.Error("ERR the fieldsets of this connection are too large");
  }
  if (sets == nullptr) sets = std::make_unique<FieldSets>();
  sets->Put(ctx.args[2], std::move(fields));
  ctx.reply.Ok();
}

void HimportDiscard(SessionContext& ctx) {
  const std::unique_ptr<FieldSets>& sets = ctx.client.field_sets;
  ctx.reply.Integer(sets != nullptr && sets->Remove(ctx.args[2]) ? 1 : 0);
}

void HimportDiscardall(SessionContext& ctx) {
  const std::unique_ptr<FieldSets> sets = std::move(ctx.client.field_sets);
  ctx.reply.Integer(sets == nullptr ? 0 : static_cast<int64_t>(sets->size()));
}

}  // namespace holdfast::commands
