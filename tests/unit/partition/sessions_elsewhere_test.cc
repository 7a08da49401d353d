#include "partition/expiry/sessions_elsewhere.h"

#include <map>

#include "base/rng.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

using Ids = std::vector<data::SessionId>;
constexpr size_t kAny = 100;

TEST_CASE("a session elsewhere is asked for when it may be over") {
  SessionsElsewhere sessions;
  CHECK(sessions.next_ms() == 0);
  sessions.Note({7}, 10'100, 10'000);
  CHECK(sessions.EndOf({7}) == 10'100);
  CHECK(sessions.TakeDue(10'099, kAny).empty());
  CHECK(sessions.next_ms() == 10'100);
  CHECK(sessions.TakeDue(10'100, kAny) == Ids{{7}});
  CHECK(sessions.TakeDue(20'000, kAny).empty());

  // It was kept meanwhile.
  sessions.Learn({7}, 100, 10'100, 10'103);
  CHECK(sessions.EndOf({7}) == 10'200);
  CHECK(sessions.TakeDue(10'201, kAny) == Ids{{7}});
  sessions.Learn({7}, -1, 10'201, 10'202);
  CHECK(sessions.next_ms() == 1);
  CHECK(sessions.TakeEnded() == Ids{{7}});
  CHECK(sessions.TakeEnded().empty());
  CHECK(sessions.next_ms() == 0);
}

TEST_CASE("what isn't known, or may have changed, is asked for at once") {
  SessionsElsewhere sessions;
  sessions.Note({1}, 0, 500);
  sessions.Note({2}, 60'000, 500);
  CHECK(sessions.TakeDue(500, kAny) == Ids{{1}});
  CHECK_FALSE(sessions.AskSoon({3}));
  CHECK(sessions.AskSoon({2}));
  CHECK(sessions.TakeDue(500, kAny) == Ids{{2}});

  // The answer may be older than the news.
  CHECK(sessions.AskSoon({2}));
  CHECK(sessions.TakeDue(600, kAny).empty());
  sessions.Learn({1}, 59'400, 500, 600);
  sessions.Learn({2}, 59'400, 500, 600);
  CHECK(sessions.TakeDue(600, kAny) == Ids{{2}});

  // Without an answer it is asked for again, but not all the time.
  sessions.Learn({2}, std::nullopt, 600, 700);
  CHECK(sessions.TakeDue(710, kAny).empty());
  CHECK(sessions.TakeDue(1700, kAny) == Ids{{1}, {2}});
}

// A lease that begins anew now and then, and ends at some time.
TEST_CASE("sessions elsewhere end late, never early, and soon") {
  Rng rng(5);
  constexpr size_t kSessions = 50;
  std::map<uint64_t, int64_t> ends;
  SessionsElsewhere sessions;
  int64_t now_ms = 1'000'000;
  for (uint64_t session = 1; session <= kSessions; ++session) {
    ends[session] = now_ms + 1 + static_cast<int64_t>(rng.Below(3000));
    sessions.Note({session}, rng.Chance(1, 2) ? ends[session] : 0, now_ms);
  }
  size_t questions = 0;
  size_t ended = 0;
  while (ended < kSessions) {
    now_ms += 1 + static_cast<int64_t>(rng.Below(10));
    REQUIRE(now_ms < 1'100'000);
    for (auto& [session, end_ms] : ends) {
      if (end_ms >= now_ms && rng.Chance(1, 500)) end_ms += 1000;
      CHECK(sessions.EndOf({session}) <= end_ms);
    }
    const Ids due = sessions.TakeDue(now_ms, 1 + rng.Below(20));
    questions += due.size();
    const bool is_answered = !rng.Chance(1, 20);
    for (const data::SessionId& session : due) {
      const int64_t left_ms = std::max<int64_t>(-1, ends[session.number] - now_ms);
      sessions.Learn(session, is_answered ? std::optional(left_ms) : std::nullopt, now_ms, now_ms);
    }
    for (const data::SessionId& session : sessions.TakeEnded()) {
      CHECK(ends[session.number] < now_ms);
      CHECK(now_ms - ends[session.number] < 400);
      ++ended;
    }
  }
  CHECK(questions < kSessions * 100);
}

TEST_CASE("a session without keys is forgotten") {
  SessionsElsewhere sessions;
  sessions.Note({1}, 0, 10);
  sessions.Note({2}, 0, 10);
  sessions.Forget({1});
  sessions.Forget({3});
  CHECK(sessions.TakeDue(10, 1) == Ids{{2}});
  sessions.Clear();
  sessions.Learn({2}, -1, 10, 10);
  CHECK(sessions.TakeEnded().empty());
}

}  // namespace
}  // namespace holdfast::engine
