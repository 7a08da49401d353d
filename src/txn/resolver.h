// The resolver goes through one partition's committed entries, and says how much of each is final.
//
// A local transaction over several partitions has a *part* in the log of each. All parts are
// proposed at the same time. Each part names the entries that it needs: those of all its
// transaction's parts, and those needed by earlier parts that it may depend on. The transaction is
// final when all these entries are committed. There is no coordinator and no commit record: the
// status follows from what the groups have committed, so every node reaches the same result by
// itself, whichever nodes have died:
//
//     partition 0   … | x=1 | T{0@7,1@4} a=1 | …      7 is committed
//     partition 1   … | T{0@7,1@4} b=1 | y=2 | …      4 is committed: a, b and y are final
//                                                     4 is lost: a aborts, with what follows
//
// The leader's memory runs ahead of the resolver, as it runs ahead of the commit; only replies
// wait. So effects after a part may have seen the part's writes. When a part aborts, all later
// effects of the same term abort with it. None of them was acknowledged. Entries of later terms
// come from leaders that never saw the part
// (docs/design.md#a-local-transaction-is-final-everywhere-or-nowhere).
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
  // `board` outlives this object, and has the partition's terms already.
  Resolver(CommitBoard* board, uint32_t partition);

  struct Verdict {
    bool open = false;        // not known yet: ask again when other partitions have committed more
    bool is_aborted = false;  // only the payload's first `final_bytes` bytes are final
    size_t final_bytes = 0;   // 0: the whole entry is aborted
  };
  // Notes the needs of an entry's last part. The leader that proposed the entry calls this, so that
  // Judge needn't parse the payload.
  void Know(uint64_t index, uint64_t term, std::shared_ptr<const data::Needs> needs) {
    known_.push_back({index, term, std::move(needs)});
  }
  // Judges an entry with effects. Entries come in log order. Corruption when the payload can't be
  // read.
  Result<Verdict> Judge(uint64_t index, uint64_t term, std::string_view payload);

 private:
  // Parses the needs of the entry's last part.
  Status Read(uint64_t index, uint64_t term, std::string_view payload);

  CommitBoard* const board_;
  const uint32_t partition_;
  bool has_aborted_;  // some term of the partition has aborted entries
  struct LastPart {
    uint64_t index = 0;
    uint64_t term = 0;
    std::shared_ptr<const data::Needs> needs;
  };
  std::deque<LastPart> known_;
  LastPart last_;  // of the last judged entry, which may be open
};

}  // namespace holdfast::txn
