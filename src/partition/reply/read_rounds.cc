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

void ReadRounds::Wait(Patience patience, FollowerReads::Then then) {
  if (!partition_->follows() || partition_->replica()->frozen() || follower_reads_.full()) {
    return then(false);
  }
  follower_reads_.Add(open_round_, patience, host_->clock().MonotonicMs(), std::move(then));
  UseRound();
}

void ReadRounds::WhenCurrent(Patience patience, FollowerReads::Then then) {
  const bool lags = follower_reads_.Lags(patience, partition_->applied_index());
  if (lags || !partition_->CopyServes()) return then(false);
  Wait(patience, std::move(then));
}

void ReadRounds::CatchUp(absl::AnyInvocable<void()> then) {
  Wait(Patience::kLong, [then = std::move(then)](bool) mutable { then(); });
}

void ReadRounds::ServeFollowerReads() {
  if (follower_reads_.empty() || !partition_->follows()) return;
  while (FollowerReads::Then then = follower_reads_.TakeServable(partition_->applied_index())) {
    then(true);
  }
}

void ReadRounds::GiveReadsBack() {
  // Replies wait for a round as well: Tick begins another one.
  round_refused_ |= partition_->waiting() > 0;
  for (FollowerReads::Then& then : follower_reads_.TakeAll()) then(false);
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
  if (follower_reads_.empty()) return true;
  const int64_t now_ms = host_->clock().MonotonicMs();
  follower_reads_.Confirm(answer.round, answer.index, now_ms);
  const bool lacks_entries = answer.index > partition_->applied_index();
  if (lacks_entries) host_->TickAt(now_ms + FollowerReads::kBriefLagMs);
  return true;
}

void ReadRounds::Tick(int64_t now_ms) {
  for (const Patience patience : {Patience::kBrief, Patience::kLong}) {
    std::vector<FollowerReads::Then> late = follower_reads_.TakeLate(patience, now_ms);
    if (patience == Patience::kLong && !late.empty()) host_->FellBehind();
    for (FollowerReads::Then& then : late) then(false);
  }
  if (std::exchange(round_refused_, false)) UseRound();
  progress_.Tick(now_ms);
}

}  // namespace holdfast::engine
