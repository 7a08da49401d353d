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

bool MayBeCached(const PeerReply& reply) {
  const auto is_value = [](const std::string& one) { return !one.starts_with('-'); };
  return reply.error.empty() && reply.executed && std::ranges::any_of(reply.replies, is_value);
}

bool StartsMoves(const PeerRequest& request) {
  if (request.type != PeerRequestType::kCommand) return false;
  return request.commands[0].command->has(kStartsMoves);
}

}  // namespace

Operation::Operation(Forwarding* home, Description&& description)
    : Routed(std::move(description.request),
             {home->number(), description.client, description.slot}),
      home_(*home),
      host_(home->host()),
      answer_(std::move(description.answer)),
      answer_gated_(std::move(description.answer_gated)),
      prepare_(std::move(description.prepare)),
      is_ordered_(description.is_ordered),
      is_pipelined_(description.is_pipelined),
      is_loose_(description.is_loose),
      is_attempt_(description.is_attempt),
      tracks_reads_(description.tracks_reads),
      reads_unconfirmed_(description.reads_unconfirmed),
      reply_slot_(description.slot),
      partition_ids_(std::move(description.partitions)),
      after_(std::move(description.after)),
      has_unwatched_(description.has_unwatched) {
  CHECK(after_.empty() || request.IsMultiPartition());
  CHECK(is_ordered_ ? reply.client != 0 : !is_pipelined_);
  CHECK(answer_ != nullptr || request.IsCommand());
}

Operation::~Operation() = default;

// ---- The start

void Operation::Init(Args borrowed) {
  CHECK(state_ == State::kNew);
  retry = RetryState(RetryState::Kind::Of(request, borrowed), home_.NowMs() - request.waited_ms);
  for (const PeerCommand& one : request.commands) has_scripts_ |= RunsScript(*one.command);
}

void Operation::Start(Args borrowed) {
  CHECK(borrowed.empty() || request.type == PeerRequestType::kMultiPartitionCommand);
  Init(borrowed);
  Enter(State::kQueued);
  borrowed_ = borrowed;
  if (request.IsMultiPartition() && host_.in_cluster()) {
    home_.affinity().Count(host_.map(), request, borrowed);
  }
  // Most multi-partition requests run at once, so one that is alone joins only if it has to wait.
  const bool is_brief = request.IsMultiPartition() && !blocks();
  if (!is_brief || home_.FindPipeline(reply.client) != nullptr) JoinPipeline();
  Attempt();
  if (is_answered()) {
    borrowed_ = {};
    return;
  }
  KeepArgs();
  if (pipeline_ == nullptr && state_ != State::kRunning) JoinPipeline();
}

void Operation::StartAll(const Series& series) {
  CHECK(!series.empty());
  for (const std::shared_ptr<Operation>& one : series) {
    CHECK(one->is_attempt_ && one->reply.client == series.front()->reply.client);
    one->Init({});
    one->Enter(State::kQueued);
    one->JoinPipeline();
  }
  series.front()->Proceed();
}

void Operation::AdoptBlocked(Args args) {
  Init(args);
  CHECK(blocks() && !request.IsMultiPartition());
  JoinPipeline();
  Enter(State::kRouted);
}

void Operation::AdoptSuspended(Partition* partition) {
  Init({});
  // What its scripts have read so far is tracked already.
  if (tracks_reads_) tracked_ns_ = home_.core().clock().MonotonicNs();
  AwaitRun(partition);
}

void Operation::AdoptGated(const Series& series) {
  CHECK(!series.empty());
  Forwarding& home = series.front()->home_;
  Pipeline& pipeline = home.PipelineOf(series.front()->reply.client);
  std::list<std::shared_ptr<Operation>>& operations = pipeline.operations;
  auto behind = operations.begin();
  for (const std::shared_ptr<Operation>& one : series) {
    // One without a place for its reply holds its client, so it is the last.
    behind = std::find_if(behind, operations.end(), [&one](const auto& other) {
      return other->reply_slot_ == 0 || IsEarlierSlot(one->reply_slot_, other->reply_slot_);
    });
    CHECK(one->is_ordered_ && one->reply_slot_ != 0);
    one->Init({});
    CHECK(!one->blocks() || behind == operations.end());
    one->Enter(State::kRunning);
    one->pipeline_ = &pipeline;
    one->place_ = operations.insert(behind, one);
    home.NoteGated(one);
  }
  for (auto it = series.front()->place_; it != operations.end(); ++it) {
    if ((*it)->state_ == State::kRouted) (*it)->is_set_back = true;
  }
}

void Operation::HoldClient() {
  CHECK(state_ != State::kNew && !is_answered());
  CHECK(!holds_client_ && !is_attempt_);
  holds_client_ = true;
}

void Operation::AnswerAt(uint64_t slot) {
  CHECK(state_ != State::kNew && !is_answered());
  CHECK(is_pipelined_ && !holds_client_ && reply_slot_ == 0);
  CHECK_MSG(answer_ != nullptr, "RouteHost::Reply knows only the place of the description");
  reply_slot_ = slot;
  answer_gated_ = nullptr;
}

void Operation::KeepArgs() {
  if (borrowed_.empty()) return;
  request.commands[0].args = OwnedArgs(borrowed_);
  borrowed_ = {};
}

// ---- The order of a connection

void Pipeline::CheckInvariants() const {
  CHECK(!operations.empty());
  for (const std::shared_ptr<Operation>& one : operations) {
    CHECK(one->pipeline_ == this && *one->place_ == one);
    CHECK(one->state_ != OperationState::kNew && !one->is_answered());
    CHECK(one->borrowed_.empty());
    CHECK(one->is_attempt_ == operations.front()->is_attempt_);
    CHECK(!one->blocks() || one == operations.back());
    CHECK(!one->is_in_key_queues_ || (one->blocks() && one->request.IsMultiPartition()));
  }
}

void Operation::JoinPipeline() {
  CHECK(pipeline_ == nullptr);
  if (!is_ordered_) return;
  pipeline_ = &home_.PipelineOf(reply.client);
  std::list<std::shared_ptr<Operation>>& operations = pipeline_->operations;
  // A blocking request holds its client, and so do commands of several steps. FindBlocking and the
  // router rely on that.
  CHECK(operations.empty() || !operations.back()->blocks());
  place_ = operations.insert(operations.end(), shared_from_this());
}

void Operation::LeavePipeline() {
  if (pipeline_ == nullptr) return;
  CHECK_MSG(place_->use_count() > 1, "the operation would end with its place in the pipeline");
  WakeNext();
  pipeline_->operations.erase(place_);
  if (pipeline_->operations.empty()) home_.ErasePipeline(reply.client);
  pipeline_ = nullptr;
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

// The requests behind an EXEC run after it, in whatever partition.
bool Operation::StopsOthers() const {
  return IsExclusive() || is_attempt_ ||
         (is_pipelined_ && request.type == PeerRequestType::kTransaction);
}

// A lane keeps its requests in order. The operations before this one needn't be asked: it is routed
// only because they have let it follow.
bool Operation::LetsFollow() const {
  const bool is_in_order = map_epoch_ == host_.map().epoch() && !is_set_back;
  return state_ == State::kRouted && is_in_order && !StopsOthers();
}

bool Operation::MayOverlap(const Operation& later) const {
  if (request.IsMultiPartition() || later.request.IsMultiPartition()) return false;
  return request.partition == later.request.partition || (is_loose_ && later.is_loose_);
}

// A blocked request is served when the leader has long forgotten the earlier replies, which its
// note would have to take along.
bool Operation::HasTurn() const {
  const Operation* const previous = Previous();
  if (previous == nullptr) return true;
  return previous->LetsFollow() && previous->MayOverlap(*this) && !blocks();
}

bool Operation::IsTakenAlong(State state) const {
  const Operation* const previous = Previous();
  return previous != nullptr && previous->state_ == state && !blocks();
}

void Operation::WakeNext() {
  Operation* const next = Next();
  if (next != nullptr && next->state_ == State::kQueued) next->Wake(home_);
}

bool Operation::IsPaused() {
  const bool has_waited_for_series = was_queued_ && is_pipelined_ && !is_attempt_ && !blocks();
  // A write that may have run goes on, since the time for its repetition is limited.
  return has_waited_for_series && !retry.may_have_run() && host_.IsPaused(*this);
}

void Operation::EndPause() {
  if (!is_paused_) return;
  is_paused_ = false;
  Wake(home_);
}

void Operation::Wake(Forwarding& from) {
  from.host().Post(reply.core, [self = shared_from_this()] { self->Proceed(); });
}

// ---- Attempts

void Operation::Proceed() {
  std::shared_ptr<Operation> one = shared_from_this();
  while (true) {
    CHECK(one->borrowed_.empty());
    // An operation that is answered leaves the pipeline, and has no neighbour any more.
    Operation* const behind = one->Next();
    std::shared_ptr<Operation> next = behind == nullptr ? nullptr : behind->shared_from_this();
    one->Attempt();
    if (next == nullptr || next->state_ != State::kQueued) return;
    if (!one->is_answered() && !one->LetsFollow()) return;
    one = std::move(next);
  }
}

void Operation::Attempt() {
  CHECK(state_ != State::kNew);
  // End can't lock cores, and has woken the operation for this.
  if (is_answered()) return LeaveKeyQueues();
  if (!IsBetweenAttempts()) return;
  if (NoticeEndOfWait()) return;
  if (cancel == PeerCancelMode::kGone) return Finish(GiveUp());
  Enter(State::kQueued);
  if (tracks_reads_ && !has_tracked_reads_) TrackReads();
  if (FollowKeys() && request.IsMultiPartition()) {
    return Wake(home_);  // the caller may be using a partition, and expects that no core is locked
  }
  if (!HasTurn()) {
    was_queued_ = true;
    return;
  }
  is_paused_ = IsPaused();
  if (is_paused_) return retry.RenewDeadline();
  if (is_overtaken_ && !retry.may_have_run()) return Refuse(kOvertaken);
  if (WaitsForDoubt()) return;
  if (request.IsMultiPartition() || is_attempt_) return AttemptMultiPartition();
  if (Previous() == nullptr && TakesOthersAlong()) return;
  // It stays queued, since it may use the partitions of the earlier ones.
  if (Previous() != nullptr && IsExclusive()) return;
  Submit();
}

bool Operation::WaitsForDoubt() {
  // A repetition keeps the place of its first attempt. And an operator may be repairing the
  // cluster.
  if (!home_.IsInDoubt(reply.client) || !writes() || retry.may_have_run()) return false;
  if (!request.ActsOnlyInLogs()) return false;
  Enter(State::kWaiting);
  const bool has_time = retry.MayWaitForLeaders(home_.NowMs(), home_.RetryTimeoutMs());
  has_time && !home_.core().draining() ? LookAgainSoon() : Refuse(kClusterDown);
  return true;
}

void Operation::LookAgainSoon() {
  constexpr uint64_t kLookAgainMs = 5;
  if (std::exchange(has_timer_, true)) return;
  host_.RunAfter(kLookAgainMs, [self = shared_from_this()] {
    self->has_timer_ = false;
    self->Attempt();
  });
}

// Before the request leaves, so that a change which is committed after its read is reported.
void Operation::TrackReads() {
  has_tracked_reads_ = true;
  KeepArgs();
  request.asks_reads = has_scripts_;
  if (has_scripts_) tracked_ns_ = home_.core().clock().MonotonicNs();
  host_.TrackReads(*this);
}

void Operation::TrackScriptReads(const ScriptReads* reads) {
  if (tracks_reads_ && has_scripts_) host_.TrackScriptReads(reply.client, reads, tracked_ns_);
}

bool Operation::FollowsKeys() const {
  if (request.type == PeerRequestType::kTransaction) return true;
  if (request.type != PeerRequestType::kCommand || answer_ != nullptr) return false;
  const Route route = request.commands[0].command->route;
  return route != Route::kPartition && route != Route::kSession;
}

bool Operation::FollowKeys() {
  CHECK(state_ == State::kQueued);
  if (is_attempt_ || !host_.map().IsSealed(request.partition) || !FollowsKeys()) return false;
  partition_ids_ = PartitionsOf(host_.map(), host_.wide_scripts(), request);
  partitions_.clear();
  request.partition = partition_ids_.front();
  if (partition_ids_.size() > 1) request.Widen();
  return true;
}

void Operation::OnPrepared() {
  if (is_answered()) return;
  CHECK(state_ == State::kPreparing);
  Enter(State::kWaiting);
  Attempt();
}

void Operation::Submit() {
  CHECK(state_ == State::kQueued && HasTurn());
  CHECK(borrowed_.empty() && !is_in_key_queues_);
  CHECK_MSG(!is_attempt_, "only the client's node sends a request on");
  if (prepare_ != nullptr) {
    Enter(State::kPreparing);
    was_prepared_ = true;
    auto call = std::exchange(prepare_, nullptr);
    return call(shared_from_this());
  }
  if (has_scripts_) {
    const std::string_view error = host_.AttachScripts(&request);
    if (!error.empty()) return Refuse(error);
  }
  Enter(State::kRouted);
  map_epoch_ = host_.map().epoch();
  is_set_back = false;
  WakeNext();
  home_.router().Submit(shared_from_this());
}

// ---- Results

void Operation::OnReply(PeerReply&& result) {
  if (is_answered()) return;
  CHECK(state_ == State::kRouted);
  // An earlier request of the connection may yet come back, and mustn't run behind this one.
  const bool may_have_run = writes() || result.error.empty();
  if (may_have_run && Previous() != nullptr) home_.router().NoteExecuted(*this);
  const bool has_several = request.IsMultiPartition();
  if (has_several && result.IsGivenBack()) return Retry(AttemptedOf(result), home_.NowMs());
  // This node has to have heard of the change by the time of the reply. As the leader it has.
  const bool has_listeners = writes() && (host_.has_caching_clients() || StartsMoves(request));
  if (!has_listeners || home_.Leads(request.partition)) return Finish(std::move(result));
  FinishAfterCaches(std::move(result),
                    has_several ? partition_ids_ : std::vector{request.partition});
}

void Operation::OnPassedOn() {
  if (is_answered()) return;
  CHECK(state_ == State::kRouted);
  if (is_set_back) {
    Enter(State::kQueued);
    return Wake(home_);
  }
  if (request.IsMultiPartition()) return Retry(Attempted::kNotRun, home_.NowMs());
  if (FollowsKeys()) {
    Enter(State::kQueued);
    return Attempt();
  }
  if (request.type == PeerRequestType::kUnwatch) home_.Unwatch(std::move(request.watched));
  if (request.txn == nullptr) return Refuse(kReshaped);
  // A group is sealed only when it has no intents, and all participants know of its commits.
  Finish(PeerReply::Bytes(EncodeTxnAnswer({.verdict = TxnAnswer::Verdict::kNo})));
}

void Operation::OnDelivered() {
  if (is_answered()) return;
  CHECK(state_ == State::kRunning);
  End();
  if (holds_client_) host_.Release(reply.client);
}

void Operation::OnUndone() {
  CHECK(state_ == State::kRunning || is_answered());
  Retry(Attempted::kUndone, home_.NowMs());
}

void Operation::OnServed(std::string served) {
  CHECK(blocks());
  Finish(PeerReply::Bytes(std::move(served)));
}

void Operation::OnGivenBack(OwnedArgs args) {
  CHECK(blocks());
  if (request.IsMultiPartition()) {
    if (!is_in_key_queues_) return OnUndone();
    is_end_undone_ = true;
    return Wake(home_);
  }
  CHECK(state_ == State::kRouted);
  request.commands[0].args = std::move(args);
  // It goes in front of the requests that came while it waited, but not of its connection's.
  request.id = Previous() == nullptr ? 0 : home_.router().next_id();
  home_.router().TakeBack(shared_from_this(), Attempted::kWaited);
}

void Operation::Retry(Attempted how, int64_t since_ms) {
  if (is_answered()) return;
  CHECK_MSG(!IsBetweenAttempts(), "an attempt has ended twice");
  std::optional<PeerReply> last_word = OnBack(how, home_.NowMs(), since_ms);
  if (last_word.has_value()) return Finish(std::move(*last_word));
  // An earlier member of its series tries again, and may take it along.
  if (!HasTurn()) return Enter(State::kQueued);
  Enter(State::kWaiting);
  request.IsMultiPartition() ? WaitForLeaders() : Wake(home_);
}

// ---- Requests to end

void Operation::Unblock(bool with_error, Found found) {
  CHECK(blocks());
  if (state_ == State::kRunning || is_answered()) return found(false);
  const PeerCancelMode mode = with_error ? PeerCancelMode::kError : PeerCancelMode::kTimeout;
  if (state_ == State::kCoordinated) {
    cancel = mode;
    if (const auto coordinator = coordinator_.lock()) coordinator->Unblock(with_error);
    return found(true);
  }
  if (state_ == State::kRouted || is_in_key_queues_) {
    cancel = mode;
    if (state_ == State::kRouted && home_.router().Cancel(this)) return found(true);
    return UnblockAt(PartitionOfWait(), with_error, std::move(found));
  }
  // Nobody else has the request, so the operation answers. A timeout says that the keys had
  // nothing, which takes an earlier wait to know, and a leader to keep in a receipt. Only the
  // sender of an attempt knows whether an earlier one may have run.
  const bool may_time_out = (was_prepared_ || retry.has_waited()) && !retry.kind().has_receipt;
  if (is_attempt_ || !(with_error || may_time_out)) return found(false);
  cancel = mode;
  Finish(GiveUp());
  found(true);
}

void Operation::UnblockAt(uint32_t id, bool with_error, Found found) {
  auto tell = [self = shared_from_this(), found = std::move(found)](bool was_blocked,
                                                                    bool was_queued) mutable {
    if (was_queued) self->Finish(PeerReply::Error(kUnblocked));
    // The request was on its way, and has missed the word. It waits on, unless the client is gone.
    const bool goes_on = !was_blocked && !self->is_answered();
    if (goes_on && self->cancel != PeerCancelMode::kGone) self->cancel.reset();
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
  // A request that doesn't block ends with its present attempt, or before its next one.
  if (!blocks() || is_answered()) return;
  bool waits_in_partition = is_in_key_queues_;
  if (state_ == State::kCoordinated) {
    if (const auto coordinator = coordinator_.lock()) coordinator->Unblock(/*with_error=*/true);
  } else if (state_ == State::kRouted) {
    waits_in_partition = !home_.router().Cancel(this);
  }
  if (waits_in_partition) {
    const uint32_t id = PartitionOfWait();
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
  if (result.is_wide && !is_attempt_) host_.wide_scripts().AddAllOf(request);
  if (retry.may_have_run()) home_.txn_queue().NoteDoubt();
  if (is_attempt_ && pipeline_ != nullptr) NoteInSeries(result);
  if (is_ordered_ && !is_attempt_ && !result.error.empty()) {
    const bool is_in_doubt = SaysInDoubt(result.error) && home_.NoteDoubt(reply.client);
    const bool is_overdue = result.error == kClusterDown || result.error == kTryAgain;
    if (is_in_doubt || is_overdue) EndPatienceOfLater();
  }
  End();
  const bool may_be_cached = tracks_reads_ && MayBeCached(result);
  const std::shared_ptr<const ScriptReads> reads = may_be_cached ? result.reads : nullptr;
  if (answer_ != nullptr) {
    auto call = std::exchange(answer_, nullptr);
    call(*this, std::move(result));
  } else {
    host_.Reply(*this, std::move(result));
  }
  if (may_be_cached) TrackScriptReads(reads.get());
  if (holds_client_) host_.Release(reply.client);
}

void Operation::EndPatienceOfLater() {
  const int64_t now_ms = home_.NowMs();
  Operation* later = Next();
  while (later != nullptr && later->retry.EndPatience(now_ms)) later = later->Next();
}

void Operation::End() {
  Enter(State::kAnswered);
  Unpin();
  LeavePipeline();
  if (is_in_key_queues_) Wake(home_);  // to leave the queues of its keys
  // A transaction on one partition ends its watches where it runs.
  if (request.type == PeerRequestType::kMultiPartitionExec && !is_attempt_ && !has_unwatched_) {
    home_.Unwatch(std::move(request.watched));
  }
}

}  // namespace holdfast::engine
