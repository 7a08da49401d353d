#include "backup/roll_forward.h"

#include <algorithm>
#include <utility>

#include "base/clock.h"
#include "base/hlc.h"
#include "cluster/stopped_node.h"
#include "data/far_records.h"
#include "data/value_pieces.h"
#include "request/slot_map.h"
#include "snapshot/snapshot.h"
#include "txn/log_ends.h"

namespace holdfast::backup {
namespace {

using Progress = CommittedLog::Progress;

// Entries are written to the stores in jobs of this size.
constexpr size_t kJobBytes = size_t{8} << 20;
constexpr size_t kRolledBlockBytes = size_t{1} << 20;

}  // namespace

Result<std::unique_ptr<RolledForward>> RolledForward::Make(storage::FileSystem* fs,
                                                           const Contents& backup,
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

// The stores as they were: records go in as they came out.
Status RolledForward::Fill(const Contents& backup) {
  manifest_ = backup.manifest();
  storage::LevelStoreOptions options;
  options.write_buffer_bytes = size_t{64} << 20;
  factory_ = storage::NewLevelStoreFactory(fs_, options);
  for (uint32_t i = 0; i < manifest_.groups.size(); ++i) {
    Part& part = parts_.emplace_back();
    const std::string path = directory_ + "/" + FileOf(i, manifest_.partitions());
    RETURN_IF_ERROR(factory_->Destroy(path));  // of one that was interrupted
    Result<std::unique_ptr<storage::Store>> store = factory_->Open(path);
    RETURN_IF_ERROR(store.status());
    part.store = std::move(store).value();
    const Status filled = backup.ForEachBlock(i, [&part](std::string_view records) {
      storage::StoreBatch batch;
      const Status read =
          ForEachRecord(records, [&batch](std::string_view key, std::string_view value) {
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

namespace {

std::vector<Progress> Begin(const Manifest& manifest, const Goal& goal) {
  std::vector<Progress> places;
  for (uint32_t i = 0; i < manifest.groups.size(); ++i) {
    const data::AppliedState& at = manifest.groups[i].applied;
    places.push_back({at, !goal.positions.empty() && at.index >= goal.positions[i].index, false});
  }
  return places;
}

}  // namespace

Status RolledForward::Judge(const storage::WalRecord& entry, const Goal& goal, Progress* place,
                            int64_t* changed_ms) const {
  if (!goal.positions.empty() && place->at.index == goal.positions[entry.partition].index) {
    place->arrived = true;
    return Status::Ok();
  }
  if (entry.kind != storage::WalKind::kData) return Status::Ok();
  const Result<uint64_t> revision = cluster::RevisionOf(entry.payload);
  RETURN_IF_ERROR(revision.status());
  *changed_ms = parts_[entry.partition].changed_ms;
  if (revision.value() == 0) return Status::Ok();  // it was only read
  *changed_ms = HybridLogicalClock::WallMsOf(revision.value()) - parts_[entry.partition].ahead_ms;
  place->arrived = goal.until_ms.has_value() && *changed_ms > *goal.until_ms;
  return Status::Ok();
}

// A transaction is taken as a whole or not at all.
Status RolledForward::LookAhead(const CommittedLog& log, const Goal& goal) {
  board_ = std::make_unique<txn::CommitBoard>(
      engine::SlotMap::Founded(manifest_.partitions()).group_ids());
  std::vector<Progress> places = Begin(manifest_, goal);
  std::vector<uint64_t> applied;
  for (uint32_t i = 0; i < parts_.size(); ++i) {
    const Result<std::string> record = data::ReadTerms(parts_[i].store.get());
    RETURN_IF_ERROR(record.status());
    RETURN_IF_ERROR(board_->Restore(i, record.value(), places[i].at.index, places[i].at.term));
    applied.push_back(places[i].at.index);
  }
  txn::LogEnds ends(board_.get(), std::move(applied));
  const Status walked = log.Walk(&places, [&](const storage::WalRecord& entry, Progress* place) {
    int64_t changed_ms = 0;
    RETURN_IF_ERROR(Judge(entry, goal, place, &changed_ms));
    if (place->arrived) return Status::Ok();
    const bool has_effects = entry.kind == storage::WalKind::kData;
    return ends.Add(entry.partition, entry.index, entry.term,
                    has_effects ? entry.payload : std::string_view());
  });
  RETURN_IF_ERROR(walked);
  goes_on_ = std::ranges::any_of(places, &Progress::arrived);
  for (uint32_t i = 0; i < parts_.size(); ++i) {
    parts_[i].end = ends.Find()[i];
    parts_[i].settling = std::make_unique<txn::Settling>(board_.get(), i);
  }
  return Status::Ok();
}

Status RolledForward::Apply(const CommittedLog& log, const Goal& goal) {
  RETURN_IF_ERROR(LookAhead(log, goal));
  std::vector<Progress> places = Begin(manifest_, goal);
  const int64_t backup_ms = manifest_.moment_ms;
  RETURN_IF_ERROR(log.Walk(&places, [&](const storage::WalRecord& entry, Progress* place) {
    return Take(entry, goal, place);
  }));
  Status arrived = CheckArrived(manifest_, log, goal, places);
  if (!arrived.ok() && !goal.positions.empty()) return arrived;
  if (!arrived.ok()) {
    int64_t whole_ms = INT64_MAX;
    for (uint32_t i = 0; i < parts_.size(); ++i) {
      if (!places[i].has_gap) continue;
      whole_ms = std::min(whole_ms, std::max(backup_ms, parts_[i].changed_ms));
    }
    return Status(arrived.code(),
                  arrived.message() + ". It is whole up to " + UtcTime(whole_ms) + " UTC");
  }
  RETURN_IF_ERROR(CheckReaches(log, goal));
  for (uint32_t i = 0; i < parts_.size(); ++i) {
    RETURN_IF_ERROR(Write(&parts_[i]));
    manifest_.groups[i].applied = places[i].at;
  }
  return Status::Ok();
}

// A node writes what all partitions do into one log. So it is whole up to a time when any of them
// has done something later, be it to write down the time (Partition::MarkTime).
Status RolledForward::CheckReaches(const CommittedLog& log, const Goal& goal) const {
  if (goes_on_ || !goal.positions.empty()) return Status::Ok();
  const int64_t known_ms = std::max(goal.known_ms, manifest_.moment_ms);
  // Times are told to the second.
  if (goal.until_ms.has_value() && *goal.until_ms / 1000 <= known_ms / 1000) return Status::Ok();
  if (log.ends_by_recovery()) {
    return Status::NotFound(
        "the log of this backup's cluster ends at " + UtcTime(known_ms) +
        " UTC, and then a node was recovered. Name a time up to that, or take a "
        "backup from after the recovery");
  }
  if (!goal.until_ms.has_value()) return Status::Ok();
  return Status::NotFound("the log that is there ends at " + UtcTime(known_ms) +
                          " UTC, so what came between that and the time that you want may be "
                          "missing. Find the rest of it, or take what there is by --until latest");
}

Status RolledForward::Take(const storage::WalRecord& entry, const Goal& goal, Progress* place) {
  Part& part = parts_[entry.partition];
  int64_t changed_ms = 0;
  RETURN_IF_ERROR(Judge(entry, goal, place, &changed_ms));
  place->arrived |= entry.index > part.end;
  if (place->arrived) return Status::Ok();
  if (entry.kind == storage::WalKind::kData) {
    part.changed_ms = changed_ms;
    manifest_.moment_ms = std::max(manifest_.moment_ms, changed_ms);
    const Result<txn::Settling::Verdict> verdict =
        part.settling->Judge(entry.index, entry.term, entry.payload);
    RETURN_IF_ERROR(verdict.status());
    const size_t bytes = verdict.value().is_void ? verdict.value().in_force : entry.payload.size();
    if (bytes > 0) {
      part.pending.payloads.push_back(
          std::make_shared<const std::string>(entry.payload.substr(0, bytes)));
      part.pending.positions.push_back({entry.index, entry.term});
      part.pending.bytes += bytes;
    }
  } else if (entry.kind == storage::WalKind::kConfiguration) {
    part.pending.membership = std::make_shared<const std::string>(entry.payload);
  }
  part.pending.applied_index = entry.index;
  part.pending.applied_term = entry.term;
  return part.pending.bytes < kJobBytes ? Status::Ok() : Write(&part);
}

Status RolledForward::Write(Part* part) {
  data::PersistJob job = std::exchange(part->pending, {});
  if (job.applied_index == 0) return Status::Ok();
  job.piece_bytes = data::kPieceBytes;
  return data::PersistEntries(part->store.get(), job, /*sync=*/false, nullptr);
}

// What restoring has to know of the stores.
Status RolledForward::Finish() {
  std::vector<storage::Store*> stores;
  for (const Part& part : parts_) stores.push_back(part.store.get());
  RETURN_IF_ERROR(data::EndFarTransactions(stores));
  for (uint32_t i = 0; i < parts_.size(); ++i) {
    const Result<data::DatabaseMap> databases = data::ReadDatabases(parts_[i].store.get());
    RETURN_IF_ERROR(databases.status());
    const Result<uint64_t> revision = data::ReadRevision(parts_[i].store.get());
    RETURN_IF_ERROR(revision.status());
    manifest_.groups[i].databases = databases.value();
    manifest_.groups[i].revision = revision.value();
  }
  return Status::Ok();
}

Status RolledForward::ForEachBlock(uint32_t group, Visit visit) const {
  // The reader holds a store that it shares; this one outlives it.
  const std::shared_ptr<storage::Store> store(parts_[group].store.get(), [](storage::Store*) {});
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

Status CheckArrived(const Manifest& manifest, const CommittedLog& log, const Goal& goal,
                    const std::vector<Progress>& places) {
  for (uint32_t i = 0; i < places.size(); ++i) {
    const Progress& place = places[i];
    const bool is_there = goal.positions.empty() ? place.arrived || !place.has_gap
                                                 : place.at.index >= goal.positions[i].index;
    if (is_there) continue;
    return Status::Corruption("the log lacks what " + FileOf(i, manifest.partitions()) +
                              " did behind entry " + std::to_string(place.at.index) +
                              (log.damage().empty() ? "" : ": " + log.damage()));
  }
  return Status::Ok();
}

}  // namespace holdfast::backup
