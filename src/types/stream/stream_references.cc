// Streams: XDELEX and XACKDEL, which delete entries with a view to the groups that have yet to read
// or to acknowledge them.
#include <vector>

#include "base/numbers.h"
#include "types/rows.h"
#include "types/stream/stream_args.h"
#include "types/stream/stream_change.h"

namespace holdfast::commands {
namespace {

using data::StreamId;
using engine::ExecContext;
using engine::Key;

// What is replied for an id.
constexpr int64_t kNotThere = -1;
constexpr int64_t kDeleted = 1;
constexpr int64_t kStillReferenced = 2;

struct DeleteOptions {
  StreamReferences references = StreamReferences::kKeep;
  std::vector<StreamId> ids;
};

bool ParseOptions(ExecContext& ctx, size_t first, DeleteOptions* options) {
  bool has_references = false;
  for (size_t i = first; i < ctx.args.size(); ++i) {
    if (EqualsIgnoreCase(ctx.args[i], "IDS") && i + 1 < ctx.args.size() && options->ids.empty()) {
      if (!ParseStreamIds(ctx, &i, &options->ids)) return false;
    } else if (!has_references && ParseStreamReferences(ctx.args[i], &options->references)) {
      has_references = true;
    } else {
      ctx.Error(engine::kSyntaxError);
      return false;
    }
  }
  if (options->ids.empty()) ctx.Error(engine::kSyntaxError);
  return !options->ids.empty();
}

// `acked_by`: the argument that names the group which acknowledges the entries; 0: none does.
void DeleteEntries(ExecContext& ctx, size_t acked_by) {
  DeleteOptions options;
  if (!ParseOptions(ctx, acked_by == 0 ? 2 : acked_by + 1, &options)) return;
  Key key = ctx.FindForWrite(ctx.args[1]);
  if (!ctx.IsOrMissing(key, data::ObjectType::kStream)) return;
  const std::string_view group = acked_by == 0 ? std::string_view() : ctx.args[acked_by];
  ctx.reply.Array(options.ids.size());
  if (!key || (acked_by != 0 && StreamAt(key)->Find(group) == nullptr)) {
    for (size_t i = 0; i < options.ids.size(); ++i) ctx.reply.Integer(kNotThere);
    return;
  }
  StreamChange change(ctx, &key, group);
  bool has_deleted = false;
  for (const StreamId id : options.ids) {
    const bool may_go = acked_by == 0 || change.DeletePending(id);
    if (may_go && options.references == StreamReferences::kDelete) change.DeleteReferences(id);
    // Also for an entry that isn't there.
    const bool stays =
        may_go && options.references == StreamReferences::kAcked && change.IsReferenced(id);
    const bool deleted = may_go && !stays && change.DeleteEntry(id);
    if (deleted && change.head().max_deleted < id) change.SetMaxDeleted(id);
    has_deleted |= deleted;
    // An entry that is acknowledged may be gone already.
    const bool is_gone = acked_by == 0 ? deleted : may_go;
    ctx.reply.Integer(stays ? kStillReferenced : is_gone ? kDeleted : kNotThere);
  }
  change.Emit(has_deleted ? "xdel" : "");
}

void Xdelex(ExecContext& ctx) { DeleteEntries(ctx, 0); }
void Xackdel(ExecContext& ctx) { DeleteEntries(ctx, 2); }

constexpr Row kStreamReferenceRows[] = {
    Row("xdelex", Xdelex, -5, kWrite | kFast, KeyAt(1, kKeyRw | kKeyDelete), "8.2.0",
        "key [KEEPREF | DELREF | ACKED] IDS numids id [id ...]",
        "Deletes entries, with a rule for those that groups still refer to",
        "O(M*G log N) for M of N entries and G groups"),
    Row("xackdel", Xackdel, -6, kWrite | kFast, KeyAt(1, kKeyRw | kKeyDelete | kKeyUpdate), "8.2.0",
        "key group [KEEPREF | DELREF | ACKED] IDS numids id [id ...]",
        "Does XACK and XDELEX in one step", "O(M*G log N) for M of N entries and G groups"),
};

}  // namespace

Rows StreamReferenceRows() { return kStreamReferenceRows; }

}  // namespace holdfast::commands
