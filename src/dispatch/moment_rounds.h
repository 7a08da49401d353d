// The rounds in which a client's core asks all partitions, until it has their replies as of one
// moment (request/moment_step.h). A value without I/O.
//
//     mark ──all are marked, and writes still pause──▶ read ──none has changed──▶ done
//      ▲ │                                               │
//      └─┴─────── otherwise, with a longer pause ────────┘
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "request/moment_step.h"

namespace holdfast::engine {

class MomentRounds {
 public:
  // All times are monotonic. `patience_ms`: for how long it goes on, however many rounds fail.
  MomentRounds(uint64_t reader, int64_t now_ms, int64_t patience_ms)
      : reader_(reader), began_ms_(now_ms), patience_ms_(patience_ms) {}

  // Begins a round, and returns the step for each partition. `may_pause`: false if the round will
  // take long, so that writes would wait in vain.
  std::vector<MomentStep> Begin(size_t partitions, int64_t now_ms, bool may_pause);
  // Takes the round's replies. True: there is no further round, and `replies` has what the
  // partitions have read, or one error.
  [[nodiscard]] bool End(std::vector<std::string>* replies, int64_t now_ms);
  // Has the next round mark the partitions, since they were split or merged.
  void StartOver();

 private:
  // Whether the partitions may be read now.
  bool TakeMarks(const std::vector<std::string>& replies, int64_t now_ms);
  void LengthenPause();

  const uint64_t reader_;
  const int64_t began_ms_;
  const int64_t patience_ms_;
  uint32_t pause_ms_ = MomentStep::kFirstPauseMs;
  size_t rounds_ = 0;
  int64_t round_began_ms_ = 0;
  bool reads_ = false;             // in this round; then each partition has a ticket
  std::vector<uint64_t> tickets_;  // of the last marks, in the order of the partitions
};

}  // namespace holdfast::engine
