// Whether this node's copies of several partitions show each transaction wholly or not at all, so
// that they may answer one read together (`reads: local`). Each copy follows its own log, and may
// be behind the others by any time. A copy may hold half of a transaction in three ways:
//
//     it has applied a part of a local one     the part names the entries that the others need
//     it has applied a distributed one         the others have to be caught up as of a later
//     it was loaded from a store or snapshot   moment, which a read round shows
//
// A copy that has caught up may still hold a distributed transaction as an intent. Its latches keep
// reads from those slots.
//
// A part of its partition, on that one's thread. It does nothing unless `reads` is `local`.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>

#include "partition/commit_listener.h"

namespace holdfast::engine {

class Partition;

class CopyProgress final : private CommitListener {
 public:
  explicit CopyProgress(Partition* partition) : partition_(partition) {}

  // Follows the option, and measures how far the copy has caught up.
  void Tick(int64_t now_ms);
  // REQUIRES: the core locks of the partitions.
  static bool ShowWholeTransactions(std::span<Partition* const> partitions);

 private:
  struct Probe {
    int64_t began_ms = 0;
    uint64_t round = 0;
    uint64_t index = 0;  // that the leader has named; 0: the round isn't confirmed yet
  };

  // ---- CommitListener
  void OnCommitted(const Committed& entry) override;
  void OnReplaced(const data::Keyspace&) override { NoteUnknownNeeds(); }

  void NoteUnknownNeeds();
  void Measure(int64_t now_ms);

  Partition* const partition_;
  bool listens_ = false;
  std::map<uint32_t, uint64_t> needs_;  // the last entry that applied parts need, by partition
  // The rest is monotonic time.
  int64_t unknown_needs_ms_ = 0;  // the copy last got changes whose needs aren't in needs_
  int64_t caught_up_ms_ = 0;      // the copy has all that was committed before
  int64_t probed_ms_ = 0;
  std::optional<Probe> probe_;
};

}  // namespace holdfast::engine
