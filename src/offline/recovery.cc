#include "offline/recovery.h"

#include <algorithm>
#include <deque>
#include <memory>

#include "base/hlc.h"
#include "base/rng.h"
#include "cluster/placement/planner.h"
#include "data/history/past_renewal.h"
#include "data/receipt_blocks.h"
#include "data/split/inheritance.h"
#include "data/store/persist.h"
#include "engine/store/caught_up.h"
#include "offline/closing_entry.h"
#include "offline/restore.h"
#include "raft/loss.h"
#include "raft/membership.h"
#include "storage/fs/overlay_file_system.h"
#include "storage/wal/wal.h"

namespace holdfast::offline {
namespace {

using enum RecoveryOptions::Kind;
using enum RecoveredGroup::Source;

// A group of the new cluster.
struct NewGroup : RecoveredGroup {
  uint64_t term = data::kInheritedTerm + 1;
  std::map<size_t, storage::Store*> stores = {};  // equal ones, by survivor
  data::DatabaseMap databases = {};
  std::string membership = {};

  storage::Store* store() const { return stores.begin()->second; }
  data::AppliedState end() const { return {kept.index + 1, term}; }
  data::AppliedState closing() const { return {kept.index + 2, term}; }
};

Status CopyStore(storage::Store* from, storage::Store* to) {
  storage::StoreBatch batch;
  Status written;
  RETURN_IF_ERROR(from->Scan("", "", [&](std::string_view key, std::string_view value) {
    if (key != data::kIdentityRecord) batch.Put(key, value);
    if (batch.bytes() >= data::kMaxBatchBytes) written = to->Write(std::exchange(batch, {}), false);
    return written.ok();
  }));
  RETURN_IF_ERROR(written);
  return to->Write(batch, /*sync=*/true);
}

// Fills the child's store, as if the parent had been sealed for it.
Status InheritSlots(const Copy& parent, const NewGroup& child) {
  const Result<uint64_t> revision = data::ReadRevision(parent.store);
  RETURN_IF_ERROR(revision.status());
  const Result<int64_t> receipts_ms = data::ReadReceiptsMs(parent.store);
  RETURN_IF_ERROR(receipts_ms.status());
  // A parent whose time isn't known may have receipts nevertheless, which keep their ends.
  const data::SealRecord seal{{{parent.share}, {child.share}},
                              raft::EncodeMembership(engine::MembersOfUnstarted()),
                              revision.value(),
                              {std::max<int64_t>(1, receipts_ms.value())}};
  return data::InheritStore(seal, {&parent.store, 1}, child.share, child.store(),
                            [] { return true; });
}

// A numbered history has all its keys in one slot. If that loses nothing, the history goes on as
// it is, whatever the other partitions have heard of it.
std::vector<data::History> LastingHistories(std::span<const NewGroup> partitions) {
  std::vector<data::History> lasting;
  for (const NewGroup& group : partitions) {
    for (const data::History& history : group.databases.histories.all) {
      const uint16_t slot = KeySlot(history.prefix);
      if (history.is_numbered && group.share.slots().Has(slot) && !group.MayLose(slot)) {
        lasting.push_back(history);
      }
    }
  }
  return lasting;
}

void PutHistory(data::History history, data::DatabaseMap* map) {
  std::vector<data::History>& all = map->histories.all;
  const auto same = std::ranges::find_if(all, [&history](const data::History& one) {
    return one.db == history.db && one.prefix == history.prefix;
  });
  history.id = same == all.end() ? map->next++ : same->id;
  (same == all.end() ? all.emplace_back() : *same) = std::move(history);
}

// Makes the partitions' maps alike, since their logs may end on different sides of a change.
Status RenewDatabases(std::span<NewGroup> partitions, Recovery* recovery) {
  const data::DatabaseMap newest =
      std::ranges::min_element(partitions, {}, &NewGroup::source)->databases;
  const std::vector<data::History> lasting = LastingHistories(partitions);
  std::vector<data::HistoryTable*> tables;
  uint32_t in_memory = UINT32_MAX;
  for (NewGroup& group : partitions) {
    data::DatabaseMap& map = group.databases;
    if (group.source == kNothing) map = newest;
    RETURN_IF_ERROR(data::NoteLastNumbers(group.store(), &map.histories));
    data::BeginAbove(&map.histories, recovery->revision, recovery->clock_ms);
    for (const data::History& history : lasting) PutHistory(history, &map);
    tables.push_back(&map.histories);
    map.indexes = newest.indexes;
    in_memory &= map.in_memory;
  }
  recovery->in_memory = in_memory;
  recovery->dropped = data::KeepCommonHistories(tables);
  for (NewGroup& group : partitions)
    recovery->put_on_disk |= std::exchange(group.databases.in_memory, in_memory) & ~in_memory;
  return Status::Ok();
}

class Recoverer {
 public:
  Recoverer(Drafts drafts, const RecoveryOptions& options, const Clock& clock)
      : drafts_(drafts),
        options_(options),
        clock_(clock),
        members_(options.kind == kIntoFirst ? 1 : drafts.size()) {}

  Result<Recovery> Run() {
    out_.clock_ms = clock_.WallMs();
    while (out_.cluster_id == 0) out_.cluster_id = RandomSeed();
    engine::CommitStatuses statuses;
    for (Draft* const draft : drafts_) RETURN_IF_ERROR(AddNode(draft, &statuses));
    RETURN_IF_ERROR(CheckHasLostNodes());
    Result<Salvage> salvage = SalvageGroups(survivors_, meta(), statuses,
                                            /*spares_complete=*/options_.kind != kIntoFirst);
    RETURN_IF_ERROR(salvage.status());
    salvage_ = std::move(salvage).value();
    RETURN_IF_ERROR(CheckNothingIsMissing());
    NoteTorn();
    RETURN_IF_ERROR(SetStoresAside());
    for (const auto& [id, group] : salvage_.groups) RETURN_IF_ERROR(AddGroups(group));
    if (!salvage_.missing.empty()) RETURN_IF_ERROR(AddMissing());
    RenewShape();
    out_.old_cluster_id = out_.nodes[members_ - 1].identity.cluster_id;
    for (size_t n = 0; n < members_; ++n) {
      RETURN_IF_ERROR(nodes_[n].directory().ChangeCluster(
          out_.cluster_id, out_.nodes[0].identity.hash_seed, shape_.Encode()));
    }
    RETURN_IF_ERROR(ReadStores());
    RETURN_IF_ERROR(RenewDatabases(std::span(groups_).first(groups_.size() - 1), &out_));
    for (NewGroup& group : groups_) RETURN_IF_ERROR(CloseGroup(&group));
    for (size_t n = 0; n < members_; ++n) RETURN_IF_ERROR(CloseNode(n));
    out_.groups.assign(groups_.begin(), groups_.end());
    return std::move(out_);
  }

 private:
  uint32_t meta() const { return shape_.founded; }

  Status AddNode(Draft* draft, engine::CommitStatuses* statuses) {
    Result<StoppedNode> opened = StoppedNode::Open(draft->files(), draft->facts.path);
    RETURN_IF_ERROR(opened.status());
    StoppedNode& node = nodes_.emplace_back(std::move(opened).value());
    const Result<NodeSummary> summary = node.Summarize();
    RETURN_IF_ERROR(summary.status());
    for (const NodeSummary& earlier : out_.nodes)
      RETURN_IF_ERROR(CheckFits(earlier, summary.value()));
    out_.nodes.push_back(summary.value());
    if (nodes_.size() == 1 || node.shape().version > shape_.version) shape_ = node.shape();
    Survivor survivor{summary.value().identity.node_id, node.shape().next_id, {}};
    for (const engine::SlotMap::Row& row : node.map().all())
      (survivor.copies[row.id] = node.CopyOf(row)).survivor = survivors_.size();
    // The file only serves the report, so damage to it stops nothing.
    if (const auto times = engine::ReadCaughtUp(draft->files(), draft->facts.path); times.ok()) {
      for (const auto& [id, ms] : times.value()) {
        if (!survivor.copies.contains(id)) continue;
        const Copy& copy = survivor.copies.at(id);
        if (copy.last().index > 0 && !raft::HasForgotten(copy.log->hard_state, copy.last()))
          caught_up_ms_[id] = std::max(caught_up_ms_[id], ms);
      }
    }
    RETURN_IF_ERROR(engine::WriteCaughtUp(draft->files(), draft->facts.path, {}));
    next_id_ = std::max(next_id_, survivor.next_id);
    survivors_.push_back(std::move(survivor));
    return node.AddCommitStatuses(statuses);
  }

  Status CheckFits(const NodeSummary& earlier, const NodeSummary& node) const {
    const storage::Identity& a = earlier.identity;
    const storage::Identity& b = node.identity;
    if (options_.kind == kInPlace && a.node_id == b.node_id) {
      return Status::InvalidArgument(earlier.directory + " and " + node.directory +
                                     " are copies of one node: leave the older one out");
    }
    if (options_.kind == kInPlace && (a.cluster_id == 0 || b.cluster_id == 0)) {
      return Status::InvalidArgument(
          "the node of " + (a.cluster_id == 0 ? earlier : node).directory +
          " has never joined a cluster: leave it out, and start it afterwards");
    }
    const bool is_same_cluster = a.hash_seed == b.hash_seed && a.cluster_id == b.cluster_id;
    if (a.partitions == b.partitions && (is_same_cluster || options_.kind == kRestored))
      return Status::Ok();
    return Status::InvalidArgument("the node of " + node.directory +
                                   " is of another cluster than that of " + earlier.directory);
  }

  Status CheckHasLostNodes() const {
    if (options_.kind == kRestored) return Status::Ok();
    const std::string first = "the node of " + out_.nodes[0].directory;
    const auto refuse = [](const std::string& why) {
      return Status::InvalidArgument("there is nothing to recover: " + why + " as ever");
    };
    if (out_.nodes[0].identity.cluster_id == 0)
      return refuse(first + " never was in a cluster: start it");
    const auto is_lost = [this](raft::NodeId id) {
      return std::ranges::count(std::span(survivors_).first(members_), id, &Survivor::node) == 0;
    };
    for (const NodeSummary& node : out_.nodes) {
      if (node.awaits_founders) return Status::Ok();
      for (const GroupState& group : node.groups) {
        if (group.is_damaged || std::ranges::any_of(group.members.voters, is_lost) ||
            std::ranges::any_of(group.members.outgoing, is_lost)) {
          return Status::Ok();
        }
      }
    }
    return refuse(members_ == 1 ? first + " needs no other one for a majority: start it"
                                : "these nodes are all voters of their cluster: start them");
  }

  Status CheckNothingIsMissing() const {
    const auto is_missing = [this](const GroupState& group, bool is_of_first) {
      if (group.is_meta) return !salvage_.groups.contains(meta());
      if (options_.missing_from.has_value()) return false;
      // Its own parent may be far older than the child that the node has given away.
      const auto stands_in = [&](const auto& one) {
        return options_.kind == kIntoFirst && is_of_first && group.has_left && !group.is_orphan &&
               one.first != meta() && one.first < group.id &&
               Overlaps(one.second.slots, group.slots);
      };
      return Overlaps(salvage_.missing, group.slots) ||
             std::ranges::any_of(salvage_.groups, stands_in);
    };
    std::string why;
    for (const NodeSummary& node : out_.nodes) {
      for (const GroupState& group : node.groups) {
        if (!is_missing(group, &node == &out_.nodes[0]) || !(why.empty() || group.is_damaged))
          continue;
        why = group.is_damaged
                  ? "the store of " + GroupName(group) + " in " + node.directory + " is damaged"
              : members_ > 1 ? "none of these nodes has " + GroupName(group)
                             : "the node of " + node.directory + " has received nothing of " +
                                   GroupName(group) + " yet, or has given it away";
        why += ": name a node that has it by ";
        why += options_.kind == kIntoFirst ? "--with" : "--survivors";
        if (!group.is_meta) why += ", do without it by --missing-from";
      }
    }
    return why.empty() ? Status::Ok() : Status::InvalidArgument(why + ", or restore a backup");
  }

  void NoteTorn() {
    for (const uint32_t id : salvage_.torn) out_.torn.insert(salvage_.known.at(id).number);
    for (const TornPair& pair : salvage_.torn_pairs) {
      auto& other = out_.torn_pairs.emplace_back(pair, std::nullopt).second;
      if (salvage_.known.contains(pair.other)) other = salvage_.known.at(pair.other).number;
    }
  }

  // No store is deleted that may have writes which the recovery drops.
  Status SetStoresAside() {
    for (size_t n = 0; n < members_; ++n) {
      for (const auto& [id, copy] : survivors_[n].copies) {
        const bool has_more = copy.last().index > 0 && salvage_.groups.contains(id) &&
                              copy.log->applied.index > salvage_.groups.at(id).kept.index;
        if (!has_more && copy.log->damage == raft::Damage::kNone) continue;
        const Result<std::string> path = nodes_[n].SetAside(id);
        RETURN_IF_ERROR(path.status());
        out_.set_aside.push_back(path.value());
      }
    }
    return Status::Ok();
  }

  RecoveredGroup::Source SourceOf(const Salvaged& group) const {
    if (group.is_complete) return kComplete;
    const auto is_child = [&](const data::Share& one) {
      return group.share.id != meta() && one.id > group.share.id &&
             Overlaps(group.slots, one.slots());
    };
    return !group.has_all_slots() || std::ranges::any_of(shape_.partitions, is_child) ? kParent
                                                                                      : kLog;
  }

  // A log that is cut ends at an entry which needs something that another partition has missed.
  int64_t CaughtUpMs(const Salvaged& group) {
    int64_t ms = group.is_complete ? 0 : caught_up_ms_[group.share.id];
    if (!group.is_cut) return ms;
    for (const auto& [id, other] : salvage_.groups) {
      if (!other.is_complete) ms = std::min(ms, caught_up_ms_[id]);
    }
    return salvage_.missing.empty() ? ms : 0;
  }

  Status AddGroups(const Salvaged& group) {
    if (group.has_all_slots()) {
      groups_.push_back({{group.share, SourceOf(group), group.kept}, group.term});
      groups_.back().caught_up_ms = CaughtUpMs(group);
      groups_.back().in_doubt = group.in_doubt;
      for (const Copy& copy : group.copies) groups_.back().stores[copy.survivor] = copy.store;
      return Status::Ok();
    }
    for (const SlotRange slots : group.slots) {
      RETURN_IF_ERROR(AddEmptyGroup(slots, SourceOf(group), group.copies[0].survivor % members_));
      RETURN_IF_ERROR(InheritSlots(group.copies[0], groups_.back()));
    }
    return Status::Ok();
  }

  Status AddEmptyGroup(SlotRange slots, RecoveredGroup::Source source, size_t holder) {
    const uint32_t number = engine::SlotMap::Of(shape_).OfSlot(slots.first).number;
    const data::Share share{next_id_++, number, slots.first, slots.last};
    const Result<storage::Store*> store = nodes_[holder].ReplaceStore(share.id);
    RETURN_IF_ERROR(store.status());
    groups_.push_back({{share, source, {data::kInheritedIndex, data::kInheritedTerm}}});
    groups_.back().stores[holder] = store.value();
    return Status::Ok();
  }

  // The missing slots of the backup, as a node in `fs`.
  Result<StoppedNode> RestoreMissing(const backup::Contents& backup,
                                     storage::FileSystem* fs) const {
    const backup::Manifest& manifest = backup.manifest();
    if (manifest.cluster_id != out_.nodes.back().identity.cluster_id) {
      return Status::InvalidArgument(
          "the backup of --missing-from is of another cluster, or from before an earlier recovery");
    }
    RestoreOptions options;
    options.directory = drafts_[0]->facts.path + "/missing";
    options.slots = salvage_.missing;
    options.sequence_leap = 0;  // CloseGroup makes it
    RETURN_IF_ERROR(Restore(backup, options, fs, clock_).status());
    return StoppedNode::Open(fs, options.directory);
  }

  Status AddMissing() {
    storage::OverlayFileSystem scratch(drafts_[0]->files());
    std::optional<StoppedNode> restored;
    if (const backup::Contents* const backup = options_.missing_from.value()) {
      Result<StoppedNode> node = RestoreMissing(*backup, &scratch);
      RETURN_IF_ERROR(node.status());
      restored.emplace(std::move(node).value());
    }
    const engine::SlotMap map = engine::SlotMap::Of(restored ? restored->shape() : shape_);
    for (const SlotRange missing : salvage_.missing) {
      for (const engine::SlotMap::Row& row : map.OfSlots(missing)) {
        const SlotRange slots{std::max(missing.first, row.slots.first),
                              std::min(missing.last, row.slots.last)};
        RETURN_IF_ERROR(AddEmptyGroup(slots, restored ? kBackup : kNothing, next_id_ % members_));
        if (restored) RETURN_IF_ERROR(InheritSlots(restored->CopyOf(row), groups_.back()));
      }
    }
    return Status::Ok();
  }

  // Groups of different times may have the same number. The first one keeps it.
  void RenewShape() {
    std::set<uint32_t> numbers;
    std::vector<NewGroup*> doubles;
    for (NewGroup& group : groups_) {
      if (!numbers.insert(group.share.number).second) doubles.push_back(&group);
    }
    for (NewGroup* const group : doubles) {
      for (group->share.number = 0; !numbers.insert(group->share.number).second;)
        ++group->share.number;
    }
    std::ranges::sort(groups_, {}, [this](const NewGroup& group) {
      return std::pair(group.share.id == meta(), group.share.first);
    });
    shape_.next_id = next_id_;
    shape_.changes.clear();
    shape_.partitions.clear();
    for (size_t i = 0; i + 1 < groups_.size(); ++i) shape_.partitions.push_back(groups_[i].share);
    if (shape_ != engine::Shape::Founded(shape_.founded)) ++shape_.version;
  }

  // Also chooses the revision, which is above those in logs that were cut, too.
  Status ReadStores() {
    uint64_t known = 0;
    int64_t most_ahead_ms = 0;
    for (const NodeSummary& node : out_.nodes) {
      for (const GroupState& group : node.groups) known = std::max(known, group.revision);
    }
    for (NewGroup& group : groups_) {
      const Result<uint64_t> revision = data::ReadRevision(group.store());
      RETURN_IF_ERROR(revision.status());
      const Result<int64_t> ahead_ms = data::ReadAhead(group.store());
      RETURN_IF_ERROR(ahead_ms.status());
      const Result<data::DatabaseMap> databases = data::ReadDatabases(group.store());
      RETURN_IF_ERROR(databases.status());
      group.databases = databases.value();
      if (revision.value() != 0)
        group.changed_ms = HybridLogicalClock::WallMsOf(revision.value()) - ahead_ms.value();
      if (group.source == kBackup)
        group.changed_ms = (*options_.missing_from)->manifest().moment_ms;
      if (group.source == kBackup || options_.kind == kRestored) {
        // A restore has made the leap already.
        const uint64_t now = HybridLogicalClock::FirstAt(out_.clock_ms + ahead_ms.value());
        out_.revision = std::max({out_.revision, revision.value(), now});
        continue;
      }
      known = std::max(known, revision.value());
      most_ahead_ms = std::max(most_ahead_ms, ahead_ms.value());
    }
    if (options_.kind != kRestored)
      out_.revision = std::max(out_.revision, RevisionFloor(known, most_ahead_ms, clock_));
    return Status::Ok();
  }

  // Each node needs the meta group, to find the others.
  Status ChooseMembers(NewGroup* group) {
    const bool is_meta = group->share.id == meta();
    raft::Membership members;
    for (size_t n = 0; n < members_; ++n) {
      if (!group->stores.contains(n)) {
        if (!is_meta && members_ > 1) continue;
        const Result<storage::Store*> store = nodes_[n].ReplaceStore(group->share.id);
        RETURN_IF_ERROR(store.status());
        RETURN_IF_ERROR(CopyStore(group->store(), store.value()));
        group->stores[n] = store.value();
      }
      group->holders.push_back(n);
      const bool votes = !is_meta || n < cluster::kMostMetaVoters;
      (votes ? members.voters : members.learners).push_back(survivors_[n].node);
    }
    std::ranges::sort(members.voters);
    std::ranges::sort(members.learners);
    group->membership = raft::EncodeMembership(members);
    return Status::Ok();
  }

  Status CloseGroup(NewGroup* group) {
    RETURN_IF_ERROR(ChooseMembers(group));
    std::map<raft::NodeId, std::string> addresses;
    for (size_t n = 0; n < members_; ++n)
      addresses[survivors_[n].node] = drafts_[n]->facts.cluster_address;
    const uint64_t leap = options_.sequence_leap.value_or(
        group->source == kBackup ? LeapSince(group->changed_ms, out_.clock_ms)
                                 : kDefaultSequenceLeap);
    Result<std::string> payload =
        group->share.id == meta()
            ? CloseMeta(group->store(), addresses, options_, &out_)
            : ClosePartition(group->store(), *group, group->databases, leap, &out_);
    RETURN_IF_ERROR(payload.status());
    data::PersistJob job;
    job.payloads = {std::make_shared<const std::string>(std::move(payload).value())};
    job.applied_index = group->closing().index;
    job.applied_term = group->term;
    job.membership = std::make_shared<const std::string>(group->membership);
    for (const size_t n : group->holders) {
      RETURN_IF_ERROR(data::WriteAhead(group->stores[n], AheadMs(out_.revision, out_.clock_ms)));
      RETURN_IF_ERROR(data::PersistEntries(group->stores[n], job, /*sync=*/true, nullptr));
    }
    const Result<uint64_t> bytes = nodes_[group->holders[0]].StoreBytes(group->share.id);
    if (bytes.ok()) group->bytes = bytes.value();
    return bytes.status();
  }

  Status CloseNode(size_t n) {
    storage::DataDirectory& directory = nodes_[n].directory();
    storage::WalBatch batch;
    for (const NewGroup& group : groups_) {
      const uint32_t id = group.share.id;
      const bool is_member = group.stores.contains(n);
      batch.AddHardState(id, group.term, raft::kNoNode);
      // For those who read the archive: the old cluster's log ends here.
      batch.AddEntry(storage::WalKind::kNoop, id, group.term, group.end().index,
                     RecoveryMark(out_.old_cluster_id));
      batch.AddReset(id, group.term, (is_member ? group.closing() : group.end()).index);
      if (is_member) continue;
      const Result<storage::Store*> store = nodes_[n].ReplaceStore(id);
      RETURN_IF_ERROR(store.status());
      RETURN_IF_ERROR(
          data::WriteLeft(store.value(), group.end(), group.membership, group.closing().index));
    }
    storage::FileSystem* const fs = drafts_[n]->files();
    const auto log = storage::WalWriter::Create(fs, directory.wal_path(),
                                                {survivors_[n].node, directory.identity().boot, 0},
                                                {}, nodes_[n].stored().log.hard_states);
    RETURN_IF_ERROR(log.status());
    RETURN_IF_ERROR(log.value()->Append(batch));
    return storage::ForgetNotedApplied(fs, directory.wal_path());
  }

  const Drafts drafts_;
  const RecoveryOptions& options_;
  const Clock& clock_;
  const size_t members_;  // of the new cluster: the first so many nodes
  std::deque<StoppedNode> nodes_;
  std::vector<Survivor> survivors_;
  engine::Shape shape_;  // the latest one that a node has, until RenewShape
  uint32_t next_id_ = 0;
  std::map<uint32_t, int64_t> caught_up_ms_;  // by id
  Salvage salvage_;
  std::vector<NewGroup> groups_;
  Recovery out_;
};

}  // namespace

bool RecoveredGroup::MayLose(uint16_t slot) const {
  return source != kComplete || std::ranges::any_of(in_doubt, [slot](const data::Trace& txn) {
           return txn.has_more_keys || std::ranges::count(txn.keys, slot, KeySlot) > 0;
         });
}

uint64_t RevisionFloor(uint64_t known, int64_t ahead_ms, const Clock& clock) {
  HybridLogicalClock revisions(&clock);
  revisions.RunAhead(ahead_ms);
  revisions.Observe(known);
  return revisions.Next() + (static_cast<uint64_t>(kRevisionLeadMs) << kRevisionLogicalBits);
}

int64_t AheadMs(uint64_t revision, int64_t clock_ms) {
  return std::max<int64_t>(0, HybridLogicalClock::WallMsOf(revision) - clock_ms);
}

std::string GroupName(const GroupState& group) {
  return group.is_meta ? "the group meta" : "partition " + std::to_string(group.partition);
}

data::SequenceValue Leap(data::SequenceValue sequence, uint64_t numbers) {
  int64_t span;
  if (__builtin_mul_overflow(numbers, sequence.increment, &span) ||
      __builtin_add_overflow(sequence.next, span, &sequence.next)) {
    sequence.next = INT64_MAX;
  }
  return sequence;
}

bool IsExhausted(const data::SequenceValue& sequence) {
  int64_t behind;
  return sequence.next > sequence.max ||
         __builtin_add_overflow(sequence.next, sequence.increment, &behind);
}

std::string RecoveryMark(uint64_t old_cluster_id) {
  return "recovered from " + std::to_string(old_cluster_id);
}

Result<Recovery> Recover(Drafts drafts, const RecoveryOptions& options, const Clock& clock) {
  return Recoverer(drafts, options, clock).Run();
}

}  // namespace holdfast::offline
