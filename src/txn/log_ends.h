// The last usable entry of each log, when nothing more will be committed: for a backup that is
// rolled forward, and for the survivors of a cluster.
//
// A log may end with one part of a local transaction whose other part is missing from another log
// (txn/resolver.h). The commit status can't be learned any more: the transaction may have been
// final in the old cluster, and later entries may depend on it. So the log ends before that part,
// which may shorten other logs, too:
//
//     partition 0   … 6 | T{0@7,1@4} a=1 | x=2      ──▶   ends with 6
//     partition 1   … 3                             ──▶   ends with 3
//
// A part stays in its log, as aborted, if it needs an entry that is known to be lost. A log whose
// last term is older than the needed entry's doesn't prove such a loss. The entries of a
// distributed transaction name their dependencies (data/txn_records.h), and a missing dependency
// ends a log in the same way.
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

  // `board` outlives this object, and has each partition's state from its store. It is told of all
  // added entries, also of those after the ends. `applied`: the last entry in each partition's
  // store. A group that isn't in `applied` counts as sealed, or as a future group if its id is
  // higher than all of those.
  LogEnds(CommitBoard* board, Indexes applied)
      : board_(board),
        stored_(applied),
        ends_(std::move(applied)),
        highest_(ends_.rbegin()->first) {}

  // Adds a child, whose log continues after `applied` only if the entry `parent` is taken.
  void AddChild(const data::Dependency& applied, const data::Dependency& parent);

  // Notes that a later leader may have replaced the entries of this log's last term. A part that
  // needs such an entry stays, but its log ends before the next term, whose leader may have found
  // the part aborted. REQUIRES: no entry of the partition is added yet.
  void Doubt(uint32_t partition) { certain_[partition] = ends_.at(partition); }

  // Notes that this log has all that its group committed. It doesn't end at a missing dependency,
  // since the group may have served for hours after it. An entry that it lacks counts as lost, so
  // the caller has to end this log with a new term. Parts that need such an entry then abort. To
  // cut them off would also take the earlier parts of their entries, which may be final elsewhere.
  void NoteComplete(uint32_t partition) { complete_.insert(partition); }

  // Adds the next entry of a partition's log. `payload`: its effects; may be empty. Corruption when
  // the payload can't be read.
  Status Add(uint32_t partition, uint64_t index, uint64_t term, std::string_view payload);
  // The last entry to take of each log. REQUIRES: all entries are added.
  const Indexes& Find();
  // The partitions whose logs end before a part although another partition's store has applied the
  // same transaction. That happens since a store doesn't wait for what holds up other logs.
  // REQUIRES: Find was called.
  std::set<uint32_t> Torn() const;
  // Whether a complete log keeps all that was final: it isn't cut, or only at an entry with a part
  // that needs one which was never committed. REQUIRES: Find was called.
  bool StaysComplete(uint32_t partition) const;
  // Whether any entry has a part of a local transaction.
  bool has_parts() const { return !parts_.empty(); }

 private:
  struct Part {
    uint32_t partition = 0;
    uint64_t index = 0;
    std::vector<data::Place> needs;
  };

  bool Lacks(const data::Dependency& entry) const;
  // Whether the log reaches the entry's index, but ends in an older term. Such a log is a deposed
  // leader's, and says nothing about the entry.
  bool IsOlderThan(const data::Place& need) const;
  // Whether a complete log lacks an entry that the part needs.
  bool NeedsUncommitted(const Part& part) const;
  void EndAfterDoubtedParts();
  uint64_t LastIndex(uint32_t partition) const;

  CommitBoard* const board_;
  const Indexes stored_;
  Indexes ends_;
  const uint32_t highest_;
  std::map<uint32_t, data::Place> last_;  // the last added entry, by partition
  std::set<data::Dependency> term_begins_;
  Indexes certain_;  // the index up to which each doubted log is committed
  std::set<uint32_t> complete_;
  std::vector<Part> parts_;
  std::vector<std::pair<data::Dependency, data::Dependency>>
      dependencies_;  // the first entry depends on the second
};

}  // namespace holdfast::txn
