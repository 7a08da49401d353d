#include "txn/term_history.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "base/rng.h"

namespace holdfast::txn {
namespace {

// Term 2 begins at 3, term 5 at 7.
TermHistory Known() {
  TermHistory history;
  CHECK(history.Add(1, 1));
  CHECK(history.Add(3, 2));
  CHECK_FALSE(history.Add(4, 2));
  CHECK(history.Add(7, 5));
  return history;
}

TEST_CASE("a committed entry is kept when it has the term") {
  const TermHistory history = Known();
  CHECK(history.StatusOf(1, 2, 9) == CommitStatus::kKept);
  CHECK(history.StatusOf(2, 3, 9) == CommitStatus::kKept);
  CHECK(history.StatusOf(2, 6, 9) == CommitStatus::kKept);
  CHECK(history.StatusOf(1, 3, 9) == CommitStatus::kLost);
  CHECK(history.StatusOf(2, 7, 9) == CommitStatus::kLost);
  CHECK(history.StatusOf(5, 6, 9) == CommitStatus::kLost);
}

TEST_CASE("behind what is committed an entry is open until a later term is there") {
  const TermHistory history = Known();
  CHECK(history.StatusOf(5, 10, 9) == CommitStatus::kOpen);
  CHECK(history.StatusOf(6, 10, 9) == CommitStatus::kOpen);
  // The log has an entry of term 5, and none of term 2 can come behind it.
  CHECK(history.StatusOf(2, 10, 9) == CommitStatus::kLost);
  CHECK(TermHistory().StatusOf(1, 1, 0) == CommitStatus::kOpen);
}

TEST_CASE("a store without a record vouches for the earlier entries of its last term") {
  TermHistory history;
  history.Add(77, 3);
  CHECK(history.StatusOf(3, 60, 77) == CommitStatus::kKept);
  CHECK(history.StatusOf(2, 60, 77) == CommitStatus::kOpen);
}

TEST_CASE("after a restart the record may know more than has been committed again") {
  const TermHistory history = Known();
  // Applied up to 4, the record was written later.
  CHECK(history.StatusOf(2, 6, 4) == CommitStatus::kKept);
  CHECK(history.StatusOf(5, 7, 4) == CommitStatus::kKept);
  CHECK(history.StatusOf(5, 8, 4) == CommitStatus::kOpen);
}

TEST_CASE("the commit statuses are those of a list of terms") {
  Rng rng(7);
  for (int round = 0; round < 200; ++round) {
    std::vector<uint64_t> terms{0};
    TermHistory history;
    uint64_t term = 1;
    for (uint64_t index = 1; index <= 30; ++index) {
      if (rng.Below(4) == 0) term += 1 + rng.Below(3);
      terms.push_back(term);
      history.Add(index, term);
      for (uint64_t wanted = 1; wanted <= term + 1; ++wanted) {
        for (uint64_t place = 1; place <= index; ++place) {
          const CommitStatus commit_status =
              terms[place] == wanted ? CommitStatus::kKept : CommitStatus::kLost;
          REQUIRE(history.StatusOf(wanted, place, index) == commit_status);
        }
        const CommitStatus later = wanted < term ? CommitStatus::kLost : CommitStatus::kOpen;
        REQUIRE(history.StatusOf(wanted, index + 3, index) == later);
      }
    }
  }
}

TEST_CASE("what follows an aborted entry in the same term is aborted") {
  TermHistory history = Known();
  CHECK_FALSE(history.has_aborted());
  history.MarkAborted(4, 2);
  history.MarkAborted(5, 2);  // is aborted already
  CHECK(history.has_aborted());
  CHECK_FALSE(history.IsAborted(3, 2));
  CHECK_FALSE(history.IsAborted(4, 2));
  CHECK(history.IsAborted(5, 2));
  CHECK(history.IsAborted(6, 2));
  CHECK_FALSE(history.IsAborted(7, 5));
}

TEST_CASE("the record says all of it") {
  TermHistory history = Known();
  history.MarkAborted(4, 2);
  const std::string record = history.Encode();
  TermHistory read;
  REQUIRE(TermHistory::Decode(record, &read).ok());
  CHECK(read == history);
  for (size_t size = 0; size < record.size(); ++size) {
    CHECK_FALSE(TermHistory::Decode(record.substr(0, size), &read).ok());
  }
  CHECK_FALSE(TermHistory::Decode(record + "x", &read).ok());
  CHECK(TermHistory::Decode("\x02", &read).code() == Code::kUnsupported);
}

TEST_CASE("of very many terms the oldest are forgotten, and stay open") {
  TermHistory history;
  for (uint64_t i = 1; i <= TermHistory::kMostTerms + 10; ++i) history.Add(i, i);
  CHECK(history.StatusOf(3, 3, 9000) == CommitStatus::kOpen);
  CHECK(history.StatusOf(20, 20, 9000) == CommitStatus::kKept);
}

}  // namespace
}  // namespace holdfast::txn
