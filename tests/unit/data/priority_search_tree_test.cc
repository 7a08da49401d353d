#include "data/objects/priority_search_tree.h"

#include <doctest/doctest.h>

#include <compare>
#include <cstdint>
#include <map>
#include <vector>

#include "base/rng.h"

namespace holdfast::data {
namespace {

struct ScoredEntry {
  uint64_t place = 0;
  uint64_t score = 0;

  bool IsBefore(const ScoredEntry& other) const { return place < other.place; }
  bool IsBetter(const ScoredEntry& other) const { return score > other.score; }
};

TEST_CASE("a priority search tree finds what a sorted list has, and looks at little else") {
  Rng rng(1);
  PrioritySearchTree<ScoredEntry> tree;
  std::map<uint64_t, uint64_t> model;
  for (uint64_t step = 0; step < 6000; ++step) {
    // First in their order, which a tree without balance takes worst.
    const ScoredEntry entry{step < 2000 ? step : rng.Below(2000), rng.Below(1000)};
    if (model.erase(entry.place) > 0) {
      tree.Erase(entry);
    } else {
      tree.Insert(entry);
      model[entry.place] = entry.score;
    }
    if (step % 10 != 0) continue;
    const uint64_t from = rng.Below(2000);
    const uint64_t to = from + rng.Below(2000);
    const uint64_t least = 1000 - rng.Below(1 + rng.Below(100));
    std::vector<uint64_t> expected;
    for (const auto& [place, score] : model) {
      if (place >= from && place < to && score >= least) expected.push_back(place);
    }
    std::vector<uint64_t> found;
    size_t looks = 0;
    tree.Visit(
        [&](const ScoredEntry& one) {
          ++looks;
          if (one.place < from) return std::strong_ordering::less;
          return one.place < to ? std::strong_ordering::equal : std::strong_ordering::greater;
        },
        [least](const ScoredEntry& one) { return one.score >= least; },
        [&found](const ScoredEntry& one) { found.push_back(one.place); });
    REQUIRE(found == expected);
    REQUIRE(tree.size() == model.size());
    REQUIRE(looks <= 40 * (found.size() + 2));
  }
}

}  // namespace
}  // namespace holdfast::data
