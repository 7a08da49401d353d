// What a participant does by itself, so that no distributed transaction depends on its coordinator.
#include <algorithm>
#include <map>
#include <utility>

#include "base/log.h"
#include "partition/partition.h"
#include "partition/txn/participant.h"
#include "partition/txn/txn_waiter.h"

namespace holdfast::engine {
namespace {

// An intent lasts a millisecond or so. After this time its status is checked, and again at this
// interval.
constexpr int64_t kCheckMs = 100;
// The time between two batches of commits that the primary resolves, and the size of a batch.
constexpr int64_t kTellMs = 500;
constexpr size_t kMostTold = 4000;

}  // namespace

struct Participant::Telling {
  std::vector<TxnId> ids;
  uint64_t index = 0;  // their commit records are final with this entry
  bool is_sent = false;
  size_t missing = 0;                 // answers
  std::map<uint32_t, uint64_t> told;  // partitions that have them all, up to which entry
};

void Participant::Tick() {
  const int64_t now_ms = host_->clock().MonotonicMs();
  CheckStatuses(now_ms);
  ResolveCommits(now_ms);
  // The rest may run requests, and one of them may be suspended.
  const auto may_go_on = [this] { return !partition_->runs().suspended(); };
  Latches& latches = partition_->latches();
  // While the partition is kept free for its latches, they hold up nobody else.
  const Turns& turns = partition_->runs().turns();
  const bool keeps_latches =
      turns.kept_until_ns() != 0 && turns.IsKeptFor({.place = {}, .address = {}, .is_step = true});
  for (const TxnId& id : latches.GivenUntil(now_ms - kLatchMs)) {
    if (!may_go_on()) return;
    if (keeps_latches) break;
    // It may have been prepared, or given anew.
    const Latches::Latch* const latch = latches.Find(id);
    if (latch == nullptr || latch->since_ms > now_ms - kLatchMs) continue;
    latches.Remove(id);
    latches.Wake(id);
  }
  const int64_t patience_ms = std::max(kLatchMs, host_->config().cluster_retry_timeout_ms);
  const auto is_overdue = [&](const auto& one) {
    return one.second.since_ms + patience_ms <= now_ms && !latches.IsStuck(one.first);
  };
  if (const auto it = std::ranges::find_if(open_, is_overdue); it != open_.end() && may_go_on()) {
    const TxnId id = it->first;
    LogWarning(
        "{}: refuses requests for the keys of a far transaction: partition {} doesn't say what "
        "became of it",
        partition_->Name(), partition_->keyspace().txn_records().intents().at(id).primary);
    ++partition_->load_.far_stuck;
    latches.NoteStuck(id);
    latches.Wake(id);
  }
  if (may_go_on()) MindWaiters(now_ms);
}

void Participant::CheckStatuses(int64_t now_ms) {
  for (const auto& [id, intent] : partition_->keyspace().txn_records().intents()) {
    Open& open = open_.try_emplace(id, Open{now_ms, now_ms + kCheckMs}).first->second;
    if (open.check_ms == 0 || open.check_ms > now_ms) continue;
    open.check_ms = 0;
    auto take = [this, id, primary = intent.primary](const PeerReply& reply) {
      const auto it = open_.find(id);
      if (it == open_.end()) return;
      it->second.check_ms = host_->clock().MonotonicMs() + kCheckMs;
      const std::optional<TxnAnswer> answer = TxnAnswerIn(reply);
      if (!answer.has_value() || answer->verdict == TxnAnswer::Verdict::kTaken) return;
      TxnResolve resolve{{id}, {}};
      if (answer->verdict == TxnAnswer::Verdict::kYes) resolve.committed = {primary, answer->index};
      // As any other step: it may have to wait for values, or for a script.
      host_->SendTxnMessage(partition_->id(), {id, std::move(resolve)}, [](const PeerReply&) {});
    };
    host_->SendTxnMessage(intent.primary, {id, TxnCheck()}, std::move(take));
  }
}

// As a rule the coordinators have resolved all intents. This makes sure of it, for many at once.
void Participant::ResolveCommits(int64_t now_ms) {
  const auto& records = partition_->keyspace().txn_records().commit_records();
  if (telling_ == nullptr) {
    if (records.empty() || (now_ms < tell_ms_ && !partition_->latches().IsCalm())) return;
    telling_ = std::make_shared<Telling>();
    telling_->index = partition_->newest_index();
    for (auto it = records.begin(); it != records.end() && telling_->ids.size() < kMostTold; ++it) {
      telling_->ids.push_back(it->first);
    }
    tell_ms_ = records.size() > kMostTold ? 0 : now_ms + kTellMs;
  }
  if (telling_->is_sent) return telling_->missing == 0 ? ForgetTold() : void();
  if (partition_->commit_index() < telling_->index) return;
  std::map<uint32_t, TxnResolve> resolves;
  for (const TxnId& id : telling_->ids) {
    for (const uint32_t other : records.at(id).partitions) resolves[other].ids.push_back(id);
  }
  telling_->is_sent = true;
  telling_->missing = resolves.size();
  for (auto& [other, resolve] : resolves) {
    resolve.committed = {partition_->id(), telling_->index};
    host_->SendTxnMessage(other, {{partition_->id(), 0}, std::move(resolve)},
                          [telling = telling_, other](const PeerReply& reply) {
                            --telling->missing;
                            const std::optional<TxnAnswer> answer = TxnAnswerIn(reply);
                            if (answer.has_value()) telling->told[other] = answer->index;
                          });
  }
}

// No participant will check these: one that did would be told that they aborted.
void Participant::ForgetTold() {
  const std::shared_ptr<Telling> telling = std::exchange(telling_, nullptr);
  const auto is_told = [&telling](uint32_t other) { return telling->told.contains(other); };
  for (const TxnId& id : telling->ids) {
    if (std::ranges::all_of(partition_->keyspace().txn_records().commit_records().at(id).partitions,
                            is_told)) {
      partition_->PutOwn(data::CommitRecordName(partition_->slots().first, id), {}, host_->NowMs());
    } else {
      tell_ms_ = host_->clock().MonotonicMs() + kTellMs;
    }
  }
  for (const auto& [other, index] : telling->told) AddDependency({other, index});
}

// A waiter is answered now and then, so that one whose node has gone is noticed.
void Participant::MindWaiters(int64_t now_ms) {
  if (now_ms < mind_ms_) return;
  mind_ms_ = now_ms + kCheckMs;
  std::vector<uint64_t> gone;
  for (const auto& [request, waiter] : waiters_) {
    if (waiter->reply == nullptr) {
      if (waiter->since_ms + kLatchMs <= now_ms) gone.push_back(request);
    } else if (waiter->since_ms + kLongestWaitMs <= now_ms) {
      waiter->Answer();
    }
  }
  for (const uint64_t request : gone) EndWaiter(request);
}

}  // namespace holdfast::engine
