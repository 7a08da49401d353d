#include "backup/log_mover.h"

#include <algorithm>
#include <filesystem>
#include <utility>
#include <vector>

#include "backup/log_files.h"
#include "base/clock.h"
#include "base/log.h"
#include "storage/fs/file_system.h"

namespace holdfast::backup {
namespace {

// A file that takes longer is a failure.
constexpr int64_t kSlowMs = 30'000;
constexpr size_t kCopyBytes = size_t{1} << 20;

// To another file system. The time of the last change stays.
Status CopyDurably(storage::FileSystem* fs, const std::string& from, const std::string& to) {
  const Result<uint64_t> size = fs->FileSize(from);
  RETURN_IF_ERROR(size.status());
  const std::string temporary = to + ".tmp";
  auto file = fs->OpenForWriting(temporary, storage::FileSystem::OpenMode::kTruncate);
  RETURN_IF_ERROR(file.status());
  for (uint64_t at = 0; at < size.value(); at += kCopyBytes) {
    const Result<std::string> piece = storage::ReadFileRange(fs, from, at, kCopyBytes);
    RETURN_IF_ERROR(piece.status());
    RETURN_IF_ERROR(file.value()->Append(piece.value()));
  }
  RETURN_IF_ERROR(file.value()->Sync());
  RETURN_IF_ERROR(file.value()->Close());
  std::error_code error;
  const auto changed = std::filesystem::last_write_time(from, error);
  if (!error) std::filesystem::last_write_time(temporary, changed, error);
  if (error) return Status::IoError(temporary + ": " + error.message());
  return fs->Rename(temporary, to);
}

Result<bool> AreEqual(storage::FileSystem* fs, const std::string& a, const std::string& b) {
  for (uint64_t at = 0;; at += kCopyBytes) {
    const Result<std::string> of_a = storage::ReadFileRange(fs, a, at, kCopyBytes);
    RETURN_IF_ERROR(of_a.status());
    const Result<std::string> of_b = storage::ReadFileRange(fs, b, at, kCopyBytes);
    RETURN_IF_ERROR(of_b.status());
    if (of_a.value() != of_b.value()) return false;
    if (of_a.value().empty()) return true;
  }
}

}  // namespace

LogMover::LogMover(std::string outbox, std::string archive, std::string own,
                   const storage::Identity& identity)
    : outbox_(std::move(outbox)),
      archive_(std::move(archive)),
      own_(std::move(own)),
      identity_(identity) {}

void LogMover::MoveAll() {
  const Result<std::vector<std::string>> names = storage::PosixFileSystem()->List(outbox_);
  Status status = names.status();
  moving_since_ms_ = SystemClock()->MonotonicMs();
  // Somebody may have moved it away since.
  const Result<bool> is_there = storage::PosixFileSystem()->Exists(own_);
  has_place_ &= is_there.ok() && is_there.value();
  if (status.ok() && !names.value().empty() && !has_place_) {
    status = TakePlace();
    has_place_ = status.ok();
  }
  for (size_t i = 0; status.ok() && i < names.value().size() && !stopped_; ++i) {
    moving_since_ms_ = SystemClock()->MonotonicMs();
    status = Move(names.value()[i]);
  }
  moving_since_ms_ = 0;
  // The process may be about to end; or what waited has gone without being archived.
  if (stopped_ || (status.ok() && names.value().empty())) return;
  if (!status.ok() && last_error_ != status.message()) {
    LogWarning("the log isn't archived: {}", status.message());
  } else if (status.ok() && failed_) {
    LogNotice("the log is archived again");
  }
  last_error_ = status.message();
  failed_ = !status.ok();
}

// A data directory may have been put back from a copy. What the node wrote after that was made is
// of no use for a backup that comes now, and must not get mixed up with what it writes.
Status LogMover::CheckIsSuccessor() const {
  const Result<std::vector<std::string>> archived = storage::PosixFileSystem()->List(own_);
  if (archived.status().code() == Code::kNotFound) return Status::Ok();
  RETURN_IF_ERROR(archived.status());
  // Names begin with the number of the node's start, in as many digits.
  const std::string boot = fmt::format("{:016x}-", identity_.boot);
  const bool is_there = std::ranges::any_of(archived.value(), [&boot](const std::string& name) {
    return name.ends_with(".wal") && name >= boot;
  });
  return is_there ? PutBack() : Status::Ok();
}

Status LogMover::PutBack() const {
  return Status::InvalidArgument(
      own_ +
      " has the log of a later state of this node, whose data directory seems to have been "
      "put back from a copy: move that out of " +
      archive_ + ", and make a new backup");
}

Status LogMover::TakePlace() {
  storage::FileSystem* fs = storage::PosixFileSystem();
  // Later on the archive may have been away for a while, with what this run has put there.
  if (!is_successor_) RETURN_IF_ERROR(CheckIsSuccessor());
  is_successor_ = true;
  RETURN_IF_ERROR(fs->CreateDirectory(archive_));
  RETURN_IF_ERROR(fs->CreateDirectory(own_));
  const uint64_t cluster_id = identity_.cluster_id;
  if (cluster_id == 0) return Status::Ok();
  return storage::WriteFileAtomically(fs, own_ + kClusterFile, fmt::format("{:016x}", cluster_id));
}

Status LogMover::Move(const std::string& name) const {
  storage::FileSystem* fs = storage::PosixFileSystem();
  const std::string from = outbox_ + "/" + name;
  const std::string to = own_ + "/" + name;
  // Restarts hide from CheckIsSuccessor that the directory was put back. But both histories begin
  // with a segment of the same name.
  const Result<bool> is_taken = fs->Exists(to);
  RETURN_IF_ERROR(is_taken.status());
  if (is_taken.value()) {
    const Result<bool> is_same = AreEqual(fs, from, to);
    RETURN_IF_ERROR(is_same.status());
    if (!is_same.value()) return PutBack();
  }
  if (!fs->Rename(from, to).ok()) {
    const Result<bool> is_left = fs->Exists(from);
    if (is_left.ok() && !is_left.value()) return Status::Ok();  // swept
    RETURN_IF_ERROR(CopyDurably(fs, from, to));
    RETURN_IF_ERROR(fs->SyncDirectory(own_));
    return fs->Remove(from);
  }
  return fs->SyncDirectory(own_);
}

bool LogMover::failed() const {
  const int64_t since_ms = moving_since_ms_;
  return failed_ || (since_ms != 0 && SystemClock()->MonotonicMs() - since_ms > kSlowMs);
}

}  // namespace holdfast::backup
