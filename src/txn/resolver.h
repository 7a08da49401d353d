// Goes through the committed entries of one partition and tells what of them is in force.
//
// A transaction over several partitions is a *part* in the log of each. All parts are proposed at
// the same time, and each names the entries that it needs: those of all parts, and those that
// earlier parts need on which it may stand. It is in force when all of them are kept. Nobody
// decides that. It follows from what the groups have committed, so every node comes to the same
// result by itself, whoever has died:
//
//     partition 0   … | x=1 | T{0@7,1@4} a=1 | …      7 is committed
//     partition 1   … | T{0@7,1@4} b=1 | y=2 | …      4 is committed: a, b and y are in force
//                                                     4 is lost: a never was, nor what follows
//
// The leader's memory runs ahead of that, as it runs ahead of the commit, and only replies wait. So
// what is behind a part may have seen what it did. When the part is lost, everything behind it is
// void that has the same term. None of it was acknowledged. What has a later term is by a leader
// that has seen nothing of it (docs/design.md#a-local-transaction-is-final-everywhere-or-nowhere).
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "txn/commit_board.h"

namespace holdfast::txn {

class Resolver {
 public:
  // `board` outlives this, and has the partition's terms already.
  Resolver(CommitBoard* board, uint32_t partition);

  struct Verdict {
    bool open = false;        // it isn't known yet: ask again when others have committed more
    bool is_aborted = false;  // only the payload's first `in_force` bytes are in force
    size_t final_bytes = 0;   // 0: nothing of it
  };
  // What the last part of this entry needs, from the leader that has proposed it: it needn't be
  // read.
  void Know(uint64_t index, uint64_t term, std::shared_ptr<const data::Needs> needs) {
    known_.push_back({index, term, std::move(needs)});
  }
  // Judges an entry with effects; they come in the order of the log. Corruption when the payload
  // can't be read.
  Result<Verdict> Judge(uint64_t index, uint64_t term, std::string_view payload);
  // Whether the store needs the terms: there was a part, or it has a record of them already, by
  // which the entries of a term that it misses would count for the term before.
  bool MustStoreTerms() const { return last_.needs != nullptr || board_->HasRecord(partition_); }

 private:
  // Finds out what the last part of the entry needs.
  Status Read(uint64_t index, uint64_t term, std::string_view payload);

  CommitBoard* const board_;
  const uint32_t partition_;
  bool has_aborted_;  // some of the partition's terms have void entries
  struct LastPart {
    uint64_t index = 0;
    uint64_t term = 0;
    std::shared_ptr<const data::Needs> needs;
  };
  std::deque<LastPart> known_;
  LastPart last_;  // of the entry that was judged last, which may be open
};

}  // namespace holdfast::txn
