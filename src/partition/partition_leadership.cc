// How a partition comes to lead and stops leading, and what it takes from its store then: the state
// without effects that were never committed, or that of a snapshot.
#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "data/effect.h"
#include "partition/partition.h"
#include "raft/membership.h"

namespace holdfast::engine {

void Partition::OnStanding(const raft::Standing& standing) {
  apply_queue_.EndHold();
  const bool is_first = standing.term <= data::kInheritedTerm + 1 &&
                        (standing.leader == raft::kNoNode || standing.role == raft::Role::kLeader);
  if (!is_first && std::exchange(has_leader_state_, false)) {
    // Another node may lead before this one does.
    watches_ = txn::WatchTable();
    keyspace_->EmptyDatabasesInMemory();
  }
  if (leadership_.EndsWith(standing)) {
    const bool has_led = leadership_.leads();
    const uint64_t term = leadership_.term();
    // First: requests that are given back below must not run here again.
    leadership_.Lose();
    if (has_led) StepDown(term);
  }
  leadership_.NoteTransfer(standing.transferring_to != raft::kNoNode || handover_.is_sent());
  if (leadership_.transferring()) values_.EndLoads();
  // There it lets the transfer go on, or tries another one.
  if (leadership_.leaves()) host_->NeedsTurnEnd(this);
  if (standing.ready && leadership_.state() == Leadership::State::kFollows) {
    leadership_.Elect(standing.term);
    LeadIfReady();
  }
  if (forgotten_ != standing.forgotten) {
    forgotten_ = standing.forgotten;
    if (forgotten_) {
      LogWarning(
          "{}: the disk has lost what this node had confirmed; it has no vote until it has that "
          "from the others",
          Name());
    } else {
      LogNotice("{}: has what was lost from the others, and votes again", Name());
    }
  }
  host_->StandingChanged(this);
}

bool Partition::has_copy() const {
  const raft::Group& group = replica_->group();
  return !group.has_left() && !group.is_damaged() &&
         raft::IsMemberOf(group.membership(), group.self()) &&
         (removed_at_ == 0 || group.commit_index() > removed_at_);
}

bool Partition::LeadIfReady() {
  if (leadership_.state() != Leadership::State::kElected) return false;
  if (memory_ != Memory::kWhole || !apply_queue_.IsResolved()) return false;
  // Memory has to contain every effect of the log. Entries that aren't handed out yet hold none
  // when they end a membership change that a former leader had begun.
  for (uint64_t index = applied_index_ + 1; index <= replica_->last_index(); ++index) {
    if (replica_->EntryAt(index).kind == raft::EntryKind::kData) return false;
  }
  CHECK(applied_index_ == memory_index_ && batch_.empty() && proposed_.empty());
  // Damage is known from the start on, so this covers all requests of the leadership.
  CHECK_MSG(!replica_->group().is_damaged(), "a copy that awaits repair begins to serve");
  // Its whole log is final now, and no effect of it is unheard.
  former_term_.Close();
  former_term_.NoteMembers();
  leadership_.Lead(host_->clock().MonotonicMs());
  reads_.GiveReadsBack();
  open_index_ = replica_->last_index() + 1;
  values_.NoteFollowed(keyspace_->max_revision());
  revisions_->Observe(std::max(keyspace_->max_revision(), keyspace_->marks().until));
  arrived_keys_.Adopt();
  revisions_->Publish();
  if (!std::exchange(has_leader_state_, false)) keyspace_->RestartLeases();
  // A round tells the others at once that earlier terms are over, which their lost writes wait for.
  const bool has_others = replica_->group().membership().voters.size() > 1;
  if (has_others && host_->UsesNotes()) reads_.UseRound();
  messages_.Repeat();
  if (is_sealed()) return true;
  sessions_.FindSessionsElsewhere();
  // A session and its keys may be in two entries, when a long command has found it over.
  Partition* const self = this;
  sessions_.EndOrphans({&self, 1}, host_->NowMs());
  // A node that is alone leads everything at once.
  Log(replica_->group().membership().voters.size() > 1 ? LogLevel::kNotice : LogLevel::kVerbose,
      "{}: leadership won, term {} from index {} on", Name(), leadership_.term(), open_index_);
  return true;
}

// A part of a transaction is aborted, and memory has seen what it did. So another node has to lead,
// or this one anew; what has gathered since is aborted as well, and nobody was told of it.
void Partition::GiveUpLeadership() {
  if (leadership_.gives_up()) return;
  leadership_.GiveUp();
  LogNotice(
      "{}: a transaction is void since another partition has lost its leader; leadership ends",
      Name());
  ++load_.transactions_void;
  host_->StandingChanged(this);
  host_->NeedsTurnEnd(this);
}

void Partition::TransferLeadership() {
  const raft::Group& group = replica_->group();
  if (handover_.is_sent() && group.standing().transferring_to == raft::kNoNode) {
    handover_.Revoke();
    leadership_.NoteTransfer(false);
    return host_->StandingChanged(this);
  }
  if (leadership_.transferring()) {
    // What is aborted will never be final. And a leader that doesn't serve yet owes no reply.
    if (leadership_.state() != Leadership::State::kLeads ||
        (commit_index_ == replica_->last_index() && handover_.MayTransfer())) {
      replica_->EndTransferWait();
    }
    return;
  }
  raft::NodeId next = raft::kNoNode;
  uint64_t most = 0;
  for (const raft::NodeId voter : group.membership().voters) {
    const std::optional<raft::PeerStatus> status = group.StatusOf(voter);
    if (!status.has_value() || !status->active || status->match < most) continue;
    next = voter;
    most = status->match;
  }
  if (next != raft::kNoNode) (void)replica_->Transfer(next);
}

// Memory has effects of entries that aren't committed, and the next leader may have other entries
// in their place. So the keys that they touched are read again from the store. Entries that turn
// out to be committed come again by the log (docs/design.md#a-leader-that-steps-down-forgets).
void Partition::StepDown(uint64_t term) {
  const bool may_keep_memory = handover_.is_sent() || is_sealed();
  apply_queue_.ForgetOpenNeeds();
  reads_.Forget();
  const bool ends_later = runs_.EndsOnLocalTxn();
  if (!ends_later) runs_.Abandon(/*answer=*/true);
  participant_.Forget();
  moments_.Forget();
  handover_.Forget();
  notes_.Forget();
  values_.ForgetCopies();
  values_.EndLoads();
  // EXEC takes keys that were watched here for modified: they may be changed under another leader.
  watches_ = txn::WatchTable();
  // What is final is answered, though others may not be told of it any more.
  told_index_ = commit_index_;
  OpenGates();
  former_term_.Begin(term);
  host_->GatesLost(this);  // it may add waiters
  std::vector<GateQueue::Item> closed;
  gates_.TakeAll(&closed);
  for (GateQueue::Item& item : closed) {
    if (item.waiter != nullptr) former_term_.Take(std::move(item), may_keep_memory);
  }
  waits_.GiveBlockedBack();
  if (ends_later) {
    memory_ = Memory::kKept;
  } else {
    ForgetUncommitted();
  }
}

void Partition::ForgetUncommitted() {
  // Finds the keys in proposed_ and batch_, so these are cleared only after it.
  RebuildRequest request = UncommittedKeys();
  batch_.Clear();
  KeepUnlogged();
  histories_.ForgetUncommitted();
  notes_.ForgetAfter(applied_index_);
  handover_.DropCopy();
  keyspace_->EmptyDatabasesInMemory();
  ForgetKeyEvents(/*only_open=*/false);
  load_.failed_proposals += proposed_.size();
  proposed_.clear();
  waits_.ForgetUnwantedKeys();
  touched_ = TouchedKeys();
  all_touched_ = 0;
  memory_index_ = heard_index_ = applied_index_;
  LogNotice("{}: leadership lost after {} ms, index {}; {} keys are read again", Name(),
            host_->clock().MonotonicMs() - leadership_.since_ms(), applied_index_,
            request.whole ? "all" : std::to_string(request.keys.size()));
  // A script that starts over may have asked for its keys already, and there are no others then.
  if (memory_ == Memory::kReadAgain) return;
  memory_ = Memory::kWhole;
  if (request.whole || !request.keys.empty()) ReadAgain(std::move(request));
}

void Partition::ReadAgain(RebuildRequest request) {
  memory_ = Memory::kReadAgain;
  if (host_->config().resident_memory_bytes != 0) request.lists = values_.ReadOfEnds(1);
  host_->Rebuild(this, std::move(request));
}

RebuildRequest Partition::UncommittedKeys() const {
  // More keys than this are not looked up one by one, unless a suspended command has the others.
  const size_t most = !runs_.has_aside() ? 100'000 : SIZE_MAX;
  RebuildRequest request;
  absl::flat_hash_set<std::string_view> keys;
  const auto note = [&request, &keys, most](const data::Effect& effect) {
    request.whole |= effect.kind == data::EffectKind::kDatabases || keys.size() > most;
    if (!request.whole) keys.insert(effect.record_key);
    return Status::Ok();
  };
  for (const auto& [index, payload] : proposed_) CHECK(data::ForEachEffect(*payload, note).ok());
  if (!batch_.empty()) CHECK(data::ForEachEffect(batch_.payload(), note).ok());
  if (!request.whole) request.keys.assign(keys.begin(), keys.end());
  // In an order that depends on nothing but the keys, which also is that of the store.
  std::sort(request.keys.begin(), request.keys.end());
  return request;
}

void Partition::TakeRebuilt(Rebuilt* rebuilt) {
  CHECK(memory_ == Memory::kReadAgain);
  if (rebuilt->keyspace != nullptr) {
    if (leadership_.leads()) rebuilt->keyspace->TakeDatabasesInMemory(keyspace_.get());
    handover_.DropCopy();
    keyspace_.swap(rebuilt->keyspace);
    // A request was undone. Leases of shared locks don't run in a keyspace that was just loaded.
    if (leadership_.leads()) keyspace_->RestartLeases();
  }
  for (data::StoredRecord& record : rebuilt->records) {
    Status status = record.status;
    if (status.ok()) {
      status = keyspace_->Restore(record.key, record.value.has_value() ? &*record.value : nullptr,
                                  std::move(record.collection));
    }
    if (!status.ok()) Fatal("a record of the store can't be read: " + status.message());
  }
  EndRebuild();
}

void Partition::EndRebuild() {
  memory_ = Memory::kWhole;
  TakeCommitted();
  if (leadership_.leads()) {
    // The open batch was that of a request which is undone.
    batch_.Clear();
    histories_.ForgetUncommitted();
    ForgetKeyEvents(/*only_open=*/true);
    values_.ForgetCopies();
    touched_ = TouchedKeys();
    all_touched_ = 0;
    open_index_ = replica_->last_index() + 1;
    return runs_.Undone();
  }
  if (LeadIfReady()) host_->StandingChanged(this);
}

// Nothing waits for the old state: gates, watches and blocked requests ended with leadership, and
// what was proposed was forgotten then. Requests over several partitions may still be in the queues
// of their keys, but know only the names.
std::unique_ptr<data::Keyspace> Partition::Replace(std::unique_ptr<data::Keyspace> keyspace,
                                                   uint64_t index) {
  CHECK(follows() && replica_->frozen());
  CHECK(index >= applied_index_ && handed_out_ == applied_index_);
  CHECK(batch_.empty() && proposed_.empty());
  keyspace_.swap(keyspace);
  databases_in_memory_.store(keyspace_->map().in_memory);
  histories_.recent().Reset(*keyspace_);
  values_.StoreReplaced(keyspace_->max_revision());
  revisions_->RunAhead(keyspace_->ahead_ms());
  revisions_->Observe(keyspace_->max_revision());
  memory_index_ = applied_index_ = handed_out_ = index;
  commit_index_ = told_index_ = std::max(commit_index_, index);
  apply_queue_.BeginResolving();
  // Revisions that were watched are of another history.
  watches_ = txn::WatchTable();
  touched_ = TouchedKeys();
  all_touched_ = 0;
  waits_.ForgetServed();
  notes_.TellOfGap();
  messages_.NoteGap();
  former_term_.GiveUp(LostWrite::kLogHasGap);
  for (CommitListener* listener : listeners_) listener->OnReplaced(*keyspace_);
  return keyspace;
}

}  // namespace holdfast::engine
