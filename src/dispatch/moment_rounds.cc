#include "dispatch/moment_rounds.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "request/merge_replies.h"
#include "request/peer_request.h"

namespace holdfast::engine {
namespace {

// A reader gives up only after so many rounds, since one round may wait for a long command.
constexpr size_t kLeastRounds = 32;

}  // namespace

std::vector<MomentStep> MomentRounds::Begin(size_t partitions, int64_t now_ms, bool may_pause) {
  if (partitions != tickets_.size()) StartOver();
  ++rounds_;
  round_began_ms_ = now_ms;
  const auto age_ms = static_cast<uint32_t>(std::min<int64_t>(now_ms - began_ms_, UINT32_MAX));
  std::vector<MomentStep> steps(partitions, {reader_, age_ms, may_pause ? pause_ms_ : 0});
  for (size_t i = 0; reads_ && i < partitions; ++i) steps[i].ticket = tickets_[i];
  return steps;
}

bool MomentRounds::End(std::vector<std::string>* replies, int64_t now_ms) {
  CHECK(rounds_ > 0 && !replies->empty());
  const std::string passed = PeerReply::Error(kMomentPassed).TakeBytes();
  const auto error = std::ranges::find_if(*replies, [&passed](const std::string& reply) {
    return reply.starts_with('-') && reply != passed;
  });
  // An error may tell what was read, as that of IFNONE does. It was true of its partition.
  if (error != replies->end()) {
    *replies = {std::move(*error)};
    return true;
  }
  if (!reads_) {
    reads_ = TakeMarks(*replies, now_ms);
    if (reads_) return false;
  } else if (std::ranges::contains(*replies, passed)) {
    StartOver();
    LengthenPause();
  } else {
    return true;
  }
  if (rounds_ < kLeastRounds || now_ms - began_ms_ < patience_ms_) return false;
  *replies = {passed};
  return true;
}

void MomentRounds::StartOver() {
  reads_ = false;
  tickets_.clear();
}

bool MomentRounds::TakeMarks(const std::vector<std::string>& replies, int64_t now_ms) {
  const std::vector<uint64_t> earlier = std::exchange(tickets_, {});
  bool has_latches = false;
  for (const std::string& reply : replies) {
    size_t length;
    const MomentMark mark = MomentMark::OfInteger(ReplyNumber(reply, &length));
    CHECK(reply.starts_with(':') && mark.ticket != 0);
    tickets_.push_back(mark.ticket);
    has_latches |= mark.has_latches;
  }
  // Nothing has changed for a whole round. The transactions that still have latches are probably
  // waiting for one of the pauses.
  if (tickets_ == earlier) return true;
  // The reads will take as long to arrive as the marks did.
  const bool is_too_slow = 2 * (now_ms - round_began_ms_) > pause_ms_;
  if (is_too_slow && pause_ms_ < MomentStep::kLongestPauseMs) {
    LengthenPause();
    return false;
  }
  return !has_latches;
}

void MomentRounds::LengthenPause() {
  pause_ms_ = std::min(4 * pause_ms_, MomentStep::kLongestPauseMs);
}

}  // namespace holdfast::engine
