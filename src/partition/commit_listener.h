// The one way to learn what a partition commits (Partition::Listen).
#pragma once

#include <cstdint>

#include "base/shared_bytes.h"
#include "data/keyspace.h"
#include "request/caller.h"

namespace holdfast::engine {

// What is in force of an entry.
struct Committed {
  uint32_t partition = 0;
  ChangePosition position = {};  // of its first change
  SharedBytes payload;
  bool concerns_histories = false;
};

// Hears of entries in the order of the log, before any client does, on leader and followers alike.
// Called on the own thread of the partition's core, never inside a command.
class CommitListener {
 public:
  virtual ~CommitListener() = default;
  virtual void OnCommitted(const Committed& entry) = 0;
  // The state was replaced: this is all of it, and what comes next doesn't follow from what came
  // before.
  virtual void OnReplaced(const data::Keyspace& keyspace) = 0;
};

}  // namespace holdfast::engine
