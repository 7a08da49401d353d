#include "partition/reply/notes.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/protocol.h"
#include "partition/partition.h"
#include "partition/reply/gate_waiters.h"
#include "partition/txn/local_txn.h"
#include "partition/txn/workspace.h"
#include "request/peer_request.h"

namespace holdfast::engine {
namespace {

using data::NoteKind;

size_t BytesOfReplies(std::span<const std::string> replies) {
  size_t bytes = 0;
  for (const std::string& reply : replies) bytes += reply.size();
  return bytes;
}

}  // namespace

// ---- The end of a request

void Partition::NoteReplies(const NamedAttempt& attempt, std::span<const std::string> replies,
                            Outcome* outcome) {
  if (workspace_ != nullptr) return workspace_->NoteEndOfAttempt(*outcome);
  // Without replies, a watch or a guard has stopped it.
  if (outcome->blocked || outcome->deferred || replies.empty()) return;
  LocalTxn* const txn = outcome->local_txn;
  const bool changes = outcome->wrote || (txn != nullptr && txn->changes());
  // Its messages wait for the note, or a repetition would publish them again.
  const bool publishes = !outcome->committed.empty();
  Partition* const home = txn == nullptr ? this : txn->WithId(attempt.home);
  // The write that takes the reply along covers all that it has read, and so confirms that.
  if (!changes && !publishes) return home->notes_.KeepIdleReplies(attempt, replies, *outcome);
  if (txn != nullptr) txn->Use(home);
  const bool has_entry =
      txn == nullptr ? outcome->index >= open_index_ : txn->logs() || txn->used_count() > 1;
  const bool is_only_in_memory = !home->unlogged_.empty() && !has_entry && !publishes;
  if (is_only_in_memory && home->notes_.RememberWriteInMemory(attempt)) return;
  home->notes_.AddReplies(attempt, replies, *outcome);
  if (txn != nullptr) return txn->Change();
  outcome->wrote = true;
  outcome->index = open_index_;
}

void Notes::AddReplies(const NamedAttempt& attempt, std::span<const std::string> replies,
                       const Outcome& outcome) {
  CheckIsOpen(attempt);
  AddEarlierReplies(attempt);
  idle_.NoteWrite(attempt, outcome.saw_memory);
  // Nothing of a database in memory may reach the disk.
  const bool has_replies = !outcome.saw_memory && BytesOfReplies(replies) <= kMostReplyBytes;
  Add(has_replies ? Encode(NoteKind::kReplies, attempt, replies)
                  : Encode(NoteKind::kApplied, attempt));
}

void Notes::AddEarlierReplies(const NamedAttempt& write) {
  if (write.unanswered == 0) return;
  idle_.TakeBefore(write, NumbersOf(write.origin).recalled,
                   [this](std::string_view note) { Add(note); });
}

void Notes::KeepIdleReplies(const NamedAttempt& attempt, std::span<const std::string> replies,
                            const Outcome& outcome) {
  if (outcome.saw_memory) return idle_.NoteReadInMemory(attempt);
  if (outcome.too_long || BytesOfReplies(replies) > IdleReplies::kMostTakenBytes) return;
  idle_.Keep(attempt, Encode(NoteKind::kReplies, attempt, replies));
}

void Notes::AddMember(const TxnNote& member) {
  if (member.has_effects) {
    Outcome outcome;
    outcome.saw_memory = member.replies.empty();
    return AddReplies(member.attempt, member.replies, outcome);
  }
  CheckIsOpen(member.attempt);
  if (member.replies.empty() || BytesOfReplies(member.replies) > kMostReplyBytes) return;
  Add(Encode(NoteKind::kReplies, member.attempt, member.replies));
  idle_.NoteWrite(member.attempt, /*saw_memory=*/false);
}

bool Notes::RememberWriteInMemory(const NamedAttempt& attempt) {
  CheckIsOpen(attempt);
  Numbers* const numbers = FindOrAdd(attempt.origin);
  if (numbers == nullptr) return false;
  numbers->unlogged_write = std::max(numbers->unlogged_write, attempt.number);
  has_unlogged_writes_ = true;
  AddEarlierReplies(attempt);
  idle_.NoteWrite(attempt, /*saw_memory=*/true);
  return true;
}

void Notes::AddWritesInMemory() {
  if (!std::exchange(has_unlogged_writes_, false)) return;
  for (auto& [origin, numbers] : origins_) {
    const uint64_t number = std::exchange(numbers.unlogged_write, 0);
    if (number == 0) continue;
    // Any of those attempts may have come from a node that asks.
    Add(Encode(NoteKind::kInMemory, {.origin = origin, .number = number, .asks = true}));
  }
}

std::string_view Notes::Encode(NoteKind kind, const NamedAttempt& attempt,
                               std::span<const std::string> replies) {
  encoded_.clear();
  data::AppendNote(&encoded_, {attempt.origin, attempt.number, kind, attempt.asks}, replies);
  return encoded_;
}

void Notes::Add(std::string_view note) {
  if (batch_->empty()) host_->NeedsTurnEnd(partition_);
  batch_->AddNote(note);
  // A leader doesn't read its own entries when they become final.
  Keep(data::NoteIn(note), partition_->memory_end());
}

void Notes::Keep(const data::Note& note, uint64_t index) {
  if (note.kind == NoteKind::kRecalled) return;
  (note.is_asked_for ? asked_for_ : others_).Add(note, index);
}

void Notes::ForgetAfter(uint64_t index) {
  asked_for_.ForgetAfter(index);
  others_.ForgetAfter(index);
}

// ---- Which attempts may run

bool Notes::IsOfThisTerm(const NamedAttempt& attempt) const {
  const Leadership& leadership = partition_->leadership();
  return attempt.home == partition_->id() && leadership.leads() &&
         attempt.term == leadership.term() && !partition_->is_sealed();
}

Notes::Numbers Notes::NumbersOf(uint64_t origin) const {
  const auto known = origins_.find(origin);
  return known == origins_.end() ? Numbers() : known->second;
}

Notes::Numbers* Notes::FindOrAdd(uint64_t origin) {
  if (origins_.size() >= kMostOrigins && !origins_.contains(origin)) return nullptr;
  return &origins_[origin];
}

bool Notes::MayRun(const NamedAttempt& attempt) const {
  return IsOfThisTerm(attempt) && attempt.number > NumbersOf(attempt.origin).recalled;
}

bool Notes::Refuses(const NamedAttempt& attempt) const {
  // The commit decides for the members of a distributed transaction.
  return attempt.is_set() && partition_->workspace() == nullptr && !MayRun(attempt);
}

bool Notes::AwaitsEarlierReplies(const PeerRequest& request) {
  if (request.unanswered == 0) return false;
  const auto may_write = [](const PeerCommand& one) { return one.command->may_write(); };
  if (std::ranges::none_of(request.commands, may_write)) return false;
  const bool is_for_memory = request.IsFor(partition_->databases_in_memory());
  if (idle_.HasAllBefore(request.attempt(), NumbersOf(request.origin).recalled, is_for_memory)) {
    return false;
  }
  // A node of 0.5.0 wouldn't say when it has them.
  return host_->AllRead(kProtocolWithOneOrder);
}

// A recall that isn't logged yet waits for the attempt, which was suspended when it came.
void Notes::CheckIsOpen(const NamedAttempt& attempt) const {
  CHECK_MSG(IsOfThisTerm(attempt), "an attempt has run outside the term that it names");
  CHECK_MSG(attempt.number > NumbersOf(attempt.origin).logged_recall,
            "an attempt has run behind its recall");
}

std::optional<NotesAnswer> Notes::TakeRecall(const Recall& recall) {
  NotesAnswer answer{recall.origin, recall.home, partition_->commit_index()};
  if (recall.origin == 0) return std::nullopt;
  if (recall.last == 0) return answer;
  const NamedAttempt last{recall.origin, recall.last, recall.term, recall.home};
  // The origin repeats a recall until it has heard that it is final.
  if (MayRun(last)) BeginRecall(last);
  answer.is_recalled = IsOfThisTerm(last) && NumbersOf(last.origin).final_recall >= last.number;
  const bool is_closed =
      answer.is_recalled || final_term_ > recall.term || partition_->is_sealed_for_good();
  if (recall.asks_from == 0 || !is_closed) return std::nullopt;
  answer.first = recall.asks_from;
  answer.last = recall.last;
  data::AppendPayloadHeader(&answer.notes);
  asked_for_.Tell(&answer);
  others_.Tell(&answer);
  return answer;
}

void Notes::BeginRecall(const NamedAttempt& last) {
  Numbers* const numbers = FindOrAdd(last.origin);
  if (numbers == nullptr) return;
  numbers->recalled = last.number;
  unlogged_recalls_.insert(last.origin);
  partition_->waits().GiveBack([&last](const BlockedRequest& request) {
    const NamedAttempt& attempt = request.caller.attempt;
    return attempt.origin == last.origin && attempt.number <= last.number;
  });
  AddRecalls();
}

void Notes::AddRecalls() {
  // A suspended request may be a recalled one, and may have the batch for itself. During a backup's
  // cut no client may hear of a commit, which an origin would read in its own log.
  if (unlogged_recalls_.empty() || !partition_->ready() || partition_->runs().suspended() ||
      partition_->apply_queue().holds_commits()) {
    return;
  }
  AddWritesInMemory();
  std::vector<absl::AnyInvocable<void()>> when_final;
  for (const uint64_t origin : std::exchange(unlogged_recalls_, {})) {
    Numbers& numbers = origins_.at(origin);
    numbers.logged_recall = numbers.recalled;
    const NamedAttempt last{origin, numbers.recalled, partition_->leadership().term(),
                            partition_->id()};
    Add(Encode(NoteKind::kRecalled, last));
    when_final.emplace_back([this, last] {
      if (!IsOfThisTerm(last)) return;
      origins_.at(last.origin).final_recall = last.number;
      // A round tells the origin at once what is committed, where a heartbeat would take its time.
      partition_->reads().UseRound();
    });
  }
  Gate gate;
  gate.index = partition_->memory_end();
  partition_->WaitAt(gate, std::make_unique<CommittedTasks>(std::move(when_final)));
}

void Notes::Forget() {
  origins_.clear();
  unlogged_recalls_.clear();
  has_unlogged_writes_ = false;
  idle_.Clear();
}

void Notes::Tick(int64_t now_ms) {
  AddRecalls();
  asked_for_.Tick(now_ms);
  others_.Tick(now_ms);
  // A suspended write has yet to take its earlier replies along.
  if (now_ms - aged_ms_ < kIdleRepliesMs || partition_->runs().suspended()) return;
  aged_ms_ = now_ms;
  idle_.Age();
  std::string().swap(encoded_);
}

// ---- At each copy

void Notes::BeforeEntries(uint64_t applied_index) {
  if (others_.has_begun()) return;
  const raft::LogPosition after{applied_index, partition_->replica()->TermAt(applied_index)};
  asked_for_.Begin(after);
  others_.Begin(after);
}

void Notes::Hear(const data::Note& note, uint64_t index, const SharedBytes& payload) {
  Keep(note, index);
  if (ProcessOfOrigin(note.origin) != host_->process_name()) return;
  news_.notes.push_back(note);
  if (news_.payloads.empty() || news_.payloads.back() != payload) news_.payloads.push_back(payload);
}

void Notes::TellOrigins(uint64_t term) {
  if (std::exchange(final_term_, term) != term) news_.final_term = term;
  const raft::Group& group = partition_->replica()->group();
  uint64_t open_term = term;
  // An attempt that names this node's own term went to a node that can't have run it.
  if (group.role() == raft::Role::kLeader && group.term() == term) ++open_term;
  if (partition_->is_sealed_for_good()) open_term = UINT64_MAX;
  if (open_term > told_open_term_) news_.open_term = told_open_term_ = open_term;
  if (news_.notes.empty() && !news_.concerns_all_cores()) return;
  news_.partition = partition_->id();
  host_->TellOrigins(std::exchange(news_, {}));
}

void Notes::TellOfGap() {
  asked_for_.Clear();
  others_.Clear();
  LogNews news;
  news.partition = partition_->id();
  news.has_gap = true;
  host_->TellOrigins(std::move(news));
}

}  // namespace holdfast::engine
