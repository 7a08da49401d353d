#include "partition/reply/follower_reads.h"

#include <utility>

#include "base/check.h"

namespace holdfast::engine {

void FollowerReads::Add(uint64_t round, Patience patience, int64_t now_ms, Then then) {
  CHECK(!full() && (waiting_.empty() || round >= waiting_.back().round));
  const int64_t late_ms = patience == Patience::kBrief ? now_ms + kBriefRoundMs : INT64_MAX;
  waiting_.push_back({round, patience, late_ms, std::move(then)});
}

void FollowerReads::Confirm(uint64_t round, uint64_t index, int64_t now_ms) {
  for (Waiting& waiting : waiting_) {
    if (waiting.round > round) return;
    if (waiting.index.has_value()) continue;
    waiting.index = index;
    waiting.late_ms = now_ms + (waiting.patience == Patience::kBrief ? kBriefLagMs : kMostLagMs);
  }
}

FollowerReads::Then FollowerReads::TakeServable(uint64_t applied) {
  if (waiting_.empty()) return nullptr;
  Waiting& front = waiting_.front();
  if (!front.index.has_value() || *front.index > applied) return nullptr;
  Then then = std::move(front.then);
  waiting_.pop_front();
  return then;
}

std::vector<FollowerReads::Then> FollowerReads::TakeLate(Patience patience, int64_t now_ms) {
  std::vector<Then> taken;
  for (Waiting& waiting : waiting_) {
    if (waiting.patience != patience || now_ms < waiting.late_ms) continue;
    if (waiting.index.has_value()) missed_[static_cast<size_t>(patience)] = *waiting.index;
    taken.push_back(std::exchange(waiting.then, nullptr));
  }
  std::erase_if(waiting_, [](const Waiting& waiting) { return waiting.then == nullptr; });
  return taken;
}

std::vector<FollowerReads::Then> FollowerReads::TakeAll() {
  std::vector<Then> taken;
  for (Waiting& waiting : waiting_) taken.push_back(std::move(waiting.then));
  waiting_.clear();
  return taken;
}

}  // namespace holdfast::engine
