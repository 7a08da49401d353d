#include "net/turn_lock.h"

#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <climits>
#include <ctime>

#include "base/clock.h"

namespace holdfast::net {
namespace {

// A request takes a microsecond or two, and to be woken takes fifty.
constexpr int kSpins = 200;
constexpr int kFewSpins = 50;
constexpr int64_t kOverdueNs = 1'000'000;
constexpr int64_t kLongestSleepNs = 100'000'000;

inline void Relax() {
#if defined(__x86_64__) || defined(__i386__)
  __builtin_ia32_pause();
#elif defined(__aarch64__)
  asm volatile("yield");
#endif
}

}  // namespace

bool TurnLock::TryLockSoon() {
  for (int i = 0; i < kFewSpins; ++i) {
    if (TryLock()) return true;
    Relax();
  }
  return false;
}

void TurnLock::Yield() {
  Unlock();
  for (int i = 0; i < kFewSpins && !is_held_.load(std::memory_order_relaxed); ++i) Relax();
  Lock();
}

template <typename Taker>
bool TurnLock::Spin(const Taker& take) {
  spinners_.fetch_add(1, std::memory_order_relaxed);
  bool has_it = take();
  for (int i = 0; i < kSpins && !has_it; ++i) {
    Relax();
    has_it = take();
  }
  spinners_.fetch_sub(1, std::memory_order_relaxed);
  return has_it;
}

template <typename Taker>
bool TurnLock::Sleep(int64_t ns, const Taker& take) {
  const uint32_t wakes = wakes_.load();
  has_sleepers_.store(true);
  if (take()) return true;
  const timespec time{0, ns};
  syscall(SYS_futex, &wakes_, FUTEX_WAIT_PRIVATE, wakes, &time, nullptr, 0);
  return false;
}

void TurnLock::WakeSleepers() {
  if (!has_sleepers_.exchange(false)) return;
  wakes_.fetch_add(1);
  syscall(SYS_futex, &wakes_, FUTEX_WAKE_PRIVATE, INT_MAX, nullptr, nullptr, 0);
}

void TurnLock::Wait() {
  const auto take_if_free = [this] { return TryLock(); };
  if (Spin(take_if_free)) return;
  const int64_t overdue_ns = SystemClock()->MonotonicNs() + kOverdueNs;
  for (int64_t left_ns = kOverdueNs; left_ns > 0;
       left_ns = overdue_ns - SystemClock()->MonotonicNs()) {
    if (Sleep(left_ns, take_if_free) || Spin(take_if_free)) return;
  }
  const uint32_t ticket = next_ticket_.fetch_add(1);
  const auto take_in_turn = [this, ticket] { return due_ticket_.load() == ticket && Take(); };
  while (!Spin(take_in_turn) && !Sleep(kLongestSleepNs, take_in_turn)) {
  }
  due_ticket_.fetch_add(1);
}

}  // namespace holdfast::net
