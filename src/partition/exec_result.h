// The result of a request or transaction, on one partition or several; and that of evicting keys.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "partition/reply/gate.h"
#include "request/errors.h"

namespace holdfast::engine {

class Partition;
struct ScriptReads;

struct PartitionGate {
  Partition* partition = nullptr;
  Gate gate;
};

// Why a request that was refused after it had begun may run again. Nothing is left of it.
enum class Repeat : uint8_t {
  kNo,
  kAtNextLeader,     // leadership ended while it was suspended
  kOnAllPartitions,  // a script of a multi-partition request came to a key of yet another one
};

struct ExecResult {
  Gate gate;
  Partition* partition = nullptr;     // the owner of `gate`; null: there is no gate
  std::vector<PartitionGate> others;  // the gates of a local transaction in its other partitions
  bool is_write = false;              // an effect was emitted
  bool executed = true;      // false: a watched key was modified, the transaction did nothing
  std::string_view refusal;  // not empty: the error that refused the transaction before it began
  std::string
      guard_error;       // not empty: what a guard answered (kGuard), so that nothing was executed
  bool blocked = false;  // the request waits for keys, and has no reply yet
  bool suspended = false;     // it takes long: the reply comes later; see WhenOver
  bool too_long = false;      // of one command: its reply was given up (ExecContext::ReplyTooLong)
  bool read_nothing = false;  // a script that is over has run no command that reads
  bool leaves_value = false;  // see Partition::Execute
  Repeat repeat = Repeat::kNo;  // with a refusal
  bool announces = false;       // it publishes (ExecContext::PublishWhenCommitted)
  // Of its scripts, if their client caches the replies. Null: it doesn't, or they aren't known.
  std::shared_ptr<const ScriptReads> reads;

  // The gate of its messages. What a read announces needs no proof that this node still leads,
  // unless the read may run again.
  Gate AnnounceGate() const { return gate.point.is_set() ? gate : Gate{gate.index}; }
  // Whether the request may yet be undone, and run again (partition/reply/former_term.h).
  bool has_points() const {
    return gate.point.is_set() || (!others.empty() && others.front().gate.point.is_set());
  }
  // The gates that the reply still waits for. REQUIRES: the core locks of their partitions.
  std::vector<PartitionGate> ClosedGates() const;
};

// What Eviction::Evict did.
struct Evicted {
  size_t keys = 0;
  bool exhausted = false;  // it ended because there was nothing left to evict
};

}  // namespace holdfast::engine
