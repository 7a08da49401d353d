// How a partition comes to lead and stops leading, and what it takes from its store then: the state
// without effects that were never committed, or that of a snapshot.
#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "data/effect.h"
#include "partition/partition.h"

namespace holdfast::engine {

void Partition::OnStanding(const raft::Standing& standing) {
  EndHold();
  if (leads_term_ != 0 && (!standing.ready || standing.term != leads_term_)) {
    leads_term_ = 0;
    if (ready_) StepDown();
  }
  transferring_ = standing.transferring_to != raft::kNoNode;
  if (transferring_) EndLoads();
  // There it lets the transfer go on, or tries another one.
  if (transferring_ || gives_up_) host_->NeedsTurnEnd(this);
  if (ready_ && !transferring_) ++ready_period_;  // the transfer came to nothing
  if (standing.ready && leads_term_ == 0) {
    leads_term_ = standing.term;
    if (memory_ == Memory::kWhole && MayLead()) Lead(standing.term);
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

// Whether memory contains every effect of the log. Entries that aren't handed out yet hold none
// when they end a membership change that a former leader had begun.
bool Partition::MayLead() const {
  if (!IsSettled()) return false;
  for (uint64_t index = applied_index_ + 1; index <= replica_->last_index(); ++index) {
    if (replica_->EntryAt(index).kind == raft::EntryKind::kData) return false;
  }
  return true;
}

void Partition::Lead(uint64_t term) {
  CHECK(applied_index_ == memory_index_ && batch_.empty() && proposed_.empty() && MayLead());
  ready_ = true;
  ++ready_period_;
  GiveReadsBack();
  open_index_ = replica_->last_index() + 1;
  followed_revision_ = keyspace_->max_revision();
  revisions_->Observe(followed_revision_);
  revisions_->Publish();
  keyspace_->RestartLeases();
  FindSessionsElsewhere();
  // A session and its keys may be in two entries, when a long command has found it over.
  Partition* const self = this;
  EndOrphans({&self, 1}, host_->NowMs());
  led_since_ms_ = host_->clock().MonotonicMs();
  // A node that is alone leads everything at once.
  Log(replica_->group().membership().voters.size() > 1 ? LogLevel::kNotice : LogLevel::kVerbose,
      "{}: leadership won, term {} from index {} on", Name(), term, open_index_);
}

// Memory has effects of entries that aren't committed, and the next leader may have other entries
// in their place. So the keys that they touched are read again from the store. Entries that turn
// out to be committed come again by the log (docs/design.md#a-leader-that-steps-down-forgets).
void Partition::StepDown() {
  // First: requests that are given back below must not run here again.
  ready_ = gives_up_ = false;
  open_needs_ = nullptr;
  round_used_ = false;
  round_refused_ = false;
  const bool ends_later = runs_.EndsOnSpan();
  if (!ends_later) runs_.Abandon(/*answer=*/true);
  copies_.Clear();
  EndLoads();
  // EXEC takes keys that were watched here for modified: they may be changed under another leader.
  watches_ = txn::WatchTable();
  // What is in force is answered, though others may not be told of it any more.
  told_index_ = commit_index_;
  OpenGates();
  std::vector<GateQueue::Item> lost;
  gates_.TakeAll(&lost);
  host_->GatesLost(this);
  for (GateQueue::Item& item : lost) {
    if (item.waiter != nullptr) item.waiter->OnGateLost(item.gate.index < open_index_);
  }
  GiveBlockedBack();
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
  ForgetKeyEvents(/*only_open=*/false);
  load_.failed_proposals += proposed_.size();
  proposed_.clear();
  std::erase_if(ready_keys_,
                [this](const auto& key) { return blocked_.Waiting(key.first, key.second) == 0; });
  touched_ = TouchedKeys();
  all_touched_ = 0;
  memory_index_ = applied_index_;
  LogNotice("{}: leadership lost after {} ms, index {}; {} keys are read again", Name(),
            host_->clock().MonotonicMs() - led_since_ms_, applied_index_,
            request.whole ? "all" : std::to_string(request.keys.size()));
  // A script that starts over may have asked for its keys already, and there are no others then.
  if (memory_ == Memory::kReadAgain) return;
  memory_ = Memory::kWhole;
  if (request.whole || !request.keys.empty()) ReadAgain(std::move(request));
}

void Partition::ReadAgain(RebuildRequest request) {
  memory_ = Memory::kReadAgain;
  host_->Rebuild(this, std::move(request));
}

void Partition::GiveBlockedBack() {
  std::vector<BlockedRequest> requests = blocked_.TakeAll();
  for (CopyWait& wait : copy_waits_) requests.push_back(std::move(wait.request));
  copy_waits_.clear();
  for (BlockedRequest& request : requests) {
    if (request.spread != nullptr) {
      // It belongs to several partitions, and is tried again when this one leads.
      for (const std::string& key : request.keys) ready_keys_.emplace_back(request.db, key);
      request.spread->Look();
      blocked_.Add(std::move(request));
      continue;
    }
    request.caller.waited_ms += host_->clock().MonotonicMs() - request.began_ms;
    host_->GiveBack(this, std::move(request));
  }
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
  if (rebuilt->keyspace != nullptr) keyspace_.swap(rebuilt->keyspace);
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
  if (ready_) {
    // The open batch was that of a request which is undone.
    batch_.Clear();
    ForgetKeyEvents(/*only_open=*/true);
    copies_.Clear();
    touched_ = TouchedKeys();
    all_touched_ = 0;
    open_index_ = replica_->last_index() + 1;
    return runs_.Undone();
  }
  if (leads_term_ != 0 && MayLead()) {
    Lead(leads_term_);
    host_->StandingChanged(this);
  }
}

// Nothing waits for the old state: gates, watches and blocked requests ended with leadership, and
// what was proposed was forgotten then. Requests over several partitions may still be in the lines
// of their keys, but know only the names.
std::unique_ptr<data::Keyspace> Partition::Replace(std::unique_ptr<data::Keyspace> keyspace,
                                                   uint64_t index) {
  CHECK(follows() && replica_->frozen());
  CHECK(index > applied_index_ && handed_out_ == applied_index_);
  CHECK(batch_.empty() && proposed_.empty());
  keyspace_.swap(keyspace);
  stored_revision_ = keyspace_->max_revision();
  revisions_->RunAhead(keyspace_->ahead_ms());
  revisions_->Observe(stored_revision_);
  memory_index_ = applied_index_ = handed_out_ = index;
  commit_index_ = told_index_ = std::max(commit_index_, index);
  void_entries_.clear();
  BeginSettling();
  // Revisions that were watched are of another history.
  watches_ = txn::WatchTable();
  touched_ = TouchedKeys();
  all_touched_ = 0;
  served_ = ServedRequests(host_->clock().MonotonicMs());
  for (CommitObserver* observer : observers_) observer->OnReplaced(*keyspace_);
  if (evictable_) host_->NoteReplaced();
  return keyspace;
}

}  // namespace holdfast::engine
