#include "partition/leadership.h"

#include "partition/fiber/fiber_run.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

raft::Standing ReadyIn(uint64_t term) {
  raft::Standing standing;
  standing.ready = true;
  standing.term = term;
  return standing;
}

TEST_CASE("a leader serves between its election and anything that ends it") {
  Leadership leadership;
  CHECK_FALSE(leadership.EndsWith({}));
  leadership.Elect(3);
  CHECK_FALSE(leadership.leads());
  CHECK(leadership.period() == 0);
  leadership.Lead(100);
  CHECK(leadership.serves());
  CHECK_FALSE(leadership.EndsWith(ReadyIn(3)));
  CHECK(leadership.EndsWith(ReadyIn(4)));
  CHECK(leadership.EndsWith({}));
  leadership.GiveUp();
  CHECK(leadership.leads());
  CHECK(leadership.leaves());
  CHECK_FALSE(leadership.serves());
  leadership.Lose();
  CHECK_FALSE(leadership.leaves());
  CHECK(leadership.term() == 0);
}

TEST_CASE("each time that a leader serves again is another period") {
  Leadership leadership;
  leadership.Elect(1);
  leadership.Lead(0);
  const uint64_t first = leadership.period();
  leadership.NoteTransfer(true);
  CHECK(leadership.period() == 0);
  leadership.NoteTransfer(false);
  const uint64_t second = leadership.period();
  CHECK(second > first);
  leadership.Lose();
  leadership.Elect(2);
  leadership.Lead(0);
  CHECK(leadership.period() > second);
}

TEST_CASE("a leader that has seen an aborted part doesn't serve again in its term") {
  using enum Leadership::State;
  for (const auto next : {kElected, kLeads, kGivesUp})
    CHECK_FALSE(Leadership::MayFollow(kGivesUp, next));
  CHECK_FALSE(Leadership::MayFollow(kFollows, kLeads));
}

TEST_CASE(
    "a run that has failed restarts from its beginning, and a reserved partition runs nothing") {
  CHECK_FALSE(RunPhase::MayFollow(RunPhase::kFailed, RunPhase::kGoesOn));
  CHECK(RunPhase::MayFollow(RunPhase::kFailed, RunPhase::kAnew));
  for (const auto next :
       {RunPhase::kBegins, RunPhase::kGoesOn, RunPhase::kFailed, RunPhase::kAnew}) {
    CHECK_FALSE(RunPhase::MayFollow(RunPhase::kReserved, next));
    CHECK_FALSE(RunPhase::MayFollow(RunPhase::kReturns, next));
  }
}

}  // namespace
}  // namespace holdfast::engine
