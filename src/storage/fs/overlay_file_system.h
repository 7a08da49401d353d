// Another file system as it is, with changes of its own that only this object sees: they stay in
// memory and end with it. So the code that opens a data directory can look at one without changing
// a byte there.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <tuple>
#include <vector>

#include "storage/fs/file_system.h"

namespace holdfast::storage {

// Any thread. Memory holds every file that is written to, whole. Nothing is ever synced. REQUIRES:
// `base` outlives it, nobody else changes what is looked at, and a name is always spelled alike.
class OverlayFileSystem final : public FileSystem {
 public:
  explicit OverlayFileSystem(FileSystem* base) : base_(base) {}

  Result<std::unique_ptr<WritableFile>> OpenForWriting(const std::string& path,
                                                       OpenMode mode) override;
  Result<std::unique_ptr<RandomAccessFile>> OpenForReading(const std::string& path) override;
  Result<std::vector<std::string>> List(const std::string& directory) override;
  Result<uint64_t> FileSize(const std::string& path) override;
  Result<bool> Exists(const std::string& path) override;
  Status Remove(const std::string& path) override;
  Status Rename(const std::string& from, const std::string& to) override;
  Status Truncate(const std::string& path, uint64_t bytes) override;
  Status CreateDirectory(const std::string& path) override;
  Status RemoveDirectory(const std::string& path) override;
  Status SyncDirectory(const std::string& path) override;
  // The base's lock, so that no other process changes what is looked at. A file that the base
  // lacks is locked for users of this object only.
  Result<std::unique_ptr<FileLock>> Lock(const std::string& path) override;
  Result<uint64_t> FreeBytes(const std::string& path) override { return base_->FreeBytes(path); }

  // A name that differs from the base.
  struct Change {
    enum class Kind : uint8_t { kGone, kDirectory, kMemory, kBase, kLast = kBase };
    Kind kind = Kind::kGone;
    std::string path;
    std::string base_path;  // kBase: which file of the base has this name now
    static auto Fields(auto& self) { return std::tie(self.kind, self.path, self.base_path); }
  };
  // A directory comes before what is in it.
  std::vector<Change> Changes();

 private:
  struct Memory;
  class MemoryFile;
  class MemoryReader;
  class MemoryLock;
  // What has become of a name here.
  struct Entry {
    using Kind = Change::Kind;
    Kind kind = Kind::kGone;
    std::shared_ptr<Memory> memory;
    std::string base_path;  // kBase: which file of the base
  };

  // All with mutex_ held. `path` has no slash at its end.
  Result<Entry> Find(const std::string& path);
  Result<std::vector<std::string>> Names(const std::string& directory);
  // The file's bytes, to be changed here; copied from the base the first time.
  Result<std::shared_ptr<Memory>> Writable(const std::string& path);
  // Makes an empty file.
  Status Create(const std::string& path);
  Status Move(const std::string& from, const std::string& to);

  FileSystem* const base_;
  std::mutex mutex_;
  std::map<std::string, Entry> entries_;  // names that differ from the base
};

}  // namespace holdfast::storage
