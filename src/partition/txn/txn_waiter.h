// A distributed transaction that stands in the lines of a partition's keys (TxnWait). The thread
// that has the partition in its hands.
#pragma once

#include <cstdint>
#include <memory>
#include <utility>

#include "partition/partition.h"
#include "partition/txn/participant.h"
#include "partition/wait/blocking.h"

namespace holdfast::engine {

class Participant::Waiter final : public KeyWaiter {
 public:
  explicit Waiter(Partition* partition) : partition_(partition) {}

  // Its name in the lines. No client has this id.
  static ReplyAddress PlaceOf(uint64_t request) { return {0, UINT64_MAX, request}; }

  void Look() override {
    is_called = true;
    Answer();
  }
  // Has its node try it again. That may be a visitor's call, so the reply leaves with the turn.
  void Answer() {
    if (reply == nullptr) return;
    partition_->Announce(std::move(reply));
    since_ms = partition_->host()->clock().MonotonicMs();
  }

  bool is_called = false;             // since it has last looked at the keys
  std::unique_ptr<GateWaiter> reply;  // to its TxnWait; null: its node is at work
  int64_t since_ms = 0;               // either of these; monotonic

 private:
  Partition* const partition_;
};

}  // namespace holdfast::engine
