// The one way to learn what a partition commits (Partition::Listen).
#pragma once

#include <cstdint>

#include "base/shared_bytes.h"
#include "data/keyspace.h"
#include "request/caller.h"

namespace holdfast::engine {

// What is final of an entry.
struct Committed {
  uint32_t partition = 0;
  ChangePosition position = {};  // of its first change
  SharedBytes payload;
  bool concerns_histories = false;
};

// Hears of entries in the order of the log, on leader and followers alike, when this node's disk
// has them. A leader may have answered by then: two other disks are a majority, too.
// Called on the own thread of the partition's core, unless NeedsOwner says otherwise, and never
// inside a command.
class CommitListener {
 public:
  virtual ~CommitListener() = default;
  virtual void OnCommitted(const Committed& entry) = 0;
  // Whether it has to hear of an entry before any client does. If the leader steps down before its
  // disk has that entry, it hears of it once more. It isn't told `concerns_histories`.
  virtual bool HearsFirst() const { return false; }
  // False: another thread may call OnCommitted now (CoreState::ActForOwner), since that does no
  // more than change the listener and post to outboxes.
  virtual bool NeedsOwner() const { return true; }
  // The state was replaced: this is all of it, and what comes next doesn't follow from what came
  // before.
  virtual void OnReplaced(const data::Keyspace& keyspace) = 0;
};

}  // namespace holdfast::engine
