#include "partition/reply/key_event_queue.h"

#include <memory>
#include <string>
#include <vector>

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

std::string Published(KeyEventQueue* queue, uint64_t commit_index) {
  std::string keys;
  queue->Publish(
      commit_index, [&keys](const KeyEvent& event) { keys += event.key; },
      [&keys](const auto&) { keys += "!"; });
  return keys;
}

TEST_CASE("events are published when their entries are committed, in their order") {
  KeyEventQueue queue;
  for (const char* key : {"a", "b", "c"}) CHECK(queue.Add({0, 0, "set", key}));
  // c belongs to a script that goes on.
  std::vector<KeyEvent> own = queue.TakeFrom(2);
  queue.Close(5);
  queue.PutBack(std::move(own));
  CHECK(Published(&queue, 4).empty());
  CHECK(Published(&queue, 9) == "ab");
  CHECK(queue.open() == 1);
  queue.Close(10);
  CHECK(Published(&queue, 10) == "c");
}

TEST_CASE("events behind those of several partitions wait until these are told") {
  KeyEventQueue queue;
  const auto joint = std::make_shared<JointKeyEvents>();
  const auto lost = std::make_shared<JointKeyEvents>();
  CHECK(queue.Add({0, 0, "set", "a"}));
  CHECK(queue.Add({.joint = joint}));
  CHECK(queue.Add({0, 0, "set", "b"}));
  queue.Close(5);
  CHECK(queue.Add({.joint = lost}));
  CHECK(Published(&queue, 5) == "a!");
  CHECK(Published(&queue, 5).empty());
  queue.EndJoint(*lost);  // not the one that it waits for
  CHECK(Published(&queue, 5).empty());
  queue.EndJoint(*joint);
  CHECK(Published(&queue, 5) == "b");
  std::vector<const JointKeyEvents*> told;
  queue.Clear([&told](const auto& one) { told.push_back(one.get()); });
  CHECK(told == std::vector<const JointKeyEvents*>{lost.get()});
}

TEST_CASE("events that wait for too long are dropped instead of filling the memory") {
  KeyEventQueue queue;
  const std::string key(size_t{1} << 20, 'k');
  int taken = 0;
  while (queue.Add({0, 0, "set", key})) REQUIRE(++taken < 100);
  CHECK(taken == 63);
  queue.Close(1);
  Published(&queue, 1);
  CHECK(queue.Add({0, 0, "set", key}));
}

}  // namespace
}  // namespace holdfast::engine
