#include "storage/fs/overlay_file_system.h"

#include <set>
#include <utility>

namespace holdfast::storage {
namespace {

Status NoSuchFile(const std::string& path) { return Status::NotFound(path + ": no such file"); }

// "/a/b/" names the same as "/a/b".
std::string Plain(std::string path) {
  while (path.size() > 1 && path.back() == '/') path.pop_back();
  return path;
}

}  // namespace

struct OverlayFileSystem::Memory {
  std::mutex mutex;
  std::string bytes;
  bool locked = false;
};

class OverlayFileSystem::MemoryLock final : public FileLock {
 public:
  explicit MemoryLock(std::shared_ptr<Memory> memory) : memory_(std::move(memory)) {}
  ~MemoryLock() override {
    const std::lock_guard lock(memory_->mutex);
    memory_->locked = false;
  }

 private:
  const std::shared_ptr<Memory> memory_;
};

class OverlayFileSystem::MemoryFile final : public WritableFile {
 public:
  explicit MemoryFile(std::shared_ptr<Memory> memory) : memory_(std::move(memory)) {
    const std::lock_guard lock(memory_->mutex);
    append_offset_ = memory_->bytes.size();
  }

  Status WriteAt(uint64_t offset, std::span<const std::string_view> parts) override {
    const std::lock_guard lock(memory_->mutex);
    std::string& bytes = memory_->bytes;
    for (const std::string_view part : parts) {
      if (bytes.size() < offset + part.size()) bytes.resize(offset + part.size(), '\0');
      part.copy(bytes.data() + offset, part.size());
      offset += part.size();
    }
    return Status::Ok();
  }
  Status Sync() override { return Status::Ok(); }
  Status Close() override { return Status::Ok(); }

 private:
  const std::shared_ptr<Memory> memory_;
};

class OverlayFileSystem::MemoryReader final : public RandomAccessFile {
 public:
  explicit MemoryReader(std::shared_ptr<Memory> memory) : memory_(std::move(memory)) {}

  Result<size_t> Read(uint64_t offset, size_t n, char* buffer) const override {
    const std::lock_guard lock(memory_->mutex);
    if (offset >= memory_->bytes.size()) return size_t{0};
    return memory_->bytes.copy(buffer, n, offset);
  }

 private:
  const std::shared_ptr<Memory> memory_;
};

Result<OverlayFileSystem::Entry> OverlayFileSystem::Find(const std::string& path) {
  if (const auto it = entries_.find(path); it != entries_.end()) return it->second;
  auto exists = base_->Exists(path);
  if (!exists.ok()) return exists.status();
  if (!exists.value()) return Entry();
  const bool is_directory = base_->List(path).ok();
  return Entry{is_directory ? Entry::Kind::kDirectory : Entry::Kind::kBase, nullptr, path};
}

Result<std::vector<std::string>> OverlayFileSystem::Names(const std::string& directory) {
  auto found = Find(directory);
  if (!found.ok()) return found.status();
  if (found.value().kind == Entry::Kind::kGone) return NoSuchFile(directory);
  if (found.value().kind != Entry::Kind::kDirectory) {
    return Status::IoError(directory + " is not a directory");
  }
  std::set<std::string> names;
  auto base = base_->List(directory);
  if (base.ok()) names.insert(base.value().begin(), base.value().end());
  if (!base.ok() && base.status().code() != Code::kNotFound) return base.status();
  const std::string prefix = directory == "/" ? directory : directory + "/";
  for (auto it = entries_.lower_bound(prefix);
       it != entries_.end() && it->first.starts_with(prefix); ++it) {
    const std::string name = it->first.substr(prefix.size());
    if (name.find('/') != std::string::npos) continue;
    if (it->second.kind == Entry::Kind::kGone) {
      names.erase(name);
    } else {
      names.insert(name);
    }
  }
  return std::vector<std::string>(names.begin(), names.end());
}

Result<std::shared_ptr<OverlayFileSystem::Memory>> OverlayFileSystem::Writable(
    const std::string& path) {
  auto found = Find(path);
  if (!found.ok()) return found.status();
  if (found.value().kind == Entry::Kind::kMemory) return found.value().memory;
  if (found.value().kind == Entry::Kind::kGone) return NoSuchFile(path);
  if (found.value().kind == Entry::Kind::kDirectory) {
    return Status::IoError(path + " is a directory");
  }
  auto bytes = ReadFile(base_, found.value().base_path, UINT64_MAX);
  if (!bytes.ok()) return bytes.status();
  auto memory = std::make_shared<Memory>();
  memory->bytes = std::move(bytes).value();
  entries_[path] = {Entry::Kind::kMemory, memory, {}};
  return memory;
}

Status OverlayFileSystem::Create(const std::string& path) {
  auto parent = Find(DirectoryOf(path));
  if (!parent.ok()) return parent.status();
  if (parent.value().kind != Entry::Kind::kDirectory) return NoSuchFile(path);
  entries_[path] = {Entry::Kind::kMemory, std::make_shared<Memory>(), {}};
  return Status::Ok();
}

Result<std::unique_ptr<WritableFile>> OverlayFileSystem::OpenForWriting(const std::string& path,
                                                                        OpenMode mode) {
  const std::lock_guard lock(mutex_);
  auto found = Find(path);
  if (!found.ok()) return found.status();
  const bool exists = found.value().kind != Entry::Kind::kGone;
  if (exists && mode == OpenMode::kCreateNew) return Status::IoError(path + " exists");
  if (!exists || mode == OpenMode::kTruncate) RETURN_IF_ERROR(Create(path));
  auto memory = Writable(path);
  if (!memory.ok()) return memory.status();
  return std::unique_ptr<WritableFile>(new MemoryFile(std::move(memory).value()));
}

Result<std::unique_ptr<RandomAccessFile>> OverlayFileSystem::OpenForReading(
    const std::string& path) {
  const std::lock_guard lock(mutex_);
  auto found = Find(path);
  if (!found.ok()) return found.status();
  const Entry& entry = found.value();
  if (entry.kind == Entry::Kind::kGone) return NoSuchFile(path);
  if (entry.kind != Entry::Kind::kMemory) return base_->OpenForReading(entry.base_path);
  return std::unique_ptr<RandomAccessFile>(new MemoryReader(entry.memory));
}

Result<std::vector<std::string>> OverlayFileSystem::List(const std::string& directory) {
  const std::lock_guard lock(mutex_);
  return Names(Plain(directory));
}

Result<uint64_t> OverlayFileSystem::FileSize(const std::string& path) {
  const std::lock_guard lock(mutex_);
  auto found = Find(path);
  if (!found.ok()) return found.status();
  const Entry& entry = found.value();
  if (entry.kind == Entry::Kind::kGone) return NoSuchFile(path);
  if (entry.kind != Entry::Kind::kMemory) return base_->FileSize(entry.base_path);
  const std::lock_guard memory_lock(entry.memory->mutex);
  return uint64_t{entry.memory->bytes.size()};
}

Result<bool> OverlayFileSystem::Exists(const std::string& path) {
  const std::lock_guard lock(mutex_);
  auto found = Find(Plain(path));
  if (!found.ok()) return found.status();
  return found.value().kind != Entry::Kind::kGone;
}

Status OverlayFileSystem::Remove(const std::string& path) {
  const std::lock_guard lock(mutex_);
  auto found = Find(path);
  if (!found.ok()) return found.status();
  if (found.value().kind == Entry::Kind::kGone) return NoSuchFile(path);
  if (found.value().kind == Entry::Kind::kDirectory) {
    return Status::IoError(path + " is a directory");
  }
  entries_[path] = Entry();
  return Status::Ok();
}

// A directory moves name by name, since the base knows nothing of it.
Status OverlayFileSystem::Move(const std::string& from, const std::string& to) {
  auto found = Find(from);
  if (!found.ok()) return found.status();
  if (found.value().kind == Entry::Kind::kGone) return NoSuchFile(from);
  if (found.value().kind == Entry::Kind::kDirectory) {
    auto names = Names(from);
    if (!names.ok()) return names.status();
    entries_[to] = {Entry::Kind::kDirectory, nullptr, {}};
    for (const std::string& name : names.value()) {
      RETURN_IF_ERROR(Move(from + "/" + name, to + "/" + name));
    }
  } else {
    entries_[to] = found.value();
  }
  entries_[from] = Entry();
  return Status::Ok();
}

Status OverlayFileSystem::Rename(const std::string& from, const std::string& to) {
  const std::lock_guard lock(mutex_);
  return Move(Plain(from), Plain(to));
}

Status OverlayFileSystem::Truncate(const std::string& path, uint64_t bytes) {
  const std::lock_guard lock(mutex_);
  auto memory = Writable(path);
  if (!memory.ok()) return memory.status();
  const std::lock_guard memory_lock(memory.value()->mutex);
  memory.value()->bytes.resize(bytes, '\0');
  return Status::Ok();
}

Status OverlayFileSystem::CreateDirectory(const std::string& path) {
  const std::lock_guard lock(mutex_);
  auto found = Find(Plain(path));
  if (!found.ok()) return found.status();
  if (found.value().kind == Entry::Kind::kDirectory) return Status::Ok();
  if (found.value().kind != Entry::Kind::kGone) {
    return Status::InvalidArgument(path + " is not a directory");
  }
  entries_[Plain(path)] = {Entry::Kind::kDirectory, nullptr, {}};
  return Status::Ok();
}

Status OverlayFileSystem::RemoveDirectory(const std::string& path) {
  const std::lock_guard lock(mutex_);
  auto names = Names(Plain(path));
  if (!names.ok()) return names.status();
  if (!names.value().empty()) return Status::IoError(path + " is not empty");
  entries_[Plain(path)] = Entry();
  return Status::Ok();
}

Status OverlayFileSystem::SyncDirectory(const std::string& path) {
  const std::lock_guard lock(mutex_);
  return Names(Plain(path)).status();
}

Result<std::unique_ptr<FileLock>> OverlayFileSystem::Lock(const std::string& path) {
  const std::lock_guard lock(mutex_);
  auto found = Find(path);
  if (!found.ok()) return found.status();
  if (found.value().kind == Entry::Kind::kBase) return base_->Lock(found.value().base_path);
  if (found.value().kind == Entry::Kind::kGone) RETURN_IF_ERROR(Create(path));
  auto memory = Writable(path);
  if (!memory.ok()) return memory.status();
  const std::lock_guard memory_lock(memory.value()->mutex);
  if (memory.value()->locked) return Status::InvalidArgument(path + " is locked");
  memory.value()->locked = true;
  return std::unique_ptr<FileLock>(new MemoryLock(std::move(memory).value()));
}

std::vector<OverlayFileSystem::Change> OverlayFileSystem::Changes() {
  const std::lock_guard lock(mutex_);
  std::vector<Change> changes;
  for (const auto& [path, entry] : entries_) changes.push_back({entry.kind, path, entry.base_path});
  return changes;
}

}  // namespace holdfast::storage
