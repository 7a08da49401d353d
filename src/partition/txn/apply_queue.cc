#include "partition/txn/apply_queue.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

// An unresolved entry may name a term of another partition, and the board forgets old terms. So the
// board gets at most this many terms beyond a partition's resolved entries.
constexpr size_t kMostTermsAhead = txn::TermHistory::kMostTerms / 2;

}  // namespace

void ApplyQueue::BeginResolving() {
  aborted_entries_.clear();
  terms_ahead_ = 0;
  committed_ = committed_last_ = resolved_ = partition_->commit_index();
  if (board_ == nullptr) return;
  resolver_.emplace(board_, partition_->id());
  noted_term_ = board_->TermsOf(partition_->id()).last_term();
  // The store may have no record of that term. The next start would know of no entry before its
  // own.
  terms_changed_ = true;
}

void ApplyQueue::TakeCommit(uint64_t commit_index, uint64_t last) {
  if (!held_commits_.has_value()) return Advance(commit_index, last);
  held_commits_->commit_index = commit_index;
  if (last != 0) held_commits_->last = last;
  partition_->PlaceEmptyBatch();
}

void ApplyQueue::Advance(uint64_t commit_index, uint64_t last) {
  if (board_ == nullptr) return partition_->Commit(commit_index, last);
  if (last != 0) committed_last_ = last;
  if (commit_index > committed_) NoteCommitted(commit_index);
  Resolve();
}

void ApplyQueue::NoteCommitted(uint64_t commit_index) {
  const uint64_t last_term = partition_->replica()->TermAt(commit_index);
  if (last_term != noted_term_) {
    // A leader begins its term with an entry, so no term is missed.
    for (uint64_t index = committed_ + 1; index <= commit_index; ++index) {
      const uint64_t term = partition_->replica()->TermAt(index);
      if (term == noted_term_) continue;
      if (terms_ahead_ == kMostTermsAhead) {
        commit_index = index - 1;
        break;
      }
      ++terms_ahead_;
      board_->AddTerm(partition_->id(), index, term);
      noted_term_ = term;
      terms_changed_ = true;
    }
  }
  board_->NoteCommit(partition_->id(), commit_index);
  committed_ = commit_index;
  host_->TellWaiting();
}

void ApplyQueue::Resolve() {
  // A final entry opens gates and wakes clients.
  if (!host_->may_commit()) return host_->WaitsForOthers(partition_);
  const Leadership& leadership = partition_->leadership();
  bool waits = false;
  // No lock is held: other cores write to the board meanwhile. What it has said stays true, so only
  // a verdict "open" can be out of date, and WaitsForOthers has the entry judged once more after
  // the others know that this partition waits.
  while (!waits && resolved_ < committed_) {
    const raft::Entry& entry = partition_->replica()->EntryAt(resolved_ + 1);
    if (entry.kind == raft::EntryKind::kData) {
      const Result<txn::Resolver::Verdict> verdict =
          resolver_->Judge(entry.index, entry.term, *entry.payload);
      if (!verdict.ok()) Fatal("a committed entry can't be read: " + verdict.status().message());
      waits = verdict.value().open;
      if (verdict.value().is_aborted) {
        terms_changed_ = true;
        if (leadership.leads() && entry.term == leadership.term()) {
          // Memory has the entry's effects. It is judged again when the partition has stepped down.
          partition_->GiveUpLeadership();
          return;
        }
        aborted_entries_.emplace(entry.index, verdict.value().final_bytes);
      }
    }
    if (!waits) ++resolved_;
    if (!IsResolved()) continue;
    terms_ahead_ = 0;
    if (committed_last_ > committed_) NoteCommitted(committed_last_);
  }
  if (waits) {
    ++partition_->load_.waits_for_others;
    host_->WaitsForOthers(partition_);
  }
  const uint64_t last = std::min(committed_last_, resolved_);
  // The waiters of gates run in there: LeadIfReady has to look at the state anew.
  partition_->Commit(resolved_, last > partition_->handed_out_ ? last : 0);
  if (partition_->LeadIfReady()) host_->StandingChanged(partition_);
}

SharedBytes ApplyQueue::FinalPayload(const raft::Entry& entry) {
  if (aborted_entries_.empty()) return entry.payload;
  const auto it = aborted_entries_.find(entry.index);
  if (it == aborted_entries_.end()) return entry.payload;
  const size_t bytes = it->second;
  aborted_entries_.erase(it);
  if (bytes == 0) return nullptr;
  return std::make_shared<const std::string>(entry.payload->substr(0, bytes));
}

SharedBytes ApplyQueue::TakeChangedTerms() {
  if (!terms_changed_) return nullptr;
  terms_changed_ = false;
  return std::make_shared<const std::string>(board_->TermsOf(partition_->id()).Encode());
}

// ---- Transactions that begin here

void ApplyQueue::NoteProposed(uint64_t index, std::shared_ptr<const data::Needs> needs) {
  resolver_->Know(index, partition_->replica()->term(), std::move(needs));
}

data::Place ApplyQueue::NextPlace() const {
  return {partition_->id(), partition_->replica()->term(), partition_->open_index_, true};
}

const data::Needs* ApplyQueue::OpenNeeds() const {
  return open_needs_index_ > partition_->commit_index() ? open_needs_.get() : nullptr;
}

void ApplyQueue::NameNeeds(const OpenBatch::Extent& begin,
                           std::shared_ptr<const data::Needs> needs) {
  CHECK(partition_->leadership().leads() && board_ != nullptr);
  if (partition_->batch_.empty()) host_->NeedsTurnEnd(partition_);
  // They contain what was open here before.
  open_needs_ = needs;
  open_needs_index_ = partition_->open_index_;
  partition_->batch_.NameNeeds(begin, std::move(needs));
}

}  // namespace holdfast::engine
