// How a partition's committed entries come into force, where transactions over several partitions
// are possible (txn/settling.h).
//
//   OnCommit ──▶ Settle ──▶ Commit: gates open, memory and store get the entries
//                  ▲ └─ a part of a transaction, and another partition hasn't committed its own yet
//                  └── it has (PartitionHost::WaitsForOthers)
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

// What isn't settled may name a term of another partition, and the board forgets old ones. So no
// partition is noted further ahead of what is settled than by this many.
constexpr size_t kMostTermsAhead = txn::TermHistory::kMostTerms / 2;

}  // namespace

void Partition::BeginSettling() {
  terms_ahead_ = 0;
  committed_ = committed_last_ = settled_ = commit_index_;
  if (board_ == nullptr) return;
  settling_.emplace(board_, number_);
  noted_term_ = board_->TermsOf(number_).last_term();
}

// `last`: as for Commit.
void Partition::Advance(uint64_t commit_index, uint64_t last) {
  if (board_ == nullptr) return Commit(commit_index, last);
  if (last != 0) committed_last_ = last;
  if (commit_index > committed_) NoteCommitted(commit_index);
  Settle();
}

void Partition::NoteCommitted(uint64_t commit_index) {
  const uint64_t last_term = replica_->TermAt(commit_index);
  if (last_term != noted_term_) {
    // A leader begins its term with an entry, so no term is missed.
    for (uint64_t index = committed_ + 1; index <= commit_index; ++index) {
      const uint64_t term = replica_->TermAt(index);
      if (term == noted_term_) continue;
      if (terms_ahead_ == kMostTermsAhead) {
        commit_index = index - 1;
        break;
      }
      ++terms_ahead_;
      board_->AddTerm(number_, index, term);
      noted_term_ = term;
      terms_changed_ = true;
    }
  }
  board_->NoteCommit(number_, commit_index);
  committed_ = commit_index;
  host_->TellWaiting();
}

void Partition::Settle() {
  // What comes into force opens gates, which is for the core itself to do.
  if (host_->visited()) return host_->WaitsForOthers(this);
  bool waits = false;
  while (!waits && settled_ < committed_) {
    const raft::Entry& entry = replica_->EntryAt(settled_ + 1);
    if (entry.kind == raft::EntryKind::kData) {
      const Result<txn::Settling::Verdict> verdict =
          settling_->Judge(entry.index, entry.term, *entry.payload);
      if (!verdict.ok()) Fatal("a committed entry can't be read: " + verdict.status().message());
      waits = verdict.value().open;
      if (verdict.value().is_void) {
        terms_changed_ = true;
        if (ready_ && entry.term == leads_term_) {
          // Memory has the entry's effects. It is judged again when the partition has stepped down.
          GiveUpOffice();
          return;
        }
        void_entries_.emplace(entry.index, verdict.value().in_force);
      }
    }
    if (!waits) ++settled_;
    if (!IsSettled()) continue;
    terms_ahead_ = 0;
    if (committed_last_ > committed_) NoteCommitted(committed_last_);
  }
  if (waits) {
    ++load_.waits_for_others;
    host_->WaitsForOthers(this);
  }
  if (transferring_) host_->NeedsTurnEnd(this);
  const uint64_t last = std::min(committed_last_, settled_);
  Commit(settled_, last > handed_out_ ? last : 0);
  if (leads_term_ != 0 && !ready_ && memory_ == Memory::kWhole && MayLead()) {
    Lead(leads_term_);
    host_->StandingChanged(this);
  }
}

// The payload of a committed entry, as far as it is in force.
SharedBytes Partition::InForce(const raft::Entry& entry) {
  const auto it = void_entries_.find(entry.index);
  if (it == void_entries_.end()) return entry.payload;
  const size_t bytes = it->second;
  void_entries_.erase(it);
  if (bytes == 0) return nullptr;
  return std::make_shared<const std::string>(entry.payload->substr(0, bytes));
}

// A part of a transaction is void, and memory has seen what it did. So another node has to lead, or
// this one anew; what has gathered since is void as well, and nobody was told of it.
void Partition::GiveUpOffice() {
  if (gives_up_) return;
  gives_up_ = true;
  LogNotice(
      "{}: a transaction is void since another partition has lost its leader; leadership ends",
      Name());
  ++load_.transactions_void;
  host_->StandingChanged(this);
  host_->NeedsTurnEnd(this);
}

void Partition::HandOver() {
  if (transferring_) {
    // What is void will never be in force. And who doesn't serve yet has nobody to answer.
    if (gives_up_ || !ready_ || settled_ == replica_->last_index()) replica_->EndTransferWait();
    return;
  }
  const raft::Group& group = replica_->group();
  raft::NodeId next = raft::kNoNode;
  uint64_t most = 0;
  for (const raft::NodeId voter : group.membership().voters) {
    const std::optional<raft::PeerStatus> status = group.StatusOf(voter);
    if (!status.has_value() || !status->active || status->match < most) continue;
    next = voter;
    most = status->match;
  }
  if (next != raft::kNoNode) (void)replica_->Transfer(next);
}

// Also opens the gates of reads. `last`: of the entries that raft hands out; 0: none.
void Partition::Commit(uint64_t commit_index, uint64_t last) {
  commit_index_ = commit_index;
  if (last != 0) {
    handed_out_ = last;
    if (memory_ == Memory::kWhole) TakeCommitted();
  }
  // The group may have appended an entry of its own; see BeforeOwnEntry.
  if (ready_ && batch_.empty()) open_index_ = replica_->last_index() + 1;
  // Before the requests that caused the events are answered.
  PublishKeyEvents();
  OpenGates();
  if (!follower_reads_.empty()) ServeFollowerReads();
  if (!copy_waits_.empty()) ServeCopyWaits(0);
}

void Partition::OpenGates() {
  open_gates_.clear();
  gates_.TakeOpen(told_index_, confirmed_round_, &open_gates_);
  for (GateQueue::Item& item : open_gates_) {
    if (item.waiter != nullptr) {
      item.waiter->OnGateOpen();
    } else {
      host_->WakeClient(item.client);
    }
  }
  open_gates_.clear();
}

// Applies what raft has handed out, where memory doesn't contain it already, and hands it to the
// store.
void Partition::TakeCommitted() {
  if (applied_index_ == handed_out_) return;
  data::PersistJob job;
  for (uint64_t index = applied_index_ + 1; index <= handed_out_; ++index) {
    const raft::Entry& entry = replica_->EntryAt(index);
    if (entry.kind == raft::EntryKind::kConfiguration) job.membership = entry.payload;
    if (entry.kind != raft::EntryKind::kData) continue;
    const SharedBytes payload = void_entries_.empty() ? entry.payload : InForce(entry);
    if (payload == nullptr) continue;
    if (index > memory_index_) {
      const Status status = keyspace_->ApplyPayload(
          *payload, [this](const data::Author& author) { NoteAuthor(author); }, &payload);
      if (!status.ok()) Fatal("a committed entry can't be applied: " + status.message());
    }
    for (CommitObserver* observer : observers_) observer->OnCommitted(*payload);
    if (evictable_) host_->NoteCommitted(number_, {ready_period(), index, 0}, payload);
    job.bytes += payload->size();
    job.payloads.push_back(payload);
    job.positions.push_back({entry.index, entry.term});
  }
  applied_index_ = handed_out_;
  memory_index_ = std::max(memory_index_, applied_index_);
  while (!proposed_.empty() && proposed_.front().first <= applied_index_) proposed_.pop_front();
  job.applied_index = applied_index_;
  job.applied_term = replica_->TermAt(applied_index_);
  if (terms_changed_ && host_->WhyNoNewRecords().empty()) {
    terms_changed_ = false;
    job.terms = std::make_shared<const std::string>(board_->TermsOf(number_).Encode());
  }
  host_->Persist(this, std::move(job));
  if (copies_.wants_any()) RequestValues(copies_.TakeWanted(applied_index_));
  FlushForCopies();
}

// ---- Transactions that begin here

data::Place Partition::NextPlace() const { return {number_, replica_->term(), open_index_, true}; }

const data::Needs* Partition::OpenNeeds() const {
  return open_needs_index_ > commit_index_ ? open_needs_.get() : nullptr;
}

void Partition::NameNeeds(const OpenBatch::Place& begin, std::shared_ptr<const data::Needs> needs) {
  CHECK(ready_ && board_ != nullptr);
  if (batch_.empty()) host_->NeedsTurnEnd(this);
  // They contain what was open here before.
  open_needs_ = needs;
  open_needs_index_ = open_index_;
  batch_.NameNeeds(begin, std::move(needs));
}

}  // namespace holdfast::engine
