// Runs requests on several partitions at once; see partition/txn/local_txn.h. One that takes long
// is suspended now and then, as on one partition (partition/fiber/long_runs_local_txn.cc).
#include <algorithm>
#include <memory>
#include <utility>

#include "base/check.h"
#include "base/hash.h"
#include "base/numbers.h"
#include "partition/fiber/long_runs.h"
#include "partition/partition.h"
#include "partition/txn/local_txn.h"
#include "request/merge_replies.h"
#include "request/once.h"
#include "request/scan_pages.h"

namespace holdfast::engine {

bool LocalTxn::AllUnmodified(const std::vector<WatchedKey>& watched) {
  return std::all_of(watched.begin(), watched.end(), [this](const WatchedKey& watch) {
    Partition* const owner = Of(KeySlot(watch.key));
    Use(owner);
    Outcome seen;
    const bool unmodified = owner->Unmodified(watch, &seen);
    NoteSeen(owner, seen.index);
    return unmodified;
  });
}

void LocalTxn::MakeGates(Outcome* outcome, const Caller& caller, LocalTxnResult* result) {
  // What is announced waits at the partition that ran the commands.
  if (!outcome->committed.empty()) Use(home_);
  PassOnEvents();
  result->is_write = changes_;
  const bool needs_entries = NeedsEntries();
  if (needs_entries) NameNeeds();
  for (const Member& member : members_) {
    if (!member.used) continue;
    Partition* const partition = member.partition;
    Outcome own;
    own.wrote = needs_entries;
    own.needs_round = outcome->needs_round;
    own.index = own.wrote ? partition->open_index_ : member.seen;
    if (own.index > partition->commit_index_) partition->replica_->Link(own.index);
    if (partition == home_) own.committed = std::move(outcome->committed);
    const ExecResult finished = partition->Finish(own, caller.unconfirmed && !changes_);
    if (finished.announces) result->announced = finished;
    if (!partition->IsOpen(finished.gate)) result->waits.push_back({partition, finished.gate});
  }
}

void LocalTxn::Run(const Request& request, const Caller& caller, std::string* reply,
                   Outcome* outcome) {
  if (request.command->route == Route::kEveryPartition) {
    std::vector<std::string> replies(partitions_.size());
    for (size_t i = 0; i < partitions_.size(); ++i) {
      Use(partitions_[i]);
      partitions_[i]->Run(request, caller, {}, &replies[i], outcome);
      if (outcome->postponed) return;  // it begins anew, with all of them
    }
    // Only in a transaction: the deletions stand and fall with what was flushed.
    if (changes_) {
      for (Partition* const partition : partitions_) {
        partition->sessions().EndOrphans(partitions_, caller.now_ms);
      }
    }
    const auto turn = static_cast<uint64_t>(caller.now_ms);
    reply->append(MergeReplies(*request.command, caller.reply_protocol(), turn, replies));
    return;
  }
  if (request.command->route == Route::kByCursor) {
    reply->append(Scan(request, caller, outcome));
    return;
  }
  if (uint64_t slot;
      request.command->route == Route::kSlot && ParseUint64(request.args[2], &slot)) {
    // What is no slot is for the handler to refuse, wherever it runs.
    Partition* const owner = Of(static_cast<uint16_t>(slot % kSlots));
    Use(owner);
    owner->Run(request, caller, {}, reply, outcome);
    return;
  }
  // The first one knows the Redis that is followed.
  const bool is_first = request.command->route == Route::kPartition;
  (is_first ? partitions_.front() : home_)->Run(request, caller, {}, reply, outcome);
}

std::string LocalTxn::Scan(const Request& request, const Caller& caller, Outcome* outcome) {
  ScanPages pages(request.args);
  std::vector<std::string_view> args(request.args.begin(), request.args.end());
  std::string cursor_text;
  uint64_t cursor = 0;
  // What is no cursor is for the handler to refuse, wherever it runs.
  const size_t at = CursorAt(*request.command);
  (void)ParseUint64(args[at], &cursor);
  Partition* owner = nullptr;
  while (true) {
    const uint16_t slot = data::Table::CursorSlot(data::TableCursor(cursor));
    Partition* const next = slot < kSlots ? Of(slot) : home_;
    if (next == owner) return pages.TakeReply();
    owner = next;
    Use(owner);
    std::string page;
    owner->Run({request.command, args, request.db}, caller, {}, &page, outcome);
    if (outcome->postponed) return {};  // it begins anew
    if (!pages.Add(std::move(page))) return pages.TakeReply();
    cursor = pages.cursor();
    cursor_text = std::to_string(cursor);
    args[at] = cursor_text;
  }
}

std::string_view LocalTxn::WhyRefused(uint32_t flags) const {
  for (Partition* const partition : partitions_) {
    const std::string_view refusal = partition->WhyRefused(flags);
    if (!refusal.empty()) return refusal;
  }
  return {};
}

bool LocalTxn::AnswerByReceipt(const std::vector<Request>& requests, const Caller& caller,
                               std::span<std::string> replies, LocalTxnResult* result) {
  Partition* const keeper = Of(SlotOf(*caller.once));
  ExecResult known;
  if (!keeper->receipts().AnswerOnce(requests, caller, replies, &known)) return false;
  result->executed = known.executed;
  result->refusal = known.refusal;
  result->guard_error = std::move(known.guard_error);
  result->is_write = true;
  if (!keeper->IsOpen(known.gate)) result->waits.push_back({keeper, known.gate});
  return true;
}

LocalTxnResult LocalTxn::Execute(std::unique_ptr<LocalTxn> owned,
                                 const std::vector<Request>& requests, const Caller& caller,
                                 const std::vector<WatchedKey>& watched,
                                 std::vector<std::string>* replies) {
  LocalTxn& local_txn = *owned;
  const std::vector<Partition*>& all = local_txn.partitions_;
  Partition* const home = local_txn.home_;
  LocalTxnResult result;
  uint32_t flags = 0;
  for (const Request& request : requests) flags |= request.command->flags & ~uint32_t{kAllowBusy};
  if (caller.waits_already()) flags &= ~uint32_t{kDenyOom};
  const auto is_refused = [&result](std::string_view why) {
    result.refusal = why;
    result.executed = why.empty();
    return !result.executed;
  };
  for (Partition* const partition : all) partition->runs_.line().EndTurn();
  // What was done before gets its answer, also when there is no room to do it now.
  if (is_refused(local_txn.WhyRefused(caller.once != nullptr ? 0 : flags))) return result;
  replies->resize(requests.size());
  if (caller.once != nullptr) {
    if (local_txn.AnswerByReceipt(requests, caller, *replies, &result)) return result;
    if (is_refused(local_txn.WhyRefused(flags))) return result;
  }
  const auto is_latched = [&](Partition* p) { return p->IsLatched(requests, local_txn.HasAll()); };
  if (std::ranges::any_of(all, is_latched) && is_refused(kLatchedTooLong)) return result;
  // Not before: a script that keeps a partition busy has a revision there, which has to stay.
  Histories::BeginTogether(all);
  Outcome outcome;
  outcome.local_txn = &local_txn;
  Caller inside = caller;
  inside.now_ms = home->host_->NowMs();
  result.executed = local_txn.AllUnmodified(watched);
  if (!result.executed) {
    ++home->load_.transactions_aborted;
  } else if ((flags & kGuard) != 0 && caller.in_transaction) {
    result.guard_error = home->AskGuards(requests, inside, &outcome);
    result.executed = result.guard_error.empty();
    inside.guards_asked = true;
  }
  if (!result.executed) {
    local_txn.MakeGates(&outcome, caller, &result);
    return result;
  }
  ++home->load_.transactions_spread;
  const auto is_long = [&all](const Request& one) {
    return std::ranges::any_of(all, [&one](Partition* p) { return p->runs_.IsFor(*one.command); });
  };
  // What runs beside a long command is never suspended itself.
  const bool may_postpone = std::ranges::none_of(all, [](auto* p) { return p->runs_.suspended(); });
  // Values were loaded before, but a SWAPDB in the transaction may put other keys under the names.
  const auto has_cold = [](Partition* p) { return p->keyspace_->has_cold(); };
  const bool may_miss = may_postpone && requests.size() > 1 && std::ranges::any_of(all, has_cold);
  size_t next = 0;
  if (!may_miss && std::none_of(requests.begin(), requests.end(), is_long)) {
    outcome.may_postpone = may_postpone;
    while (next < requests.size() && !outcome.postponed && outcome.failure.empty()) {
      local_txn.Run(requests[next], inside, &(*replies)[next], &outcome);
      if (!outcome.postponed) ++next;
    }
  }
  if (next < requests.size() || !outcome.failure.empty()) {
    outcome.runs_again = outcome.postponed;
    outcome.may_postpone = outcome.postponed = false;
    LongRuns::Task task{.requests = requests,
                        .caller = inside,
                        .begin = local_txn.BeginIn(home),
                        .first = outcome.failure.empty() ? next : requests.size(),
                        .outcome = std::move(outcome),
                        .replies = std::move(*replies)};
    return home->runs_.StartLocalTxn(std::move(owned), std::move(task), replies);
  }
  result.blocked = local_txn.TakeBlocked();
  if (!result.blocked.has_value()) {
    local_txn.End(caller, *replies, &outcome, &result);
  } else if (local_txn.changes_) {
    local_txn.MakeGates(&outcome, caller, &result);
  }
  return result;
}

void LocalTxn::End(const Caller& caller, std::span<std::string> replies, Outcome* outcome,
                   LocalTxnResult* result) {
  if (caller.once != nullptr) {
    Of(SlotOf(*caller.once))->receipts().KeepReplies(caller, replies, outcome);
  }
  MakeGates(outcome, caller, result);
}

}  // namespace holdfast::engine
