#include "partition/reply/kept_notes.h"

#include <string>
#include <vector>

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

using data::NoteKind;
using NoteNumbers = std::vector<uint64_t>;

void KeepNote(KeptNotes* kept, uint64_t origin, uint64_t number, uint64_t index,
              NoteKind kind = NoteKind::kReplies, const std::string& reply = "+OK\r\n") {
  std::string record;
  data::AppendNote(&record, {origin, number, kind, /*is_asked_for=*/true}, {&reply, 1});
  kept->Add(data::NoteIn(record), index);
  if (index < 50) kept->Tick(/*now_ms=*/static_cast<int64_t>(index));
}

NotesAnswer AnswerOf(const KeptNotes& kept, uint64_t first, uint64_t last) {
  NotesAnswer answer{.origin = 1, .first = first, .last = last};
  data::AppendPayloadHeader(&answer.notes);
  kept.Tell(&answer);
  return answer;
}

NoteNumbers NumbersIn(const NotesAnswer& answer) {
  NoteNumbers numbers;
  const auto skip = [](const data::Effect&) { return Status::Ok(); };
  const auto take = [&numbers](const data::Note& note) { numbers.push_back(note.number); };
  CHECK(data::ForEachEffect(answer.notes, skip, take).ok());
  return numbers;
}

TEST_CASE("kept notes: an origin gets those that it asks for, and learns how far back they reach") {
  constexpr size_t kMostBytes = size_t{1} << 20;
  constexpr int64_t kKeptMs = 1000;
  KeptNotes kept(kMostBytes, kKeptMs);
  CHECK(AnswerOf(kept, 1, 9).complete_after_index == UINT64_MAX);
  kept.Begin({40, 3});
  for (uint64_t number = 1; number <= 5; ++number) KeepNote(&kept, 1, number, 40 + number);
  KeepNote(&kept, 2, 3, 46);
  KeepNote(&kept, 1, 8, 47, NoteKind::kInMemory);
  const NotesAnswer answer = AnswerOf(kept, 2, 4);
  CHECK(NumbersIn(answer) == NoteNumbers{2, 3, 4, 8});
  CHECK(answer.complete_after_index == 40);
  CHECK(answer.complete_after_term == 3);
  CHECK(answer.dropped == 0);

  SUBCASE("a leader that steps down takes back what may never be final") {
    kept.ForgetAfter(43);
    CHECK(NumbersIn(AnswerOf(kept, 1, 9)) == NoteNumbers{1, 2, 3});
  }
  SUBCASE("old ones go, and the answer says so") {
    kept.Tick(kKeptMs + 43);
    CHECK(NumbersIn(AnswerOf(kept, 1, 5)) == NoteNumbers{3, 4, 5, 8});
    CHECK(AnswerOf(kept, 1, 5).dropped == 2);
  }
  SUBCASE("so do those for which there is no room") {
    KeepNote(&kept, 2, 4, 48, NoteKind::kReplies, std::string(kMostBytes, 'x'));
    CHECK(NumbersIn(AnswerOf(kept, 1, 9)).empty());
    CHECK(AnswerOf(kept, 1, 9).dropped == 8);
  }
  SUBCASE("with too many origins nothing earlier is known of any") {
    for (uint64_t origin = 10; origin < 2000 + KeptNotes::kMostOrigins; ++origin)
      KeepNote(&kept, origin, 1, 50);
    kept.Tick(50);
    kept.Tick(2 * kKeptMs);
    CHECK(AnswerOf(kept, 1, 9).complete_after_index == 50);
    CHECK(AnswerOf(kept, 1, 9).complete_after_term == UINT64_MAX);
  }
}

TEST_CASE("a payload's notes are no effects, and a damaged one is refused") {
  std::string payload;
  data::AppendPayloadHeader(&payload);
  const std::vector<std::string> replies = {":1\r\n", "", std::string(300, 'r')};
  data::AppendNote(&payload, {UINT64_MAX, 300, NoteKind::kReplies}, replies);
  const auto refuse = [](const data::Effect&) { return Status::InvalidArgument("an effect"); };
  int seen = 0;
  const auto take = [&](const data::Note& note) {
    ++seen;
    CHECK(note.origin == UINT64_MAX);
    CHECK(note.number == 300);
    CHECK(!note.is_asked_for);
    CHECK(data::RepliesOf(note.replies) == replies);
  };
  CHECK(data::ForEachEffect(payload, refuse, take).ok());
  CHECK(seen == 1);
  for (size_t size = 2; size < payload.size(); ++size) {
    CHECK(data::ForEachEffect(payload.substr(0, size), refuse).code() == Code::kCorruption);
  }
}

}  // namespace
}  // namespace holdfast::engine
