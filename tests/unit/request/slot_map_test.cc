#include "request/slot_map.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

using Rows = std::vector<SlotMap::Row>;

TEST_CASE("a new keyspace has the ranges, ids and cores of every directory so far") {
  for (const uint32_t count : {1u, 2u, 3u, 7u, 16u, 1000u, 1024u}) {
    const SlotMap map = SlotMap::Founded(count, 3);
    CHECK(map.partitions().size() == count);
    CHECK(map.is_divided() == (count > 1));
    CHECK(map.meta().id == count);
    CHECK(map.meta().core == 0);
    size_t wrong = 0;
    for (uint16_t slot = 0; slot < kSlots; ++slot) {
      const SlotMap::Row& row = map.OfSlot(slot);
      // As 0.1.0 and 0.2.0 calculate it.
      const uint64_t number = uint64_t{slot} * count / 16384;
      wrong += row.id == number && row.core == number % 3 && row.slots.Has(slot) ? 0 : 1;
    }
    CHECK(wrong == 0);
  }
}

TEST_CASE("ids tell nothing of slots") {
  const Rows rows = {{9, {0, 99}, 0}, {2, {100, 100}, 2}, {700, {101, 16383}, 0, 4}, {4}};
  const SlotMap map = SlotMap::Make(rows, 701, 4).value();
  CHECK(map.first().id == 9);
  CHECK(map.meta().id == 4);
  CHECK(map.OfSlot(99).id == 9);
  CHECK(map.OfSlot(100).id == 2);
  CHECK(map.OfKey("foo").id == 700);
  CHECK(map.FindNumber(4)->id == 700);
  CHECK(map.PositionOf(2) == 1);
  CHECK(map.partition_ids() == std::vector<uint32_t>{2, 9, 700});
  CHECK(map.group_ids() == std::vector<uint32_t>{2, 4, 9, 700});
  CHECK(map.Find(0) == nullptr);
  CHECK(map.Find((uint64_t{1} << 32) + 2) == nullptr);
  CHECK(map.HasPartitionOn(2));
  CHECK_FALSE(map.HasPartitionOn(1));
  CHECK(map.OfSlots({100, 100}).size() == 1);
  CHECK(map.OfSlots({99, 101}).size() == 3);
  CHECK(map.OfSlots({100, 16383}).front().id == 2);
}

TEST_CASE("a map gives each slot one partition, and no id twice") {
  const auto refuses = [](const Rows& rows) { return !SlotMap::Make(rows, 10, 1).ok(); };
  CHECK_FALSE(refuses({{0, {0, 5}}, {1, {6, 16383}}, {2}}));
  CHECK(refuses({{0}}));
  CHECK(refuses({{0, {0, 5}}, {1, {7, 16383}}, {2}}));
  CHECK(refuses({{0, {0, 5}}, {1, {5, 16383}}, {2}}));
  CHECK(refuses({{0, {0, 5}}, {1, {6, 16382}}, {2}}));
  CHECK(refuses({{0, {0, 5}}, {3, {6, 5}}, {1, {6, 16383}}, {2}}));
  CHECK(refuses({{0, {0, 5}}, {0, {6, 16383}}, {2}}));
  CHECK(refuses({{0, {0, 5}}, {1, {6, 16383}}, {1}}));
  CHECK(refuses({{0, {0, 5}}, {10, {6, 16383}}, {2}}));  // it may be given later
  CHECK(refuses({{0, {0, 5}, 1}, {1, {6, 16383}}, {2}}));
}

TEST_CASE("maps that have a partition in common see the same leader and voters") {
  const SlotMap before = SlotMap::Founded(2);
  const SlotMap after =
      SlotMap::Make({before.groups().begin(), before.groups().end()}, 3, 2).value();
  before.Get(1).standing->NoteLeader(77, /*leads=*/true);
  before.Get(1).standing->NoteVoters({77, 78});
  CHECK(after.Get(1).standing->leader() == 77);
  CHECK(after.Get(1).standing->leads());
  CHECK(after.Get(1).standing->voters() == std::vector<uint64_t>{77, 78});
  CHECK(after.Get(0).standing->leader() == 0);
}

}  // namespace
}  // namespace holdfast::engine
