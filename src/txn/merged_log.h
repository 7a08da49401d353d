// What all partitions do as one sequence, for somebody who wants to do the same elsewhere: what a
// transaction did in several partitions stands together.
//
//     partition 0   x=1 | T a=1 | y=2        ──▶   x=1 | T a=1, b=1 | y=2 | z=3
//     partition 1   T b=1 | z=3
//
// Each part names the partitions that have one of the same transaction (data::Place::joined), and
// all partitions have the transactions that they share in the same order. So the parts that are
// first in all of those belong together. Apart from that, what was added first comes first.
//
// Only entries that are in force belong here. One thread at a time.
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
  // What one partition does in a step; a payload by itself (data/effect.h).
  struct Piece {
    uint32_t partition = 0;
    SharedBytes payload;
  };
  using Step = std::vector<Piece>;  // of different partitions, at one moment

  // Takes an entry; those of a partition come in the order of its log. Corruption when it can't be
  // read.
  Status Add(uint32_t partition, uint64_t index, const SharedBytes& payload);
  // The partition's entries up to this one are known already, and don't come.
  void Skip(uint32_t partition, uint64_t index);
  // Takes out the next step. False: there is none, or it waits for an entry of another partition.
  [[nodiscard]] bool Next(Step* step);

  size_t bytes() const { return bytes_; }

 private:
  struct Waiting {
    uint64_t index = 0;
    std::vector<data::Place> joined;  // the parts that belong together; empty: it is none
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
