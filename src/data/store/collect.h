// Removes records from a partition's store that no client can see any more, and gives their room
// back to the disk (docs/pitfalls.md P35). In small steps, between jobs of the persister thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>

#include "base/status.h"
#include "data/store/record.h"
#include "storage/store/store.h"

namespace holdfast::data {

// Deletes the records of physical databases that no SELECT number means any more, in small steps
// (P35). Runs on the thread that persists, between jobs. The deletions need no applied index and no
// sync: a crash brings back at most records that no client can see.
//
// One collector makes one pass over all kinds of records. `live` is what ReadDatabases says when
// the pass begins. (The mapping in memory runs ahead of the store, where the records of a database
// that it has dropped may still be needed.) Databases that are created during the pass (numbers
// from live.next on) are left alone; those that die during it are for the next pass.
class DeadRecordCollector {
 public:
  DeadRecordCollector(uint16_t first_slot, uint16_t last_slot, const DatabaseMap& live);

  // Deletes up to `max_records` records, in one batch; a live database that is skipped counts as
  // one record, so that a step's length is bounded by `max_records` (> 0). True when the pass is
  // complete; then Step must not be called again. After an error the pass may be repeated by a new
  // collector.
  Result<bool> Step(storage::Store* store, size_t max_records);

  uint64_t deleted() const { return deleted_; }

 private:
  bool IsLive(uint32_t database) const;
  // Sets the position to the first record of the next kind; false when there is none.
  bool NextKind();

  const uint16_t first_slot_;
  const uint16_t last_slot_;
  const DatabaseMap live_;
  uint64_t deleted_ = 0;
  size_t kind_ = 0;
  // Where the pass goes on: the first record key not yet looked at.
  std::string position_;
  bool done_ = false;
};

// Deletes the elements of collections that were deleted, in small steps. One collector makes one
// pass; what becomes garbage behind its position is for the next pass. It remembers its position:
// deleted records stay in LevelDB for a while, and walking over them again would take as long as
// deleting them. Runs on the thread that persists, between jobs; see DeadRecordCollector.
class GarbageCollector {
 public:
  // Deletes up to `max_records` (> 0) records, in one batch. True when the pass is complete; then
  // Step must not be called again.
  Result<bool> Step(storage::Store* store, size_t max_records);
  // What the records took in the store's tables that were deleted since the last call.
  uint64_t TakeDeletedBytes() { return std::exchange(deleted_bytes_, 0); }

 private:
  // Deletes up to `left` records whose keys begin with `prefix`, from element_position_ on. Returns
  // how many more might have been deleted.
  size_t DeleteAll(storage::StoreIterator* records, const std::string& prefix, size_t left,
                   storage::StoreBatch* batch);

  std::string garbage_position_ = "g";
  // In the collection at garbage_position_, of a single, run or expiry; empty: its beginning.
  std::string element_position_;
  uint64_t deleted_bytes_ = 0;
};

// Gives the bytes of deleted records back to the disk (P35), piece by piece, so that the thread
// that persists can do its work in between. One compactor makes one pass over a partition.
class StoreCompactor {
 public:
  StoreCompactor(uint16_t first_slot, uint16_t last_slot);

  // Compacts the next records, some `max_bytes` (> 0) of them. True when the pass is complete; then
  // Step must not be called again. REQUIRES: no other thread writes to the store meanwhile.
  Result<bool> Step(storage::Store* store, uint64_t max_bytes);

 private:
  const uint32_t first_slot_;
  const uint32_t end_slot_;  // one past the last
  size_t kind_ = 0;          // the kind of records; elements and keys are apart in the store
  std::string position_;
};

}  // namespace holdfast::data
