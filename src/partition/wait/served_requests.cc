#include "partition/wait/served_requests.h"

#include <algorithm>

namespace holdfast::engine {

void ServedRequests::Add(const data::Author& mark, int64_t now_ms) {
  if (now_ms - young_since_ms_ >= kKeptMs || young_.size() >= kMaxMarks) {
    known_since_ms_ = old_.empty() ? known_since_ms_ : young_since_ms_;
    old_ = std::exchange(young_, {});
    young_since_ms_ = now_ms;
  }
  young_.emplace(mark.node, mark.client);
}

void ServedRequests::Merge(const ServedRequests& other) {
  young_.insert(other.young_.begin(), other.young_.end());
  old_.insert(other.old_.begin(), other.old_.end());
  known_since_ms_ = std::max(known_since_ms_, other.known_since_ms_);
  young_since_ms_ = std::max(young_since_ms_, other.young_since_ms_);
}

bool ServedRequests::MayHave(const data::Author& mark, int64_t asked_ms, int64_t now_ms) const {
  if (std::max(asked_ms, now_ms - kKeptMs) < known_since_ms_) return true;
  const std::pair<uint64_t, uint64_t> name(mark.node, mark.client);
  return young_.contains(name) || old_.contains(name);
}

}  // namespace holdfast::engine
