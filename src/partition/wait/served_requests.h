// Which blocking requests of other nodes' clients a partition has served lately, by the marks that
// their effects carry in the log (MarkOf). When a leader vanishes, the node of a client that waited
// there can't know whether it was served at the last moment. So it asks the next leader, which has
// the marks of everything that is in its memory.
//
// Marks are kept for kKeptMs at least. A node asks again within RetryState::kAskAgainMs of the
// loss, and the reply that it lost was on its way for less than the rest: a link that is silent for
// longer than two seconds goes down. A node that has stood still counts from the moment when it
// stopped.
//
// Loop thread of the partition's core only.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <cstddef>
#include <cstdint>
#include <utility>

#include "data/effect.h"

namespace holdfast::engine {

class ServedRequests {
 public:
  static constexpr int64_t kKeptMs = 30'000;
  // Bounds the memory: two generations of so many marks.
  static constexpr size_t kMaxMarks = size_t{128} << 10;

  // Marks from before `now_ms` (monotonic, like every time here) are not known.
  explicit ServedRequests(int64_t now_ms) : known_since_ms_(now_ms), young_since_ms_(now_ms) {}

  void Add(const data::Author& mark, int64_t now_ms);
  // Of two partitions that become one.
  void Merge(const ServedRequests& other);
  // Whether the request was served, or may have been so long ago that its mark is forgotten.
  // `asked_ms`: when its client asked.
  bool MayHave(const data::Author& mark, int64_t asked_ms, int64_t now_ms) const;
  size_t size() const { return young_.size() + old_.size(); }

 private:
  using Marks = absl::flat_hash_set<std::pair<uint64_t, uint64_t>>;

  Marks young_;
  Marks old_;
  int64_t known_since_ms_;
  int64_t young_since_ms_;
};

}  // namespace holdfast::engine
