// What a core with clients does in the place of other cores' threads, under their core locks. Its
// requests have run there, and to wake those threads would cost more than the requests did.
//
//     on a single node   propose ──the log tells this core──▶ commit, open gates
//     in a cluster       share read rounds ──another node answers this core──▶ open gates
//
// Where the owner is at work, or is needed, it gets a message instead.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "engine/core.h"
#include "engine/engine.h"

namespace holdfast::engine {

// ---- The locked core

bool CoreState::IsOwnerIdle() const {
  CHECK(locked_by_other());
  const auto is_empty = [](const auto& outbox) { return outbox->size() == 0; };
  return !owner_->loop().in_turn() && !draining_ && std::ranges::all_of(outboxes_, is_empty);
}

bool CoreState::MayCommitForOwner() const {
  if (owner_->transport() != nullptr || !IsOwnerIdle()) return false;
  return std::ranges::none_of(partitions_, &Partition::CommitNeedsOwner);
}

void CoreState::ActForOwner(absl::FunctionRef<void()> work) {
  CHECK(locked_by_other() && !is_acted_for_);
  is_acted_for_ = true;
  work();
  is_acted_for_ = false;
  FlushOutboxes();
}

void CoreState::ShareRounds(SharedRounds* shared) {
  if (!engine_->map().is_divided() || !AllRead(kProtocolWithSharedRounds)) return;
  // Only the core itself can send what its groups have made.
  if (replicas_->has_unsubmitted()) return;
  std::erase_if(turn_end_, [shared](Partition* partition) {
    return !partition->is_meta() && partition->ShareRound(shared);
  });
}

void CoreState::EndTurnUnderCoreLock() {
  if (owner_->transport() != nullptr) return ShareRounds(&at_work_->shared_rounds());
  std::erase_if(turn_end_, [](Partition* partition) { return partition->ProposeEarly(); });
  // A core with clients will be awake anyway.
  if (!MayCommitForOwner() || !owner_->clients().empty()) {
    replicas_->EndTurn();
  } else if (const uint64_t ticket = replicas_->EndTurnBy(&at_work_->log()); ticket != 0) {
    at_work_->CommitLater(number_, ticket);
  }
}

// ---- The core that locks

void Core::EndTurnsOfOthers() {
  if (core_lock_.has_value()) core_lock_->EndTurns();
  for (const uint32_t core : auto(to_wake_)) {
    CoreState* const there = TryLockCore(core);
    if (there == nullptr) continue;
    there->EndTurnUnderCoreLock();
    std::erase(to_wake_, core);  // the end of the lock enters it again if work is left
  }
  ReleaseCoreLock();
}

bool Core::TryCommitFor(Core* there, absl::FunctionRef<void()> commit) {
  const bool may = TryLockCore(there->number()) != nullptr && there->MayCommitForOwner();
  if (may) {
    there->ActForOwner(commit);
    there->PublishFigures();
  }
  ReleaseCoreLock();
  return may;
}

void Core::CommitForOthers() {
  const uint64_t durable = log_->durable_ticket();
  for (; !proposed_.empty() && proposed_.front().ticket <= durable; proposed_.pop_front()) {
    Core* const there = &engine_->core(proposed_.front().core);
    if (TryCommitFor(there, [there] { there->replicas_->OnDurable(); })) {
      ++stats_.commits_for_others;
    } else {
      there->durable_->Notify();
    }
  }
}

void Core::TellWaitingCores() {
  for (uint32_t i = 0; i < engine_->cores(); ++i) {
    Core* const there = &engine_->core(i);
    if (there == this || !there->WantsCommits()) continue;
    const auto resolve = [there] { there->ResolveMore(); };
    if (transport_ != nullptr || !TryCommitFor(there, resolve)) Post(i, resolve);
  }
}

void Core::AskForSharedRounds() {
  ShareRounds(&shared_rounds_);
  // Without a link the question is lost, which its partitions notice.
  shared_rounds_.Ask([this](raft::NodeId to, std::string_view question) {
    transport_->Send(to, transport::ItemKind::kAskRounds, question);
  });
}

Status Core::OnAskRounds(transport::PeerLink& link, std::string_view question) {
  const Result<std::string> answer = SharedRounds::Answer(engine_->map(), link.node(), question);
  if (answer.ok()) link.Send(transport::ItemKind::kRounds, answer.value());
  return answer.status();
}

Status Core::OnRounds(raft::NodeId from, std::string_view answer) {
  const Result<std::vector<SharedRound>> rounds = SharedRounds::Decode(answer);
  RETURN_IF_ERROR(rounds.status());
  for (const SharedRound& round : rounds.value()) {
    const SlotMap::Row* const row = engine_->map().Find(round.partition);
    if (row == nullptr) continue;
    const auto take = [from, round](CoreState& there) {
      there.FindPartition(round.partition)->TakeSharedRound(from, round);
    };
    CoreState* const there = row->core == number_ ? nullptr : TryLockCore(row->core);
    const bool may_act = there != nullptr && there->IsOwnerIdle() &&
                         !there->FindPartition(round.partition)->GatesNeedOwner();
    if (may_act) there->ActForOwner([&] { take(*there); });
    ReleaseCoreLock();
    if (!may_act) AtPartition(round.partition, take);
  }
  return Status::Ok();
}

}  // namespace holdfast::engine
