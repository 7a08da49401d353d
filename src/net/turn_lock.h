// Who may use what lives on a loop: the loop's own thread during a turn, or another thread for a
// moment between two turns, or between two requests of one (EventLoop::YieldToCoreLocks).
//
// First come, first served, so that nobody waits for longer than everybody before him takes. Taking
// it while nobody else wants it costs one atomic operation.
#pragma once

#include <atomic>
#include <cstdint>

namespace holdfast::net {

class TurnLock {
 public:
  void Lock() {
    const uint32_t ticket = next_.fetch_add(1, std::memory_order_relaxed);
    if (serving_.load(std::memory_order_acquire) != ticket) WaitFor(ticket);
  }
  // False when it is taken.
  bool TryLock() {
    uint32_t ticket = serving_.load(std::memory_order_acquire);
    return next_.compare_exchange_strong(ticket, ticket + 1, std::memory_order_acquire,
                                         std::memory_order_relaxed);
  }
  // The same after a wait of some microseconds at most.
  bool TryLockSoon();
  void Unlock() {
    // Sequentially consistent, as the look at `sleepers_`: who goes to sleep looks again after
    // having said so.
    serving_.store(serving_.load(std::memory_order_relaxed) + 1);
    if (sleepers_.load() != 0) serving_.notify_all();
  }
  // Whether somebody waits. REQUIRES: the caller has it.
  bool wanted() const {
    return next_.load(std::memory_order_relaxed) != serving_.load(std::memory_order_relaxed) + 1;
  }

 private:
  void WaitFor(uint32_t ticket);

  alignas(64) std::atomic<uint32_t> next_{0};
  alignas(64) std::atomic<uint32_t> serving_{0};
  std::atomic<uint32_t> sleepers_{0};
};

}  // namespace holdfast::net
