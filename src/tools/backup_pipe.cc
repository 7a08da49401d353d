#include "tools/backup_pipe.h"

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <utility>

#include "backup/backups.h"
#include "base/hash.h"

namespace holdfast::server {

Status StreamCheck::Take(std::string_view bytes) {
  backup::Block block;
  RETURN_IF_ERROR(backup::OpenBlock(bytes, &block));
  RETURN_IF_ERROR(block.group == backup::kManifestGroup ? TakeManifest(block.records)
                                                        : TakeRecords(block));
  bytes_ += bytes.size();
  return writer_ == nullptr ? Status::Ok() : writer_->Take(bytes);
}

Status StreamCheck::TakeRecords(const backup::Block& block) {
  if (block.group > kSlots || blocks_.upper_bound(block.group) != blocks_.end() ||
      block.number != blocks_[block.group]++) {
    return Status::Corruption("a block is missing or out of place");
  }
  return backup::CountKeys(block.records, &keys_);
}

Status StreamCheck::TakeManifest(std::string_view text) {
  Result<backup::Manifest> manifest = backup::DecodeManifest(text);
  RETURN_IF_ERROR(manifest.status());
  const std::vector<backup::Group>& groups = manifest.value().groups;
  std::map<uint32_t, uint64_t> named;
  for (uint32_t i = 0; i < groups.size(); ++i) {
    if (groups[i].blocks > 0) named[i] = groups[i].blocks;
  }
  if (named != blocks_ || manifest.value().keys() + groups.back().keys != keys_) {
    return Status::Corruption("the blocks aren't those that the manifest names");
  }
  manifest_ = std::move(manifest).value();
  return Status::Ok();
}

Status WriteStream(std::string_view bytes) {
  while (!bytes.empty()) {
    pollfd out{STDOUT_FILENO, POLLOUT, 0};
    const int ready = poll(&out, 1, backup::Backups::kIdleMs);
    if (ready == 0) return Status::IoError("standard output has taken nothing for a minute");
    // A longer write may block, and O_NONBLOCK would affect other processes that share the pipe.
    const size_t size = std::min<size_t>(bytes.size(), PIPE_BUF);
    const ssize_t written = ready < 0 ? -1 : write(STDOUT_FILENO, bytes.data(), size);
    if (written < 0 && (errno == EINTR || errno == EAGAIN)) continue;
    if (written < 0) return Status::FromErrno("standard output", errno);
    bytes.remove_prefix(static_cast<size_t>(written));
  }
  return Status::Ok();
}

Status ReadStream(StreamCheck* check) {
  const auto refuse = [check](std::string_view why) {
    return Status::Corruption(fmt::format(
        "standard input is no whole backup: at byte {}, {}. {}", check->bytes(), why,
        check->bytes() == 0 ? "It has to be the output of --backup HOST:PORT -, uncompressed"
                            : "Fetch it again, or take another backup"));
  };
  std::string input;  // at most a block and a piece
  std::string piece(size_t{64} << 10, '\0');
  while (true) {
    pollfd in{STDIN_FILENO, POLLIN, 0};  // it may be non-blocking
    const ssize_t got = poll(&in, 1, -1) < 0 ? -1 : read(STDIN_FILENO, piece.data(), piece.size());
    if (got < 0 && (errno == EINTR || errno == EAGAIN)) continue;
    if (got < 0) return Status::FromErrno("standard input", errno);
    if (got == 0) return check->complete() ? Status::Ok() : refuse("the stream is cut short");
    input.append(piece, 0, static_cast<size_t>(got));
    const Status taken = TakeBlocks(&input, check);
    if (!taken.ok()) return taken.code() == Code::kCorruption ? refuse(taken.message()) : taken;
    if (check->complete() && !input.empty()) return refuse("other bytes follow its end");
  }
}

Status Spool::Fill() {
  const Result<bool> exists = fs_->Exists(storage::DirectoryOf(path_));
  RETURN_IF_ERROR(exists.status());
  made_parent_ = !exists.value();
  RETURN_IF_ERROR(fs_->CreateDirectory(storage::DirectoryOf(path_)));
  RETURN_IF_ERROR(fs_->CreateDirectory(path_));
  Result<std::unique_ptr<storage::FileLock>> locked = fs_->Lock(path_ + "/lock");
  if (locked.status().code() == Code::kInvalidArgument) {
    return Status::InvalidArgument("a backup is being restored there already: name another --dir");
  }
  RETURN_IF_ERROR(locked.status());
  lock_ = std::move(locked).value();
  RETURN_IF_ERROR(storage::RemoveTree(fs_, backup_path()));
  const auto writer = backup::Writer::Begin(fs_, backup_path(), /*free_bytes=*/0);
  RETURN_IF_ERROR(writer.status());
  StreamCheck check(writer.value().get());
  RETURN_IF_ERROR(ReadStream(&check));
  return writer.value()->Finish();
}

Spool::~Spool() {
  if (lock_ != nullptr) (void)storage::RemoveTree(fs_, path_);
  if (made_parent_) (void)fs_->RemoveDirectory(storage::DirectoryOf(path_));  // only if empty
}

}  // namespace holdfast::server
