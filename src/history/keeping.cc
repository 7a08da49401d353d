#include "history/keeping.h"

#include <ranges>
#include <string>
#include <utility>
#include <vector>

#include "base/numbers.h"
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

// The tasks below return the error for the client; empty: there is none.
using engine::Task;

// Runs `step` of HISTORY FILL on all keys with the prefix.
Task<std::string> FillHistory(engine::InternalClient& client, std::string prefix,
                              std::string step) {
  const bool has_one_slot = data::HasHashTag(prefix);
  uint64_t cursor = data::Table::SlotCursor(has_one_slot ? KeySlot(prefix) : 0);
  while (true) {
    // Cursors go by slots, and so hold in whichever partition has theirs by now.
    const engine::SlotMap::Row row =
        client.core->engine().map().OfSlot(data::Table::CursorSlot(cursor));
    const resp::Reply reply = co_await client.Ask(
        {"HISTORY", "FILL", std::to_string(row.id), prefix, std::to_string(cursor), step});
    if (reply.string == engine::kReshaped) continue;
    if (reply.is_error() || !ParseUint64(reply.string, &cursor)) co_return reply.string;
    if (cursor != 0) continue;
    if (has_one_slot || row.slots.last + 1U == kSlots) co_return std::string();
    cursor = data::Table::SlotCursor(row.slots.last + 1);
  }
}

Task<bool> MayHaveHistory(engine::InternalClient& client, std::string prefix) {
  const uint32_t partition = client.core->engine().map().OfKey(prefix).id;
  const resp::Reply reply =
      co_await client.Ask({"HISTORY", "CLOSE", std::to_string(partition), prefix, "0"});
  co_return reply.string != engine::kNoHistory&& reply.string != engine::kHistoryNotReady;
}

std::string ErrorOfOpenHistory(const std::string& cause) {
  const bool is_of_leaders = cause.starts_with("TRYAGAIN ") || cause.starts_with("CLUSTERDOWN ");
  std::string error(kKeepNotThrough);
  if (!is_of_leaders) error += ", or HISTORY DROP. It was stopped by: " + cause;
  return error;
}

// Ends a history that was opened and can't be filled. An error other than INDOUBT tells the client
// that nothing was done, so nothing may stay.
Task<std::string> GiveUpHistory(engine::InternalClient& client, std::string prefix,
                                std::string opened, bool may_have_replaced, std::string cause) {
  // Such a key has come between CHECK and OPEN. No KEEP gets past it.
  const bool is_unfit =
      cause.starts_with("WRONGTYPE ") || cause.starts_with(engine::kValueTooLargeForHistory);
  const bool lacks_room = cause.starts_with("OOM ") || cause.starts_with("MISCONF ");
  if (is_unfit) {
    const resp::Reply dropped = co_await client.Ask({"HISTORY", "DROP", prefix});
    if (!dropped.is_error()) co_return cause;
  } else if (lacks_room && !may_have_replaced) {
    // Not DROP: a KEEP through another node may have found room, and have answered OK.
    const resp::Reply abandoned = co_await client.Ask({"HISTORY", "ABANDON", prefix, opened});
    if (!abandoned.is_error() && abandoned.integer != 0) co_return cause;
  }
  co_return ErrorOfOpenHistory(cause);
}

}  // namespace

Task<std::string> Keepings::MakeHistory(Wish wish) {
  engine::InternalClient client(core_);
  client.db = wish.db;
  std::string error = co_await FillHistory(client, wish.prefix, "CHECK");
  if (!error.empty()) co_return error;

  // OPEN drops a history that changes between having a past and having none.
  const bool may_replace = co_await MayHaveHistory(client, wish.prefix);
  const resp::Reply open = co_await client.Ask(
      {"HISTORY", "OPEN", wish.prefix, std::to_string(wish.ms), std::to_string(wish.bytes)});
  if (open.is_error()) co_return open.string;
  if (open.integer == 0) co_return std::string();           // nothing is left to do
  const std::string opened = std::to_string(open.integer);  // see data::History

  error = co_await FillHistory(client, wish.prefix, "TAKE");
  if (!error.empty()) {
    co_return co_await GiveUpHistory(client, wish.prefix, opened, may_replace, error);
  }

  const resp::Reply ready = co_await client.Ask({"HISTORY", "READY", wish.prefix, opened});
  if (!ready.is_error()) co_return std::string();
  co_return ready.string.starts_with("ERR ") ? ready.string : ErrorOfOpenHistory(ready.string);
}

Keepings::Keepings(engine::Core* core, OfCore of_core)
    : core_(core), of_core_(std::move(of_core)) {}

// A request never joins the one that runs: a DROP may have come between that one's steps and it.
void Keepings::Add(const Wish& wish, const engine::ReplyAddress& address) {
  if (const auto line = lines_.find({wish.db, wish.prefix}); line != lines_.end()) {
    for (Keeping& waiting : line->second | std::views::drop(1)) {
      if (waiting.wish != wish || waiting.addresses.size() >= kMostJoined) continue;
      return waiting.addresses.push_back(address);
    }
  }
  if (count_ >= kMostKeepings) {
    std::string bytes;
    resp::Writer(&bytes).Error("TRYAGAIN too many HISTORY KEEP are under way");
    return core_->Deliver(address, std::move(bytes));
  }
  ++count_;
  const auto [line, is_new] = lines_.try_emplace({wish.db, wish.prefix});
  line->second.push_back({wish, {address}});
  if (is_new) core_->Spawn(Serve(line));
}

Task<> Keepings::Serve(Lines::iterator line) {
  while (!line->second.empty()) {
    const Keeping& first = line->second.front();
    const std::string error = co_await MakeHistory(first.wish);
    std::string bytes;
    resp::Writer writer(&bytes);
    error.empty() ? writer.Ok() : writer.Error(error);
    for (const engine::ReplyAddress& address : first.addresses) core_->Deliver(address, bytes);
    line->second.pop_front();
    --count_;
  }
  lines_.erase(line);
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
  if (ctx.args[2].contains('*')) {
    return ctx.Error(
        "ERR the prefix of a history is no pattern: give only what stands before the star");
  }
  Wish wish{ctx.client.db, std::string(ctx.args[2]), static_cast<uint64_t>(ms), bytes};
  const uint32_t number = KeySlot(wish.prefix) % core_->engine().cores();
  const engine::ReplyAddress address = ctx.Defer();
  // Not from inside the client's request.
  core_->Post(number, [there = of_core_(number), wish = std::move(wish), address] {
    there->Add(wish, address);
  });
}

}  // namespace holdfast::history
