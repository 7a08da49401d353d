#include "history/keeping.h"

#include <string>
#include <utility>
#include <vector>

#include "base/numbers.h"
#include "data/history.h"
#include "data/table.h"
#include "dispatch/internal_client.h"
#include "engine/engine.h"
#include "replica/hello.h"
#include "request/errors.h"
#include "request/history_request.h"

namespace holdfast::history {
namespace {

constexpr size_t kMostKeepings = 256;
constexpr std::string_view kKeepNotThrough =
    "INDOUBT the history is made, but may not have taken in all keys: send HISTORY KEEP again";

}  // namespace

class Keepings::Keeping {
 public:
  Keeping(Keepings* keepings, engine::SessionContext& ctx, uint64_t ms, uint64_t bytes)
      : keepings_(keepings),
        address_(ctx.Defer()),
        prefix_(ctx.args[2]),
        ms_(ms),
        bytes_(bytes),
        client_(&ctx.core) {
    client_.db = ctx.client.db;
  }

  void FillAll() {
    Fill(data::Table::SlotCursor(data::HasHashTag(prefix_) ? KeySlot(prefix_) : 0));
  }

 private:
  // Cursors go by slots, and so hold in whichever partition has theirs by now.
  void Fill(uint64_t cursor) {
    const engine::SlotMap::Row& row =
        client_.core->engine().map().OfSlot(data::Table::CursorSlot(cursor));
    client_.Call({"HISTORY", "FILL", std::to_string(row.id), prefix_, std::to_string(cursor),
                  opened_ != 0 ? "TAKE" : "CHECK"},
                 [this, cursor, last = row.slots.last](const resp::Reply& reply) {
                   if (reply.string == engine::kReshaped) return Fill(cursor);
                   uint64_t next = 0;
                   if (reply.is_error() || !ParseUint64(reply.string, &next))
                     return GiveUp(reply.string);
                   if (next != 0) return Fill(next);
                   if (last + 1U < kSlots && !data::HasHashTag(prefix_))
                     return Fill(data::Table::SlotCursor(last + 1));
                   opened_ != 0 ? Ready() : Open();
                 });
  }

  void Open() {
    client_.Call({"HISTORY", "OPEN", prefix_, std::to_string(ms_), std::to_string(bytes_)},
                 [this](const resp::Reply& reply) {
                   opened_ = reply.integer;
                   opened_ != 0 ? FillAll()
                                : Finish(reply.is_error() ? reply.string : std::string());
                 });
  }

  void Ready() {
    client_.Call({"HISTORY", "READY", prefix_, std::to_string(opened_)},
                 [this](const resp::Reply& reply) {
                   Finish(reply.is_error() ? reply.string : std::string());
                 });
  }

  void GiveUp(const std::string& error) {
    // Such a key has come between CHECK and OPEN.
    const bool is_unfit =
        error.starts_with("WRONGTYPE ") || error.starts_with(engine::kValueTooLargeForHistory);
    if (opened_ == 0 || !is_unfit) return Finish(error);
    client_.Call({"HISTORY", "DROP", prefix_},
                 [this, error](const resp::Reply&) { Finish(error); });
  }

  // Empty: there is no error.
  void Finish(std::string_view error) {
    std::string bytes;
    resp::Writer writer(&bytes);
    if (opened_ != 0 && (error.starts_with("TRYAGAIN ") || error.starts_with("CLUSTERDOWN ")))
      error = kKeepNotThrough;  // these would say that nothing was applied
    error.empty() ? writer.Ok() : writer.Error(error);
    engine::Core* const core = client_.core;
    core->Deliver(address_, std::move(bytes));
    // Not from inside its client.
    core->Post(core->number(), [this] { keepings_->all_.erase(this); });
  }

  Keepings* const keepings_;
  const engine::ReplyAddress address_;
  const std::string prefix_;
  const uint64_t ms_;
  const uint64_t bytes_;
  engine::InternalClient client_;
  int64_t opened_ = 0;  // see data::History
};

Keepings::Keepings(engine::Core* core) : core_(core) {}

Keepings::~Keepings() = default;

void Keepings::Keep(engine::SessionContext& ctx) {
  const bool has_bytes = ctx.args.size() == 6 && EqualsIgnoreCase(ctx.args[4], "BYTES");
  if (ctx.args.size() != 4 && !has_bytes) return ctx.Error(engine::kSyntaxError);
  int64_t ms;
  uint64_t bytes = 0;
  if (!ctx.ParseInt(3, &ms)) return;
  if (ms < 0) return ctx.Error("ERR the time is in milliseconds, and can't be negative");
  if (has_bytes && (!ParseMemorySize(ctx.args[5], &bytes) || bytes == 0 || bytes > INT64_MAX)) {
    return ctx.Error("ERR BYTES takes a positive size, such as 1048576 or 100mb");
  }
  if (ctx.args[2].size() > data::kMaxHistoryPrefix) {
    return ctx.Error("ERR the prefix of a history has at most 1024 bytes");
  }
  if (!core_->AllRead(replica::kProtocolWithHistories)) {
    return ctx.Error(core_->WhyNoNewRecords().empty() ? engine::kOldNodes
                                                      : core_->WhyNoNewRecords());
  }
  if (all_.size() >= kMostKeepings)
    return ctx.Error("TRYAGAIN too many HISTORY KEEP are under way");
  auto keeping = std::make_unique<Keeping>(this, ctx, static_cast<uint64_t>(ms), bytes);
  Keeping* const started = keeping.get();
  all_[started] = std::move(keeping);
  // Not from inside the client's request.
  core_->Post(core_->number(), [started] { started->FillAll(); });
}

}  // namespace holdfast::history
