// The operating system's files.
#include <dirent.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <memory>
#include <utility>

#include "base/check.h"
#include "storage/fs/file_system.h"

namespace holdfast::storage {
namespace {

// The directory may be open to all users, as volumes are.
constexpr mode_t kFileMode = 0600;

// Repeats a call that a signal interrupted before it did anything.
template <typename Call>
auto Uninterrupted(Call call) {
  decltype(call()) result;
  do {
    result = call();
  } while (result == -1 && errno == EINTR);
  return result;
}

Status Failed(const char* call, const std::string& path) {
  const int error = errno;
  return Status::FromErrno(std::string(call) + " " + path, error);
}

// File systems with checksums report a mismatch by any of these.
Status ReadFailed(const std::string& path) {
  const bool is_damage = errno == EIO || errno == EBADMSG || errno == EUCLEAN;
  const Status status = Failed("read", path);
  return is_damage ? Status::Corruption(status.message()) : status;
}

// Whether the flag has changed.
bool SetDirect(int fd, bool on) {
  const int flags = fcntl(fd, F_GETFL);
  return flags >= 0 && ((flags & O_DIRECT) != 0) != on && fcntl(fd, F_SETFL, flags ^ O_DIRECT) == 0;
}

// As Uninterrupted, for a read or write. Some file systems take O_DIRECT, but not our blocks: then
// the file goes on without it.
template <typename Call>
ssize_t Transfer(int fd, Call call) {
  const ssize_t bytes = Uninterrupted(call);
  const bool is_refused = bytes < 0 && errno == EINVAL && SetDirect(fd, false);
  return is_refused ? Uninterrupted(call) : bytes;
}

class Descriptor {
 public:
  explicit Descriptor(int fd) : fd_(fd) {}
  Descriptor(const Descriptor&) = delete;
  Descriptor& operator=(const Descriptor&) = delete;
  ~Descriptor() {
    if (fd_ >= 0) close(fd_);
  }
  int get() const { return fd_; }
  int Release() { return std::exchange(fd_, -1); }

 private:
  int fd_;
};

class PosixWritableFile : public WritableFile {
 public:
  PosixWritableFile(int fd, std::string path, uint64_t size) : fd_(fd), path_(std::move(path)) {
    append_offset_ = size;
  }

  Status WriteAt(uint64_t offset, std::span<const std::string_view> parts) override {
    std::array<iovec, kParts> vector;
    size_t next = 0;  // first part not yet in `vector`
    while (next < parts.size()) {
      size_t count = 0;
      while (next < parts.size() && count < kParts) {
        const std::string_view part = parts[next++];
        if (part.empty()) continue;
        vector[count++] = {const_cast<char*>(part.data()), part.size()};
      }
      RETURN_IF_ERROR(WriteVector(&offset, {vector.data(), count}));
    }
    return Status::Ok();
  }

  Status Sync() override {
    if (fdatasync(fd_.get()) != 0) return Failed("fdatasync", path_);
    return Status::Ok();
  }

  Status Close() override {
    const int fd = fd_.Release();
    if (fd >= 0 && close(fd) != 0) return Failed("close", path_);
    return Status::Ok();
  }

 protected:
  int fd() const { return fd_.get(); }
  const std::string& path() const { return path_; }

 private:
  static constexpr size_t kParts = 64;

  // Writes all of `rest` and moves `*offset` behind it. The kernel writes less than asked for when
  // the disk becomes full or a limit is reached; asking for the rest then tells the reason.
  Status WriteVector(uint64_t* offset, std::span<iovec> rest) {
    while (!rest.empty()) {
      const ssize_t n = Transfer(fd_.get(), [&] {
        return pwritev(fd_.get(), rest.data(), static_cast<int>(rest.size()),
                       static_cast<off_t>(*offset));
      });
      if (n < 0) return Failed("write", path_);
      if (n == 0) return Status::IoError("write " + path_ + ": nothing was written");
      *offset += static_cast<uint64_t>(n);
      auto done = static_cast<size_t>(n);
      while (!rest.empty() && done >= rest.front().iov_len) {
        done -= rest.front().iov_len;
        rest = rest.subspan(1);
      }
      if (!rest.empty()) {
        rest.front().iov_base = static_cast<char*>(rest.front().iov_base) + done;
        rest.front().iov_len -= done;
      }
    }
    return Status::Ok();
  }

  Descriptor fd_;
  const std::string path_;
};

// With O_DIRECT the kernel takes only whole blocks, from memory that is aligned like them. So a
// write begins with what its first block has already, as it would in the page cache.
class PosixDirectFile final : public PosixWritableFile {
 public:
  using PosixWritableFile::PosixWritableFile;

  Status WriteAt(uint64_t offset, std::span<const std::string_view> parts) override {
    size_t used = offset % kBlock;
    offset -= used;
    if (used > 0) RETURN_IF_ERROR(BeginWithBlock(offset));
    written_bytes_ = 0;
    for (std::string_view part : parts) {
      while (!part.empty()) {
        if (used == kBufferBytes) {
          RETURN_IF_ERROR(WriteBuffer(offset, used));
          offset += std::exchange(used, 0);
        }
        const size_t copied = part.copy(buffer_->bytes + used, kBufferBytes - used);
        part.remove_prefix(copied);
        used += copied;
      }
    }
    CHECK(used % kBlock == 0);
    RETURN_IF_ERROR(WriteBuffer(offset, used));
    written_at_ = offset;
    written_bytes_ = used;
    return Status::Ok();
  }

 private:
  static constexpr size_t kBlock = FileSystem::kBlockBytes;
  static constexpr size_t kBufferBytes = size_t{2} << 20;
  struct alignas(kBlock) Buffer {
    char bytes[kBufferBytes];
  };

  // Puts the file's block at `offset` in the front of the buffer. As a rule it was just written.
  Status BeginWithBlock(uint64_t offset) {
    char* const front = buffer_->bytes;
    if (offset >= written_at_ && offset - written_at_ < written_bytes_) {
      std::memmove(front, front + (offset - written_at_), kBlock);
      return Status::Ok();
    }
    written_bytes_ = 0;
    const ssize_t got =
        Transfer(fd(), [&] { return pread(fd(), front, kBlock, static_cast<off_t>(offset)); });
    if (got < 0) return Failed("read", path());
    std::fill(front + got, front + kBlock, '\0');
    return Status::Ok();
  }

  Status WriteBuffer(uint64_t offset, size_t bytes) {
    return PosixWritableFile::WriteAt(offset, {{std::string_view(buffer_->bytes, bytes)}});
  }

  const std::unique_ptr<Buffer> buffer_ = std::make_unique_for_overwrite<Buffer>();
  // The part of the file that the buffer has.
  uint64_t written_at_ = 0;
  size_t written_bytes_ = 0;
};

class PosixRandomAccessFile final : public RandomAccessFile {
 public:
  PosixRandomAccessFile(int fd, std::string path) : fd_(fd), path_(std::move(path)) {}

  Result<size_t> Read(uint64_t offset, size_t n, char* buffer) const override {
    size_t done = 0;
    while (done < n) {
      const ssize_t got = Uninterrupted([&] {
        return pread(fd_.get(), buffer + done, n - done, static_cast<off_t>(offset + done));
      });
      if (got < 0) return ReadFailed(path_);
      if (got == 0) break;
      done += static_cast<size_t>(got);
    }
    return done;
  }

 private:
  Descriptor fd_;
  const std::string path_;
};

// Reads with O_DIRECT, which needs aligned memory and offsets, and gets no read-ahead.
class UncachedFile final : public RandomAccessFile {
 public:
  UncachedFile(int fd, std::string path) : fd_(fd), path_(std::move(path)) { SetDirect(fd, true); }

  Result<size_t> Read(uint64_t offset, size_t n, char* buffer) const override {
    for (size_t done = 0; done < n;) {
      const uint64_t at = offset + done;
      if (at < begin_ || at >= end_) RETURN_IF_ERROR(Fill(at - at % FileSystem::kBlockBytes));
      if (at >= end_) return done;
      const size_t part = std::min<uint64_t>(n - done, end_ - at);
      std::memcpy(buffer + done, window_ + (at - begin_), part);
      done += part;
    }
    return n;
  }

 private:
  Status Fill(uint64_t begin) const {
    begin_ = end_ = begin;
    const auto read = [&] {
      return pread(fd_.get(), window_, sizeof window_, static_cast<off_t>(begin));
    };
    ssize_t got = Uninterrupted(read);
    if (got < 0 && errno == EINVAL && SetDirect(fd_.get(), false)) got = Uninterrupted(read);
    if (got < 0) return ReadFailed(path_);
    end_ += static_cast<uint64_t>(got);
    return Status::Ok();
  }

  Descriptor fd_;
  const std::string path_;
  mutable uint64_t begin_ = 0;  // of the window in the file
  mutable uint64_t end_ = 0;
  alignas(FileSystem::kBlockBytes) mutable char window_[512 << 10];
};

// flock() belongs to the open file description: a second open of the same process conflicts too,
// and closing another descriptor of the file does not release it, as it would with fcntl().
class PosixFileLock final : public FileLock {
 public:
  explicit PosixFileLock(int fd) : fd_(fd) {}

 private:
  Descriptor fd_;
};

class PosixFiles final : public FileSystem {
 public:
  Result<std::unique_ptr<WritableFile>> OpenForWriting(const std::string& path,
                                                       OpenMode mode) override {
    int flags = O_RDWR | O_CREAT | O_CLOEXEC;
    if (mode == OpenMode::kTruncate) flags |= O_TRUNC;
    if (mode == OpenMode::kCreateNew) flags |= O_EXCL;
    const int fd = Uninterrupted([&] { return open(path.c_str(), flags, kFileMode); });
    if (fd < 0) return Failed("open", path);
    struct stat info;
    if (fstat(fd, &info) != 0) {
      const Status status = Failed("stat", path);
      close(fd);
      return status;
    }
    const auto size = static_cast<uint64_t>(info.st_size);
    const bool is_direct = mode == OpenMode::kDirect && SetDirect(fd, true);
    return std::unique_ptr<WritableFile>(is_direct ? new PosixDirectFile(fd, path, size)
                                                   : new PosixWritableFile(fd, path, size));
  }

  Result<std::unique_ptr<RandomAccessFile>> OpenForReading(const std::string& path) override {
    const int fd = Uninterrupted([&] { return open(path.c_str(), O_RDONLY | O_CLOEXEC); });
    if (fd < 0) return Failed("open", path);
    return std::unique_ptr<RandomAccessFile>(new PosixRandomAccessFile(fd, path));
  }

  Result<std::unique_ptr<RandomAccessFile>> OpenUncached(const std::string& path) override {
    const int fd = Uninterrupted([&] { return open(path.c_str(), O_RDONLY | O_CLOEXEC); });
    if (fd < 0) return Failed("open", path);
    return std::unique_ptr<RandomAccessFile>(new UncachedFile(fd, path));
  }

  Result<std::vector<std::string>> List(const std::string& directory) override {
    DIR* stream = opendir(directory.c_str());
    if (stream == nullptr) return Failed("open directory", directory);
    std::vector<std::string> names;
    errno = 0;
    while (const dirent* entry = readdir(stream)) {
      const std::string_view name = entry->d_name;
      if (name != "." && name != "..") names.emplace_back(name);
      errno = 0;
    }
    const int error = errno;
    closedir(stream);
    if (error != 0) return Status::FromErrno("read directory " + directory, error);
    std::sort(names.begin(), names.end());
    return names;
  }

  Result<uint64_t> FileSize(const std::string& path) override {
    struct stat info;
    if (stat(path.c_str(), &info) != 0) return Failed("stat", path);
    return static_cast<uint64_t>(info.st_size);
  }

  Result<bool> Exists(const std::string& path) override {
    struct stat info;
    if (stat(path.c_str(), &info) == 0) return true;
    if (errno == ENOENT || errno == ENOTDIR) return false;
    return Failed("stat", path);
  }

  Status Remove(const std::string& path) override {
    return unlink(path.c_str()) == 0 ? Status::Ok() : Failed("remove", path);
  }

  Status Rename(const std::string& from, const std::string& to) override {
    return rename(from.c_str(), to.c_str()) == 0 ? Status::Ok() : Failed("rename", from);
  }

  Status Truncate(const std::string& path, uint64_t bytes) override {
    const Descriptor fd(Uninterrupted([&] { return open(path.c_str(), O_WRONLY | O_CLOEXEC); }));
    if (fd.get() < 0) return Failed("open", path);
    if (Uninterrupted([&] { return ftruncate(fd.get(), static_cast<off_t>(bytes)); }) != 0) {
      return Failed("truncate", path);
    }
    return fsync(fd.get()) == 0 ? Status::Ok() : Failed("fsync", path);
  }

  // For the owner alone: data, logs and backups have all values, and the hashes of passwords.
  Status CreateDirectory(const std::string& path) override {
    if (mkdir(path.c_str(), 0700) == 0) return Status::Ok();
    if (errno != EEXIST) return Failed("create directory", path);
    struct stat info;
    if (stat(path.c_str(), &info) != 0) return Failed("stat", path);
    if (!S_ISDIR(info.st_mode)) return Status::InvalidArgument(path + " is not a directory");
    return Status::Ok();
  }

  Status RemoveDirectory(const std::string& path) override {
    return rmdir(path.c_str()) == 0 ? Status::Ok() : Failed("remove directory", path);
  }

  Status SyncDirectory(const std::string& path) override {
    const Descriptor fd(
        Uninterrupted([&] { return open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC); }));
    if (fd.get() < 0) return Failed("open directory", path);
    return fsync(fd.get()) == 0 ? Status::Ok() : Failed("fsync directory", path);
  }

  Result<std::unique_ptr<FileLock>> Lock(const std::string& path) override {
    const int fd =
        Uninterrupted([&] { return open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, kFileMode); });
    if (fd < 0) return Failed("open", path);
    auto lock = std::make_unique<PosixFileLock>(fd);
    if (Uninterrupted([&] { return flock(fd, LOCK_EX | LOCK_NB); }) == 0) {
      return std::unique_ptr<FileLock>(std::move(lock));
    }
    if (errno == EWOULDBLOCK) return Status::InvalidArgument(path + " is locked");
    return Failed("lock", path);
  }

  Result<uint64_t> BornNs(const std::string& path) override {
    constexpr uint64_t kNsPerSecond = 1'000'000'000;
    struct statx info;
    if (statx(AT_FDCWD, path.c_str(), 0, STATX_BTIME, &info) != 0) return Failed("stat", path);
    if ((info.stx_mask & STATX_BTIME) == 0) return uint64_t{0};
    return static_cast<uint64_t>(info.stx_btime.tv_sec) * kNsPerSecond + info.stx_btime.tv_nsec;
  }

  Result<uint64_t> FreeBytes(const std::string& path) override {
    struct statvfs info;
    if (statvfs(path.c_str(), &info) != 0) return Failed("statvfs", path);
    return static_cast<uint64_t>(info.f_bavail) * info.f_frsize;
  }

  Status Reserve(const std::string& path, uint64_t bytes) override {
    const Descriptor fd(Uninterrupted(
        [&] { return open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, kFileMode); }));
    if (fd.get() < 0) return Failed("open", path);
    if (Uninterrupted([&] { return fallocate(fd.get(), 0, 0, static_cast<off_t>(bytes)); }) == 0) {
      return Status::Ok();
    }
    const bool unsupported = errno == EOPNOTSUPP;
    const Status status = Failed("fallocate", path);
    return unsupported ? Status::Unsupported(status.message()) : status;
  }

  bool MayReportLate(const std::string& path) override {
    struct statfs info;
    // A directory that isn't there yet will be where its parent is.
    if (statfs(path.c_str(), &info) != 0 && statfs(DirectoryOf(path).c_str(), &info) != 0) {
      return false;
    }
    constexpr std::array<uint32_t, 7> kRemote = {
        NFS_SUPER_MAGIC,  SMB_SUPER_MAGIC, CIFS_SUPER_MAGIC, SMB2_SUPER_MAGIC,
        CEPH_SUPER_MAGIC, V9FS_MAGIC,      FUSE_SUPER_MAGIC};
    return std::find(kRemote.begin(), kRemote.end(), static_cast<uint32_t>(info.f_type)) !=
           kRemote.end();
  }
};

}  // namespace

FileSystem* PosixFileSystem() {
  static auto* files = new PosixFiles;
  return files;
}

}  // namespace holdfast::storage
