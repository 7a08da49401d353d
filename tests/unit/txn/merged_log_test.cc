#include "txn/merged_log.h"

#include <memory>
#include <string>
#include <vector>

#include <doctest/doctest.h>

namespace holdfast::txn {
namespace {

using data::Place;

void AppendKeys(std::string_view keys, std::string* payload) {
  for (const char& key : keys) {
    data::Effect effect;
    effect.kind = data::EffectKind::kDelete;
    effect.key = std::string_view(&key, 1);
    effect.meta.revision = 1;
    data::AppendEffect(payload, effect);
  }
}

struct Part {
  std::vector<Place> needs;
  std::string_view keys;
};

SharedBytes Entry(std::string_view keys, const std::vector<Part>& parts = {}) {
  std::string payload;
  data::AppendPayloadHeader(&payload);
  AppendKeys(keys, &payload);
  for (const Part& part : parts) {
    data::InsertPart(&payload, 0, payload.size(), data::Needs(part.needs));
    AppendKeys(part.keys, &payload);
  }
  return std::make_shared<const std::string>(std::move(payload));
}

// All steps that come now, each with its keys: "a, bc".
std::string Steps(MergedLog* log) {
  std::string text;
  MergedLog::Step step;
  while (log->Next(&step)) {
    if (!text.empty()) text += ", ";
    for (const MergedLog::Piece& piece : step) {
      REQUIRE(data::ForEachEffect(*piece.payload, [&text](const data::Effect& effect) {
                text.append(effect.key);
                return Status::Ok();
              }).ok());
    }
  }
  return text;
}

TEST_CASE("what has no parts comes as it is told") {
  MergedLog log;
  REQUIRE(log.Add(1, 1, Entry("x")).ok());
  REQUIRE(log.Add(0, 1, Entry("ab")).ok());
  REQUIRE(log.Add(1, 2, Entry("y")).ok());
  CHECK(log.bytes() > 0);
  CHECK(Steps(&log) == "x, ab, y");
  CHECK(log.bytes() == 0);
}

TEST_CASE("parts of a transaction come together, when all are there") {
  MergedLog log;
  const std::vector<Place> both = {{0, 1, 5, true}, {1, 1, 9, true}, {2, 1, 3, false}};
  REQUIRE(log.Add(0, 5, Entry("a", {{both, "b"}})).ok());
  REQUIRE(log.Add(0, 6, Entry("c")).ok());
  REQUIRE(log.Add(2, 4, Entry("z")).ok());
  CHECK(Steps(&log) == "a, z");
  REQUIRE(log.Add(1, 8, Entry("x")).ok());
  CHECK(Steps(&log) == "x");
  REQUIRE(log.Add(1, 9, Entry("", {{both, "y"}})).ok());
  CHECK(Steps(&log) == "by, c");
}

TEST_CASE("transactions of the same entries keep apart") {
  MergedLog log;
  // The first and the last have a part in each, the second only in two of them.
  const std::vector<Place> all = {{0, 1, 5, true}, {1, 1, 9, true}, {2, 1, 3, true}};
  const std::vector<Place> two = {{0, 1, 5, true}, {1, 1, 9, true}, {2, 1, 3, false}};
  REQUIRE(log.Add(2, 3, Entry("", {{all, "1"}, {all, "3"}})).ok());
  REQUIRE(log.Add(1, 9, Entry("", {{all, "a"}, {two, "b"}, {all, "c"}})).ok());
  CHECK(Steps(&log).empty());
  REQUIRE(log.Add(0, 5, Entry("", {{all, "A"}, {two, "B"}, {all, "C"}})).ok());
  CHECK(Steps(&log) == "Aa1, Bb, Cc3");
}

TEST_CASE("parts that are known already aren't waited for") {
  MergedLog log;
  const std::vector<Place> both = {{0, 1, 5, true}, {1, 1, 9, true}};
  REQUIRE(log.Add(0, 4, Entry("a")).ok());
  REQUIRE(log.Add(0, 5, Entry("", {{both, "b"}})).ok());
  log.Skip(0, 4);
  CHECK(Steps(&log).empty());
  log.Skip(1, 9);
  REQUIRE(log.Add(1, 9, Entry("", {{both, "x"}})).ok());
  REQUIRE(log.Add(1, 10, Entry("y")).ok());
  CHECK(Steps(&log) == "b, y");
}

TEST_CASE("a damaged entry is refused") {
  MergedLog log;
  const SharedBytes entry = Entry("", {{{{0, 1, 5, true}}, "b"}});
  const auto damaged = std::make_shared<const std::string>(entry->substr(0, 3));
  CHECK_FALSE(log.Add(0, 5, damaged).ok());
}

}  // namespace
}  // namespace holdfast::txn
