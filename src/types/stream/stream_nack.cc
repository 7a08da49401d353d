// XNACK: a consumer gives back what it was given, without having done it. The entries stay pending
// and belong to nobody (data::StreamGroup::nobody), with 1970 as the time of their delivery.
// So whoever claims idle entries gets these first.
#include <algorithm>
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

struct NackOptions {
  enum class Mode : uint8_t { kSilent, kFail, kFatal };
  Mode mode = Mode::kSilent;
  std::vector<StreamId> ids;
  int64_t deliveries = -1;  // not given
  bool force = false;
};

bool ParseNack(ExecContext& ctx, NackOptions* options) {
  using Mode = NackOptions::Mode;
  if (EqualsIgnoreCase(ctx.args[3], "FAIL")) {
    options->mode = Mode::kFail;
  } else if (EqualsIgnoreCase(ctx.args[3], "FATAL")) {
    options->mode = Mode::kFatal;
  } else if (!EqualsIgnoreCase(ctx.args[3], "SILENT")) {
    ctx.Error("ERR mode must be SILENT, FAIL, or FATAL");
    return false;
  }
  for (size_t i = 4; i < ctx.args.size(); ++i) {
    const bool has_more = i + 1 < ctx.args.size();
    if (has_more && EqualsIgnoreCase(ctx.args[i], "IDS") && options->ids.empty()) {
      if (!ParseStreamIds(ctx, &i, &options->ids)) return false;
    } else if (has_more && EqualsIgnoreCase(ctx.args[i], "RETRYCOUNT")) {
      constexpr std::string_view kWrong = "ERR Invalid RETRYCOUNT option argument for XNACK";
      if (!ctx.ParseInt(++i, &options->deliveries, kWrong)) return false;
      if (options->deliveries < 0) {
        ctx.Error(kWrong);
        return false;
      }
    } else if (EqualsIgnoreCase(ctx.args[i], "FORCE")) {
      options->force = true;
    } else {
      ctx.Error(engine::kSyntaxError);
      return false;
    }
  }
  if (options->ids.empty()) ctx.Error(engine::kSyntaxError);
  return !options->ids.empty();
}

int64_t DeliveriesAfter(const NackOptions& options, int64_t before) {
  if (options.deliveries >= 0) return options.deliveries;
  if (options.mode == NackOptions::Mode::kFatal) return INT64_MAX;
  return options.mode == NackOptions::Mode::kFail ? before : std::max<int64_t>(before - 1, 0);
}

void Xnack(ExecContext& ctx) {
  NackOptions options;
  if (!ParseNack(ctx, &options)) return;
  Key key = ctx.FindForRead(ctx.args[1]);
  if (FindGroupOrReply(ctx, key) == nullptr) return;
  StreamChange change(ctx, &key, ctx.args[2]);
  int64_t released = 0;
  for (const StreamId id : options.ids) {
    const std::optional<StreamChange::Pending> pending = change.FindPending(id);
    if (!pending.has_value() && !(options.force && StreamAt(key)->entries().Contains(id))) continue;
    if (released++ == 0) change.PutNobody();
    change.PutPending(id, {},
                      {0, DeliveriesAfter(options, pending.has_value() ? pending->deliveries : 0)});
  }
  change.Emit({});
  ctx.reply.Integer(released);
}

constexpr Row kStreamNackRows[] = {
    Row("xnack", Xnack, -7, kWrite | kFast, KeyAt(1, kKeyRw | kKeyUpdate), "8.8.0",
        "key group <SILENT | FAIL | FATAL> IDS numids id [id ...] [RETRYCOUNT count] [FORCE]",
        "Gives pending entries back to the group, for any consumer to claim at once",
        "O(M log N) for M of N entries"),
};

}  // namespace

Rows StreamNackRows() { return kStreamNackRows; }

}  // namespace holdfast::commands
