// LevelDB's tables, open for reading, of which only so many take a descriptor at a time, whatever
// the number of stores: LevelDB itself keeps hundreds open for each of them. Who reads another one
// has it opened anew, and the one that wasn't read for longest is closed. That costs a few
// microseconds.
//
// A file must not be removed or renamed as long as it may be read. LevelDB removes tables that no
// reader needs any more, and stores are renamed when they are closed.
#pragma once

#include <cstddef>
#include <list>
#include <memory>
#include <mutex>
#include <string>

#include "base/status.h"
#include "storage/fs/file_system.h"

namespace holdfast::storage {

// Any thread. Must outlive its files.
class TableFiles {
 public:
  // `most_open` > 0. Each thread that is reading at the moment may have one more.
  TableFiles(FileSystem* fs, size_t most_open);

  // What FileSystem::OpenForReading returns.
  Result<std::unique_ptr<RandomAccessFile>> Open(const std::string& path);

  size_t open() const;

 private:
  class File;
  using Opened = std::shared_ptr<const RandomAccessFile>;

  // The file, opened if it isn't.
  Result<Opened> Use(File* file);
  void Forget(File* file);

  FileSystem* const fs_;
  const size_t most_open_;
  mutable std::mutex mutex_;
  std::list<File*> open_;  // the one that was read last is the first
};

}  // namespace holdfast::storage
