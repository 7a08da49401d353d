#include "cluster/split/shape_policy.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <set>

namespace holdfast::cluster {
namespace {

using WishKind = ShapePolicy::Wish::Kind;

// A node whose slots are all asked for alike.
class EvenlyBusyNode {
 public:
  explicit EvenlyBusyNode(uint32_t cores) {
    now.cores = cores;
    now.partitions.push_back({.slots = {0, kSlots - 1}, .leads = true});
  }

  std::optional<ShapePolicy::Wish> Pass(uint32_t hot_slot_percent = 0, uint32_t over_slots = 0) {
    now.at_ms += 10'000;
    for (PartitionFigures& one : now.partitions) {
      one.ns += std::min<uint64_t>(uint64_t{one.slots.size()} * ns_a_slot, 10'000'000'000);
      one.heat.sampled = 1000;
      one.heat.middle_slot = static_cast<uint16_t>((one.slots.first + one.slots.last + 1) / 2);
      one.heat.of_hot_slot = one.heat.of_hot_key = hot_slot_percent;
      one.heat.over_slots = over_slots;
    }
    return policy_.EndPeriod(now);
  }
  // The new one goes to the next free core.
  void Split(const ShapePolicy::Wish& wish) {
    const auto old = std::ranges::find(now.partitions, wish.number, &PartitionFigures::number);
    const auto count = static_cast<uint32_t>(now.partitions.size());
    const PartitionFigures upper{2 * count, count, {wish.slot, old->slots.last}, count, true};
    *old = {2 * count + 1,
            old->number,
            {old->slots.first, static_cast<uint16_t>(wish.slot - 1)},
            old->core,
            true};
    now.partitions.insert(old + 1, upper);
  }

  NodeFigures now;
  uint64_t ns_a_slot = 2'000'000;  // in a period; three cores' worth for all

 private:
  ShapePolicy policy_;
};

TEST_CASE("a sudden load splits a partition at the end of its first whole period") {
  EvenlyBusyNode node(4);
  // Half of a core is no reason, however long it lasts.
  node.ns_a_slot = 300'000;
  for (int period = 0; period < 100; ++period) REQUIRE_FALSE(node.Pass().has_value());
  node.ns_a_slot = 0;
  REQUIRE_FALSE(node.Pass().has_value());
  node.ns_a_slot = 120'000;  // the load begins at the end of this period
  REQUIRE_FALSE(node.Pass().has_value());
  node.ns_a_slot = 500'000;
  CHECK(node.Pass().value().kind == WishKind::kSplit);
}

TEST_CASE("a busy partition is split until each core has one, within two minutes") {
  EvenlyBusyNode node(4);
  for (int period = 1; period <= 1000; ++period) {
    const auto wish = node.Pass();
    if (!wish.has_value()) continue;
    REQUIRE(wish->kind == WishKind::kSplit);
    REQUIRE((period >= 2 && period < 12));
    node.Split(*wish);
  }
  REQUIRE(node.now.partitions.size() == 4);
  for (const PartitionFigures& one : node.now.partitions) CHECK(one.slots.size() == kSlots / 4);
}

TEST_CASE("one hot key is told of once, and splits nothing") {
  EvenlyBusyNode node(4);
  int told = 0;
  for (int period = 0; period < 100; ++period) {
    const auto wish = node.Pass(/*hot_slot_percent=*/90);
    if (!wish.has_value()) continue;
    CHECK((wish->kind == WishKind::kTell && wish->why.find("one key") != std::string::npos));
    ++told;
  }
  CHECK(told == 1);
}

TEST_CASE("nor is a partition split whose requests combine keys, or that has the only core") {
  EvenlyBusyNode combining(4);
  EvenlyBusyNode small(1);
  for (int period = 0; period < 100; ++period) {
    CHECK_FALSE(combining.Pass(0, /*over_slots=*/30).has_value());
    CHECK_FALSE(small.Pass().has_value());
  }
}

TEST_CASE("of two busy partitions on one core, the second goes to another one") {
  EvenlyBusyNode node(2);
  node.now.partitions = {{0, 0, {0, 8191}, 0, true}, {1, 1, {8192, kSlots - 1}, 0, true}};
  std::optional<ShapePolicy::Wish> wish;
  for (uint64_t period = 0; period < ShapePolicy::kBusyPeriods; ++period) wish = node.Pass();
  REQUIRE(wish.has_value());
  CHECK((wish->kind == WishKind::kOtherCore && wish->number == 1));
}

TEST_CASE("a split that is refused again and again keeps no other one waiting") {
  EvenlyBusyNode node(1);
  node.now.partitions = {{0, 0, {0, 8191}, 0, true}, {1, 1, {8192, kSlots - 1}, 0, true}};
  for (PartitionFigures& one : node.now.partitions) one.halving_slot = one.slots.last;
  std::set<uint32_t> wished;
  for (int period = 0; period < 10; ++period) wished.insert(node.Pass().value().number);
  CHECK(wished.size() == 2);
}

TEST_CASE("idle neighbours are merged, but not while one stays where it was put") {
  NodeFigures now;
  now.max_bytes = 1000;
  now.partitions = {{0, 0, {0, 8191}, 0, true}, {1, 1, {8192, kSlots - 1}, 0, true}};
  now.partitions[1].was_moved = true;
  ShapePolicy policy;
  for (uint64_t period = 0; period < 2 * ShapePolicy::kIdlePeriods; ++period) {
    now.at_ms += 10'000;
    REQUIRE_FALSE(policy.EndPeriod(now).has_value());
  }
  now.at_ms += 10'000;
  now.partitions[1].was_moved = false;
  const auto wish = policy.EndPeriod(now);
  REQUIRE(wish.has_value());
  CHECK((wish->kind == WishKind::kMerge && wish->number == 0));
}

}  // namespace
}  // namespace holdfast::cluster
