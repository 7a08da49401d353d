#include "offline/draft.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "base/fields.h"
#include "offline/stopped_node.h"
#include "storage/fs/overlay_file_system.h"
#include "storage/identity.h"

namespace holdfast::offline {
namespace {

using FileChange = storage::OverlayFileSystem::Change;

// Paths count from the data directory, which may be named differently after a crash.
struct StagedList {
  uint8_t format = 1;
  uint64_t cluster_id = 0;
  std::vector<FileChange> changes;
  static auto Fields(auto& self) { return std::tie(self.format, self.cluster_id, self.changes); }
};

// For a step that may have been taken before a crash.
Status OkIfGone(const Status& status) {
  return status.code() == Code::kNotFound ? Status::Ok() : status;
}

class LocalDraft final : public Draft {
 public:
  LocalDraft(storage::FileSystem* fs, const std::string& directory, bool may_write)
      : fs_(fs),
        overlay_(fs),
        root_(directory),
        staging_(directory + storage::kStagingDirectory),
        may_write_(may_write) {}

  Status Open(const DraftOptions& options) {
    facts.path = root_;
    RETURN_IF_ERROR(CheckIsDataDirectory(fs_, root_));
    RETURN_IF_ERROR(TakeLock());
    for (const char* const name : {kDecided, kPlacing}) {
      const Result<bool> has_begun = fs_->Exists(staging_ + name);
      RETURN_IF_ERROR(has_begun.status());
      facts.was_finished |= has_begun.value();
    }
    if (facts.was_finished) RETURN_IF_ERROR(Apply());
    const Result<StagedList> staged = ReadList(kStaged);
    RETURN_IF_ERROR(OkIfGone(staged.status()));
    if (staged.ok()) facts.staged_id = staged.value().cluster_id;
    // Without a list it is of no use, and may be all that an Apply has left.
    if (!staged.ok() && may_write_) RETURN_IF_ERROR(storage::RemoveTree(fs_, staging_));
    RETURN_IF_ERROR(storage::RemoveTree(&overlay_, staging_));
    if (options.is_restored) RETURN_IF_ERROR(overlay_.Remove(root_ + storage::kImportingFile));
    // This also does most of the work of a start, which is quickest on the node's own machine.
    Result<StoppedNode> node = StoppedNode::Open(&overlay_, root_, options.scrubs);
    RETURN_IF_ERROR(node.status());
    facts.cluster_id = node.value().directory().identity().cluster_id;
    return Status::Ok();
  }

  storage::FileSystem* files() override { return &overlay_; }

  Status Stage(uint64_t cluster_id) override {
    if (!may_write_) return Status::InvalidArgument(root_ + " isn't changed without --yes");
    // First, so that no list ever names files of another one.
    RETURN_IF_ERROR(OkIfGone(fs_->Remove(staging_ + kStaged)));
    RETURN_IF_ERROR(storage::RemoveTree(fs_, staging_));
    RETURN_IF_ERROR(fs_->CreateDirectory(staging_));
    RETURN_IF_ERROR(fs_->SyncDirectory(root_));
    StagedList list;
    list.cluster_id = cluster_id;
    for (FileChange& change : overlay_.Changes()) {
      CHECK(change.path.starts_with(root_));
      if (change.path == root_ + storage::kLockFile ||
          (change.path + '/').starts_with(staging_ + '/'))
        continue;
      if (change.kind == FileChange::Kind::kMemory)
        RETURN_IF_ERROR(StageFile(change.path, list.changes.size()));
      change.path.erase(0, root_.size());
      change.base_path.erase(0, root_.size());
      list.changes.push_back(std::move(change));
    }
    RETURN_IF_ERROR(fs_->SyncDirectory(staging_));
    std::string bytes;
    AppendFields(&bytes, list);
    return storage::WriteFileAtomically(fs_, staging_ + kStaged, bytes);
  }

  Status Apply() override {
    if (!may_write_) return storage::InterruptedRecovery(root_);
    RETURN_IF_ERROR(RenameList(kStaged, kDecided));
    const Result<StagedList> decided = ReadList(kDecided);
    RETURN_IF_ERROR(decided.ok() ? Collect(decided.value().changes) : OkIfGone(decided.status()));
    RETURN_IF_ERROR(RenameList(kDecided, kPlacing));
    const Result<StagedList> placing = ReadList(kPlacing);
    RETURN_IF_ERROR(placing.status());
    RETURN_IF_ERROR(Place(placing.value().changes));
    // A start would refuse a copy of a directory that was in use, but the operator means this one.
    RETURN_IF_ERROR(fs_->Truncate(root_ + storage::kLockFile, 0));
    return storage::RemoveTree(fs_, staging_);
  }

 private:
  static constexpr const char* kStaged = "/staged";
  static constexpr const char* kDecided = "/decided";
  static constexpr const char* kPlacing = "/placing";

  // Users of the overlay then get a lock of its own.
  Status TakeLock() {
    const std::string path = root_ + storage::kLockFile;
    auto lock = may_write_ ? fs_->Lock(path) : overlay_.Lock(path);
    if (lock.status().code() == Code::kInvalidArgument)
      return Status::InvalidArgument("another process uses data directory " + root_ + ": stop it");
    RETURN_IF_ERROR(lock.status());
    lock_ = std::move(lock).value();
    return overlay_.Remove(path);
  }

  std::string StagedPath(size_t place) const { return staging_ + '/' + std::to_string(place); }

  Status StageFile(const std::string& path, size_t place) {
    const Result<std::string> bytes = storage::ReadFile(&overlay_, path, UINT64_MAX);
    RETURN_IF_ERROR(bytes.status());
    const auto file =
        fs_->OpenForWriting(StagedPath(place), storage::FileSystem::OpenMode::kTruncate);
    RETURN_IF_ERROR(file.status());
    RETURN_IF_ERROR(file.value()->Append(bytes.value()));
    RETURN_IF_ERROR(file.value()->Sync());
    return file.value()->Close();
  }

  Result<StagedList> ReadList(const char* name) {
    const Result<std::string> bytes = storage::ReadFile(fs_, staging_ + name);
    RETURN_IF_ERROR(bytes.status());
    ByteReader in(bytes.value());
    StagedList list;
    if (ReadFields(&in, &list) && in.empty() && list.format == 1) return list;
    return Status::Corruption(staging_ + name + " is damaged, or of a newer Holdfast");
  }

  Status RenameList(const char* from, const char* to) {
    RETURN_IF_ERROR(OkIfGone(fs_->Rename(staging_ + from, staging_ + to)));
    return fs_->SyncDirectory(staging_);
  }

  // The log or the stores may be on a disk of their own, to which nothing can be renamed.
  Status Move(const std::string& from, const std::string& to) {
    if (OkIfGone(fs_->Rename(from, to)).ok()) return Status::Ok();
    const Result<std::string> bytes = storage::ReadFile(fs_, from, UINT64_MAX);
    if (!bytes.ok()) return OkIfGone(bytes.status());
    return storage::WriteFileAtomically(fs_, to, bytes.value());
  }

  // A step of its own, since the old name of one file may be the new name of another.
  Status Collect(const std::vector<FileChange>& changes) {
    for (size_t i = 0; i < changes.size(); ++i) {
      if (changes[i].kind != FileChange::Kind::kBase) continue;
      RETURN_IF_ERROR(Move(root_ + changes[i].base_path, StagedPath(i)));
    }
    return fs_->SyncDirectory(staging_);
  }

  Status Place(const std::vector<FileChange>& changes) {
    using enum FileChange::Kind;
    std::set<std::string> directories;
    for (size_t i = 0; i < changes.size(); ++i) {
      const std::string path = root_ + changes[i].path;
      directories.insert(storage::DirectoryOf(path));
      if (changes[i].kind == kDirectory) {
        RETURN_IF_ERROR(fs_->CreateDirectory(path));
        RETURN_IF_ERROR(fs_->SyncDirectory(storage::DirectoryOf(path)));
      } else if (changes[i].kind != kGone) {
        RETURN_IF_ERROR(Move(StagedPath(i), path));
      } else {
        RETURN_IF_ERROR(fs_->List(path).ok() ? storage::RemoveTree(fs_, path)
                                             : OkIfGone(fs_->Remove(path)));
      }
    }
    for (const std::string& one : directories) RETURN_IF_ERROR(OkIfGone(fs_->SyncDirectory(one)));
    return Status::Ok();
  }

  storage::FileSystem* const fs_;
  storage::OverlayFileSystem overlay_;
  const std::string root_;
  const std::string staging_;
  const bool may_write_;
  std::unique_ptr<storage::FileLock> lock_;
};

}  // namespace

Result<std::unique_ptr<Draft>> OpenDraft(storage::FileSystem* fs, const std::string& directory,
                                         const DraftOptions& options) {
  std::string plain = directory;
  while (plain.size() > 1 && plain.ends_with('/')) plain.pop_back();
  auto draft = std::make_unique<LocalDraft>(fs, plain, options.may_write);
  RETURN_IF_ERROR(draft->Open(options));
  return std::unique_ptr<Draft>(std::move(draft));
}

Result<bool> ResumeCommit(Drafts drafts) {
  bool has_resumed = false;
  for (Draft* const draft : drafts) {
    const bool is_decided = std::ranges::any_of(drafts, [draft](const Draft* other) {
      return draft->facts.staged_id != 0 && other->facts.cluster_id == draft->facts.staged_id;
    });
    if (is_decided) RETURN_IF_ERROR(draft->Apply());
    has_resumed |= is_decided || draft->facts.was_finished;
  }
  return has_resumed;
}

Status Commit(Drafts drafts, uint64_t cluster_id) {
  for (Draft* const draft : drafts) RETURN_IF_ERROR(draft->Stage(cluster_id));
  for (Draft* const draft : drafts) RETURN_IF_ERROR(draft->Apply());
  return Status::Ok();
}

}  // namespace holdfast::offline
