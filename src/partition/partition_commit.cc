// What a partition does between requests: at the end of a turn, at a tick, and when entries become
// final, which opens the gates of replies.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "partition/partition.h"
#include "partition/reply/gate_waiters.h"

namespace holdfast::engine {
namespace {

// Keys, ahead of a split or a merge. Requests run between two ticks.
constexpr size_t kDividedPerTick = 2000;

// data::DatabaseMap::in_memory behind an entry, given what it is in front of it.
uint32_t InMemoryAfter(std::string_view payload, uint32_t in_memory) {
  const auto note = [&in_memory](const data::Effect& effect) {
    if (effect.kind != data::EffectKind::kDatabases) return Status::Ok();
    data::DatabaseMap map;
    RETURN_IF_ERROR(data::ParseDatabaseMap(effect.value, &map));
    in_memory = map.in_memory;
    return Status::Ok();
  };
  CHECK(data::ForEachEffect(payload, note).ok());
  return in_memory;
}

}  // namespace

bool Partition::HasOnlyReads() const {
  return batch_.empty() && !runs_.holds_batch() && key_events_.empty() && announcements_.empty() &&
         !leadership_.leaves() && !handover_.is_copying();
}

bool Partition::ProposeEarly() {
  ProposeBatch();
  if (keyspace_->has_indexes()) indexes_.Schedule();
  return HasOnlyReads() && !reads_.round_used();
}

bool Partition::ShareRound(SharedRounds* shared) {
  return HasOnlyReads() && reads_.Share(shared) && ProposeEarly();
}

void Partition::TurnEnd() {
  if (handover_.is_copying()) handover_.Continue();
  if (leadership_.leaves()) TransferLeadership();
  for (const auto& waiter : std::exchange(announcements_, {})) waiter->OnGateOpen();
  ProposeBatch();
  if (keyspace_->has_indexes()) indexes_.Schedule();
  // Without effects the events only tell what was seen, perhaps in an entry that isn't committed.
  if (batch_.empty() && !runs_.holds_batch()) key_events_.Close(open_index_ - 1);
  PublishKeyEvents();
  if (reads_.round_used()) reads_.BeginRound();
}

int64_t Partition::Tick() {
  const int64_t now_ms = host_->clock().MonotonicMs();
  apply_queue_.Tick(now_ms);
  // No node could take over when it was tried last.
  if (leadership_.gives_up()) host_->NeedsTurnEnd(this);
  handover_.Tick();
  arrived_keys_.Tick(now_ms);
  reads_.Tick(now_ms);
  bool more = values_.DropValues();
  more |= keyspace_->Divide(keyspace_->has_indexes() ? indexes_.MostDivided() : kDividedPerTick);
  more |= indexes_.Tick();
  notes_.Tick(now_ms);
  messages_.Tick(now_ms);
  messages_.NoteEventsTold(told_index_);  // they may just have been turned on
  former_term_.Tick(now_ms);
  moments_.Tick(now_ms);
  if (!ready()) return more ? now_ms + 1 : 0;
  // While a request is suspended, everything has to stay as it left it.
  runs_.NoteTick();
  if (runs_.runs_alone()) {
    sessions_.AskForSessions();  // it may wait for an answer
    return 0;
  }
  if (runs_.suspended()) {
    waits_.EndOverdueRequests();
    return waits_.blocked().next_deadline_ms();
  }
  KeepUnlogged();  // what has expired or was evicted between requests
  histories_.EndTransaction();
  histories_.GiveUpDue();
  if (host_->ActiveExpireEnabled() && expirer_.MayExpire()) more |= expirer_.ExpireKeys();
  KeepUnlogged();
  more |= values_.ExpireAwaitedElements();
  if (runs_.suspended() || !ready()) return now_ms + 1;  // by a request that has waited for that
  expirer_.ExpireLeases();
  sessions_.MindSessionsElsewhere();
  more |= waits_.FindDueKeys();
  waits_.ServeReadyKeys();
  waits_.EndOverdueRequests();
  if (!runs_.suspended()) participant_.Tick();
  if (more) return now_ms + 1;
  int64_t next = waits_.NextForBlockedMs();
  const auto not_after = [&next](int64_t at_ms) {
    if (at_ms != 0 && (next == 0 || at_ms < next)) next = at_ms;
  };
  not_after(waits_.NextForCopiesMs());
  // A lock has to be deleted on time only if a request may wait for it. Others are deleted when
  // they are found, or at the next Tick.
  if (!waits_.blocked().empty()) {
    const data::DeadlineHeap& leases = std::as_const(*keyspace_).leases();
    if (!leases.empty()) not_after(leases.top().deadline_ms + 1);
    not_after(sessions_.elsewhere().next_ms());
  }
  return next;
}

// ---- What is final

void Partition::OnCommit(uint64_t commit_index, uint64_t first, uint64_t last) {
  CHECK(commit_index >= commit_index_);
  apply_queue_.TakeCommit(commit_index, first <= last ? last : 0);
}

void Partition::OnReads(const raft::ReadAnswer& answer) {
  if (reads_.TakeAnswer(answer)) Commit(commit_index_, 0);
}

void Partition::TakeSharedRound(raft::NodeId from, const SharedRound& answer) {
  if (!reads_.TakeShared(from, answer)) return;
  OpenGates();
  reads_.ServeFollowerReads();
}

bool Partition::CommitNeedsOwner() const {
  // The first entry of a term, and a seal, are news to the core.
  const bool is_steady = ready() && has_whole_memory() && !keyspace_->has_cold();
  return !is_steady || !key_events_.empty() || !announcements_.empty() || GatesNeedOwner() ||
         std::ranges::any_of(listeners_, &CommitListener::NeedsOwner);
}

void Partition::BeforeOwnEntry() {
  // A transfer takes no entry once it has begun, and may take the keys in memory along.
  const bool is_amid_script = runs_.holds_batch() && has_open_changes();
  if (notes_.has_unlogged_writes() && ready() && has_whole_memory() && !is_amid_script) {
    PlaceEmptyBatch();
    notes_.AddWritesInMemory();
    return ProposeNow();
  }
  ProposeBatch();
}

// The group may have appended an entry of its own; see BeforeOwnEntry.
void Partition::PlaceEmptyBatch() {
  if (leadership_.leads() && batch_.empty()) open_index_ = replica_->last_index() + 1;
}

// Also opens the gates of reads. `last`: of the entries that raft hands out; 0: none.
void Partition::Commit(uint64_t commit_index, uint64_t last) {
  commit_index_ = commit_index;
  former_term_.NoteMembers();
  if (leadership_.transferring()) host_->NeedsTurnEnd(this);
  if (last != 0) {
    handed_out_ = last;
    if (memory_ == Memory::kWhole) TakeCommitted();
  }
  if (leadership_.leads() && commit_index_ > heard_index()) {
    // Other nodes' disks were quicker than this one's.
    const auto is_heard = [this](const auto& entry) { return entry.first <= heard_index_; };
    for (auto it = std::ranges::partition_point(proposed_, is_heard);
         it != proposed_.end() && it->first <= commit_index_; ++it) {
      TellFirst(it->first, it->second);
    }
  }
  PlaceEmptyBatch();
  // Before the requests that caused the events are answered.
  PublishKeyEvents();
  OpenGates();
  reads_.ServeFollowerReads();
  waits_.ServeCopyWaits(0);
}

void Partition::OpenGates() {
  open_gates_.clear();
  gates_.TakeOpen(told_index_, reads_.confirmed_round(), &open_gates_);
  for (GateQueue::Item& item : open_gates_) {
    if (item.waiter != nullptr) {
      item.waiter->OnGateOpen();
    } else {
      host_->WakeClient(item.client);
    }
  }
  open_gates_.clear();
}

void Partition::TellFirst(uint64_t index, const SharedBytes& payload) {
  heard_index_ = index;
  // Before clients that cache what they read hear of it.
  uint32_t in_memory = keyspace_->map().in_memory;
  // The leader's map may be that of a later request, which may yet be taken back.
  if (all_touched_ >= index) in_memory = InMemoryAfter(*payload, databases_in_memory());
  if (databases_in_memory() != in_memory) databases_in_memory_.store(in_memory);
  const Committed committed{id_, {leadership_.period(), index, 0}, payload};
  for (CommitListener* listener : listeners_) {
    if (listener->HearsFirst()) listener->OnCommitted(committed);
  }
}

bool Partition::TellHistories(uint64_t index, const SharedBytes& payload) {
  data::RecentChanges& recent = histories_.recent();
  // The leader's map may be that of a later request.
  const bool may_concern =
      !recent.empty() || !keyspace_->map().histories.all.empty() || all_touched_ >= index;
  if (!may_concern || !recent.Take(index, payload)) return false;
  // Clients of other nodes wait for it: a round tells those nodes now what is committed.
  if (leadership_.leads() && replica_->group().membership().voters.size() > 1) reads_.UseRound();
  return true;
}

// Applies what raft has handed out, where memory doesn't contain it already, and hands it to the
// store.
void Partition::TakeCommitted() {
  if (applied_index_ == handed_out_) return;
  CHECK_MSG(!replica_->group().is_damaged(), "a copy that awaits repair applies an entry");
  notes_.BeforeEntries(applied_index_);
  data::PersistJob job;
  for (uint64_t index = applied_index_ + 1; index <= handed_out_; ++index) {
    const raft::Entry& entry = replica_->EntryAt(index);
    if (entry.kind == raft::EntryKind::kConfiguration) job.membership = entry.payload;
    const bool has_data = entry.kind == raft::EntryKind::kData;
    const SharedBytes payload = has_data ? apply_queue_.FinalPayload(entry) : nullptr;
    if (former_term_.is_open()) former_term_.Hear(entry, payload);
    if (payload == nullptr) continue;
    if (index > memory_index_) {
      const uint64_t revision = keyspace_->max_revision();
      const Status status = keyspace_->ApplyPayload(
          *payload, [this](const data::Author& author) { waits_.NoteAuthor(author); }, &payload,
          [this, index, &payload](const data::Note& note) {
            if (note.kind == data::NoteKind::kMessages) return messages_.Hear(note);
            notes_.Hear(note, index, payload);
          });
      if (!status.ok()) Fatal("a committed entry can't be applied: " + status.message());
      if (keyspace_->max_revision() != revision) {
        messages_.HearChange(entry.term, index, keyspace_->max_revision());
      }
    }
    if (index > heard_index_) TellFirst(index, payload);
    const Committed committed{
        id_, {leadership_.period(), index, 0}, payload, TellHistories(index, payload)};
    for (CommitListener* listener : listeners_) {
      if (!listener->HearsFirst()) listener->OnCommitted(committed);
    }
    job.bytes += payload->size();
    job.payloads.push_back(payload);
    job.positions.push_back({entry.index, entry.term});
  }
  applied_index_ = handed_out_;
  memory_index_ = std::max(memory_index_, applied_index_);
  while (!proposed_.empty() && proposed_.front().first <= applied_index_) proposed_.pop_front();
  job.applied_index = applied_index_;
  job.applied_term = replica_->TermAt(applied_index_);
  notes_.TellOrigins(job.applied_term);
  const bool ends_former_term = former_term_.EndsBefore(job.applied_term) || is_sealed_for_good();
  job.terms = apply_queue_.TakeChangedTerms();
  host_->Persist(this, std::move(job));
  values_.NoteApplied();
  if (former_term_.is_open() && ends_former_term) former_term_.Close();
  if (keyspace_->has_indexes()) indexes_.Schedule();
  if (!is_sealed()) return;
  // The children wait for their other members, which a round tells now what is committed.
  if (leadership_.leads() && replica_->group().membership().voters.size() > 1) reads_.UseRound();
  host_->RepartitionGoesOn();
}

// ---- Gates

std::vector<PartitionGate> ExecResult::ClosedGates() const {
  std::vector<PartitionGate> closed;
  closed.reserve(others.size() + 1);
  if (partition != nullptr && !partition->IsOpen(gate)) closed.push_back({partition, gate});
  for (const PartitionGate& other : others) {
    if (!other.partition->IsOpen(other.gate)) closed.push_back(other);
  }
  return closed;
}

void Partition::DeliverWhenOver(const ReplyAddress& address) {
  runs_.WhenOver([this, address](const ExecResult& result, std::vector<std::string> replies) {
    if (result.refusal.empty()) {
      // Its arguments are gone, so it can't run again.
      const Gate gate{result.gate.index, result.gate.round};
      DeliverAt(gate, result.is_write, address, std::move(replies[0]));
    } else {
      host_->Deliver(address, "-" + std::string(result.refusal) + "\r\n");
    }
  });
}

void Partition::DeliverAt(const Gate& gate, bool is_write, const ReplyAddress& address,
                          std::string bytes, OwnedArgs args) {
  WaitAt(gate,
         std::make_unique<RemoteReply>(this, address, std::move(bytes), is_write, std::move(args)));
}

void Partition::WaitAt(const Gate& gate, std::unique_ptr<GateWaiter> waiter) {
  if (IsOpen(gate)) {
    waiter->OnGateOpen();
    return;
  }
  GateQueue::Item item;
  item.gate = gate;
  item.waiter = std::move(waiter);
  gates_.Add(std::move(item), told_index_, reads_.confirmed_round());
}

void Partition::Announce(std::unique_ptr<GateWaiter> waiter) {
  announcements_.push_back(std::move(waiter));
  host_->NeedsTurnEnd(this);
}

void Partition::WakeAt(const Gate& gate, uint64_t client) {
  CHECK(!IsOpen(gate));
  GateQueue::Item item;
  item.gate = gate;
  item.client = client;
  gates_.Add(std::move(item), told_index_, reads_.confirmed_round());
}

}  // namespace holdfast::engine
