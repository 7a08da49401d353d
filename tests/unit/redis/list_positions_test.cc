#include "redis/list_positions.h"

#include <algorithm>
#include <vector>

#include "base/rng.h"
#include "data/objects/list_object.h"

#include <doctest/doctest.h>

namespace holdfast::redis {
namespace {

constexpr int64_t kGap = data::ListObject::kGap;

TEST_CASE("positions of a list are found at the right index, whatever came and went") {
  Rng rng(3);
  for (int list = 0; list < 200; ++list) {
    ListPositions positions;
    std::vector<int64_t> expected;  // sorted
    for (int step = 0; step < 200; ++step) {
      const uint64_t kind = rng.Below(10);
      if (kind < 6 || expected.empty()) {
        int64_t position = 0;
        if (expected.empty()) {
          position = 0;
        } else if (kind < 2) {
          position = expected.front() - kGap;
        } else if (kind < 4) {
          position = expected.back() + kGap;
        } else {
          // Between two neighbours, or behind all.
          const size_t at = rng.Below(expected.size());
          const int64_t next = at + 1 < expected.size() ? expected[at + 1] : expected[at] + kGap;
          position = expected[at] + (next - expected[at]) / 2;
        }
        const auto place = std::lower_bound(expected.begin(), expected.end(), position);
        if (place != expected.end() && *place == position) continue;
        const ListPositions::Rank found = positions.Find(position);
        CHECK_FALSE(found.taken);
        CHECK(found.index == static_cast<uint64_t>(place - expected.begin()));
        expected.insert(place, position);
        positions.Insert(position);
      } else {
        const size_t at =
            kind < 8 ? (kind == 6 ? 0 : expected.size() - 1) : rng.Below(expected.size());
        const ListPositions::Rank found = positions.Find(expected[at]);
        CHECK(found.taken);
        CHECK(found.index == at);
        positions.Erase(expected[at]);
        expected.erase(expected.begin() + static_cast<std::ptrdiff_t>(at));
      }
      REQUIRE(positions.size() == expected.size());
    }
  }
}

}  // namespace
}  // namespace holdfast::redis
