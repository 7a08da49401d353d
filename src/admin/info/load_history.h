// The load of this node over the last hour, for people who look only after something has happened.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <mutex>
#include <vector>

namespace holdfast::commands {

// What happened in the time before a moment. Rates are by second.
struct LoadSample {
  int64_t time_s = 0;  // the moment, in Unix time
  uint64_t commands = 0;
  uint64_t input_bytes = 0;
  uint64_t output_bytes = 0;
  uint64_t busy_percent = 0;  // of the time of all loops; 100: one did nothing else
  uint64_t p50_us = 0;        // what half of the commands took at most
  uint64_t p99_us = 0;
  uint64_t sync_p99_us = 0;  // the same of the log's syncs
  uint64_t hits = 0;
  uint64_t misses = 0;
  uint64_t evictions = 0;
  uint64_t oom_replies = 0;
  uint64_t clients = 0;  // at the moment, as is the next one
  uint64_t memory_bytes = 0;
};

// Any thread.
class LoadHistory {
 public:
  static constexpr int64_t kIntervalS = 10;
  static constexpr size_t kSamples = 360;

  void Add(const LoadSample& sample) {
    const std::lock_guard lock(mutex_);
    if (samples_.size() == kSamples) samples_.pop_front();
    samples_.push_back(sample);
  }
  // The oldest first.
  std::vector<LoadSample> All() const {
    const std::lock_guard lock(mutex_);
    return {samples_.begin(), samples_.end()};
  }

 private:
  mutable std::mutex mutex_;
  std::deque<LoadSample> samples_;
};

}  // namespace holdfast::commands
