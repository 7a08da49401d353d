// A blocked distributed transaction, as it stands in the queues of a participant's keys (TxnWait).
// Used by the thread that holds the partition's core lock.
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

  // The waiter's address in the queues. No client has this id.
  static ReplyAddress PlaceOf(uint64_t request) { return {0, UINT64_MAX, request}; }

  void Look() override {
    is_called = true;
    Answer();
  }
  // Answers the TxnWait, so that the coordinator tries again. Another core's thread may be the
  // caller, so the reply leaves at the end of the turn.
  void Answer() {
    if (reply == nullptr) return;
    partition_->Announce(std::move(reply));
    since_ms = partition_->host()->clock().MonotonicMs();
  }

  bool is_called = false;  // woken since the transaction last read the keys
  // The pending reply to TxnWait; null: the coordinator is making an attempt.
  std::unique_ptr<GateWaiter> reply;
  int64_t since_ms = 0;  // when the wait or the attempt began; monotonic

 private:
  Partition* const partition_;
};

}  // namespace holdfast::engine
