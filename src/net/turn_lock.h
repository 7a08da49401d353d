// Who may use what lives on a loop: the loop's own thread during a turn, or another thread for a
// moment between two turns, or between two requests of one (EventLoop::YieldToCoreLocks).
//
// Any running thread takes a free lock. In strict order of arrival it would pass to threads that
// have no processor, and all others would wait for the scheduler. A thread that has waited for a
// millisecond is *overdue*: those get the lock first, in their order.
#pragma once

#include <atomic>
#include <cstdint>

namespace holdfast::net {

class TurnLock {
 public:
  void Lock() {
    if (!TryLock()) Wait();
  }
  // False when it is taken, or due to another thread.
  bool TryLock() { return !has_overdue() && Take(); }
  // The same after a wait of some microseconds at most.
  bool TryLockSoon();
  void Unlock() {
    // Sequentially consistent, as the look at `has_sleepers_`: a thread that goes to sleep looks
    // again after having said so.
    is_held_.store(false);
    if (has_sleepers_.load()) WakeSleepers();
  }
  // Whether a thread would take it at once, or is overdue.
  bool wanted() const { return spinners_.load(std::memory_order_relaxed) != 0 || has_overdue(); }
  // Lets these threads have it, and takes it again. REQUIRES: the caller has it.
  void Yield();

 private:
  bool has_overdue() const {
    return next_ticket_.load(std::memory_order_relaxed) != due_ticket_.load();
  }
  bool Take() { return !is_held_.load() && !is_held_.exchange(true); }
  void Wait();
  // Both return whether `take` has got the lock. `ns`: how long to sleep at most.
  template <typename Taker>
  bool Spin(const Taker& take);
  template <typename Taker>
  bool Sleep(int64_t ns, const Taker& take);
  void WakeSleepers();

  alignas(64) std::atomic<bool> is_held_{false};
  std::atomic<bool> has_sleepers_{false};
  std::atomic<uint32_t> spinners_{0};
  std::atomic<uint32_t> wakes_{0};  // the sleepers wait for it to change
  // Of the overdue threads.
  std::atomic<uint32_t> next_ticket_{0};
  std::atomic<uint32_t> due_ticket_{0};
};

}  // namespace holdfast::net
