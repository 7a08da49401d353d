#include "cluster/placement/spread_trial.h"

#include <utility>

namespace holdfast::cluster {
namespace {

// The pause after a failed trial, in lengths of a trial.
constexpr int64_t kTrialsOfPause = 60;
constexpr uint64_t kLeastPercentOfRate = 95;

}  // namespace

bool SpreadTrial::Note(Sample now, int64_t now_ms, int64_t trial_ms) {
  if (state_ == State::kNone && now.apart && !before_.apart) {
    state_ = State::kOnTrial;
    until_ms_ = now_ms + trial_ms;
  }
  // The planner's own trial may end a moment before this one.
  if (state_ == State::kOnTrial && !now.apart) until_ms_ = now_ms;
  if (state_ == State::kTakenBack && now.is_calm) until_ms_ = now_ms;
  if (now_ms < until_ms_) return false;
  if (state_ == State::kOnTrial && 100 * now.rate < kLeastPercentOfRate * before_.rate) {
    state_ = State::kTakenBack;
    until_ms_ = now_ms + kTrialsOfPause * trial_ms;
    return true;
  }
  state_ = State::kNone;
  before_ = std::move(now);
  return false;
}

}  // namespace holdfast::cluster
