#include "partition/reply/read_rounds.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "partition/partition.h"

namespace holdfast::engine {

namespace {

// For so long the answer to a shared round is awaited. The link may be down that it went by.
constexpr int64_t kSharedRoundMs = 50;
// For so long no round is shared after that.
constexpr int64_t kUnsharedMs = 1000;

}  // namespace

void ReadRounds::UseRound() {
  needs_group_ = true;
  UseRoundForRead();
}

void ReadRounds::Forget() {
  round_used_ = round_refused_ = needs_group_ = false;
  shared_round_ = 0;
}

void ReadRounds::UseRoundForRead() {
  if (round_used_) return;
  round_used_ = true;
  host_->NeedsTurnEnd(partition_);
}

void ReadRounds::Wait(Patience patience, FollowerReads::Then then) {
  if (!partition_->follows() || partition_->replica()->frozen() || follower_reads_.full()) {
    return then(false);
  }
  follower_reads_.Add(open_round_, patience, host_->clock().MonotonicMs(), std::move(then));
  UseRoundForRead();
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
  round_used_ = needs_group_ = false;
  shared_round_ = 0;  // this one confirms those, too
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

bool ReadRounds::Share(SharedRounds* shared) {
  const replica::Replica& replica = *partition_->replica();
  if (!round_used_ || needs_group_ || replica.frozen()) return false;
  const raft::Witnesses witnesses = replica.group().witnesses();
  const int64_t now_ms = host_->clock().MonotonicMs();
  if (witnesses == raft::Witnesses() || now_ms < shares_again_ms_) return false;
  if (shared_round_ <= confirmed_round_) shared_is_late_ms_ = now_ms + kSharedRoundMs;
  round_used_ = false;
  shared_round_ = open_round_++;
  shared->Add({partition_->id(), replica.term(), shared_round_}, witnesses);
  ++host_->stats()->shared_read_rounds;
  return true;
}

bool ReadRounds::TakeShared(raft::NodeId from, const SharedRound& answer) {
  if (answer.round <= confirmed_round_ || answer.round >= open_round_) return false;
  const replica::Replica& replica = *partition_->replica();
  // Only the group's own messages tell a follower that more is committed.
  const bool confirms = answer.index.has_value() && *answer.index <= replica.commit_index() &&
                        !replica.frozen() && replica.group().IsWitness(from, answer.term);
  if (!confirms) {
    if (shared_round_ >= answer.round) UseRound();
    return false;
  }
  shared_is_late_ms_ = host_->clock().MonotonicMs() + kSharedRoundMs;
  return TakeAnswer({.round = answer.round, .term = answer.term, .index = replica.commit_index()});
}

void ReadRounds::Tick(int64_t now_ms) {
  if (shared_round_ > confirmed_round_ && now_ms >= shared_is_late_ms_) {
    shares_again_ms_ = now_ms + kUnsharedMs;
    UseRound();
  }
  for (const Patience patience : {Patience::kBrief, Patience::kLong}) {
    std::vector<FollowerReads::Then> late = follower_reads_.TakeLate(patience, now_ms);
    if (patience == Patience::kLong && !late.empty()) host_->FellBehind();
    for (FollowerReads::Then& then : late) then(false);
  }
  if (std::exchange(round_refused_, false)) UseRound();
  progress_.Tick(now_ms);
}

}  // namespace holdfast::engine
