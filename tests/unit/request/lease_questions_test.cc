#include "request/lease_questions.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

using Answers = std::vector<LeaseQuestions::Answer>;
using Asked = std::vector<std::string>;

// Began with two partitions, of which the first has been split since.
SlotMap AfterSplit() {
  return SlotMap::Make({{0, {0, 999}}, {3, {1000, 8191}}, {1, {8192, 16383}}, {2}}, 4, 2).value();
}

TEST_CASE("for a session the partition is asked that has its slot now") {
  const auto session = data::SessionId::Of(5000, 42, 2);
  LeaseQuestions questions(AfterSplit(), {session});
  REQUIRE(questions.parts().size() == 1);
  CHECK(questions.parts()[0].words == Asked{"SESSION", "LEASES", "3", "42:5000:5000"});
  SUBCASE("it is gone") { CHECK(questions.Take(0, "*1\r\n:-1\r\n") == Answers{{session, -1}}); }
  SUBCASE("it lasts") { CHECK(questions.Take(0, "*1\r\n:0\r\n") == Answers{{session, 0}}); }
  SUBCASE("that one has lost the slot") {
    CHECK(questions.Take(0, "*1\r\n:-2\r\n") == Answers{{session, std::nullopt}});
  }
  SUBCASE("it has no leader") {
    CHECK(questions.Take(0, "-CLUSTERDOWN\r\n") == Answers{{session, std::nullopt}});
  }
}

TEST_CASE("the session of an old key is over when no child of its partition has it") {
  const data::SessionId old{42};
  LeaseQuestions questions(AfterSplit(), {old});
  REQUIRE(questions.parts().size() == 2);
  CHECK(questions.parts()[0].words == Asked{"SESSION", "LEASES", "0", "42:0:999"});
  CHECK(questions.parts()[1].words == Asked{"SESSION", "LEASES", "3", "42:1000:8191"});
  CHECK(questions.Take(0, "*1\r\n:-1\r\n").empty());
  SUBCASE("the other has it") { CHECK(questions.Take(1, "*1\r\n:70\r\n") == Answers{{old, 70}}); }
  SUBCASE("it hasn't") { CHECK(questions.Take(1, "*1\r\n:-1\r\n") == Answers{{old, -1}}); }
  SUBCASE("it doesn't say") {
    CHECK(questions.Take(1, "-TRYAGAIN\r\n") == Answers{{old, std::nullopt}});
  }
}

TEST_CASE("a partition without a leader keeps back no answer of another one") {
  const auto here = data::SessionId::Of(1, 7, 2);
  const auto there = data::SessionId::Of(9000, 7, 2);
  LeaseQuestions questions(SlotMap::Founded(2), {here, there});
  CHECK(questions.parts()[1].words ==
        Asked{"SESSION", "LEASES", "1", LeaseQuestion{7, {9000, 9000}}.Text()});
  CHECK(questions.Take(1, "*1\r\n:5\r\n") == Answers{{there, 5}});
}

TEST_CASE("a question for a lease is read as it was written") {
  LeaseQuestion question{.slots = {3, 4}};
  CHECK(question.Parse("12"));
  CHECK(question.Text() == "12:3:4");
  CHECK(question.Parse("13:0:16383"));
  CHECK(question.Text() == "13:0:16383");
  for (const char* wrong : {"", "x", "1:2", "1:3:2", "1:2:16384", "1:2:3:4", "-1:2:3", ":2:3"}) {
    CHECK_FALSE(question.Parse(wrong));
  }
}

}  // namespace
}  // namespace holdfast::engine
