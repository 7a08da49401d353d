// Tasks without a core. Sleep, Await and Within need one, and are tested through their users.
#include "engine/task.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

using Wakers = std::vector<std::function<void()>>;

// Waits until the waker that it adds is called.
Task<int> WaitAndReturn(int value, Wakers* wakers) {
  Suspension suspension;
  wakers->push_back(suspension.Waker());
  co_await suspension;
  co_return value;
}

template <typename T>
Task<> KeepResult(Task<T> task, T* result) {
  *result = co_await task;
}

TEST_CASE("tasks begin at once, and their results keep their order") {
  Wakers wakers;
  std::vector<Task<int>> tasks;
  for (const int value : {1, 2, 3}) tasks.push_back(WaitAndReturn(value, &wakers));
  REQUIRE(wakers.size() == 3);
  std::vector<int> results;
  const Task<> all = KeepResult(All(std::move(tasks)), &results);
  wakers[2]();
  wakers[0]();
  CHECK_FALSE(all.has_ended());
  wakers[1]();
  CHECK(all.has_ended());
  CHECK(results == std::vector{1, 2, 3});
}

TEST_CASE("only the first call of a waker counts") {
  Wakers wakers;
  const auto wait_twice = [](Wakers* all) -> Task<> {
    co_await WaitAndReturn(1, all);
    co_await WaitAndReturn(2, all);
  };
  const Task<> task = wait_twice(&wakers);
  const std::function<void()> first = wakers[0];
  first();
  first();
  CHECK_FALSE(task.has_ended());
  wakers[1]();
  CHECK(task.has_ended());
}

TEST_CASE("a destroyed task releases what it owns, and isn't resumed") {
  Wakers wakers;
  const auto owned = std::make_shared<int>(0);
  const auto wait_and_write = [](std::shared_ptr<int> value, Wakers* all) -> Task<> {
    *value = co_await WaitAndReturn(1, all);
  };
  std::optional<Task<>> task = wait_and_write(owned, &wakers);
  CHECK(owned.use_count() == 2);
  task.reset();
  CHECK(owned.use_count() == 1);
  wakers[0]();
  CHECK(*owned == 0);
}

TEST_CASE("a task may be destroyed by what its end calls") {
  Wakers wakers;
  std::optional<Task<int>> task = WaitAndReturn(1, &wakers);
  task->AtEnd([&task] { task.reset(); });
  wakers[0]();
  CHECK_FALSE(task.has_value());
}

TEST_CASE("tasks that needn't wait don't make the stack grow") {
  const auto count = []() -> Task<int> {
    const auto one = []() -> Task<int> { co_return 1; };
    int sum = 0;
    while (sum < 200'000) sum += co_await one();
    co_return sum;
  };
  int sum = 0;
  CHECK(KeepResult(count(), &sum).has_ended());
  CHECK(sum == 200'000);
}

}  // namespace
}  // namespace holdfast::engine
