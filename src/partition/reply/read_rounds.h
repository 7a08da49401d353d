// The rounds that prove a partition's reads to be up to date
// (docs/design.md#reads-are-linearizable), and the reads that wait for one while another node leads
// (partition/reply/follower_reads.h).
//
//     UseRound ──end of the turn──▶ BeginRound ──raft──▶ TakeAnswer ──▶ gates open, or
//                                                                       ServeFollowerReads
//
// A part of its partition, on that one's thread.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <string>
#include <utility>

#include "partition/reply/copy_progress.h"
#include "partition/reply/follower_reads.h"
#include "partition/wait/blocking.h"
#include "raft/types.h"

namespace holdfast::engine {

class Partition;
class PartitionHost;

class ReadRounds {
 public:
  // The two ways to run a read on the follower's copy. Both return false if only the leader can
  // answer.
  struct CopyReader {
    // Appends the reply to `out`.
    absl::AnyInvocable<bool(const Request&, const Caller&, int64_t begin_ns, std::string* out)>
        read;
    // Delivers the reply to the request's address, and counts the command.
    absl::AnyInvocable<bool(BlockedRequest*)> answer;
  };

  ReadRounds(Partition* partition, PartitionHost* host, uint64_t first_round, CopyReader copy)
      : partition_(partition),
        host_(host),
        copy_(std::move(copy)),
        open_round_(first_round),
        progress_(partition) {}

  // The round that this turn's reads wait for, and the last one that is confirmed.
  uint64_t open_round() const { return open_round_; }
  uint64_t confirmed_round() const { return confirmed_round_; }
  // All that was committed before that round began is in the log up to this entry.
  uint64_t confirmed_index() const { return confirmed_index_; }
  // Has the open round begin at the end of this turn.
  void UseRound();
  bool round_used() const { return round_used_; }
  // REQUIRES: round_used().
  void BeginRound();
  // True: a round is confirmed.
  bool TakeAnswer(const raft::ReadAnswer& answer);
  // Begins another round when one came to nothing, and gives back reads that wait for too long.
  void Tick(int64_t now_ms);
  // No reply waits for a round any more.
  void Forget() { round_used_ = round_refused_ = false; }

  // ---- While another node leads.
  // A read for a client that lets this node answer. The reply goes to the request's address, or the
  // request goes back by PartitionHost::GiveBack. With `confirm` it is as linearizable as a
  // leader's; without, it may be behind by any time.
  void ReadAsFollower(BlockedRequest request, bool confirm);
  // Appends what the copy answers now to one part of a read over several partitions. False: only
  // the leader can answer.
  [[nodiscard]] bool ReadPart(const Request& request, const Caller& caller, std::string* out);
  const CopyProgress& progress() const { return progress_; }
  // Calls `then` when the partition's listeners have heard everything that the group had committed
  // before the call, or when this node can't find that out. May be at once. REQUIRES: `then`
  // doesn't call the partition.
  void CatchUp(absl::AnyInvocable<void()> then);
  // Answers those for which memory is far enough.
  void ServeFollowerReads();
  void GiveReadsBack();

 private:
  bool CopyServes(uint32_t db) const;
  void ServeAsFollower(BlockedRequest request);

  Partition* const partition_;
  PartitionHost* const host_;
  CopyReader copy_;
  uint64_t open_round_;
  uint64_t confirmed_round_ = 0;
  uint64_t confirmed_index_ = 0;
  bool round_used_ = false;
  bool round_refused_ = false;  // it came to nothing: Tick begins another one
  FollowerReads follower_reads_;
  CopyProgress progress_;
};

}  // namespace holdfast::engine
