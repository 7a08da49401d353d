// Runs requests on several partitions at once; see partition/txn/local_txn.h. One that takes long
// is suspended now and then, as on one partition (partition/fiber/long_runs_local_txn.cc).
#include <utility>

#include "base/hash.h"
#include "base/numbers.h"
#include "partition/partition.h"
#include "partition/txn/local_txn.h"
#include "request/merge_replies.h"
#include "request/scan_pages.h"

namespace holdfast::engine {

bool LocalTxn::Unmodified(const WatchedKey& watch) {
  Partition* const owner = Of(KeySlot(watch.key));
  Use(owner);
  Outcome seen;
  const bool unmodified = owner->Unmodified(watch, &seen);
  NoteSeen(owner, seen.index);
  return unmodified;
}

ExecResult LocalTxn::Finish(Outcome* outcome, bool unconfirmed) {
  // What is announced waits at the partition that ran the commands.
  if (!outcome->committed.empty()) Use(home_);
  PassOnEvents();
  ExecResult result;
  result.is_write = changes_;
  result.reads = std::move(outcome->reads);
  result.others.reserve(members_.size() - 1);
  const bool needs_entries = NeedsEntries();
  if (needs_entries) NameNeeds();
  // A read that has left some partitions for good can't run again, nor one that has published.
  const bool may_run_again = changes_ || (!unconfirmed && outcome->committed.empty());
  for (const Member& member : members_) {
    if (!member.used) continue;
    Partition* const partition = member.partition;
    Outcome own;
    own.client = may_run_again ? outcome->client : 0;
    own.saw_memory = outcome->saw_memory;
    own.deferred = outcome->deferred;
    own.wrote = needs_entries;
    own.needs_round = outcome->needs_round;
    own.index = own.wrote ? partition->open_index_ : member.seen;
    if (own.index > partition->commit_index_) partition->replica_->Link(own.index);
    if (partition == home_) own.committed = std::move(outcome->committed);
    const ExecResult finished = partition->Finish(own, unconfirmed && !changes_);
    if (partition == home_) {
      result.partition = home_;
      result.gate = finished.gate;
      result.announces = finished.announces;
    } else if (!partition->IsOpen(finished.gate)) {
      result.others.push_back({partition, finished.gate});
    }
  }
  return result;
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

}  // namespace holdfast::engine
