// One thread's loop and what runs on it: timers, notifications from other threads, signals.
//
// A turn is one iteration of the loop: wait for I/O, run the callbacks of what is ready, run the
// turn's end. "Loop thread" below is the thread inside Run(); while no thread is inside Run(), any
// one thread may act as it (to set things up before the thread starts and to take them down after
// it ended). While that thread is on an errand, it is the one inside StandIn().
#pragma once

#include <absl/functional/any_invocable.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <span>
#include <thread>
#include <utility>
#include <vector>

#include "base/status.h"
#include "net/turn_lock.h"

struct uv_loop_s;

namespace holdfast::net {

class NextTurn;
class Notifier;

class EventLoop {
 public:
  // Ends the process when the operating system has no descriptor left for a loop.
  EventLoop();
  // REQUIRES: not running; every object that was made on this loop has been destroyed.
  ~EventLoop();
  EventLoop(const EventLoop&) = delete;
  EventLoop& operator=(const EventLoop&) = delete;

  // Turns until Stop(). A Stop() from before Run() counts. May be called again afterwards.
  void Run();
  // Makes Run() return when the current turn is over; several calls until then count as one. Any
  // thread.
  void Stop();
  // Returns when the last turn after a Stop() is over. Run() may return later: its thread may be on
  // an errand that takes long. Any other thread.
  void AwaitStop() const { has_stopped_.wait(false); }
  // Whether the caller may touch what lives on this loop. Any thread.
  bool InLoopThread() const;

  // Sets (or with an empty callback removes) the function that ends each turn: it runs once a turn,
  // after all other callbacks and just before the loop would block. It returns true to have the
  // next turn begin at once instead. Loop thread; not inside the function itself.
  void OnTurnEnd(absl::AnyInvocable<bool()> callback);
  // The next wait for I/O doesn't block. Loop thread; for other threads there is Notifier.
  void RequestTurn() { turn_requested_ = true; }

  // ---- Errands: work that may block, which the loop's thread does between two turns. It saves the
  // way to another thread and back. An errand may not touch what lives on the loop, so other
  // threads can lock the core meanwhile, and another thread can turn the loop if it takes long.
  // Sets the errand. Before Run().
  void OnErrand(absl::AnyInvocable<void()> errand) { errand_ = std::move(errand); }
  // The errand runs after this turn, and a turn without I/O follows it. If that one asks again, a
  // turn with I/O comes first. Loop thread; REQUIRES: called inside OnTurnEnd's function.
  void RequestErrand() { errand_requested_ = true; }
  // Whether Run has begun, and not ended. Any thread.
  bool is_running() const { return thread_.load() != std::thread::id(); }
  // Turns the loop until the errand is over; returns at once when there is none. Any other thread.
  void StandIn();

  // ---- Core locks. What lives on a loop belongs to its thread during a turn, and to nobody while
  // the loop waits. Another thread may take it then, or between two requests (YieldToCoreLocks),
  // and use it as if it were that thread, but for what libuv has: timers, sockets, the loop
  // itself.
  TurnLock& turn_lock() { return turn_lock_; }
  // False between two turns. REQUIRES: the caller has the lock.
  bool in_turn() const { return in_turn_; }
  // Yields to the threads that wait for the lock. REQUIRES: in a turn, where what lives here may
  // change.
  void YieldToCoreLocks() {
    if (turn_lock_.wanted()) turn_lock_.Yield();
  }
  // Lets them in for as long as it lives, if there is a loop: while the kernel works, say.
  // REQUIRES: as YieldToCoreLocks.
  class Break {
   public:
    explicit Break(EventLoop* loop)
        : loop_(loop == nullptr || loop->no_breaks_ > 0 ? nullptr : loop) {
      if (loop_ != nullptr) loop_->turn_lock_.Unlock();
    }
    ~Break() {
      if (loop_ != nullptr) loop_->turn_lock_.Lock();
    }
    Break(const Break&) = delete;
    Break& operator=(const Break&) = delete;

   private:
    EventLoop* const loop_;
  };
  // A Break lets nobody in until EndNoBreaks has been called as often. Whoever has taken other
  // loops needs that: another thread may have this one during the break, and wait for one of those.
  void BeginNoBreaks() { ++no_breaks_; }
  void EndNoBreaks() { --no_breaks_; }
  // After a core lock: has the loop run a turn. Any thread.
  void WakeAfterCoreLock() { Wake(); }

  // Before it waits for I/O this time, the loop lets events gather for `ns` nanoseconds, so that
  // fewer turns do the same work. A notification by another thread ends that. Timers that are due
  // meanwhile are late by as much. Loop thread; REQUIRES: called inside OnTurnEnd's function.
  void Linger(int64_t ns) { linger_ns_ = ns; }

  // CLOCK_MONOTONIC in nanoseconds, as of the turn's first callback: costs no clock read. Loop
  // thread.
  int64_t now_ns() const;
  // Turns in nanoseconds, from the first callback after the wait to the end of OnTurnEnd's.
  struct TurnTimes {
    uint64_t turns = 0;
    int64_t sum_ns = 0;
    int64_t longest_ns = 0;  // how late an event may have been served
  };
  // Those since the last call. Loop thread.
  TurnTimes TakeTurnTimes();
  // Turns since the start. Loop thread.
  uint64_t turns() const { return turns_; }

  // ---- For the other files of net.

  uv_loop_s* uv() { return loop_.get(); }
  // Every callback that libuv makes begins with this: the first one of a turn reads the clock.
  void EnterTurn() {
    if (!in_turn_) BeginTurn();
  }
  // One read's worth of bytes, shared by all connections of the loop; contents don't outlive the
  // callback.
  std::span<char> read_buffer() { return {read_buffer_.get(), kReadBufferBytes}; }
  static constexpr size_t kReadBufferBytes = 64 * 1024;
  // Small pieces of output are put together here. Shared like read_buffer(), but apart from it, so
  // that output can be made while the bytes read are still in use. Made by the first call.
  std::span<char> write_buffer();
  static constexpr size_t kWriteBufferBytes = 160 * 1024;

  // What TLS handshakes take of this turn is bounded, since a private key's signature alone takes
  // about a millisecond: one more step may be made while those before it took less than
  // kHandshakeNsPerTurn. Each step is reported to NoteHandshake. Handshakes that have to wait get
  // their event again in the next turn.
  bool MayHandshake() const {
    return handshake_turn_ != turns_ || handshake_ns_ < kHandshakeNsPerTurn;
  }
  void NoteHandshake(int64_t ns);
  static constexpr int64_t kHandshakeNsPerTurn = 1'000'000;

 private:
  friend class NextTurn;
  friend class Notifier;
  friend class Timer;
  struct Hooks;  // the handles of the loop itself

  void BeginTurn();
  void EndTurn();
  // Waits for I/O, unless there is something to do, and runs callbacks. False: the loop has
  // stopped.
  bool Poll();
  // False: the loop has stopped meanwhile.
  bool RunErrand();
  void LetEventsGather(int64_t ns);
  void RunDue();
  // Runs the callbacks of the notifiers that were notified.
  void RunNotified();
  // Called by Notifier::Notify on any thread.
  void Wake();

  std::unique_ptr<uv_loop_s> loop_;
  std::unique_ptr<Hooks> hooks_;
  std::unique_ptr<char[]> read_buffer_;
  std::unique_ptr<char[]> write_buffer_;
  absl::AnyInvocable<bool()> turn_end_;
  absl::AnyInvocable<void()> errand_;
  std::vector<Notifier*> notifiers_;  // nullptr: destroyed while they were being run
  std::vector<NextTurn*> scheduled_;  // in this turn, for the next one; nullptr: cancelled
  std::vector<NextTurn*> due_;        // in this turn; nullptr: cancelled or done
  bool running_notifiers_ = false;
  std::atomic<std::thread::id> thread_{};
  std::mutex driver_;  // held by the thread that turns the loop
  std::atomic<bool> on_errand_{false};
  std::atomic<bool> stop_{false};
  std::atomic<bool> has_stopped_{false};
  bool errand_requested_ = false;
  bool in_turn_ = false;
  bool turn_requested_ = false;
  int64_t turn_start_ns_ = 0;
  TurnTimes times_;
  uint64_t turns_ = 0;
  int64_t linger_ns_ = 0;
  bool in_timer_ = false;  // a timer's callback runs
  uint8_t no_breaks_ = 0;
  TurnLock turn_lock_;                    // the loop's thread has it while in_turn_
  uint64_t handshake_turn_ = UINT64_MAX;  // the last turn with a handshake in it
  int64_t handshake_ns_ = 0;              // what handshakes took in that turn

  // The two sides of "does the loop need a system call to notice a notification": a notifying
  // thread sets notified_, then looks at asleep_; the loop sets asleep_, then looks at notified_
  // and doesn't block if it is set. Both sequentially consistent, so at least one sees the other.
  // While it lingers the loop sleeps on notified_ itself, else in the wait for I/O.
  alignas(64) std::atomic<uint32_t> notified_{0};
  std::atomic<bool> asleep_{true};
  std::atomic<bool> lingers_{false};
};

// Calls back after a time, once or repeatedly. Loop thread only. May be destroyed at any time,
// also inside its own callback.
class Timer {
 public:
  explicit Timer(EventLoop* loop);
  ~Timer();
  Timer(const Timer&) = delete;
  Timer& operator=(const Timer&) = delete;

  // First call not before `ms` milliseconds from now (the real now, however long the turn has
  // taken; 0 = in the next turn), then every `repeat_ms` (0 = never again). A repetition that was
  // missed because the loop was busy is skipped, never made up for. Starting a running timer
  // replaces its schedule and callback, also inside the callback.
  void Start(uint64_t ms, uint64_t repeat_ms, absl::AnyInvocable<void()> callback);
  void Stop();
  bool active() const;

 private:
  struct State;
  State* state_;  // freed by libuv's close callback
};

// Lets any thread have a callback run on the loop thread. Notifications coalesce: one callback
// follows after any number of Notify() calls, and each call is followed by (the beginning of) one.
// A system call is made only when the loop is waiting and has not been woken yet.
class Notifier {
 public:
  // Loop thread.
  Notifier(EventLoop* loop, absl::AnyInvocable<void()> callback);
  // Loop thread. REQUIRES: no other thread calls Notify() any more; not inside its own
  // callback.
  ~Notifier();
  Notifier(const Notifier&) = delete;
  Notifier& operator=(const Notifier&) = delete;

  // Any thread. What the caller wrote before is visible to the callback.
  void Notify();

 private:
  friend class EventLoop;
  EventLoop* const loop_;
  absl::AnyInvocable<void()> callback_;
  alignas(64) std::atomic<bool> pending_{false};
};

// Runs a callback in the next turn, without a system call and without the loop blocking before it:
// for work that is cut into bounded pieces. I/O that is ready comes first. Loop thread only. May be
// destroyed at any time, also inside its own callback.
class NextTurn {
 public:
  NextTurn(EventLoop* loop, absl::AnyInvocable<void()> callback);
  ~NextTurn();
  NextTurn(const NextTurn&) = delete;
  NextTurn& operator=(const NextTurn&) = delete;

  // One callback follows, however often it is called before that.
  void Schedule();
  void Cancel();
  bool scheduled() const { return list_ != nullptr; }

 private:
  friend class EventLoop;
  void Run();

  EventLoop* const loop_;
  absl::AnyInvocable<void()> callback_;
  std::vector<NextTurn*>* list_ = nullptr;  // the loop's list that has this at index_
  size_t index_ = 0;
  bool* destroyed_ = nullptr;  // set while callback_ runs
};

// Calls back on the loop thread whenever the process receives the signal `signo`, whose default
// action doesn't happen any more. Loop thread only.
class SignalWatcher {
 public:
  // REQUIRES: signo can be caught.
  SignalWatcher(EventLoop* loop, int signo, absl::AnyInvocable<void()> callback);
  ~SignalWatcher();
  SignalWatcher(const SignalWatcher&) = delete;
  SignalWatcher& operator=(const SignalWatcher&) = delete;

 private:
  struct State;
  State* state_;
};

}  // namespace holdfast::net
