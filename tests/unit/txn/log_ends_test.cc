#include "txn/log_ends.h"

#include <string>
#include <vector>

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::txn {
namespace {

std::string StandsOn(uint32_t partition, uint64_t index) {
  const std::string name = data::DependencyName(0, partition);
  const std::string value = data::EncodeDependency(index);
  data::Effect effect;
  effect.database = data::kOwnDatabase;
  effect.key = name;
  effect.meta = {.version = 1, .revision = 1, .created = 1};
  effect.value = value;
  std::string payload;
  data::AppendPayloadHeader(&payload);
  data::AppendEffect(&payload, effect);
  return payload;
}

TEST_CASE(
    "a log ends before an entry whose dependency is missing, and so do those that stand on it") {
  for (const bool is_prepared : {true, false}) {
    CommitBoard board({0, 1, 2});
    LogEnds ends(&board, {{0, 0}, {1, 0}, {2, 0}});
    // Partition 0 commits what 1 and 2 have prepared, and 1 has applied it.
    REQUIRE(ends.Add(0, 1, 1, {}).ok());
    REQUIRE(ends.Add(0, 2, 1, StandsOn(2, 1)).ok());
    REQUIRE(ends.Add(1, 1, 1, {}).ok());
    REQUIRE(ends.Add(1, 2, 1, StandsOn(0, 2)).ok());
    if (is_prepared) REQUIRE(ends.Add(2, 1, 1, {}).ok());
    using Ends = LogEnds::Indexes;
    CHECK(ends.Find() ==
          (is_prepared ? Ends{{0, 2}, {1, 2}, {2, 1}} : Ends{{0, 1}, {1, 1}, {2, 0}}));
  }
}

// An entry with one part for each list of needs.
std::string WithParts(const std::vector<std::vector<data::Place>>& parts) {
  data::Effect effect;
  effect.key = "k";
  effect.meta = {.version = 1, .revision = 1, .created = 1};
  std::string payload;
  data::AppendPayloadHeader(&payload);
  for (const std::vector<data::Place>& needs : parts) {
    data::InsertPart(&payload, 0, payload.size(), data::Needs(needs));
    data::AppendEffect(&payload, effect);
  }
  return payload;
}

TEST_CASE("a part that was never committed takes no earlier part of its entry along") {
  const std::vector<data::Place> whole = {{0, 1, 1, true}, {1, 1, 1, true}};
  const std::vector<data::Place> open = {{0, 1, 1, true}, {1, 1, 1, false}, {2, 1, 1, true}};
  for (const bool is_known : {true, false}) {
    CommitBoard board({0, 1, 2});
    LogEnds ends(&board, {{0, 0}, {1, 0}, {2, 0}});
    ends.NoteComplete(0);
    ends.NoteComplete(1);
    // Otherwise a lost node may have had the entry that partition 2 lacks.
    if (is_known) ends.NoteComplete(2);
    REQUIRE(ends.Add(0, 1, 1, WithParts({whole, open})).ok());
    REQUIRE(ends.Add(1, 1, 1, WithParts({whole})).ok());
    REQUIRE(ends.Add(1, 2, 1, {}).ok());
    using Ends = LogEnds::Indexes;
    CHECK(ends.Find() == (is_known ? Ends{{0, 1}, {1, 2}, {2, 0}} : Ends{{0, 0}, {1, 0}, {2, 0}}));
    CHECK(ends.StaysComplete(0) == is_known);
    CHECK(ends.StaysComplete(1) == is_known);
  }
}

}  // namespace
}  // namespace holdfast::txn
