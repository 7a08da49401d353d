// How long a participant's latches last. A latch ends by itself, so that a dead coordinator holds
// up its slots only briefly. But each step of a live one may wait for a long script, at any
// participant, and then every attempt would lose its latches. So when a coordinator turns out to
// have outlived its latch, the latches of the next moments last longer.
//
// Times are monotonic.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "data/txn_records.h"

namespace holdfast::engine {

class LatchLifetime {
 public:
  static constexpr int64_t kUsualMs = 1000;
  // Three steps, each behind a script of the default busy-reply-threshold.
  static constexpr int64_t kLongestMs = 15'000;

  // The end of a latch that is granted now.
  int64_t EndOfNew(int64_t now_ms) const {
    return now_ms + (now_ms < longer_until_ms_ ? longer_ms_ : kUsualMs);
  }
  // Notes that the latch of this transaction has ended by itself.
  void NoteLapsed(const data::TxnId& id, int64_t granted_ms) { lapsed_.emplace(id, granted_ms); }
  // Notes a step that the transaction's coordinator has sent.
  void NoteStep(const data::TxnId& id, int64_t now_ms) {
    if (!lapsed_.has_value() || lapsed_->first != id) return;
    longer_ms_ = std::clamp(2 * (now_ms - lapsed_->second), kUsualMs, kLongestMs);
    longer_until_ms_ = now_ms + longer_ms_;
    lapsed_.reset();
  }

 private:
  std::optional<std::pair<data::TxnId, int64_t>> lapsed_;  // the last one, and its grant
  int64_t longer_ms_ = 0;
  int64_t longer_until_ms_ = 0;
};

}  // namespace holdfast::engine
