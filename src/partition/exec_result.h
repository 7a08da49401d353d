// What came of a request, or a transaction, that ran on one partition; and of evicting its keys.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "partition/reply/gate.h"

namespace holdfast::engine {

struct ExecResult {
  Gate gate;
  bool is_write = false;     // an effect was emitted
  bool executed = true;      // false: a watched key was modified, the transaction did nothing
  std::string_view refusal;  // not empty: the error that refused the transaction before it began
  std::string
      guard_error;       // not empty: what a guard answered (kGuard), so that nothing was executed
  bool blocked = false;  // the reply comes later, to the address
  bool suspended = false;     // it takes long: the reply comes later; see WhenOver
  bool too_long = false;      // of one command: its reply was given up (ExecContext::ReplyTooLong)
  bool read_nothing = false;  // a script that is over has run no command that reads
  bool leaves_value = false;  // see Partition::Execute
  // With a refusal: leadership ended while the request was suspended, and left nothing of it. The
  // next leader may run it.
  bool may_repeat = false;
  bool announces = false;  // there are tasks of ExecContext::WhenCommitted

  // The gate of those tasks.
  Gate AnnounceGate() const {
    Gate announce;
    announce.index = gate.index;
    return announce;
  }
};

// What Eviction::Evict did.
struct Evicted {
  size_t keys = 0;
  bool exhausted = false;  // it ended because there was nothing left to evict
};

}  // namespace holdfast::engine
