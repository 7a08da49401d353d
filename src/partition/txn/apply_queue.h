// How a partition's committed entries come into force (txn/resolver.h).
//
//   TakeCommit ──▶ Settle ──▶ Partition::Commit: gates open, memory and store get the entries
//                   ▲ └─ a part of a transaction, and another partition hasn't committed its own
//                   └── it has (PartitionHost::WaitsForOthers)
//
// A part of its partition, on that one's thread.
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

  // Everything up to the partition's commit index is in force, and nothing else is known.
  void BeginResolving();
  // What raft says. `last`: of the entries that it hands out; 0: none.
  void TakeCommit(uint64_t commit_index, uint64_t last);
  // Judges entries until one has to wait. Called again when other partitions have committed more.
  void Resolve();
  // Whether every entry that is committed, or up to this one, is in force or void.
  bool IsResolved() const { return resolved_ == committed_; }
  bool IsResolvedUpTo(uint64_t index) const { return resolved_ == index; }
  // Whether the partition may have parts of transactions at all.
  bool may_have_parts() const { return board_ != nullptr; }
  // The payload of a settled entry, as far as it is in force; null: nothing of it. Once an entry.
  SharedBytes FinalPayload(const raft::Entry& entry);
  // The record of the partition's terms, when the store has to be told; else null.
  SharedBytes TakeChangedTerms();

  // ---- Transactions that begin here. REQUIRES: the partition leads.
  // The entry that the next effect is in.
  data::Place NextPlace() const;
  // What a transaction needs as well that comes behind those which aren't settled; may be null.
  const data::Needs* OpenNeeds() const;
  // A part begins at this place of the open batch.
  void NameNeeds(const OpenBatch::Extent& begin, std::shared_ptr<const data::Needs> needs);
  // The last part of this entry has these needs.
  void NoteProposed(uint64_t index, std::shared_ptr<const data::Needs> needs);
  // The partition leads no more.
  void ForgetOpenNeeds() { open_needs_ = nullptr; }

  // ---- One moment of several partitions; see partition/partition_cut.cc.
  // From now on no client hears of a commit here, until the same holder lets go, or `ms` have
  // passed. Returns the last entry whose effects are in memory. REQUIRES: Partition::ready.
  raft::LogPosition HoldCommits(uint64_t holder, uint64_t ms);
  // False when the holding had ended already.
  bool ReleaseCommits(uint64_t holder);
  bool holds_commits() const { return held_commits_.has_value(); }
  void EndHold();
  // Ends it when its time is over.
  void Tick(int64_t now_ms) {
    if (held_commits_.has_value() && held_commits_->until_ms <= now_ms) EndHold();
  }

 private:
  // What HoldCommits keeps back.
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
  std::optional<txn::Resolver> resolver_;  // with a board
  uint64_t committed_ = 0;                 // as raft says
  uint64_t committed_last_ = 0;            // the last entry that raft has handed out
  uint64_t resolved_ = 0;                  // every entry up to this one is in force, or void
  // Of those that aren't applied yet: how many bytes are in force.
  std::map<uint64_t, size_t> aborted_entries_;
  uint64_t noted_term_ = 0;                        // the last term that the board knows
  size_t terms_ahead_ = 0;                         // of these, how many may be behind settled_
  bool terms_changed_ = false;                     // the store has to be told
  std::shared_ptr<const data::Needs> open_needs_;  // of the last transaction that began here
  uint64_t open_needs_index_ = 0;                  // and the entry that it is in
  std::optional<HeldCommits> held_commits_;
};

}  // namespace holdfast::engine
