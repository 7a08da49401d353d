#include "history/keeping.h"

#include <absl/strings/escaping.h>

#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "base/log.h"
#include "base/numbers.h"
#include "base/protocol.h"
#include "data/history/history.h"
#include "data/table.h"
#include "dispatch/internal_client.h"
#include "engine/engine.h"
#include "request/errors.h"
#include "request/history_request.h"

namespace holdfast::history {
namespace {

constexpr size_t kMostKeepings = 256;
// Requests that one of them answers.
constexpr size_t kMostJoined = 1024;
constexpr std::string_view kKeepNotThrough =
    "INDOUBT the history is made, but may not have taken in all keys: send HISTORY KEEP again";

}  // namespace

class Keepings::Keeping {
 public:
  Keeping(Keepings* keepings, Wish wish)
      : keepings_(keepings), wish_(std::move(wish)), client_(keepings->core_) {
    client_.db = wish_.db;
  }

  // False: it wants something else, or has too many to answer. REQUIRES: it hasn't started.
  bool Join(const Wish& wish, const engine::ReplyAddress& address) {
    if (wish != wish_ || addresses_.size() >= kMostJoined) return false;
    addresses_.push_back(address);
    return true;
  }

  void FillAll() {
    Fill(data::Table::SlotCursor(data::HasHashTag(wish_.prefix) ? KeySlot(wish_.prefix) : 0));
  }

 private:
  // Cursors go by slots, and so hold in whichever partition has theirs by now.
  void Fill(uint64_t cursor) {
    const engine::SlotMap::Row& row =
        client_.core->engine().map().OfSlot(data::Table::CursorSlot(cursor));
    client_.Call({"HISTORY", "FILL", std::to_string(row.id), wish_.prefix, std::to_string(cursor),
                  opened_ != 0 ? "TAKE" : "CHECK"},
                 [this, cursor, last = row.slots.last](const resp::Reply& reply) {
                   if (reply.string == engine::kReshaped) return Fill(cursor);
                   uint64_t next = 0;
                   if (reply.is_error() || !ParseUint64(reply.string, &next))
                     return GiveUp(reply.string);
                   if (next != 0) return Fill(next);
                   if (last + 1U < kSlots && !data::HasHashTag(wish_.prefix))
                     return Fill(data::Table::SlotCursor(last + 1));
                   opened_ != 0 ? Ready() : LookForOld();
                 });
  }

  // OPEN drops a history that changes between having a past and having none.
  void LookForOld() {
    const uint32_t partition = client_.core->engine().map().OfKey(wish_.prefix).id;
    client_.Call({"HISTORY", "CLOSE", std::to_string(partition), wish_.prefix, "0"},
                 [this](const resp::Reply& reply) {
                   may_have_replaced_ = reply.string != engine::kNoHistory &&
                                        reply.string != engine::kHistoryNotReady;
                   Open();
                 });
  }

  void Open() {
    client_.Call(
        {"HISTORY", "OPEN", wish_.prefix, std::to_string(wish_.ms), std::to_string(wish_.bytes)},
        [this](const resp::Reply& reply) {
          opened_ = reply.integer;
          opened_ != 0 ? FillAll() : Finish(reply.is_error() ? reply.string : std::string());
        });
  }

  void Ready() {
    client_.Call({"HISTORY", "READY", wish_.prefix, std::to_string(opened_)},
                 [this](const resp::Reply& reply) {
                   if (!reply.is_error()) return Finish({});
                   reply.string.starts_with("ERR ") ? Finish(reply.string)
                                                    : LeaveOpen(reply.string);
                 });
  }

  // An error other than INDOUBT tells the client that nothing was done, so nothing may stay.
  void GiveUp(const std::string& error) {
    if (opened_ == 0) return Finish(error);
    // Such a key has come between CHECK and OPEN. No KEEP gets past it.
    const bool is_unfit =
        error.starts_with("WRONGTYPE ") || error.starts_with(engine::kValueTooLargeForHistory);
    const bool lacks_room = error.starts_with("OOM ") || error.starts_with("MISCONF ");
    if (is_unfit) {
      client_.Call({"HISTORY", "DROP", wish_.prefix}, [this, error](const resp::Reply& reply) {
        reply.is_error() ? LeaveOpen(error) : Finish(error);
      });
    } else if (lacks_room && !may_have_replaced_ && client_.core->AllRead(kProtocolWithAbandon)) {
      // Not DROP: a KEEP through another node may have found room, and have answered OK.
      client_.Call({"HISTORY", "ABANDON", wish_.prefix, std::to_string(opened_)},
                   [this, error](const resp::Reply& reply) {
                     reply.is_error() || reply.integer == 0 ? LeaveOpen(error) : Finish(error);
                   });
    } else {
      LeaveOpen(error);
    }
  }

  void LeaveOpen(const std::string& cause) {
    const bool is_of_leaders = cause.starts_with("TRYAGAIN ") || cause.starts_with("CLUSTERDOWN ");
    std::string error(kKeepNotThrough);
    if (!is_of_leaders) error += ", or HISTORY DROP. It was stopped by: " + cause;
    Finish(error);
  }

  // Empty: there is no error.
  void Finish(std::string_view error) {
    std::string bytes;
    resp::Writer writer(&bytes);
    error.empty() ? writer.Ok() : writer.Error(error);
    engine::Core* const core = client_.core;
    for (const engine::ReplyAddress& address : addresses_) core->Deliver(address, bytes);
    // Not from inside its client.
    core->Post(core->number(), [keepings = keepings_, wish = wish_] { keepings->StartNext(wish); });
  }

  Keepings* const keepings_;
  const Wish wish_;
  std::vector<engine::ReplyAddress> addresses_;
  engine::InternalClient client_;
  int64_t opened_ = 0;  // see data::History
  bool may_have_replaced_ = false;
};

Keepings::Keepings(engine::Core* core, OfCore of_core)
    : core_(core), of_core_(std::move(of_core)) {}

Keepings::~Keepings() = default;

// A request never joins the one that runs: a DROP may have come between that one's steps and it.
void Keepings::Add(const Wish& wish, const engine::ReplyAddress& address) {
  const auto found = lines_.find({wish.db, wish.prefix});
  if (found != lines_.end()) {
    for (auto it = std::next(found->second.begin()); it != found->second.end(); ++it) {
      if ((*it)->Join(wish, address)) return;
    }
  }
  if (count_ >= kMostKeepings) {
    std::string bytes;
    resp::Writer(&bytes).Error("TRYAGAIN too many HISTORY KEEP are under way");
    return core_->Deliver(address, std::move(bytes));
  }
  ++count_;
  auto& line = lines_[{wish.db, wish.prefix}];
  line.push_back(std::make_unique<Keeping>(this, wish));
  line.back()->Join(wish, address);
  if (line.size() == 1) line.front()->FillAll();
}

void Keepings::StartNext(const Wish& wish) {
  const auto line = lines_.find({wish.db, wish.prefix});
  line->second.pop_front();
  --count_;
  line->second.empty() ? void(lines_.erase(line)) : line->second.front()->FillAll();
}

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
  if (!core_->AllRead(kProtocolWithHistories)) {
    return ctx.Error(core_->WhyNoNewRecords().empty() ? engine::kOldNodes
                                                      : core_->WhyNoNewRecords());
  }
  Wish wish{ctx.client.db, std::string(ctx.args[2]), static_cast<uint64_t>(ms), bytes};
  if (wish.prefix.find('*') != std::string::npos) {
    LogAlike(LogLevel::kWarning, "history-star",
             "HISTORY KEEP {}: the star is no pattern, so this covers only keys with a star in "
             "their names. For all keys that begin with a prefix, leave it out",
             absl::CHexEscape(wish.prefix));
  }
  const uint32_t number = KeySlot(wish.prefix) % core_->engine().cores();
  const engine::ReplyAddress address = ctx.Defer();
  // Not from inside the client's request.
  core_->Post(number, [there = of_core_(number), wish = std::move(wish), address] {
    there->Add(wish, address);
  });
}

}  // namespace holdfast::history
