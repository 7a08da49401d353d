#include "engine/route/router.h"

#include "base/numbers.h"
#include "router_model.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

using Names = std::vector<std::string>;

TEST_CASE("requests go to the leader without waiting for each other") {
  Led led;
  RouterModel& model = led.model;
  CHECK_FALSE(model.router.Direct(0));
  model.Submit("w1");
  model.Submit("r2");
  model.Submit("w3");
  CHECK(model.links[led.link].out.size() == 3);
  model.Settle();
  model.Commit(2);
  model.Settle();
  CHECK(model.executed == Names{"w1", "r2", "w3"});
  CHECK(model.answers.size() == 3);
  CHECK(model.AnswerOf("w3") == "+2");
  CHECK_FALSE(model.router.busy(0));
  CHECK(model.router.bytes() == 0);
}

TEST_CASE("requests are held until there is a leader, and then run in order") {
  RouterModel model;
  model.Submit("w1");
  model.Submit("w2");
  CHECK(model.router.held(0) == 2);
  model.Lead(3);
  model.Hint(3);
  CHECK(model.router.held(0) == 2);  // no link yet
  model.Connect(3);
  CHECK(model.router.held(0) == 0);
  model.Settle();
  model.Commit(3);
  model.Settle();
  CHECK(model.executed == Names{"w1", "w2"});
}

TEST_CASE("held requests are answered at their deadline: nothing was applied") {
  RouterModel model;
  model.Submit("w1");
  model.Advance(1999);
  CHECK(model.AnswerOf("w1").empty());
  model.Submit("w2");
  model.Advance(1);
  CHECK(model.AnswerOf("w1") == kClusterDown);
  CHECK(model.AnswerOf("w2").empty());
  model.Hint(2);  // known, and can't be reached
  model.Advance(1999);
  CHECK(model.AnswerOf("w2") == kTryAgain);
  CHECK_FALSE(model.router.busy(0));
  model.retry_timeout_ms = 0;
  model.Submit("w3");
  model.Advance(0);
  CHECK(model.AnswerOf("w3") == kTryAgain);
}

TEST_CASE("a request that has come back has its deadline, however long others are outstanding") {
  Led led;
  RouterModel& model = led.model;
  model.two_clients = true;
  model.Submit("w1");
  model.Submit("w2");
  model.StepDown(2);
  model.DeliverOut(led.link, /*overtaking=*/true);  // w2 is refused
  model.DeliverIn(led.link);
  model.Advance(1999);
  CHECK(model.AnswerOf("w2").empty());
  model.Advance(1);
  CHECK(model.AnswerOf("w2") == kTryAgain);
  CHECK(model.AnswerOf("w1").empty());
}

TEST_CASE("a leader that refuses one request refuses all behind it, also when it leads again") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("w1");
  model.Submit("w2");
  model.DeliverOut(led.link);
  model.Commit(2);
  model.StepDown(2);
  model.DeliverOut(led.link);  // w2 is refused
  model.Submit("w3");
  model.Lead(2);
  model.DeliverOut(led.link);  // w3 must not overtake it
  model.Submit("w4");
  model.Settle();
  CHECK(model.executed == Names{"w1"});
  model.Advance(Router::kRetryMs);
  model.Settle();
  model.Commit(2);
  model.Settle();
  CHECK(model.executed == Names{"w1", "w2", "w3", "w4"});
  CHECK(model.stats()->forwarded_refused == 3);
}

TEST_CASE("a node that doesn't lead is asked again after a pause, another one at once") {
  Led led;
  RouterModel& model = led.model;
  model.StepDown(2);
  model.Submit("w1");
  model.DeliverOut(led.link);
  model.DeliverIn(led.link);
  CHECK(model.router.held(0) == 1);
  CHECK(model.links[led.link].out.empty());
  const uint64_t other = model.Connect(3);
  model.Lead(3);
  model.Hint(3);
  CHECK(model.links[other].out.size() == 1);
}

TEST_CASE("when a link breaks, writes are in doubt and reads are repeated in front") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("r1");
  model.Submit("w2");
  model.Submit("r3");
  model.DeliverOut(led.link);
  model.Break(led.link);
  CHECK(model.AnswerOf("w2") == kInDoubt);
  CHECK(model.AnswerOf("r1") == kOvertaken);  // it might see w2
  CHECK(model.AnswerOf("r3").empty());
  model.Submit("w4");
  const uint64_t link = model.Connect(2);
  CHECK(model.links[link].out.size() == 2);
  model.Settle();
  model.StepDown(2);
  model.Lead(2);
  model.Settle();
  model.Advance(Router::kRetryMs);
  model.Settle();
  model.Commit(2);
  model.Settle();
  CHECK(model.executed == Names{"r3", "w4"});
  CHECK(model.stats()->forwarded_in_doubt == 1);
}

TEST_CASE("a read isn't repeated behind a write of its client that is repeated, too") {
  for (const bool two_clients : {false, true}) {
    Led led;
    RouterModel& model = led.model;
    model.two_clients = two_clients;
    model.Submit("r1");
    model.Submit("o2");
    model.Break(led.link);
    CHECK(model.AnswerOf("r1") == (two_clients ? "" : kOvertaken));
    CHECK(model.AnswerOf("o2").empty());
  }
}

TEST_CASE("what a node has lost by stepping down: proposed writes are in doubt, the rest goes on") {
  Led led;
  RouterModel& model = led.model;
  for (const char* name : {"w1", "r2", "w3"}) model.Submit(name);
  while (model.DeliverOut(led.link)) {
  }
  model.StepDown(2, 1, 0);
  const uint64_t other = model.Connect(3);
  model.Lead(3);
  model.Hint(3);
  CHECK(model.links[other].out.empty());  // node 2 hasn't answered yet
  model.Settle();
  CHECK(model.AnswerOf("w1") == kInDoubt);
  model.Commit(3);
  model.Settle();
  CHECK(model.executed == Names{"r2", "w3"});
}

TEST_CASE("leadership comes here when nothing is outstanding elsewhere, and goes with a fence") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("w1");
  model.StepDown(2);
  model.Lead(1);
  model.router.LeaderChanged(0);
  model.Submit("w2");
  CHECK(model.to_core.empty());
  model.Settle();  // w1 is refused
  model.Commit(1);
  model.Settle();
  CHECK(model.executed == Names{"w1", "w2"});
  CHECK(model.router.Direct(0));
  // By the mailbox of the partition's core: what is refused there comes back in order.
  model.Submit("w3");
  model.StepDown(1);
  model.Lead(2);
  model.Hint(2);
  model.Submit("w4");
  CHECK(model.links[led.link].out.empty());
  model.Submit("w5");
  model.Settle();
  model.Commit(2);
  model.Settle();
  CHECK(model.executed == Names{"w1", "w2", "w3", "w4", "w5"});
}

TEST_CASE("a read whose leader vanished is repeated once at most") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("r1");
  model.Break(led.link);
  model.Lead(2);
  const uint64_t second = model.Connect(2);
  CHECK(model.links[second].out.size() == 1);
  model.Submit("r2");
  model.Break(second);
  model.Lead(2);
  CHECK(model.AnswerOf("r1") == kLeadersLost);
  CHECK(model.AnswerOf("r2").empty());
  const uint64_t third = model.Connect(2);
  CHECK(model.links[third].out.size() == 1);
  // A leader that says nothing any more counts as well.
  model.Connect(3);
  model.Lead(3);
  model.Hint(3);
  model.Advance(Router::kAbandonMs);
  CHECK(model.AnswerOf("r2") == kLeadersLost);
  CHECK_FALSE(model.router.busy(0));
}

TEST_CASE("a lock is repeated only while its lease lasts") {
  Led led;
  RouterModel& model = led.model;
  model.repeat_for_ms = 300;
  model.Submit("o1");
  model.DeliverOut(led.link);
  model.Advance(299);
  model.Break(led.link);
  CHECK(model.AnswerOf("o1").empty());
  model.Advance(1);  // no node to ask in time
  CHECK(model.AnswerOf("o1") == kInDoubt);
  const uint64_t link = model.Connect(2);
  model.Submit("o2");
  model.Advance(Router::kLostLinkMs);
  CHECK(model.DeliverOut(link));
  model.Advance(300);
  model.Break(link);
  CHECK(model.AnswerOf("o2") == kInDoubt);
}

TEST_CASE("a write that is safe to repeat is repeated once, and then in doubt") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("o1");
  model.Submit("w2");
  model.Break(led.link);
  CHECK(model.AnswerOf("w2") == kInDoubt);
  CHECK(model.AnswerOf("o1").empty());
  const uint64_t second = model.Connect(2);
  CHECK(model.links[second].out.size() == 1);
  model.Submit("o3");
  model.Break(second);
  CHECK(model.AnswerOf("o1") == kInDoubt);
  // The leader that vanished may have done it: nobody says that nothing was applied.
  model.Advance(model.retry_timeout_ms);
  CHECK(model.AnswerOf("o3") == kInDoubt);
  model.Submit("o4");
  model.Advance(model.retry_timeout_ms);
  CHECK(model.AnswerOf("o4") == kTryAgain);
  CHECK_FALSE(model.router.busy(0));
}

TEST_CASE("what a dying node had isn't sent to it by its other link") {
  Led led;
  RouterModel& model = led.model;
  model.two_clients = true;
  model.Submit("r1");
  model.Submit("b2");
  const uint64_t other = model.Connect(2);
  model.Break(led.link);
  CHECK(model.links[other].out.empty());
  model.Break(other);
  model.Connect(3);
  model.Lead(3);
  model.Hint(3);
  model.Settle();
  model.Serve(3);
  model.Commit(3);
  model.Settle();
  CHECK(model.AnswerOf("r1") == "+0");
  CHECK(model.AnswerOf("b2") == "+1");
  // Should it live, it is asked by that link after a pause.
  model.Submit("r3");
  const uint64_t second = model.Connect(3);
  model.Break(second - 1);
  CHECK(model.links[second].out.empty());
  model.Advance(Router::kLostLinkMs);
  CHECK(model.links[second].out.size() == 1);
}

TEST_CASE("what was refused, couldn't be confirmed or wasn't sent is no leader's loss") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("r1");
  model.Break(led.link);
  for (int i = 0; i < 5; ++i) {
    const uint64_t link = model.Connect(2);
    // Executed, but not confirmed.
    model.DeliverOut(link);
    model.StepDown(2);
    model.DeliverIn(link);
    // Refused.
    model.Advance(Router::kRetryMs);
    model.Settle();
    CHECK(model.router.held(0) == 1);
    model.Break(link);
    model.Lead(2);
  }
  CHECK(model.AnswerOf("r1").empty());
  model.Connect(2);
  model.Advance(Router::kRetryMs);
  model.Settle();
  model.Commit(2);
  model.Settle();
  CHECK(model.executed == Names{"r1"});
}

TEST_CASE("who waits at a leader that vanishes goes on waiting, unless two vanish when asked") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("l1");
  uint64_t link = led.link;
  for (int i = 0; i < 5; ++i) {
    model.Settle();
    model.Advance(RetryState::kOnlyWaitsMs + 1);
    model.Break(link);
    CHECK(model.AnswerOf("l1").empty());
    model.Lead(2);
    link = model.Connect(2);
  }
  model.Settle();
  model.Advance(RetryState::kOnlyWaitsMs);
  model.Break(link);
  CHECK(model.AnswerOf("l1") == kLeadersLost);
}

TEST_CASE("a blocked write is asked again, and the next leader knows whether it was served") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("b1");
  model.Submit("b2");
  model.Settle();
  CHECK_FALSE(model.last_in_doubt);
  model.Advance(60'000);
  model.Serve(2);
  model.StepDown(2, 1, 1);  // b1 was served, and the answers are lost
  model.Break(led.link);
  CHECK(model.router.held(0) == 2);
  model.Connect(3);
  model.Lead(3);
  model.Hint(3);
  model.Settle();
  CHECK(model.last_in_doubt);
  CHECK(model.AnswerOf("b1") == kInDoubt);
  CHECK(model.AnswerOf("b2").empty());
  CHECK(model.nodes[3].pending.size() == 1);
  // What is given back has only waited.
  model.StepDown(3);
  model.Settle();
  model.Lead(3);
  model.Advance(Router::kRetryMs);
  model.Settle();
  CHECK_FALSE(model.last_in_doubt);
  model.Serve(3);
  model.Commit(3);
  model.Settle();
  CHECK(model.AnswerOf("b2") == "+1");
  CHECK(model.stats()->forwarded_in_doubt == 0);
}

TEST_CASE("a node that has stood still asks for no mark that may be forgotten") {
  for (const int64_t stall_ms : {8'000, 40'000}) {
    for (const bool ticks_first : {true, false}) {
      Led led;
      RouterModel& model = led.model;
      model.Submit("b1");
      model.Settle();
      model.Advance(1000);
      model.now_ms += stall_ms;
      if (ticks_first) model.Advance(10);
      model.Break(led.link);
      model.Connect(2);
      model.Settle();
      const bool may_ask = stall_ms < RetryState::kAskAgainMs;
      CHECK(model.last_in_doubt == may_ask);
      CHECK(model.AnswerOf("b1") == (may_ask ? "" : kInDoubt));
    }
  }
}

TEST_CASE("a blocked write is in doubt when no leader is left that could tell") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("b1");
  model.Settle();
  model.Advance(60'000);
  model.Break(led.link);
  model.Advance(model.retry_timeout_ms);
  CHECK(model.AnswerOf("b1") == kInDoubt);
  CHECK(model.stats()->forwarded_in_doubt == 1);
  CHECK_FALSE(model.router.busy(0));
}

TEST_CASE("cancelling a blocked request, and unblocking it") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("b1");
  model.Settle();
  model.links[led.link].full = true;
  CHECK(model.Cancel("b1", PeerCancelMode::kGone));
  model.Settle();
  CHECK(model.nodes[2].pending.size() == 1);
  model.links[led.link].full = false;
  model.Advance(1);  // told again
  model.Settle();
  CHECK(model.nodes[2].pending.empty());
  CHECK_FALSE(model.router.busy(0));

  model.Submit("b2");
  model.Settle();
  CHECK(model.Cancel("b2", PeerCancelMode::kError));
  model.Settle();
  CHECK(model.AnswerOf("b2") == "$-1");

  model.Break(led.link);
  model.Submit("b3");
  CHECK(model.Cancel("b3", PeerCancelMode::kError));
  CHECK(model.AnswerOf("b3") == kUnblocked);
  model.Submit("b4");
  CHECK(model.Cancel("b4", PeerCancelMode::kGone));
  CHECK_FALSE(model.router.busy(0));
  CHECK(model.links[model.Connect(2)].out.empty());
}

TEST_CASE("a request that was unblocked as its leader gave it back isn't sent again") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("b1");
  model.Settle();
  model.StepDown(2);
  CHECK(model.Cancel("b1", PeerCancelMode::kError));
  model.Settle();
  CHECK(model.AnswerOf("b1") == kUnblocked);
  model.Submit("b2");
  CHECK_FALSE(model.Cancel("b1", PeerCancelMode::kError));
}

TEST_CASE("the time before a request is submitted counts as waited") {
  Led led;
  led.model.Submit("l1", led.model.now_ms - 300);
  led.model.Settle();
  CHECK(led.model.last_waited_ms == 300);
}

TEST_CASE("a request that waits for keys has the whole retry timeout at each change of leaders") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("b1");
  for (int i = 0; i < 3; ++i) {
    model.Settle();
    model.StepDown(2);
    model.Hint(0);
    model.Settle();
    model.Advance(model.retry_timeout_ms - 1);
    model.Lead(2);
    model.Hint(2);
  }
  CHECK(model.AnswerOf("b1").empty());
}

TEST_CASE("a lane is bounded, and says when there is room again") {
  RouterModel model;
  for (size_t i = 0; i < Router::kMaxLaneRequests; ++i) {
    CHECK_FALSE(model.router.crowded());
    model.Submit("w" + std::to_string(i));
  }
  CHECK(model.router.crowded());
  CHECK(model.router.Full(0, 1));
  CHECK_FALSE(model.router.Full(1, 1));
  CHECK_FALSE(model.router.TakeRoom());
  model.Advance(2000);
  CHECK(model.router.TakeRoom());
  CHECK_FALSE(model.router.TakeRoom());
  CHECK(model.router.requests() == 0);
}

TEST_CASE("small requests don't wait for the room of large ones, nor these for theirs") {
  RouterModel model;
  constexpr size_t kLarge = Router::kLargeBytes + 1;
  model.Submit("w" + std::string(Router::kMaxLaneBytes, 'x'));
  CHECK(model.router.crowded());
  CHECK(model.router.Full(0, kLarge));
  CHECK_FALSE(model.router.Full(0, 1));
  for (int i = 0; model.router.requests() < Router::kMaxLaneRequests - 1; ++i) {
    model.Submit("w" + std::to_string(i) + std::string(2000, 'x'));
  }
  CHECK(model.router.Full(0, 1));
  CHECK_FALSE(model.router.TakeRoom());
  model.Advance(2000);
  CHECK(model.router.TakeRoom());
  CHECK_FALSE(model.router.TakeRoom());
  CHECK(model.router.bytes() == 0);
}

TEST_CASE("requests that don't fit in a frame and links that are full") {
  Led led;
  RouterModel& model = led.model;
  model.Submit("w" + std::string(2000, 'x'));
  CHECK(model.AnswerOf("w" + std::string(2000, 'x')) == kTooLargeToForward);
  model.links[led.link].full = true;
  model.Submit("w1");
  CHECK(model.router.held(0) == 1);
  model.links[led.link].full = false;
  model.Advance(Router::kRetryMs);
  CHECK(model.router.held(0) == 0);
}

TEST_CASE("a reply with an unknown id is ignored") {
  Led led;
  PeerReply reply = PeerReply::Bytes("+OK");
  reply.id = 77;
  led.model.router.OnReply(led.link, std::move(reply));
  CHECK(led.model.router.idle());
}

TEST_CASE("a node that shuts down holds nothing") {
  RouterModel model;
  model.Submit("w1");
  model.router.Drain();
  CHECK(model.AnswerOf("w1") == kClusterDown);
}

TEST_CASE("an epoch belongs to one leadership") {
  EpochGuard guard;
  CHECK(guard.Admit(1, 0, 1, 5));
  CHECK(guard.Admit(1, 0, 1, 5));
  CHECK(guard.Admit(2, 0, 1, 5));
  CHECK_FALSE(guard.Admit(1, 0, 1, 0));
  CHECK_FALSE(guard.Admit(1, 0, 1, 6));
  CHECK(guard.Admit(1, 1, 1, 6));
  CHECK(guard.Admit(1, 0, 2, 6));
  CHECK_FALSE(guard.Admit(1, 0, 1, 6));
  CHECK_FALSE(guard.Admit(1, 0, 3, 0));
  CHECK_FALSE(guard.Admit(1, 0, 3, 7));
  guard.Forget(1);
  CHECK(guard.Admit(1, 0, 3, 7));
}

raft::NodeId LeaderIn(RouterModel* model) {
  for (const auto& [id, node] : model->nodes) {
    if (node.term != 0) return id;
  }
  return 0;
}

uint64_t SomeLink(RouterModel* model, Rng* rng) {
  if (model->links.empty()) return 0;
  auto it = model->links.begin();
  std::advance(it, rng->Below(model->links.size()));
  return it->first;
}

// One random event.
void Happen(RouterModel* model, Rng* rng, int step, std::vector<std::string>* names) {
  const uint64_t what = rng->Below(100);
  if (what < 25) {
    names->push_back(std::string(1, "wrb"[rng->Below(3)]) + std::to_string(step));
    model->Submit(names->back());
  } else if (what < 50) {
    if (const uint64_t link = SomeLink(model, rng)) model->DeliverOut(link, rng->Chance(1, 3));
  } else if (what < 65) {
    if (const uint64_t link = SomeLink(model, rng)) model->DeliverIn(link);
  } else if (what < 73) {
    model->DeliverThere();
    model->DeliverHere();
  } else if (what < 80) {
    if (LeaderIn(model) == 0) return;
    if (rng->Chance(1, 2)) model->Serve(LeaderIn(model));
    if (rng->Chance(2, 3)) model->Commit(LeaderIn(model));
  } else if (what < 85) {
    if (LeaderIn(model) != 0) model->StepDown(LeaderIn(model), rng->Below(4), rng->Below(4));
    if (rng->Chance(3, 4)) model->Lead(1 + rng->Below(3));
    if (rng->Chance(1, 2)) model->router.LeaderChanged(0);
  } else if (what < 90) {
    model->Hint(LeaderIn(model) == RouterModel::kSelf ? 0
                : rng->Chance(2, 3)                   ? LeaderIn(model)
                                                      : 2);
  } else if (what < 92) {
    if (const uint64_t link = SomeLink(model, rng)) model->Break(link, rng->Chance(1, 2));
  } else if (what < 95) {
    const raft::NodeId node = 2 + rng->Below(2);
    if (model->LinkTo(node) == 0 || rng->Chance(1, 3)) model->Connect(node);
  } else {
    model->Advance(static_cast<int64_t>(rng->Below(60)));
  }
}

void CalmDown(RouterModel* model, size_t names) {
  if (LeaderIn(model) == 0) model->Lead(2);
  for (const raft::NodeId node : {2, 3}) {
    if (model->LinkTo(node) == 0) model->Connect(node);
  }
  model->Hint(LeaderIn(model) == RouterModel::kSelf ? 0 : LeaderIn(model));
  for (int i = 0; i < 50; ++i) {
    model->Settle();
    for (size_t waiting = 0; waiting < names; ++waiting) model->Serve(LeaderIn(model));
    model->Commit(LeaderIn(model));
    model->Settle();
    model->Advance(20);
  }
  CHECK_FALSE(model->router.busy(0));
  CHECK(model->router.requests() == 0);
  CHECK(model->answers.size() == names);
}

// Compares what the clients were told with what has happened.
void CheckTruth(const RouterModel& model, const std::vector<std::string>& names) {
  std::map<std::string, size_t> times;
  for (const std::string& name : model.executed) ++times[name];
  std::map<uint64_t, int64_t> last;  // by client
  for (const std::string& name : names) {
    CAPTURE(name);
    const std::string answer = model.AnswerOf(name);
    if (answer[0] == '+') {
      int64_t at;
      REQUIRE(ParseInt64(std::string_view(answer).substr(1), &at));
      CHECK(model.executed[static_cast<size_t>(at)] == name);
      if (name[0] != 'b') {
        int64_t& before = last.try_emplace(model.ClientOf(name), -1).first->second;
        CHECK(at > before);
        before = at;
      }
      if (name[0] != 'r') CHECK(times[name] == 1);
    } else if (answer == kInDoubt) {
      CHECK(name[0] != 'r');
      CHECK(times[name] <= 1);
      // If it was done, then behind what its client had asked before.
      const auto done = std::ranges::find(model.executed, name);
      const auto before = last.find(model.ClientOf(name));
      if (name[0] == 'w' && done != model.executed.end() && before != last.end()) {
        CHECK(done - model.executed.begin() > before->second);
      }
    } else if (answer == kOvertaken) {
      const auto may_be_done = [&](const std::string& later) {
        const std::string told = model.AnswerOf(later);
        // One that waits may have been in doubt for a while, whatever it is told in the end.
        return model.ClientOf(later) == model.ClientOf(name) &&
               (later[0] == 'b' || (name[0] == 'r' && told[0] == '+') ||
                (later[0] == 'w' && (told[0] == '+' || told == kInDoubt)));
      };
      CHECK(std::any_of(std::ranges::find(names, name) + 1, names.end(), may_be_done));
      if (name[0] != 'r') CHECK(times[name] == 0);
    } else {
      const bool lost_twice = answer == kLeadersLost && name[0] == 'r';
      CHECK((answer == kTryAgain || answer == kClusterDown || lost_twice));
      if (name[0] != 'r') CHECK(times[name] == 0);
    }
  }
}

TEST_CASE("whatever happens, clients' requests run in order, writes once, and answers are true") {
  for (uint64_t seed = 1; seed <= 400; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    RouterModel model;
    model.retry_timeout_ms = 200;
    model.two_clients = seed % 2 == 0;
    std::vector<std::string> names;
    for (int step = 0; step < 600; ++step) Happen(&model, &rng, step, &names);
    CalmDown(&model, names.size());
    CheckTruth(model, names);
  }
}

}  // namespace
}  // namespace holdfast::engine
