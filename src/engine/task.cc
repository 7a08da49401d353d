#include "engine/task.h"

#include "engine/core.h"

namespace holdfast::engine {

std::function<void()> Suspension::Waker() const {
  return [weak = std::weak_ptr(waiting_)] {
    const auto waiting = weak.lock();
    if (waiting != nullptr && *waiting != nullptr) std::exchange(*waiting, nullptr).resume();
  };
}

std::function<void()> Suspension::LaterWaker(Core& core) const {
  return [&core, wake = Waker()] { core.Post(core.number(), wake); };
}

Task<> Sleep(Core& core, uint64_t ms) {
  Suspension suspension;
  core.RunAfter(ms, suspension.Waker());
  co_await suspension;
}

Task<> All(std::vector<Task<>> tasks) {
  for (Task<>& task : tasks) co_await task;
}

Task<bool> Within(Core& core, uint64_t ms, Task<> task) {
  // Unlike a parameter, it is destroyed before the caller goes on.
  Task<> limited = std::move(task);
  if (limited.has_ended()) co_return true;
  Suspension suspension;
  limited.AtEnd(suspension.Waker());
  core.RunAfter(ms, suspension.Waker());
  co_await suspension;
  co_return limited.has_ended();
}

}  // namespace holdfast::engine
