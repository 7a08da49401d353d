// A request that comes to nothing after it has changed something: its partition forgets the open
// batch, in which nothing else is by then, and reads the keys again from the store. Keys of
// databases in memory come back from their undo log (data/undo_log.h).
//
//     fails, or gives way to another one ──▶ Undo ──▶ PartitionHost::Rebuild ──▶ Undone
//                                                                                 │
//                               runs again with all partitions, or is answered ◀──┘
#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "partition/fiber/fiber_run.h"
#include "partition/fiber/long_runs.h"
#include "partition/partition.h"
#include "request/errors.h"

namespace holdfast::engine {

ExecResult LongRuns::UndoFailed(const Request& request, const Caller& caller, Outcome outcome,
                                std::shared_ptr<LocalTxn> local_txn) {
  const RequestBegin begin =
      local_txn == nullptr ? partition_->begin_ : local_txn->BeginIn(partition_);
  const Request bare{request.command, {}, request.db};
  std::vector<std::string> replies;
  // Nothing is left to run.
  return Start({.requests = {&bare, 1},
                .caller = caller,
                .begin = begin,
                .first = 1,
                .outcome = std::move(outcome),
                .local_txn = std::move(local_txn)},
               &replies);
}

void LongRuns::EndFiber() {
  FiberRun& run = *run_;
  if (run.failed()) return;
  run.phase.Become(RunPhase::kFailed);
  run.end_reason = "The partition lost its leadership";
  // The hook raises that error after each instruction, which no script survives for long.
  while (!run.fiber->Resume()) {
  }
}

// No client has seen its effects, which are the open batch. The store has the keys as they were,
// once it has everything from before.
void LongRuns::Undo() {
  using Memory = Partition::Memory;
  Partition& partition = *partition_;
  if (partition.workspace() != nullptr) return EndUndo();  // it is thrown away
  if (!partition.leadership().leads()) {
    const bool was_kept = partition.memory_ == Memory::kKept;
    if (was_kept) partition.ForgetUncommitted();
    EndUndo();
    if (was_kept && partition.memory_ == Memory::kWhole) partition.EndRebuild();
    return;
  }
  if (partition.memory_ != Memory::kWhole) return;
  if (holds_batch()) partition.UndoUnlogged();
  if (!holds_batch() || partition.batch_.empty()) return EndUndo();
  if (!partition.proposed_.empty()) return host_->ContinueSoon(partition_);
  const std::string_view failure = run_->outcome.failure;
  if (run_->is_reserved() || failure.empty() || failure == kTryAgain) {
    ++partition.load_.scripts_undone;
  }
  partition.ReadAgain(partition.UncommittedKeys());
}

void LongRuns::Undone() {
  // What waits for values waits for the end of this run next. A busy one would refuse it.
  SetBusy(false);
  partition_->values().EndLoads();
  EndUndo();
}

void LongRuns::EndUndo() {
  FiberRun& run = *run_;
  if (run.phase.now() == RunPhase::kReturns) {
    (void)End();
    // What was set aside for it is back, and has missed the loss of leadership.
    if (!partition_->leadership().leads()) Abandon(/*answer=*/true);
    host_->ContinueLater(partition_);  // serves those that have waited
  } else if (partition_->leadership().leads() && run.began_on_one && run.outcome.failure.empty()) {
    run.restarts_on_all ? RestartOnAll() : RunAgain();
  } else {
    Abandon(/*answer=*/true);
  }
}

// Nothing of it is left here. Its client takes no other request meanwhile.
void LongRuns::RestartOnAll() {
  SetBusy(false);
  const std::unique_ptr<FiberRun> ended = End();
  const Caller& caller = ended->caller.get();
  host_->NoteWideScript(ended->request());
  PeerRequest request;
  request.SetCaller(caller);
  if (caller.sender != nullptr) request.sender = *caller.sender;
  request.losses = caller.losses;
  request.asks_reads = caller.asks_reads || caller.reader != 0;
  request.partition = partition_->id();
  request.type = caller.in_transaction ? PeerRequestType::kMultiPartitionExec
                                       : PeerRequestType::kMultiPartitionCommand;
  for (const Request& one : ended->requests) {
    request.commands.push_back({one.command, one.db, OwnedArgs(one.args)});
    // Where it runs next, nobody knows that its client caches what it reads.
    if (caller.reader != 0) host_->NoteRead(caller.reader, one, {});
  }
  // The client's watches ended when it began. Watch deletes a key that has expired since.
  for (WatchedKey one : ended->watched) {
    one.revision = partition_->Watch(one.db, one.key);
    request.watched.push_back(std::move(one));
  }
  const int64_t until_ms = host_->clock().MonotonicMs() + host_->config().cluster_retry_timeout_ms;
  auto answer = [partition = partition_, stays = KeepOpen(), done = std::move(ended->done),
                 until_ms, watched = request.watched, attempt = caller.attempt,
                 is_one = !caller.in_transaction](PeerReply reply) mutable {
    if (partition->is_sealed()) watched.clear();  // see PartitionHost::RunMultiPartition
    for (const WatchedKey& one : watched) partition->Unwatch(one.db, one.key);
    if (!done) return;
    ExecResult result;
    result.is_write = attempt.is_set();  // it may be one, so its origin must not drop the reply
    result.reads = reply.reads;
    if (reply.IsGivenBack()) {
      result.refusal = kNotColocated;
      const bool is_closed = partition->notes().Refuses(attempt);
      // Right after a split the partition may lead before this node's map has it.
      const bool has_time = partition->host()->clock().MonotonicMs() < until_ms;
      if (is_closed || has_time || !partition->ready()) result.repeat = Repeat::kAtNextLeader;
    }
    result.executed = is_one ? result.refusal.empty() : reply.executed && reply.error.empty();
    if (is_one) return done(result, {reply.TakeBytes()});
    if (result.refusal.empty()) result.guard_error = std::move(reply.error);
    done(result, std::move(reply.replies));
  };
  if (std::ranges::equal(AsFound(ended->watched), ended->watched, {}, &WatchedKey::revision,
                         &WatchedKey::revision)) {
    host_->RunMultiPartition(std::move(request), std::move(answer));
  } else {
    PeerReply aborted;
    aborted.executed = false;
    answer(std::move(aborted));
  }
  host_->ContinueLater(partition_);  // serves those that have waited
  partition_->waits().ServeReadyKeys();
}

void LongRuns::RunAgain() {
  FiberRun& run = *run_;
  run.phase.Become(RunPhase::kAnew);
  run.holds_batch = false;
  run.end_reason = {};
  run.first = 0;
  for (std::string& reply : run.replies) reply.clear();
  const uint64_t seen = run.outcome.index;
  run.outcome = {};
  if (seen < partition_->open_index_) run.outcome.index = seen;
  CHECK(!RunFirstSlice());
  host_->ContinueSoon(partition_);
}

}  // namespace holdfast::engine
