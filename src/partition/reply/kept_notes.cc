#include "partition/reply/kept_notes.h"

#include <algorithm>

#include "base/check.h"

namespace holdfast::engine {
namespace {

constexpr size_t kBlockBytes = size_t{16} << 10;

}  // namespace

void KeptNotes::Add(const data::Note& note, uint64_t index) {
  const bool has_room =
      !blocks_.empty() && blocks_.back().closed_ms == 0 && blocks_.back().bytes() < kBlockBytes;
  Block& block = has_room ? blocks_.back() : blocks_.emplace_back();
  bytes_ -= block.bytes();
  if (block.entries.empty() || block.entries.back().index != index) {
    block.entries.push_back({index, block.records.size()});
  }
  block.records.append(note.record);
  uint64_t& highest = block.highest[note.origin];
  highest = std::max(highest, note.number);
  bytes_ += block.bytes();
  while (bytes_ > most_bytes_) DropOldest();
}

void KeptNotes::ForgetAfter(uint64_t index) {
  while (!blocks_.empty() && blocks_.back().entries.back().index > index) {
    Block& block = blocks_.back();
    bytes_ -= block.bytes();
    block.records.resize(block.entries.back().begin);
    block.entries.pop_back();
    bytes_ += block.bytes();
    if (block.entries.empty()) blocks_.pop_back();
  }
}

void KeptNotes::Clear() {
  complete_after_.reset();
  blocks_.clear();
  bytes_ = 0;
  dropped_.clear();
}

void KeptNotes::Tick(int64_t now_ms) {
  for (auto it = blocks_.rbegin(); it != blocks_.rend() && it->closed_ms == 0; ++it) {
    it->closed_ms = now_ms;
  }
  while (!blocks_.empty() && now_ms - blocks_.front().closed_ms > kept_ms_) DropOldest();
}

void KeptNotes::DropOldest() {
  if (dropped_.size() >= kMostOrigins && complete_after_.has_value()) {
    // Most of them are processes that have ended. Nothing is known up to here, of whatever origin.
    dropped_.clear();
    const uint64_t last = blocks_.back().entries.back().index;
    complete_after_ = {std::max(complete_after_->index, last), UINT64_MAX};
  }
  for (const auto& [origin, number] : blocks_.front().highest) {
    dropped_[origin] = std::max(dropped_[origin], number);
  }
  bytes_ -= blocks_.front().bytes();
  blocks_.pop_front();
}

void KeptNotes::Tell(NotesAnswer* answer) const {
  const raft::LogPosition after =
      complete_after_.value_or(raft::LogPosition{UINT64_MAX, UINT64_MAX});
  answer->complete_after_index = std::max(answer->complete_after_index, after.index);
  answer->complete_after_term = std::max(answer->complete_after_term, after.term);
  if (const auto dropped = dropped_.find(answer->origin); dropped != dropped_.end()) {
    answer->dropped = std::max(answer->dropped, dropped->second);
  }
  const auto tell = [answer](const data::Note& note) {
    if (note.origin != answer->origin || note.number < answer->first) return;
    // A note of writes in memory concerns the lower numbers, too.
    if (note.number <= answer->last || note.kind == data::NoteKind::kInMemory) {
      answer->notes.append(note.record);
    }
  };
  const auto skip = [](const data::Effect&) { return Status::Ok(); };
  for (const Block& block : blocks_) {
    const auto highest = block.highest.find(answer->origin);
    if (highest == block.highest.end() || highest->second < answer->first) continue;
    std::string payload;
    data::AppendPayloadHeader(&payload);
    payload.append(block.records);
    CHECK(data::ForEachEffect(payload, skip, tell).ok());
  }
}

}  // namespace holdfast::engine
