// The way of an operation that runs atomically on several partitions:
//
//     this node leads them all     a local transaction (operation_local_txn.cc)
//     another node does            it is forwarded, in a series or through the lane of its first
//                                  partition
//     several nodes do             a distributed transaction (operation_series.cc)
//     leaders are missing or move  it waits, and looks again
//
// The attempts of a series take this way even if they have only one partition.
#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "engine/route/destination.h"
#include "engine/route/forwarding.h"
#include "engine/route/operation.h"
#include "partition/partition.h"
#include "request/errors.h"

namespace holdfast::engine {

void Operation::AttemptMultiPartition() {
  // Arguments are borrowed only during Start, when the dispatcher has just let the request through.
  const bool is_fresh = !borrowed_.empty();
  if (!is_fresh) {
    if (const std::string why = host_.WhyRevoked(request); !why.empty()) return Refuse(why);
    if (retry.may_have_run() && !retry.MayBegin(home_.NowMs())) return Refuse(kTryAgain);
    if (MayBeSuperseded() || (pipeline_ != nullptr && pipeline_->is_broken)) return GiveBack();
  }
  const SlotMap& map = host_.map();
  if (request.origin != 0 && !IsAtItsHome()) return GiveBack();
  if (!std::ranges::all_of(partition_ids_, [&map](uint32_t id) { return map.Serves(id); })) {
    // One of its partitions has been split or merged.
    if (is_attempt_ && blocks()) return GiveBack();
    ForgetPartitions();
    needs_one_node_ = false;  // it finds out anew, and for which partitions
  }
  if (partitions_.empty()) FindPartitions();
  if (!request.IsMultiPartition() && !RunsAt(host_.node_id())) return GiveBack();
  // Gathered partitions stay at their node only while requests ask for that.
  if (Family() == PartitionStanding::kGathered && !IsLoneSearch() && NeedsOneNode()) {
    host_.ColocateLeaders(partition_ids_, /*required=*/true);
  }
  if (!home_.LeadsAll(partition_ids_) || !MayRunLocal()) return GoElsewhere();
  // Requests that the router still has for these partitions came earlier, and have to run first.
  const Router& router = home_.router();
  const auto is_busy = [&router](uint32_t id) { return router.busy(id); };
  if (!router.idle() && std::ranges::any_of(partition_ids_, is_busy)) return WaitForLeaders();
  RunLocalTxns();
}

// The sender of an attempt may give it up once the link breaks or another node leads. Then later
// writes of its client may run. The sender may also repeat it elsewhere, and from the time at which
// that receipt may have ended, nothing would keep this one from running as well.
bool Operation::MayBeSuperseded() {
  // A blocking attempt is protected by its mark, and a late read does no harm.
  if (!is_attempt_ || blocks()) return false;
  if (!writes() && !request.once.has_value()) return false;
  if (cancel.has_value() || IsLate(request)) return true;
  const bool serves = host_.map().Serves(request.partition);
  // It may have been on its way for any time, as when this node was frozen.
  if (serves && request.IsOutdatedIn(home_.TermOf(request.partition))) return true;
  if (!request.once.has_value()) return false;
  has_lost_lead_ |= !serves || !home_.Leads(request.partition);
  return has_lost_lead_ && home_.NowMs() - retry.began_ms() >= request.once->keep_ms;
}

void Operation::Widen() {
  // A script may use all partitions then.
  ForgetPartitions();
  request.Widen();
  FindPartitions();
}

void Operation::FindPartitions() {
  CHECK(partitions_.empty() && !is_in_key_queues_);
  CHECK(request.IsMultiPartition() || is_attempt_);
  if (partition_ids_.empty()) {
    KeepArgs();
    // An attempt on one partition goes by its declared keys, also if it runs a script.
    const bool goes_by_slots = !request.IsMultiPartition() && !Slots().empty();
    partition_ids_ = goes_by_slots ? PartitionsOfSlots(host_.map(), Slots())
                                   : PartitionsOf(host_.map(), host_.wide_scripts(), request);
  }
  // The home of a named attempt gets its note, even if it has none of its keys.
  if (request.origin != 0) AddPartitions({request.partition}, &partition_ids_);
  // Those that are sealed have decided all their requests.
  std::erase_if(after_, [this](uint32_t id) { return !host_.map().Serves(id); });
  if (!after_.empty()) AddPartitions(after_, &partition_ids_);
  // A partition of this core is added so that the commands can run here. A blocking request gets
  // none, since it would depend on that partition during its whole wait. Nor does a request that
  // gathers its partitions at one node, which would copy it.
  if (request.IsMultiPartition() && !blocks()) {
    const bool gathers = Family() != 0 && NeedsOneNode();
    if (!gathers) AddOwnPartition();
  }
  CHECK(std::ranges::adjacent_find(partition_ids_, std::greater_equal()) == partition_ids_.end());
  Unpin();
  cores_.clear();
  partitions_.reserve(partition_ids_.size());
  cores_.reserve(partition_ids_.size());
  const SlotMap& map = host_.map();
  for (const uint32_t id : partition_ids_) {
    const uint32_t core = map.Get(id).core;
    partitions_.push_back(host_.ForwardingOf(core).host().FindPartition(id));
    const auto behind = std::ranges::lower_bound(cores_, core);
    if (behind == cores_.end() || *behind != core) cores_.insert(behind, core);
  }
}

void Operation::ForgetPartitions() {
  LeaveKeyQueues();
  partition_ids_.clear();
  partitions_.clear();
}

// Where partitions have to be copied for it, a script gets only those that it has used so far. If
// it goes beyond them it is undone (LongRuns::ReachAll). Its own writes would then have broken its
// watches.
void Operation::NeedOneNode(std::vector<uint32_t> needed) {
  needs_one_node_ = true;
  retry.RenewDeadline();
  if (!request.IsMultiPartition() && !is_attempt_) return;  // its lane takes it to one node
  const auto serves = [this](uint32_t id) { return host_.map().Serves(id); };
  if (!std::ranges::all_of(partition_ids_, serves) || Family() == 0) return;
  const bool may_undo = request.watched.empty();
  const auto may_use_others = [&](const PeerCommand& one) {
    const Args args = one.args.args();
    return RunsScript(*one.command) ? !may_undo || host_.wide_scripts().Has(args[1])
                                    : UsesOtherKeys(*one.command, args);
  };
  const bool is_narrow =
      std::ranges::all_of(needed, serves) && std::ranges::none_of(request.commands, may_use_others);
  ForgetPartitions();
  if (is_narrow) partition_ids_ = std::move(needed);
  FindPartitions();
}

// The partition that runs the commands needn't have a key of them. It must have the leader and the
// voters of the others, or it would make the request a distributed transaction.
void Operation::AddOwnPartition() {
  const SlotMap& map = host_.map();
  const auto is_own = [&](uint32_t id) { return map.Get(id).core == reply.core; };
  if (std::ranges::any_of(partition_ids_, is_own)) return;
  const PartitionStanding& first = *map.Get(partition_ids_.front()).standing;
  for (const SlotMap::Row& row : map.partitions()) {
    // The request would wait for one with a suspended run, or be refused.
    if (row.core != reply.core || host_.FindPartition(row.id)->runs().suspended()) continue;
    if (row.standing->leader() == first.leader() && row.standing->family() == first.family()) {
      return AddPartitions({row.id}, &partition_ids_);
    }
  }
}

uint64_t Operation::Family() const {
  return host_.map().Get(partition_ids_.front()).standing->family();
}

bool Operation::NeedsOneNode() const {
  if (needs_one_node_) return true;
  if (request.IsCommand() && request.commands[0].command->runs_in_each) {
    return request.once.has_value();
  }
  return !std::ranges::all_of(
      request.commands, [](const PeerCommand& one) { return MayRunDistributed(*one.command); });
}

// Where the partitions' voters differ, a request runs as a local transaction only if it has to,
// since one partition without a majority would stop the others' logs. On gathered partitions it
// tries a distributed one, to find out whether they have to stay gathered. But the node to which a
// blocking request is sent can't find that out.
bool Operation::MayRunLocal() const {
  const uint64_t family = Family();
  if (family == 0 || partition_ids_.size() == 1) return true;
  if (!blocks() && NeedsOneNode()) return true;
  const auto is_alike = [&](uint32_t id) {
    return host_.map().Get(id).standing->family() == family;
  };
  if (!std::ranges::all_of(partition_ids_, is_alike)) return false;
  return family != PartitionStanding::kGathered || blocks();
}

bool Operation::AllHaveLeaders() const { return HaveLeaders(host_.map(), partition_ids_); }

// A distributed transaction would keep its other keys latched while it waits for a leader. Of a
// script, only the declared keys count.
bool Operation::NamesKeyWithoutLeader() const {
  if (AllHaveLeaders()) return false;
  const SlotMap& map = host_.map();
  std::vector<int> positions;
  return std::ranges::any_of(request.commands, [&](const PeerCommand& one) {
    if (one.command->route == Route::kSession) return false;
    Destination where =
        FindDestination(map, host_.wide_scripts(), *one.command, one.args.args(), &positions);
    where.any_key &= !RunsScript(*one.command);
    return !HaveLeaders(map, where.Partitions(map));
  });
}

bool Operation::WaitsForGated() {
  const bool has_adopted = !is_attempt_ && is_ordered_ && host_.AdoptGatedOf(reply.client);
  return has_adopted && (pipeline_ == nullptr || Previous() != nullptr);
}

void Operation::GoElsewhere() {
  KeepArgs();
  Unpin();
  if (!after_.empty() && host_.in_cluster()) {
    after_.clear();
    ForgetPartitions();
    FindPartitions();
    if (!WaitsForGated()) Wake(home_);
    return;
  }
  const auto leader_of = [this](uint32_t id) { return host_.map().Get(id).standing->leader(); };
  const raft::NodeId leader = leader_of(partition_ids_.front());
  const bool is_colocated =
      std::ranges::all_of(partition_ids_, [&](uint32_t id) { return leader_of(id) == leader; }) &&
      MayRunLocal();
  // Without replies: its requests go one by one.
  if (!is_colocated && request.is_bundle) return is_attempt_ ? GiveBack() : Finish(PeerReply());
  if (!is_colocated && IsLoneSearch()) {
    if (is_attempt_) return GiveBack();
    if (!AllHaveLeaders()) return WaitForLeaders();
    PeerReply refusal = PeerReply::Error(kNotColocated);
    refusal.leaders_are_apart = true;
    return Finish(std::move(refusal));
  }
  const Colocation coming =
      is_colocated ? Colocation::kSoon : host_.ColocateLeaders(partition_ids_, NeedsOneNode());
  if (coming == Colocation::kTooLarge) return Refuse(kTooMuchToBorrow);
  const bool is_distributed = coming == Colocation::kNo && !NamesKeyWithoutLeader();
  const bool is_forwarded = is_colocated && leader != raft::kNoNode && leader != host_.node_id();
  const bool has_way = host_.in_cluster() && (is_forwarded || is_distributed);
  if (!has_way) return WaitForLeaders();
  // Only the client's node forwards a request. It also coordinates a blocking one, since it may
  // have to end it.
  if (is_attempt_ && (is_forwarded || blocks())) return GiveBack();
  if (pipeline_ != nullptr && pipeline_->has_unlogged_reply && writes()) return GiveBack();
  LeaveKeyQueues();
  // Its steps outlast a change of leaders, so it also waits for earlier requests that ran at once.
  if (is_distributed && WaitsForGated()) return;
  if (is_distributed) return Coordinate();
  request.partition = partition_ids_.front();
  if (!blocks() && DelegateToLeader()) return;
  Submit();
}

bool Operation::IsAtItsHome() const {
  const uint32_t id = request.partition;
  return host_.map().Serves(id) && home_.TermOf(id) == request.term && home_.Leads(id);
}

bool Operation::IsRefusedAtHome() const {
  if (request.origin == 0) return false;
  const auto home = std::ranges::find(partitions_, request.partition, &Partition::id);
  CHECK(home != partitions_.end());
  Notes& notes = (*home)->notes();
  return !notes.MayRun(request.attempt()) || notes.AwaitsEarlierReplies(request);
}

void Operation::WaitForLeaders() {
  Enter(State::kWaiting);
  if (has_timer_) return;
  // A request that waits for keys has no deadline, as long as its partitions have leaders.
  if (is_in_key_queues_ && AllHaveLeaders()) retry.RenewDeadline();
  bool has_time = retry.MayWaitForLeaders(home_.NowMs(), home_.RetryTimeoutMs());
  if (!has_time && !is_attempt_ && !is_in_key_queues_) {
    const Router::Grace grace = home_.router().GraceOf(*this, partition_ids_);
    if (grace == Router::Grace::kTimesOut) return Finish(TimedOut());
    if (grace == Router::Grace::kWaitsOn) {
      retry.RenewDeadline();
      has_time = retry.MayWaitForLeaders(home_.NowMs(), Router::kAbandonMs);
    }
  }
  const bool holds_up_shutdown = home_.core().draining() && !is_in_key_queues_;
  if (has_time && !holds_up_shutdown) return LookAgainSoon();
  if (is_attempt_) return GiveBack();
  if (!AllHaveLeaders()) return Refuse(kClusterDown);
  if (home_.core().draining()) return Refuse(kTryAgain);
  const bool gathers = Family() == PartitionStanding::kGathered && !home_.LeadsAll(partition_ids_);
  Refuse(gathers ? kGathering : kPartitionsBusy);
}

void Operation::GiveBack() {
  CHECK(is_attempt_);
  if (!IsBetweenAttempts()) return;
  if (NoticeEndOfWait()) return;
  PeerReply back = PeerReply::GivenBack();
  back.executed = !is_in_key_queues_;
  LeaveKeyQueues();
  Finish(std::move(back));
}

}  // namespace holdfast::engine
