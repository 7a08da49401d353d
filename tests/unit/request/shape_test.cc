#include "request/shape.h"

#include <doctest/doctest.h>

#include <set>

#include "base/rng.h"
#include "request/slot_map.h"

namespace holdfast::engine {
namespace {

TEST_CASE("a split gives the new partition the next number, and both halves new groups") {
  Shape shape = Shape::Founded(4);
  CHECK_FALSE(SlotMap::Of(shape).IsSealed(5));  // as a node has it that is late
  const uint32_t change = shape.PlanSplit(1, 6000).value();
  const SlotMap planned = SlotMap::Of(shape);
  CHECK(planned.OfSlot(6000).id == 1);
  CHECK(planned.Get(1).is_to_be_sealed);
  CHECK_FALSE((planned.Serves(5) || planned.IsSealed(5)));
  CHECK_FALSE(shape.PlanMerge(0).ok());
  shape.Finish(change);
  const SlotMap done = SlotMap::Of(shape);
  CHECK((done.OfSlot(5999).number == 1 && done.OfSlot(5999).id == 6));
  CHECK((done.OfSlot(6000).number == 5 && done.OfSlot(6000).id == 5));
  CHECK((done.IsSealed(1) && done.Find(1) != nullptr));
  shape.Drop(change, "too late");
  CHECK(shape.HasGroup(5));
  shape.Close(change);
  CHECK((SlotMap::Of(shape).IsSealed(1) && !shape.HasGroup(1)));
}

TEST_CASE("whatever is done to a shape, each slot has one partition and no id comes back") {
  Rng rng(1);
  Shape shape = Shape::Founded(3);
  std::set<uint32_t> gone;
  for (int step = 0; step < 3000; ++step) {
    const std::vector<data::Share> before = shape.AllGroups();
    const data::Share share = shape.partitions[rng.Below(shape.partitions.size())];
    const uint32_t change =
        shape.changes.empty() ? 0 : shape.changes[rng.Below(shape.changes.size())].repartition.id();
    const uint64_t choice = rng.Below(9);
    if (choice == 0)
      (void)shape.PlanSplit(share.id, static_cast<uint16_t>((share.first + share.last) / 2));
    if (choice == 1) (void)shape.PlanMerge(share.id);
    if (choice == 2) (void)shape.PlanRenewal(share.id);
    if (choice == 3) shape.Drop(change, "why not");
    if (choice == 4 || choice == 5) shape.Finish(change);
    if (choice > 5) shape.Close(change);
    ++shape.version;
    REQUIRE(Shape::Decode(shape.Encode(), 3).value() == shape);
    std::set<uint32_t> numbers = {shape.founded};
    for (const data::Share& one : shape.partitions) REQUIRE(numbers.insert(one.number).second);
    for (const data::Share& one : shape.AllGroups()) REQUIRE_FALSE(gone.contains(one.id));
    for (const data::Share& one : before) {
      if (!shape.HasGroup(one.id)) gone.insert(one.id);
    }
  }
  CHECK(gone.size() > 300);
}

TEST_CASE("a damaged shape is refused") {
  Shape shape = Shape::Founded(2);
  shape.version = 1;
  const std::string bytes = shape.Encode();
  for (size_t size = 1; size < bytes.size(); ++size) {
    CHECK_FALSE(Shape::Decode(bytes.substr(0, size), 2).ok());
  }
  ++shape.partitions[1].first;
  CHECK_FALSE(Shape::Decode(shape.Encode(), 2).ok());
}

}  // namespace
}  // namespace holdfast::engine
