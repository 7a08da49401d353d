#include "request/retry_state.h"

#include "request/errors.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

constexpr int64_t kRepeatMs = 1000;
constexpr RetryState::Kind kPlainRead{};
constexpr RetryState::Kind kPlainWrite{.writes = true};
constexpr RetryState::Kind kOnceWrite{
    .writes = true, .has_receipt = true, .repeat_for_ms = kRepeatMs};
constexpr RetryState::Kind kOwnersWrite{.writes = true, .repeat_for_ms = kRepeatMs};
constexpr RetryState::Kind kBlockingRead{.blocks = true};
constexpr RetryState::Kind kBlockingPop{.writes = true, .blocks = true};
constexpr RetryState::Kind kBlockingLock{
    .writes = true, .blocks = true, .repeat_for_ms = kRepeatMs};
constexpr RetryState::Kind kOncePop{
    .writes = true, .blocks = true, .has_receipt = true, .repeat_for_ms = kRepeatMs};
constexpr Attempted kAllEnds[] = {Attempted::kNotRun, Attempted::kWaited, Attempted::kUnconfirmed,
                                  Attempted::kLost, Attempted::kCommitLost};

struct Retried {
  explicit Retried(const RetryState::Kind& kind) : state(kind, now_ms) {
    if (kind.has_receipt) request.once = Once{.keep_ms = kRepeatMs};
    request.commands.push_back({&command, 0, {}});
  }
  // An attempt that takes `ms`.
  std::string_view Try(Attempted how, int64_t ms = 10) {
    state.Begin(now_ms, &request);
    now_ms += ms;
    return state.End(how, now_ms, how == Attempted::kCommitLost ? now_ms - ms : now_ms);
  }
  bool Doubts(PeerReply reply) const {
    state.Correct(request, &reply);
    return reply.error == kInDoubt;
  }

  int64_t now_ms = 100'000;
  Command command;
  PeerRequest request;
  RetryState state;
};

TEST_CASE("what follows each end of a first attempt") {
  // By kAllEnds. a: runs again; d: runs again, in doubt; I: INDOUBT; -: can't happen.
  const std::pair<RetryState::Kind, std::string_view> rows[] = {
      {kPlainRead, "a-aaa"},    {kPlainWrite, "a--II"},   {kOnceWrite, "a-ddd"},
      {kOwnersWrite, "a-ddI"},  {kBlockingRead, "aaaaa"}, {kBlockingPop, "aaadI"},
      {kBlockingLock, "aaddI"}, {kOncePop, "aaddd"}};
  for (const auto& [kind, expected] : rows) {
    std::string found(expected);
    for (size_t i = 0; i < found.size(); ++i) {
      if (found[i] == '-') continue;
      Retried one(kind);
      const std::string_view error = one.Try(kAllEnds[i]);
      CHECK((error.empty() || error == kInDoubt));
      found[i] = !error.empty() ? 'I' : one.state.may_have_run() ? 'd' : 'a';
    }
    CHECK(found == expected);
  }
}

// The attempts of a write that may have taken effect, as a plain list.
struct OpenAttempt {
  int64_t began_ms, ended_ms;
  bool has_mark;
};

void CheckProof(const Retried& one, const std::vector<OpenAttempt>& open) {
  const RetryState::Kind& kind = one.state.kind();
  if (open.empty()) CHECK_FALSE(one.request.in_doubt);
  if (open.empty() && kind.has_receipt) CHECK(one.request.once->provable_until_ms == 0);
  const int64_t began_ms = one.state.attempt_ms();
  for (const OpenAttempt& earlier : open) {
    if (one.request.in_doubt) {
      CHECK((earlier.has_mark && began_ms < earlier.ended_ms + RetryState::kAskAgainMs));
      continue;
    }
    CHECK(began_ms < earlier.began_ms + kind.repeat_for_ms);
    if (!kind.has_receipt) continue;
    CHECK(one.request.once->provable_until_ms != 0);
    CHECK(one.request.once->provable_until_ms <= earlier.began_ms + kRepeatMs);
  }
}

TEST_CASE("after any four attempts, a write runs again only with a proof for each that is open") {
  constexpr int64_t kTimesMs[] = {10, 600, 4500, 16'000};
  constexpr size_t kSteps = std::size(kAllEnds) * std::size(kTimesMs);
  for (const auto& kind :
       {kPlainWrite, kOnceWrite, kOwnersWrite, kBlockingPop, kBlockingLock, kOncePop}) {
    for (size_t path = 0; path < kSteps * kSteps * kSteps * std::size(kAllEnds); ++path) {
      Retried one(kind);
      std::vector<OpenAttempt> open;
      for (size_t rest = path, step = 0; step < 4; ++step, rest /= kSteps) {
        const Attempted how = kAllEnds[rest % std::size(kAllEnds)];
        const int64_t ms = kTimesMs[rest % kSteps / std::size(kAllEnds)];
        if (how == Attempted::kWaited && !kind.blocks) break;
        if (how == Attempted::kUnconfirmed && kind.repeat_for_ms == 0) break;
        const std::string_view error = one.Try(how, ms);
        CheckProof(one, open);
        const bool is_lost = how == Attempted::kLost || how == Attempted::kUnconfirmed;
        const bool has_looked =
            is_lost ? kind.blocks && ms > RetryState::kSettlesMs : how != Attempted::kNotRun;
        if (has_looked) open.clear();
        if (is_lost || how == Attempted::kCommitLost) {
          open.push_back({one.now_ms - ms, one.now_ms, is_lost && kind.blocks});
        }
        CHECK(one.state.Refusal(kTryAgain) == (open.empty() ? kTryAgain : kInDoubt));
        if (error.empty()) continue;
        CHECK((error == kInDoubt && !open.empty()));
        break;
      }
    }
  }
}

TEST_CASE("a leader that can't tell what became of a write counts as lost") {
  Retried write(kOnceWrite);
  CHECK(write.Try(Attempted::kNotRun).empty());
  CHECK(write.Try(Attempted::kUnconfirmed).empty());
  CHECK(write.Try(Attempted::kUnconfirmed) == kInDoubt);
  Retried read(kPlainRead);
  for (int i = 0; i < 3; ++i) CHECK(read.Try(Attempted::kUnconfirmed).empty());
  CHECK(read.Try(Attempted::kLost).empty());
  CHECK(read.Try(Attempted::kLost) == kLeadersLost);
}

TEST_CASE("a leader whose link breaks before it is replaced counts once") {
  RetryState read(kPlainRead, 0);
  CHECK(read.End(Attempted::kLost, 1, 1, /*term=*/7).empty());
  CHECK(read.End(Attempted::kLost, 2, 2, /*term=*/7).empty());
  CHECK(read.End(Attempted::kLost, 3, 3, /*term=*/8) == kLeadersLost);
}

TEST_CASE("a request that is undone at its own node runs again, but not for ever") {
  Retried write(kPlainWrite);
  CHECK(write.Try(Attempted::kOutlived).empty());
  for (int i = 1; i < RetryState::kMostLostLinks; ++i) CHECK(write.Try(Attempted::kUndone).empty());
  CHECK(write.Try(Attempted::kUndone) == kLeadersLost);
}

TEST_CASE("a blocking write whose receipt may have ended asks for its mark") {
  Retried pop(kOncePop);
  CHECK(pop.Try(Attempted::kLost).empty());
  CHECK(pop.Try(Attempted::kLost, kRepeatMs).empty());
  CHECK_FALSE(pop.request.in_doubt);
  CHECK(pop.Try(Attempted::kNotRun).empty());
  CHECK(pop.request.in_doubt);
  CHECK(pop.request.once->provable_until_ms == 0);
}

TEST_CASE("another node's doubt stays in its request until the request blocks") {
  Retried pop(kBlockingPop);
  pop.request.in_doubt = true;
  CHECK(pop.Try(Attempted::kWaited).empty());
  CHECK(pop.request.in_doubt);
  CHECK(pop.Try(Attempted::kNotRun).empty());
  CHECK_FALSE(pop.request.in_doubt);
}

TEST_CASE("refusals don't prolong the wait for leaders, and a wait for keys does") {
  Retried pop(kBlockingPop);
  CHECK(pop.state.MayWaitForLeaders(pop.now_ms, 100));
  CHECK(pop.Try(Attempted::kNotRun, 100).empty());
  CHECK_FALSE(pop.state.MayWaitForLeaders(pop.now_ms, 100));
  CHECK(pop.Try(Attempted::kWaited).empty());
  CHECK(pop.state.MayWaitForLeaders(pop.now_ms, 100));
}

TEST_CASE("a write that is refused when it is sent again is in doubt") {
  const PeerReply busy = PeerReply::Bytes("-BUSY a script runs\r\n");
  for (const auto& kind : {kOwnersWrite, kOnceWrite}) {
    Retried write(kind);
    CHECK_FALSE(write.Doubts(busy));
    CHECK(write.Try(Attempted::kLost).empty());
    CHECK(write.Doubts(busy));
    CHECK(write.Doubts(PeerReply::Error(kTryAgain)));
    CHECK(write.Doubts(PeerReply::Error(kUnblocked)));
    CHECK(write.Doubts(PeerReply::GivenBack()));
    CHECK_FALSE(write.Doubts(PeerReply::Bytes("+OK\r\n")));
    CHECK(write.Doubts(PeerReply::Bytes("-OOM no memory\r\n")));
    CHECK(write.Doubts(PeerReply::Bytes("-TRYAGAIN a key is held\r\n")));
  }
}

TEST_CASE("an unlock that finds nothing when it is sent again is in doubt") {
  const PeerReply nothing = PeerReply::Bytes(":0\r\n");
  for (const auto& kind : {kOwnersWrite, kOnceWrite}) {
    Retried unlock(kind);
    unlock.command.traits = kZeroWhenRepeated;
    CHECK_FALSE(unlock.Doubts(nothing));
    CHECK(unlock.Try(Attempted::kLost).empty());
    CHECK(unlock.Doubts(nothing) != kind.has_receipt);
    CHECK_FALSE(unlock.Doubts(PeerReply::Bytes(":1\r\n")));
    CHECK_FALSE(unlock.Doubts(PeerReply::Error("ERR")));
    unlock.command.traits = {};  // the second answer is the one that counts
    CHECK_FALSE(unlock.Doubts(nothing));
  }
}

TEST_CASE("a leader that steps down gives back what may run again") {
  CHECK(LostAnswer(kPlainWrite, true, true).error == kInDoubt);
  CHECK(AttemptedOf(LostAnswer(kPlainWrite, true, false)) == Attempted::kNotRun);
  CHECK(AttemptedOf(LostAnswer(kPlainWrite, false, true)) == Attempted::kNotRun);
  CHECK(AttemptedOf(LostAnswer(kOnceWrite, true, true)) == Attempted::kUnconfirmed);
  CHECK(AttemptedOf(LostAnswer(kPlainRead, false, true)) == Attempted::kUnconfirmed);
}

TEST_CASE("a series ends behind a request that its sender may repeat") {
  for (const RetryState::Kind& kind : {kPlainRead, kPlainWrite, kOnceWrite}) {
    CHECK_FALSE(EndsSeries(kind, PeerReply::Bytes("+OK\r\n")));
    CHECK(EndsSeries(kind, PeerReply::GivenBack()));
    CHECK(EndsSeries(kind, PeerReply::Error(kInDoubt)));
    CHECK(EndsSeries(kind, PeerReply::Error(kLatchedTooLong)) == kind.has_receipt);
    CHECK(EndsSeries(kind, PeerReply::Bytes("-OOM no room\r\n")) == kind.has_receipt);
  }
}

}  // namespace
}  // namespace holdfast::engine
