// Requests that wait for keys (partition/wait/blocking.h) run again: when a key has changed, or
// when something in it is due.
#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/check.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

// Keys in which something is due, and which one Tick looks at.
constexpr size_t kMaxDuePerTick = 500;
// So that thousands of requests that wait for what is due at the same moment don't hold up all
// others.
constexpr size_t kMostServedWhenDue = 500;

struct ServedAnswer {
  Gate gate;
  bool is_write;
  ReplyAddress address;
  std::string reply;
  OwnedArgs args;  // if it may have to wait again
};

Outcome OutcomeOfServing(const ExecContext& context) {
  Outcome outcome;
  outcome.index = context.gate_index();
  outcome.client = context.caller.client;
  outcome.wrote = context.emitted();
  return outcome;
}

}  // namespace

void WaitingRequests::WakeDatabases(uint32_t databases) {
  const auto first = static_cast<std::ptrdiff_t>(ready_keys_.size());
  blocked_.ForEachKey([this, databases](uint32_t db, std::string_view key, bool) {
    if ((databases & (1u << db)) != 0) ready_keys_.emplace_back(db, std::string(key));
  });
  // Not in the order of a hash table: what is served first makes an effect first.
  std::sort(ready_keys_.begin() + first, ready_keys_.end());
}

void WaitingRequests::ForgetUnwantedKeys() {
  std::erase_if(ready_keys_,
                [this](const auto& key) { return blocked_.Waiting(key.first, key.second) == 0; });
}

bool WaitingRequests::FindDueKeys() {
  const int64_t now_ms = host_->NowMs();
  for (size_t i = 0; i < kMaxDuePerTick; ++i) {
    std::optional<std::pair<uint32_t, std::string>> key = blocked_.PopDue(now_ms);
    if (!key.has_value()) return false;
    ready_keys_.push_back(std::move(*key));
  }
  return true;
}

int64_t WaitingRequests::NextForBlockedMs() const {
  const int64_t deadline_ms = blocked_.next_deadline_ms();
  const int64_t due_ms = blocked_.next_due_ms();
  // What is due is served only while commands may run.
  if (due_ms == 0 || !partition_->ready() || partition_->runs().suspended()) return deadline_ms;
  const int64_t wall_ms = host_->clock().WallMs();
  const int64_t left_ms = due_ms <= wall_ms ? 0 : due_ms - wall_ms;
  const int64_t wake_ms = host_->clock().MonotonicMs() + left_ms;
  return deadline_ms == 0 ? wake_ms : std::min(deadline_ms, wake_ms);
}

void WaitingRequests::NoteDue(uint32_t db, const std::vector<Wait::Due>& due) {
  // Requests may wait for different things in one key: the first of them counts.
  for (const Wait::Due& one : due) {
    const int64_t known_ms = blocked_.DueOf(db, one.key);
    if (one.at_ms != 0 && (known_ms == 0 || one.at_ms < known_ms)) {
      blocked_.SetDue(db, one.key, one.at_ms);
    }
  }
}

void WaitingRequests::ServeWoken() {
  // While leadership goes to another node nothing can be proposed.
  if (serving_ || partition_->runs().suspended() || !partition_->ready()) return;
  serving_ = true;
  size_t due_budget = kMostServedWhenDue;
  while (!ready_keys_.empty() && !partition_->runs().suspended()) {
    std::vector<std::pair<uint32_t, std::string>> keys;
    keys.swap(ready_keys_);
    // A script may have changed a key a million times.
    absl::flat_hash_set<std::pair<uint32_t, std::string_view>> served;
    for (const auto& [db, key] : keys) {
      if (served.emplace(db, key).second) ServeReadyKey(db, key, nullptr, &due_budget);
    }
  }
  serving_ = false;
}

void WaitingRequests::ServeBehind(const ReplyAddress& address, InLine in_line) {
  const BlockedRequest* const tried = blocked_.Find(address);
  if (tried == nullptr) return;
  const uint32_t db = tried->db;
  // In the lines of its other keys it may be the turn of one in front of it.
  const std::set<std::string> keys = std::exchange(tried->key_waiter->stopped, {});
  if (keys.empty() || in_line != InLine::kTogether) return;
  CHECK(!serving_);
  if (partition_->runs().suspended() || !partition_->ready()) {
    for (const std::string& key : keys) ready_keys_.emplace_back(db, key);
    return;
  }
  serving_ = true;
  size_t due_budget = kMostServedWhenDue;
  for (const std::string& key : keys) ServeReadyKey(db, key, &address, &due_budget);
  serving_ = false;
  ServeReadyKeys();
}

void WaitingRequests::ServeReadyKey(uint32_t db, const std::string& key, const ReplyAddress* behind,
                                    size_t* due_budget) {
  using Served = BlockedRequests::Outcome;
  // Delivered after the line was served: a delivery may end a client, which takes requests out.
  std::vector<ServedAnswer> answers;
  blocked_.Serve(db, key, behind, [&](const BlockedRequest& request) {
    if (partition_->runs().suspended()) {
      // One before it has failed, and is taken back first.
      ready_keys_.emplace_back(db, key);
      return Served::kInTurn;
    }
    if (request.in_line == InLine::kWhenDue && *due_budget == 0) {
      blocked_.SetDue(db, key, host_->NowMs());  // Tick goes on
      host_->NeedsTurnEnd(partition_);
      return Served::kWhenDue;
    }
    if (request.key_waiter != nullptr) {
      if (request.in_line == InLine::kInTurn) request.key_waiter->stopped.insert(key);
      request.key_waiter->Look();
      return BlockedRequests::StaysAs(request.in_line);
    }
    if (const Request asked = request.request(); partition_->has_latches()) {
      if (const std::optional<Obstacle> held = partition_->latches().ObstacleOf({&asked, 1})) {
        partition_->latches().WakeAfter(held->id, db, key);
        return BlockedRequests::StaysAs(request.in_line);
      }
    }
    std::string reply;
    Caller caller = request.caller;
    caller.retry = true;
    if (request.once.has_value()) caller.once = &*request.once;
    resp::Writer writer(&reply, caller.reply_protocol());
    const int64_t begin_ns = host_->clock().MonotonicNs();
    partition_->NoteBegin();
    ExecContext context(partition_, request.request(), caller, &writer, begin_ns);
    context.RunHandler();
    if (!context.wanted().empty()) {
      CHECK(!context.emitted());
      const WaitedKey again{db, key};
      partition_->values().Pin(context.wanted(), &request.pins);
      partition_->values().WantValues(context.wanted(), &again);
      return Served::kInTurn;
    }
    request.pins.clear();
    if (context.blocked()) {
      if (!context.wait_.due.empty()) {
        NoteDue(db, context.wait_.due);
        host_->NeedsTurnEnd(partition_);  // the time may have come closer
      }
      return BlockedRequests::StaysAs(context.wait_.in_line);
    }
    if (request.in_line == InLine::kWhenDue) --*due_budget;
    context.PassOnKeyEvents();
    Outcome outcome = OutcomeOfServing(context);
    outcome.saw_keys = context.saw_keys_;
    outcome.saw_memory = partition_->keyspace().map().IsInMemory(db);
    outcome.may_write = request.command->may_write();
    partition_->Account(request.request(), caller, host_->clock().MonotonicNs() - begin_ns, reply);
    if (outcome.wrote && !context.failure().empty()) {
      outcome.failure = context.failure();
      CHECK(partition_->runs().UndoFailed(request.request(), caller, std::move(outcome)).suspended);
      partition_->DeliverWhenOver(request.address);
      if (request.keys.size() > 1) LeftLine(request);
      return Served::kDone;
    }
    if (caller.once != nullptr) partition_->receipts().KeepReplies(caller, {&reply, 1}, &outcome);
    if (caller.attempt.is_set()) partition_->NoteReplies(caller.attempt, {&reply, 1}, &outcome);
    const ExecResult result = partition_->Finish(outcome);
    answers.push_back({result.gate, result.is_write, request.address, std::move(reply),
                       result.has_points() ? OwnedArgs(request.args) : OwnedArgs()});
    // It leaves the lines of its other keys as well (LOCKM … ANY).
    if (request.keys.size() > 1) LeftLine(request);
    return Served::kDone;
  });
  for (ServedAnswer& answer : answers) {
    partition_->DeliverAt(answer.gate, answer.is_write, answer.address, std::move(answer.reply),
                          std::move(answer.args));
  }
}

}  // namespace holdfast::engine
