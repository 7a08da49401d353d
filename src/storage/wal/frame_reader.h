// Reading a file of frames (wal.h describes them) front to back. Used for WAL segments and for the
// logs of LevelDB (storage/store/level_env.h). Only for the .cc files of this folder and its tests.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "base/status.h"
#include "storage/fs/file_system.h"
#include "storage/wal/wal_format.h"

namespace holdfast::storage::wal_internal {

// Reads through a window, so that each byte is read from the disk once. One thread.
class FrameReader {
 public:
  enum class Found {
    kFrame,
    kEnd,      // the end of the file, or zeros up to there
    kInvalid,  // anything else: torn or damaged
  };

  FrameReader(std::unique_ptr<RandomAccessFile> file, uint64_t size, uint64_t seed);

  uint64_t size() const { return size_; }

  // `n` bytes at `offset`, fewer at the end of the file. Valid until the next call.
  // REQUIRES: offset <= size().
  Result<std::string_view> Bytes(uint64_t offset, size_t n);

  // Looks for a frame at `offset`. On kFrame, `records` holds its records (valid until the next
  // call) and `next` is the offset behind it.
  Result<Found> Frame(uint64_t offset, FrameHeader* header, std::string_view* records,
                      uint64_t* next);

  // Whether something behind `offset` proves that `offset` had been durable: a frame at its own
  // place that says so. Of the frame that follows the one at `offset` the header is enough.
  Result<bool> WasDurable(uint64_t offset);

 private:
  Result<Found> End(uint64_t offset);

  std::unique_ptr<RandomAccessFile> file_;
  uint64_t size_;
  uint64_t seed_;
  uint64_t start_ = 0;  // of the window in the file
  std::unique_ptr<char[]> window_;
  size_t window_size_ = 0;
  size_t capacity_ = 0;
};

}  // namespace holdfast::storage::wal_internal
