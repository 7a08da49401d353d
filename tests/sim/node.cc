#include "node.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "children.h"
#include "commands/table.h"
#include "core.h"
#include "engine/store/stored_groups.h"
#include "raft/membership.h"
#include "replica/replay.h"
#include "request/slot_map.h"
#include "sessions.h"
#include "snapshots.h"
#include "storage/store/store_switch.h"

namespace holdfast::sim {
namespace {

constexpr uint64_t kSegmentBytes = 4096;  // small, so that segments come and go
constexpr uint64_t kPutOffUs = 20'000;    // between two looks whether a store is there to be sent

}  // namespace

// ---- DirectoryFaults

Status DirectoryFaults::Destroy(const std::string& path) {
  const bool fails = Fails();
  if (!fails || happens_) RETURN_IF_ERROR(disk_->Destroy(path));
  if (!fails) return Status::Ok();
  ++failed_;
  return Status::IoError("simulated");
}

Status DirectoryFaults::Rename(const std::string& from, const std::string& to) {
  const bool fails = Fails();
  if (!fails || happens_) RETURN_IF_ERROR(disk_->Rename(from, to));
  if (!fails) return Status::Ok();
  ++failed_;
  return Status::IoError("simulated");
}

void DirectoryFaults::FailNth(uint64_t nth, bool happens) {
  countdown_ = nth;
  happens_ = happens;
}

// ---- Node

// A log that says "durable" when it was merely told: the mutant kAckBeforeDurable.
class Node::EagerLog final : public storage::Log {
 public:
  explicit EagerLog(storage::ManualLog* log) : log_(log) {}
  uint64_t Submit(storage::WalBatch&& batch) override {
    return last_ = log_->Submit(std::move(batch));
  }
  uint64_t durable_ticket() const override { return last_; }
  uint64_t pending_bytes() const override { return log_->pending_bytes(); }
  bool saturated() const override { return log_->saturated(); }
  void RemoveObsolete(const storage::AppliedIndexes& applied) override {
    log_->RemoveObsolete(applied);
  }
  uint64_t free_bytes() const override { return log_->free_bytes(); }

 private:
  storage::ManualLog* log_;
  uint64_t last_ = 0;
};

// A monotonic clock by which leases begin a little before they do: for mutants.
class Node::LateClock final : public Clock {
 public:
  explicit LateClock(const Node* node) : clock_(node->options_.clock), late_ms_(node->late_ms_) {}
  int64_t WallMs() const override { return clock_->WallMs(); }
  int64_t WallUs() const override { return clock_->WallUs(); }
  int64_t MonotonicNs() const override { return clock_->MonotonicNs() - late_ms_ * 1'000'000; }

 private:
  const Clock* const clock_;
  const int64_t& late_ms_;
};

Node::Node(Disks* disks, NodeOptions options)
    : disks_(disks),
      options_(std::move(options)),
      mutant_(options_.mutant),
      slots_(options_.lineage.groups().size()),
      children_(std::make_unique<Children>(this)) {
  config_.resident_memory_bytes = options_.drops_values ? 1 : 0;
  config_.cluster_retry_timeout_ms = options_.retry_timeout_ms;
  config_.busy_reply_threshold_ms = options_.seed % 3 == 0 ? 10 : 5000;
  config_.once_max_memory_bytes = UINT64_MAX;
  CHECK((options_.journals == nullptr) != (options_.surroundings == nullptr));
  stats_.commands.resize(commands::Table().size());
  if (mutant_ == Mutant::kLeaseShort) late_ms_ = 100;
  if (late_ms_ != 0 || mutant_ == Mutant::kTimeoutDeducted) {
    late_clock_ = std::make_unique<LateClock>(this);
  }
}

Node::~Node() {
  for (const Slot& slot : slots_) {
    if (slot.partition != nullptr) slot.partition->runs().Abandon(/*answer=*/false);
  }
}

Result<std::vector<raft::Restored>> Node::ReadDisks(storage::WalRecovery* recovery) {
  ++disks_->boot;
  RETURN_IF_ERROR(children_->Recover());
  RETURN_IF_ERROR(OpenStores());
  return Replay(recovery);
}

Status Node::Boot() {
  storage::WalRecovery recovery;
  Result<std::vector<raft::Restored>> groups = ReadDisks(&recovery);
  if (!groups.ok()) return groups.status();
  for (uint32_t p = 0; p < partitions(); ++p) {
    raft::Restored& group = groups.value()[p];
    if (group.damage != raft::Damage::kNone) RETURN_IF_ERROR(SetDamagedAside(p, &group));
    Slot& slot = slots_[p];
    slot.hard_state = group.hard_state;
    slot.recovered = group.entries.empty() ? group.applied.index : group.entries.back().index;
    if (options_.journals == nullptr) continue;
    // What was not recovered never happened; its indexes are used again.
    Journal& journal = (*options_.journals)[p];
    journal.proposed = slot.recovered;
    journal.entries.erase(journal.entries.upper_bound(slot.recovered), journal.entries.end());
  }
  RETURN_IF_ERROR(OpenLog(recovery));
  RETURN_IF_ERROR(MakePartitions(std::move(groups).value()));
  if (options_.surroundings == nullptr) return Elect();
  snapshots_ = std::make_unique<Snapshots>(this, options_.seed);
  children_->Switch();
  MakeCores();
  return Status::Ok();
}

Status Node::OpenStores() {
  for (uint32_t p = 0; p < partitions(); ++p) {
    Slot& slot = slots_[p];
    RETURN_IF_ERROR(storage::SettleSwitch(&disks_->directories, std::to_string(p)));
    Result<std::unique_ptr<storage::Store>> store = disks_->directories.Open(std::to_string(p));
    if (!store.ok()) return store.status();
    slot.store = std::move(store).value();
    RETURN_IF_ERROR(data::CheckOrWriteIdentity(slot.store.get(), options_.id, p));
    Result<data::AppliedState> state = data::ReadApplied(slot.store.get());
    if (!state.ok()) return state.status();
    slot.applied = {state.value().index, state.value().term};
    slot.stored = slot.applied.index;
    const Result<uint64_t> left_at = data::ReadLeft(slot.store.get());
    RETURN_IF_ERROR(left_at.status());
    if (mutant_ != Mutant::kLeftForgotten) slot.left_at = left_at.value();
    RETURN_IF_ERROR(FoundGroup(&slot, lineage().IsSuccessor(p)));
  }
  return Status::Ok();
}

// As engine::Engine::Enter.
Status Node::FoundGroup(Slot* slot, bool is_child) {
  slot->membership = {{options_.id}, {}, {}};
  if (options_.surroundings == nullptr) return Status::Ok();
  Result<std::string> record = data::ReadMembership(slot->store.get());
  if (!record.ok()) return record.status();
  if (record.value().empty() && is_child) {
    slot->membership = engine::MembersOfUnstarted();
    return Status::Ok();
  }
  if (record.value().empty()) {
    storage::StoreBatch batch;
    batch.Put(data::kMembershipRecord, raft::EncodeMembership(options_.founding));
    RETURN_IF_ERROR(slot->store->Write(batch, /*sync=*/true));
    slot->membership = options_.founding;
    return Status::Ok();
  }
  Result<raft::Membership> decoded = raft::DecodeMembership(record.value());
  if (!decoded.ok()) return decoded.status();
  slot->membership = std::move(decoded).value();
  return Status::Ok();
}

Result<std::vector<raft::Restored>> Node::Replay(storage::WalRecovery* recovery) {
  std::vector<replica::LogReplay::Stored> stored;
  for (uint32_t p = 0; p < partitions(); ++p) {
    stored.push_back({p, slots_[p].applied, slots_[p].membership, slots_[p].left_at,
                      MarkOf(slots_[p].store.get())});
  }
  for (const data::Repartition& one : lineage().repartitions()) engine::NoteOrphans(one, &stored);
  replica::LogReplay replay(std::move(stored));
  std::vector<storage::WalDamage> damages;
  Result<storage::WalRecovery> recovered = storage::RecoverWal(
      &disks_->files, kWalPath, options_.id, disks_->boot,
      [&replay](const storage::WalRecord& record) { return replay.Take(record); },
      disks_->damaged ? &damages : nullptr);
  if (!recovered.ok()) return recovered.status();
  *recovery = std::move(recovered).value();
  if (options_.rots) RETURN_IF_ERROR(replay.PlanRepairs(options_.id));
  if (!damages.empty()) return ReplayDamaged(damages, &replay, &recovery->hard_states);
  Result<std::vector<raft::Restored>> groups = replay.Finish(recovery->hard_states);
  if (groups.ok()) Distort(&groups.value());
  return groups;
}

void Node::Distort(std::vector<raft::Restored>* groups) const {
  for (raft::Restored& group : *groups) {
    if (mutant_ == Mutant::kVoteLost) group.hard_state.voted_for = raft::kNoNode;
    if (mutant_ == Mutant::kTermLost) {
      group.hard_state = {group.entries.empty() ? group.applied.term : group.entries.back().term,
                          raft::kNoNode};
    }
    if (mutant_ == Mutant::kTailLost && !group.entries.empty()) group.entries.pop_back();
    if (mutant_ == Mutant::kMembershipForgotten) group.membership = options_.founding;
    if (mutant_ == Mutant::kLearnersVote) {
      for (const raft::NodeId id : group.membership.learners) {
        group.membership.voters.push_back(id);
      }
      group.membership.learners.clear();
    }
  }
}

Status Node::OpenLog(const storage::WalRecovery& recovery) {
  storage::WalOptions options;
  options.segment_bytes = kSegmentBytes;
  options.sync = mutant_ != Mutant::kNoSync;
  options.old_segments = recovery.old_segments;
  options.spare_segments = disks_->boot % 3;
  if (disks_->boot % 2 == 1) options.block_bytes = 1;  // or zeros hide most of what a spare had
  Result<std::unique_ptr<storage::WalWriter>> writer = storage::WalWriter::Create(
      &disks_->files, kWalPath, {options_.id, disks_->boot, 0}, options, recovery.hard_states);
  if (!writer.ok()) return writer.status();
  writer_ = writer.value().get();
  storage::LogOptions log_options;
  log_options.on_failure = [this](const Status&) { dead_ = true; };
  log_ = std::make_unique<storage::ManualLog>(&disks_->files, kWalPath, std::move(writer).value(),
                                              std::move(log_options));
  eager_log_ = std::make_unique<EagerLog>(log_.get());
  storage::Log* log = mutant_ == Mutant::kAckBeforeDurable
                          ? static_cast<storage::Log*>(eager_log_.get())
                          : log_.get();
  host_ = std::make_unique<replica::Host>(log, options_.clock, options_.surroundings);
  return Status::Ok();
}

Status Node::MakePartitions(std::vector<raft::Restored> groups) {
  if (options_.spreads) board_ = std::make_unique<txn::CommitBoard>(lineage().ids());
  for (uint32_t p = 0; p < partitions(); ++p) {
    Slot& slot = slots_[p];
    engine::Partition::Options partition;
    partition.id = p;
    partition.slots = lineage().groups()[p].slots();
    partition.founded = lineage().founded();
    partition.host = this;
    partition.revisions = &revisions_;
    partition.applied_index = slot.applied.index;
    partition.first_round = disks_->boot << 40;
    partition.seed = options_.seed + p;
    partition.new_keyspace = [this, slots = partition.slots] {
      const Clock* const clock = late_clock_ != nullptr ? late_clock_.get() : options_.clock;
      return EmptyKeyspace(slots, clock, options_.drops_values ? 1 : 0);
    };
    partition.smallest_dropped = partition.list_end_bytes = 1;
    if (options_.gives_way) {
      partition.long_elements = 1;
      partition.long_slice_ns = 0;
    }
    if (board_ != nullptr) {
      RETURN_IF_ERROR(RestoreTerms(p, slot.store.get(), slot.applied));
      partition.board = board_.get();
    }
    partition.keyspace = partition.new_keyspace();
    if (children_->IsHandedOff(p)) {
      partition.keyspace->NoteSealed();
    } else {
      RETURN_IF_ERROR(data::LoadKeyspace(slot.store.get(), partition.keyspace.get(), nullptr));
    }
    slot.partition = std::make_unique<engine::Partition>(std::move(partition));
    raft::GroupConfig config = options_.group;
    config.self = options_.id;
    config.max_uncommitted_bytes = UINT64_MAX / 2;
    config.seed = options_.seed + p;
    Result<replica::Replica*> replica =
        host_->Add(p, config, std::move(groups[p]), slot.partition.get());
    if (!replica.ok()) return replica.status();
    slot.partition->Attach(replica.value());
  }
  return Status::Ok();
}

Status Node::Elect() {
  for (int i = 0; i < 100 && !dead_; ++i) {
    Tick();
    TurnEnd();
    LogStep();
    Completions();
  }
  if (dead_) return Status::IoError("the log failed while booting");
  for (const Slot& slot : slots_) {
    if (!slot.partition->ready()) return Status::IoError("a partition does not lead");
  }
  return Status::Ok();
}

void Node::NeedsTurnEnd(engine::Partition* partition) {
  if (std::find(turn_end_.begin(), turn_end_.end(), partition) == turn_end_.end()) {
    turn_end_.push_back(partition);
  }
}

void Node::ContinueLater(engine::Partition* partition) { continued_.push_back(partition); }

void Node::TurnEnd() {
  for (engine::Partition* partition : std::exchange(continued_, {})) partition->runs().Continue();
  ResolveMore();
  children_->Switch();
  if (options_.shares_rounds) ShareRounds();
  for (size_t i = 0; i < turn_end_.size(); ++i) turn_end_[i]->TurnEnd();
  turn_end_.clear();
  NoteProposals();
  host_->EndTurn();
  news_.OnTurnEnd();
}

void Node::NoteProposals() {
  if (options_.journals == nullptr) return;
  for (const Slot& slot : slots_) {
    Journal& journal = (*options_.journals)[slot.partition->id()];
    const replica::Replica* replica = slot.partition->replica();
    for (uint64_t i = std::max(journal.proposed + 1, replica->group().first_index());
         i <= replica->last_index(); ++i) {
      const raft::Entry& entry = replica->EntryAt(i);
      if (entry.kind == raft::EntryKind::kData) journal.entries[i] = entry.payload;
    }
    journal.proposed = std::max(journal.proposed, replica->last_index());
  }
}

bool Node::LogStep() {
  if (!log_->has_work()) return false;
  if (!log_->Step().ok()) dead_ = true;
  if (!dead_ && options_.notes_synced && !writer_->NoteSynced(false).ok()) dead_ = true;
  return true;
}

void Node::Completions() {
  if (dead_) return;
  host_->OnDurable();
  if (options_.journals == nullptr) return;
  for (const Slot& slot : slots_) {
    Journal& journal = (*options_.journals)[slot.partition->id()];
    journal.acknowledged = std::max(journal.acknowledged, slot.partition->commit_index());
  }
}

void Node::Tick() {
  host_->Tick();
  for (const Slot& slot : slots_) slot.partition->Tick();
  for (uint32_t p = 0; p < partitions(); ++p) {
    // A parent's store may never be written again; a real node frees the log when it deletes that.
    // A node that was removed before the seal hands nothing off, and only hears of the children.
    const bool is_parent = children_->IsHandedOff(p) || map().IsSealed(p);
    if (is_parent) log_->RemoveObsolete({{p, slots_[p].stored}});
  }
  for (const Slot& slot : slots_) {
    const engine::SlotMap::Row* const row = map().Find(slot.partition->id());
    if (row != nullptr) row->standing->NoteCopy(slot.partition->has_copy());
  }
  if (options_.spreads) PlaceLeaders();
  for (const auto& one : cores_) CoreAt(one->number()).Tick();
  if (snapshots_ != nullptr) snapshots_->Tick();
}

// ---- The persister

void Node::Persist(engine::Partition* partition, data::PersistJob job) {
  const bool skips = mutant_ == Mutant::kEntrySkipped ? ++jobs_handed_over_ % 20 == 0
                                                      : mutant_ == Mutant::kLateEntrySkipped &&
                                                            disks_->is_calm && options_.id == 1;
  if (skips && !job.payloads.empty()) {
    job.payloads.pop_back();
    job.positions.pop_back();
  }
  if (mutant_ == Mutant::kMembershipNotStored) job.membership = nullptr;
  slots_[partition->id()].jobs.push_back(std::move(job));
}

bool Node::HasPersistWork() const {
  for (const Slot& slot : slots_) {
    if (slot.store == nullptr) continue;
    if (!slot.jobs.empty() || slot.rebuild.has_value() || slot.rebuilt != nullptr) return true;
    if (!slot.wanted.empty() || !slot.loaded.empty()) return true;
  }
  return false;
}

bool Node::PersistStep(Rng* rng) {
  const auto number = static_cast<uint32_t>(rng->Below(slots_.size()));
  Slot& slot = slots_[number];
  if (slot.store == nullptr) return false;
  if (Inherits(number)) return ReadValues(&slot, rng);
  if (options_.drops_values && rng->Chance(1, 2) && ReadValues(&slot, rng)) return true;
  if (slot.rebuilt != nullptr) {
    const std::unique_ptr<engine::Rebuilt> rebuilt = std::move(slot.rebuilt);
    slot.partition->TakeRebuilt(rebuilt.get());
  } else if (slot.rebuild.has_value() &&
             (slot.jobs.empty() || mutant_ == Mutant::kRebuiltTooEarly)) {
    ReadForRebuild(&slot);
  } else if (!slot.jobs.empty() && options_.folds && rng->Chance(1, 2)) {
    FoldJobs(number, rng);
  } else if (!slot.jobs.empty()) {
    WriteJobs(number, rng);
  } else {
    return ReadValues(&slot, rng);
  }
  return true;
}

bool Node::ReadValues(Slot* slot, Rng* rng) {
  if (!slot->loaded.empty() && (slot->wanted.empty() || rng->Chance(1, 2))) {
    engine::LoadedValues loaded = std::move(slot->loaded.front());
    slot->loaded.pop_front();
    slot->partition->values().TakeValues(std::move(loaded));
    return true;
  }
  if (slot->wanted.empty()) return false;
  engine::ValueRequest request = std::move(slot->wanted.front());
  if (request.after_flush && !slot->jobs.empty() && mutant_ != Mutant::kLoadedTooEarly) {
    slot->wanted.front() = std::move(request);
    return false;
  }
  slot->wanted.pop_front();
  engine::LoadedValues loaded;
  const Status status =
      engine::ReadValues(slot->store.get(), std::move(request),
                         slot->partition->keyspace().collection_options(), &loaded);
  if (!status.ok()) dead_ = true;
  if (!dead_) slot->loaded.push_back(std::move(loaded));
  return true;
}

void Node::LoadValues(engine::Partition* partition, engine::ValueRequest request) {
  slots_[partition->id()].wanted.push_back(std::move(request));
}

data::PersistJob Node::TakeJobs(Slot* slot, Rng* rng) {
  uint64_t further = rng->Below(slot->jobs.size());
  data::PersistJob job = std::move(slot->jobs.front());
  slot->jobs.pop_front();
  for (; further > 0; --further) {
    data::AppendJob(&job, std::move(slot->jobs.front()));
    slot->jobs.pop_front();
  }
  return job;
}

void Node::FoldJobs(uint32_t number, Rng* rng) {
  Slot& slot = slots_[number];
  data::PersistJob job = TakeJobs(&slot, rng);
  if (const Status folded = data::FoldEntries(slot.store.get(), &job); !folded.ok()) {
    CHECK_MSG(folded.code() != Code::kCorruption || mutant_ != Mutant::kNone,
              folded.message().c_str());
    dead_ = true;
    return;
  }
  const uint64_t index = job.folded.last_index;
  slot.jobs.push_front(std::move(job));
  if (index == 0) return;
  slot.partition->replica()->Compact(index);
  if (mutant_ == Mutant::kFoldedAsStored) log_->RemoveObsolete({{number, index}});
}

void Node::WriteJobs(uint32_t number, Rng* rng) {
  Slot& slot = slots_[number];
  data::PersistJob job = TakeJobs(&slot, rng);
  storage::Store* store = slot.store.get();
  if (mutant_ == Mutant::kAppliedApart) {
    storage::StoreBatch applied;
    applied.Put(data::kAppliedRecord, data::EncodeApplied({job.applied_index, job.applied_term}));
    if (!store->Write(applied, true).ok()) dead_ = true;
  }
  const bool sync = mutant_ != Mutant::kStoreNotSynced && mutant_ != Mutant::kAppliedApart;
  data::PersistStats stats;
  job.piece_bytes = options_.piece_bytes;
  job.may_use_format_6 = options_.uses_format_6;
  job.table_bytes = options_.folds && sync ? 1 : 0;
  if (const Status written = data::PersistEntries(store, job, sync, &stats); !written.ok()) {
    // Stores fail here, but they aren't damaged: the node would end of this after every start.
    CHECK_MSG(written.code() != Code::kCorruption || mutant_ != Mutant::kNone,
              written.message().c_str());
    dead_ = true;
    return;
  }
  slot.partition->values().Stored(stats.max_revision);
  if (mutant_ == Mutant::kRevisionNotStored) {
    storage::StoreBatch forget;
    forget.Delete(data::kRevisionRecord);
    if (!store->Write(forget, true).ok()) dead_ = true;
  }
  slot.stored = job.applied_index;
  if (mutant_ == Mutant::kAppliedApart) return;
  slot.partition->replica()->Compact(job.applied_index);
  uint64_t obsolete = job.applied_index;
  if (mutant_ == Mutant::kTruncateTooFar) obsolete = slot.partition->proposed_index();
  log_->RemoveObsolete({{number, obsolete}});
}

void Node::Rebuild(engine::Partition* partition, engine::RebuildRequest request) {
  Slot& slot = slots_[partition->id()];
  CHECK(!slot.rebuild.has_value() && slot.rebuilt == nullptr);
  if (mutant_ == Mutant::kMemoryKept) request = engine::RebuildRequest();
  slot.rebuild = std::move(request);
}

void Node::ReadForRebuild(Slot* slot) {
  slot->rebuilt = std::make_unique<engine::Rebuilt>();
  Status status;
  if (slot->rebuild->whole) {
    slot->rebuilt->keyspace = slot->partition->NewKeyspace();
    status = data::LoadKeyspace(slot->store.get(), slot->rebuilt->keyspace.get(), nullptr);
  } else {
    status = data::ReadRecords(slot->store.get(), slot->rebuild->keys,
                               slot->partition->keyspace().collection_options(),
                               &slot->rebuilt->records, slot->rebuild->lists);
  }
  slot->rebuild.reset();
  if (!status.ok()) dead_ = true;
}

void Node::CollectStep(Rng* rng) {
  Slot& slot = slots_[rng->Below(slots_.size())];
  if (slot.store == nullptr || slot.own != nullptr) return;
  if (slot.collector == nullptr) {
    Result<data::DatabaseMap> live = data::ReadDatabases(slot.store.get());
    if (!live.ok()) {
      dead_ = true;
      return;
    }
    if (mutant_ == Mutant::kCollectByMemory) live = slot.partition->keyspace().map();
    slot.collector = std::make_unique<data::DeadRecordCollector>(
        slot.partition->slots().first, slot.partition->slots().last, live.value());
  }
  const Result<bool> done = slot.collector->Step(slot.store.get(), 1 + rng->Below(50));
  if (!done.ok()) dead_ = true;
  if (!done.ok() || done.value()) slot.collector = nullptr;
  if (dead_) return;
  if (slot.garbage_collector == nullptr) {
    slot.garbage_collector = std::make_unique<data::GarbageCollector>();
  }
  const Result<bool> swept = slot.garbage_collector->Step(slot.store.get(), 1 + rng->Below(50));
  if (!swept.ok()) dead_ = true;
  if (!swept.ok() || swept.value()) slot.garbage_collector = nullptr;
}

bool Node::CanLend(uint32_t partition) const {
  const Slot& slot = slots_[partition];
  return slot.store != nullptr && !slot.rebuild.has_value() && slot.rebuilt == nullptr &&
         slot.wanted.empty() && !Inherits(partition) && !children_->NeedStoreOf(partition);
}

std::shared_ptr<storage::Store> Node::Lend(uint32_t partition) {
  CHECK(CanLend(partition));
  slots_[partition].collector = nullptr;
  slots_[partition].garbage_collector = nullptr;
  slots_[partition].past_remover = nullptr;
  return std::move(slots_[partition].store);
}

void Node::Return(uint32_t partition, std::shared_ptr<storage::Store> store, uint64_t index) {
  Slot& slot = slots_[partition];
  CHECK(slot.store == nullptr && !slot.rebuild.has_value());
  slot.store = std::move(store);
  slot.jobs.clear();
  slot.stored = index;
  slot.left_at = 0;
}

void Node::BeginInheriting(uint32_t partition, std::shared_ptr<storage::Store> parents) {
  Slot& slot = slots_[partition];
  CHECK(slot.jobs.empty());
  slot.own = Lend(partition);
  slot.store = std::move(parents);
}

storage::Store* Node::EndInheriting(uint32_t partition) {
  Slot& slot = slots_[partition];
  slot.store = std::move(slot.own);
  slot.stored = data::kInheritedIndex;
  return slot.store.get();
}

void Node::Leave(uint32_t partition, uint64_t removed_at) {
  Slot& slot = slots_[partition];
  slot.left_at = removed_at;
  slot.partition->replica()->Leave(removed_at);
}

const engine::SlotMap& Node::map() const { return children_->map(); }

uint32_t Node::GroupOf(uint32_t range) const {
  return map().OfSlot(EqualRange(range, lineage().ranges()).first).id;
}

raft::NodeId Node::LeaderOf(uint32_t partition) const {
  const Slot& slot = slots_[partition];
  const bool is_own = !options_.has_moves || slot.partition->has_copy();
  return is_own ? group(partition).leader() : slot.heard_leader;
}

void Node::SendSnapshot(engine::Partition* partition, raft::NodeId peer) {
  CHECK(snapshots_ != nullptr);
  const uint64_t forgotten = partition->replica()->group().first_index() - 1;
  const bool is_ready = !Inherits(partition->id()) && slots_[partition->id()].stored >= forgotten;
  if (is_ready) return snapshots_->Send(partition, peer);
  options_.surroundings->After(
      kPutOffUs, [id = partition->id(), peer, term = partition->replica()->term()](Node* node) {
        if (node->snapshots()->IsNeeded(id, peer, term))
          node->SendSnapshot(node->partition(id), peer);
      });
}

}  // namespace holdfast::sim
