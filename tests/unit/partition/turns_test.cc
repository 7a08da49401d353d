#include "partition/wait/turns.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

constexpr int64_t kSomeTimeNs = 1'000'000;

Origin WideOf(uint64_t client) { return {{0, client, 0}, {}, /*is_multi_partition=*/true}; }

// Calls client 1's request, and returns for how long the partition is kept for it.
int64_t CallWide(Turns* turns, bool is_free = true) {
  turns->NoteCalled(WideOf(1).place, kSomeTimeNs, turns->WasCalled(WideOf(1).place), is_free);
  return turns->kept_until_ns() == 0 ? 0 : turns->kept_until_ns() - kSomeTimeNs;
}

TEST_CASE("a partition is kept free for a request that came too late, longer each time") {
  Turns turns;
  CHECK(CallWide(&turns) == 0);
  int64_t last_ns = 1;
  for (int round = 0; round < 3; ++round) {
    const int64_t kept_ns = CallWide(&turns);
    CHECK(kept_ns >= 2 * last_ns);
    CHECK(turns.IsKeptFor(WideOf(1)));
    CHECK_FALSE(turns.IsKeptFor({{0, 1, 0}, {}, /*is_multi_partition=*/false}));
    CHECK_FALSE(turns.IsKeptFor(WideOf(2)));
    last_ns = kept_ns;
    turns.EndTurn();
  }
  CHECK(CallWide(&turns, /*is_free=*/false) == 0);
}

TEST_CASE("a request gives up its own turn only, and one that came leaves nothing to the next") {
  Turns turns;
  CHECK(CallWide(&turns) == 0);
  const int64_t first_ns = CallWide(&turns);
  turns.GiveWay(WideOf(2));
  CHECK(turns.kept_until_ns() != 0);
  turns.GiveWay(WideOf(1));
  CHECK(turns.kept_until_ns() == 0);
  CHECK(CallWide(&turns) > first_ns);
  turns.NoteCame(WideOf(1));
  CHECK(turns.kept_until_ns() == 0);
  CHECK(CallWide(&turns) == 0);
}

TEST_CASE("a request that has given way again and again is overdue, until it has come") {
  Turns turns;
  for (int call = 0; call < 9; ++call) {
    CHECK_FALSE(turns.IsOverdue(WideOf(1)));
    CallWide(&turns);
    turns.GiveWay(WideOf(1));
  }
  CHECK(turns.IsOverdue(WideOf(1)));
  CHECK_FALSE(turns.IsOverdue({{0, 1, 0}, {}, /*is_multi_partition=*/false}));
  CHECK_FALSE(turns.IsOverdue(WideOf(2)));
  turns.NoteCame(WideOf(1));
  CHECK_FALSE(turns.IsOverdue(WideOf(1)));
}

TEST_CASE("a late request is remembered while it is queued, and forgotten when it has gone") {
  constexpr int64_t kMuchLaterNs = 60'000'000'000;
  for (const bool is_queued : {true, false}) {
    Turns turns;
    CHECK(CallWide(&turns) == 0);
    auto pin = turns.PinCall(WideOf(1).place);
    if (!is_queued) pin.reset();
    turns.NoteFree(kMuchLaterNs);
    CHECK(turns.WasCalled(WideOf(1).place) == is_queued);
  }
}

constexpr int64_t kSecondNs = 1'000'000'000;

TEST_CASE("a turn lasts while its request waits at another partition, as far as the credit goes") {
  enum Case { kGoesOnWaiting, kIsCalledThere, kOfAnother, kAfterShortRun };
  for (const Case what : {kGoesOnWaiting, kIsCalledThere, kOfAnother, kAfterShortRun}) {
    CAPTURE(what);
    Turns turns;
    turns.NoteLongRun(what == kAfterShortRun ? kSecondNs - 30 * kSomeTimeNs : 0, kSecondNs);
    turns.NoteCalled(WideOf(1).place, kSecondNs, /*is_late=*/true, /*is_free=*/true);
    auto waits = std::make_shared<char>();
    turns.NoteWaitsElsewhere(WideOf(what == kOfAnother ? 2 : 1), waits);
    const auto goes_on = [&](int64_t ms) { return turns.GoesOn(ms * kSomeTimeNs, false); };
    CHECK(goes_on(1050) == (what != kOfAnother));
    CHECK(goes_on(2000) == (what == kGoesOnWaiting || what == kIsCalledThere));
    if (what == kIsCalledThere) waits.reset();
    CHECK(goes_on(2001) == (what == kGoesOnWaiting || what == kIsCalledThere));
    CHECK(goes_on(2999) == (what == kGoesOnWaiting));
    CHECK_FALSE(goes_on(3000));
  }
}

TEST_CASE(
    "steps get a turn after a run that endangers latches, and keep it while its latches last") {
  const Origin step{.place = {}, .address = {}, .is_step = true};
  Turns turns;
  turns.NoteLongRun(kSecondNs - 100 * kSomeTimeNs, kSecondNs);
  turns.NoteStep(kSecondNs);
  CHECK(turns.kept_until_ns() == 0);
  for (const bool stay : {false, true}) {
    turns.NoteLongRun(0, kSecondNs);
    turns.NoteStep(kSecondNs);
    CHECK(turns.IsKeptFor(step));
    CHECK_FALSE(turns.IsKeptFor(WideOf(1)));
    CHECK(turns.GoesOn(1050 * kSomeTimeNs, /*has_latch_of_turn=*/false));
    CHECK(turns.GoesOn(1500 * kSomeTimeNs, /*has_latch_of_turn=*/true));
    CHECK(turns.GoesOn(2000 * kSomeTimeNs, stay) == stay);
    CHECK_FALSE(turns.GoesOn(3 * kSecondNs, /*has_latch_of_turn=*/true));
  }
}

TEST_CASE("a script of another partition gets the next turn") {
  Turns turns;
  turns.NoteFree(kSomeTimeNs);
  turns.WantForScript();
  CHECK(turns.kept_until_ns() == 0);
  turns.NoteFree(kSomeTimeNs);
  CHECK(turns.kept_until_ns() > kSomeTimeNs);
  CHECK_FALSE(turns.IsKeptFor(WideOf(1)));
  turns.EndScriptTurn();
  turns.NoteFree(kSomeTimeNs);
  CHECK(turns.kept_until_ns() == 0);
}

}  // namespace
}  // namespace holdfast::engine
