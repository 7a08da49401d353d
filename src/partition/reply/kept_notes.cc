#include "partition/reply/kept_notes.h"

#include <algorithm>

namespace holdfast::engine {

void KeptNotes::Add(const data::Note& note, uint64_t index, int64_t now_ms) {
  Kept& kept = notes_.emplace_back(Kept{index, now_ms, note.origin, note.number, note.kind, {}});
  kept.record = note.record;
  bytes_ += kept.bytes();
  while (bytes_ > kMostBytes) DropOldest();
}

void KeptNotes::ForgetAfter(uint64_t index) {
  for (; !notes_.empty() && notes_.back().index > index; notes_.pop_back()) {
    bytes_ -= notes_.back().bytes();
  }
}

void KeptNotes::Tick(int64_t now_ms) {
  while (!notes_.empty() && now_ms - notes_.front().since_ms > kKeptMs) DropOldest();
}

void KeptNotes::DropOldest() {
  const Kept& oldest = notes_.front();
  if (dropped_.size() == kMostOrigins && complete_after_.has_value()) {
    // Most of them are processes that have ended. Nothing is known up to here, of whatever origin.
    dropped_.clear();
    complete_after_ = {std::max(complete_after_->index, notes_.back().index), UINT64_MAX};
  }
  uint64_t& dropped = dropped_[oldest.origin];
  dropped = std::max(dropped, oldest.number);
  bytes_ -= oldest.bytes();
  notes_.pop_front();
}

void KeptNotes::Tell(NotesAnswer* answer) const {
  const raft::LogPosition after =
      complete_after_.value_or(raft::LogPosition{UINT64_MAX, UINT64_MAX});
  answer->complete_after_index = after.index;
  answer->complete_after_term = after.term;
  if (const auto dropped = dropped_.find(answer->origin); dropped != dropped_.end()) {
    answer->dropped = dropped->second;
  }
  data::AppendPayloadHeader(&answer->notes);
  for (const Kept& kept : notes_) {
    if (kept.origin != answer->origin || kept.number < answer->first) continue;
    // A note of writes in memory concerns the lower numbers, too.
    if (kept.number <= answer->last || kept.kind == data::NoteKind::kInMemory) {
      answer->notes.append(kept.record);
    }
  }
}

}  // namespace holdfast::engine
