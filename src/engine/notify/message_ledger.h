// How far a node has got what the leaders of partitions have published, by whatever link and core.
// It tells what is news of all that a new leader repeats (partition/reply/logged_messages.h).
//
// Any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <utility>

#include "transport/publication.h"

namespace holdfast::engine {

class MessageLedger {
 public:
  enum class Verdict : uint8_t {
    kKnown,
    kNew,
    kAfterGap,  // it is new, and earlier messages of its term will never be repeated
  };

  Verdict Enter(const transport::LogPlace& place) {
    const std::lock_guard lock(mutex_);
    Terms& terms = partitions_[place.partition];
    uint64_t& last = terms[{place.term, place.of_events}];
    if (place.last <= last) return Verdict::kKnown;
    // Of a gap in what the first leader sends its link has told. A node that has nothing of the
    // term may have started since.
    const bool has_gap = place.is_repeated && last != 0 && place.first > last + 1;
    last = place.last;
    if (terms.size() > kMostTerms) terms.erase(terms.begin());
    return has_gap ? Verdict::kAfterGap : Verdict::kNew;
  }

  bool HasAnyOf(uint32_t partition) const {
    const std::lock_guard lock(mutex_);
    return partitions_.contains(partition);
  }

 private:
  static constexpr size_t kMostTerms = 64;  // of a partition
  // LogPlace::last, by term and LogPlace::of_events.
  using Terms = std::map<std::pair<uint64_t, bool>, uint64_t>;

  mutable std::mutex mutex_;
  std::map<uint32_t, Terms> partitions_;  // guarded by mutex_
};

}  // namespace holdfast::engine
