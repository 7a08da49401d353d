// Attempts that an operation makes together with those behind it in its pipeline: as a series at
// another core (delegations.h), or as members of one distributed transaction (txn_queue.h). Each
// gets a result of its own. If they have to try again, the first one chooses the way anew.
#include <algorithm>
#include <memory>
#include <span>
#include <utility>

#include "engine/route/destination.h"
#include "engine/route/forwarding.h"
#include "engine/route/operation.h"
#include "engine/route/txn_queue.h"
#include "request/errors.h"

namespace holdfast::engine {
namespace {

// Whether a distributed transaction has to copy little more for the command than its reply has.
bool IsLight(const PeerCommand& one) {
  const Command& command = *one.command;
  if (!command.NeedsValues(one.args.args()) || command.elements != ElementUse::kAny) return true;
  const bool is_fast_on_string = (command.acl & kAclString) != 0 && command.has(kFast);
  return is_fast_on_string || command.has(kNeedsLittle);
}

// A distributed transaction takes so many round trips more than a request in a lane.
constexpr size_t kDistributedTrips = 3;
// So many plain commands for one lane are worth a round trip of their own.
constexpr size_t kLongRun = 16;

}  // namespace

// ---- Which operations go together

const std::vector<uint16_t>& Operation::Slots() {
  if (slots_.empty()) slots_ = SlotsNamedBy(request);
  return slots_;
}

bool Operation::MayShare() {
  if (blocks() || request.is_bundle || prepare_ != nullptr || most_members_ <= 1) return false;
  if (!request.IsMultiPartition()) {
    // Without a receipt, only the router's checks make a repetition safe.
    if (retry.kind().repeat_for_ms > 0 && !retry.kind().has_receipt) return false;
    // The watches of a transaction on one partition are counted for the link of its lane.
    if (!request.watched.empty()) return false;
    // Its lane passes it on to the children of a sealed partition.
    if (!is_attempt_ && !host_.map().Serves(request.partition)) return false;
  }
  if (!MayShareTxn(request)) return false;
  if (request.MemoryBytes() > TxnQueue::kMostBytes) return false;
  return !Slots().empty() && Slots().size() <= TxnQueue::kMostKeys;
}

// These are the reasons for which an attempt of its own would wait or be refused, too.
bool Operation::MayGoAlong() {
  // On a single node, requests queue only at a split or merge.
  if (!is_pipelined_ && host_.in_cluster()) return false;
  if (state_ != State::kQueued || cancel.has_value()) return false;
  if (IsPaused() || is_overtaken_ || home_.IsInDoubt(reply.client)) return false;
  FollowKeys();
  if (retry.may_have_run() && !retry.MayBegin(home_.NowMs())) return false;
  return MayShare() && host_.WhyRevoked(request).empty() && !MayBeSuperseded();
}

Operation::Series Operation::SeriesOf(absl::FunctionRef<bool(Operation&)> fits) {
  CHECK(MayShare());
  CHECK(state_ == State::kQueued && Previous() == nullptr);
  Series series{shared_from_this()};
  size_t keys = Slots().size();
  size_t size = request.MemoryBytes();
  size_t most = std::min<size_t>(most_members_, TxnQueue::kMostMembers);
  for (Operation* next = Next(); next != nullptr && next->MayGoAlong(); next = next->Next()) {
    keys += next->Slots().size();
    size += next->request.MemoryBytes();
    most = std::min<size_t>(most, next->most_members_);
    const bool is_full =
        series.size() >= most || keys > TxnQueue::kMostKeys || size > TxnQueue::kMostBytes;
    if (is_full || !fits(*next)) break;
    series.push_back(next->shared_from_this());
  }
  // Plain commands at the end cost less in their lanes.
  size_t end = series.size();
  const auto fits_lane = [&series](const Operation& one) {
    return !one.StopsOthers() && one.MayOverlap(*series.back());
  };
  while (end > 1 && fits_lane(*series[end - 1])) --end;
  if (series[end - 1]->StopsOthers() || series.size() - end >= kLongRun) series.resize(end);
  return series;
}

bool Operation::RunsAt(raft::NodeId node) {
  const SlotMap& map = host_.map();
  const auto is_there = [&](uint32_t id) {
    return map.Serves(id) && map.Get(id).standing->leader() == node;
  };
  if (!request.IsMultiPartition() && !is_attempt_) return is_there(request.partition);
  const auto is_slot_there = [&](uint16_t slot) { return is_there(map.OfSlot(slot).id); };
  if (!std::ranges::all_of(Slots(), is_slot_there)) return false;
  // FindPartitions needs partitions that still serve, and may add further ones.
  if (!std::ranges::all_of(partition_ids_, is_there)) return false;
  if (partitions_.empty()) FindPartitions();
  if (!std::ranges::all_of(partition_ids_, is_there) || !MayRunLocal()) return false;
  // The keys of an attempt on one partition may have been split since it was sent.
  return request.IsMultiPartition() || partition_ids_.size() == 1;
}

bool Operation::IsForMemory() const { return request.IsFor(host_.DatabasesInMemory()); }

// A write to memory would have to wait for the disks.
bool Operation::IsWorthSharing() const {
  return std::ranges::all_of(request.commands, IsLight) && !(writes() && IsForMemory());
}

bool Operation::MayCover(std::span<const uint32_t> ids, raft::NodeId node) {
  const SlotMap& map = host_.map();
  const bool has_found = request.IsMultiPartition() || is_attempt_;
  const std::span<const uint32_t> own =
      has_found ? std::span(partition_ids_) : std::span(&request.partition, 1);
  if (request.IsMultiPartition() && std::ranges::includes(own, ids)) return true;
  // See MayRunLocal.
  const uint64_t family = map.Get(own.front()).standing->family();
  const auto is_alike = [&](uint32_t id) {
    if (!map.Serves(id)) return false;
    const PartitionStanding& standing = *map.Get(id).standing;
    return standing.leader() == node && standing.family() == family;
  };
  if (family == PartitionStanding::kGathered || !std::ranges::all_of(ids, is_alike)) return false;
  return !has_scripts_ || std::ranges::all_of(map.partition_ids(), is_alike);
}

// Keys in memory go with their leader, so their requests need no common home.
Operation::Series Operation::SeriesAt(raft::NodeId node) {
  const bool is_for_memory = IsForMemory();
  return SeriesOf([this, node, is_for_memory](Operation& next) {
    if (!next.RunsAt(node) || next.IsForMemory() != is_for_memory) return false;
    const bool is_at_home =
        !next.request.IsMultiPartition() && next.request.partition == request.partition;
    return is_at_home || is_for_memory || next.MayCover({&request.partition, 1}, node);
  });
}

bool Operation::TakesOthersAlong() {
  if (StopsOthers()) return DelegateToLeader();
  if (Next() == nullptr || MayOverlap(*Next()) || !MayGoAlong()) return false;
  const raft::NodeId leader = host_.map().Get(request.partition).standing->leader();
  if (leader == raft::kNoNode) return false;
  const size_t at_leader = SeriesAt(leader).size();
  if (host_.in_cluster() && !needs_one_node_ && IsWorthSharing() &&
      SeriesToShare().size() >= at_leader + kDistributedTrips) {
    Coordinate();
    return true;
  }
  if (leader != host_.node_id()) return DelegateToLeader();
  if (at_leader == 1 || !MayCover({}, leader)) return false;
  Widen();
  Wake(home_);  // the caller may be using a partition, and expects that no core is locked
  return true;
}

bool Operation::LetsClientGoOn() {
  CHECK(state_ != State::kNew && !is_answered());
  if (!is_pipelined_ || state_ == State::kRunning) return false;
  // A request that runs on this node waits only briefly, and the next ones are cheaper if they run
  // at once than if they queue behind it.
  return !StopsOthers() || !RunsAt(host_.node_id());
}

bool Operation::YieldsToPipeline() {
  const bool may_get_followers = is_pipelined_ && !is_attempt_ && Next() == nullptr;
  if (!may_get_followers || has_yielded_) return false;
  has_yielded_ = true;
  Wake(home_);
  return true;
}

// ---- A series at another core

bool Operation::DelegateToLeader() {
  const raft::NodeId leader = home_.LeaderOf(request.partition);
  if (leader == raft::kNoNode || !is_pipelined_ || has_delegated_ || !MayShare()) return false;
  if (YieldsToPipeline()) return true;
  if (Next() == nullptr || !retry.MayBegin(home_.NowMs())) return false;
  const Series series = SeriesAt(leader);
  return series.size() > 1 && Delegate(request.partition, series, /*runs_there=*/true);
}

bool Operation::Delegate(uint32_t partition, const Series& series, bool runs_there) {
  CHECK_MSG(!is_attempt_, "only the client's node sends a request on");
  CHECK(borrowed_.empty() && !has_delegated_);
  const int64_t now_ms = home_.NowMs();
  std::vector<Delegations::Member> members;
  members.reserve(series.size());
  size_t size = 0;
  for (const std::shared_ptr<Operation>& one : series) {
    if (size > TxnQueue::kMostBytes) break;  // with the texts of their scripts
    if (one->has_scripts_) {
      if (const std::string_view error = host_.AttachScripts(&one->request); !error.empty()) {
        one->Refuse(error);
        if (members.empty()) return true;
        break;
      }
      size += one->request.MemoryBytes();
    }
    one->BeginAttempt(now_ms);
    // A write takes only those earlier replies into the log that have the same home.
    uint32_t home = partition;
    if (runs_there && one->IsForMemory()) {
      home = one->request.IsMultiPartition() ? one->partition_ids_.front() : one->request.partition;
    } else if (runs_there && !one->request.IsMultiPartition() && one->request.partition != home) {
      one->Widen();
    }
    one->is_named = false;
    members.push_back({&one->request, one.get(), home,
                       [one](Verdict ending) { one->OnDelegated(std::move(ending)); }});
  }
  const size_t count = members.size();
  has_delegated_ = true;
  if (!home_.delegations().Send(partition, reply.client, std::move(members))) return false;
  for (size_t i = 0; i < count; ++i) {
    Operation& one = *series[i];
    CHECK(one.Previous() == nullptr || one.IsTakenAlong(State::kDelegated));
    one.Enter(State::kDelegated);
  }
  return true;
}

void Operation::OnDelegated(Verdict ending) {
  CHECK(state_ == State::kDelegated);
  std::optional<PeerReply>& result = ending.reply;
  const std::optional<Attempted> how = result.has_value() ? AttemptedInSeries(*result) : ending.how;
  if (how.has_value()) {
    if (writes() && (how == Attempted::kLost || how == Attempted::kApplied)) {
      if (!is_named) home_.stats()->CountLostWrite(LostWrite::kUnnamed);
      OvertakeEarlier();
    }
    Retry(*how, home_.NowMs());
    if (is_answered() && retry.may_have_run()) ++home_.stats()->forwarded_in_doubt;
    return;
  }
  if (!SaysUndone(result->error)) OvertakeEarlier();
  if (!writes() || !host_.has_caching_clients()) return Finish(std::move(*result));
  FinishAfterCaches(std::move(*result), PartitionsOf(host_.map(), host_.wide_scripts(), request));
}

void Operation::NoteInSeries(const PeerReply& result) {
  if (pipeline_->is_of_peer()) pipeline_->reply_bytes += result.ReplyBytes();
  const bool has_note = state_ == State::kRunning && !result.is_idle && result.error.empty();
  pipeline_->has_unlogged_reply |= !has_note;
  const bool is_full = pipeline_->reply_bytes > Pipeline::kMostReplyBytes;
  if (is_full || EndsSeries(retry.kind(), result)) pipeline_->is_broken = true;
}

void Operation::OvertakeEarlier() {
  if (pipeline_ == nullptr) return;
  for (auto it = place_; it != pipeline_->operations.begin();) {
    --it;
    if (std::exchange((*it)->is_overtaken_, true)) return;
  }
}

// ---- A distributed transaction

// It is one of the request's own partitions, so that the request depends on no further node.
// Requests with scattered keys differ in their partitions, but most of them have one at the same
// core.
uint32_t Operation::MeetingPartition() {
  const SlotMap& map = host_.map();
  return std::ranges::min(PartitionsOfSlots(map, Slots()), {}, [&map](uint32_t id) {
    return std::pair(map.Get(id).standing->leader(), map.Get(id).core);
  });
}

void Operation::Coordinate() {
  if (!MayShare()) return CoordinateAlone();
  if (YieldsToPipeline()) return;
  const Series series = SeriesToShare();
  const bool some_write = std::ranges::any_of(series, &Operation::writes);
  // The batches of several coordinators would take turns at the same slots.
  const bool may_delegate = request.IsMultiPartition() &&
                            std::ranges::all_of(series, &Operation::writes) && !is_attempt_ &&
                            !has_delegated_;
  if (may_delegate && home_.txn_queue().PrefersCommonCoordinator()) {
    if (DelegateToCommonCoordinator(series)) return;
    // Delegate has failed. It may have refused a member, or have added the texts of scripts, so
    // that the series has to be chosen anew.
    if (has_delegated_) return Coordinate();
  }
  std::vector<Coordinator::Member> members;
  members.reserve(series.size());
  size_t most = TxnQueue::kMostMembers;
  for (const std::shared_ptr<Operation>& one : series) {
    most = std::min<size_t>(most, one->most_members_);
    members.push_back(one->AsMember());
  }
  home_.txn_queue().Add(std::move(members), most, some_write);
}

void Operation::CoordinateAlone() {
  std::vector<Coordinator::Member> members;
  members.push_back(AsMember());
  const std::shared_ptr<Coordinator> coordinator = home_.NewCoordinator(std::move(members), {});
  coordinator_ = coordinator;
  coordinator->Start();
}

Operation::Series Operation::SeriesToShare() {
  const SlotMap& map = host_.map();
  const SlotSet& stalled = home_.txn_queue().stalled_slots();
  const auto is_stalled = [&stalled](uint16_t slot) { return stalled[slot]; };
  const bool needs_stalled = std::ranges::any_of(Slots(), is_stalled);
  const auto holds_up = [&](uint16_t slot) {
    const bool has_leader = map.OfSlot(slot).standing->leader() != raft::kNoNode;
    return !has_leader || (!needs_stalled && is_stalled(slot));
  };
  std::optional<uint32_t> home;  // one transaction has only one
  if (request.origin != 0) home = request.partition;
  return SeriesOf([&holds_up, &home](Operation& next) {
    // The read's reply could be lost on its way back, and be too long for the log.
    if (next.is_attempt_ && next.writes() && !next.Previous()->writes()) return false;
    if (next.request.origin != 0 && !home.has_value()) home = next.request.partition;
    if (next.needs_one_node_ || (next.request.origin != 0 && next.request.partition != home)) {
      return false;
    }
    if (std::ranges::any_of(next.Slots(), holds_up)) return false;
    return next.request.IsMultiPartition() || next.IsWorthSharing();
  });
}

bool Operation::DelegateToCommonCoordinator(const Series& series) {
  const uint32_t id = MeetingPartition();
  if (home_.Leads(id)) {
    if (host_.map().Get(id).core == reply.core) return false;  // this core is the common one
  } else if (host_.has_caching_clients()) {
    return false;  // another node wouldn't hold the reply back for them
  }
  return Delegate(id, series, /*runs_there=*/false);
}

Coordinator::Member Operation::AsMember() {
  CHECK(Previous() == nullptr || IsTakenAlong(State::kCoordinated));
  CHECK(borrowed_.empty() && !is_in_key_queues_);
  Enter(State::kCoordinated);
  BeginAttempt(home_.NowMs());
  const auto is_withdrawn = [this] {
    // A blocking request is ended by Coordinator::Unblock instead.
    const bool is_dropped = is_pipelined_ && !blocks() && cancel.has_value();
    return is_dropped || MayBeSuperseded();
  };
  // `request` keeps the operation alive for the callbacks.
  return {.request = {shared_from_this(), &request},
          .slots = slots_,
          .is_withdrawn = is_withdrawn,
          .why_revoked = [this] { return host_.WhyRevoked(request); },
          .done = [this](Coordinator::Result result) { OnCoordinated(std::move(result)); }};
}

void Operation::OnCoordinated(Coordinator::Result result) {
  using Ending = Coordinator::Ending;
  // Only a blocking request is answered during its attempt, when its client has gone.
  CHECK(state_ == State::kCoordinated || (is_answered() && blocks()));
  if (is_answered()) return;
  if (result.has_blocked) retry.NoteBlocked();
  switch (result.ending) {
    case Ending::kAnswered:
      if (result.reply.error == kClusterDown) {
        const Router::Grace grace = home_.router().GraceOf(*this, partition_ids_);
        if (grace == Router::Grace::kTimesOut) return Finish(TimedOut());
        if (grace == Router::Grace::kWaitsOn) return Retry(Attempted::kNotRun, home_.NowMs());
      }
      if (!host_.has_caching_clients()) return Finish(std::move(result.reply));
      return FinishAfterCaches(std::move(result.reply), std::move(result.changed));
    case Ending::kNeedsOneNode:
      NeedOneNode(std::move(result.needed));
      [[fallthrough]];
    case Ending::kAborted:
    case Ending::kStalled:
      // A request that has waited for keys in an earlier attempt goes on waiting.
      if (request.has_waited) retry.RenewDeadline();
      return Retry(Attempted::kNotRun, home_.NowMs());
    case Ending::kClosed:
      return Finish(PeerReply::GivenBack());
    case Ending::kTooManyMembers:
      // The limit falls each time, so the request needs neither a pause nor a deadline.
      CHECK(result.most_members > 0 && result.most_members < most_members_);
      most_members_ = static_cast<uint32_t>(result.most_members);
      Enter(State::kQueued);
      return Wake(home_);
    case Ending::kCommitLost:
      // The origin of a named attempt asks the log.
      if (request.origin != 0) {
        return Finish(PeerReply::Error(LostReply(/*is_write=*/true, /*proposed=*/true)));
      }
      if (writes()) OvertakeEarlier();
      return Retry(Attempted::kCommitLost, result.commit_ms);
  }
}

}  // namespace holdfast::engine
