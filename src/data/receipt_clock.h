// The time by which receipts end (data/receipt_blocks.h). The wall clock may be set to another time
// and differs from node to node, and a reply that is forgotten too early lets a write be done
// twice. So this one goes on with the monotonic clock, and each receipt says when it was made
// (DateReceipt), which takes the time to other nodes and over a restart:
//
//   wall clock      12:00  12:01 | set forward | 14:02  14:03
//   receipts' time  12:00  12:01               | 12:02  12:03
//
// A node that starts goes on from the last receipt in its store, so the time goes back when that
// node leads. From one receipt to a later one in the log it never gains more than really has
// passed. So by the last receipt's time all end late, never early. An earlier receipt may have a
// later time, which must not count.
#pragma once

#include <cstdint>

namespace holdfast::data {

class ReceiptClock {
 public:
  void Set(int64_t ms, int64_t monotonic_ms) {
    // A leader's own time may just have gone on by a tick.
    if (ms == At(monotonic_ms) - 1) return;
    made_ms_ = ms;
    monotonic_ms_ = monotonic_ms;
  }
  // Whether it is known when any receipt was made.
  bool is_set() const { return made_ms_ != 0; }
  int64_t At(int64_t monotonic_ms) const { return made_ms_ + monotonic_ms - monotonic_ms_; }

 private:
  int64_t made_ms_ = 0;  // since 1970
  int64_t monotonic_ms_ = 0;
};

}  // namespace holdfast::data
