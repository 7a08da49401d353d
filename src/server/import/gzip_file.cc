#include "server/import/gzip_file.h"

#include <zlib.h>

#include <algorithm>
#include <cerrno>

namespace holdfast::server {

Result<std::unique_ptr<GzipFile>> GzipFile::Open(const std::string& path) {
  gzFile_s* const file = gzopen(path.c_str(), "rbe");
  if (file == nullptr) return Status::FromErrno("open " + path, errno);
  gzbuffer(file, 1 << 18);
  return std::unique_ptr<GzipFile>(new GzipFile(path, file));
}

GzipFile::~GzipFile() { gzclose(file_); }

Result<size_t> GzipFile::Read(size_t n, char* buffer) {
  constexpr size_t kMostAtOnce = size_t{1} << 30;
  size_t got = 0;
  while (got < n) {
    const int read =
        gzread(file_, buffer + got, static_cast<unsigned>(std::min(n - got, kMostAtOnce)));
    int error = Z_OK;
    const char* const text = gzerror(file_, &error);
    if (error == Z_ERRNO) return Status::FromErrno("read " + path_, errno);
    if (read < 0 || error != Z_OK) return Status::Corruption(path_ + " is damaged: " + text);
    if (read == 0) break;
    got += static_cast<size_t>(read);
  }
  return got;
}

uint64_t GzipFile::position() const { return static_cast<uint64_t>(gzoffset(file_)); }

}  // namespace holdfast::server
