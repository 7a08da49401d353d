#include "redis/snapshot_file.h"

#include <bit>
#include <optional>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "cluster/cut.h"
#include "engine/core.h"
#include "engine/version.h"
#include "rdb/rdb_file.h"
#include "storage/fs/file_system.h"

namespace holdfast::redis {
namespace {

constexpr size_t kPieceBytes = size_t{256} << 10;
// Between two syncs: with more to write at once the disk would hold up the log.
constexpr uint64_t kSyncBytes = uint64_t{4} << 20;
constexpr size_t kFooterBytes = 10;  // of FUNCTION DUMP
constexpr size_t kHeadBytes = 1024;
constexpr const char* kUnfinished = ".tmp";

// Whether there is no such file, or one that may be replaced.
Status CheckReplaceable(storage::FileSystem* fs, const std::string& path) {
  const Result<std::string> head = storage::ReadFileRange(fs, path, 0, kHeadBytes);
  if (head.status().code() == Code::kNotFound) return Status::Ok();
  RETURN_IF_ERROR(head.status());
  if (head.value().find(data::kAboutVersion) != std::string::npos) return Status::Ok();
  return Status::InvalidArgument(
      path +
      " was not written by Holdfast, and its data may be missing here: move it away, or set "
      "dbfilename to another name");
}

void SeeStores(engine::InternalClient* self, data::RdbWriter::Options options,
               absl::AnyInvocable<void(Result<SnapshotParts>)> then) {
  using Part = data::RdbWriter::Part;
  const auto make_viewer = [options = std::move(options),
                            then = std::make_shared<decltype(then)>(std::move(then))](
                               std::shared_ptr<const engine::SlotMap> map) {
    const auto seen = std::make_shared<std::vector<std::optional<Part>>>(map->partitions().size());
    cluster::Viewer viewer;
    viewer.see = [seen](size_t position, std::shared_ptr<storage::Store> store) {
      if (position == seen->size()) return Status::Ok();  // that of the meta group
      Result<Part> part = Part::See(std::move(store));
      if (part.ok()) (*seen)[position].emplace(std::move(part).value());
      return part.status();
    };
    viewer.done = [seen, options, then, map](const Status& status) {
      if (!status.ok()) return (*then)(status);
      SnapshotParts parts{options, {}, map};
      for (std::optional<Part>& part : *seen) parts.stores.push_back(*std::move(part));
      (*then)(std::move(parts));
    };
    return viewer;
  };
  cluster::TakeCut(self, make_viewer);
}

}  // namespace

void SeeSnapshot(engine::InternalClient* self,
                 absl::AnyInvocable<void(Result<SnapshotParts>)> then) {
  self->Call({"FUNCTION", "DUMP"},
             [self, then = std::move(then)](const resp::Reply& reply) mutable {
               if (reply.is_error()) {
                 return then(Status::IoError("the functions can't be read: " + reply.string));
               }
               data::RdbWriter::Options options;
               options.now_ms = self->core->clock().WallMs();
               options.about = {{"redis-ver", std::string(engine::kRedisVersion)},
                                {std::string(data::kAboutVersion), std::string(engine::kVersion)},
                                {"redis-bits", "64"},
                                {"ctime", std::to_string(options.now_ms / 1000)}};
               if (reply.string.size() > kFooterBytes) {
                 options.libraries = reply.string.substr(0, reply.string.size() - kFooterBytes);
               }
               SeeStores(self, std::move(options), std::move(then));
             });
}

Status CheckFileHasAll(const engine::Engine& engine) {
  const uint32_t in_memory = engine.DatabasesInMemory();
  if (in_memory == 0) return Status::Ok();
  return Status::InvalidArgument(
      fmt::format("database {} is in memory only, and a snapshot file would lack its keys: "
                  "holdfast --backup saves the databases on disk, and holdfast --copy copies all",
                  std::countr_zero(in_memory)));
}

SnapshotFile::SnapshotFile(engine::Engine* engine)
    : engine_(engine),
      core_(&engine->core(0)),
      self_(std::make_unique<engine::InternalClient>(core_)) {
  // A server that was killed may have left half a file.
  const std::string name = core_->config().SnapshotName();
  (void)storage::PosixFileSystem()->Remove(engine_->directory() + "/" + name + kUnfinished);
}

SnapshotFile::~SnapshotFile() { thread_.reset(); }

void SnapshotFile::Write(const std::string& name, Done done) {
  keys_ = 0;
  if (thread_ == nullptr) thread_ = std::make_unique<storage::IoThread>("hf-save");
  SeeSnapshot(self_.get(), [this, path = engine_->directory() + "/" + name,
                            done = std::move(done)](Result<SnapshotParts> parts) mutable {
    if (!parts.ok()) return done(parts.status());
    auto writer = std::make_unique<data::RdbWriter>(std::move(parts.value().stores),
                                                    std::move(parts.value().options));
    Job job{std::move(path), engine_->DiskForClients(), std::move(writer)};
    CHECK(thread_->TryPost([this, job = std::move(job), done = std::move(done)]() mutable {
      const Status status = Run(job);
      job.writer.reset();
      core_->PostFromAnyThread([status, done = std::move(done)]() mutable { done(status); });
    }));
  });
}

Status SnapshotFile::Run(const Job& job) {
  storage::FileSystem* fs = storage::PosixFileSystem();
  RETURN_IF_ERROR(CheckReplaceable(fs, job.path));
  const std::string temporary = job.path + kUnfinished;
  Written written;
  Status status = WriteTo(temporary, job, &written);
  if (status.ok()) status = fs->Rename(temporary, job.path);
  if (!status.ok()) {
    // The first fault is the one to report.
    (void)fs->Remove(temporary);
    return status;
  }
  RETURN_IF_ERROR(fs->SyncDirectory(storage::DirectoryOf(job.path)));
  const std::string plain =
      written.plain_keys == 0 ? ""
                              : "; " + std::to_string(written.plain_keys) +
                                    " of them are locks, sessions or sequences, which Redis lacks: "
                                    "they are strings there, with the owner or the last number";
  LogNotice("{} has {} keys now, in {} bytes{}", job.path, written.keys, written.bytes, plain);
  return Status::Ok();
}

Status SnapshotFile::WriteTo(const std::string& path, const Job& job, Written* written) {
  storage::FileSystem* fs = storage::PosixFileSystem();
  *written = {};
  data::RdbWriter& writer = *job.writer;
  auto file = fs->OpenForWriting(path, storage::FileSystem::OpenMode::kTruncate);
  RETURN_IF_ERROR(file.status());
  uint64_t synced = 0;
  for (bool more = true; more;) {
    if (stopped_) return Status::IoError("the server is shutting down");
    std::string chunk;
    const Result<bool> next = writer.Next(kPieceBytes, &chunk);
    RETURN_IF_ERROR(next.status());
    more = next.value();
    if (!writer.requests().empty()) {
      // Only a Redis since 7.4 takes a file with times of elements, so it has them only if there
      // are some.
      writer.Rewind(/*element_times=*/true);
      return WriteTo(path, job, written);
    }
    const Result<uint64_t> free = fs->FreeBytes(path);
    RETURN_IF_ERROR(free.status());
    if (free.value() < job.free_bytes + chunk.size()) {
      return Status::NoSpace("the disk has no room for " + path +
                             ": clients' writes need what is left (disk-reserve-bytes)");
    }
    RETURN_IF_ERROR(file.value()->Append(chunk));
    written->bytes += chunk.size();
    keys_ = writer.keys();
    if (written->bytes - synced < kSyncBytes && more) continue;
    RETURN_IF_ERROR(file.value()->Sync());
    synced = written->bytes;
  }
  written->keys = writer.keys();
  written->plain_keys = writer.plain_keys();
  return file.value()->Close();
}

}  // namespace holdfast::redis
