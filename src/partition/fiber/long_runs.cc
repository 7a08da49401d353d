#include "partition/fiber/long_runs.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/fiber.h"
#include "partition/fiber/fiber_run.h"
#include "partition/partition.h"
#include "request/errors.h"

namespace holdfast::engine {
namespace {

// A script runs for so long before anything else does on its core, heartbeats included.
constexpr int64_t kFirstSliceNs = 10'000'000;
// How long it runs each time that it goes on.
constexpr int64_t kSliceNs = 5'000'000;
// If the next slice begins later than this, the process has probably stood still.
constexpr int64_t kLongestCountedSliceNs = 1'000'000'000;

constexpr std::string_view kKilled =
    "Script killed by user with SCRIPT KILL...";  // Redis's words for both kinds

bool MayRunScript(const Command& command) {
  return (command.acl & kAclScripting) != 0 && !command.has(kAllowBusy);
}

}  // namespace

LongRuns::LongRuns(Partition* partition, uint64_t long_elements, int64_t long_slice_ns)
    : partition_(partition),
      host_(partition->host()),
      long_elements_(long_elements),
      long_slice_ns_(long_slice_ns) {}

LongRuns::~LongRuns() = default;

// ---- What others may do meanwhile

bool LongRuns::IsSuspended() const {
  return run_->phase.now() != RunPhase::kBegins && !run_->is_inside();
}

bool LongRuns::IsAlone() const { return IsSuspended() && !run_->shares; }

bool LongRuns::HoldsBatch() const { return run_->holds_batch; }

bool LongRuns::IsInside() const { return !run_->is_reserved() && run_->fiber->inside(); }

std::string_view LongRuns::WhyBusyWith(uint32_t flags) const {
  if (!IsAlone() || (flags & kAllowBusy) != 0) return {};
  return RunsFunction() ? kBusyFunction : kBusy;
}

bool LongRuns::IsAwaited() const { return partition_->queue().Awaits(awaited::Fiber()); }

bool LongRuns::MustWait(const Origin& origin) const {
  if (suspended()) return runs_alone() && !run_->busy;
  if (turns_.IsOverdue(origin)) return false;
  // What has waited for the end of a run goes first.
  return turns_.kept_until_ns() != 0 ? !turns_.IsKeptFor(origin) : IsAwaited();
}

void LongRuns::Hold(std::string connection, HeldRequest request) {
  if (request.is_multi_partition) {
    // Its task only calls it, which is of use only if it can have the partition then.
    request.task = [this, connection, place = request.place, call = std::move(request.task),
                    charge = std::move(request.charge), is_late = request.goes_first,
                    pin = turns_.PinCall(request.place)]() mutable {
      if (turns_.kept_until_ns() != 0 || (suspended() && !run_->busy)) {
        return Hold(std::move(connection), {place, std::move(call), std::move(charge),
                                            /*is_multi_partition=*/true, is_late});
      }
      call();
      turns_.NoteCalled(place, host_->clock().MonotonicNs(), is_late, !suspended());
      if (turns_.kept_until_ns() != 0) host_->ContinueSoon(partition_);
    };
  } else if (request.goes_first) {
    // It is a step of a distributed transaction.
    request.task = [this, step = std::move(request.task)]() mutable {
      step();
      if (suspended() || turns_.kept_until_ns() != 0) return;
      turns_.NoteStep(host_->clock().MonotonicNs());
      if (turns_.kept_until_ns() != 0) host_->ContinueSoon(partition_);
    };
  }
  partition_->queue().Add(std::move(connection), std::move(request), {awaited::Fiber()});
}

bool LongRuns::IsFor(const Command& command) const {
  if (MayRunScript(command)) return true;
  return command.reads_other_keys && partition_->keyspace_->has_cold();
}

bool LongRuns::IsFor(std::span<const Request> requests, bool may_suspend) const {
  // Values were loaded before, but a SWAPDB in the transaction may put other keys under the names.
  if (may_suspend && requests.size() > 1 && partition_->keyspace_->has_cold()) return true;
  return std::ranges::any_of(requests, [this](const Request& one) { return IsFor(*one.command); });
}

bool LongRuns::RunsScript() const { return MayRunScript(*run_->request().command); }

bool LongRuns::RunsFunction() const {
  return run_->request().command->script == ScriptSource::kFunction;
}

void LongRuns::SetBusy(bool busy) {
  run_->busy = busy;
  host_->NoteBusy(partition_->id(), !busy            ? std::string_view()
                                    : RunsFunction() ? kBusyFunction
                                                     : kBusy);
}

std::optional<LongRuns::Script> LongRuns::FindScript() const {
  if (!runs_alone() || run_->is_reserved() || !RunsScript()) return std::nullopt;
  Script script;
  script.function = RunsFunction();
  for (const std::string_view arg : run_->request().args) script.request.emplace_back(arg);
  script.duration_ms = (host_->clock().MonotonicNs() - run_->began_ns) / 1'000'000;
  return script;
}

LongRuns::Killed LongRuns::KillScript(bool function) {
  // A suspended transaction may be waiting for values, without a script.
  if (!runs_alone() || run_->is_reserved() || !RunsScript()) return Killed::kNoScript;
  if (HasWritten()) return Killed::kHasWritten;
  if (RunsFunction() != function) return Killed::kOtherKind;
  run_->end_reason = kKilled;
  return Killed::kKilled;
}

// Keys that were evicted for it, or that it has found expired, are no writes of its own.
bool LongRuns::HasWritten() const {
  const auto before = std::span(run_->requests).first(run_->current);
  const auto writes = [](const Request& one) { return one.command->has(kWrite); };
  if (!run_->script_writes && std::ranges::none_of(before, writes)) return false;
  if (run_->local_txn != nullptr) return run_->local_txn->changes();
  return run_->holds_batch && partition_->has_open_changes();
}

// ---- What runs

FiberRun& LongRuns::Make(Task task) {
  CHECK(run_ == nullptr);
  if (spare_ == nullptr) spare_ = std::make_unique<Fiber>(kStackBytes);
  run_ = std::make_unique<FiberRun>(std::move(spare_), std::move(task));
  FiberRun& run = *run_;
  run.closed = IsAwaited();
  turns_.EndTurn();
  run.began_ns = host_->clock().MonotonicNs();
  run.slice_began_ns = run.began_ns;
  run.slice_end_ns = run.began_ns + (run.shares ? long_slice_ns_ : kFirstSliceNs);
  partition_->begin_ = run.begin;
  return run;
}

bool LongRuns::RunFirstSlice() {
  FiberRun& run = *run_;
  return run.fiber->Run([this, &run] {
    for (size_t i = run.first; i < run.requests.size(); ++i) {
      if (run.failed() || !run.outcome.failure.empty()) return;
      run.current = i;
      // It was the request before this one that was killed.
      if (run.end_reason == kKilled) run.end_reason = {};
      const bool begins_again = run.phase.now() == RunPhase::kAnew;
      const std::string_view end = begins_again ? ReachAll() : std::string_view();
      if (begins_again && end.empty() && !MayBeginAgain()) return;
      const Caller& caller = run.caller.get();
      std::string* const reply = &run.replies[i];
      if (!end.empty()) {
        resp::Writer(reply, caller.reply_protocol()).Error("ERR " + std::string(end));
      } else {
        partition_->RunPart(run.requests[i], caller, reply, &run.outcome);
      }
      run.outcome.cut_short |= !run.end_reason.empty();
    }
  });
}

ExecResult LongRuns::Start(Task task, std::vector<std::string>* replies) {
  if (task.local_txn != nullptr || !task.outcome.failure.empty()) SetAside();
  FiberRun& run = Make(std::move(task));
  const bool is_over = RunFirstSlice();
  const bool has_failed = is_over && !run.outcome.failure.empty();
  if (is_over && !has_failed) {
    // Finish serves others, and one of them may need the other stack.
    const std::unique_ptr<FiberRun> ended = End();
    *replies = std::move(ended->replies);
    return partition_->EndTransaction(ended->caller.get(), *replies, &ended->outcome);
  }
  run.shares &= !has_failed;
  if (run.local_txn != nullptr) {
    for (Partition* const partition : run.local_txn->partitions()) {
      if (partition != partition_) partition->runs().ReserveFor(run);
    }
  }
  if (run.shares) {
    PinKeys();
  } else {
    HoldEffects();
    if (run.local_txn != nullptr) run.local_txn->Separate();
  }
  run.phase.Become(has_failed ? RunPhase::kFailed : RunPhase::kGoesOn);
  host_->ContinueLater(partition_);
  ExecResult result;
  result.suspended = true;
  return result;
}

bool LongRuns::TryOnCopy(const Request& request, Caller caller, std::string* out) {
  if (!idle() || partition_->keyspace_->has_cold()) return false;
  caller.on_copy = true;
  Make({.requests = {&request, 1}, .caller = caller, .begin = {}});
  if (!RunFirstSlice()) EndFiber();
  const std::unique_ptr<FiberRun> ended = End();
  CHECK(!ended->outcome.wrote && ended->outcome.committed.empty());
  if (!ended->end_reason.empty() || !ended->outcome.failure.empty()) return false;
  out->append(ended->replies[0]);
  return true;
}

std::unique_ptr<FiberRun> LongRuns::End() {
  std::unique_ptr<FiberRun> ended = std::exchange(run_, std::move(aside_));
  if (spare_ == nullptr) spare_ = std::move(ended->fiber);
  return ended;
}

void LongRuns::SetAside() {
  if (run_ == nullptr) return;
  CHECK((run_->phase.now() == RunPhase::kAnew || run_->shares) && aside_ == nullptr);
  aside_ = std::move(run_);
}

void LongRuns::HoldEffects() {
  CHECK(!run_->holds_batch);  // or what is in front of them couldn't be proposed
  partition_->SeparateBatch(run_->begin);
  run_->holds_batch = true;
}

void LongRuns::ReleaseEffects() {
  if (!std::exchange(run_->holds_batch, false) || partition_->batch_.empty()) return;
  const uint64_t index = partition_->PlaceBatch();
  Outcome& outcome = run_->outcome;
  if (outcome.wrote) outcome.index = std::max(outcome.index, index);
}

std::string_view LongRuns::ScriptPoint() {
  CHECK(inside());
  if (run_->end_reason.empty() && host_->clock().MonotonicNs() >= run_->slice_end_ns) {
    run_->fiber->Pause();
  }
  return run_->end_reason;
}

std::string_view LongRuns::Await() {
  CHECK(inside());
  if (run_->end_reason.empty()) run_->fiber->Pause();
  return run_->end_reason;
}

std::string_view LongRuns::end_reason() const { return run_->end_reason; }

const Request& LongRuns::request() const { return run_->request(); }

void LongRuns::NoteScriptWrites() { run_->script_writes = true; }

void LongRuns::EndScript(std::string_view error) {
  CHECK(inside());
  run_->end_reason = error;
}

void LongRuns::FailTransaction(std::string_view error) {
  CHECK(inside());
  if (!run_->failed()) run_->outcome.failure = error;
}

std::string_view LongRuns::AwaitValues(const Request& request) {
  // One of its partitions may follow by now.
  if (run_->failed()) return run_->end_reason;
  std::vector<Partition*> owners{partition_};
  if (run_->local_txn != nullptr) owners = run_->local_txn->partitions();
  std::vector<ValuePin> pins;
  for (size_t i = 0; i < owners.size();) {
    std::vector<ColdValue> missing;
    if (owners[i]->keyspace_->has_cold()) owners[i]->values().AddMissing(request, &missing);
    if (missing.empty()) {
      ++i;
      continue;
    }
    owners[i]->values().Pin(missing, &pins);
    const std::string_view end = AwaitValues(owners[i], missing);
    if (!end.empty()) return end;
    i = 0;  // others may have gone meanwhile
  }
  return {};
}

std::string_view LongRuns::AwaitValues(Partition* owner, const std::vector<ColdValue>& values) {
  owner->values().WantValues(values, nullptr);
  const auto is_loading = [owner](const ColdValue& value) {
    return owner->values().IsLoading(value);
  };
  while (std::any_of(values.begin(), values.end(), is_loading)) {
    const std::string_view end = Await();
    if (!end.empty()) return end;
  }
  return {};
}

void LongRuns::WhenOver(OnOver done, const Origin* origin) {
  if (partition_->deferred_.WhenOver(done)) return;
  CHECK(suspended());
  std::string name = origin == nullptr ? std::string() : origin->Name();
  if (unanswered_ != nullptr) {
    unanswered_->done = std::move(done);
    unanswered_->origin = std::move(name);
    return Postpone(std::move(unanswered_));
  }
  CHECK(!run_->done);
  run_->done = std::move(done);
  run_->origin = std::move(name);
}

void LongRuns::ServeHeld() {
  // Timeouts, leases and keys that were due meanwhile: else requests that follow each other closely
  // would put them off for ever.
  if (!suspended() && std::exchange(misses_tick_, false)) {
    partition_->Tick();
    host_->NeedsTurnEnd(partition_);
  }
  if (!suspended()) turns_.NoteFree(host_->clock().MonotonicNs());
  if (turns_.kept_until_ns() != 0) return host_->ContinueSoon(partition_);
  // A task may start another script, for which the rest then wait again.
  partition_->queue().Wake(awaited::Fiber());
  partition_->queue().Run();
}

void LongRuns::Continue() {
  if (run_ == nullptr && turns_.kept_until_ns() != 0) {
    const bool has_latch =
        !partition_->latches().GivenUntil(turns_.kept_until_ns() / 1'000'000).empty();
    if (turns_.GoesOn(host_->clock().MonotonicNs(), has_latch))
      return host_->ContinueSoon(partition_);
  }
  // Behind a run over several partitions others are served here; see Answer.
  if ((run_ == nullptr || run_->busy) && (misses_tick_ || IsAwaited())) ServeHeld();
  if (run_ == nullptr) return;
  FiberRun& run = *run_;
  const RunPhase::Name phase = run.phase.now();
  if (phase == RunPhase::kReserved) return;
  if (run.local_txn != nullptr) {
    return host_->WithCoresLocked(run.local_txn->partitions(), [this, &run] {
      // Before all cores were locked, another core's thread may have set it aside.
      if (run_.get() == &run) ContinueLocalTxn();
    });
  }
  if (phase == RunPhase::kFailed || phase == RunPhase::kReturns) return Undo();
  // Leadership is on its way to another node, so that nothing could be proposed at the end.
  if (!partition_->ready()) return host_->ContinueLater(partition_);
  if (run.wants_all_until_ns != 0 && run.end_reason.empty()) return TakeAll();
  if (BeginSlice()) {
    SetBusy(true);
    ServeHeld();
  }
  if (run.shares) {
    // It changes something in its last slice only.
    partition_->NoteBegin();
    run.begin = partition_->begin_;
  }
  if (!run.fiber->Resume()) return host_->ContinueLater(partition_);
  if (run.outcome.failure.empty()) return Answer();
  if (run.shares) HoldEffects();
  run.shares = false;
  run.phase.Become(RunPhase::kFailed);
  Undo();
}

bool LongRuns::BeginSlice() {
  FiberRun& run = *run_;
  const int64_t now_ns = host_->clock().MonotonicNs();
  run.awake_ns += std::min(now_ns - run.slice_began_ns, kLongestCountedSliceNs);
  run.slice_began_ns = now_ns;
  run.slice_end_ns = now_ns + (run.shares ? long_slice_ns_ : kSliceNs);
  if (run.busy && !HasWritten() && host_->draining()) run.end_reason = "The server shuts down";
  // A transaction that only waits for values isn't busy: SCRIPT KILL couldn't end it.
  return !run.busy && RunsScript() &&
         run.awake_ns >= host_->config().busy_reply_threshold_ms * 1'000'000;
}

std::unique_ptr<FiberRun> LongRuns::Release() {
  if (!run_->shares) SetBusy(false);
  ReleaseEffects();
  host_->NeedsTurnEnd(partition_);
  return End();
}

void LongRuns::Answer() {
  // Finish serves others, and one of them may need the other stack.
  const std::unique_ptr<FiberRun> ended = Release();
  turns_.NoteLongRun(ended->began_ns, host_->clock().MonotonicNs());
  LocalTxn* const local_txn = ended->local_txn.get();
  if (local_txn != nullptr) {
    for (Partition* const partition : local_txn->partitions()) {
      if (partition != partition_) (void)partition->runs().Release();
      // Serves those that have waited, when the cores are on their own again.
      partition->host()->ContinueLater(partition);
    }
    // The reply of one that began on this partition waits here for all that it has used, also if it
    // has only read: this partition's part is final when all are.
    if (ended->began_on_one && local_txn->used_count() > 1) {
      local_txn->Change();
      local_txn->WaitAtHome();
    }
  }
  ExecResult result =
      partition_->EndTransaction(ended->caller.get(), ended->replies, &ended->outcome);
  if (ended->not_begun.has_value()) {
    result.executed = false;
    result.guard_error = std::move(*ended->not_begun);
  }
  if (ended->done) ended->done(result, std::move(ended->replies));
  if (local_txn != nullptr) return;
  partition_->waits().ServeReadyKeys();
  ServeHeld();
}

void LongRuns::Abandon(bool answer) {
  if (!answer) {
    partition_->queue().Clear();
    for (; run_ != nullptr; (void)End()) {
      if (!run_->is_reserved()) EndFiber();
    }
    return;
  }
  if (run_ == nullptr) return;
  FiberRun& run = *run_;
  if (run.local_txn != nullptr) {
    // It was set aside. ContinueLocalTxn gives the other partitions back.
    EndFiber();
    return host_->ContinueLater(partition_);
  }
  if (run.is_reserved()) {
    (void)End();
    if (run_ != nullptr) return Abandon(answer);
    if (IsAwaited()) ServeHeld();
    return;
  }
  const std::string_view failure = run.outcome.failure;
  ExecResult lost;
  lost.executed = false;
  lost.refusal = failure.empty() ? kTryAgain : failure;
  // One that takes long may never end, and would keep one leader busy after the other.
  if (!run.busy && failure.empty()) lost.repeat = Repeat::kAtNextLeader;
  if (run.repeats_on_all) lost.repeat = Repeat::kOnAllPartitions;
  EndFiber();
  if (!run.shares) SetBusy(false);
  const std::unique_ptr<FiberRun> ended = End();
  const bool has_other = run_ != nullptr;
  if (ended->done) ended->done(lost, {});
  if (has_other) {
    // What was held waits behind the one that was set aside.
    if (!partition_->leadership().leads()) return Abandon(answer);
    return host_->ContinueLater(partition_);
  }
  partition_->waits().ServeReadyKeys();
  ServeHeld();
}

bool LongRuns::EndsOnLocalTxn() const {
  if (run_ == nullptr) return false;
  return run_->phase.now() == RunPhase::kReserved || run_->local_txn != nullptr;
}

}  // namespace holdfast::engine
