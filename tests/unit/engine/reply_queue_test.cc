#include "engine/client/reply_queue.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

void Ready(ReplyQueue* queue, const char* text) {
  queue->Begin(nullptr)->append(text);
  queue->CommitReady();
}

std::string Take(ReplyQueue* queue) {
  std::string out;
  queue->TakeReady(&out);
  return out;
}

TEST_CASE("replies leave in the order of their requests") {
  ReplyQueue queue;
  Ready(&queue, "a");
  const uint64_t slot = queue.Reserve();
  Ready(&queue, "c");
  const uint64_t second = queue.Reserve();
  CHECK(Take(&queue) == "a");
  CHECK(queue.open_slots() == 2);
  CHECK(queue.Fill(second, "d"));
  CHECK(Take(&queue) == "");
  CHECK(queue.Fill(slot, "b"));
  CHECK_FALSE(queue.Fill(slot, "again"));
  CHECK(Take(&queue) == "bcd");
  CHECK(queue.empty());
  CHECK(queue.bytes() == 0);
}

TEST_CASE("a request is kept until its reply has left") {
  ReplyQueue queue;
  const Command command;
  const std::string value(100'000, 'v');
  const std::string_view args[] = {"set", "k", value};
  std::vector<uint64_t> slots;
  for (int i = 0; i < 3; ++i) {
    slots.push_back(queue.ReserveFor(1));
    queue.kept().Keep(queue.last_place(), {&command, args, 0}, {}, /*once=*/nullptr);
  }
  const size_t each = queue.kept().bytes() / 3;
  CHECK(each > value.size());
  queue.Fill(slots[1], "b");
  CHECK(Take(&queue) == "");
  CHECK(queue.kept().bytes() == 3 * each);
  queue.Fill(slots[0], "a");
  CHECK(Take(&queue) == "ab");
  CHECK(queue.kept().bytes() == each);
  queue.Fill(slots[2], "c");
  CHECK(Take(&queue) == "c");
  CHECK(queue.kept().bytes() == 0);
}

TEST_CASE("a request that has run counts with the bytes of its reply, before that is there") {
  ReplyQueue queue;
  const uint64_t sent = queue.Reserve();
  const uint64_t ran = queue.ReserveFor(5);
  CHECK(queue.open_slots() == 2);
  CHECK(queue.pending_requests() == 1);
  CHECK(queue.bytes() == 5);
  CHECK(queue.Fill(sent, "a"));
  CHECK(queue.pending_requests() == 0);
  // An error may come instead of the reply.
  CHECK(queue.Fill(ran, "longer than that"));
  CHECK(queue.bytes() == 17);
  CHECK(Take(&queue) == "alonger than that");
  CHECK(queue.bytes() == 0);
}

TEST_CASE("only the last place can be taken back, while it is empty and nothing is before it") {
  ReplyQueue queue;
  const uint64_t first = queue.Reserve();
  const uint64_t second = queue.Reserve();
  CHECK_FALSE(queue.TakeBack(first));
  CHECK(queue.TakeBack(second));
  CHECK((queue.open_slots() == 1 && queue.pending_requests() == 1));
  CHECK(queue.PutBefore(first, "a"));
  CHECK_FALSE(queue.TakeBack(first));
  CHECK(queue.Fill(first, "b"));
  CHECK(Take(&queue) == "ab");
  const uint64_t filled = queue.Reserve();
  CHECK(queue.Fill(filled, "c"));
  CHECK_FALSE(queue.TakeBack(filled));
  CHECK(Take(&queue) == "c");
  CHECK(queue.TakeBack(queue.Reserve()));
  CHECK(queue.empty());
}

TEST_CASE("an abandoned reply leaves no trace") {
  ReplyQueue queue;
  Ready(&queue, "a");
  queue.Begin(nullptr)->append("dropped");
  queue.Abandon();
  Ready(&queue, "b");
  CHECK(Take(&queue) == "ab");
  queue.Begin(nullptr)->append("dropped");
  queue.Abandon();
  CHECK(queue.empty());
  CHECK(Take(&queue) == "");
}

TEST_CASE("slots are found however many replies went before") {
  ReplyQueue queue;
  uint64_t stale = queue.Reserve();
  queue.Fill(stale, "");
  for (int round = 0; round < 1000; ++round) {
    std::vector<uint64_t> slots;
    std::string expected;
    for (int i = 0; i < 7; ++i) {
      Ready(&queue, "r");
      slots.push_back(queue.Reserve());
      expected += "rs";
    }
    for (size_t i = slots.size(); i > 0; --i) CHECK(queue.Fill(slots[i - 1], "s"));
    CHECK(Take(&queue) == expected);
    CHECK_FALSE(queue.Fill(stale, "x"));
    stale = slots[0];
  }
  CHECK_FALSE(queue.Fill(1'000'000, "x"));
}

TEST_CASE("what is put before the last slot leaves behind everything that came earlier") {
  ReplyQueue queue;
  Ready(&queue, "a");
  const uint64_t early = queue.Reserve();
  const uint64_t slot = queue.Reserve();
  CHECK(queue.PutBefore(slot, "1"));
  CHECK(queue.PutBefore(slot, "2"));
  CHECK(queue.bytes() == 3);
  CHECK(Take(&queue) == "a");
  CHECK(queue.bytes() == 2);
  CHECK(queue.Fill(early, "b"));
  CHECK(Take(&queue) == "b12");
  CHECK(queue.bytes() == 0);
  CHECK(Take(&queue).empty());
  CHECK(queue.PutBefore(slot, "3"));
  CHECK(queue.Fill(slot, "c"));
  Ready(&queue, "d");
  CHECK(Take(&queue) == "3cd");
  CHECK(queue.empty());
  CHECK(queue.bytes() == 0);
}

TEST_CASE("nothing is put before a slot that is filled, gone or not the last") {
  ReplyQueue queue;
  CHECK_FALSE(queue.PutBefore(0, "x"));
  CHECK_FALSE(queue.PutBefore(1, "x"));
  const uint64_t first = queue.Reserve();
  CHECK(queue.PutBefore(first, "1"));
  const uint64_t second = queue.Reserve();
  CHECK_FALSE(queue.PutBefore(first, "x"));
  // One place at a time.
  CHECK_FALSE(queue.PutBefore(second, "x"));
  CHECK(queue.Fill(first, "a"));
  CHECK(Take(&queue) == "1a");
  CHECK(queue.PutBefore(second, "2"));
  CHECK(queue.Fill(second, "b"));
  CHECK_FALSE(queue.PutBefore(second, "x"));
  CHECK(Take(&queue) == "2b");
  CHECK_FALSE(queue.PutBefore(second, "x"));
}

TEST_CASE("what was put before a filled slot that can't leave yet holds up nothing later") {
  ReplyQueue queue;
  const uint64_t slow = queue.Reserve();
  const uint64_t first = queue.Reserve();
  CHECK(queue.PutBefore(first, "1"));
  CHECK(queue.Fill(first, "b"));
  CHECK(queue.PutBefore(queue.Reserve(), "2"));
  CHECK(queue.Fill(slow, "a"));
  CHECK(Take(&queue) == "a1b2");
  CHECK(queue.bytes() == 0);
}

TEST_CASE("a reply may end with a value that lies elsewhere") {
  const auto value = std::make_shared<const std::string>("value");
  ReplyQueue queue;
  Ready(&queue, "a");
  Ready(&queue, "$5 ");
  queue.EndWith(value);
  Ready(&queue, "b");
  const uint64_t slot = queue.Reserve();
  CHECK(queue.bytes() == 10);
  std::string out;
  CHECK(*queue.TakeReady(&out) == "value");
  CHECK(out == "a$5 ");
  CHECK(queue.bytes() == 1);
  CHECK(queue.TakeReady(&out) == nullptr);
  CHECK(out == "a$5 b");
  queue.Fill(slot, "c");
  CHECK(Take(&queue) == "c");
  CHECK(queue.bytes() == 0);
  CHECK(value.use_count() == 1);
}

}  // namespace
}  // namespace holdfast::engine
