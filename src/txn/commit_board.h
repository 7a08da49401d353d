// How far the logs of all partitions are committed on this node, for those that wait for each
// other's entries: each partition's core tells here what it hears from its group, and any thread
// may ask.
//
// What it says is a fact of Raft's: a committed entry stays, and where a later term has begun, no
// entry of an earlier one will come.
#pragma once

#include <absl/container/node_hash_map.h>

#include <cstdint>
#include <memory>
#include <mutex>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "data/effect.h"
#include "txn/term_history.h"

namespace holdfast::txn {

class CommitBoard {
 public:
  // `partitions`: the ids of all that it is told of or asked about.
  explicit CommitBoard(const std::vector<uint32_t>& partitions) {
    for (const uint32_t id : partitions) lines_[id];
  }

  // REQUIRES: no other thread uses the board meanwhile. Places in a group that it doesn't have are
  // open, since that may be one that this node is about to learn of.
  void Add(uint32_t partition) { lines_[partition]; }
  void Remove(uint32_t partition) { lines_.erase(partition); }
  // They are kept instead: for those who know all groups, so that it can only be one that ended
  // long ago. So are places whose terms no store knows. Entries that are missing: see LogEnds.
  void KnowAll() { unknown_ = CommitStatus::kKept; }

  // What the partition's store says, or a snapshot that takes its place: `terms` is its record of
  // them (TermHistory::Encode), and may be empty. Corruption when it can't be read. All entries up
  // to `committed` are committed, and the last of them has the term `term`.
  Status Restore(uint32_t partition, std::string_view terms, uint64_t committed, uint64_t term);
  // What the store knows of later entries is forgotten: the log is there, and tells it anew.
  void CutBehind(uint32_t partition, uint64_t index);
  // Entries of a partition have been committed: up to this one, the first one of its term.
  void AddTerm(uint32_t partition, uint64_t index, uint64_t term);
  void NoteCommit(uint32_t partition, uint64_t committed);
  void MarkAborted(uint32_t partition, uint64_t index, uint64_t term);

  CommitStatus StatusOf(const data::Place& place) const;
  // kLost if one of them is; else kOpen if one of them is.
  CommitStatus StatusOf(const std::vector<data::Place>& places) const;
  TermHistory TermsOf(uint32_t partition) const;
  // Whether Restore was given a record of them.
  bool HasRecord(uint32_t partition) const;

  // ---- Of partitions that this node has no copy of, other nodes tell
  // (cluster/placement/remote_groups.h).
  struct Told {
    TermHistory terms;
    uint64_t committed = 0;
  };
  Told Tell(uint32_t partition) const;
  void Hear(uint32_t partition, Told told);
  // Whether StatusOf has found a place of the partition open since the last call. `follows`: only
  // one counts that its log won't tell of any more, since it lies before the terms that are known.
  bool TakeWanted(uint32_t partition, bool follows);

 private:
  struct Line {
    mutable std::mutex mutex;
    TermHistory terms;                  // guarded by mutex
    uint64_t committed = 0;             // guarded by mutex
    bool has_record = false;            // guarded by mutex
    Told heard;                         // guarded by mutex
    mutable bool is_wanted = false;     // guarded by mutex
    mutable bool is_forgotten = false;  // guarded by mutex
  };

  absl::node_hash_map<uint32_t, Line> lines_;  // by partition
  CommitStatus unknown_ = CommitStatus::kOpen;
};

}  // namespace holdfast::txn
