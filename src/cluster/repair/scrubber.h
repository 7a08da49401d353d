// Reads the files of all stores once in each scrub-interval, one file at a time, so that damage is
// found while the other copies are sound. A store reports what it finds by itself
// (engine/store/store_damage.h).
//
// Loop thread of core 0, unless a function says otherwise.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "engine/engine.h"
#include "storage/io_thread.h"

namespace holdfast::cluster {

// When work is due that is done once in each scrub-interval. The first time comes early, or a node
// that often restarts would never get to it. Times are monotonic.
class ScrubSchedule {
 public:
  explicit ScrubSchedule(int64_t now_ms) : since_ms_(now_ms) {}
  bool IsDue(const engine::Core& core) const;
  // Starts the next interval. It is a short one unless the work was done completely (`is_whole`).
  void NoteDone(int64_t now_ms, bool is_whole) {
    since_ms_ = now_ms;
    is_early_ = !is_whole;
  }

 private:
  int64_t since_ms_;
  bool is_early_ = true;
};

class Scrubber {
 public:
  explicit Scrubber(engine::Core* first) : core_(first), schedule_(first->clock().MonotonicMs()) {}

  void Tick();

  // ---- Any thread.
  uint64_t bytes() const { return bytes_; }
  // The end of the last pass in Unix time; 0: there was none since the start.
  int64_t last_pass_s() const { return last_pass_s_; }

 private:
  // Runs `work` on the thread, unless the partition's store is being replaced. `work` returns the
  // bytes that it has read.
  void WithStore(uint32_t partition, std::function<uint64_t(storage::Store&)> work);
  void EndReading(uint64_t bytes);
  uint64_t Scrub(storage::Store& store, const std::string& file);

  engine::Core* const core_;
  ScrubSchedule schedule_;
  // What is left of this pass, in a random order: restarts don't starve the same files each time.
  std::vector<uint32_t> partitions_;
  std::vector<std::string> files_;  // of partition_; the thread's while is_reading_
  uint32_t partition_ = 0;
  bool in_pass_ = false;
  bool is_reading_ = false;
  int64_t read_at_ms_ = 0;   // when the last file was begun
  uint64_t read_bytes_ = 0;  // its size
  std::atomic<uint64_t> bytes_{0};
  std::atomic<int64_t> last_pass_s_{0};
  storage::IoThread thread_{"hf-scrub"};  // last: ends before what it works for
};

}  // namespace holdfast::cluster
