// What a leader does by itself for far transactions, so that none depends on the node that runs it.
#include <algorithm>
#include <map>
#include <utility>

#include "base/log.h"
#include "partition/partition.h"
#include "partition/txn/participant.h"
#include "partition/txn/txn_waiter.h"

namespace holdfast::engine {
namespace {

// A transaction is prepared for a millisecond or so. After this time its outcome is asked for, and
// again.
constexpr int64_t kAskMs = 100;
// Between two times that decisions are told, and how many at once.
constexpr int64_t kTellMs = 500;
constexpr size_t kMostTold = 4000;

}  // namespace

struct FarSteps::Telling {
  std::vector<FarId> ids;
  uint64_t index = 0;  // they are in force with this entry
  bool is_sent = false;
  size_t missing = 0;                 // answers
  std::map<uint32_t, uint64_t> told;  // partitions that have them all, up to which entry
};

void FarSteps::Tick() {
  const int64_t now_ms = host_->clock().MonotonicMs();
  AskForOutcomes(now_ms);
  TellOutcomes(now_ms);
  // The rest may run requests, and one of them may be suspended.
  const auto may_go_on = [this] { return !partition_->runs().suspended(); };
  Holds& holds = partition_->holds();
  for (const FarId& id : holds.GivenUntil(now_ms - kHoldMs)) {
    if (!may_go_on()) return;
    // It may have been prepared, or given anew.
    const Holds::Hold* const hold = holds.Find(id);
    if (hold == nullptr || hold->since_ms > now_ms - kHoldMs) continue;
    holds.Remove(id);
    holds.Wake(id);
  }
  const int64_t patience_ms = std::max(kHoldMs, host_->config().cluster_retry_timeout_ms);
  const auto is_overdue = [&](const auto& one) {
    return one.second.since_ms + patience_ms <= now_ms && !holds.IsStuck(one.first);
  };
  if (const auto it = std::ranges::find_if(open_, is_overdue); it != open_.end() && may_go_on()) {
    const FarId id = it->first;
    LogWarning(
        "{}: refuses requests for the keys of a far transaction: partition {} doesn't say what "
        "became of it",
        partition_->Name(), partition_->keyspace().far().prepared().at(id).decider);
    ++partition_->load_.far_stuck;
    holds.NoteStuck(id);
    holds.Wake(id);
  }
  if (may_go_on()) MindWaiters(now_ms);
}

void FarSteps::AskForOutcomes(int64_t now_ms) {
  for (const auto& [id, prepared] : partition_->keyspace().far().prepared()) {
    Open& open = open_.try_emplace(id, Open{now_ms, now_ms + kAskMs}).first->second;
    if (open.ask_ms == 0 || open.ask_ms > now_ms) continue;
    open.ask_ms = 0;
    auto take = [this, id = id, decider = prepared.decider](const PeerReply& reply) {
      const auto it = open_.find(id);
      if (it == open_.end()) return;
      it->second.ask_ms = host_->clock().MonotonicMs() + kAskMs;
      const std::optional<FarAnswer> answer = FarAnswerIn(reply);
      if (!answer.has_value() || answer->verdict == FarAnswer::Verdict::kTaken) return;
      FarOutcome outcome{{id}, {}};
      if (answer->verdict == FarAnswer::Verdict::kYes) outcome.decided = {decider, answer->index};
      // As any other step: it may have to wait for values, or for a script.
      host_->SendFar(partition_->id(), {id, std::move(outcome)}, [](const PeerReply&) {});
    };
    host_->SendFar(prepared.decider, {id, FarAsk()}, std::move(take));
  }
}

// As a rule the node that ran them has told everybody. This makes sure of it, for many at once.
void FarSteps::TellOutcomes(int64_t now_ms) {
  const auto& decided = partition_->keyspace().far().decided();
  if (telling_ == nullptr) {
    if (decided.empty() || (now_ms < tell_ms_ && !partition_->holds().IsCalm())) return;
    telling_ = std::make_shared<Telling>();
    telling_->index = partition_->newest_index();
    for (auto it = decided.begin(); it != decided.end() && telling_->ids.size() < kMostTold; ++it) {
      telling_->ids.push_back(it->first);
    }
    tell_ms_ = decided.size() > kMostTold ? 0 : now_ms + kTellMs;
  }
  if (telling_->is_sent) return telling_->missing == 0 ? ForgetTold() : void();
  if (partition_->commit_index() < telling_->index) return;
  std::map<uint32_t, FarOutcome> outcomes;
  for (const FarId& id : telling_->ids) {
    for (const uint32_t other : decided.at(id).partitions) outcomes[other].ids.push_back(id);
  }
  telling_->is_sent = true;
  telling_->missing = outcomes.size();
  for (auto& [other, outcome] : outcomes) {
    outcome.decided = {partition_->id(), telling_->index};
    host_->SendFar(other, {{partition_->id(), 0}, std::move(outcome)},
                   [telling = telling_, other = other](const PeerReply& reply) {
                     --telling->missing;
                     const std::optional<FarAnswer> answer = FarAnswerIn(reply);
                     if (answer.has_value()) telling->told[other] = answer->index;
                   });
  }
}

// Nobody will ask for these: a partition that did would be told no.
void FarSteps::ForgetTold() {
  const std::shared_ptr<Telling> telling = std::exchange(telling_, nullptr);
  const auto is_told = [&telling](uint32_t other) { return telling->told.contains(other); };
  for (const FarId& id : telling->ids) {
    if (std::ranges::all_of(partition_->keyspace().far().decided().at(id).partitions, is_told)) {
      partition_->PutOwn(data::DecidedName(partition_->slots().first, id), {}, host_->NowMs());
    } else {
      tell_ms_ = host_->clock().MonotonicMs() + kTellMs;
    }
  }
  for (const auto& [other, index] : telling->told) StandOn({other, index});
}

// A waiter is answered now and then, so that one whose node has gone is noticed.
void FarSteps::MindWaiters(int64_t now_ms) {
  if (now_ms < mind_ms_) return;
  mind_ms_ = now_ms + kAskMs;
  std::vector<uint64_t> gone;
  for (const auto& [request, waiter] : waiters_) {
    if (waiter->reply == nullptr) {
      if (waiter->since_ms + kHoldMs <= now_ms) gone.push_back(request);
    } else if (waiter->since_ms + kLongestWaitMs <= now_ms) {
      waiter->Answer();
    }
  }
  for (const uint64_t request : gone) EndWaiter(request);
}

}  // namespace holdfast::engine
