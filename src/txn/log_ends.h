// Where logs end for somebody who knows that nothing follows: a backup that is brought to a later
// moment, the only node that is left of a cluster.
//
// At the end of one log may stand a part of a transaction whose other part another log doesn't have
// yet (txn/resolver.h). Nobody can tell any more what became of it: the cluster may have had it in
// force, and what follows may stand on it. So the log ends before that part, which may let others
// end earlier, too:
//
//     partition 0   … 6 | T{0@7,1@4} a=1 | x=2      ──▶   ends with 6
//     partition 1   … 3                             ──▶   ends with 3
//
// A part that needs an entry which is known to be lost stays: it is void. A log that is older than
// the entry knows no such thing. The entries of a distributed transaction name those that they
// stand on (data/txn_records.h), and end a log in the same way.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "data/txn_records.h"
#include "txn/commit_board.h"

namespace holdfast::txn {

class LogEnds {
 public:
  using Indexes = std::map<uint32_t, uint64_t>;  // by partition

  // `board` outlives this, and has of each partition what its store says; `applied`: the last entry
  // of each that the store contains. Tells the board of all entries, also of those behind the ends.
  // What names another one names a group that has ended, or one with a higher id, which is to come.
  LogEnds(CommitBoard* board, Indexes applied)
      : board_(board),
        stored_(applied),
        ends_(std::move(applied)),
        highest_(ends_.rbegin()->first) {}

  // A child, whose log goes on behind `applied` only if this entry of a parent is taken.
  void AddChild(const data::Dependency& applied, const data::Dependency& parent);

  // A later leader may have replaced the entries of this log's last term. A part that needs one of
  // them stays, but later terms behind it don't: their leaders may have found it void. REQUIRES:
  // none of its entries is added yet.
  void Doubt(uint32_t partition) { certain_[partition] = ends_.at(partition); }

  // The next entry of a partition's log; `payload`: what it does, or empty. Corruption when that
  // can't be read.
  Status Add(uint32_t partition, uint64_t index, uint64_t term, std::string_view payload);
  // All logs are there: the last entry to take of each.
  const Indexes& Find();
  // The partitions whose logs end before a part although a store has another one of its
  // transaction: a store doesn't wait for what holds up the other logs. REQUIRES: Find.
  std::set<uint32_t> Torn() const;
  // Whether any entry is a part of a transaction.
  bool has_parts() const { return !parts_.empty(); }

 private:
  struct Part {
    uint32_t partition = 0;
    uint64_t index = 0;
    std::vector<data::Place> needs;
  };

  bool Lacks(const data::Dependency& entry) const;
  // The log reaches that far, but is older than the entry: a deposed leader's, which can't tell.
  bool IsOlderThan(const data::Place& need) const;
  void EndBehindDoubtedParts();

  CommitBoard* const board_;
  const Indexes stored_;
  Indexes ends_;
  const uint32_t highest_;
  std::map<uint32_t, data::Place> last_;  // that was added, by partition
  std::set<data::Dependency> term_begins_;
  Indexes certain_;  // up to where the doubted logs are committed
  std::vector<Part> parts_;
  std::vector<std::pair<data::Dependency, data::Dependency>>
      dependencies_;  // the first stands on the second
};

}  // namespace holdfast::txn
