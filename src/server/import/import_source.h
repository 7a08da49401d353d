// What `holdfast --import` reads: a snapshot file (dump.rdb), an append-only file, which may begin
// with a snapshot, or Redis's folder of both (appendonlydir). Each file may be compressed by gzip.
// Blocks on the disk; one thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "rdb/rdb_file.h"
#include "resp/request_parser.h"
#include "server/import/gzip_file.h"
#include "storage/fs/file_system.h"

namespace holdfast::server {

class ImportSource {
 public:
  enum class Part : uint8_t {
    kKey,      // part() has it
    kLibrary,  // the same
    kIndexes,  // the same
    kCommand,  // command()
    kEnd,
  };

  // `path`: a file, or a folder with a manifest.
  static Result<ImportSource> Open(storage::FileSystem* fs, const std::string& path);

  // The next part of any interest. Errors name the file and the place.
  Result<Part> Next();
  // Valid until the next call.
  const data::RdbReader& part() const { return *reader_; }
  // A command of the append-only file as clients send it, and its words.
  std::string_view command() const { return command_; }
  const resp::RequestParser& words() const { return *parser_; }

  // Which server wrote it, as far as that is said; empty before that has been read.
  const std::string& writer() const { return writer_; }
  // See RdbReader.
  const std::string& losses() const { return losses_; }
  // Bytes behind the last whole command, which a crash of the server has left.
  uint64_t cut_bytes() const { return cut_bytes_; }
  // Of all files together, as they are on disk.
  uint64_t position() const { return done_ + (open_ == nullptr ? 0 : open_->position()); }
  uint64_t size() const { return size_; }

 private:
  struct File {
    std::string path;
    uint64_t size = 0;
  };

  explicit ImportSource(storage::FileSystem* fs) : fs_(fs) {}
  Status AddFile(const std::string& path);
  Status AddManifest(const std::string& path);
  Status OpenNext();
  // Reads on, if the file has more. No length in the file says how much, since it may be damaged.
  Status ReadMore();
  std::string_view Rest() const { return std::string_view(buffer_).substr(at_); }
  bool FileIsOver() const { return at_ == buffer_.size() && all_read_; }
  Result<std::optional<Part>> NextOfSnapshot();
  // Takes what some tools leave behind a snapshot.
  Status SkipEndMark();
  Result<std::optional<Part>> NextCommand();
  Status Damaged(const std::string& what) const;

  storage::FileSystem* fs_;
  std::vector<File> files_;
  uint64_t size_ = 0;
  uint64_t done_ = 0;  // bytes of the files before this one
  size_t file_ = 0;
  std::unique_ptr<GzipFile> open_;  // null before the first and behind the last
  bool all_read_ = false;           // the buffer has the file's end
  bool in_snapshot_ = false;
  std::unique_ptr<data::RdbReader> reader_;
  std::unique_ptr<resp::RequestParser> parser_ = std::make_unique<resp::RequestParser>();
  std::string_view command_;
  std::string writer_;
  std::string losses_;
  uint64_t cut_bytes_ = 0;
  // What the file holds from offset_ on; the first at_ bytes are taken.
  std::string buffer_;
  uint64_t offset_ = 0;
  size_t at_ = 0;
};

}  // namespace holdfast::server
