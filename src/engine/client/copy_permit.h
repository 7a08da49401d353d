// Whether a client's requests may read this node's copies of partitions that other nodes lead
// (dispatch/copy_reads.h). A permit holds for the requests that had arrived when it was asked for,
// as long as the connection does nothing else.
//
//     none ──Ask──▶ asked ──Answer, for each partition──▶ answered ──Expire or Revoke──▶ none
//
// A value without I/O.
#pragma once

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "base/check.h"

namespace holdfast::engine {

class CopyPermit {
 public:
  bool is_asked() const { return missing_ > 0; }
  bool is_answered() const { return is_answered_; }
  bool Has(uint32_t partition) const {
    return is_answered_ && std::ranges::contains(current_, partition);
  }
  // Whether a copy has failed, so that these requests go to the leaders without a further question.
  bool is_refused() const { return is_answered_ && is_refused_; }

  // REQUIRES: !is_asked().
  void Ask(size_t partitions) {
    CHECK(!is_asked() && partitions > 0);
    Expire();
    missing_ = partitions;
    is_new_ = true;
  }
  // Whether Ask was called since the last call of this.
  bool TakeQuestion() { return std::exchange(is_new_, false); }
  void Answer(uint32_t partition, bool is_current) {
    CHECK(is_asked());
    if (is_current) current_.push_back(partition);
    is_refused_ |= !is_current;
    is_answered_ = --missing_ == 0;
  }
  // A request has needed the leader after all.
  void Refuse() {
    current_.clear();
    is_refused_ = is_answered_;
  }
  // The requests that it was asked for are over, or have to wait for something else.
  void Expire() {
    if (!is_answered_) return;
    current_.clear();
    is_answered_ = is_refused_ = false;
  }
  // Another kind of request may have seen a later moment.
  void Revoke() { is_refused() ? Refuse() : Expire(); }

 private:
  absl::InlinedVector<uint32_t, 4> current_;
  size_t missing_ = 0;
  bool is_answered_ = false;
  bool is_refused_ = false;
  bool is_new_ = false;
};

}  // namespace holdfast::engine
