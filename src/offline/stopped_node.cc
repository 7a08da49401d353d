#include "offline/stopped_node.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/hash.h"
#include "base/hlc.h"
#include "data/effect.h"
#include "data/store/persist.h"
#include "replica/replay.h"
#include "storage/fs/overlay_file_system.h"
#include "storage/store/store_switch.h"

namespace holdfast::offline {
namespace {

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

Result<StoppedNode> StoppedNode::Open(storage::FileSystem* fs, const std::string& directory,
                                      bool scrubs) {
  RETURN_IF_ERROR(CheckIsDataDirectory(fs, directory));
  Result<storage::DataDirectory> opened = storage::OpenDataDirectory(fs, directory, 0);
  RETURN_IF_ERROR(opened.status());
  if (scrubs && opened.value().identity().cluster_id != 0)
    RETURN_IF_ERROR(MarkDamaged(fs, opened.value()));
  const Result<engine::StoredShape> shape =
      engine::RecoverShape(fs, opened.value(), opened.value().identity().partitions);
  RETURN_IF_ERROR(shape.status());
  StoppedNode node(fs, std::move(opened).value(), shape.value().effective);
  node.factory_ = storage::NewLevelStoreFactory(fs, storage::LevelStoreOptions());
  Result<engine::StoredGroups> stored = engine::OpenStoredGroups(
      fs, node.directory_, node.map_,
      [&node](const engine::SlotMap::Row&) { return node.factory_.get(); });
  RETURN_IF_ERROR(stored.status());
  node.stored_ = std::move(stored).value();
  return node;
}

Status StoppedNode::AddCommitStatuses(engine::CommitStatuses* statuses) const {
  // The directory's own shape is written only when its groups change, and commit statuses may come
  // later.
  const size_t meta = map_.PositionOf(map_.meta().id);
  const Result<std::string> record = stored_.LastRecord(meta, engine::kShapeKey);
  RETURN_IF_ERROR(record.status());
  const Result<engine::Shape> latest = engine::Shape::Decode(record.value(), shape_.founded);
  RETURN_IF_ERROR(latest.status());
  for (const engine::Shape* const one : {&shape(), &latest.value()}) {
    for (const auto& change : one->changes) {
      RETURN_IF_ERROR(engine::AddCommitStatuses(change, statuses));
    }
  }
  return Status::Ok();
}

Copy StoppedNode::CopyOf(const engine::SlotMap::Row& row) {
  const size_t position = map_.PositionOf(row.id);
  return {.share = {row.id, row.number, row.slots.first, row.slots.last},
          .store = stored_.stores[position].get(),
          .log = &stored_.groups[position]};
}

Result<storage::Store*> StoppedNode::ReplaceStore(uint32_t id) {
  std::unique_ptr<storage::Store>& place = map_.Find(id) != nullptr
                                               ? stored_.stores[map_.PositionOf(id)]
                                               : stored_.stores.emplace_back();
  place = nullptr;
  const std::string path = engine::StorePath(directory_, map_, id);
  RETURN_IF_ERROR(factory_->Destroy(path));
  auto store = engine::OpenStore(factory_.get(), path, directory_.identity().node_id, id);
  RETURN_IF_ERROR(store.status());
  place = std::move(store).value();
  return place.get();
}

Result<std::string> StoppedNode::SetAside(uint32_t id) {
  stored_.stores[map_.PositionOf(id)] = nullptr;
  std::string path = directory_.path() + "/set-aside";
  RETURN_IF_ERROR(fs_->CreateDirectory(path));
  path += '/' + std::to_string(directory_.identity().boot) + '-' + std::to_string(id);
  RETURN_IF_ERROR(fs_->Rename(engine::StorePath(directory_, map_, id), path));
  return path;
}

Result<uint64_t> StoppedNode::StoreBytes(uint32_t id) const {
  return FileBytes(fs_, engine::StorePath(directory_, map_, id));
}

Result<NodeSummary> StoppedNode::Summarize() {
  NodeSummary summary;
  summary.directory = directory_.path();
  summary.identity = directory_.identity();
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
    group.is_orphan =
        restored.damage == raft::Damage::kState &&
        !engine::StoreDamage::IsMarked(engine::StorePath(directory_, map_, group.id), fs_);
    group.hard_state = restored.hard_state;
    if (!group.has_left) group.applied = restored.applied;
    group.last = CopyOf(map_.groups()[p]).last();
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
    const Result<uint64_t> bytes = StoreBytes(group.id);
    RETURN_IF_ERROR(bytes.status());
    group.store_bytes = bytes.value();
    summary.groups.push_back(std::move(group));
  }
  return summary;
}

Result<NodeSummary> Inspect(const std::string& directory) {
  storage::OverlayFileSystem fs(storage::PosixFileSystem());
  Result<StoppedNode> node = StoppedNode::Open(&fs, directory, /*scrubs=*/true);
  RETURN_IF_ERROR(node.status());
  return node.value().Summarize();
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
