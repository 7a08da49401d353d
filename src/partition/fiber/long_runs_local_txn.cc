// A local transaction that takes long runs at its home partition, and reserves the others:
//
//     Start ──▶ over
//       └──▶ suspended: ReserveFor ──▶ ContinueLocalTxn, for each slice ──▶ Answer
//
// Each slice runs under the core locks of all partitions. Between the slices the cores are free for
// everything else. A script or transaction has all of the partitions for itself; beside a command
// that gives way others run there (partition/fiber/long_runs_commands.cc).
//
// A script that comes to a key of another partition keeps its own and waits until all others are
// free (ReachAll). If two wait for each other, one starts over: the one that has changed nothing,
// or else the later one. What it has changed is undone, and it runs again, with all partitions from
// its start. So does one that has changed a history without a hash tag. Where other nodes go on
// leading some, or distributed transactions have slots, it starts over as a request over all
// partitions (RestartOnAll). A script that has several partitions already is undone and refused,
// and its operation runs it again with all of them.
#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "base/check.h"
#include "partition/fiber/fiber_run.h"
#include "partition/fiber/long_runs.h"
#include "partition/partition.h"
#include "request/errors.h"

namespace holdfast::engine {

void LongRuns::ReserveFor(const FiberRun& run) {
  SetAside();
  run_ = std::make_unique<FiberRun>(run, partition_);
  run_->closed = IsAwaited();
  turns_.EndScriptTurn();
  run_->shares ? PinKeys() : HoldEffects();
  run_->phase.Become(RunPhase::kReserved);
}

bool LongRuns::IsReservedFor(const FiberRun& run) const {
  return run_ != nullptr && run_->reserved_for == &run;
}

// REQUIRES: this thread holds the core locks of all the transaction's partitions.
void LongRuns::ContinueLocalTxn() {
  FiberRun& run = *run_;
  const std::vector<Partition*>& all = run.local_txn->partitions();
  // A request that has failed beside this one is taken back first.
  const auto is_aside = [&run](Partition* partition) {
    const FiberRun* const aside = partition->runs().aside_.get();
    return aside != nullptr && aside->reserved_for == &run;
  };
  if (std::any_of(all.begin(), all.end(), is_aside)) return host_->ContinueSoon(partition_);
  const auto is_lost = [this, &run](Partition* partition) {
    return !partition->leadership().leads() ||
           (partition != partition_ && !partition->runs().IsReservedFor(run));
  };
  if (run.failed() || std::any_of(all.begin(), all.end(), is_lost)) return AbortLocalTxn();
  if (!std::all_of(all.begin(), all.end(), [](const Partition* p) { return p->ready(); })) {
    // Leadership is on its way to another node, so that nothing could be proposed at the end.
    return host_->ContinueLater(partition_);
  }
  if (BeginSlice()) {
    for (Partition* const partition : all) {
      partition->runs().SetBusy(true);
      partition->host()->ContinueLater(partition);  // answers those that wait
    }
  }
  // It changes something in its last slice only.
  if (run.shares) {
    run.local_txn->BeginAnew();
    Histories::BeginTogether(all);
  }
  if (!run.fiber->Resume()) return host_->ContinueLater(partition_);
  if (run.outcome.failure.empty()) return Answer();
  for (Partition* const partition : all) partition->runs().FailOn(*run.local_txn);
  run.phase.Become(RunPhase::kFailed);
  AbortLocalTxn();
}

// The transaction's run has failed in its last slice, beside others: now only its effects are held.
void LongRuns::FailOn(const LocalTxn& local_txn) {
  if (!run_->shares) return;
  run_->begin = local_txn.BeginIn(partition_);
  HoldEffects();
  run_->shares = false;
}

// The run has failed, or one of its partitions is led by another node now.
void LongRuns::AbortLocalTxn() {
  EndFiber();
  const std::shared_ptr<LocalTxn> local_txn = std::move(run_->local_txn);
  for (Partition* const partition : local_txn->partitions()) {
    LongRuns& runs = partition->runs();
    // It has lost its leadership beside a request that had failed there, and is free already.
    if (partition != partition_ && !runs.IsReservedFor(*run_)) continue;
    runs.SetBusy(false);
    if (partition != partition_) {
      runs.run_->phase.Become(RunPhase::kReturns);
      runs.run_->reserved_for = nullptr;
    }
    partition->host()->ContinueLater(partition);
  }
}

// ---- A script that comes to a key of another partition

std::string_view LongRuns::ReachAll() {
  CHECK(inside());
  if (run_->local_txn != nullptr) {
    host_->NoteWideScript(run_->request());
    run_->repeats_on_all = !run_->began_on_one && !run_->failed();
    FailTransaction(kNotColocated);
    EndScript(kNotColocated);
    return kNotColocated;
  }
  run_->wants_all_until_ns =
      host_->clock().MonotonicNs() + host_->config().cluster_retry_timeout_ms * 1'000'000;
  std::string_view end;
  while (run_->local_txn == nullptr && end.empty()) end = Await();
  run_->wants_all_until_ns = 0;
  return end;
}

LocalTxn* LongRuns::local_txn() const { return run_->local_txn.get(); }

std::vector<WatchedKey> LongRuns::AsFound(std::vector<WatchedKey> watched) const {
  const data::Keyspace& keyspace = *partition_->keyspace_;
  for (WatchedKey& one : watched) {
    const data::Object* const object = keyspace.Logical(one.db)->table.Find(keyspace.Hash(one.key));
    one.revision = object == nullptr ? 0 : object->revision();
  }
  return watched;
}

// Looks at a transaction's conditions once more. REQUIRES: it has all partitions.
bool LongRuns::MayBeginAgain() {
  FiberRun& run = *run_;
  const data::Keyspace& keyspace = *partition_->keyspace_;
  const int64_t now_ms = host_->NowMs();
  bool is_unmodified = true;
  const std::vector<WatchedKey> found = AsFound(run.watched);
  for (size_t i = 0; i < found.size() && is_unmodified; ++i) {
    const data::HashedKey key = keyspace.Hash(found[i].key);
    const data::Database& database = *keyspace.Logical(found[i].db);
    const data::Object* const object = database.table.Find(key);
    const bool has_expired =
        object != nullptr && (partition_->expirer().IsExpired(database, object, now_ms) ||
                              Expirer::HasExpiredElements(database, object, now_ms));
    is_unmodified = found[i].revision == run.watched[i].revision && !has_expired;
    run.local_txn->NoteSeen(partition_,
                            partition_->touched_.Find(key.hash, partition_->commit_index_));
  }
  std::string guard_error;
  if (is_unmodified) {
    Caller asks = run.caller.get();
    asks.guards_asked = false;
    guard_error = partition_->AskGuards(run.requests, asks, &run.outcome);
    if (guard_error.empty()) return true;
  }
  ++partition_->load_.transactions_aborted;
  run.replies.clear();
  run.not_begun = std::move(guard_error);
  return false;
}

bool LongRuns::GoesBefore(const LongRuns& other) const {
  const bool has_nothing = !partition_->has_open_changes();
  const bool others_is_empty = !other.partition_->has_open_changes();
  if (has_nothing != others_is_empty) return others_is_empty;
  return std::pair(run_->began_ns, partition_->id()) <
         std::pair(other.run_->began_ns, other.partition_->id());
}

void LongRuns::TakeAll() {
  FiberRun& run = *run_;
  // What it does may lie after positions that partitions have told already
  // (partition/partition_cut.cc), and before others. So that cut is given up. To wait until the cut
  // is over would take long, since this partition has to answer for it, too.
  partition_->apply_queue().EndHold();
  const std::vector<Partition*> all = host_->AllPartitions();
  Reach reach = Reach::kWaits;
  if (partition_->has_latches()) {
    reach = Reach::kRestartsOnAll;
  } else if (run.phase.now() != RunPhase::kAnew && partition_->histories().transaction.is_used) {
    // The revision of its changes in histories may be closed in the others by now.
    reach = Reach::kGivesWay;
  } else if (!all.empty()) {
    host_->WithCoresLocked(all, [this, &run, &all, &reach] {
      // Before all cores were locked, another core's thread may have set it aside.
      if (run_.get() != &run) return;
      reach = LookAt(all);
      if (reach == Reach::kAll) Take(all);
    });
  } else if (!host_->ColocateLeaders(/*required=*/false)) {
    reach = Reach::kRestartsOnAll;
  } else if (host_->clock().MonotonicNs() >= run.wants_all_until_ns) {
    // It has timed out. If this partition goes to another node, that one runs the script.
    run.outcome.failure = kTryAgain;
    reach = Reach::kGivesWay;
  }
  if (reach == Reach::kWaits) host_->ContinueSoon(partition_);
  if (reach != Reach::kRestartsOnAll && reach != Reach::kGivesWay) return;
  run.restarts_on_all = reach == Reach::kRestartsOnAll;
  EndFiber();
  Undo();
}

LongRuns::Reach LongRuns::LookAt(const std::vector<Partition*>& all) {
  Reach reach = Reach::kAll;
  for (Partition* const partition : all) {
    if (partition == partition_) continue;
    // That one may be waiting for this partition.
    if (partition->has_latches()) return Reach::kRestartsOnAll;
    LongRuns& other = partition->runs();
    const FiberRun* const run = other.run_.get();
    const bool is_free = run == nullptr || run->phase.now() == RunPhase::kAnew;
    if (reach == Reach::kAll && !(is_free && partition->ready())) reach = Reach::kWaits;
    if (is_free) continue;
    if (run->busy) {
      // Its own partition would stand still for as long, and tell nobody why.
      run_->outcome.failure = other.WhyBusyWith(0);
      if (!run_->outcome.failure.empty()) return Reach::kGivesWay;
    }
    other.turns_.WantForScript();
    const bool has_begun = run_->phase.now() != RunPhase::kAnew;
    if (has_begun && run->wants_all_until_ns != 0 && other.GoesBefore(*this)) {
      reach = Reach::kGivesWay;
    }
  }
  return reach;
}

void LongRuns::Take(const std::vector<Partition*>& all) {
  FiberRun& run = *run_;
  if (run.phase.now() == RunPhase::kAnew) {
    run.begin = partition_->BeginHere();
    HoldEffects();
    run.phase.Become(RunPhase::kGoesOn);
  }
  run.wants_all_until_ns = 0;
  run.local_txn = std::make_shared<LocalTxn>(all, partition_);
  Histories::BeginTogether(all);
  run.outcome.local_txn = run.local_txn.get();
  host_->NoteWideScript(run.request());
  run.local_txn->Use(partition_);
  run.local_txn->NoteSeen(partition_, run.outcome.index);
  for (Partition* const partition : all) {
    if (partition == partition_) continue;
    partition->apply_queue().EndHold();
    partition->runs().ReserveFor(run);
  }
  run.local_txn->Separate();
  // What it has changed before it came to the others is a part of it.
  partition_->begin_ = {};
  if (partition_->has_open_changes()) run.local_txn->Change(/*logs=*/!partition_->batch_.empty());
  ContinueLocalTxn();
}

}  // namespace holdfast::engine
