// HIMPORT PREPARE, DISCARD and DISCARDALL: what the client's HIMPORT SET will refer to.
#include <absl/container/flat_hash_set.h>

#include <memory>

#include "admin/rows.h"
#include "dispatch/session_context.h"

namespace holdfast::commands {
namespace {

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

constexpr std::string_view kHimportHelp[] = {
    "DISCARD <fieldset-name>",
    "    Forget a fieldset of this connection.",
    "DISCARDALL",
    "    Forget all fieldsets of this connection.",
    "PREPARE <fieldset-name> <field> [<field> ...]",
    "    Name a list of fields for HIMPORT SET on this connection.",
    "SET <key> <fieldset-name> <value> [<value> ...]",
    "    Make the key a hash of these fields and values.",
};

constexpr Row kHimportRows[] = {
    Container("himport", "8.10.0", "Makes many hashes that have the same fields", kHimportHelp)
        .Traits(kUsesFieldSets | kChangesConnection),
    HelpRow("himport|help", "8.10.0").Acl(0),
    Row("himport|prepare", HimportPrepare, -4, kDenyOom | kNoscript, "8.10.0",
        "fieldset-name field [field ...]",
        "Names a list of fields for HIMPORT SET on this connection", "O(N) for N fields")
        .Tips("request_policy:all_shards")
        .Traits(kKeepsToItself),
    Row("himport|discard", HimportDiscard, 3, kNoscript, "8.10.0", "fieldset-name",
        "Forgets a fieldset of this connection", "O(log N) for N fieldsets")
        .Tips("request_policy:all_shards")
        .Traits(kKeepsToItself),
    Row("himport|discardall", HimportDiscardall, 2, kNoscript, "8.10.0", "",
        "Forgets all fieldsets of this connection", "O(N) for N fieldsets")
        .Tips("request_policy:all_shards")
        .Traits(kKeepsToItself),
};

}  // namespace

Rows HimportRows() { return kHimportRows; }

}  // namespace holdfast::commands
