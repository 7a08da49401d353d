#include "replica/replica.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "replica/replay.h"

namespace holdfast::replica {
namespace {

// What is gathered in a turn goes to the log before it gets larger: a frame is below 4 GiB, and an
// entry below 2.
constexpr uint64_t kMostBatchBytes = uint64_t{1} << 30;

// Tells a leader that entries are durable here.
bool Confirms(const raft::Message& message) {
  return message.kind == raft::MessageKind::kAppendReply && !message.rejected;
}

// Whether it makes the other one superfluous.
bool SaysMore(const raft::Message& message, const raft::Message& other) {
  return message.term > other.term ||
         (message.term == other.term && message.position.index >= other.position.index);
}

}  // namespace

Replica::Replica(Host* host, uint32_t partition, std::unique_ptr<raft::Group> group,
                 StateMachine* machine)
    : host_(host), partition_(partition), group_(std::move(group)), machine_(machine) {
  // Its store is written no more, so no flush would free the log.
  if (group_->has_left()) installed_index_ = group_->applied_index();
}

raft::Proposal Replica::Propose(raft::Payload payload) {
  Step(raft::Propose{std::move(payload)});
  CHECK(update_.proposal.has_value());
  return *update_.proposal;
}

void Replica::ReadRound(uint64_t round) {
  // The clock now, after the reads have arrived (docs/pitfalls.md P08).
  const auto now_ms = static_cast<uint64_t>(host_->clock_->MonotonicMs());
  Step(raft::ReadIndex{.round = round, .now_ms = now_ms, .forward = true});
}

raft::Proposal Replica::ChangeMembership(raft::ChangeMembership change) {
  if (frozen_) return {.refusal = raft::Refusal::kNotLeader};
  machine_->BeforeOwnEntry();
  Step(std::move(change));
  CHECK(update_.proposal.has_value());
  return *update_.proposal;
}

raft::Refusal Replica::Transfer(raft::NodeId to) {
  if (frozen_) return raft::Refusal::kNotLeader;
  machine_->BeforeOwnEntry();
  Step(raft::TransferLeadership{to, machine_->MayWaitForOthers()});
  CHECK(update_.transfer.has_value());
  return *update_.transfer;
}

void Replica::EndTransferWait() {
  // Each step makes a partition that transfers its leadership ask again in the next turn.
  if (!frozen_ && group_->transfer_waits()) Step(raft::EndTransferWait{});
}

void Replica::Link(uint64_t index) {
  group_->Link(index);
  Testify();
}

void Replica::Testify() {
  if (host_->sink_ != nullptr) host_->sink_->Testify(partition_, *group_);
}

void Replica::Compact(uint64_t index) {
  stored_index_ = index;
  Step(raft::Compact{group_->CompactionIndex(index)});
}

bool Replica::Forget(uint64_t index) {
  if (!frozen_ && group_->role() != raft::Role::kLeader) Step(raft::Compact{index});
  return group_->first_index() > index;
}

void Replica::Tick(uint64_t now_ms) {
  Step(raft::Tick{now_ms});
  // What was kept for other members goes when they have it, also when nothing is written any more.
  const uint64_t first = group_->first_index();
  if (stored_index_ >= first && group_->CompactionIndex(stored_index_) >= first) {
    Compact(stored_index_);
  }
  // Not before the log has begun anew on disk: until then its entry at the snapshot's end shows a
  // restart that those behind it are left over (docs/pitfalls.md P15).
  if (installed_index_ != 0 && !host_->AwaitsLog(this)) {
    host_->log_->RemoveObsolete({{partition_, std::exchange(installed_index_, 0)}});
  }
}

void Replica::Deliver(raft::Message message) {
  if (!frozen_) Step(raft::Event(std::move(message)));
}

void Replica::Retire() {
  if (!frozen_) Step(raft::Retire{});
}

void Replica::NoteAlive(raft::NodeId from, uint64_t leads) {
  if (!frozen_) Step(raft::PeerAlive{from, leads});
}

void Replica::SnapshotEnded(const raft::SnapshotStatus& status) {
  if (!frozen_) Step(status);
}

void Replica::Freeze() {
  CHECK(!frozen_ && !stepping_);
  frozen_ = true;
}

void Replica::Install(raft::InstallSnapshot snapshot) {
  installed_index_ = snapshot.last.index;
  if (group_->is_damaged()) stored_index_ = installed_index_;  // its log has grown without a flush
  Inherit(std::move(snapshot));
}

void Replica::Inherit(raft::InstallSnapshot snapshot) {
  CHECK_MSG(group_->WantsSnapshot(snapshot.last), "a snapshot that is no news was switched in");
  Thaw(std::move(snapshot));
}

void Replica::Leave(uint64_t removed_at) {
  Thaw(raft::Leave{removed_at});
  installed_index_ = group_->applied_index();
}

void Replica::Thaw(const raft::Event& event) {
  CHECK(frozen_);
  frozen_ = false;
  Step(event);
  if (!completed_frozen_.has_value()) return;
  const raft::Ticket ticket = *completed_frozen_;
  completed_frozen_.reset();
  Step(raft::Persisted{ticket});
}

// Records go into the batch before anything else, so that what waits for them waits for the right
// frame; then messages leave, then entries are applied.
void Replica::Step(const raft::Event& event) noexcept {
  CHECK_MSG(!stepping_, "a state machine called back into its group");
  CHECK_MSG(!frozen_, "an event while a snapshot is switched in");
  const bool is_proposal = std::holds_alternative<raft::Propose>(event);
  if (group_->changing() && !is_proposal) machine_->BeforeOwnEntry();
  stepping_ = true;
  const bool was_ready = group_->ready();
  group_->Step(event, &update_);
  Testify();
  Persist(update_);
  Send(&update_);
  if (update_.standing.has_value()) {
    if (update_.standing->ready && !was_ready) ++elections_won_;
    const raft::NodeId leader = update_.standing->leader;
    if (leader != raft::kNoNode && leader != std::exchange(last_leader_, leader)) {
      ++leader_changes_;
    }
  }
  // A proposal commits nothing, and may come from the middle of a request: no time to open gates.
  if (!is_proposal && !group_->is_damaged())
    machine_->OnCommit(update_.commit_index, update_.apply_first, update_.apply_last);
  CHECK(!is_proposal || update_.apply_first > update_.apply_last);
  if (update_.standing.has_value()) machine_->OnStanding(*update_.standing);
  for (const raft::ReadAnswer& answer : update_.reads) machine_->OnReads(answer);
  for (const raft::NodeId peer : update_.snapshots_to_send) machine_->OnSnapshotWanted(peer);
  stepping_ = false;
}

void Replica::Persist(const raft::Update& update) {
  if (!update.ticket.has_value()) return;
  // Several partitions may each have an entry of nearly 2 GiB in one turn.
  uint64_t bytes = host_->batch_.bytes();
  for (const raft::Entry& entry : update.append) bytes += entry.payload->size();
  if (bytes > kMostBatchBytes) host_->EndTurn();
  if (update.hard_state.has_value()) {
    host_->batch_.AddHardState(partition_, update.hard_state->term, update.hard_state->voted_for);
  }
  if (update.reset.has_value()) {
    host_->batch_.AddReset(partition_, update.reset->term, update.reset->index);
  }
  for (const raft::Entry& entry : update.append) {
    host_->batch_.AddEntry(WalKindOf(entry.kind), partition_, entry.term, entry.index,
                           entry.payload);
  }
  if (!has_unsubmitted_) {
    has_unsubmitted_ = true;
    host_->in_batch_.push_back(this);
  }
  unsubmitted_ = *update.ticket;
}

void Replica::Send(raft::Update* update) {
  for (raft::Outgoing& out : update->messages) {
    CHECK_MSG(out.after != 0 || host_->sink_ != nullptr, "a message without a way to leave");
    if (out.after == 0 && !Confirms(out.message)) {
      host_->sink_->Send(partition_, out.message);
      continue;
    }
    const bool may_leave = out.after == 0;
    held_.push_back(std::move(out));
    if (may_leave) Release(released_);
  }
}

// Messages that waited for the disk leave while frozen, too; only the group is told later.
void Replica::Complete(const raft::Ticket& ticket) {
  Release(ticket.sequence);
  if (frozen_) {
    completed_frozen_ = ticket;
  } else {
    Step(raft::Persisted{ticket});
  }
}

void Replica::Release(uint64_t sequence) {
  released_ = std::max(released_, sequence);
  const bool was_silent = std::exchange(is_silent_, false);
  size_t kept = 0;
  size_t unsaid = 0;  // where the confirmation is that has to wait
  for (size_t i = 0; i < held_.size(); ++i) {
    raft::Outgoing& out = held_[i];
    if (out.after <= released_) {
      if (!Confirms(out.message) || (!is_silent_ && host_->sink_->MayConfirm(partition_))) {
        host_->sink_->Send(partition_, out.message);
        continue;
      }
      if (std::exchange(is_silent_, true)) {
        // The last one is enough.
        if (SaysMore(out.message, held_[unsaid].message)) held_[unsaid] = std::move(out);
        continue;
      }
      unsaid = kept;
    }
    if (kept != i) held_[kept] = std::move(out);
    ++kept;
  }
  held_.resize(kept);
  if (is_silent_ && !was_silent) host_->silent_.push_back(this);
}

Result<Replica*> Host::Add(uint32_t partition, const raft::GroupConfig& config,
                           raft::Restored restored, StateMachine* machine) {
  Result<std::unique_ptr<raft::Group>> group = raft::Group::Create(config, std::move(restored));
  if (!group.ok()) return group.status();
  replicas_.push_back(
      std::make_unique<Replica>(this, partition, std::move(group).value(), machine));
  return replicas_.back().get();
}

std::unique_ptr<Replica> Host::Remove(Replica* replica) {
  replica->frozen_ = true;
  replica->held_.clear();
  std::erase(silent_, replica);
  const auto it = std::ranges::find(replicas_, replica, &std::unique_ptr<Replica>::get);
  std::unique_ptr<Replica> removed = std::move(*it);
  replicas_.erase(it);
  return removed;
}

bool Host::AwaitsLog(const Replica* replica) const {
  return replica->has_unsubmitted_ ||
         std::ranges::count(submitted_, replica, &Submitted::replica) > 0;
}

void Host::Tick() {
  const auto now_ms = static_cast<uint64_t>(clock_->MonotonicMs());
  for (const auto& replica : replicas_) {
    if (replica->group_->needs_ticks() && !replica->frozen()) replica->Tick(now_ms);
  }
}

bool Host::NeedsTicks() const {
  for (const auto& replica : replicas_) {
    if (replica->group_->needs_ticks()) return true;
  }
  return false;
}

void Host::Deliver(uint32_t partition, raft::Message message) {
  for (const auto& replica : replicas_) {
    if (replica->partition() != partition) continue;
    replica->Deliver(std::move(message));
    return;
  }
}

void Host::NoteGone(raft::NodeId node) {
  for (const auto& replica : replicas_) {
    if (replica->group().leader() == node && !replica->frozen())
      replica->Step(raft::PeerGone{node});
  }
}

uint64_t Host::EndTurnBy(storage::Log* log) {
  for (Replica* replica : std::exchange(silent_, {})) {
    replica->is_silent_ = false;
    replica->Release(0);
  }
  if (in_batch_.empty()) return 0;
  const uint64_t log_ticket = log->Submit(std::move(batch_));
  batch_.Clear();
  for (Replica* replica : in_batch_) {
    submitted_.push_back({log_ticket, replica, replica->unsubmitted_});
    replica->has_unsubmitted_ = false;
  }
  in_batch_.clear();
  return log_ticket;
}

void Host::OnDurable() {
  const uint64_t durable = log_->durable_ticket();
  completed_.clear();
  while (!submitted_.empty() && submitted_.front().log_ticket <= durable) {
    // One completion a group is enough: it covers the earlier ones.
    bool newer = false;
    for (Submitted& done : completed_) {
      if (done.replica != submitted_.front().replica) continue;
      done = submitted_.front();
      newer = true;
    }
    if (!newer) completed_.push_back(submitted_.front());
    submitted_.pop_front();
  }
  for (const Submitted& done : completed_) {
    done.replica->Complete(done.ticket);
  }
}

uint64_t Host::uncommitted_bytes() const {
  uint64_t bytes = 0;
  for (const auto& replica : replicas_) bytes += replica->group_->uncommitted_bytes();
  return bytes;
}

}  // namespace holdfast::replica
