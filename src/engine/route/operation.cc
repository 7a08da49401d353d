#include "engine/route/operation.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "engine/route/destination.h"
#include "engine/route/forwarding.h"
#include "engine/route/txn_queue.h"
#include "partition/partition.h"
#include "partition/txn/coordinator.h"
#include "request/errors.h"

namespace holdfast::engine {
namespace {

// The client's node has to know of these by their reply, or it would say that no move is left.
bool StartsMoves(const PeerRequest& request) {
  if (request.type != PeerRequestType::kCommand) return false;
  const Command& command = *request.commands[0].command;
  return command.route == Route::kMeta &&
         (command.name == "removenode" || command.name == "setmove");
}

}  // namespace

Operation::Operation(Forwarding* home, uint64_t client)
    : is_ordered(client != 0), home_(*home), host_(home->host()) {
  reply = {home->number(), client, 0};
}

Operation::~Operation() = default;

// ---- The start

void Operation::Init(Args borrowed) {
  const RetryState::Kind kind = RetryState::Kind::Of(request, borrowed);
  // The clock is read only for requests whose age matters.
  const bool is_timed = kind.blocks || (is_attempt && kind.has_receipt);
  retry = RetryState(kind, is_timed ? home_.NowMs() - request.waited_ms : 0);
  for (const PeerCommand& one : request.commands) has_scripts_ |= RunsScript(*one.command);
}

void Operation::Start(Args borrowed) {
  Init(borrowed);
  borrowed_ = borrowed;
  if (request.IsMultiPartition() && host_.in_cluster()) {
    home_.affinity().Count(host_.map(), request, borrowed);
  }
  // Most multi-partition requests run at once, and need no pipeline of their own.
  const bool is_brief = request.IsMultiPartition() && !blocks();
  if (!is_brief || home_.FindPipeline(reply.client) != nullptr) JoinPipeline();
  Attempt();
  if (is_answered()) return;
  KeepArgs();
  if (pipeline_ == nullptr && state_ != State::kRunning) JoinPipeline();
}

void Operation::StartAll(const Series& series) {
  for (const std::shared_ptr<Operation>& one : series) {
    one->Init({});
    one->JoinPipeline();
  }
  series.front()->Proceed();
}

void Operation::AdoptBlocked(Args args) {
  Init(args);
  JoinPipeline();
  state_ = State::kRouted;
}

void Operation::AdoptSuspended(Partition* partition) {
  Init({});
  AwaitRun(partition);
}

void Operation::KeepArgs() {
  if (!borrowed_.empty()) request.commands[0].args = OwnedArgs(std::exchange(borrowed_, {}));
}

// ---- The order of a connection

void Operation::JoinPipeline() {
  if (!is_ordered) return;
  pipeline_ = &home_.PipelineOf(reply.client);
  place_ = pipeline_->operations.insert(pipeline_->operations.end(), shared_from_this());
  number_ = ++pipeline_->joined;
}

void Operation::LeavePipeline() {
  if (pipeline_ == nullptr) return;
  WakeNext();
  pipeline_->operations.erase(place_);
  if (std::exchange(pipeline_, nullptr)->operations.empty()) home_.ErasePipeline(reply.client);
}

const Operation* Operation::Previous() const {
  const bool is_first = pipeline_ == nullptr || place_ == pipeline_->operations.begin();
  return is_first ? nullptr : std::prev(place_)->get();
}

Operation* Operation::Next() const {
  const bool is_last = pipeline_ == nullptr || std::next(place_) == pipeline_->operations.end();
  return is_last ? nullptr : std::next(place_)->get();
}

bool Operation::IsExclusive() const {
  return request.IsMultiPartition() || (has_scripts_ && host_.map().is_divided());
}

// What follows an EXEC runs after it, in whatever partition.
bool Operation::StopsOthers() const {
  return IsExclusive() || is_attempt ||
         (is_pipelined && request.type == PeerRequestType::kTransaction);
}

// A lane keeps its requests in order, and the lanes of one map have no key in common. What holds
// for this operation holds for all before it, since it was let follow them.
bool Operation::LetsFollow() const {
  return state_ == State::kRouted && map_epoch_ == host_.map().epoch() && !StopsOthers();
}

void Operation::WakeNext() {
  Operation* const next = Next();
  if (next != nullptr && next->state_ == State::kQueued) next->Wake(home_);
}

// One that may have run goes on, since the time for its repetition is limited.
bool Operation::IsPaused() {
  return was_queued_ && is_pipelined && !is_attempt && !blocks() && !retry.may_have_run() &&
         host_.IsPaused(*this);
}

void Operation::EndPause() {
  if (std::exchange(is_paused_, false)) Wake(home_);
}

void Operation::Wake(Forwarding& from) {
  from.host().Post(reply.core, [self = shared_from_this()] { self->Proceed(); });
}

// ---- Attempts

void Operation::Proceed() {
  for (std::shared_ptr<Operation> one = shared_from_this(); one != nullptr;) {
    std::shared_ptr<Operation> next;
    if (Operation* const behind = one->Next()) next = behind->shared_from_this();
    one->Attempt();
    const bool goes_on = next != nullptr && next->state_ == State::kQueued &&
                         (one->is_answered() || one->LetsFollow());
    one = goes_on ? std::move(next) : nullptr;
  }
}

void Operation::Attempt() {
  if (is_answered()) return LeaveKeyQueues();
  if (!IsBetweenAttempts() || NoticeEndOfWait()) return;
  if (cancel == PeerCancelMode::kGone) return Finish(GiveUp());
  state_ = State::kQueued;
  // Before the request leaves, so that a change which is committed after its read is reported.
  if (std::exchange(tracks_reads, false)) {
    KeepArgs();
    request.asks_reads = has_scripts_ && request.type == PeerRequestType::kCommand;
    host_.TrackReads(*this);
  }
  const Operation* const previous = Previous();
  if (previous != nullptr && !previous->LetsFollow()) {
    was_queued_ = true;
    return;
  }
  is_paused_ = IsPaused();
  if (is_paused_) return retry.RenewDeadline();
  if (IsOvertaken()) return Refuse(kOvertaken);
  if (request.IsMultiPartition() || is_attempt) return AttemptMultiPartition();
  if (host_.map().IsSealed(request.partition) && FollowsKeys()) {
    FollowKeys();
    // The caller may be using a partition, and expects that no core is locked.
    if (request.IsMultiPartition()) return Wake(home_);
  }
  if (previous == nullptr && StopsOthers() && DelegateToLeader()) return;
  if (previous == nullptr || !IsExclusive()) Submit();
}

bool Operation::FollowsKeys() const {
  if (request.type == PeerRequestType::kTransaction) return true;
  if (request.type != PeerRequestType::kCommand || answer != nullptr) return false;
  const Route route = request.commands[0].command->route;
  return route != Route::kPartition && route != Route::kSession;
}

void Operation::FollowKeys() {
  partitions = PartitionsOf(host_.map(), host_.wide_scripts(), request);
  request.partition = partitions.front();
  if (partitions.size() == 1) return;
  request.type = request.IsCommand() ? PeerRequestType::kMultiPartitionCommand
                                     : PeerRequestType::kMultiPartitionExec;
}

void Operation::OnPrepared() {
  if (state_ != State::kPreparing) return;
  state_ = State::kWaiting;
  Attempt();
}

void Operation::Submit() {
  if (prepare != nullptr) {
    state_ = State::kPreparing;
    was_prepared_ = true;
    return std::exchange(prepare, nullptr)(shared_from_this());
  }
  if (has_scripts_) {
    const std::string_view error = host_.AttachScripts(&request);
    if (!error.empty()) return Refuse(error);
  }
  state_ = State::kRouted;
  map_epoch_ = host_.map().epoch();
  WakeNext();
  home_.router().Submit(shared_from_this());
}

// ---- Results

void Operation::OnReply(PeerReply&& result) {
  if (is_answered()) return;
  if (Previous() != nullptr && (writes() || result.error.empty()))
    home_.router().NoteExecuted(*this);
  const bool has_several = request.IsMultiPartition();
  if (has_several && result.IsNotColocated()) return Retry(AttemptedOf(result), home_.NowMs());
  // The leader's node has told its own caching clients.
  if (!writes() || !(host_.has_caching_clients() || StartsMoves(request)) ||
      home_.Leads(request.partition)) {
    return Finish(std::move(result));
  }
  FinishAfterCaches(std::move(result), has_several ? partitions : std::vector{request.partition});
}

void Operation::OnSealed() {
  if (is_answered()) return;
  if (request.IsMultiPartition()) return Retry(Attempted::kNotRun, home_.NowMs());
  if (FollowsKeys()) {
    state_ = State::kQueued;
    return Attempt();
  }
  if (request.type == PeerRequestType::kUnwatch) home_.Unwatch(std::move(request.watched));
  if (request.txn == nullptr) return Refuse(kReshaped);
  // A group is sealed only when it has no intents, and all participants know of its commits.
  Finish(PeerReply::Bytes(EncodeTxnAnswer({.verdict = TxnAnswer::Verdict::kNo})));
}

void Operation::OnServed(std::string served) { Finish(PeerReply::Bytes(std::move(served))); }

void Operation::OnGivenBack(OwnedArgs args) {
  request.commands[0].args = std::move(args);
  // It goes in front of the requests that came while it waited, but not of its connection's.
  request.id = Previous() == nullptr ? 0 : home_.router().next_id();
  home_.router().TakeBack(shared_from_this(), Attempted::kWaited);
}

void Operation::Retry(Attempted how, int64_t since_ms) {
  if (is_answered()) return;
  if (auto last = OnBack(how, home_.NowMs(), since_ms)) return Finish(std::move(*last));
  // An earlier member of its series tries again, and may take it along.
  state_ = Previous() == nullptr || Previous()->LetsFollow() ? State::kWaiting : State::kQueued;
  if (state_ == State::kQueued) return;
  request.IsMultiPartition() ? WaitForLeaders() : Wake(home_);
}

// ---- Requests to end

void Operation::Unblock(bool with_error, Found found) {
  const bool is_here = state_ != State::kRouted && state_ != State::kCoordinated && !is_blocked_;
  // A timeout says that the keys had nothing, and has to be kept in a receipt. Only the sender of
  // an attempt knows whether an earlier one may have run.
  const bool may_time_out = (was_prepared_ || retry.has_waited()) && !retry.kind().has_receipt;
  const bool may_give_up = !is_attempt && (with_error || may_time_out);
  if (state_ == State::kRunning || is_answered() || (is_here && !may_give_up)) return found(false);
  cancel = with_error ? PeerCancelMode::kError : PeerCancelMode::kTimeout;
  if (state_ == State::kCoordinated) {
    if (const auto coordinator = coordinator_.lock()) coordinator->Unblock(with_error);
    return found(true);
  }
  if (is_here) {
    Finish(GiveUp());
    return found(true);
  }
  if (state_ == State::kRouted && home_.router().Cancel(this)) return found(true);
  const uint32_t id = is_blocked_ ? timed_at_ : request.partition;
  auto tell = [self = shared_from_this(), found = std::move(found)](bool was_blocked,
                                                                    bool was_queued) mutable {
    if (was_queued) self->Finish(PeerReply::Error(kUnblocked));
    if (!was_blocked && !self->is_answered() && self->cancel != PeerCancelMode::kGone) {
      self->cancel.reset();
    }
    found(was_blocked || was_queued || self->has_given_up);
  };
  const uint32_t core = host_.map().Get(id).core;
  host_.Post(core, [&there = host_.ForwardingOf(core).host(), id, place = reply, with_error,
                    tell = std::move(tell)]() mutable {
    Partition& partition = *there.FindPartition(id);
    const bool was_blocked = partition.waits().Unblock(place, with_error);
    const bool was_queued = !was_blocked && with_error && partition.queue().Cancel(place);
    there.Post(place.core, [was_blocked, was_queued, tell = std::move(tell)]() mutable {
      tell(was_blocked, was_queued);
    });
  });
}

void Operation::Cancel() {
  cancel = PeerCancelMode::kGone;
  EndPause();
  if (!blocks() || is_answered()) return;
  if (state_ == State::kCoordinated) {
    if (const auto coordinator = coordinator_.lock()) coordinator->Unblock(/*with_error=*/true);
  } else if (is_blocked_ || (state_ == State::kRouted && !home_.router().Cancel(this))) {
    const uint32_t id = is_blocked_ ? timed_at_ : request.partition;
    home_.AtPartition(id, [id, place = reply](Forwarding& there) {
      there.host().FindPartition(id)->waits().CancelBlocked(place);
    });
  }
  Finish(GiveUp());
}

// ---- The reply

void Operation::FinishAfterCaches(PeerReply result, std::vector<uint32_t> changed) {
  host_.AfterCaches(reply, std::move(changed),
                    [self = shared_from_this(), result = std::move(result)]() mutable {
                      self->Finish(std::move(result));
                    });
}

void Operation::Refuse(std::string_view why) {
  LeaveKeyQueues();
  Finish(PeerReply::Error(retry.Refusal(why)));
}

void Operation::Finish(PeerReply&& result) {
  if (is_answered()) return;
  retry.Correct(request, &result);
  if (retry.may_have_run()) home_.txn_queue().NoteDoubt();
  if (is_attempt && pipeline_ != nullptr) NoteInSeries(result);
  End();
  if (answer != nullptr) {
    std::exchange(answer, nullptr)(std::move(result));
  } else {
    host_.Reply(*this, std::move(result));
  }
  if (holds_client) host_.Release(reply.client);
}

// REQUIRES: the caller holds a reference, since the pipeline's goes.
void Operation::End() {
  state_ = State::kAnswered;
  LeavePipeline();
  if (is_blocked_) Wake(home_);  // to leave the queues of its keys
  // A transaction on one partition ends its watches where it runs.
  if (request.type == PeerRequestType::kMultiPartitionExec && !is_attempt && !has_unwatched_) {
    home_.Unwatch(std::move(request.watched));
  }
}

}  // namespace holdfast::engine
