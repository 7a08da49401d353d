#include "backup/files.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <utility>

#include "backup/log_files.h"
#include "base/check.h"

namespace holdfast::backup {
namespace {

// Between two syncs: with more to write at once the disk would hold up a server's log.
constexpr uint64_t kSyncBytes = uint64_t{4} << 20;
constexpr std::string_view kUnfinished = ".unfinished";
constexpr const char* kWriterLock = "lock";
constexpr uint64_t kMostManifestBytes = uint64_t{64} << 20;

// Whether a backup may appear under this name: nothing is there, or an empty directory.
Status CheckFree(storage::FileSystem* fs, const std::string& directory) {
  const Result<bool> exists = fs->Exists(directory);
  RETURN_IF_ERROR(exists.status());
  if (!exists.value()) return Status::Ok();
  const Result<std::vector<std::string>> names = fs->List(directory);
  if (names.ok() && names.value().empty()) return Status::Ok();
  return Status::InvalidArgument(directory + " is there already: name a new directory");
}

// Whether something is there that no backup has left, which has its lock first and last.
bool IsForeign(storage::FileSystem* fs, const std::string& directory) {
  const Result<std::vector<std::string>> names = fs->List(directory);
  if (!names.ok()) {
    const Result<bool> exists = fs->Exists(directory);
    return !exists.ok() || exists.value();
  }
  return !names.value().empty() &&
         std::find(names.value().begin(), names.value().end(), kWriterLock) == names.value().end();
}

// Whether the directory has what a backup has before it is finished, and nothing else. One that has
// only just begun isn't meant.
bool IsLeftover(storage::FileSystem* fs, const std::string& directory) {
  const Result<std::vector<std::string>> names = fs->List(directory);
  if (!names.ok() || names.value().size() < 2) return false;
  const auto is_ours = [](const std::string& name) {
    return name == kWriterLock || name == "log" || name == "meta" || name.starts_with("manifest") ||
           name.starts_with("partition-");
  };
  return std::ranges::all_of(names.value(), is_ours) &&
         std::ranges::count(names.value(), kWriterLock) == 1;
}

}  // namespace

Result<std::unique_ptr<Writer>> Writer::Begin(storage::FileSystem* fs, std::string directory,
                                              uint64_t free_bytes) {
  while (directory.size() > 1 && directory.ends_with('/')) directory.pop_back();
  if (directory.ends_with(kUnfinished)) {
    return Status::InvalidArgument(directory + ": backups that aren't finished have such names");
  }
  std::unique_ptr<Writer> writer(new Writer(fs, std::move(directory), free_bytes));
  RETURN_IF_ERROR(writer->TakeDirectory());
  return writer;
}

// What an interrupted one has left is removed; anything else isn't touched.
Status Writer::TakeDirectory() {
  RETURN_IF_ERROR(CheckFree(fs_, directory_));
  // One that is finished at this moment gets its name while it is listed, and has lost its lock. So
  // a second look counts.
  if (IsForeign(fs_, unfinished_) && IsForeign(fs_, unfinished_)) {
    return Status::InvalidArgument(unfinished_ + " is in the way, and no backup: move it away");
  }
  RETURN_IF_ERROR(fs_->CreateDirectory(unfinished_));
  Result<std::unique_ptr<storage::FileLock>> locked = fs_->Lock(unfinished_ + "/" + kWriterLock);
  if (locked.status().code() == Code::kInvalidArgument) {
    return Status::InvalidArgument("a backup is being written to " + directory_ + " already");
  }
  RETURN_IF_ERROR(locked.status());
  lock_ = std::move(locked).value();
  RETURN_IF_ERROR(CheckFree(fs_, directory_));  // another one may have been finished meanwhile
  RemoveLeftovers();
  return Clear();
}

// What those have left beside this one that were killed with their process.
void Writer::RemoveLeftovers() const {
  const std::string parent = storage::DirectoryOf(unfinished_);
  const std::string own = unfinished_.substr(unfinished_.rfind('/') + 1);
  const Result<std::vector<std::string>> names = fs_->List(parent);
  if (!names.ok()) return;
  for (const std::string& name : names.value()) {
    const std::string path = parent + "/" + name;
    if (!name.ends_with(kUnfinished) || name == own || !IsLeftover(fs_, path)) continue;
    const auto lock = fs_->Lock(path + "/" + kWriterLock);
    if (lock.ok()) (void)storage::RemoveTree(fs_, path);  // else somebody is writing it
  }
}

// Only the lock stays.
Status Writer::Clear() {
  const Result<std::vector<std::string>> names = fs_->List(unfinished_);
  RETURN_IF_ERROR(names.status());
  for (const std::string& name : names.value()) {
    if (name == kWriterLock) continue;
    const std::string path = unfinished_ + "/" + name;
    RETURN_IF_ERROR(fs_->List(path).ok() ? storage::RemoveTree(fs_, path) : fs_->Remove(path));
  }
  return Status::Ok();
}

Writer::~Writer() {
  file_.reset();
  // What can't be removed now is when the next one begins.
  if (finished_ || lock_ == nullptr || !Clear().ok()) return;
  (void)storage::RemoveTree(fs_, unfinished_);
}

Status Writer::Take(std::string_view bytes) {
  CHECK(!complete_);
  Block block;
  RETURN_IF_ERROR(OpenBlock(bytes, &block));
  if (block.group == kManifestGroup) return CheckBlocks(block.records);
  if (block.group != group_ || blocks_.empty()) next_ = 0;
  group_ = block.group;
  if (block.number != next_++) return Status::Corruption("a block is missing");
  ++blocks_[group_];
  return group_ == kLogGroup ? TakeLog(block) : TakeRecords(block, bytes);
}

Status Writer::TakeRecords(const Block& block, std::string_view bytes) {
  // The number of partitions, and so which one is meta, is known at the end.
  if (block.number == 0) RETURN_IF_ERROR(Open("/" + FileOf(group_, kManifestGroup)));
  RETURN_IF_ERROR(CountKeys(block.records, &keys_));
  return Append(bytes);
}

Status Writer::TakeLog(const Block& block) {
  std::string name;
  std::string_view bytes;
  RETURN_IF_ERROR(OpenLogPiece(block.records, &name, &bytes));
  if (segment_ != name) {
    const std::string path = log_path() + "/" + name;
    RETURN_IF_ERROR(fs_->CreateDirectory(log_path()));
    RETURN_IF_ERROR(fs_->CreateDirectory(storage::DirectoryOf(path)));
    RETURN_IF_ERROR(Open("/log/" + name));
    segment_ = name;
  }
  return Append(bytes);
}

// `name`: with a slash in front.
Status Writer::Open(const std::string& name) {
  if (file_ != nullptr) RETURN_IF_ERROR(Close());
  auto file = fs_->OpenForWriting(unfinished_ + name, storage::FileSystem::OpenMode::kCreateNew);
  RETURN_IF_ERROR(file.status());
  file_ = std::move(file).value();
  return Status::Ok();
}

Status Writer::Append(std::string_view bytes) {
  const Result<uint64_t> free = fs_->FreeBytes(unfinished_);
  RETURN_IF_ERROR(free.status());
  if (free.value() < free_bytes_ + bytes.size()) {
    return Status::NoSpace("the disk has no room for " + directory_ +
                           (free_bytes_ == 0 ? ""
                                             : ": clients' writes need what is left "
                                               "(disk-reserve-bytes)"));
  }
  RETURN_IF_ERROR(file_->Append(bytes));
  bytes_ += bytes.size();
  unsynced_ += bytes.size();
  if (unsynced_ < kSyncBytes) return Status::Ok();
  unsynced_ = 0;
  return file_->Sync();
}

Status Writer::Close() {
  unsynced_ = 0;
  RETURN_IF_ERROR(file_->Sync());
  const std::unique_ptr<storage::WritableFile> file = std::move(file_);
  RETURN_IF_ERROR(file->Close());
  if (segment_.empty()) return Status::Ok();
  return fs_->SyncDirectory(storage::DirectoryOf(log_path() + "/" + segment_));
}

Status Writer::CheckBlocks(std::string_view text) {
  if (file_ != nullptr) RETURN_IF_ERROR(Close());
  // The log of a server that nobody has written to since.
  if (blocks_.empty()) RETURN_IF_ERROR(fs_->CreateDirectory(log_path()));
  Result<Manifest> manifest = DecodeManifest(text);
  RETURN_IF_ERROR(manifest.status());
  manifest_ = std::move(manifest).value();
  for (uint32_t group = 0; group < manifest_.groups.size(); ++group) {
    if (blocks_[group] != manifest_.groups[group].blocks) {
      return Status::Corruption("a block is missing");
    }
  }
  complete_ = true;
  return Status::Ok();
}

Status Writer::Finish(std::optional<Manifest::Base> base) {
  CHECK(complete_);
  manifest_.base = std::move(base);
  const uint32_t meta = manifest_.partitions();
  if (manifest_.groups[meta].blocks > 0) {
    RETURN_IF_ERROR(fs_->Rename(unfinished_ + "/" + FileOf(meta, kManifestGroup),
                                unfinished_ + "/" + FileOf(meta, meta)));
  }
  if (!segment_.empty()) RETURN_IF_ERROR(fs_->SyncDirectory(log_path()));
  // Also syncs the directory.
  RETURN_IF_ERROR(storage::WriteFileAtomically(fs_, unfinished_ + std::string(kManifestFile),
                                               EncodeManifest(manifest_)));
  // Whoever deletes what is older in an archive of the log must not delete what came while the
  // backup was being made. If it can't be set, more stays.
  const auto needed_from = std::chrono::sys_time<std::chrono::milliseconds>(
      std::chrono::milliseconds(manifest_.moment_ms - kMarginMs));
  std::error_code ignored;
  std::filesystem::last_write_time(unfinished_ + std::string(kManifestFile),
                                   std::chrono::file_clock::from_sys(needed_from), ignored);
  RETURN_IF_ERROR(fs_->Rename(unfinished_, directory_));
  finished_ = true;
  RETURN_IF_ERROR(fs_->Remove(directory_ + "/" + kWriterLock));
  return fs_->SyncDirectory(storage::DirectoryOf(directory_));
}

Result<Reader> Reader::Open(storage::FileSystem* fs, std::string directory) {
  while (directory.size() > 1 && directory.ends_with('/')) directory.pop_back();
  const std::string path = directory + std::string(kManifestFile);
  const Result<std::string> text = storage::ReadFile(fs, path, kMostManifestBytes);
  if (text.status().code() == Code::kNotFound) {
    return Status::NotFound(directory + " is no backup: it has no manifest");
  }
  RETURN_IF_ERROR(text.status());
  Result<Manifest> manifest = DecodeManifest(text.value());
  if (!manifest.ok()) {
    return Status(manifest.status().code(), path + ": " + manifest.status().message());
  }
  return Reader(fs, std::move(directory), std::move(manifest).value());
}

Status Reader::ForEachBlock(uint32_t group, Visit visit) const {
  const uint64_t blocks = manifest_.groups[group].blocks;
  if (blocks == 0) return Status::Ok();
  const std::string path = directory_ + "/" + FileOf(group, manifest_.partitions());
  uint64_t offset = 0;
  const auto damaged = [&path, &offset](const std::string& why) {
    return Status::Corruption(path + " is damaged at byte " + std::to_string(offset) + ": " + why);
  };
  for (uint64_t number = 0; number < blocks; ++number) {
    const Result<std::string> head = storage::ReadFileRange(fs_, path, offset, kBlockHead);
    RETURN_IF_ERROR(head.status());
    const Result<uint64_t> size = BlockBytes(head.value());
    if (!size.ok()) return damaged(size.status().message());
    const Result<std::string> bytes = storage::ReadFileRange(fs_, path, offset, size.value());
    RETURN_IF_ERROR(bytes.status());
    Block block;
    const Status opened = OpenBlock(bytes.value(), &block);
    if (!opened.ok()) return damaged(opened.message());
    if (block.group != group || block.number != number) return damaged("another block is there");
    RETURN_IF_ERROR(visit(block.records));
    offset += size.value();
  }
  return Status::Ok();
}

}  // namespace holdfast::backup
