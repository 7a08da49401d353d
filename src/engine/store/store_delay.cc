#include "engine/store/store_delay.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace holdfast::engine {

void StoreDelay::Mark(const data::PersistJob& pending, int64_t now_ms) {
  if (!marks_.empty()) {
    const End& last = marks_.back();
    CHECK_MSG(last.at.index <= pending.applied_index && last.ms <= now_ms, "marks out of order");
    if (last.at.index == pending.applied_index) return;
  }
  CHECK(marks_.size() <= kMaxMarks);
  // The newest mark makes room, so that the old ones still become due.
  if (marks_.size() == kMaxMarks) marks_.pop_back();
  marks_.push_back(
      {now_ms, {pending.applied_index, pending.applied_term}, pending.membership, pending.terms});
}

std::optional<data::PersistJob> StoreDelay::Take(data::PersistJob* pending, uint64_t stored_index,
                                                 int64_t until_ms, bool needs_room) {
  // What was folded before this node became a standby can only be taken as a whole.
  const uint64_t first_index = std::max(stored_index + 1, pending->folded.last_index);
  while (!marks_.empty() && marks_.front().at.index < first_index) marks_.pop_front();
  if (marks_.empty() || (marks_.front().ms > until_ms && !needs_room)) return std::nullopt;
  while (marks_.size() > 1 && marks_[1].ms <= until_ms) marks_.pop_front();
  CHECK_MSG(marks_.front().ms <= until_ms || needs_room, "a store takes entries too early");
  data::PersistJob job = data::TakeUpTo(pending, marks_.front().at);
  CHECK_MSG(job.applied_index > stored_index, "a store goes back");
  job.membership = std::move(marks_.front().membership);
  job.terms = std::move(marks_.front().terms);
  marks_.pop_front();
  return job;
}

}  // namespace holdfast::engine
