#include "partition/reply/follower_reads.h"

#include <doctest/doctest.h>

#include <utility>
#include <vector>

namespace holdfast::engine {
namespace {

// Notes the numbers of the callers that are called.
class CalledReads {
 public:
  void Add(int caller, uint64_t round, Patience patience = Patience::kLong, int64_t now_ms = 0) {
    reads.Add(round, patience, now_ms, [this, caller](bool) { called_.push_back(caller); });
  }
  std::vector<int> Serve(uint64_t applied) {
    while (FollowerReads::Then then = reads.TakeServable(applied)) then(true);
    return std::exchange(called_, {});
  }
  std::vector<int> Late(Patience patience, int64_t now_ms) {
    for (FollowerReads::Then& then : reads.TakeLate(patience, now_ms)) then(false);
    return std::exchange(called_, {});
  }

  FollowerReads reads;

 private:
  std::vector<int> called_;
};

TEST_CASE("a copy is current when it has the index that the caller's round has brought") {
  CalledReads copy;
  copy.Add(1, /*round=*/1);
  copy.Add(2, /*round=*/2);
  copy.Add(3, /*round=*/3);
  CHECK(copy.Serve(100).empty());
  copy.reads.Confirm(/*round=*/1, /*index=*/5, /*now_ms=*/0);
  CHECK(copy.Serve(4).empty());
  copy.reads.Confirm(/*round=*/2, /*index=*/9, /*now_ms=*/0);
  CHECK(copy.Serve(8) == std::vector{1});
  CHECK(copy.Serve(100) == std::vector{2});
  CHECK(copy.reads.TakeAll().size() == 1);
  CHECK(copy.reads.empty());
}

TEST_CASE("a brief caller is late long before a patient one, and the next isn't kept waiting") {
  CalledReads copy;
  copy.Add(1, /*round=*/1, Patience::kLong);
  copy.Add(2, /*round=*/1, Patience::kBrief);
  copy.reads.Confirm(/*round=*/1, /*index=*/5, /*now_ms=*/100);
  CHECK(copy.Late(Patience::kBrief, 100 + FollowerReads::kBriefLagMs - 1).empty());
  CHECK(copy.Late(Patience::kBrief, 100 + FollowerReads::kBriefLagMs) == std::vector{2});
  CHECK(copy.reads.Lags(Patience::kBrief, 4));
  CHECK_FALSE(copy.reads.Lags(Patience::kBrief, 5));
  CHECK_FALSE(copy.reads.Lags(Patience::kLong, 4));
  CHECK(copy.Late(Patience::kLong, 100 + FollowerReads::kMostLagMs - 1).empty());
  CHECK(copy.Late(Patience::kLong, 100 + FollowerReads::kMostLagMs) == std::vector{1});
}

TEST_CASE("only a brief caller gives up a round that isn't confirmed") {
  CalledReads copy;
  copy.Add(1, /*round=*/1, Patience::kLong);
  copy.Add(2, /*round=*/1, Patience::kBrief);
  CHECK(copy.Late(Patience::kBrief, FollowerReads::kBriefRoundMs) == std::vector{2});
  CHECK(copy.Late(Patience::kLong, 1'000'000).empty());
  CHECK_FALSE(copy.reads.Lags(Patience::kBrief, 0));
}

TEST_CASE("the callers that wait for a copy are bounded") {
  CalledReads copy;
  for (size_t i = 0; i < FollowerReads::kMaxReads; ++i) {
    REQUIRE_FALSE(copy.reads.full());
    copy.Add(0, /*round=*/1);
  }
  CHECK(copy.reads.full());
}

}  // namespace
}  // namespace holdfast::engine
