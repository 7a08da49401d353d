#include "txn/commit_board.h"

#include <algorithm>
#include <utility>

namespace holdfast::txn {

Status CommitBoard::Restore(uint32_t partition, std::string_view terms, uint64_t committed,
                            uint64_t term) {
  TermHistory history;
  if (!terms.empty()) RETURN_IF_ERROR(TermHistory::Decode(terms, &history));
  Line& line = lines_.at(partition);
  const std::lock_guard lock(line.mutex);
  line.terms = std::move(history);
  if (committed > 0) line.terms.Add(committed, term);
  line.committed = committed;
  return Status::Ok();
}

void CommitBoard::CutAfter(uint32_t partition, uint64_t index) {
  Line& line = lines_.at(partition);
  const std::lock_guard lock(line.mutex);
  line.terms.CutAfter(index);
}

void CommitBoard::AddTerm(uint32_t partition, uint64_t index, uint64_t term) {
  Line& line = lines_.at(partition);
  const std::lock_guard lock(line.mutex);
  line.terms.Add(index, term);
  line.committed = std::max(line.committed, index);
}

void CommitBoard::NoteCommit(uint32_t partition, uint64_t committed) {
  Line& line = lines_.at(partition);
  const std::lock_guard lock(line.mutex);
  line.committed = std::max(line.committed, committed);
}

void CommitBoard::MarkAborted(uint32_t partition, uint64_t index, uint64_t term) {
  Line& line = lines_.at(partition);
  const std::lock_guard lock(line.mutex);
  line.terms.MarkAborted(index, term);
}

CommitStatus CommitBoard::StatusOf(const data::Place& place) const {
  const auto it = lines_.find(place.partition);
  if (it == lines_.end()) return unknown_;
  const Line& line = it->second;
  const std::lock_guard lock(line.mutex);
  CommitStatus commit_status = line.terms.StatusOf(place.term, place.index, line.committed);
  if (commit_status == CommitStatus::kOpen) {
    commit_status = line.heard.terms.StatusOf(place.term, place.index, line.heard.committed);
  }
  line.is_wanted |= commit_status == CommitStatus::kOpen;
  line.is_forgotten |= commit_status == CommitStatus::kOpen && place.index <= line.committed;
  // After KnowAll there is no node to ask. An open part would hide a later, lost part of its entry.
  return commit_status == CommitStatus::kOpen ? unknown_ : commit_status;
}

CommitStatus CommitBoard::StatusOf(const std::vector<data::Place>& places) const {
  CommitStatus all = CommitStatus::kKept;
  for (const data::Place& place : places) {
    const CommitStatus commit_status = StatusOf(place);
    if (commit_status == CommitStatus::kLost) return commit_status;
    if (commit_status == CommitStatus::kOpen) all = commit_status;
  }
  return all;
}

TermHistory CommitBoard::TermsOf(uint32_t partition) const {
  const Line& line = lines_.at(partition);
  const std::lock_guard lock(line.mutex);
  return line.terms;
}

CommitBoard::Told CommitBoard::Tell(uint32_t partition) const {
  const Line& line = lines_.at(partition);
  const std::lock_guard lock(line.mutex);
  return {line.terms, line.committed};
}

void CommitBoard::Hear(uint32_t partition, Told told) {
  Line& line = lines_.at(partition);
  const std::lock_guard lock(line.mutex);
  if (told.committed >= line.heard.committed) std::swap(line.heard, told);
  // The node that is further may have a store that lacks the earlier terms.
  line.heard.terms.TakeEarlier(told.terms, told.committed);
}

bool CommitBoard::TakeWanted(uint32_t partition, bool follows) {
  Line& line = lines_.at(partition);
  const std::lock_guard lock(line.mutex);
  const bool is_forgotten = std::exchange(line.is_forgotten, false);
  // It stays wanted for when the node follows no more: without a commit nobody looks again.
  return (is_forgotten || !follows) && std::exchange(line.is_wanted, false);
}

}  // namespace holdfast::txn
