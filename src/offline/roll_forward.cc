#include "offline/roll_forward.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "base/clock.h"
#include "base/hlc.h"
#include "data/split/inheritance.h"
#include "data/store/value_pieces.h"
#include "data/txn_records.h"
#include "offline/new_node.h"
#include "offline/stopped_node.h"
#include "raft/membership.h"
#include "raft/quorum.h"
#include "request/slot_map.h"
#include "snapshot/snapshot.h"
#include "txn/log_ends.h"

namespace holdfast::offline {
namespace {

using Progress = CommittedLog::Progress;
using Places = CommittedLog::Places;

// Entries are written to the stores in jobs of this size.
constexpr size_t kJobBytes = size_t{8} << 20;
constexpr size_t kRolledBlockBytes = size_t{1} << 20;

uint32_t IdAt(const engine::Shape& shape, size_t position) {
  return position == shape.partitions.size() ? shape.founded : shape.partitions[position].id;
}

// The time that the log of somebody in each majority reaches. `ends_ms`: by node.
int64_t ReachedInEachMajority(const std::vector<raft::NodeId>& voters,
                              const std::map<uint64_t, int64_t>& ends_ms) {
  std::vector<int64_t> times;
  times.reserve(voters.size());
  for (const raft::NodeId id : voters) times.push_back(ends_ms.contains(id) ? ends_ms.at(id) : 0);
  std::ranges::sort(times);
  return times.empty() ? 0 : times[raft::MajorityOf(times.size()) - 1];
}

}  // namespace

Result<std::unique_ptr<RolledForward>> RolledForward::Make(storage::FileSystem* fs,
                                                           const backup::Contents& backup,
                                                           const CommittedLog& log,
                                                           const Goal& goal,
                                                           std::string directory) {
  std::unique_ptr<RolledForward> rolled(new RolledForward(fs, std::move(directory)));
  RETURN_IF_ERROR(rolled->TakeDirectory());
  RETURN_IF_ERROR(rolled->Fill(backup));
  RETURN_IF_ERROR(rolled->Apply(log, goal));
  RETURN_IF_ERROR(rolled->Finish());
  return rolled;
}

RolledForward::~RolledForward() {
  parts_.clear();
  factory_.reset();
  // Its name says that it is of no use.
  if (lock_ != nullptr) (void)storage::RemoveTree(fs_, directory_);
}

Status RolledForward::TakeDirectory() {
  RETURN_IF_ERROR(fs_->CreateDirectory(storage::DirectoryOf(directory_)));
  RETURN_IF_ERROR(fs_->CreateDirectory(directory_));
  Result<std::unique_ptr<storage::FileLock>> locked = fs_->Lock(directory_ + "/lock");
  if (locked.status().code() == Code::kInvalidArgument) {
    return Status::InvalidArgument("a backup is being restored there already");
  }
  RETURN_IF_ERROR(locked.status());
  lock_ = std::move(locked).value();
  return Status::Ok();
}

Status RolledForward::OpenStore(uint32_t id) {
  const std::string path = directory_ + "/" + std::to_string(id);
  RETURN_IF_ERROR(factory_->Destroy(path));  // of one that was interrupted
  Result<std::unique_ptr<storage::Store>> store = factory_->Open(path);
  RETURN_IF_ERROR(store.status());
  parts_[id].store = std::move(store).value();
  return Status::Ok();
}

// The stores as they were: records go in as they came out.
Status RolledForward::Fill(const backup::Contents& backup) {
  manifest_ = backup.manifest();
  shape_ = manifest_.Shape();
  storage::LevelStoreOptions options;
  options.write_buffer_bytes = WriteBufferBytes(manifest_.groups.size());
  factory_ = storage::NewLevelStoreFactory(fs_, options);
  for (uint32_t i = 0; i < manifest_.groups.size(); ++i) {
    RETURN_IF_ERROR(OpenStore(IdAt(shape_, i)));
    Part& part = parts_.at(IdAt(shape_, i));
    const Status filled = backup.ForEachBlock(i, [&part](std::string_view records) {
      storage::StoreBatch batch;
      const Status read =
          backup::ForEachRecord(records, [&batch](std::string_view key, std::string_view value) {
            batch.Put(key, value);
            return Status::Ok();
          });
      return read.ok() ? part.store->Write(batch, /*sync=*/false) : read;
    });
    RETURN_IF_ERROR(filled);
    const Result<int64_t> ahead_ms = data::ReadAhead(part.store.get());
    RETURN_IF_ERROR(ahead_ms.status());
    part.ahead_ms = ahead_ms.value();
  }
  return Status::Ok();
}

Status RolledForward::Judge(const storage::WalRecord& entry, const Goal& goal, Progress* place,
                            int64_t* changed_ms) const {
  const auto wanted = goal.positions.find(entry.partition);
  if (wanted != goal.positions.end() && place->at.index >= wanted->second.applied.index) {
    place->arrived = true;
    return Status::Ok();
  }
  if (entry.kind != storage::WalKind::kData) return Status::Ok();
  const Result<uint64_t> revision = data::RevisionOf(entry.payload);
  RETURN_IF_ERROR(revision.status());
  *changed_ms = parts_.at(entry.partition).changed_ms;
  if (revision.value() == 0) return Status::Ok();  // it was only read
  *changed_ms =
      HybridLogicalClock::WallMsOf(revision.value()) - parts_.at(entry.partition).ahead_ms;
  place->arrived = goal.until_ms.has_value() && *changed_ms > *goal.until_ms;
  return Status::Ok();
}

// A transaction is taken as a whole or not at all.
Status RolledForward::LookAhead(const CommittedLog& log, const Goal& goal) {
  board_ = std::make_unique<txn::CommitBoard>(engine::SlotMap::Of(shape_).group_ids());
  board_->KnowAll();
  Places places = PlacesOf(manifest_);
  txn::LogEnds::Indexes applied;
  for (const auto& [id, place] : places) {
    const Result<std::string> record = data::ReadTerms(parts_.at(id).store.get());
    RETURN_IF_ERROR(record.status());
    RETURN_IF_ERROR(board_->Restore(id, record.value(), place.at.index, place.at.term));
    applied[id] = place.at.index;
  }
  txn::LogEnds ends(board_.get(), std::move(applied));
  const auto add_children = [&](const data::Repartition& repartition) {
    for (const data::Share& child : repartition.children) {
      if (!parts_.contains(child.id)) {
        parts_[child.id].ahead_ms = parts_.at(repartition.parents[0].id).ahead_ms;
        board_->Add(child.id);
        RETURN_IF_ERROR(board_->Restore(child.id, {}, data::kInheritedIndex, data::kInheritedTerm));
      }
      for (const data::Share& one : repartition.parents) {
        ends.AddChild({child.id, data::kInheritedIndex}, {one.id, places.at(one.id).sealed_at});
      }
    }
    return Status::Ok();
  };
  const Status walked = log.Walk(&places, [&](const storage::WalRecord& entry, Progress* place) {
    int64_t changed_ms = 0;
    RETURN_IF_ERROR(Judge(entry, goal, place, &changed_ms));
    if (place->arrived) return Status::Ok();
    const bool has_effects = entry.kind == storage::WalKind::kData;
    RETURN_IF_ERROR(ends.Add(entry.partition, entry.index, entry.term,
                             has_effects ? entry.payload : std::string_view()));
    const std::optional<data::SealRecord> seal =
        CommittedLog::FollowSeal(entry, entry.payload, &places);
    return seal.has_value() ? add_children(seal->repartition) : Status::Ok();
  });
  RETURN_IF_ERROR(walked);
  for (const auto& [id, place] : places) parts_.at(id).goes_on = place.arrived;
  for (const auto& [id, end] : ends.Find()) {
    parts_.at(id).end = end;
    parts_.at(id).resolver = std::make_unique<txn::Resolver>(board_.get(), id);
  }
  return Status::Ok();
}

Status RolledForward::Apply(const CommittedLog& log, const Goal& goal) {
  RETURN_IF_ERROR(LookAhead(log, goal));
  Places places = PlacesOf(manifest_);
  const int64_t backup_ms = manifest_.moment_ms;
  RETURN_IF_ERROR(log.Walk(&places, [&](const storage::WalRecord& entry, Progress*) {
    return Take(entry, goal, &places);
  }));
  Status arrived = CheckArrived(log, goal, places);
  if (!arrived.ok() && !goal.positions.empty()) return arrived;
  const bool has_gaps = !arrived.ok();
  int64_t whole_ms = INT64_MAX;  // the last change of the group that may lack most
  for (const auto& [id, place] : places) {
    const bool may_lack = has_gaps ? place.has_gap : !place.arrived && place.repartition == 0;
    if (may_lack) whole_ms = std::min(whole_ms, std::max(backup_ms, parts_.at(id).changed_ms));
  }
  if (!has_gaps && whole_ms != INT64_MAX && goal.positions.empty())
    arrived = CheckChildren(log, goal, whole_ms);
  if (!arrived.ok()) {
    return Status(arrived.code(),
                  arrived.message() + ". It is whole up to " + UtcTime(whole_ms) + " UTC");
  }
  // Their number only tells how far a restore has come.
  const uint64_t keys = manifest_.keys();
  if (manifest_.Shape() != shape_) {
    manifest_.shape = shape_.Encode();
    manifest_.groups.assign(shape_.partitions.size() + 1, {});
    manifest_.groups[0].keys = keys;
  }
  for (size_t i = 0; i < manifest_.groups.size(); ++i) {
    RETURN_IF_ERROR(Write(&parts_.at(IdAt(shape_, i))));
    manifest_.groups[i].applied = places.at(IdAt(shape_, i)).at;
  }
  return CheckReaches(log, goal);
}

// A node writes what all of its partitions do into one log. So that is whole up to a time when any
// of them has done something later, be it to write down the time (Partition::MarkTime). But a voter
// may lag in one group: only some majority has what was acknowledged.
Result<RolledForward::Known> RolledForward::KnownOf(const CommittedLog& log, const Goal& goal,
                                                    uint32_t id) const {
  const Part& part = parts_.at(id);
  if (part.goes_on) return Known{};
  const Result<std::string> record = data::ReadMembership(part.store.get());
  RETURN_IF_ERROR(record.status());
  // Without one, the node has always been alone.
  const Result<raft::Membership> members = raft::DecodeMembership(record.value());
  if (!record.value().empty()) RETURN_IF_ERROR(members.status());
  const int64_t own_ms = std::max(goal.known_ms, part.changed_ms);
  int64_t likely_ms = own_ms;
  std::map<uint64_t, int64_t> ends_ms;
  std::vector<uint64_t> with_gaps;  // nodes that lack a segment since the group's last change
  for (const auto& [whose, revisions] : log.reach()) {
    const auto [node, group] = whose;
    // A learner may have nothing of the group yet.
    if (members.ok() && !raft::IsVoterOf(members.value(), node)) continue;
    const int64_t ahead_ms = (parts_.contains(group) ? parts_.at(group) : part).ahead_ms;
    int64_t& end_ms = ends_ms[node];
    end_ms = std::max(end_ms, HybridLogicalClock::WallMsOf(revisions.last) - ahead_ms);
    likely_ms = std::max(likely_ms, end_ms);
    if (HybridLogicalClock::WallMsOf(revisions.behind_gap) - ahead_ms > own_ms) {
      with_gaps.push_back(node);
    }
  }
  for (const uint64_t node : with_gaps) ends_ms.erase(node);
  if (!members.ok()) return Known{with_gaps.empty() ? likely_ms : own_ms, likely_ms};
  return Known{std::max(own_ms, ReachedInEachMajority(members.value().voters, ends_ms)), likely_ms};
}

Result<std::optional<int64_t>> RolledForward::EndOfMembersLogs(const CommittedLog& log,
                                                               uint32_t id) const {
  const Part& part = parts_.at(id);
  ASSIGN_OR_RETURN(const std::string record, data::ReadMembership(part.store.get()));
  // Without one, the node has always been alone, and all logs are its own.
  if (record.empty()) return std::optional(INT64_MAX);
  ASSIGN_OR_RETURN(const raft::Membership members, raft::DecodeMembership(record));
  std::optional<int64_t> end_ms;
  for (const auto& [whose, revisions] : log.reach()) {
    const auto [node, group] = whose;
    if (!raft::IsVoterOf(members, node) && !std::ranges::contains(members.learners, node)) continue;
    const int64_t ahead_ms = (parts_.contains(group) ? parts_.at(group) : part).ahead_ms;
    end_ms = std::max(end_ms.value_or(0), HybridLogicalClock::WallMsOf(revisions.last) - ahead_ms);
  }
  return end_ms;
}

// With more nodes than copies, the logs that are there show no gap of a group that other nodes
// have.
Status RolledForward::CheckHasAllLogs(const CommittedLog& log, const Goal& goal) const {
  if (log.reach().empty()) return Status::Ok();
  const bool goes_beyond_backup = manifest_.moment_ms > goal.known_ms;
  std::vector<std::string> names;
  for (size_t i = 0; i < manifest_.groups.size(); ++i) {
    ASSIGN_OR_RETURN(const std::optional<int64_t> end_ms, EndOfMembersLogs(log, IdAt(shape_, i)));
    if (end_ms.has_value() && (*end_ms > goal.known_ms || !goes_beyond_backup)) continue;
    names.push_back(i == shape_.partitions.size()
                        ? "the group meta"
                        : fmt::format("partition {}", shape_.partitions[i].number));
  }
  if (names.empty()) return Status::Ok();
  return Status::NotFound(fmt::format(
      "the archive has no log since the backup from the nodes of {}. Add their directories to it, "
      "or restore the backup as it is, without --until",
      fmt::join(names, ", ")));
}

// No later entry of a parent shows that its seal is missing, but those of its children do. They
// have higher ids than all that were sealed before the backup.
Status RolledForward::CheckChildren(const CommittedLog& log, const Goal& goal,
                                    int64_t whole_ms) const {
  const uint32_t last_id = manifest_.ById().rbegin()->first;
  const int64_t ahead_ms = parts_.begin()->second.ahead_ms;
  const int64_t until_ms = goal.until_ms.value_or(INT64_MAX);
  for (const auto& [whose, revisions] : log.reach()) {
    const uint32_t id = whose.second;
    if (id <= last_id || parts_.contains(id)) continue;
    const int64_t first_ms = HybridLogicalClock::WallMsOf(revisions.first) - ahead_ms;
    // An end that comes too late to matter may be missing together with entries that don't.
    const bool lacks_nothing = log.HasChildStartOf(id) || until_ms / 1000 <= whole_ms / 1000;
    if (first_ms > until_ms && lacks_nothing) continue;
    return Status::Corruption(
        fmt::format("the log lacks the split or merge that made group {}", id));
  }
  return Status::Ok();
}

Status RolledForward::CheckReaches(const CommittedLog& log, const Goal& goal) {
  if (!goal.positions.empty()) return Status::Ok();
  int64_t known_ms = INT64_MAX;
  int64_t surely_ms = INT64_MAX;
  for (size_t i = 0; i < manifest_.groups.size(); ++i) {
    const Result<Known> own = KnownOf(log, goal, IdAt(shape_, i));
    RETURN_IF_ERROR(own.status());
    known_ms = std::min(known_ms, own.value().likely_ms);
    surely_ms = std::min(surely_ms, own.value().surely_ms);
  }
  if (known_ms == INT64_MAX) return Status::Ok();
  // Times are told to the second.
  if (goal.until_ms.has_value() && *goal.until_ms / 1000 > surely_ms / 1000) {
    // No refusal: these may be all the logs that there are, and whole.
    doubt_ = "behind " + UtcTime(surely_ms) +
             " UTC the log lacks a file, or is that of a minority, which may have lagged: what "
             "came behind that may be missing";
  }
  if (goal.until_ms.has_value() && *goal.until_ms / 1000 <= known_ms / 1000) return Status::Ok();
  if (log.ends_by_recovery()) {
    return Status::NotFound(
        "the log of this backup's cluster ends at " + UtcTime(known_ms) +
        " UTC, and then a node was recovered. Name a time up to that, or take a "
        "backup from after the recovery");
  }
  if (!goal.until_ms.has_value()) return CheckHasAllLogs(log, goal);
  return Status::NotFound("the log that is there ends at " + UtcTime(known_ms) +
                          " UTC, so what came between that and the time that you want may be "
                          "missing. Find the rest of it, or take what there is by --until latest");
}

Status RolledForward::Take(const storage::WalRecord& entry, const Goal& goal, Places* places) {
  Progress* const place = &places->at(entry.partition);
  Part& part = parts_.at(entry.partition);
  if (part.store == nullptr) return Status::Ok();  // it has ended
  std::optional<data::SealRecord> seal;
  int64_t changed_ms = 0;
  RETURN_IF_ERROR(Judge(entry, goal, place, &changed_ms));
  place->arrived |= entry.index > part.end;
  if (place->arrived) return Status::Ok();
  if (entry.kind == storage::WalKind::kData) {
    part.changed_ms = changed_ms;
    manifest_.moment_ms = std::max(manifest_.moment_ms, changed_ms);
    const Result<txn::Resolver::Verdict> verdict =
        part.resolver->Judge(entry.index, entry.term, entry.payload);
    RETURN_IF_ERROR(verdict.status());
    const size_t bytes =
        verdict.value().is_aborted ? verdict.value().final_bytes : entry.payload.size();
    if (bytes > 0) {
      part.pending.payloads.push_back(
          std::make_shared<const std::string>(entry.payload.substr(0, bytes)));
      part.pending.positions.push_back({entry.index, entry.term});
      part.pending.bytes += bytes;
      seal = CommittedLog::FollowSeal(entry, entry.payload.substr(0, bytes), places);
    }
  } else if (entry.kind == storage::WalKind::kConfiguration) {
    part.pending.membership = std::make_shared<const std::string>(entry.payload);
  }
  part.pending.applied_index = entry.index;
  part.pending.applied_term = entry.term;
  if (seal.has_value()) return Inherit(*seal);
  return part.pending.bytes < kJobBytes ? Status::Ok() : Write(&part);
}

Status RolledForward::Inherit(const data::SealRecord& seal) {
  const data::Repartition& repartition = seal.repartition;
  std::vector<storage::Store*> parents;
  for (const data::Share& one : repartition.parents) {
    RETURN_IF_ERROR(Write(&parts_.at(one.id)));
    parents.push_back(parts_.at(one.id).store.get());
  }
  for (const data::Share& child : repartition.children) {
    RETURN_IF_ERROR(OpenStore(child.id));
    Part& part = parts_.at(child.id);
    RETURN_IF_ERROR(
        data::InheritStore(seal, parents, child, part.store.get(), [] { return true; }));
    part.changed_ms = parts_.at(repartition.parents[0].id).changed_ms;
    shape_.next_id = std::max(shape_.next_id, child.id + 1);
  }
  for (const data::Share& one : repartition.parents) {
    parts_.at(one.id).store.reset();
    RETURN_IF_ERROR(factory_->Destroy(directory_ + "/" + std::to_string(one.id)));
  }
  ++shape_.version;
  shape_.changes.push_back({repartition});
  shape_.Finish(repartition.id());
  shape_.Close(repartition.id());
  return Status::Ok();
}

Status RolledForward::Write(Part* part) {
  data::PersistJob job = std::exchange(part->pending, {});
  if (job.applied_index == 0) return Status::Ok();
  job.piece_bytes = data::kPieceBytes;
  return data::PersistEntries(part->store.get(), job, /*sync=*/false, nullptr);
}

// What restoring has to know of the stores.
Status RolledForward::Finish() {
  std::map<uint32_t, storage::Store*> stores;
  std::set<data::TxnId> committed;
  for (const auto& [id, part] : parts_) {
    if (part.store == nullptr) continue;
    stores[id] = part.store.get();
    Result<data::StoredTxns> txns = data::ReadTxns(part.store.get());
    RETURN_IF_ERROR(txns.status());
    committed.merge(txns.value().committed);
  }
  for (const auto& [id, store] : stores) RETURN_IF_ERROR(data::ResolveIntents(store, committed));
  for (size_t i = 0; i < manifest_.groups.size(); ++i) {
    const Result<data::DatabaseMap> databases = data::ReadDatabases(stores.at(IdAt(shape_, i)));
    RETURN_IF_ERROR(databases.status());
    const Result<uint64_t> revision = data::ReadRevision(stores.at(IdAt(shape_, i)));
    RETURN_IF_ERROR(revision.status());
    manifest_.groups[i].databases = databases.value();
    manifest_.groups[i].revision = revision.value();
  }
  return Status::Ok();
}

Status RolledForward::ForEachBlock(uint32_t group, Visit visit) const {
  // The reader holds a store that it shares; this one outlives it.
  const std::shared_ptr<storage::Store> store(parts_.at(IdAt(shape_, group)).store.get(),
                                              [](storage::Store*) {});
  const Result<std::unique_ptr<data::SnapshotReader>> reader =
      data::SnapshotReader::Open(store, data::kPieceBytes);
  RETURN_IF_ERROR(reader.status());
  while (true) {
    std::string records;
    const Result<bool> more = reader.value()->Next(kRolledBlockBytes, &records);
    RETURN_IF_ERROR(more.status());
    if (!more.value()) return Status::Ok();
    RETURN_IF_ERROR(visit(records));
  }
}

Status CheckArrived(const CommittedLog& log, const Goal& goal, const Places& places) {
  const auto lacks = [&log](const std::string& what) {
    return Status::Corruption("the log lacks " + what +
                              (log.damage().empty() ? "" : ": " + log.damage()));
  };
  for (const auto& [id, place] : places) {
    const auto wanted = goal.positions.find(id);
    const bool is_there = wanted != goal.positions.end()
                              ? place.at.index >= wanted->second.applied.index
                          : goal.positions.empty() ? place.arrived || !place.has_gap
                                                   : false;
    if (is_there || place.repartition != 0) continue;
    return lacks(fmt::format("what group {} did behind entry {}", id, place.at.index));
  }
  for (const auto& [id, group] : goal.positions) {
    if (!places.contains(id))
      return lacks(fmt::format("the split or merge that made group {}", id));
  }
  return Status::Ok();
}

Places PlacesOf(const backup::Manifest& manifest) {
  Places places;
  for (const auto& [id, group] : manifest.ById()) places[id].at = group.applied;
  return places;
}

}  // namespace holdfast::offline
