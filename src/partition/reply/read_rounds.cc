#include "partition/reply/read_rounds.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "partition/partition.h"

namespace holdfast::engine {

void ReadRounds::UseRound() {
  if (round_used_) return;
  round_used_ = true;
  host_->NeedsTurnEnd(partition_);
}

void ReadRounds::ReadAsFollower(BlockedRequest request, bool confirm) {
  request.began_ms = host_->clock().MonotonicMs();
  const bool lags = confirm && follower_reads_.Lags(partition_->applied_index());
  if (!partition_->follows() || !partition_->has_copy() || partition_->replica()->frozen() ||
      follower_reads_.full() || lags) {
    host_->Requeue(partition_, std::move(request));
    return;
  }
  if (!confirm) {
    ServeAsFollower(std::move(request));
    return;
  }
  follower_reads_.Add(open_round_, {std::move(request), nullptr});
  UseRound();
}

void ReadRounds::CatchUp(absl::AnyInvocable<void()> then) {
  if (!partition_->follows() || partition_->replica()->frozen() || follower_reads_.full()) {
    then();
    return;
  }
  FollowerRead read{{}, std::move(then)};
  read.request.began_ms = host_->clock().MonotonicMs();
  follower_reads_.Add(open_round_, std::move(read));
  UseRound();
}

void ReadRounds::ServeFollowerReads() {
  if (follower_reads_.empty() || !partition_->follows()) return;
  while (std::optional<FollowerRead> read =
             follower_reads_.TakeServable(partition_->applied_index())) {
    if (read->then) {
      read->then();
    } else {
      ServeAsFollower(std::move(read->request));
    }
  }
}

bool ReadRounds::CopyServes(uint32_t db) const {
  // Whether the copy of a Redis is whole is asked where all requests are admitted.
  const data::Keyspace& keyspace = partition_->keyspace();
  return partition_->has_copy() && !partition_->is_sealed() && !keyspace.has_source() &&
         !keyspace.map().IsInMemory(db);
}

bool ReadRounds::ReadPart(const Request& request, const Caller& caller, std::string* out) {
  return partition_->follows() && !partition_->replica()->frozen() && CopyServes(request.db) &&
         copy_.read(request, caller, host_->clock().MonotonicNs(), out);
}

void ReadRounds::ServeAsFollower(BlockedRequest request) {
  if (CopyServes(request.db) && copy_.answer(&request)) {
    ++host_->stats()->follower_reads;
    return;
  }
  // The client's later reads go to the leader as well, behind this one.
  std::vector<BlockedRequest> later = follower_reads_.TakeAllOf(request.address);
  host_->Requeue(partition_, std::move(request));
  for (BlockedRequest& other : later) host_->Requeue(partition_, std::move(other));
}

void ReadRounds::GiveReadsBack() {
  // Replies wait for a round as well: Tick begins another one.
  round_refused_ |= partition_->waiting() > 0;
  for (FollowerRead& read : follower_reads_.TakeAll()) {
    if (read.then) {
      read.then();
    } else {
      host_->Requeue(partition_, std::move(read.request));
    }
  }
}

void ReadRounds::BeginRound() {
  // Only now: a round has to begin after the reads that wait for it have arrived.
  round_used_ = false;
  if (partition_->replica()->frozen()) {
    GiveReadsBack();
  } else {
    partition_->replica()->ReadRound(open_round_++);
  }
}

bool ReadRounds::TakeAnswer(const raft::ReadAnswer& answer) {
  if (answer.refusal == raft::Refusal::kTooMany) round_refused_ = true;
  if (!answer.confirmed()) {
    GiveReadsBack();
    return false;
  }
  confirmed_round_ = std::max(confirmed_round_, answer.round);
  confirmed_index_ = std::max(confirmed_index_, answer.index);
  follower_reads_.Confirm(answer.round, answer.index);
  return true;
}

void ReadRounds::Tick(int64_t now_ms) {
  std::vector<FollowerRead> late = follower_reads_.TakeLate(now_ms - FollowerReads::kMostLagMs);
  if (!late.empty()) host_->FellBehind();
  for (FollowerRead& read : late) {
    read.then ? read.then() : host_->Requeue(partition_, std::move(read.request));
  }
  if (std::exchange(round_refused_, false)) UseRound();
  progress_.Tick(now_ms);
}

}  // namespace holdfast::engine
