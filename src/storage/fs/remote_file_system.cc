#include "storage/fs/remote_file_system.h"

#include <algorithm>
#include <list>
#include <mutex>
#include <utility>

#include "base/fields.h"

namespace holdfast::storage {
namespace {

// LevelDB reads and writes 4 KB at a time, too little for a round trip.
constexpr size_t kRemoteChunkBytes = size_t{256} << 10;
constexpr size_t kMostRemoteChunks = 32;

enum class RemoteCall : uint8_t {
  kOpenReader,
  kOpenWriter,
  kRead,
  kWrite,
  kClose,
  kList,
  kSize,
  kExists,
  kRemove,
  kRename,
  kTruncate,
  kMakeDirectory,
  kRemoveDirectory,
  kFreeBytes,
  kLast = kFreeBytes
};

struct FileRequest {
  RemoteCall call = RemoteCall::kWrite;
  std::string path = {};   // below the root
  uint64_t number = 0;     // an offset, a size or an OpenMode
  std::string bytes = {};  // to write, or the new path
  uint64_t file = 0;
  static auto Fields(auto& self) {
    return std::tie(self.call, self.path, self.number, self.bytes, self.file);
  }
};

template <typename T>
Result<std::string> FileReply(const Result<T>& result) {
  RETURN_IF_ERROR(result.status());
  std::string bytes;
  AppendFields(&bytes, result.value());
  return bytes;
}

Result<std::string> FileReply(const Status& status) {
  RETURN_IF_ERROR(status);
  return FileReply<bool>(true);
}

bool StaysBelowRoot(std::string_view path) {
  return path.empty() ||
         (path[0] == '/' && path.find("/..") == path.npos && path.find('\0') == path.npos);
}

class RemoteFileSystem final : public FileSystem {
 public:
  using enum RemoteCall;

  RemoteFileSystem(std::string root, AskFileServer ask)
      : root_(std::move(root)), ask_(std::move(ask)) {}

  Result<std::unique_ptr<WritableFile>> OpenForWriting(const std::string& path,
                                                       OpenMode mode) override {
    const auto file = Ask<uint64_t>({kOpenWriter, Below(path), static_cast<uint64_t>(mode)});
    RETURN_IF_ERROR(file.status());
    const Result<uint64_t> size = FileSize(path);
    RETURN_IF_ERROR(size.status());
    return std::unique_ptr<WritableFile>(new Writer(this, file.value(), size.value()));
  }
  Result<std::unique_ptr<RandomAccessFile>> OpenForReading(const std::string& path) override {
    const auto file = Ask<uint64_t>({kOpenReader, Below(path)});
    RETURN_IF_ERROR(file.status());
    return std::unique_ptr<RandomAccessFile>(new Reader(this, file.value()));
  }
  Result<std::vector<std::string>> List(const std::string& directory) override {
    return Ask<std::vector<std::string>>({kList, Below(directory)});
  }
  Result<uint64_t> FileSize(const std::string& path) override {
    return Ask<uint64_t>({kSize, Below(path)});
  }
  Result<bool> Exists(const std::string& path) override { return Ask({kExists, Below(path)}); }
  Status Remove(const std::string& path) override { return Ask({kRemove, Below(path)}).status(); }
  Status Rename(const std::string& from, const std::string& to) override {
    return Ask({kRename, Below(from), 0, Below(to)}).status();
  }
  Status Truncate(const std::string& path, uint64_t bytes) override {
    return Ask({kTruncate, Below(path), bytes}).status();
  }
  Status CreateDirectory(const std::string& path) override {
    return Ask({kMakeDirectory, Below(path)}).status();
  }
  Status RemoveDirectory(const std::string& path) override {
    return Ask({kRemoveDirectory, Below(path)}).status();
  }
  Status SyncDirectory(const std::string&) override { return Status::Ok(); }
  Result<std::unique_ptr<FileLock>> Lock(const std::string&) override {
    return std::make_unique<FileLock>();
  }
  Result<uint64_t> FreeBytes(const std::string&) override { return Ask<uint64_t>({kFreeBytes}); }

 private:
  class Writer final : public WritableFile {
   public:
    Writer(RemoteFileSystem* fs, uint64_t file, uint64_t size) : fs_(fs), file_(file) {
      append_offset_ = size;
    }
    ~Writer() override { (void)fs_->Ask({.call = kClose, .file = file_}); }
    Status WriteAt(uint64_t offset, std::span<const std::string_view> parts) override {
      for (const std::string_view part : parts) {
        RETURN_IF_ERROR(fs_->Write(file_, std::exchange(offset, offset + part.size()), part));
      }
      return Status::Ok();
    }
    Status Sync() override { return fs_->Flush(); }
    Status Close() override { return fs_->Flush(); }

   private:
    RemoteFileSystem* const fs_;
    const uint64_t file_;
  };

  class Reader final : public RandomAccessFile {
   public:
    Reader(RemoteFileSystem* fs, uint64_t file) : fs_(fs), file_(file) {}
    ~Reader() override { (void)fs_->Ask({.call = kClose, .file = file_}); }
    Result<size_t> Read(uint64_t offset, size_t n, char* buffer) const override {
      return fs_->Read(file_, offset, n, buffer);
    }

   private:
    RemoteFileSystem* const fs_;
    const uint64_t file_;
  };

  struct Chunk {
    std::pair<uint64_t, uint64_t> place;  // the file and the offset
    std::string bytes;
  };

  std::string Below(const std::string& path) const {
    CHECK(path.starts_with(root_));
    return path.substr(root_.size());
  }

  template <typename T = bool>
  Result<T> Ask(const FileRequest& request) {
    const std::lock_guard lock(mutex_);
    RETURN_IF_ERROR(Flush());
    std::string bytes;
    AppendFields(&bytes, request);
    const Result<std::string> reply = ask_(std::move(bytes));
    RETURN_IF_ERROR(reply.status());
    ByteReader in(reply.value());
    T value{};
    if (!ReadFields(&in, &value)) return Status::IoError("a malformed reply about " + root_);
    return value;
  }

  Status Flush() {
    const std::lock_guard lock(mutex_);
    return unsent_.bytes.empty() ? Status::Ok() : Ask(std::exchange(unsent_, {})).status();
  }

  Status Write(uint64_t file, uint64_t offset, std::string_view bytes) {
    const std::lock_guard lock(mutex_);
    for (size_t at = 0; at < bytes.size(); at += kRemoteChunkBytes) {
      if (unsent_.file != file || unsent_.number + unsent_.bytes.size() != offset + at ||
          unsent_.bytes.size() >= kRemoteChunkBytes) {
        RETURN_IF_ERROR(Flush());
        unsent_ = {.number = offset + at, .file = file};
      }
      unsent_.bytes.append(bytes.substr(at, kRemoteChunkBytes));
    }
    return Status::Ok();
  }

  // No file is written while it is open for reading, so chunks stay valid.
  Result<size_t> Read(uint64_t file, uint64_t offset, size_t n, char* buffer) {
    const std::lock_guard lock(mutex_);
    size_t done = 0;
    while (done < n) {
      const size_t within = (offset + done) % kRemoteChunkBytes;
      const std::pair place(file, offset + done - within);
      const auto known = std::ranges::find(chunks_, place, &Chunk::place);
      if (known != chunks_.end()) {
        chunks_.splice(chunks_.begin(), chunks_, known);
      } else {
        auto bytes = Ask<std::string>({.call = kRead, .number = place.second, .file = file});
        RETURN_IF_ERROR(bytes.status());
        if (chunks_.size() == kMostRemoteChunks) chunks_.pop_back();
        chunks_.push_front({place, std::move(bytes).value()});
      }
      if (within >= chunks_.front().bytes.size()) break;
      done += chunks_.front().bytes.copy(buffer + done, n - done, within);
    }
    return done;
  }

  const std::string root_;
  const AskFileServer ask_;
  std::recursive_mutex mutex_;
  FileRequest unsent_;       // a write, which goes before any other request
  std::list<Chunk> chunks_;  // the one that was used last comes first
};

}  // namespace

std::unique_ptr<FileSystem> NewRemoteFileSystem(std::string root, AskFileServer ask) {
  return std::make_unique<RemoteFileSystem>(std::move(root), std::move(ask));
}

Result<std::string> FileServer::Serve(std::string_view bytes) {
  using enum RemoteCall;
  FileRequest request;
  ByteReader in(bytes);
  if (!ReadFields(&in, &request) || !StaysBelowRoot(request.path) ||
      (request.call == kRename && !StaysBelowRoot(request.bytes)) ||
      (request.call == kRead && !readers_.contains(request.file)) ||
      (request.call == kWrite && !writers_.contains(request.file))) {
    return Status::InvalidArgument("a request for something that isn't in " + root_);
  }
  const std::string path = root_ + request.path;
  const auto keep = [this](auto file, auto* files) -> Result<std::string> {
    RETURN_IF_ERROR(file.status());
    (*files)[++opened_] = std::move(file).value();
    return FileReply<uint64_t>(opened_);
  };
  switch (request.call) {
    case kOpenReader:
      return keep(fs_->OpenForReading(path), &readers_);
    case kOpenWriter:
      return keep(fs_->OpenForWriting(path, static_cast<FileSystem::OpenMode>(request.number)),
                  &writers_);
    case kRead: {
      std::string chunk(kRemoteChunkBytes, '\0');
      const auto read = readers_[request.file]->Read(request.number, chunk.size(), chunk.data());
      RETURN_IF_ERROR(read.status());
      chunk.resize(read.value());
      return FileReply<std::string>(std::move(chunk));
    }
    case kWrite: {
      const std::string_view parts[] = {request.bytes};
      return FileReply(writers_[request.file]->WriteAt(request.number, parts));
    }
    case kClose:
      return FileReply<bool>(readers_.erase(request.file) + writers_.erase(request.file) > 0);
    case kList:
      return FileReply(fs_->List(path));
    case kSize:
      return FileReply(fs_->FileSize(path));
    case kExists:
      return FileReply(fs_->Exists(path));
    case kRemove:
      return FileReply(fs_->Remove(path));
    case kRename:
      return FileReply(fs_->Rename(path, root_ + request.bytes));
    case kTruncate:
      return FileReply(fs_->Truncate(path, request.number));
    case kMakeDirectory:
      return FileReply(fs_->CreateDirectory(path));
    case kRemoveDirectory:
      return FileReply(fs_->RemoveDirectory(path));
    case kFreeBytes:
      break;
  }
  return FileReply(fs_->FreeBytes(root_));
}

}  // namespace holdfast::storage
