// When a partition's store is worth compacting (docs/pitfalls.md P35). LevelDB compacts by what is
// written; of records that were deleted it keeps the bytes until as much is written again, which
// may be never.
//
// A partition is due when its keys take less than half of the most that they took since the last
// pass. A steady load never gets there, however much it overwrites, deletes and makes anew: its
// garbage goes with LevelDB's own compactions. A shrinking partition is rewritten at each halving,
// so that all passes together rewrite at most twice what was deleted. A partition that is filled
// and emptied over and over inside the write-behind is left alone, because little of it reaches the
// store.
//
// Counts only; no thread of its own.
#pragma once

#include <algorithm>
#include <cstdint>

namespace holdfast::engine {

class ShrinkGauge {
 public:
  // Less garbage than this is not worth a pass.
  static constexpr uint64_t kMinGarbageBytes = uint64_t{4} << 20;

  // The partition's store takes `bytes` when it is opened.
  void Opened(uint64_t bytes) { stored_bytes_ = peak_bytes_ = bytes; }
  // A write of `written` bytes has brought the store up to keys of `live` bytes, roughly.
  void Written(uint64_t written, uint64_t live) {
    stored_bytes_ += written;
    peak_bytes_ = std::max(peak_bytes_, live);
  }
  // The keys take `live` bytes now.
  bool Due(uint64_t live) const {
    const uint64_t worth = std::max(live, kMinGarbageBytes);
    return Excess(peak_bytes_, live) >= worth && Excess(stored_bytes_, live) >= worth;
  }
  // Elements of deleted collections were removed from the store, which took so much there.
  void Collected(uint64_t bytes) { collected_bytes_ += bytes; }
  // The same as Due by these, for keys whose size isn't known. The store takes `bytes` now.
  bool DueByCollected(uint64_t bytes) const {
    return collected_bytes_ >= std::max(bytes / 2, kMinGarbageBytes);
  }
  // The same while the disk is full: nobody writes then, so LevelDB's own compactions don't come.
  bool DueOnFullDisk(uint64_t live) const {
    return Excess(stored_bytes_, live) >= std::max(live / 2, kMinGarbageBytes);
  }
  // A pass begins, which leaves `live` bytes. What is deleted while it runs counts for the next
  // one.
  void PassBegins(uint64_t live) {
    stored_bytes_ = peak_bytes_ = live;
    collected_bytes_ = 0;
  }

 private:
  static uint64_t Excess(uint64_t held, uint64_t live) { return held > live ? held - live : 0; }

  uint64_t stored_bytes_ = 0;     // at most so much is in the store, garbage included
  uint64_t peak_bytes_ = 0;       // the most that the keys took
  uint64_t collected_bytes_ = 0;  // since the last pass
};

}  // namespace holdfast::engine
