// The commit index and the terms of every partition's log on this node, for partitions that wait
// for each other's entries. Each partition's core reports what its group commits, and any thread
// may ask.
//
// The answers rest on two facts of Raft: a committed entry stays, and once a later term has begun
// in a log, no entry of an earlier term follows.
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
  // `partitions`: the ids of all partitions that will report or be asked about.
  explicit CommitBoard(const std::vector<uint32_t>& partitions) {
    for (const uint32_t id : partitions) lines_[id];
  }

  // Adds or removes a partition. A place in an unknown partition is kOpen, since this node may be
  // about to learn of that group. REQUIRES: no other thread uses the board meanwhile.
  void Add(uint32_t partition) { lines_[partition]; }
  void Remove(uint32_t partition) { lines_.erase(partition); }
  // Makes places in unknown partitions kKept instead. For callers that know all groups, so that an
  // unknown group was sealed long ago. Places whose terms no store knows become kKept, too. LogEnds
  // deals with missing entries.
  void KnowAll() { unknown_ = CommitStatus::kKept; }

  // Loads a partition's state from its store, or from a snapshot that replaces the store. All
  // entries up to `committed` are committed, and the last of them has the term `term`. `terms` is
  // the stored record (TermHistory::Encode), and may be empty. Corruption when the record can't be
  // read.
  Status Restore(uint32_t partition, std::string_view terms, uint64_t committed, uint64_t term);
  // Forgets what the store knew of entries after `index`: replaying the log reports them again.
  void CutAfter(uint32_t partition, uint64_t index);
  // Notes that the entries up to `index` are committed, and that `index` is the first of its term.
  void AddTerm(uint32_t partition, uint64_t index, uint64_t term);
  void NoteCommit(uint32_t partition, uint64_t committed);
  void MarkAborted(uint32_t partition, uint64_t index, uint64_t term);

  CommitStatus StatusOf(const data::Place& place) const;
  // kLost if any place is lost; else kOpen if any is open; else kKept.
  CommitStatus StatusOf(const std::vector<data::Place>& places) const;
  TermHistory TermsOf(uint32_t partition) const;

  // ---- Partitions of which this node has no copy. Other nodes report their commits
  // (cluster/placement/remote_groups.h).
  struct Told {
    TermHistory terms;
    uint64_t committed = 0;
  };
  Told Tell(uint32_t partition) const;
  void Hear(uint32_t partition, Told told);
  // Whether StatusOf has found an open place in the partition since the last call. `follows`: this
  // node gets the partition's log, so only places before the known terms count, which the log won't
  // report any more.
  bool TakeWanted(uint32_t partition, bool follows);

 private:
  struct Line {
    mutable std::mutex mutex;
    TermHistory terms;                  // guarded by mutex
    uint64_t committed = 0;             // guarded by mutex
    Told heard;                         // guarded by mutex
    mutable bool is_wanted = false;     // guarded by mutex
    mutable bool is_forgotten = false;  // guarded by mutex
  };

  absl::node_hash_map<uint32_t, Line> lines_;  // by partition
  CommitStatus unknown_ = CommitStatus::kOpen;
};

}  // namespace holdfast::txn
