#include "partition/wait/held_line.h"

#include <string>

#include "base/clock.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

using Fiber = HeldLine::Fiber;

// Requests that write down their names when they are called.
class Line {
 public:
  // One whose name is "wide" needs other partitions, too.
  void Add(const std::string& name, uint64_t client, uint64_t slot = 0) {
    line.Add({{0, client, slot}, [this, name] { called += name + " "; }, {}, name == "wide"}, name);
  }
  std::string Serve(Fiber fiber = Fiber::kFree) {
    called.clear();
    line.Serve(clock, [fiber] { return fiber; });
    return called;
  }

  HeldLine line;
  ManualClock clock{1'000'000};
  std::string called;
};

TEST_CASE("requests that were held are called in their order") {
  Line held;
  held.Add("a", 1);
  held.Add("b", 2);
  held.Add("c", 1);
  CHECK(held.line.HasOrigin("b"));
  CHECK(held.Serve() == "a b c ");
  CHECK(held.line.empty());
  CHECK_FALSE(held.line.HasOrigin("b"));
}

TEST_CASE("requests of a client that is gone aren't called") {
  Line held;
  held.Add("a", 1, 7);
  held.Add("b", 1, 8);
  held.Add("c", 2, 7);
  const uint64_t slot = 7;
  CHECK(held.line.Cancel(1, &slot));
  CHECK_FALSE(held.line.Cancel(1, &slot));
  CHECK(held.Serve() == "b c ");
}

TEST_CASE("a request over several partitions isn't called while another one has this partition") {
  Line held;
  held.Add("wide", 1);
  held.Add("a", 2);
  CHECK(held.Serve(Fiber::kTaken) == "a ");
  CHECK(held.Serve(Fiber::kRefuses) == "wide ");
}

TEST_CASE("a partition is kept free for a request that came too late, longer each time") {
  Line held;
  int64_t last_ns = 0;
  for (int round = 0; round < 4; ++round) {
    held.Add("wide", 1);
    held.Add("a", 2);
    CAPTURE(round);
    // It has the first chance without that, and then nothing behind it is called.
    CHECK(held.Serve() == (round == 0 ? "wide a " : "wide "));
    const int64_t kept_ns = held.line.kept_until_ns() - held.clock.MonotonicNs();
    if (round > 0) {
      CHECK(kept_ns >= 2 * last_ns);
      CHECK(held.line.IsKeptFor({{0, 1, 0}, {}, /*is_multi_partition=*/true}));
      CHECK_FALSE(held.line.IsKeptFor({{0, 1, 0}, {}, /*is_multi_partition=*/false}));
      CHECK_FALSE(held.line.IsKeptFor({{0, 2, 0}, {}, /*is_multi_partition=*/true}));
      last_ns = kept_ns;
    }
    held.line.EndTurn();
    held.Serve(Fiber::kRefuses);  // "a" goes on
  }
  CHECK(last_ns > 0);
}

TEST_CASE("a request gives up its own turn only, and one that came leaves nothing to the next") {
  Line held;
  const Origin own{{0, 1, 0}, {}, /*is_multi_partition=*/true};
  const auto call = [&held] {
    held.Add("wide", 1);
    held.Serve();
    return held.line.kept_until_ns();
  };
  CHECK(call() == 0);
  const int64_t first_ns = call();
  held.line.GiveWay({{0, 2, 0}, {}, /*is_multi_partition=*/true});
  CHECK(held.line.kept_until_ns() != 0);
  held.line.GiveWay(own);
  CHECK(held.line.kept_until_ns() == 0);
  CHECK(call() > first_ns);
  held.line.NoteCame(own);
  CHECK(held.line.kept_until_ns() == 0);
  CHECK(call() == 0);
}

TEST_CASE("a script of another partition goes before all that is held") {
  Line held;
  held.Add("a", 1);
  held.line.WantForScript();
  CHECK(held.Serve(Fiber::kRefuses) == "a ");
  held.Add("b", 1);
  CHECK(held.Serve().empty());
  CHECK(held.line.kept_until_ns() > held.clock.MonotonicNs());
  held.line.EndScriptTurn();
  CHECK(held.Serve() == "b ");
}

}  // namespace
}  // namespace holdfast::engine
