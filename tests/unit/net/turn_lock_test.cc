#include "net/turn_lock.h"

#include <doctest/doctest.h>

#include <atomic>
#include <thread>
#include <vector>

namespace holdfast::net {
namespace {

TEST_CASE("one thread at a time has a turn, however it asked for it") {
  TurnLock lock;
  std::atomic<bool> stop = false;
  uint64_t count = 0;  // guarded by `lock`
  std::atomic<uint64_t> expected = 0;
  std::vector<std::thread> threads;
  for (int i = 0; i < 4; ++i) {
    threads.emplace_back([&, i] {
      while (!stop) {
        if (i % 2 == 0) {
          lock.Lock();
        } else if (i == 1 ? !lock.TryLock() : !lock.TryLockSoon()) {
          continue;
        }
        ++count;
        lock.Unlock();
        ++expected;
      }
    });
  }
  while (expected < 20'000) std::this_thread::yield();
  stop = true;
  for (std::thread& thread : threads) thread.join();
  CHECK(count == expected);
}

TEST_CASE("who doesn't want to wait for long gives up, and leaves no trace") {
  TurnLock lock;
  lock.Lock();
  CHECK_FALSE(lock.TryLock());
  CHECK_FALSE(lock.TryLockSoon());
  CHECK_FALSE(lock.wanted());
  lock.Unlock();
  CHECK(lock.TryLockSoon());
  lock.Unlock();
}

TEST_CASE("a thread that has waited for long gets the lock before those that are running") {
  TurnLock lock;
  lock.Lock();
  bool has_come = false;  // guarded by `lock`
  std::thread waiter([&] {
    lock.Lock();
    has_come = true;
    lock.Unlock();
  });
  // Without the bound this thread could take it again for ever.
  while (!has_come) {
    if (lock.wanted()) lock.Yield();
  }
  CHECK_FALSE(lock.wanted());
  lock.Unlock();
  waiter.join();
}

}  // namespace
}  // namespace holdfast::net
