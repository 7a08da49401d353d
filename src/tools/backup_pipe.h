// A backup as one stream: the blocks of backup/format.h, in the order in which a server sends them.
// The manifest is last and counts the others, so a stream that was cut is never complete.
//
// Blocks on standard input and output: tools only, one thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "backup/files.h"
#include "base/status.h"

namespace holdfast::server {

// Hands `to`, a backup::Writer or a StreamCheck, the whole blocks that `input` begins with.
Status TakeBlocks(std::string* input, auto* to) {
  size_t taken = 0;
  while (!to->complete() && input->size() - taken >= backup::kBlockHead) {
    const std::string_view rest = std::string_view(*input).substr(taken);
    const Result<uint64_t> bytes = backup::BlockBytes(rest);
    RETURN_IF_ERROR(bytes.status());
    if (bytes.value() > rest.size()) break;
    RETURN_IF_ERROR(to->Take(rest.substr(0, bytes.value())));
    taken += bytes.value();
  }
  input->erase(0, taken);
  return Status::Ok();
}

// The check that blocks make one whole backup. Its methods are those of backup::Writer, but it
// is stricter, since a stream may come from anywhere: no log, groups in rising order, and as many
// keys as the manifest names. It also counts the manifest's bytes, so bytes() is a stream's offset.
class StreamCheck {
 public:
  // `writer` gets each block that has passed; null: none is kept.
  explicit StreamCheck(backup::Writer* writer = nullptr) : writer_(writer) {}

  Status Take(std::string_view bytes);
  bool complete() const { return manifest_.has_value(); }
  const backup::Manifest& manifest() const { return manifest_.value(); }
  uint64_t bytes() const { return bytes_; }
  uint64_t keys() const { return keys_; }

 private:
  Status TakeRecords(const backup::Block& block);
  Status TakeManifest(std::string_view text);

  backup::Writer* const writer_;
  std::map<uint32_t, uint64_t> blocks_;  // by group
  uint64_t bytes_ = 0;
  uint64_t keys_ = 0;
  std::optional<backup::Manifest> manifest_;
};

// Writes to standard output. Fails when that takes nothing for as long as a server waits.
Status WriteStream(std::string_view bytes);
// Reads standard input to its end. Corruption unless that is exactly one backup.
Status ReadStream(StreamCheck* check);

// The backup from standard input, as files in the new data directory, since a restore needs the
// manifest first. They are removed with this, or by the next one if the process was killed.
class Spool {
 public:
  explicit Spool(const std::string& data_directory) : path_(data_directory + "/restoring-input") {}
  ~Spool();

  Status Fill();
  std::string backup_path() const { return path_ + "/backup"; }

 private:
  storage::FileSystem* const fs_ = storage::PosixFileSystem();
  const std::string path_;
  bool made_parent_ = false;
  std::unique_ptr<storage::FileLock> lock_;
};

}  // namespace holdfast::server
