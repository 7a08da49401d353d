#include "offline/stopped_node.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/check.h"
#include "base/hash.h"
#include "base/hlc.h"
#include "data/effect.h"
#include "data/receipt_blocks.h"
#include "data/split/inheritance.h"
#include "data/store/persist.h"
#include "raft/membership.h"
#include "replica/replay.h"
#include "snapshot/snapshot.h"
#include "storage/fs/overlay_file_system.h"
#include "storage/store/store_switch.h"

namespace holdfast::offline {
namespace {

Status CheckIsDataDirectory(storage::FileSystem* fs, const std::string& directory) {
  const Result<std::vector<std::string>> names = fs->List(directory);
  if (names.status().code() == Code::kNotFound) {
    return Status::NotFound("there is no directory " + directory);
  }
  RETURN_IF_ERROR(names.status());
  const Result<bool> identity = fs->Exists(directory + "/identity");
  RETURN_IF_ERROR(identity.status());
  if (identity.value()) return Status::Ok();
  return Status::InvalidArgument(directory +
                                 " is not a data directory of Holdfast: it has no file 'identity'. "
                                 "Name the one that the option dir names");
}

// The same for entries.
Result<uint64_t> RevisionOfAll(const std::vector<raft::Entry>& entries) {
  uint64_t largest = 0;
  for (const raft::Entry& entry : entries) {
    if (entry.kind != raft::EntryKind::kData) continue;
    const Result<uint64_t> revision = data::RevisionOf(*entry.payload);
    RETURN_IF_ERROR(revision.status());
    largest = std::max(largest, revision.value());
  }
  return largest;
}

// As of the end of the meta group's log; empty without one.
Result<std::string> LastShapeRecord(storage::Store* store,
                                    const std::vector<raft::Entry>& entries) {
  std::string key;
  data::AppendMetaKey(&key, KeySlot(engine::kShapeKey), 0, engine::kShapeKey);
  std::vector<data::StoredRecord> records;
  RETURN_IF_ERROR(data::ReadRecords(store, {key}, {}, &records));
  data::Meta meta;
  std::string_view stored;
  if (records[0].value.has_value())
    RETURN_IF_ERROR(data::ParseMeta(*records[0].value, &meta, &stored));
  std::string shape(stored);
  const auto take = [&shape](const data::Effect& effect) {
    if (effect.kind == data::EffectKind::kPut && effect.key == engine::kShapeKey)
      shape = effect.value;
    return Status::Ok();
  };
  for (const raft::Entry& entry : entries) {
    if (entry.kind != raft::EntryKind::kData) continue;
    RETURN_IF_ERROR(data::ForEachEffect(*entry.payload, take));
  }
  return shape;
}

Result<uint64_t> FileBytes(storage::FileSystem* fs, const std::string& directory) {
  const Result<std::vector<std::string>> names = fs->List(directory);
  RETURN_IF_ERROR(names.status());
  uint64_t bytes = 0;
  for (const std::string& name : names.value()) {
    const Result<uint64_t> size = fs->FileSize(directory + "/" + name);
    // The store may be removing files that it has merged.
    if (size.status().code() == Code::kNotFound) continue;
    RETURN_IF_ERROR(size.status());
    bytes += size.value();
  }
  return bytes;
}

Status ScrubStore(storage::FileSystem* fs, const std::string& path) {
  const auto factory = storage::NewLevelStoreFactory(fs, {});
  RETURN_IF_ERROR(storage::SettleSwitch(factory.get(), path));
  const auto store = factory->Open(path);
  RETURN_IF_ERROR(store.status());
  for (const std::string& file : store.value()->Files())
    RETURN_IF_ERROR(store.value()->Scrub(file).status);
  return Status::Ok();
}

Status MarkDamaged(storage::FileSystem* fs, const storage::DataDirectory& directory) {
  const auto shape =
      engine::Shape::Decode(directory.identity().shape, directory.identity().partitions);
  RETURN_IF_ERROR(shape.status());
  const engine::SlotMap map = engine::SlotMap::Of(shape.value());
  for (const engine::SlotMap::Row& row : map.all()) {
    const std::string path = engine::StorePath(directory, map, row.id);
    if (engine::StoreDamage::IsMarked(path, fs)) continue;
    const Status status = ScrubStore(fs, path);
    RETURN_IF_ERROR(status.code() != Code::kCorruption
                        ? status
                        : engine::StoreDamage::Mark(path, status.message() + '\n', fs));
  }
  return Status::Ok();
}

}  // namespace

Result<StoppedNode> StoppedNode::Open(storage::FileSystem* fs, const std::string& directory,
                                      const Holdings* held, bool gives, bool scrubs) {
  RETURN_IF_ERROR(CheckIsDataDirectory(fs, directory));
  Result<storage::DataDirectory> opened = storage::OpenDataDirectory(fs, directory, 0);
  RETURN_IF_ERROR(opened.status());
  if (scrubs && opened.value().identity().cluster_id != 0)
    RETURN_IF_ERROR(MarkDamaged(fs, opened.value()));
  const Result<engine::StoredShape> shape =
      engine::RecoverShape(fs, opened.value(), opened.value().identity().partitions);
  RETURN_IF_ERROR(shape.status());
  engine::Shape effective = shape.value().effective;
  const auto is_held = [held](const data::Share& child) {
    return held == nullptr || held->groups.contains(child.id);
  };
  for (size_t i = effective.changes.size(); i-- > 0;) {
    const data::Repartition& repartition = effective.changes[i].repartition;
    // A sealed store is no partition again, also if its children were given away.
    if (!gives && shape.value().handed_off.contains(repartition.parents.front().id)) continue;
    if (std::ranges::none_of(repartition.children, is_held)) effective.Unfinish(repartition.id());
  }
  StoppedNode node(fs, std::move(opened).value(), std::move(effective));
  node.factory_ = storage::NewLevelStoreFactory(fs, storage::LevelStoreOptions());
  Result<engine::StoredGroups> stored = engine::OpenStoredGroups(
      fs, node.directory_, node.map_,
      [&node](const engine::SlotMap::Row&) { return node.factory_.get(); });
  RETURN_IF_ERROR(stored.status());
  node.stored_ = std::move(stored).value();
  if (held != nullptr) node.commit_statuses_ = held->commit_statuses;
  RETURN_IF_ERROR(node.ReadCommitStatuses());
  return node;
}

Status StoppedNode::ReadCommitStatuses() {
  // The directory's own shape is written only when its groups change, and commit statuses may come
  // later.
  const size_t meta = map_.PositionOf(map_.meta().id);
  const Result<std::string> record =
      LastShapeRecord(stored_.stores[meta].get(), stored_.groups[meta].entries);
  RETURN_IF_ERROR(record.status());
  const Result<engine::Shape> latest = engine::Shape::Decode(record.value(), shape_.founded);
  RETURN_IF_ERROR(latest.status());
  for (const engine::Shape* const one : {&shape(), &latest.value()}) {
    for (const auto& change : one->changes) {
      RETURN_IF_ERROR(engine::AddCommitStatuses(change, &commit_statuses_));
    }
  }
  for (const engine::SlotMap::Row& row : map_.all()) {
    if (!commit_statuses_.contains(row.id)) continue;
    const txn::CommitBoard::Told& told = commit_statuses_.at(row.id);
    const auto is_lost_part = [&told](const raft::Entry& entry) {
      return entry.kind == raft::EntryKind::kData && data::HasParts(*entry.payload) &&
             told.terms.StatusOf(entry.term, entry.index, told.committed) ==
                 txn::CommitStatus::kLost;
    };
    std::vector<raft::Entry>& entries = stored_.groups[map_.PositionOf(row.id)].entries;
    entries.erase(std::ranges::find_if(entries, is_lost_part), entries.end());
  }
  return Status::Ok();
}

void StoppedNode::AddHoldings(Holdings* held) const {
  held->commit_statuses.insert(commit_statuses_.begin(), commit_statuses_.end());
  for (const engine::SlotMap::Row& row : map_.all()) {
    if (LastOf(row.id).index > 0) held->groups.insert(row.id);
  }
}

raft::LogPosition StoppedNode::LastOf(uint32_t id) const {
  const raft::Restored& group = stored_.groups[map_.PositionOf(id)];
  if (!group.entries.empty()) return {group.entries.back().index, group.entries.back().term};
  return group.left_at == 0 ? group.applied : raft::LogPosition{};
}

bool StoppedNode::MayBeOverruled(uint32_t id) const {
  return stored_.groups[map_.PositionOf(id)].hard_state.term > LastOf(id).term &&
         !commit_statuses_.contains(id) && !complete_.contains(id);
}

Status StoppedNode::InheritGroup(uint32_t id, const Parents& parents) {
  const auto share_of = [](const engine::SlotMap::Row& row) {
    return data::Share{row.id, row.number, row.slots.first, row.slots.last};
  };
  const size_t here = map_.PositionOf(id);
  data::SealRecord seal;
  seal.repartition.children.push_back(share_of(map_.Get(id)));
  std::vector<storage::Store*> from;
  std::vector<data::DatabaseMap> maps;
  for (const auto& [owner, parent] : parents) {
    from.push_back(owner->stored_.stores[owner->map_.PositionOf(parent)].get());
    const Result<data::DatabaseMap> databases = data::ReadDatabases(from.back());
    RETURN_IF_ERROR(databases.status());
    maps.push_back(databases.value());
    if (!data::Inheritance::MayMerge(maps.front(), maps.back())) {
      return Status::InvalidArgument(
          "partition " + std::to_string(map_.Get(id).number) +
          " can't be made of earlier ones, which differ in histories or databases in memory: name "
          "a node that has it by --with, or restore a backup");
    }
    const Result<uint64_t> revision = data::ReadRevision(from.back());
    RETURN_IF_ERROR(revision.status());
    seal.repartition.parents.push_back(share_of(owner->map_.Get(parent)));
    seal.revision = std::max(seal.revision, revision.value());
    const Result<int64_t> receipts_ms = data::ReadReceiptsMs(from.back());
    RETURN_IF_ERROR(receipts_ms.status());
    seal.receipts_ms.push_back(receipts_ms.value());
  }
  // One whose time isn't known may have receipts nevertheless, which keep their ends.
  const int64_t latest_ms = std::max<int64_t>(1, std::ranges::max(seal.receipts_ms));
  std::ranges::replace(seal.receipts_ms, 0, latest_ms);
  const auto& [holder, first] = parents.front();
  const Result<raft::Membership> members =
      replica::LastMembership(holder->stored_.groups[holder->map_.PositionOf(first)]);
  RETURN_IF_ERROR(members.status());
  seal.membership = raft::EncodeMembership(members.value());
  // Whatever an earlier run had copied goes.
  const std::string path = engine::StorePath(directory_, map_, id);
  stored_.stores[here] = nullptr;
  RETURN_IF_ERROR(factory_->Destroy(path));
  auto store = engine::OpenStore(factory_.get(), path, directory_.identity().node_id, id);
  RETURN_IF_ERROR(store.status());
  stored_.stores[here] = std::move(store).value();
  raft::Restored& group = stored_.groups[here];
  group.applied = {data::kInheritedIndex, data::kInheritedTerm};
  group.membership = members.value();
  group.installed = true;
  return data::InheritStore(seal, from, seal.repartition.children[0], stored_.stores[here].get(),
                            [] { return true; });
}

Status StoppedNode::TakeGroup(uint32_t id, StoppedNode* other) {
  const size_t here = map_.PositionOf(id);
  const size_t there = other->map_.PositionOf(id);
  raft::Restored group = std::move(other->stored_.groups[there]);
  const std::string path = engine::StorePath(directory_, map_, id);
  data::SnapshotWriter writer(factory_.get(), storage::IncomingPath(path),
                              directory_.identity().node_id, id);
  RETURN_IF_ERROR(writer.Open());
  if (group.applied.index > 0) {
    const auto reader = data::SnapshotReader::Open(std::move(other->stored_.stores[there]), 0);
    RETURN_IF_ERROR(reader.status());
    for (bool has_more = true; has_more;) {
      std::string chunk;
      const Result<bool> read = reader.value()->Next(size_t{1} << 20, &chunk);
      RETURN_IF_ERROR(read.status());
      RETURN_IF_ERROR(writer.Add(chunk));
      has_more = read.value();
    }
  }
  RETURN_IF_ERROR(data::WriteLeft(writer.store(), {group.applied.index, group.applied.term},
                                  raft::EncodeMembership(group.membership), UINT64_MAX));
  RETURN_IF_ERROR(writer.store()->Sync());
  writer.Close();
  RETURN_IF_ERROR(storage::ForgetNotedApplied(fs_, directory_.wal_path()));
  stored_.stores[here] = nullptr;
  RETURN_IF_ERROR(storage::SwitchStores(factory_.get(), path));
  Result<std::unique_ptr<storage::Store>> store = factory_->Open(path);
  RETURN_IF_ERROR(store.status());
  stored_.stores[here] = std::move(store).value();
  group.installed = true;
  group.hard_state.term = std::max(group.hard_state.term, stored_.groups[here].hard_state.term);
  stored_.groups[here] = std::move(group);
  return Status::Ok();
}

Result<NodeSummary> StoppedNode::Summarize() const {
  NodeSummary summary;
  summary.directory = directory_.path();
  summary.identity = directory_.identity();
  const Result<bool> recovering = directory_.IsRecovering();
  RETURN_IF_ERROR(recovering.status());
  summary.recovering = recovering.value();
  summary.awaits_founders = directory_.founders() != 0;
  for (uint32_t p = 0; p < map_.groups().size(); ++p) {
    const raft::Restored& restored = stored_.groups[p];
    GroupState group;
    group.id = map_.groups()[p].id;
    group.partition = map_.groups()[p].number;
    group.slots = map_.groups()[p].slots;
    group.is_meta = group.id == map_.meta().id;
    group.has_left = restored.left_at != 0;
    group.is_damaged = restored.damage != raft::Damage::kNone;
    if (group.is_damaged) group.damaged_last = restored.applied;
    group.hard_state = restored.hard_state;
    if (!group.has_left) group.applied = restored.applied;
    group.last = LastOf(group.id);
    Result<raft::Membership> members = replica::LastMembership(restored);
    RETURN_IF_ERROR(members.status());
    group.members = std::move(members).value();
    const Result<uint64_t> stored = data::ReadRevision(stored_.stores[p].get());
    RETURN_IF_ERROR(stored.status());
    const Result<uint64_t> logged = RevisionOfAll(restored.entries);
    RETURN_IF_ERROR(logged.status());
    group.revision = std::max(stored.value(), logged.value());
    const Result<int64_t> ahead_ms = data::ReadAhead(stored_.stores[p].get());
    RETURN_IF_ERROR(ahead_ms.status());
    group.ahead_ms = ahead_ms.value();
    if (group.revision != 0) {
      group.changed_ms = HybridLogicalClock::WallMsOf(group.revision) - group.ahead_ms;
    }
    const Result<uint64_t> bytes = FileBytes(fs_, engine::StorePath(directory_, map_, group.id));
    RETURN_IF_ERROR(bytes.status());
    group.store_bytes = bytes.value();
    summary.groups.push_back(std::move(group));
  }
  return summary;
}

Result<NodeSummary> Inspect(const std::string& directory) {
  storage::OverlayFileSystem fs(storage::PosixFileSystem());
  Result<StoppedNode> node =
      StoppedNode::Open(&fs, directory, nullptr, /*gives=*/false, /*scrubs=*/true);
  RETURN_IF_ERROR(node.status());
  return node.value().Summarize();
}

bool IsFurther(const raft::LogPosition& a, const raft::LogPosition& b) {
  return std::tie(a.term, a.index) > std::tie(b.term, b.index);
}

std::vector<std::vector<size_t>> NewestByGroup(const std::vector<NodeSummary>& nodes) {
  CHECK(!nodes.empty());
  std::vector<std::vector<size_t>> newest(nodes.front().groups.size());
  for (size_t group = 0; group < newest.size(); ++group) {
    for (size_t i = 0; i < nodes.size(); ++i) {
      CHECK(nodes[i].groups.size() == newest.size());
      const raft::LogPosition& last = nodes[i].groups[group].last;
      std::vector<size_t>& best = newest[group];
      if (!best.empty() && IsFurther(nodes[best.front()].groups[group].last, last)) continue;
      if (!best.empty() && IsFurther(last, nodes[best.front()].groups[group].last)) best.clear();
      best.push_back(i);
    }
  }
  return newest;
}

}  // namespace holdfast::offline
