// How much a core does a second, over the last seconds: INFO's instantaneous_… fields.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

namespace holdfast::engine {

struct CoreStats;

// Loop thread of the owning core only.
class RateMeter {
 public:
  struct Totals {
    uint64_t commands = 0;
    uint64_t input_bytes = 0;
    uint64_t output_bytes = 0;
    uint64_t turns = 0;    // of the loop
    uint64_t turn_ns = 0;  // what they took
    uint64_t hits = 0;
    uint64_t misses = 0;
    uint64_t evictions = 0;
    uint64_t oom_replies = 0;

    Totals& operator+=(const Totals& other);
  };

  // Takes the counters as of `now_ms` (monotonic); to be called about every kIntervalMs or more
  // often. Counters that have become smaller were reset: that interval is left out.
  void Sample(int64_t now_ms, const Totals& totals);

  // Rates per second: the mean of the last kSamples intervals.
  Totals PerSecond() const;
  // Whether a request has got OOM within the last ten seconds.
  bool HasRefused(int64_t now_ms) const { return now_ms < refused_until_ms_; }

  static constexpr int64_t kIntervalMs = 100;
  static constexpr size_t kSamples = 16;

 private:
  std::array<Totals, kSamples> samples_{};  // rates per second
  size_t next_ = 0;
  int64_t last_ms_ = 0;
  Totals last_;
  int64_t refused_until_ms_ = 0;
};

RateMeter::Totals TotalsOf(const CoreStats& stats);

}  // namespace holdfast::engine
