// Procedures of several steps, as coroutines: ask, wait, ask again.
//
//     Task<> Retry(Core& core) {
//       InternalClient client(&core);
//       while ((co_await client.Ask({"PING"})).is_error()) co_await Sleep(core, 100);
//     }
//     core.Spawn(Retry(core));
//
// A task begins at once, and runs until it has to wait. It goes on in a later turn, never inside
// the code that brings its result. So it may own that code's objects, such as its clients. Anything
// may have changed by then, and a reference among its parameters has to be valid still.
//
// Destroying a task ends it where it waits, and its result is dropped. The core destroys the tasks
// that it keeps when it ends.
//
// Loop thread of the task's core only.
#pragma once

#include <absl/functional/function_ref.h>

#include <coroutine>
#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace holdfast::engine {

class Core;

// The part of a coroutine's promise that takes its co_return.
template <typename T>
struct TaskResult {
  void return_value(T given) { value.emplace(std::move(given)); }
  T Take() { return std::move(*value); }
  std::optional<T> value;
};
template <>
struct TaskResult<void> {
  void return_void() {}
  void Take() {}
};

template <typename T = void>
class [[nodiscard]] Task {
 public:
  struct promise_type : TaskResult<T> {
    struct End : std::suspend_always {
      void await_suspend(std::coroutine_handle<promise_type> task) noexcept {
        const std::function<void()> then = std::move(task.promise().at_end);
        if (then != nullptr) then();
      }
    };
    Task get_return_object() { return Task(Handle::from_promise(*this)); }
    std::suspend_never initial_suspend() { return {}; }
    End final_suspend() noexcept { return {}; }
    void unhandled_exception() { std::terminate(); }

    std::function<void()> at_end;
  };

  Task(Task&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
  ~Task() {
    if (handle_ != nullptr) handle_.destroy();
  }

  bool has_ended() const { return handle_.done(); }
  // `then` may destroy the task. REQUIRES: !has_ended(), and nothing else awaits it.
  void AtEnd(std::function<void()> then) { handle_.promise().at_end = std::move(then); }

  // ---- For co_await, once.
  bool await_ready() const { return has_ended(); }
  void await_suspend(std::coroutine_handle<> waiting) { AtEnd(waiting); }
  T await_resume() { return handle_.promise().Take(); }

 private:
  using Handle = std::coroutine_handle<promise_type>;
  explicit Task(Handle handle) : handle_(handle) {}

  Handle handle_;
};

// A place where a task waits until the first of its wakers is called.
class Suspension : public std::suspend_always {
 public:
  // The waker resumes the task. It does nothing if the task has gone on, or was destroyed.
  std::function<void()> Waker() const;
  // The same in the core's next turn.
  std::function<void()> LaterWaker(Core& core) const;

  void await_suspend(std::coroutine_handle<> task) { *waiting_ = task; }

 private:
  std::shared_ptr<std::coroutine_handle<>> waiting_ = std::make_shared<std::coroutine_handle<>>();
};

// Waits for a callback. `begin` runs at once, and passes `give` on, whose first call counts.
template <typename T>
Task<T> Await(Core& core, absl::FunctionRef<void(std::function<void(T)> give)> begin) {
  const auto result = std::make_shared<std::optional<T>>();
  Suspension suspension;
  begin([result, wake = suspension.LaterWaker(core)](T value) {
    if (result->has_value()) return;
    result->emplace(std::move(value));
    wake();
  });
  co_await suspension;
  co_return std::move(**result);
}

Task<> Sleep(Core& core, uint64_t ms);

// Waits for all tasks, which run side by side.
Task<> All(std::vector<Task<>> tasks);
template <typename T>
Task<std::vector<T>> All(std::vector<Task<T>> tasks) {
  std::vector<T> results;
  results.reserve(tasks.size());
  for (Task<T>& task : tasks) results.push_back(co_await task);
  co_return results;
}

// Gives the task so much time. False, or nullopt: it hasn't ended, and is destroyed.
Task<bool> Within(Core& core, uint64_t ms, Task<> task);
template <typename T>
Task<std::optional<T>> Within(Core& core, uint64_t ms, Task<T> task) {
  std::optional<T> result;
  const auto keep = [](Task<T> from, std::optional<T>* to) -> Task<> {
    to->emplace(co_await from);
  };
  co_await Within(core, ms, keep(std::move(task), &result));
  co_return result;
}

}  // namespace holdfast::engine
