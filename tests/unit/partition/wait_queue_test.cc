#include "partition/wait/wait_queue.h"

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "base/rng.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

// A WaitQueue beside a plain list of its requests, in the order of arrival.
class QueueAndList {
 public:
  explicit QueueAndList(uint64_t seed) : rng_(seed) {}

  void Step() {
    const uint64_t what = rng_.Below(20);
    if (what < 9) {
      Arrive();
    } else if (what < 17) {
      Wake(AnyReason());
    } else if (what == 17) {
      queue_.WakeAllButFiber();
      Forget([](const WaitReason& reason) { return reason != WaitReason(awaited::Fiber()); });
    } else if (what == 18) {
      const ReplyAddress place{0, AnyClient(), slots_ - rng_.Below(4)};
      const bool was_there = Drop([&](const Listed& one) { return one.place == place; });
      REQUIRE(queue_.Cancel(place) == was_there);
    } else {
      const uint64_t client = AnyClient();
      Drop([client](const Listed& one) { return one.place.client == client; });
      queue_.CancelAllOf(client);
    }
    queue_.Run();
    Compare();
  }
  int runs() const { return runs_; }

 private:
  static constexpr uint64_t kClients = 4;
  struct Listed {
    ReplyAddress place;
    std::vector<WaitReason> reasons;
    std::vector<std::weak_ptr<char>> pins;
    bool goes_first = false;
  };

  uint64_t AnyClient() { return 1 + rng_.Below(kClients); }
  WaitReason AnyReason() {
    const uint64_t number = rng_.Below(2);
    const std::vector<WaitReason> all = {awaited::Fiber(), awaited::Value{std::to_string(number)},
                                         awaited::Store(), awaited::Expiry{std::to_string(number)},
                                         awaited::Latch(), awaited::Copy{number}};
    return all[rng_.Below(all.size())];
  }

  const Listed* FirstOf(uint64_t client) const {
    const auto it =
        std::ranges::find(list_, client, [](const Listed& one) { return one.place.client; });
    return it == list_.end() ? nullptr : &*it;
  }
  std::vector<Listed>::iterator Next() {
    const auto may_run = [this](const Listed& one) {
      return one.reasons.empty() && FirstOf(one.place.client) == &one;
    };
    const auto first = std::ranges::find_if(
        list_, [&](const Listed& one) { return one.goes_first && may_run(one); });
    return first != list_.end() ? first : std::ranges::find_if(list_, may_run);
  }
  template <typename Predicate>
  bool Drop(const Predicate& is_gone) {
    return std::erase_if(list_, is_gone) > 0;
  }
  template <typename Predicate>
  void Forget(const Predicate& is_over) {
    for (Listed& one : list_) std::erase_if(one.reasons, is_over);
  }

  void Wake(const WaitReason& woken) {
    queue_.Wake(woken);
    Forget([&woken](const WaitReason& reason) { return reason == woken; });
  }

  void Queue(Listed* one, uint64_t least_reasons) {
    one->reasons.resize(least_reasons + rng_.Below(3));
    for (WaitReason& reason : one->reasons) reason = AnyReason();
    const auto pin = std::make_shared<char>();
    one->pins.push_back(pin);
    one->goes_first = rng_.Chance(1, 4);
    queue_.Add(std::to_string(one->place.client),
               {.place = one->place,
                .task = [this, place = one->place] { RunTask(place); },
                .goes_first = one->goes_first},
               one->reasons, {pin});
  }

  void Arrive() {
    const uint64_t client = AnyClient();
    const bool is_behind = FirstOf(client) != nullptr;
    Queue(&list_.emplace_back(Listed{{0, client, ++slots_}, {}, {}}), is_behind ? 0 : 1);
  }

  void RunTask(const ReplyAddress& place) {
    ++runs_;
    const auto next = Next();
    REQUIRE(next != list_.end());
    REQUIRE(next->place == place);
    REQUIRE(queue_.FrontOf(std::to_string(place.client)) == WaitQueue::Front::kNone);
    REQUIRE(std::ranges::none_of(next->pins, &std::weak_ptr<char>::expired));
    if (rng_.Chance(1, 3)) {
      Queue(&*next, 1);
    } else {
      ended_pins_.insert(ended_pins_.end(), next->pins.begin(), next->pins.end());
      list_.erase(next);
    }
    if (!rng_.Chance(1, 4)) return;
    Wake(AnyReason());
    const int before = runs_;
    queue_.Run();
    REQUIRE(runs_ == before);
  }

  void Compare() {
    REQUIRE(Next() == list_.end());
    REQUIRE(queue_.empty() == list_.empty());
    REQUIRE(std::ranges::all_of(std::exchange(ended_pins_, {}), &std::weak_ptr<char>::expired));
    const auto waits_for = [](const Listed& one, const WaitReason& reason) {
      return std::ranges::count(one.reasons, reason) > 0;
    };
    const WaitReason reason = AnyReason();
    REQUIRE(queue_.Awaits(reason) ==
            std::ranges::any_of(list_, [&](const Listed& one) { return waits_for(one, reason); }));
    using Front = WaitQueue::Front;
    const uint64_t client = AnyClient();
    const Listed* const first = FirstOf(client);
    Front front = Front::kNone;
    if (first != nullptr)
      front = waits_for(*first, awaited::Fiber()) ? Front::kFiber : Front::kOther;
    REQUIRE(queue_.FrontOf(std::to_string(client)) == front);
  }

  Rng rng_;
  WaitQueue queue_;
  std::vector<Listed> list_;
  std::vector<std::weak_ptr<char>> ended_pins_;
  uint64_t slots_ = 0;
  int runs_ = 0;
};

TEST_CASE("the queue of a partition runs requests as a plain list would") {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    CAPTURE(seed);
    QueueAndList both(seed);
    for (int step = 0; step < 1000; ++step) both.Step();
    CHECK(both.runs() > 100);
  }
}

}  // namespace
}  // namespace holdfast::engine
