#include "partition/wait/served_requests.h"

#include "request/caller.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

data::Author Mark(uint64_t client, uint64_t slot = 1) { return MarkOf(9, {0, client, slot}); }

TEST_CASE("marks are no authors of clients, and tell requests from each other") {
  CHECK(IsMark(Mark(5)));
  CHECK_FALSE(IsMark({9, 5}));
  CHECK_FALSE(IsMark({}));
  CHECK_FALSE(Mark(5, 1) == Mark(5, 2));
  CHECK_FALSE(Mark(5, 1) == Mark(6, 1));
  CHECK(IsMarkOfClient(Mark(5, 77), 9, 5));
  CHECK_FALSE(IsMarkOfClient(Mark(5, 77), 9, 6));
  CHECK_FALSE(IsMarkOfClient(Mark(5, 77), 11, 5));
}

TEST_CASE("a request is known as served for as long as its client's node may ask") {
  constexpr int64_t kKept = ServedRequests::kKeptMs;
  ServedRequests served(0);
  served.Add(Mark(1), 100);
  CHECK(served.MayHave(Mark(1), 50, 100));
  CHECK_FALSE(served.MayHave(Mark(2), 50, 100));
  for (int64_t now_ms = 100; now_ms <= 100 + kKept; now_ms += 1000) {
    served.Add(Mark(static_cast<uint64_t>(now_ms)), now_ms);
    CHECK(served.MayHave(Mark(1), 50, now_ms));
  }
  // It goes when everybody has had the time to ask; what is younger stays.
  served.Add(Mark(3), 10 * kKept);
  served.Add(Mark(4), 20 * kKept);
  CHECK_FALSE(served.MayHave(Mark(1), 50, 20 * kKept));
  CHECK(served.MayHave(Mark(3), 50, 20 * kKept));
  CHECK(served.size() == 2);
}

TEST_CASE("what was asked before the marks begin may have been served") {
  ServedRequests served(1000);
  CHECK(served.MayHave(Mark(1), 999, 2000));
  CHECK_FALSE(served.MayHave(Mark(1), 1000, 2000));
  // It has waited for long: only the last moments of its leader are in doubt.
  CHECK_FALSE(served.MayHave(Mark(1), 0, 1000 + ServedRequests::kKeptMs));
}

TEST_CASE("the marks are bounded, and so is what is known then") {
  ServedRequests served(0);
  for (uint64_t i = 0; i < 3 * ServedRequests::kMaxMarks; ++i) {
    served.Add(Mark(i), 1 + static_cast<int64_t>(i / ServedRequests::kMaxMarks));
  }
  CHECK(served.size() <= 2 * ServedRequests::kMaxMarks);
  CHECK(served.MayHave(Mark(UINT64_MAX >> 20), 0, 10));
  CHECK_FALSE(served.MayHave(Mark(UINT64_MAX >> 20), 9, 10));
}

}  // namespace
}  // namespace holdfast::engine
