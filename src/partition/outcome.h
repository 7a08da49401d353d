// What a request, or several that run as one, have seen and done so far in a partition.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "data/table.h"
#include "partition/open_batch.h"
#include "transport/publication.h"

namespace holdfast::engine {

class LocalTxn;
struct ScriptReads;

// What a simple request (dispatch/dispatcher.h) brings to Partition::Execute, and leaves for the
// next.
struct SharedWork {
  const data::HashedKey* key = nullptr;  // args[1] with its hash
  // The end of the last request, which counts as the next one's beginning; monotonic. 0: the clock
  // has to be read, since something may have taken long that is of neither.
  int64_t clock_ns = 0;
};

struct Outcome {
  uint64_t index = 0;  // the last entry that a reply depends on
  // The client of this node whose reply can outlive the leadership (FormerTerm::Mark); 0: none.
  uint64_t client = 0;
  bool wrote = false;
  bool needs_round = false;  // also with `reads: local`: see ExecContext::RenewLease
  bool blocked = false;
  bool too_long = false;
  uint64_t reply_bytes = 0;
  bool may_postpone = false;     // the command may ask for more time (ExecContext::NeedsTime)
  bool postponed = false;        // it has, and has done nothing
  bool deferred = false;         // see ExecContext::Defer
  bool runs_again = false;       // the next command is one that has asked for it
  bool read_nothing = false;     // of one command: see ExecResult
  bool tells_no_state = false;   // of one command: ExecContext::TellsNoState
  bool may_leave_value = false;  // of one command: see Partition::Execute
  bool leaves_value = false;
  bool saw_keys = false;   // a handler has looked a key up
  bool cut_short = false;  // a script was ended from outside
  // One of its commands has run in a database in memory, or may write. The second is known only of
  // a named attempt.
  bool saw_memory = false;
  bool may_write = false;
  // Not empty: the request ends with this error, and what it has changed is taken back.
  std::string_view failure;
  SharedWork* shared = nullptr;                // until its one command runs
  LocalTxn* local_txn = nullptr;               // the request has more partitions than one
  std::vector<transport::Envelope> committed;  // ExecContext::PublishWhenCommitted
  std::shared_ptr<ScriptReads> reads;          // see ExecResult
};

// Where the effects and events of a request begin among those that the partition has gathered.
struct RequestBegin {
  OpenBatch::Extent effects;
  size_t events = 0;
  uint64_t revision = 0;  // the last one before the request
};

}  // namespace holdfast::engine
