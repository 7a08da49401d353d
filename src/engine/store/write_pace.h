// Slows writers down before the persister's queue is full. The queue gets room only when a job
// ends, so they would fill it at once, and then stand still for as long as the job takes. Instead
// they get half of the room at once, and the other half evenly over the time that the last large
// job took.
//
// Counts only; times are monotonic.
#pragma once

#include <cstdint>
#include <optional>

namespace holdfast::engine {

class WritePace {
 public:
  // A large job begins, while the queue has so much, that job included.
  void JobBegins(int64_t now_ms, uint64_t queued) { job_ = Job{now_ms, queued}; }
  void JobEnds(int64_t now_ms) {
    if (job_.has_value()) last_job_ms_ = now_ms - job_->began_ms;
    job_.reset();
  }
  // The room that writers don't get yet, of a queue with this limit.
  uint64_t Withheld(int64_t now_ms, uint64_t limit) const {
    if (!job_.has_value() || last_job_ms_ < kLeastPacedMs || job_->queued >= limit) return 0;
    const int64_t left_ms = job_->began_ms + last_job_ms_ - now_ms;
    if (left_ms <= 0) return 0;
    const uint64_t room_each_ms = (limit - job_->queued) / 2 / static_cast<uint64_t>(last_job_ms_);
    return room_each_ms * static_cast<uint64_t>(left_ms);
  }

 private:
  // Nobody minds a shorter stop.
  static constexpr int64_t kLeastPacedMs = 20;
  struct Job {
    int64_t began_ms;
    uint64_t queued;
  };

  std::optional<Job> job_;
  int64_t last_job_ms_ = 0;
};

}  // namespace holdfast::engine
