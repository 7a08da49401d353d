#include "dispatch/moment_rounds.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

using RoundReplies = std::vector<std::string>;

std::string MarkReply(uint64_t ticket, bool has_latches = false) {
  return ":" + std::to_string(MomentMark{ticket, has_latches}.ToInteger()) + "\r\n";
}

std::string PassedReply() { return "-" + std::string(kMomentPassed) + "\r\n"; }

// A reader of two partitions, with its clock.
struct TwoPartitionReader {
  MomentRounds rounds{/*reader=*/7, /*now_ms=*/0, /*patience_ms=*/1000};
  int64_t now_ms = 0;
  std::vector<MomentStep> steps = rounds.Begin(2, now_ms, /*may_pause=*/true);
  RoundReplies result;

  // Ends the round, and begins the next one if there is one.
  void Answer(RoundReplies replies, int64_t took_ms = 1) {
    now_ms += took_ms;
    if (rounds.End(&replies, now_ms)) {
      result = std::move(replies);
    } else {
      steps = rounds.Begin(2, now_ms, /*may_pause=*/true);
    }
  }
};

TEST_CASE("each partition is read with the ticket of its mark") {
  TwoPartitionReader reader;
  CHECK(reader.steps[0].marks());
  reader.Answer({MarkReply(5), MarkReply(6)});
  CHECK(reader.steps[0].ticket == 5);
  CHECK(reader.steps[1].ticket == 6);
  reader.Answer({":1\r\n", ":0\r\n"});
  CHECK(reader.result == RoundReplies{":1\r\n", ":0\r\n"});
}

TEST_CASE("a change in one partition has all marked again, with a longer pause") {
  TwoPartitionReader reader;
  reader.Answer({MarkReply(5), MarkReply(6)});
  reader.Answer({":1\r\n", PassedReply()});
  CHECK(reader.result.empty());
  CHECK(reader.steps[0].marks());
  CHECK(reader.steps[0].pause_ms > MomentStep::kFirstPauseMs);
  CHECK(reader.steps[0].age_ms == 2);
}

TEST_CASE("after latches or a slow round, partitions are read when their marks have stayed") {
  TwoPartitionReader reader;
  SUBCASE("latches") { reader.Answer({MarkReply(5, true), MarkReply(6)}); }
  SUBCASE("slow") { reader.Answer({MarkReply(5), MarkReply(6)}, MomentStep::kFirstPauseMs); }
  CHECK(reader.steps[0].marks());
  reader.Answer({MarkReply(5, true), MarkReply(8)});
  CHECK(reader.steps[0].marks());
  reader.Answer({MarkReply(5, true), MarkReply(8)});
  CHECK(reader.steps[1].ticket == 8);
}

TEST_CASE("a reader of one moment ends with a partition's error, or with its patience") {
  TwoPartitionReader refused;
  refused.Answer({MarkReply(5), "-BUSY\r\n"});
  CHECK(refused.result == RoundReplies{"-BUSY\r\n"});

  TwoPartitionReader outrun;
  for (uint64_t ticket = 1; outrun.result.empty(); ++ticket) {
    outrun.Answer({MarkReply(ticket, true), MarkReply(ticket)}, /*took_ms=*/5);
  }
  CHECK(outrun.result == RoundReplies{PassedReply()});
  CHECK(outrun.now_ms == 1000);
}

}  // namespace
}  // namespace holdfast::engine
