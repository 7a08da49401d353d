#include "partition/memory/store_copies.h"

#include <string>
#include <vector>

#include "partition/wait/wait_queue.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

TEST_CASE("copies wait for the store, and not more of them than it can take") {
  StoreCopies copies;
  // A single copy may be larger than the limit.
  CHECK(copies.MayAdd(uint64_t{1} << 40));
  copies.Add(10, 3, uint64_t{60} << 20);
  CHECK(copies.MayAdd(uint64_t{4} << 20));
  CHECK_FALSE(copies.MayAdd((uint64_t{4} << 20) + 1));
  copies.Add(20, 4, 1);
  CHECK(copies.EntryOf(10) == 3);
  CHECK(copies.EntryOf(20) == 4);
  CHECK(copies.EntryOf(15) == 0);
  copies.Stored(19);
  CHECK(copies.EntryOf(10) == 0);
  CHECK(copies.EntryOf(20) == 4);
  CHECK(copies.MayAdd(uint64_t{60} << 20));
}

TEST_CASE("values of copies are asked for once their entries are handed to the store") {
  StoreCopies copies;
  copies.Want(5, {"a", 10, 10});
  copies.Want(7, {"b", 20, 20});
  CHECK(copies.TakeWanted(4).empty());
  const std::vector<ColdValue> ready = copies.TakeWanted(5);
  REQUIRE(ready.size() == 1);
  CHECK(ready[0].record_key == "a");
  CHECK(copies.wants_any());
  copies.Expect(10, 100);
  copies.Expect(20, 50);
  copies.Loaded(10);
  copies.Loaded(11);
  CHECK(copies.expected_bytes() == 50);
  copies.ForgetLoads();
  CHECK_FALSE(copies.wants_any());
  CHECK(copies.expected_bytes() == 0);
}

// Requests for copies of `bytes` each, held as the partition holds them.
struct CopyLine {
  bool Ask(const std::string& name, uint64_t bytes) {
    if (copies.MustWait(bytes)) {
      queue.Add(name, {{0, 1, bytes}, [this, name, bytes] { Ask(name, bytes); }},
                {awaited::Copy{copies.Join(bytes)}});
      return false;
    }
    ran += name + " ";
    ++revision;
    copies.Add(revision, revision, bytes);
    return true;
  }
  std::string Stored(uint64_t until) {
    ran.clear();
    copies.Stored(until);
    copies.Serve([this](uint64_t ticket) {
      queue.Wake(awaited::Copy{ticket});
      queue.Run();
    });
    return ran;
  }

  StoreCopies copies;
  WaitQueue queue;
  uint64_t revision = 0;
  std::string ran;
};

TEST_CASE("who finds no room waits in line, and nobody overtakes") {
  constexpr uint64_t kMiB = uint64_t{1} << 20;
  CopyLine line;
  CHECK(line.Ask("a", 50 * kMiB));
  CHECK_FALSE(line.Ask("z", 60 * kMiB));
  CHECK_FALSE(line.Ask("b", 10 * kMiB));  // there would be room
  CHECK_FALSE(line.Ask("y", 30 * kMiB));
  CHECK_FALSE(line.Ask("c", 20 * kMiB));
  CHECK(line.Stored(0).empty());
  CHECK(line.Stored(1) == "z ");
  CHECK(line.Stored(2) == "b y c ");
  CHECK_FALSE(line.copies.MustWait(4 * kMiB));
  CHECK(line.Stored(5).empty());
  CHECK(line.copies.empty());
  CHECK(line.queue.empty());
}

TEST_CASE("who leaves the line is passed over") {
  constexpr uint64_t kMiB = uint64_t{1} << 20;
  CopyLine line;
  CHECK(line.Ask("a", 50 * kMiB));
  CHECK_FALSE(line.Ask("b", 61 * kMiB));
  CHECK_FALSE(line.Ask("c", 62 * kMiB));
  CHECK(line.queue.Cancel({0, 1, 61 * kMiB}));
  CHECK(line.Stored(1) == "c ");
  CHECK(line.queue.empty());
  // When nothing is loaded any more, nobody waits here, either.
  CHECK_FALSE(line.Ask("d", 63 * kMiB));
  line.copies.Clear();
  line.copies.ForgetLoads();
  line.ran.clear();
  line.queue.WakeAllButFiber();
  line.queue.Run();
  CHECK(line.ran == "d ");
  CHECK(line.queue.empty());
}

TEST_CASE("the store is written at once for those who wait, once for each entry") {
  constexpr uint64_t kMiB = uint64_t{1} << 20;
  CopyLine line;
  CHECK(line.Ask("a", 60 * kMiB));
  CHECK_FALSE(line.copies.TakeFlush(1));  // nobody waits
  CHECK_FALSE(line.Ask("b", 60 * kMiB));
  CHECK_FALSE(line.copies.TakeFlush(0));  // the store hasn't got the entry
  CHECK(line.copies.TakeFlush(1));
  CHECK_FALSE(line.copies.TakeFlush(1));
  CHECK_FALSE(line.Ask("c", 60 * kMiB));
  CHECK_FALSE(line.copies.TakeFlush(1));
  CHECK(line.Stored(1) == "b ");
  CHECK(line.copies.TakeFlush(2));
  CHECK(line.Stored(2) == "c ");
  CHECK_FALSE(line.copies.TakeFlush(3));
}

}  // namespace
}  // namespace holdfast::engine
