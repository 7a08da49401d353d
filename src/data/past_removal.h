// Removes from a partition's store what nobody can ask for any more: the past in front of each
// history's `begin`, and all of histories that were dropped. In small steps, between jobs of the
// persister thread. It goes by what the store says, not memory: a store has to agree with itself
// after a crash, and in a snapshot.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/hash.h"
#include "base/status.h"
#include "data/history.h"
#include "storage/store.h"

namespace holdfast::data {

// How a history stands in one store.
struct PastFigures {
  uint32_t id = 0;
  uint64_t bytes = 0;  // that its past takes, before compression
  // The last change that is too old, or too much; 0: none is. The leader raises `begin` to it. It
  // is that of a change, so a client that has all changes never falls behind it.
  uint64_t due_begin = 0;
};

class PastRemover {
 public:
  explicit PastRemover(const SlotRange& slots) : slots_(slots) {}

  // Deletes about `max_records` (> 0) records. True when nothing is left to do.
  Result<bool> Step(storage::Store* store, size_t max_records);
  // After a step that was the last: DatabaseMap::next of a store without histories, else 0.
  uint32_t clean_below() const { return swept_->size() == 1 ? swept_->front() : 0; }
  // `now_ms`: since 1970.
  Result<std::vector<PastFigures>> Measure(storage::Store* store, int64_t now_ms) const;

 private:
  Result<HistoryMarks> ReadMarks(storage::Store* store) const;
  Status RemoveDropped(storage::Store* store, const HistoryTable& table, size_t max_records);

  const SlotRange slots_;
  // DatabaseMap::next, and the histories that there were, when the last pass for dropped ones
  // began. None: there was no pass.
  std::optional<std::vector<uint32_t>> swept_;
  std::string position_;  // of that pass; empty: it is over
  // What it has deleted since this key, and whose room is yet to be given back.
  std::string uncompacted_;
  uint64_t uncompacted_bytes_ = 0;
};

}  // namespace holdfast::data
