#include "net/event_loop.h"

#include <linux/futex.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <uv.h>

#include <algorithm>

#include "base/check.h"
#include "base/clock.h"

namespace holdfast::net {

struct EventLoop::Hooks {
  uv_prepare_t before_wait;  // after the timers that were due
  uv_check_t after_wait;     // after the callbacks of the I/O that was ready
  uv_async_t wake;           // the one descriptor through which other threads end the wait

  template <typename Handle>
  static EventLoop* LoopOf(Handle* handle) {
    return static_cast<EventLoop*>(handle->loop->data);
  }
};

EventLoop::EventLoop()
    : loop_(std::make_unique<uv_loop_t>()),
      hooks_(std::make_unique<Hooks>()),
      read_buffer_(std::make_unique<char[]>(kReadBufferBytes)) {
  CHECK_MSG(uv_loop_init(loop_.get()) == 0, "no descriptors left for an event loop");
  uv_loop_t* uv = loop_.get();
  CHECK(uv_prepare_init(uv, &hooks_->before_wait) == 0);
  CHECK(uv_check_init(uv, &hooks_->after_wait) == 0);
  CHECK_MSG(uv_async_init(uv, &hooks_->wake,
                          [](uv_async_t* handle) {
                            EventLoop* loop = Hooks::LoopOf(handle);
                            loop->EnterTurn();
                            loop->RunNotified();
                          }) == 0,
            "no descriptors left for an event loop");
  uv->data = this;
  // A turn that a timer has begun must not wait.
  uv_prepare_start(&hooks_->before_wait, [](uv_prepare_t* handle) {
    if (Hooks::LoopOf(handle)->in_turn_) uv_stop(handle->loop);
  });
  uv_check_start(&hooks_->after_wait, [](uv_check_t* handle) { Hooks::LoopOf(handle)->RunDue(); });
}

EventLoop::~EventLoop() {
  CHECK_MSG(thread_.load() == std::thread::id(), "an event loop was destroyed while it runs");
  CHECK_MSG(std::all_of(notifiers_.begin(), notifiers_.end(), [](Notifier* n) { return !n; }),
            "a notifier outlives its event loop");
  uv_prepare_stop(&hooks_->before_wait);
  uv_check_stop(&hooks_->after_wait);
  uv_close(reinterpret_cast<uv_handle_t*>(&hooks_->before_wait), nullptr);
  uv_close(reinterpret_cast<uv_handle_t*>(&hooks_->after_wait), nullptr);
  uv_close(reinterpret_cast<uv_handle_t*>(&hooks_->wake), nullptr);
  uv_walk(
      loop_.get(),
      [](uv_handle_t* handle, void*) {
        CHECK_MSG(uv_is_closing(handle), "a timer, listener or connection outlives its event loop");
      },
      nullptr);
  // Objects that were destroyed are freed by their close callbacks, which come from here.
  CHECK(uv_run(loop_.get(), UV_RUN_DEFAULT) == 0);
  CHECK(uv_loop_close(loop_.get()) == 0);
}

void EventLoop::Run() {
  CHECK_MSG(thread_.load() == std::thread::id(), "an event loop runs on one thread at a time");
  const std::lock_guard<std::mutex> drives(driver_);
  thread_.store(std::this_thread::get_id());
  has_stopped_.store(false);
  // The kernel may be late by this much, in nanoseconds, when Linger's time is over; else 50,000.
  prctl(PR_SET_TIMERSLACK, 1000);
  do {
    EndTurn();
    if (!std::exchange(errand_requested_, false)) continue;
    if (!RunErrand()) return;
    EndTurn();
  } while (Poll());
}

bool EventLoop::RunErrand() {
  on_errand_.store(true);
  driver_.unlock();
  errand_();
  on_errand_.store(false);
  if (!driver_.try_lock()) {
    Wake();  // the stand-in may wait for I/O
    driver_.lock();
  }
  if (has_stopped_.load()) return false;
  thread_.store(std::this_thread::get_id(), std::memory_order_relaxed);
  return true;
}

void EventLoop::StandIn() {
  const std::unique_lock<std::mutex> drives(driver_, std::try_to_lock);
  if (!drives.owns_lock() || !on_errand_.load() || has_stopped_.load()) return;
  thread_.store(std::this_thread::get_id());
  while (on_errand_.load() && Poll()) EndTurn();
}

void EventLoop::Stop() {
  stop_.store(true);
  Wake();
}

bool EventLoop::InLoopThread() const {
  const std::thread::id runs = thread_.load(std::memory_order_relaxed);
  return runs == std::thread::id() || runs == std::this_thread::get_id();
}

void EventLoop::OnTurnEnd(absl::AnyInvocable<bool()> callback) {
  CHECK(InLoopThread());
  turn_end_ = std::move(callback);
}

int64_t EventLoop::now_ns() const {
  return in_turn_ ? turn_start_ns_ : SystemClock()->MonotonicNs();
}

std::span<char> EventLoop::write_buffer() {
  if (write_buffer_ == nullptr) write_buffer_ = std::make_unique<char[]>(kWriteBufferBytes);
  return {write_buffer_.get(), kWriteBufferBytes};
}

void EventLoop::NoteHandshake(int64_t ns) {
  handshake_ns_ = handshake_turn_ == turns_ ? handshake_ns_ + ns : ns;
  handshake_turn_ = turns_;
}

EventLoop::TurnTimes EventLoop::TakeTurnTimes() { return std::exchange(times_, {}); }

void EventLoop::BeginTurn() {
  turn_lock_.Lock();
  in_turn_ = true;
  turn_start_ns_ = SystemClock()->MonotonicNs();
  // From here on notifications are found at the turn's end. A notifying thread that still reads
  // the old value makes one system call too many, nothing else.
  asleep_.store(false, std::memory_order_relaxed);
}

void EventLoop::EndTurn() {
  EnterTurn();
  RunNotified();
  if (turn_end_ && turn_end_()) turn_requested_ = true;
  ++turns_;
  const int64_t took_ns = SystemClock()->MonotonicNs() - turn_start_ns_;
  ++times_.turns;
  times_.sum_ns += took_ns;
  times_.longest_ns = std::max(times_.longest_ns, took_ns);
  in_turn_ = false;
  // What is due already (after a Stop or an errand) goes first, in its own turn.
  if (due_.empty()) {
    due_.swap(scheduled_);
    for (NextTurn* next : due_) {
      if (next != nullptr) next->list_ = &due_;
    }
  }
  turn_lock_.Unlock();
}

bool EventLoop::Poll() {
  const bool stops = stop_.exchange(false);
  bool spin = std::exchange(turn_requested_, false) || errand_requested_ || !due_.empty() || stops;
  const int64_t linger_ns = std::exchange(linger_ns_, 0);
  if (!spin && linger_ns > 0) LetEventsGather(linger_ns);
  if (!spin) {
    asleep_.store(true);  // sequentially consistent; see the member
    spin = notified_.load() != 0;
    if (spin) asleep_.store(false, std::memory_order_relaxed);
  }
  uv_update_time(loop_.get());  // or the wait for a timer would be longer by the last turn's time
  // A run that may wait looks at the timers twice.
  spin = spin || uv_backend_timeout(loop_.get()) == 0;
  uv_run(loop_.get(), spin ? UV_RUN_NOWAIT : UV_RUN_ONCE);
  if (!stops) return true;
  if (in_turn_) EndTurn();
  stop_.store(false);
  asleep_.store(true);
  thread_.store(std::thread::id());
  has_stopped_.store(true);
  has_stopped_.notify_all();
  return false;
}

void EventLoop::LetEventsGather(int64_t ns) {
  const timespec time{ns / 1'000'000'000, ns % 1'000'000'000};
  lingers_.store(true);
  asleep_.store(true);
  // Returns at once when notified_ isn't 0 any more.
  syscall(SYS_futex, &notified_, FUTEX_WAIT_PRIVATE, 0, &time, nullptr, 0);
  asleep_.store(false);
  lingers_.store(false);
}

void EventLoop::RunDue() {
  if (due_.empty()) return;
  EnterTurn();
  // Callbacks may cancel entries (which sets them to nullptr), but add none to this list.
  for (size_t i = 0; i < due_.size(); ++i) {
    if (NextTurn* next = std::exchange(due_[i], nullptr)) next->Run();
  }
  due_.clear();
}

void EventLoop::RunNotified() {
  // A callback that runs a nested RunNotified would skip notifiers; there is no way to do so.
  CHECK(!running_notifiers_);
  if (notified_.load(std::memory_order_relaxed) == 0 || notified_.exchange(0) == 0) return;
  running_notifiers_ = true;
  for (size_t i = 0; i < notifiers_.size(); ++i) {
    Notifier* n = notifiers_[i];
    if (n == nullptr || !n->pending_.load(std::memory_order_relaxed)) continue;
    // Cleared before the callback looks at what was posted: what is posted after the look is
    // notified again.
    n->pending_.exchange(false, std::memory_order_acq_rel);
    n->callback_();
  }
  running_notifiers_ = false;
  std::erase(notifiers_, nullptr);
}

void EventLoop::Wake() {
  // An exchange rather than a store: it continues the release sequence of other threads' wakes, so
  // that the loop, which reads the last of them, sees the pending_ of all of them.
  notified_.exchange(1);
  if (!asleep_.load()) return;
  // Should the loop be through with lingering by now, it sees notified_ before it waits.
  if (lingers_.load()) {
    syscall(SYS_futex, &notified_, FUTEX_WAKE_PRIVATE, 1, nullptr, nullptr, 0);
  } else {
    uv_async_send(&hooks_->wake);
  }
}

// ---- Notifier

Notifier::Notifier(EventLoop* loop, absl::AnyInvocable<void()> callback)
    : loop_(loop), callback_(std::move(callback)) {
  CHECK(loop_->InLoopThread());
  loop_->notifiers_.push_back(this);
}

Notifier::~Notifier() {
  CHECK(loop_->InLoopThread());
  auto& all = loop_->notifiers_;
  const auto self = std::find(all.begin(), all.end(), this);
  CHECK(self != all.end());
  *self = nullptr;
  if (!loop_->running_notifiers_) std::erase(all, nullptr);
}

void Notifier::Notify() {
  // The thread that set it first wakes the loop, or is about to. It is cleared before the callback.
  if (pending_.exchange(true, std::memory_order_acq_rel)) return;
  loop_->Wake();
}

// ---- NextTurn

NextTurn::NextTurn(EventLoop* loop, absl::AnyInvocable<void()> callback)
    : loop_(loop), callback_(std::move(callback)) {}

NextTurn::~NextTurn() {
  Cancel();
  if (destroyed_ != nullptr) *destroyed_ = true;
}

void NextTurn::Schedule() {
  if (list_ != nullptr) return;
  list_ = &loop_->scheduled_;
  index_ = list_->size();
  list_->push_back(this);
}

void NextTurn::Cancel() {
  if (list_ == nullptr) return;
  CHECK((*list_)[index_] == this);
  (*list_)[index_] = nullptr;
  list_ = nullptr;
}

void NextTurn::Run() {
  list_ = nullptr;
  bool destroyed = false;
  destroyed_ = &destroyed;
  // The callback lives here while it runs, so that it may destroy this object.
  absl::AnyInvocable<void()> callback = std::move(callback_);
  callback();
  if (destroyed) return;
  destroyed_ = nullptr;
  callback_ = std::move(callback);
}

// ---- Timer

struct Timer::State {
  uv_timer_t handle;
  absl::AnyInvocable<void()> callback;
  uint64_t changes = 0;  // Start and Stop calls: tells whether the callback made one

  static void OnTimer(uv_timer_t* handle) {
    auto* state = static_cast<State*>(handle->data);
    auto* loop = static_cast<EventLoop*>(handle->loop->data);
    loop->EnterTurn();
    // The callback lives here while it runs, so that it may restart or destroy the timer. The state
    // itself is freed by a close callback, which doesn't come from inside this call.
    absl::AnyInvocable<void()> callback = std::move(state->callback);
    const uint64_t changes = state->changes;
    loop->in_timer_ = true;
    callback();
    loop->in_timer_ = false;
    if (state->changes == changes) state->callback = std::move(callback);
  }
};

Timer::Timer(EventLoop* loop) : state_(new State) {
  CHECK(loop->InLoopThread());
  CHECK(uv_timer_init(loop->uv(), &state_->handle) == 0);
  state_->handle.data = state_;
}

Timer::~Timer() {
  ++state_->changes;
  state_->callback = nullptr;
  uv_close(reinterpret_cast<uv_handle_t*>(&state_->handle),
           [](uv_handle_t* handle) { delete static_cast<State*>(handle->data); });
}

void Timer::Start(uint64_t ms, uint64_t repeat_ms, absl::AnyInvocable<void()> callback) {
  ++state_->changes;
  state_->callback = std::move(callback);
  // libuv counts from the time at which the turn began, cut to milliseconds: without the lag a
  // timer started late in a long turn, and without the added one any timer, would be early. It runs
  // timers for as long as one is due by that time. So that time stays, and one started by a timer
  // lies behind it: else timers that start each other would never let the turn end.
  uv_loop_t* uv = state_->handle.loop;
  const uint64_t lag_ms = uv_hrtime() / 1'000'000 - uv_now(uv);
  const uint64_t soonest_ms = static_cast<EventLoop*>(uv->data)->in_timer_ ? 1 : 0;
  const uint64_t after_ms = ms == 0 ? soonest_ms : lag_ms + ms + 1;
  CHECK(uv_timer_start(&state_->handle, State::OnTimer, after_ms, repeat_ms) == 0);
}

void Timer::Stop() {
  ++state_->changes;
  state_->callback = nullptr;
  uv_timer_stop(&state_->handle);
}

bool Timer::active() const {
  return uv_is_active(reinterpret_cast<const uv_handle_t*>(&state_->handle)) != 0;
}

// ---- SignalWatcher

struct SignalWatcher::State {
  uv_signal_t handle;
  absl::AnyInvocable<void()> callback;
  bool closed = false;
};

SignalWatcher::SignalWatcher(EventLoop* loop, int signo, absl::AnyInvocable<void()> callback)
    : state_(new State) {
  CHECK(loop->InLoopThread());
  CHECK(uv_signal_init(loop->uv(), &state_->handle) == 0);
  state_->handle.data = state_;
  state_->callback = std::move(callback);
  const int error = uv_signal_start(
      &state_->handle,
      [](uv_signal_t* handle, int) {
        auto* state = static_cast<State*>(handle->data);
        static_cast<EventLoop*>(handle->loop->data)->EnterTurn();
        absl::AnyInvocable<void()> run = std::move(state->callback);
        run();
        if (!state->closed) state->callback = std::move(run);
      },
      signo);
  CHECK_MSG(error == 0, "a signal that can't be caught");
}

SignalWatcher::~SignalWatcher() {
  state_->closed = true;
  state_->callback = nullptr;
  uv_close(reinterpret_cast<uv_handle_t*>(&state_->handle),
           [](uv_handle_t* handle) { delete static_cast<State*>(handle->data); });
}

}  // namespace holdfast::net
