#include "engine/store/store_delay.h"

#include "engine/store/caught_up.h"
#include "storage/fs/sim_file_system.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

TEST_CASE("a standby's store takes what is old enough, and the oldest when room is short") {
  StoreDelay delay;
  data::PersistJob pending;
  // Entry i comes at the time 10 * i.
  for (uint64_t i = 1; i <= 2 * StoreDelay::kMaxMarks; ++i) {
    data::PersistJob one;
    one.payloads = {std::make_shared<const std::string>("x")};
    one.positions = {{i, 1}};
    one.applied_index = i;
    one.applied_term = one.bytes = one.load = 1;
    if (i == 4) one.membership = one.payloads[0];
    data::AppendJob(&pending, one);
    delay.Mark(pending, static_cast<int64_t>(10 * i));
  }
  const auto take = [&](uint64_t stored, int64_t until_ms, bool needs_room) {
    return delay.Take(&pending, stored, until_ms, needs_room).value_or(data::PersistJob());
  };
  CHECK(take(0, 9, false).applied_index == 0);
  const data::PersistJob old = take(0, 39, false);
  CHECK((old.applied_index == 3 && old.payloads.size() == 3 && old.membership == nullptr));
  const data::PersistJob oldest = take(3, 39, true);
  CHECK((oldest.applied_index == 4 && oldest.membership != nullptr));
  CHECK(take(9, 90, false).applied_index == 0);
  CHECK(take(9, 4000, false).applied_index == StoreDelay::kMaxMarks - 1);
  CHECK(take(StoreDelay::kMaxMarks - 1, INT64_MAX, false).applied_index == pending.applied_index);
  CHECK((pending.bytes == 0 && pending.load == 0));
}

TEST_CASE("what was folded before a node became a standby is taken whole, when it is old enough") {
  StoreDelay delay;
  data::PersistJob pending;
  pending.applied_index = 3;
  delay.Mark(pending, 10);
  pending.applied_index = pending.folded.last_index = 7;
  delay.Mark(pending, 20);
  CHECK_FALSE(delay.Take(&pending, /*stored_index=*/0, 19, /*needs_room=*/false).has_value());
  const auto job = delay.Take(&pending, /*stored_index=*/0, 20, /*needs_room=*/false);
  CHECK((job.has_value() && job->applied_index == 7 && job->folded.last_index == 7));
}

TEST_CASE("a standby's times are read as they were written, or not at all") {
  storage::SimFileSystem fs;
  REQUIRE(fs.CreateDirectory("d").ok());
  const std::map<uint32_t, int64_t> times = {{0, 1'800'000'000'000}, {7, 5}};
  REQUIRE(WriteCaughtUp(&fs, "d", times).ok());
  CHECK(ReadCaughtUp(&fs, "d").value() == times);
  const std::string bytes = storage::ReadFile(&fs, "d/caught-up").value();
  for (size_t i = 0; i < bytes.size(); ++i) {
    std::string damaged = bytes;
    damaged[i] ^= 1;
    REQUIRE(storage::WriteFileAtomically(&fs, "d/caught-up", damaged).ok());
    CHECK(!ReadCaughtUp(&fs, "d").ok());
  }
  REQUIRE(WriteCaughtUp(&fs, "d", {}).ok());
  CHECK(ReadCaughtUp(&fs, "d").value().empty());
}

}  // namespace
}  // namespace holdfast::engine
