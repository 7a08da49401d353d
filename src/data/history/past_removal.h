// Removes from a partition's store what nobody can ask for any more: the past in front of each
// history's `begin`, and all of histories that were dropped. In small steps, between jobs of the
// persister thread. It goes by what the store says, not memory: a store has to agree with itself
// after a crash, and in a snapshot.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/hash.h"
#include "base/status.h"
#include "data/history/history.h"
#include "storage/store/store.h"

namespace holdfast::data {

// How a history stands in one store.
struct PastFigures {
  uint32_t id = 0;
  uint64_t bytes = 0;  // that its past takes, before compression
  // The last change that is too old, or too much; 0: none is. The leader raises `begin` to it. It
  // is that of a change, so a client that has all changes never falls behind it.
  uint64_t due_begin = 0;
};

// Finds long runs of removed past records, and has the store compact them. A seek that lands in
// such a run passes all of it, and LevelDB compacts by itself only where it gets new records.
class RemovedRuns {
 public:
  // A past record of this name is removed.
  void Note(uint32_t id, std::string_view name);
  // Compacts the longest run, if that is worth its cost by now. Called after each pass of removal.
  // REQUIRES: the store has all removals that were noted.
  Status Compact(storage::Store* store);

 private:
  // Records that lie together, without one between them that is still there.
  struct Run {
    std::string first;  // keys of samples_
    std::string last;
    uint64_t records = 0;
  };

  // Also forgets the samples of names that still have a record.
  Result<Run> FindLongest(storage::Store* store);

  // About how many records were removed, for some of the names, by BeforeName.
  std::map<std::string, uint64_t> samples_;
  uint64_t noted_ = 0;
  bool has_news_ = false;      // there may be a long run that FindLongest hasn't seen
  uint64_t passes_ = 0;        // since the last FindLongest
  uint64_t noted_before_ = 0;  // noted_ at that time
};

class PastRemover {
 public:
  explicit PastRemover(const SlotRange& slots) : slots_(slots) {}

  // Deletes about `max_records` (> 0) records. True when nothing is left to do. `has_room`: the
  // disk has some for a compaction that only makes reads faster.
  Result<bool> Step(storage::Store* store, size_t max_records, bool has_room = true);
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
  RemovedRuns runs_;
};

}  // namespace holdfast::data
