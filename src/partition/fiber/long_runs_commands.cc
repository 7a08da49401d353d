// Commands that take long give way: a handler that will look at thousands of elements runs on a
// stack of its own, and after each slice of time other requests run. Nobody can see that:
//
//     handler ──NeedsTime──▶ runs again on the fiber ──▶ changes something, replies
//                                  │      ▲
//                               GiveWay   │ next slice
//                                  ▼      │
//                                 suspended
//
// While it is suspended, reads run, and writes of keys that it doesn't name. What would change a
// key that it names is held, and the next long command waits in the same line. Keep-alives and
// renewals pass the line, since their leases may be shorter than the wait. They change only when a
// key ends, so a command that looks at all keys finds the same, and no waiting client is served.
//
// It changes something only in its last slice, so that it counts as run then, and what it has read
// is as it was when it read it. Keys don't expire meanwhile and none is evicted, since deleting
// them would change what it looks at. In a transaction or script everybody else waits
// (partition/fiber/long_runs.h).
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "data/objects/list_object.h"
#include "partition/fiber/fiber_run.h"
#include "partition/partition.h"
#include "partition/txn/local_txn.h"

namespace holdfast::engine {

// ---- For the handler

// What looks at all keys runs on each partition by itself, on the stack of the local transaction's
// home.
LongRuns& ExecContext::runs() const {
  return (local_txn_ == nullptr ? home_ : local_txn_->home())->runs();
}

bool ExecContext::NeedsTime(uint64_t elements) {
  const uint64_t many = home_->runs().long_elements();
  if (elements < many) return false;
  if (runs().inside()) {
    gives_way_ = true;
    steps_per_look_ = std::min(steps_per_look_, many);
    return false;
  }
  postponed_ = may_postpone_;
  return postponed_;
}

void ExecContext::LetOthersIn() {
  steps_ = 0;
  if (!runs().LetOthersIn(emitted_, &paused_ns_)) throw Lost{};
}

const Request* ExecContext::script() const {
  return runs().inside() && RunsScript(*runs().request().command) ? &runs().request() : nullptr;
}

void ExecContext::Pause() {
  CHECK(gives_way_ && !emitted_);
  if (!runs().Await().empty()) throw Lost{};
}

// ---- For the partition

bool LongRuns::LetOthersIn(bool has_changed, int64_t* paused_ns) {
  FiberRun& run = *run_;
  if (run.failed()) return false;
  // What it has done already must not be seen without the rest.
  if (run.shares && has_changed) return true;
  const int64_t now_ns = host_->clock().MonotonicNs();
  if (now_ns < run.slice_end_ns) return true;
  run.fiber->Pause();
  *paused_ns += host_->clock().MonotonicNs() - now_ns;
  // A script is killed only while it has written nothing, and that has to stay true.
  const bool is_killed = !has_changed && !run.end_reason.empty() && RunsScript();
  return !run.failed() && !is_killed;
}

ExecResult LongRuns::StartLong(const Request& request, const Caller& caller,
                               std::vector<std::string>* replies) {
  Task task{.requests = {&request, 1}, .caller = caller, .begin = partition_->BeginHere()};
  task.outcome.runs_again = true;
  return Start(std::move(task), replies);
}

ExecResult LongRuns::RunLong(const Request& request, const Caller& caller, std::string* out) {
  if (suspended()) {
    unanswered_ = std::make_unique<Postponed>(request, caller);
    ExecResult result;
    result.suspended = true;
    return result;
  }
  std::vector<std::string> replies;
  const ExecResult result = StartLong(request, caller, &replies);
  if (!result.suspended) out->append(replies[0]);
  return result;
}

// In one line with the requests that are held, so that neither keep the others waiting for ever.
void LongRuns::Postpone(std::unique_ptr<Postponed> postponed) {
  std::string connection = postponed->origin;
  auto task = [this, postponed = std::move(postponed)]() mutable {
    RunPostponed(std::move(postponed));
  };
  Hold(std::move(connection), {{}, std::move(task)});
}

void LongRuns::RunPostponed(std::unique_ptr<Postponed> postponed) {
  if (turns_.kept_until_ns() != 0 || (suspended() && !run_->busy)) {
    return Postpone(std::move(postponed));
  }
  const Request request{postponed->command, postponed->args.args(), postponed->db};
  const Caller& caller = postponed->caller.get();
  const bool is_closed = partition_->notes().Refuses(caller.attempt);
  const std::string_view refusal =
      is_closed ? kTryAgain : partition_->WhyRefused({&request, 1}, caller);
  // A distributed transaction that was in front of it in the queue has one of its keys. It keeps
  // its place, since later requests of its connection are behind it.
  Latches& latches = partition_->latches();
  const std::optional<Obstacle> obstacle =
      refusal == kLatchedTooLong ? latches.ObstacleOf({&request, 1}, /*in_local_txn=*/false)
                                 : std::nullopt;
  if (obstacle.has_value() && !latches.IsStuck(obstacle->id)) {
    std::string connection = postponed->origin;
    auto task = [this, postponed = std::move(postponed)]() mutable {
      RunPostponed(std::move(postponed));
    };
    return latches.Hold(*obstacle, std::move(connection), {{}, std::move(task)});
  }
  ExecResult result;
  std::vector<std::string> replies;
  if (refusal.empty()) {
    replies.resize(1);
    // The same request may have run meanwhile.
    if (caller.once == nullptr ||
        !partition_->receipts().AnswerOnce({&request, 1}, caller, replies, &result)) {
      result = StartLong(request, caller, &replies);
    }
  } else {
    result.executed = false;
    result.refusal = refusal;
    if (is_closed || !partition_->ready()) result.repeat = Repeat::kAtNextLeader;
  }
  if (result.suspended) {
    run_->done = std::move(postponed->done);
    run_->origin = std::move(postponed->origin);
  } else {
    postponed->done(result, std::move(replies));
  }
}

void LongRuns::PinKeys() {
  const Request& request = run_->requests[0];
  std::vector<int> positions;
  const Command& command = *request.command;
  if (command.reads_other_keys || command.names_prefix() ||
      !FindKeys(command, request.args, &positions)) {
    return;
  }
  for (const int i : positions) {
    run_->pinned.push_back(partition_->keyspace_->Hash(request.args[static_cast<size_t>(i)]).hash);
  }
}

bool LongRuns::MayRunBeside(const Origin& origin, std::span<const Request> requests) const {
  if (!suspended() || !run_->shares) return true;
  Partition& partition = *partition_;
  const int64_t now_ms = host_->NowMs();
  const FiberRun& run = *run_;
  if (IsLeaseKeepAlive(requests) || origin.only_marks) return true;
  const bool only_keeps = requests.size() == 1 && requests[0].command->has(kKeepsSession);
  const bool only_renews =
      requests.size() == 1 && requests[0].command->OnlyRenews(requests[0].args);
  if (run.closed && !only_keeps && !only_renews) return false;
  if (run.origin == origin.Name()) return false;
  bool needs_room = false;
  std::vector<int> positions;
  for (const Request& request : requests) {
    const Command& command = *request.command;
    positions.clear();
    if (IsFor(command) || command.reads_other_keys || command.names_prefix()) return false;
    if (!FindKeys(command, request.args, &positions) || positions.empty()) return false;
    const bool may_write = command.may_write() && !only_keeps;
    needs_room |= may_write && !only_renews;
    const data::Database* database = partition.keyspace_->Logical(request.db);
    for (const int i : positions) {
      const std::string_view name = request.args[static_cast<size_t>(i)];
      const data::HashedKey key = partition.keyspace_->Hash(name);
      if (!partition.Owns(key.slot)) return false;
      const data::Object* object = database->table.Find(key);
      // Looking at it would delete it, or elements.
      if (object != nullptr && (partition.expirer().IsExpired(*database, object, now_ms) ||
                                Expirer::HasExpiredElements(*database, object, now_ms))) {
        return false;
      }
      // In a transaction it couldn't give way beside another one.
      const data::Collection* all = object == nullptr ? nullptr : object->collection();
      if (requests.size() > 1 && !command.has(kFast) && all != nullptr &&
          all->records() >= long_elements_) {
        return false;
      }
      // Nor could it wait for more items when its earlier commands have taken those in memory.
      if (requests.size() > 1 && object != nullptr && data::MiddleOf(*object) != nullptr)
        return false;
      if (!may_write) continue;
      // In a transaction it would have to be suspended to ask for the session.
      const bool locks = command.has(kTakesLocks);
      if (locks && object != nullptr && object->heap_position == data::kInSession) return false;
      // Its target may be in another database, and have expired or be waited for there.
      const bool crosses = command.crosses_databases();
      for (uint32_t db = 0; crosses && db < data::kLogicalDatabases; ++db) {
        const data::Database& other = *partition.keyspace_->Logical(db);
        const data::Object* const target = other.table.Find(key);
        if (target != nullptr && partition.expirer().IsDue(other, target, now_ms)) return false;
        if (partition.waits().blocked().Waiting(db, name) > 0) return false;
      }
      const bool deletes = (command.keys.flags & kKeyDelete) != 0;
      // Other keys go with it.
      if (deletes && object != nullptr && object->type() == data::ObjectType::kSession) {
        return false;
      }
      if (std::ranges::find(run.pinned, key.hash) != run.pinned.end()) return false;
      // In a history even a new time is a change, in an order that RANGE may be walking.
      if (only_renews && database->HistoryOf(name) == nullptr) continue;
      if (run.pinned.empty()) return false;
      // A client that waits for the key would have to be served at once.
      if (partition.waits().blocked().Waiting(request.db, name) > 0) return false;
    }
  }
  // A write that needs room evicts other keys.
  return !needs_room || !partition.eviction().OverMaxmemory();
}

}  // namespace holdfast::engine
