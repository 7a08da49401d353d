// The apply queue keeps a partition's committed entries back until they are final or aborted
// (txn/resolver.h).
//
//   TakeCommit ──▶ Resolve ──▶ Partition::Commit: gates open, memory and store get the entries
//                   ▲ └─ waits at a part whose other parts aren't committed yet
//                   └─── another partition has committed more (PartitionHost::WaitsForOthers)
//
// A member of its partition; used on the partition's thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>

#include "data/effect.h"
#include "partition/open_batch.h"
#include "raft/types.h"
#include "txn/commit_board.h"
#include "txn/resolver.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;

class ApplyQueue {
 public:
  // `board`: see PartitionOptions.
  ApplyQueue(Partition* partition, PartitionHost* host, txn::CommitBoard* board)
      : partition_(partition), host_(host), board_(board) {}

  // Starts anew at the partition's commit index: all entries up to it count as final.
  void BeginResolving();
  // Takes raft's new commit index. `last`: the last entry that raft hands out; 0: none.
  void TakeCommit(uint64_t commit_index, uint64_t last);
  // Judges entries until one is open. Called again when other partitions have committed more.
  void Resolve();
  // Whether all committed entries, or exactly those up to `index`, are final or aborted.
  bool IsResolved() const { return resolved_ == committed_; }
  // Whether the partition's log can have parts of local transactions at all.
  bool may_have_parts() const { return board_ != nullptr; }
  // The final bytes of a resolved entry's payload; null if the whole entry is aborted. Call once
  // for each entry.
  SharedBytes FinalPayload(const raft::Entry& entry);
  // The encoded terms of the partition, for the store; null if the store needs no update.
  SharedBytes TakeChangedTerms();

  // ---- Local transactions that begin on this node. REQUIRES: the partition leads.
  // The place of the entry that will have the next effect.
  data::Place NextPlace() const;
  // The needs of the unresolved transactions, which a new transaction inherits; null if there are
  // none.
  const data::Needs* OpenNeeds() const;
  // The same, to share it. REQUIRES: OpenNeeds() != nullptr.
  const std::shared_ptr<const data::Needs>& shared_needs() const { return open_needs_; }
  // Starts a part with these needs at the position `begin` of the open batch.
  void NameNeeds(const OpenBatch::Extent& begin, std::shared_ptr<const data::Needs> needs);
  // Notes the needs of the last part of the proposed entry `index`.
  void NoteProposed(uint64_t index, std::shared_ptr<const data::Needs> needs);
  // Called when the partition loses its leadership.
  void ForgetOpenNeeds() { open_needs_ = nullptr; }

  // ---- A consistent cut of several partitions; see partition/partition_cut.cc.
  // Hides further commits from clients until the same `holder` releases them, or for `ms` at most.
  // Returns the last entry whose effects are in memory. REQUIRES: Partition::ready.
  raft::LogPosition HoldCommits(uint64_t holder, uint64_t ms);
  // Ends HoldCommits. False: the pause had ended already.
  bool ReleaseCommits(uint64_t holder);
  bool holds_commits() const { return held_commits_.has_value(); }
  void EndHold();
  // Ends HoldCommits when its time is over.
  void Tick(int64_t now_ms) {
    if (held_commits_.has_value() && held_commits_->until_ms <= now_ms) EndHold();
  }

 private:
  // The progress that HoldCommits hides.
  struct HeldCommits {
    uint64_t holder = 0;
    int64_t until_ms = 0;       // monotonic
    uint64_t commit_index = 0;  // 0: nothing was committed meanwhile
    uint64_t last = 0;          // the last entry that raft has handed out meanwhile; 0: none
  };

  void Advance(uint64_t commit_index, uint64_t last);
  void NoteCommitted(uint64_t commit_index);

  Partition* const partition_;
  PartitionHost* const host_;
  txn::CommitBoard* const board_;
  std::optional<txn::Resolver> resolver_;  // set if there is a board
  uint64_t committed_ = 0;                 // raft's commit index
  uint64_t committed_last_ = 0;            // the last entry that raft has handed out
  uint64_t resolved_ = 0;                  // all entries up to this index are final or aborted
  // The aborted entries that aren't applied yet, by index: how many of their bytes are final.
  std::map<uint64_t, size_t> aborted_entries_;
  uint64_t noted_term_ = 0;     // the last term that the board knows
  size_t terms_ahead_ = 0;      // how many of the board's terms may begin after resolved_
  bool terms_changed_ = false;  // the store needs the terms again
  std::shared_ptr<const data::Needs> open_needs_;  // of the last transaction that began here
  uint64_t open_needs_index_ = 0;                  // the entry of that transaction
  std::optional<HeldCommits> held_commits_;
};

}  // namespace holdfast::engine
