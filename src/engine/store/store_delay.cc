#include "engine/store/store_delay.h"

#include <utility>

namespace holdfast::engine {

void StoreDelay::Mark(const data::PersistJob& pending, int64_t now_ms) {
  if (!marks_.empty() && marks_.back().at.index == pending.applied_index) return;
  if (marks_.size() == kMaxMarks) marks_.pop_back();
  marks_.push_back(
      {now_ms, {pending.applied_index, pending.applied_term}, pending.membership, pending.terms});
}

std::optional<data::PersistJob> StoreDelay::Take(data::PersistJob* pending, uint64_t stored_index,
                                                 int64_t until_ms, bool needs_room) {
  while (!marks_.empty() && marks_.front().at.index <= stored_index) marks_.pop_front();
  if (marks_.empty() || (marks_.front().ms > until_ms && !needs_room)) return std::nullopt;
  while (marks_.size() > 1 && marks_[1].ms <= until_ms) marks_.pop_front();
  data::PersistJob job = data::TakeUpTo(pending, marks_.front().at);
  job.membership = std::move(marks_.front().membership);
  job.terms = std::move(marks_.front().terms);
  marks_.pop_front();
  return job;
}

}  // namespace holdfast::engine
