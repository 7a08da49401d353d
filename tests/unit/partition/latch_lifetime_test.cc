#include "partition/txn/latch_lifetime.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

TEST_CASE("latches last longer for a while after a coordinator has outlived its latch") {
  const data::TxnId slow{1, 1};
  const data::TxnId other{2, 1};
  LatchLifetime lifetime;
  const auto length_at = [&](int64_t now_ms) { return lifetime.EndOfNew(now_ms) - now_ms; };
  lifetime.NoteLapsed(slow, /*granted_ms=*/10'000);
  lifetime.NoteStep(other, 12'000);
  CHECK(length_at(12'000) == LatchLifetime::kUsualMs);
  lifetime.NoteStep(slow, 13'000);
  CHECK(length_at(13'000) == 6000);
  CHECK(length_at(18'999) == 6000);
  CHECK(length_at(19'000) == LatchLifetime::kUsualMs);
  lifetime.NoteStep(slow, 20'000);
  CHECK(length_at(20'000) == LatchLifetime::kUsualMs);
  lifetime.NoteLapsed(other, /*granted_ms=*/20'000);
  lifetime.NoteStep(other, 120'000);
  CHECK(length_at(120'000) == LatchLifetime::kLongestMs);
}

}  // namespace
}  // namespace holdfast::engine
