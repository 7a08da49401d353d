// An operation's attempt as a local transaction (partition/txn/local_txn.h), under the core locks
// of its partitions.
#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "base/hash.h"
#include "engine/route/destination.h"
#include "engine/route/finality.h"
#include "engine/route/forwarding.h"
#include "engine/route/operation.h"
#include "partition/partition.h"
#include "partition/run_request.h"
#include "request/errors.h"

namespace holdfast::engine {

// The operation's entry in the queues of one partition's keys.
class Operation::Waker final : public KeyWaiter {
 public:
  Waker(Forwarding* there, std::shared_ptr<Operation> operation)
      : there_(there), operation_(std::move(operation)) {}
  void Look() override { operation_->Wake(*there_); }

 private:
  Forwarding* const there_;
  const std::shared_ptr<Operation> operation_;
};

void Operation::LockCores() {
  CHECK(!partitions_.empty() && partitions_.size() == partition_ids_.size());
  // All threads take the locks in this order, which prevents deadlocks.
  CHECK(std::ranges::adjacent_find(cores_, std::greater_equal()) == cores_.end());
  host_.LockCores(cores_);
}

// Operations that run in one task run under the same leaders, and each covers the earlier ones. The
// others wait until these are answered, since one of these may have to run again.
void Operation::RunLocalTxns() {
  CHECK(Previous() == nullptr);
  constexpr int64_t kLongestMs = 5;
  const int64_t until_ms = Next() == nullptr ? 0 : home_.NowMs() + kLongestMs;
  const size_t most_bytes = is_attempt_ ? Pipeline::kMostReplyBytes : SIZE_MAX;
  LocalRuns runs;
  if (!RunLocalTxn(/*may_wait=*/true, &runs)) return;
  for (Operation* next = Next(); next != nullptr; next = next->Next()) {
    if (runs.reply_bytes > most_bytes || home_.NowMs() >= until_ms) return;
    // One with `answer_gated` has no place for its reply yet.
    if (next->answer_gated_ != nullptr || !next->MayGoAlong()) return;
    if (!next->RunsAt(host_.node_id()) || !next->Follows(runs)) return;
    CHECK(next->IsTakenAlong(State::kRunning));
    const std::shared_ptr<Operation> kept = next->shared_from_this();  // in case it is refused
    if (!next->RunLocalTxn(/*may_wait=*/false, &runs)) return;
  }
}

bool Operation::Follows(const LocalRuns& runs) {
  const bool covers = !runs.is_for_memory || !IsForMemory();
  const std::span<const uint32_t> open = covers ? runs.open.ids() : std::span<const uint32_t>();
  // Only an attempt can run here without a local transaction.
  const bool is_alone = is_attempt_ && !request.IsMultiPartition();
  if (is_alone && std::ranges::includes(partition_ids_, open)) return true;
  if (!MayCover(open, host_.node_id())) return false;
  after_.assign(open.begin(), open.end());
  Widen();
  return true;
}

bool Operation::RunLocalTxn(bool may_wait, LocalRuns* runs) {
  CHECK(state_ == State::kQueued);
  if (may_wait) Enter(State::kWaiting);
  std::vector<Request> requests;
  requests.reserve(request.commands.size());
  for (const PeerCommand& one : request.commands) {
    requests.push_back({one.command, ArgsOf(one), one.db});
  }
  LockCores();
  // From here on only this thread uses the partitions. Admit finds out whether they still lead.
  if (IsRefusedAtHome() || (!is_in_key_queues_ && IsLate(request))) {
    if (may_wait) GiveBack();
    return false;
  }
  if (!Admit(requests, may_wait)) return false;
  // A blocking request makes no distributed attempt that would find this out; see MayRunLocal.
  const auto is_large = [&](Partition* one) { return one->participant().IsTooLarge(requests[0]); };
  if (blocks() && Family() == PartitionStanding::kGathered &&
      std::ranges::any_of(partitions_, is_large)) {
    host_.ColocateLeaders(partition_ids_, /*required=*/true);
  }
  retry.RenewDeadline();
  BeginAttempt(home_.NowMs());
  if (const std::string_view error = TakeMarks(); !error.empty()) {
    Refuse(error);
    return false;
  }
  Caller caller = request.MakeCaller();
  caller.unconfirmed = reads_unconfirmed_;
  caller.in_transaction = !request.IsCommand();
  caller.retry = is_in_key_queues_;
  const auto own = std::ranges::find(partitions_, &home_.core(), &Partition::host);
  Partition* const first = own == partitions_.end() ? partitions_.front() : *own;
  std::vector<std::string> replies;
  const auto local_txn =
      request.IsMultiPartition() ? std::make_shared<LocalTxn>(partitions_, first) : nullptr;
  CHECK(local_txn != nullptr || (is_attempt_ && partitions_.size() == 1));
  for (const uint32_t id : after_) local_txn->Use(local_txn->WithId(id));
  // Then this request's reply and those of the next ones can wait at one gate of this core.
  if (!after_.empty() && writes()) local_txn->Use(first);
  const ExecResult result =
      request.type == PeerRequestType::kCommand
          ? first->Execute(requests[0], caller, {}, &replies.emplace_back())
          : first->ExecuteTransaction(requests, caller, request.watched, &replies, local_txn);
  Unpin();
  if (result.blocked) {
    CHECK(blocks() && local_txn != nullptr);
    after_.empty() ? Block(local_txn->TakeBlocked()) : StopCovering();
    return false;
  }
  LeaveKeyQueues();
  if (!is_attempt_ && !has_unwatched_) {
    has_unwatched_ = true;
    for (const WatchedKey& key : request.watched) {
      local_txn->Of(KeySlot(key.key))->Unwatch(key.db, key.key);
    }
  }
  if (result.suspended) {
    AwaitRun(first);
    return false;
  }
  Enter(State::kRunning);
  const bool may_run_again = result.has_points() && !is_attempt_;
  if (Next() != nullptr) {
    for (const std::string& one : replies) runs->reply_bytes += one.size();
    runs->open.NoteRun(result, home_.core());
    runs->is_for_memory &= IsForMemory();
  }
  OnRun(first, /*is_home=*/true, result, std::move(replies));
  if (may_run_again && !is_answered() && pipeline_ == nullptr) JoinPipeline();
  // A request with ONCE that has written nothing has no receipt, and may be repeated (EndsSeries).
  return result.is_write || !request.once.has_value();
}

std::string_view Operation::TakeMarks() {
  if (!request.in_doubt) return {};
  for (Partition* const partition : partitions_) {
    const std::string_view error = partition->waits().TakeMarked(request.author, request.waited_ms);
    if (!error.empty()) return error;
  }
  return {};
}

bool Operation::Admit(std::span<const Request> requests, bool may_wait) {
  // A partition may be kept free for an earlier request, with others of this client behind that.
  const Origin origin{.place = {reply.core, reply.client, 0},
                      .address = {},
                      .is_multi_partition = Previous() == nullptr,
                      .in_local_txn = request.IsMultiPartition(),
                      .began_ms = retry.began_ms()};
  for (Partition* const partition : partitions_) {
    const bool is_declined = request.is_bundle && partition->declines_bundles();
    Admission admission =
        partition->Admit(origin, is_declined ? std::span<const Request>() : requests,
                         /*passes_script=*/false, request.watched);
    if (admission.waits() && may_wait) {
      const bool waits_for_run =
          admission.verdict == Admission::Verdict::kFiber && partition->runs().suspended();
      // If the partition is kept for another request, that one may need the others next.
      const bool gives_way = partition->runs().turns().kept_until_ns() != 0;
      HoldAt(partition, std::move(admission));
      for (Partition* const other : partitions_) {
        if (other == partition) continue;
        Turns& turns = other->runs().turns();
        if (gives_way) turns.GiveWay(origin);
        if (waits_for_run) turns.NoteWaitsElsewhere(origin, held_);
      }
      return false;
    }
    // A backup has to see all of a transaction or nothing.
    const bool is_being_cut = partition->apply_queue().holds_commits();
    // A busy script would refuse the request, which it mustn't if that waits for keys already.
    const bool waits_for_script = is_in_key_queues_ && partition->runs().runs_alone();
    if (!admission.runs() || !partition->ready() || is_being_cut || waits_for_script) {
      if (may_wait) WaitForLeaders();
      return false;
    }
  }
  for (Partition* const partition : partitions_) partition->runs().turns().NoteCame(origin);
  return true;
}

void Operation::HoldAt(Partition* partition, Admission admission) {
  CHECK(state_ == State::kWaiting);
  // One place in a queue is enough. Otherwise each key that wakes the operation meanwhile would
  // have the partition kept free once more.
  if (!held_.expired()) return;
  KeepArgs();
  if (admission.verdict == Admission::Verdict::kLatch) {
    AwaitLatches();
  } else if (awaits_latches_) {
    // A script or the store may take longer than distributed transactions can wait.
    Unpin();
    retry.RenewDeadline();
  }
  partition->values().Pin(admission.missing, &pins_);
  auto held = std::make_shared<char>();
  held_ = held;
  auto wake = [self = shared_from_this(), &there = host_.ForwardingOf(*partition),
               held = std::move(held)]() mutable {
    held.reset();
    self->Wake(there);
  };
  const ReplyAddress place{reply.core, reply.client, 0};
  const auto has_called = [&place](Partition* one) { return one->runs().turns().WasCalled(place); };
  // Behind an earlier request of its client it can't use a turn (Admit).
  const bool is_late = Previous() == nullptr && std::ranges::any_of(partitions_, has_called);
  partition->Hold(
      std::move(admission),
      {place, std::move(wake), HeldCharge(&host_.held_bytes(reply.core), request.MemoryBytes()),
       /*is_multi_partition=*/true,
       /*goes_first=*/is_late});
}

// If only the partition at which it waits were closed, the others would have new latches by the
// time that this one is free.
void Operation::AwaitLatches() {
  for (Partition* const partition : partitions_) partition->latches().Close(&pins_);
  if (awaits_latches_) return;
  awaits_latches_ = true;
  retry.RenewDeadline();
  (void)retry.MayWaitForLeaders(home_.NowMs(), home_.RetryTimeoutMs());  // the time begins
  // A request that blocks has its own timeout.
  if (!blocks()) WatchLatchDeadline();
}

void Operation::WatchLatchDeadline() {
  constexpr uint64_t kLookAgainMs = 50;
  if (has_latch_timer_) return;
  has_latch_timer_ = true;
  host_.RunAfter(kLookAgainMs, [this, weak = weak_from_this()] {
    const std::shared_ptr<Operation> self = weak.lock();
    if (self == nullptr) return;
    has_latch_timer_ = false;
    if (!awaits_latches_) return;
    const bool has_time = retry.MayWaitForLeaders(home_.NowMs(), home_.RetryTimeoutMs());
    if (has_time || !IsBetweenAttempts()) return WatchLatchDeadline();
    // No latch ends beside a script, for whose end a client has to wait anyway.
    LockCores();
    for (size_t i = 0; i < partitions_.size(); ++i) {
      if (host_.map().Find(partition_ids_[i]) == nullptr) continue;
      if (!partitions_[i]->runs().suspended()) continue;
      retry.RenewDeadline();
      return WatchLatchDeadline();
    }
    is_attempt_ ? GiveBack() : Refuse(kPartitionsBusy);
  });
}

void Operation::Unpin() {
  pins_.clear();
  awaits_latches_ = false;
}

// ---- Waiting for keys

// Only a request on one partition is served in the order of arrival.
void Operation::StopCovering() {
  KeepArgs();
  std::vector<PartitionGate> gates;
  for (Partition* const partition : partitions_) {
    const Gate gate{.index = partition->memory_end()};
    if (!partition->IsOpen(gate)) gates.push_back({partition, gate});
  }
  after_.clear();
  ForgetPartitions();
  request.type = PeerRequestType::kCommand;
  partition_ids_ = PartitionsOf(host_.map(), host_.wide_scripts(), request);
  request.partition = partition_ids_.front();
  if (partition_ids_.size() > 1) request.Widen();
  Enter(State::kPreparing);
  WhenGatesOpen(home_, reply.core, gates, /*is_write=*/false,
                [self = shared_from_this()](const Passage&) { self->OnPrepared(); });
}

// The request waits for each key in that key's partition. One of these also ends the wait when its
// time is up, or when the client wants that: the first, or with ONCE the one that keeps the reply.
void Operation::Block(const LocalTxn::Blocked& blocked) {
  CHECK(state_ == State::kWaiting);
  KeepArgs();
  retry.NoteBlocked();
  const Wait& wait = blocked.wait;
  PeerCommand& one = request.commands[0];
  if (!wait.args.empty()) {
    one.args = OwnedArgs(std::vector<std::string_view>(wait.args.begin(), wait.args.end()));
  }
  // When a key has another type than the request takes, it may be right for those behind it.
  for (Partition* const partition : partitions_) {
    if (is_in_key_queues_) partition->waits().ServeBehind(reply, wait.in_line);
  }
  std::vector<Partition*> in_order = partitions_;
  std::stable_partition(in_order.begin(), in_order.end(), [this](Partition* partition) {
    return request.once.has_value() && partition->Owns(SlotOf(*request.once));
  });
  const int64_t now_ms = home_.NowMs();
  for (Partition* const partition : in_order) {
    BlockedRequest entry;
    for (const std::string& key : blocked.keys) {
      if (partition->Owns(KeySlot(key))) entry.keys.push_back(key);
    }
    std::vector<Wait::Due> due = wait.due;
    std::erase_if(due,
                  [partition](const Wait::Due& of) { return !partition->Owns(KeySlot(of.key)); });
    if (entry.keys.empty()) {
      partition->waits().NoteDue(one.db, due);
      continue;
    }
    if (!is_in_key_queues_) {
      is_in_key_queues_ = true;
      is_end_undone_ = false;
      timed_at_ = partition->id();
      entry.once = request.once;
      // When its node asks again, that attempt takes the place of this one (TakeMarked).
      if (is_attempt_) entry.caller.author = request.author;
      if (!is_attempt_) entry.caller.client = request.client;
      if (wait.timeout_ms > 0) {
        entry.deadline_ms = std::max(now_ms + 1, retry.began_ms() + wait.timeout_ms);
      }
    }
    entry.address = reply;
    entry.command = one.command;
    entry.db = one.db;
    entry.args = OwnedArgs(one.args.args());
    entry.caller.protocol = request.protocol;
    entry.caller.waited_ms = now_ms - retry.began_ms();
    entry.in_line = wait.in_line;
    entry.needs_keys = wait.needs_keys;
    entry.has_due = !due.empty();
    entry.in_vain = wait.in_vain;
    entry.began_ms = now_ms;
    entry.key_waiter = std::make_shared<Waker>(&host_.ForwardingOf(*partition), shared_from_this());
    partition->waits().WaitHere(std::move(entry), due);
  }
}

bool Operation::NoticeEndOfWait() {
  if (!is_in_key_queues_) return false;
  LockCores();
  const auto at =
      static_cast<size_t>(std::ranges::find(partition_ids_, timed_at_) - partition_ids_.begin());
  CHECK(at < partitions_.size());
  // A partition that a split has taken off the map ends no wait. The request follows its keys.
  if (host_.map().Find(timed_at_) == nullptr) return false;
  if (partitions_[at]->waits().IsWaiting(reply)) return false;
  LeaveKeyQueues();
  if (std::exchange(is_end_undone_, false)) return false;
  Enter(State::kRunning);
  return true;
}

void Operation::LeaveKeyQueues() {
  if (!is_in_key_queues_) return;
  is_in_key_queues_ = false;
  LockCores();
  for (size_t i = 0; i < partitions_.size(); ++i) {
    // A partition in which it waits for no key may have gone without waking it.
    if (host_.map().Find(partition_ids_[i]) != nullptr) partitions_[i]->waits().EndWait(reply);
  }
}

// ---- The result

void Operation::AwaitRun(Partition* first) {
  Enter(State::kRunning);
  if (pipeline_ == nullptr) JoinPipeline();
  first->runs().WhenOver([self = shared_from_this(), first](const ExecResult& result,
                                                            std::vector<std::string> replies) {
    const bool is_home =
        &self->host_.ForwardingOf(*first) == &self->home_ && !first->host()->locked_by_other();
    self->OnRun(first, is_home, result, std::move(replies));
  });
}

void Operation::OnRun(Partition* first, bool is_home, const ExecResult& result,
                      std::vector<std::string> replies) {
  if (result.repeat == Repeat::kOnAllPartitions) {
    // NeedOneNode had given the script only some partitions. Found anew, they are all.
    CHECK(request.IsMultiPartition());
    return host_.ForwardingOf(*first).host().Post(reply.core, [self = shared_from_this()] {
      self->ForgetPartitions();
      self->FindPartitions();
      self->Retry(Attempted::kNotRun, self->home_.NowMs());
    });
  }
  // Only Finish can correct a reply for an earlier attempt.
  const bool may_repeat = result.repeat == Repeat::kAtNextLeader;
  const bool is_last_word = !may_repeat && !retry.may_have_run();
  if (is_home && is_last_word && answer_gated_ != nullptr) {
    if (is_answered()) return;
    CHECK(state_ == State::kRunning);
    End();
    answer_gated_(*this, first, result, std::move(replies));
    if (result.reads != nullptr) TrackScriptReads(result.reads.get());
    if (holds_client_) host_.Release(reply.client);
    return;
  }
  PeerReply outcome = OutcomeOf(result, std::move(replies));
  outcome.is_idle = is_attempt_ && retry.kind().is_named && !result.is_write;
  auto take = [self = shared_from_this(), may_repeat,
               outcome = std::move(outcome)](const Passage& passage) mutable {
    const std::string_view lost = passage.error;
    const bool is_void = !lost.empty() && !SaysInDoubt(lost);
    if (self->is_attempt_ && (may_repeat || is_void)) {
      self->Finish(PeerReply::GivenBack());
    } else if (may_repeat) {
      self->Retry(Attempted::kNotRun, self->home_.NowMs());
    } else if (passage.is_undone) {
      self->OnUndone();
    } else {
      self->Finish(lost.empty() ? std::move(outcome) : PeerReply::Error(lost));
    }
  };
  Forwarding& here = is_home ? home_ : host_.ForwardingOf(*first);
  WhenGatesOpen(here, reply.core, GatesOf(here, result), result.is_write, std::move(take));
}

}  // namespace holdfast::engine
