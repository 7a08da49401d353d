// Requests that wait for keys at a leader, and what others notice of them.
#include "engine/route/router.h"
#include "router_model.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

TEST_CASE("a blocked request waits on at the next leader, for the rest of its time") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("b1");
  model.Settle();
  model.Advance(60'000);
  CHECK(model.AnswerOf("b1").empty());
  model.StepDown(2);
  model.Settle();
  CHECK(model.router.held(0) == 1);
  model.Connect(3);
  model.Lead(3);
  model.Advance(1500);
  model.Hint(3);
  model.Settle();
  CHECK(model.nodes[3].pending.size() == 1);
  CHECK(model.last_waited_ms == 61'500);
  CHECK(model.AnswerOf("b1").empty());
}

TEST_CASE("a lock that has waited for longer than its lease waits on at the next leader") {
  Led led;
  RouterModel& model = led.model;
  model.repeat_for_ms = 1000;
  model.Submit("bo1");
  model.Settle();
  model.Advance(60'000);
  model.StepDown(2);
  model.Hint(0);
  model.Settle();
  model.Advance(Router::kRetryMs);
  CHECK(model.router.held(0) == 1);
}

TEST_CASE("a lock that a second leader may have proposed is in doubt without a third one") {
  Led led;
  RouterModel& model = led.model;
  model.repeat_for_ms = 10'000;
  model.Submit("bo1");
  model.Settle();
  model.Advance(60'000);
  model.Break(led.link);
  model.Connect(3);
  model.Lead(3);
  model.Hint(3);
  model.Settle();
  model.StepDown(3);
  model.Hint(0);
  model.Settle();
  model.Advance(model.retry_timeout_ms);
  CHECK(model.AnswerOf("bo1") == kInDoubt);
}

TEST_CASE("a request that a leader keeps waiting holds up none that it has refused") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("b1");
  model.Settle();
  model.Lead(2);  // after a transfer that has failed
  model.Submit("w1");
  model.Settle();
  CHECK(model.nodes[2].pending.size() == 1);
  model.Advance(Router::kAbandonMs + Router::kRetryMs);
  model.Settle();
  model.Commit(2);
  model.Settle();
  CHECK(model.AnswerOf("w1") == "+0");
  model.Serve(2);
  model.Commit(2);
  model.Settle();
  CHECK(model.AnswerOf("b1") == "+1");
  CHECK(model.router.idle());
}

TEST_CASE("requests that wait at the leader don't fill their lane") {
  Led led;
  RouterModel& model = led.model;
  for (size_t i = 0; i < Router::kMaxLaneRequests; ++i) model.Submit("b" + std::to_string(i));
  CHECK(model.router.requests() == Router::kMaxLaneRequests);
  CHECK_FALSE(model.router.Full(0, 1));
  CHECK(model.router.busy(0));
}

}  // namespace
}  // namespace holdfast::engine
