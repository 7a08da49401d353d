#include "partition/reply/idle_replies.h"

#include <string>
#include <vector>

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

using IdleNotes = std::vector<std::string>;

NamedAttempt Chained(uint64_t number, uint64_t earlier, uint16_t unanswered, uint64_t origin = 1) {
  return {.origin = origin, .number = number, .unanswered = unanswered, .earlier = earlier};
}

IdleNotes TakenBy(IdleReplies* replies, const NamedAttempt& write, uint64_t recalled = 0) {
  IdleNotes notes;
  replies->TakeBefore(write, recalled,
                      [&notes](std::string_view note) { notes.emplace_back(note); });
  return notes;
}

TEST_CASE("a write takes the unanswered replies of its own connection along, each once") {
  IdleReplies replies;
  replies.Keep(Chained(1, 0, 0), "first");
  replies.Keep(Chained(2, 0, 0), "of another connection");
  replies.Keep(Chained(3, 1, 1), "second");
  replies.Keep(Chained(3, 1, 1, /*origin=*/2), "of another origin");
  replies.Keep(Chained(4, 3, 2), "third");
  SUBCASE("all of them") {
    CHECK(TakenBy(&replies, Chained(5, 4, 3)) == IdleNotes{"third", "second", "first"});
    CHECK(TakenBy(&replies, Chained(6, 4, 3)).empty());
  }
  SUBCASE("but not those that were answered when it left") {
    CHECK(TakenBy(&replies, Chained(5, 4, 2)) == IdleNotes{"third", "second"});
  }
  SUBCASE("nor those that are recalled") {
    CHECK(TakenBy(&replies, Chained(5, 4, 3), /*recalled=*/3) == IdleNotes{"third"});
  }
}

TEST_CASE("a write may run only if the log can answer all that is before it") {
  IdleReplies replies;
  const auto may_run = [&replies](const NamedAttempt& write, bool is_for_memory = false) {
    return replies.HasAllBefore(write, /*recalled=*/0, is_for_memory);
  };
  const std::string half(IdleReplies::kMostTakenBytes / 2, 'n');
  replies.Keep(Chained(1, 0, 0), half);
  replies.Keep(Chained(2, 1, 1), half);
  CHECK(may_run(Chained(3, 2, 2)));
  CHECK_FALSE(replies.HasAllBefore(Chained(3, 2, 2), /*recalled=*/1, false));
  SUBCASE("not behind too many bytes, unless the origin has some of them") {
    replies.Keep(Chained(3, 2, 2), half);
    CHECK_FALSE(may_run(Chained(4, 3, 3)));
    CHECK(may_run(Chained(4, 3, 2)));
  }
  SUBCASE("not behind a reply of which nothing is known") {
    replies.Keep(Chained(4, 3, 3), "short");
    CHECK_FALSE(may_run(Chained(5, 4, 4)));
  }
  SUBCASE("an earlier write stands for all before it") {
    replies.NoteWrite(Chained(3, 2, 2), /*saw_memory=*/false);
    replies.Keep(Chained(4, 3, 3), half);
    CHECK(may_run(Chained(5, 4, 4)));
  }
  SUBCASE("only a write to memory follows what has seen memory") {
    replies.NoteReadInMemory(Chained(3, 2, 2));
    CHECK_FALSE(may_run(Chained(4, 3, 3)));
    CHECK(may_run(Chained(4, 3, 3), /*is_for_memory=*/true));
    CHECK(TakenBy(&replies, Chained(4, 3, 3)).size() == 2);
  }
}

TEST_CASE("idle replies make room for newer ones, and go when they are old") {
  IdleReplies replies;
  const std::string note(1000, 'n');
  constexpr uint16_t kCount = 5000;
  for (uint16_t i = 1; i <= kCount; ++i) replies.Keep(Chained(i, i - 1u, 1), note);
  const size_t bytes = TakenBy(&replies, Chained(kCount + 1, kCount, kCount)).size() * note.size();
  CHECK(bytes >= IdleReplies::kMostBytes / 3);
  CHECK(bytes <= IdleReplies::kMostBytes);

  replies.Keep(Chained(6000, 0, 0), "older");
  replies.Age();
  replies.Keep(Chained(6001, 6000, 1), "newer");
  replies.Age();
  CHECK(TakenBy(&replies, Chained(6002, 6001, 2)) == IdleNotes{"newer"});
}

}  // namespace
}  // namespace holdfast::engine
