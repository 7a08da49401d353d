// A file that may be compressed by gzip, read from its beginning to its end. Blocks on the disk;
// one thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "base/status.h"

struct gzFile_s;

namespace holdfast::server {

class GzipFile {
 public:
  static Result<std::unique_ptr<GzipFile>> Open(const std::string& path);
  ~GzipFile();
  GzipFile(const GzipFile&) = delete;
  GzipFile& operator=(const GzipFile&) = delete;

  // Reads the next `n` bytes of what was compressed; fewer only at its end. Corruption: it is
  // damaged, or ends too early.
  Result<size_t> Read(size_t n, char* buffer);
  // How much of the file itself has been read.
  uint64_t position() const;

 private:
  GzipFile(std::string path, gzFile_s* file) : path_(std::move(path)), file_(file) {}

  const std::string path_;
  gzFile_s* const file_;
};

}  // namespace holdfast::server
