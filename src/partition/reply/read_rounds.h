// The rounds that prove a partition's reads to be up to date
// (docs/design.md#reads-are-linearizable), and the reads that wait for one while another node leads
// (partition/reply/follower_reads.h).
//
//     UseRound ──end of the turn──▶ BeginRound ──raft──▶ TakeAnswer ──▶ gates open, or
//           └──▶ Share ──another node──▶ TakeShared ──────────────┘     ServeFollowerReads
//
// A part of its partition, on that one's thread.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>

#include "partition/reply/copy_progress.h"
#include "partition/reply/follower_reads.h"
#include "partition/reply/shared_rounds.h"
#include "raft/types.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;

class ReadRounds {
 public:
  ReadRounds(Partition* partition, PartitionHost* host, uint64_t first_round)
      : partition_(partition), host_(host), open_round_(first_round), progress_(partition) {}

  // The round that this turn's reads wait for, and the last one that is confirmed.
  uint64_t open_round() const { return open_round_; }
  uint64_t confirmed_round() const { return confirmed_round_; }
  // All that was committed before that round began is in the log up to this entry.
  uint64_t confirmed_index() const { return confirmed_index_; }
  // Has the open round begin at the end of this turn.
  void UseRoundForRead();
  // The same with messages of the group, which tell its members what is committed.
  void UseRound();
  bool round_used() const { return round_used_; }
  // REQUIRES: round_used().
  void BeginRound();
  // True: a round is confirmed.
  bool TakeAnswer(const raft::ReadAnswer& answer);
  // Instead of BeginRound, if that is possible. Whether it was.
  bool Share(SharedRounds* shared);
  // As TakeAnswer, for such a round.
  bool TakeShared(raft::NodeId from, const SharedRound& answer);
  // Begins another round when one came to nothing, and gives back reads that wait for too long.
  void Tick(int64_t now_ms);
  // No reply waits for a round any more.
  void Forget();

  // ---- While another node leads.
  // Calls `then` when the copy has everything that the group had committed before the call, so that
  // Partition::ReadCopy is linearizable for requests that had arrived by then; or when that takes
  // too long. May be at once. REQUIRES: `then` doesn't call the partition.
  void WhenCurrent(Patience patience, FollowerReads::Then then);
  const CopyProgress& progress() const { return progress_; }
  // Calls `then` when the partition's listeners have heard everything that the group had committed
  // before the call, or when this node can't find that out. May be at once. REQUIRES: `then`
  // doesn't call the partition.
  void CatchUp(absl::AnyInvocable<void()> then);
  // Calls those for which memory is far enough.
  void ServeFollowerReads();
  void GiveReadsBack();

 private:
  void Wait(Patience patience, FollowerReads::Then then);

  Partition* const partition_;
  PartitionHost* const host_;
  uint64_t open_round_;
  uint64_t confirmed_round_ = 0;
  uint64_t confirmed_index_ = 0;
  bool round_used_ = false;
  bool round_refused_ = false;  // it came to nothing: Tick begins another one
  bool needs_group_ = false;    // the open round can't be shared
  uint64_t shared_round_ = 0;   // the last one; it is awaited while it is above confirmed_round_
  int64_t shared_is_late_ms_ = 0;
  int64_t shares_again_ms_ = 0;
  FollowerReads follower_reads_;
  CopyProgress progress_;
};

}  // namespace holdfast::engine
