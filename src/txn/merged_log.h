// The logs of all partitions as one sequence, for replaying them elsewhere. The parts of a local
// transaction form one step.
//
//     partition 0   x=1 | T a=1 | y=2        ──▶   x=1 | T a=1, b=1 | y=2 | z=3
//     partition 1   T b=1 | z=3
//
// Each part names the other parts of its transaction (data::Place::joined), and all partitions have
// their common transactions in the same order. So a transaction is complete when its parts are at
// the front of all their queues. Otherwise steps come in the order of Add.
//
// Only final entries may be added. One thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string_view>
#include <vector>

#include "base/shared_bytes.h"
#include "base/status.h"
#include "data/effect.h"

namespace holdfast::txn {

class MergedLog {
 public:
  // One partition's effects in a step, as a complete payload (data/effect.h).
  struct Piece {
    uint32_t partition = 0;
    SharedBytes payload;
  };
  using Step = std::vector<Piece>;  // simultaneous pieces of different partitions

  // Adds an entry. A partition's entries come in log order. Corruption when the payload can't be
  // read.
  Status Add(uint32_t partition, uint64_t index, const SharedBytes& payload);
  // Notes that the reader has the partition's entries up to `index` already, so no step waits for
  // them.
  void Skip(uint32_t partition, uint64_t index);
  // Takes out the next step. False: there is none, or it lacks an entry of another partition.
  [[nodiscard]] bool Next(Step* step);

  size_t bytes() const { return bytes_; }

 private:
  struct Waiting {
    uint64_t index = 0;
    std::vector<data::Place> joined;  // all parts of its transaction; empty: not a part
    SharedBytes payload;
    uint64_t number = 0;  // in the order of Add
  };
  struct Line {
    std::deque<Waiting> waiting;
    uint64_t skipped = 0;
  };

  void Push(uint32_t partition, Waiting waiting);
  Piece Take(uint32_t partition);
  bool AreTogether(const std::vector<data::Place>& joined) const;

  std::map<uint32_t, Line> lines_;  // by partition
  uint64_t added_ = 0;
  size_t bytes_ = 0;
};

}  // namespace holdfast::txn
