// Attempts that an operation makes together with those behind it in its pipeline: as a series at
// another core (delegations.h), or as members of one distributed transaction (txn_queue.h). Each
// gets a result of its own. If they have to try again, the first one chooses the way anew.
#include <algorithm>
#include <memory>
#include <utility>

#include "base/protocol.h"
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
  return !command.NeedsValues(one.args.args()) || command.elements != ElementUse::kAny ||
         ((command.acl & kAclString) != 0 && command.has(kFast)) || command.name == "set";
}

}  // namespace

// ---- Which operations go together

const std::vector<uint16_t>& Operation::Slots() {
  if (slots_.empty()) slots_ = SlotsNamedBy(request);
  return slots_;
}

bool Operation::MayShare() {
  // Without a receipt, only the router's checks make a repetition safe.
  const bool is_repeatable = retry.kind().repeat_for_ms > 0 && !retry.kind().has_receipt;
  // The watches of a transaction on one partition are counted for the link of its lane.
  const bool needs_lane =
      !request.IsMultiPartition() && (is_repeatable || !request.watched.empty() ||
                                      (!is_attempt && !host_.map().Serves(request.partition)));
  return !blocks() && !needs_lane && most_members_ > 1 && prepare == nullptr &&
         home_.core().AllRead(kProtocolWithSharedTxns) && MayShareTxn(request) &&
         request.MemoryBytes() <= TxnQueue::kMostBytes && !Slots().empty() &&
         Slots().size() <= TxnQueue::kMostKeys;
}

bool Operation::MayGoAlong() {
  return is_pipelined && state_ == State::kQueued && !cancel.has_value() && !IsPaused() &&
         !IsOvertaken() && (!retry.may_have_run() || retry.MayBegin(home_.NowMs())) && MayShare() &&
         host_.WhyRevoked(request).empty() && !MayBeSuperseded();
}

Operation::Series Operation::SeriesOf(absl::FunctionRef<bool(Operation&)> fits) {
  Series series{shared_from_this()};
  size_t keys = Slots().size();
  size_t size = request.MemoryBytes();
  size_t most = std::min(most_members_, TxnQueue::kMostMembers);
  for (Operation* next = Next(); next != nullptr && next->MayGoAlong(); next = next->Next()) {
    keys += next->Slots().size();
    size += next->request.MemoryBytes();
    most = std::min(most, next->most_members_);
    if (series.size() >= most || keys > TxnQueue::kMostKeys || size > TxnQueue::kMostBytes ||
        !fits(*next)) {
      break;
    }
    series.push_back(next->shared_from_this());
  }
  // Plain commands at the end cost less in their lanes.
  while (series.size() > 1 && !series.back()->StopsOthers()) series.pop_back();
  return series;
}

bool Operation::RunsAt(raft::NodeId node) {
  const SlotMap& map = host_.map();
  const auto is_there = [&](uint32_t id) {
    return map.Serves(id) && map.Get(id).standing->leader() == node;
  };
  if (!request.IsMultiPartition() && !is_attempt) return is_there(request.partition);
  if (!std::ranges::all_of(Slots(), [&](uint16_t slot) { return is_there(map.OfSlot(slot).id); }) ||
      !std::ranges::all_of(partitions, is_there)) {
    return false;
  }
  if (members_.empty()) FindPartitions();
  return std::ranges::all_of(partitions, is_there) && MayRunLocal() &&
         (request.IsMultiPartition() || partitions.size() == 1);
}

bool Operation::LetsClientGoOn() {
  // What runs here has to wait only briefly, and the next requests are cheaper if they run at once.
  return is_pipelined && state_ != State::kRunning && !(StopsOthers() && RunsAt(host_.node_id()));
}

bool Operation::YieldsToPipeline() {
  if (!is_pipelined || is_attempt || Next() != nullptr || std::exchange(has_yielded_, true)) {
    return false;
  }
  Wake(home_);
  return true;
}

// ---- A series at another core

bool Operation::DelegateToLeader() {
  const raft::NodeId leader = home_.LeaderOf(request.partition);
  if (leader == raft::kNoNode || !is_pipelined || has_delegated_ || !MayShare()) return false;
  if (YieldsToPipeline()) return true;
  if (Next() == nullptr || !retry.MayBegin(home_.NowMs())) return false;
  const Series series = SeriesOf([leader](Operation& next) { return next.RunsAt(leader); });
  return series.size() > 1 && Delegate(request.partition, series);
}

bool Operation::Delegate(uint32_t partition, const Series& series) {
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
    one->retry.Begin(now_ms, &one->request);
    members.push_back({&one->request, [one](std::optional<PeerReply> result) {
                         one->OnDelegated(std::move(result));
                       }});
  }
  const size_t count = members.size();
  has_delegated_ = true;
  if (!home_.delegations().Send(partition, reply.client, std::move(members))) return false;
  for (size_t i = 0; i < count; ++i) series[i]->state_ = State::kDelegated;
  return true;
}

void Operation::OnDelegated(std::optional<PeerReply> result) {
  const std::optional<Attempted> how =
      result.has_value() ? AttemptedInSeries(*result) : Attempted::kLost;
  if (how.has_value()) {
    if (how == Attempted::kLost && writes()) NoteRunInSeries();
    Retry(*how, home_.NowMs());
    if (is_answered() && retry.may_have_run()) ++home_.stats()->forwarded_in_doubt;
    return;
  }
  if (!SaysUndone(result->error)) NoteRunInSeries();
  if (!writes() || !host_.has_caching_clients()) return Finish(std::move(*result));
  FinishAfterCaches(std::move(*result), PartitionsOf(host_.map(), host_.wide_scripts(), request));
}

void Operation::NoteInSeries(const PeerReply& result) {
  if (pipeline_->is_of_peer()) pipeline_->reply_bytes += result.ReplyBytes();
  pipeline_->is_broken |=
      EndsSeries(retry.kind(), result) || pipeline_->reply_bytes > Pipeline::kMostReplyBytes;
}

void Operation::NoteRunInSeries() {
  if (pipeline_ != nullptr) pipeline_->last_in_series.Note(number_, writes());
}

// As Router::IsOvertaken.
bool Operation::IsOvertaken() const {
  if (pipeline_ == nullptr || retry.may_have_run()) return false;
  const LastRun& last = pipeline_->last_in_series;
  return (writes() ? last.write : last.any) > number_;
}

// ---- A distributed transaction

// One of the request's own, so that it depends on no further node. Requests with scattered keys
// differ in their partitions, but most of them have one at the same core.
uint32_t Operation::MeetingPartition() {
  const SlotMap& map = host_.map();
  return std::ranges::min(PartitionsOfSlots(map, Slots()), {}, [&map](uint32_t id) {
    return std::pair(map.Get(id).standing->leader(), map.Get(id).core);
  });
}

void Operation::Coordinate() {
  if (!MayShare()) {
    std::vector<Coordinator::Member> members;
    members.push_back(AsMember());
    const std::shared_ptr<Coordinator> coordinator = home_.NewCoordinator(std::move(members), {});
    coordinator_ = coordinator;
    return coordinator->Start();
  }
  if (YieldsToPipeline()) return;
  TxnQueue& queue = home_.txn_queue();
  const SlotMap& map = host_.map();
  const auto is_stalled = [&queue](uint16_t slot) { return queue.stalled_slots()[slot]; };
  const bool needs_stalled = std::ranges::any_of(Slots(), is_stalled);
  const Series series = SeriesOf([&](Operation& next) {
    const auto holds_up = [&](uint16_t slot) {
      return map.OfSlot(slot).standing->leader() == raft::kNoNode ||
             (!needs_stalled && is_stalled(slot));
    };
    return !next.needs_one_node_ && std::ranges::none_of(next.Slots(), holds_up) &&
           (next.request.IsMultiPartition() || std::ranges::all_of(next.request.commands, IsLight));
  });
  const bool some_write = std::ranges::any_of(series, &Operation::writes);
  // Batches of several coordinators would take turns. But another node wouldn't hold the reply back
  // for this one's caching clients.
  if (some_write && !is_attempt && !has_delegated_ && queue.PrefersCommonCoordinator()) {
    const uint32_t id = MeetingPartition();
    const bool is_elsewhere =
        home_.Leads(id) ? map.Get(id).core != reply.core : !host_.has_caching_clients();
    if (is_elsewhere && Delegate(id, series)) return;
  }
  std::vector<Coordinator::Member> members;
  members.reserve(series.size());
  size_t most = TxnQueue::kMostMembers;
  for (const std::shared_ptr<Operation>& one : series) {
    if (one->is_answered()) break;  // by Delegate
    most = std::min(most, one->most_members_);
    members.push_back(one->AsMember());
  }
  queue.Add(std::move(members), most, some_write);
}

Coordinator::Member Operation::AsMember() {
  state_ = State::kCoordinated;
  retry.Begin(home_.NowMs(), &request);
  return {.request = {shared_from_this(), &request},
          .slots = slots_,
          .why_refused =
              [this] {
                const bool is_dropped = is_pipelined && !blocks() && cancel.has_value();
                return is_dropped || MayBeSuperseded() ? std::string(kNotColocated)
                                                       : host_.WhyRevoked(request);
              },
          .done = [this](Coordinator::Result result) { OnCoordinated(std::move(result)); }};
}

void Operation::OnCoordinated(Coordinator::Result result) {
  if (result.needs_one_node) NeedOneNode(std::move(result.needed));
  if (result.has_blocked) retry.NoteBlocked();
  if (result.lost_commit_ms != 0) {
    if (writes()) NoteRunInSeries();
    return Retry(Attempted::kCommitLost, result.lost_commit_ms);
  }
  if (result.most_members != 0) {
    most_members_ = std::min(most_members_, result.most_members);
    state_ = State::kQueued;
    return Wake(home_);
  }
  if (result.reply.IsNotColocated()) {
    // One that has waited for keys in an earlier attempt goes on waiting.
    if (request.has_waited) retry.RenewDeadline();
    return Retry(Attempted::kNotRun, home_.NowMs());
  }
  if (!host_.has_caching_clients()) return Finish(std::move(result.reply));
  FinishAfterCaches(std::move(result.reply), std::move(result.changed));
}

}  // namespace holdfast::engine
