// A backup on the disk; format.h says what is in its files. Blocks on the disk: an I/O thread or a
// tool, one at a time.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "backup/format.h"
#include "base/status.h"
#include "storage/fs/file_system.h"

namespace holdfast::backup {

// What is in a backup, wherever that is.
class Contents {
 public:
  virtual ~Contents() = default;
  virtual const Manifest& manifest() const = 0;
  // Visits the records of a group in pieces (format.h), until `visit` fails.
  using Visit = absl::FunctionRef<Status(std::string_view records)>;
  virtual Status ForEachBlock(uint32_t group, Visit visit) const = 0;
};

// Writes one. It appears under its name with Finish; until then it is `<directory>.unfinished`,
// which goes when this does.
class Writer {
 public:
  // `free_bytes`: have to stay free on the disk. InvalidArgument: something is there already, or
  // somebody writes one there.
  static Result<std::unique_ptr<Writer>> Begin(storage::FileSystem* fs, std::string directory,
                                               uint64_t free_bytes);
  ~Writer();
  Writer(const Writer&) = delete;
  Writer& operator=(const Writer&) = delete;

  // Takes the next block of a Source, and checks it.
  Status Take(std::string_view block);
  // The manifest has come, and everything that it names.
  bool complete() const { return complete_; }
  // Durably gives the backup its name. `base`: see Manifest. REQUIRES: complete().
  Status Finish(std::optional<Manifest::Base> base = std::nullopt);
  // REQUIRES: complete().
  const Manifest& manifest() const { return manifest_; }
  // Where the log is until Finish.
  std::string log_path() const { return unfinished_ + "/log"; }
  uint64_t bytes() const { return bytes_; }
  uint64_t keys() const { return keys_; }  // so far, with those of the meta group

 private:
  Writer(storage::FileSystem* fs, std::string directory, uint64_t free_bytes)
      : fs_(fs),
        directory_(std::move(directory)),
        unfinished_(directory_ + ".unfinished"),
        free_bytes_(free_bytes) {}
  Status TakeDirectory();
  Status Clear();
  void RemoveLeftovers() const;
  Status TakeRecords(const Block& block, std::string_view bytes);
  Status TakeLog(const Block& block);
  Status CheckBlocks(std::string_view manifest);
  Status Open(const std::string& name);
  Status Append(std::string_view bytes);
  Status Close();

  storage::FileSystem* const fs_;
  const std::string directory_;
  const std::string unfinished_;
  const uint64_t free_bytes_;
  std::unique_ptr<storage::FileLock> lock_;  // of the unfinished directory
  std::unique_ptr<storage::WritableFile> file_;
  std::string segment_;  // of the log, if its file is open
  uint32_t group_ = 0;   // whose file is open
  uint32_t next_ = 0;    // block of it
  uint64_t unsynced_ = 0;
  uint64_t bytes_ = 0;
  uint64_t keys_ = 0;
  std::map<uint32_t, uint64_t> blocks_;  // by group
  bool complete_ = false;
  bool finished_ = false;
  Manifest manifest_;
};

// Reads one. Errors name the file.
class Reader final : public Contents {
 public:
  static Result<Reader> Open(storage::FileSystem* fs, std::string directory);

  const std::string& directory() const { return directory_; }
  std::string log_path() const { return directory_ + "/log"; }
  // Whose logs may go on from it.
  void set_nodes(std::vector<uint64_t> nodes) { manifest_.nodes = std::move(nodes); }

  // ---- Contents
  const Manifest& manifest() const override { return manifest_; }
  Status ForEachBlock(uint32_t group, Visit visit) const override;

 private:
  Reader(storage::FileSystem* fs, std::string directory, Manifest manifest)
      : fs_(fs), directory_(std::move(directory)), manifest_(std::move(manifest)) {}

  storage::FileSystem* fs_;
  std::string directory_;
  Manifest manifest_;
};

}  // namespace holdfast::backup
