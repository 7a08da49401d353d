#include "txn/resolver.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

namespace holdfast::txn {
namespace {

using data::Place;

data::Effect Delete(std::string_view key) {
  data::Effect effect;
  effect.kind = data::EffectKind::kDelete;
  effect.key = key;
  effect.meta.revision = 1;
  return effect;
}

// Effects on a, then a part with these needs, then effects on b.
std::string Payload(const std::vector<Place>& needs) {
  std::string payload;
  data::AppendPayloadHeader(&payload);
  data::AppendEffect(&payload, Delete("a"));
  const size_t place = payload.size();
  data::AppendEffect(&payload, Delete("b"));
  if (!needs.empty()) data::InsertPart(&payload, 0, place, data::Needs(needs));
  return payload;
}

std::string KeysOf(std::string_view payload) {
  std::string keys;
  REQUIRE(data::ForEachEffect(payload, [&keys](const data::Effect& effect) {
            keys.append(effect.key);
            return Status::Ok();
          }).ok());
  return keys;
}

struct TwoPartitions {
  TwoPartitions() {
    REQUIRE(board.Restore(0, {}, 4, 1).ok());
    REQUIRE(board.Restore(1, {}, 9, 1).ok());
  }
  CommitBoard board{{0, 1}};
  Resolver first{&board, 0};
};

TEST_CASE("an entry without parts is final") {
  TwoPartitions two;
  const auto verdict = two.first.Judge(5, 1, Payload({}));
  REQUIRE(verdict.ok());
  CHECK_FALSE(verdict.value().open);
  CHECK_FALSE(verdict.value().is_aborted);
}

TEST_CASE("a part waits until all that it needs is kept") {
  TwoPartitions two;
  const std::string payload = Payload({{0, 1, 5}, {1, 1, 10}});
  CHECK(KeysOf(payload) == "ab");
  two.board.NoteCommit(0, 5);
  CHECK(two.first.Judge(5, 1, payload).value().open);
  two.board.NoteCommit(1, 10);
  const auto verdict = two.first.Judge(5, 1, payload).value();
  CHECK_FALSE(verdict.open);
  CHECK_FALSE(verdict.is_aborted);
}

TEST_CASE("with a lost part goes what is behind it in its term") {
  TwoPartitions two;
  const std::string payload = Payload({{0, 1, 5}, {1, 1, 10}});
  two.board.NoteCommit(0, 5);
  two.board.AddTerm(1, 10, 2);  // another leader has put something else there
  const auto verdict = two.first.Judge(5, 1, payload).value();
  CHECK(verdict.is_aborted);
  CHECK(KeysOf(std::string_view(payload).substr(0, verdict.final_bytes)) == "a");
  const auto next = two.first.Judge(6, 1, Payload({})).value();
  CHECK(next.is_aborted);
  CHECK(next.final_bytes == 0);
  two.board.AddTerm(0, 7, 2);
  CHECK_FALSE(two.first.Judge(7, 2, Payload({})).value().is_aborted);
  // Who begins anew knows it, too.
  Resolver again(&two.board, 0);
  CHECK(again.Judge(6, 1, Payload({})).value().is_aborted);
}

TEST_CASE("a recovery finds a lost part behind one that nobody can tell of") {
  TwoPartitions two;
  two.board.KnowAll();
  std::string payload = Payload({{0, 1, 5}, {1, 1, 8}});
  const size_t end = payload.size();
  data::AppendEffect(&payload, Delete("c"));
  data::InsertPart(&payload, 0, end, data::Needs({{0, 1, 5}, {1, 1, 11}}));
  two.board.NoteCommit(0, 5);
  two.board.AddTerm(1, 10, 2);
  const auto verdict = two.first.Judge(5, 1, payload).value();
  CHECK((verdict.is_aborted && verdict.final_bytes == end));
}

TEST_CASE("a part may be aborted after one that is final") {
  TwoPartitions two;
  std::string payload = Payload({{0, 1, 5}, {1, 1, 9}});
  const size_t end = payload.size();
  data::AppendEffect(&payload, Delete("c"));
  data::InsertPart(&payload, 0, end, data::Needs({{0, 1, 5}, {1, 1, 11}}));
  two.board.NoteCommit(0, 5);
  two.board.AddTerm(1, 10, 2);
  const auto verdict = two.first.Judge(5, 1, payload).value();
  CHECK(verdict.is_aborted);
  CHECK(KeysOf(std::string_view(payload).substr(0, verdict.final_bytes)) == "ab");
}

TEST_CASE("a node that follows a partition asks others only for what lies before its terms") {
  TwoPartitions two;
  REQUIRE(two.board.Restore(1, /*terms=*/{}, /*committed=*/9, /*term=*/2).ok());
  CHECK(two.board.StatusOf(Place{1, 2, 10}) == CommitStatus::kOpen);
  CHECK_FALSE(two.board.TakeWanted(1, /*follows=*/true));
  CHECK(two.board.StatusOf(Place{1, 1, 8}) == CommitStatus::kOpen);
  CHECK(two.board.TakeWanted(1, /*follows=*/true));
  CHECK_FALSE(two.board.TakeWanted(1, /*follows=*/true));
}

TEST_CASE("a node that stops following a partition asks for what it has waited for") {
  TwoPartitions two;
  CHECK(two.board.StatusOf(Place{1, 1, 10}) == CommitStatus::kOpen);
  CHECK_FALSE(two.board.TakeWanted(1, /*follows=*/true));
  CHECK(two.board.TakeWanted(1, /*follows=*/false));
}

TEST_CASE("a node that lacks earlier terms doesn't hide what another one tells") {
  CommitBoard::Told whole{{}, 9};
  whole.terms.Add(1, 1);
  whole.terms.Add(5, 2);
  CommitBoard::Told further{{}, 12};
  further.terms.Add(8, 2);
  for (const bool whole_is_first : {true, false}) {
    CommitBoard board{{0, 1}};
    board.Hear(1, whole_is_first ? whole : further);
    board.Hear(1, whole_is_first ? further : whole);
    CHECK(board.StatusOf(Place{1, 1, 4}) == CommitStatus::kKept);
    CHECK(board.StatusOf(Place{1, 1, 6}) == CommitStatus::kLost);
    CHECK(board.StatusOf(Place{1, 2, 12}) == CommitStatus::kKept);
  }
}

TEST_CASE("a damaged part is refused") {
  TwoPartitions two;
  const std::string payload = Payload({{0, 1, 5}, {1, 1, 10}});
  for (size_t size = 1; size < payload.size(); ++size) {
    Resolver resolver(&two.board, 0);
    const auto verdict = resolver.Judge(5, 1, std::string_view(payload).substr(0, size));
    // Cut behind an effect, or behind the part, it is a payload.
    if (verdict.ok()) CHECK(KeysOf(std::string_view(payload).substr(0, size)).size() < 2);
  }
}

}  // namespace
}  // namespace holdfast::txn
