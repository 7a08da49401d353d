// Requests that a node has when it leads no more, and those that wait behind them.
#include "engine/route/router.h"
#include "request/txn_message.h"
#include "router_model.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

using Names = std::vector<std::string>;

std::shared_ptr<Routed> TxnStep() {
  auto step = std::make_shared<Routed>();
  step->request.type = PeerRequestType::kDistributed;
  step->request.txn = std::make_shared<const TxnMessage>(TxnMessage{{1, 1}, TxnRelease()});
  return step;
}

TEST_CASE("a former leader that says nothing is not waited for") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("w1");
  model.Submit("r2");
  model.Connect(3);
  model.Lead(3);
  model.Hint(3);
  model.Submit("w3");
  CHECK(model.answers.empty());
  model.Advance(1);
  CHECK(model.AnswerOf("w1") == kInDoubt);
  model.DeliverOut(3 - 1);
  model.DeliverOut(3 - 1);
  model.Commit(3);
  CHECK(model.executed == Names{"r2", "w3"});
  model.Settle();  // what the old one says at last changes nothing
  CHECK(model.answers.size() == 3);
}

TEST_CASE("a request that was repeated elsewhere doesn't run when its former leader is back") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("b1");  // it stays on its way
  const uint64_t other = model.Connect(3);
  model.StepDown(2);
  model.Lead(3);
  model.Hint(3);
  model.Advance(Router::kAbandonMs);
  model.DeliverOut(other);
  model.Serve(3);
  model.Commit(3);
  model.StepDown(3);
  model.Lead(2);
  model.Settle();
  model.Serve(2);
  model.Commit(2);
  CHECK(model.executed == Names{"b1"});
}

TEST_CASE("a read isn't repeated behind a later read of its connection") {
  Led led;
  RouterModel& model = led.model;
  for (const char* name : {"r1", "r2", "r3"}) model.Submit(name);
  model.Settle();
  model.Commit(2);
  model.links[led.link].in.pop_front();  // only the second reply arrives
  model.DeliverIn(led.link);
  model.Break(led.link);
  CHECK(model.AnswerOf("r1") == kOvertaken);
  CHECK(model.AnswerOf("r3").empty());
}

TEST_CASE("a former leader that lives has half of the retry timeout to answer") {
  Led led;
  RouterModel& model = led.model;
  model.peers_live = true;
  model.Submit("w1");
  model.DeliverOut(led.link);
  model.Commit(2);
  model.Connect(3);
  model.Lead(3);
  model.Hint(3);
  model.Submit("w2");
  model.Advance(model.retry_timeout_ms / 2 - 2 * Router::kRetryMs);
  CHECK(model.answers.empty());
  bool is_lost = true;
  SUBCASE("it answers") { is_lost = false; }
  SUBCASE("it doesn't") { model.Advance(2 * Router::kRetryMs); }
  SUBCASE("a step of a distributed transaction waits behind it") {
    model.router.Submit(TxnStep());
    model.Advance(1);
    CHECK(model.AnswerOf("w1") == kInDoubt);
    return;
  }
  SUBCASE("it falls silent") {
    model.peers_live = false;
    model.Advance(Router::kRetryMs);
  }
  model.Settle();
  model.Commit(3);
  model.Settle();
  CHECK(model.answers.size() == 2);
  CHECK((model.AnswerOf("w1") == kInDoubt) == is_lost);
  CHECK(model.executed == Names{"w1", "w2"});
}

TEST_CASE(
    "steps of distributed transactions don't wait behind what a group that has ended still has") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("w1");
  model.DeliverOut(led.link);
  model.Commit(2);
  model.is_sealed = true;
  model.Hint(raft::kNoNode);
  model.Submit("w2");
  model.router.Submit(TxnStep());
  CHECK(model.passed_on == 1);
  CHECK(model.router.held(0) == 1);
  model.Settle();
  CHECK(model.passed_on == 2);
  CHECK_FALSE(model.router.busy(0));
}

TEST_CASE("refusals don't prolong the time in which a write may be repeated") {
  Led led;
  RouterModel& model = led.model;
  model.repeat_for_ms = 300;
  model.Submit("o1");
  model.Settle();
  model.Break(led.link);
  model.StepDown(2, /*proposed=*/1, /*kept=*/1);
  model.Connect(2);
  for (int i = 0; i < 3; ++i) {
    model.Settle();
    CHECK(model.AnswerOf("o1").empty());
    model.Advance(100);
  }
  CHECK(model.AnswerOf("o1") == kInDoubt);
}

}  // namespace
}  // namespace holdfast::engine
