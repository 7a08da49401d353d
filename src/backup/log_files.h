// The segments of the log that a running node has written since some time: those that it still
// needs, and those that are archived. An I/O thread, one at a time.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "storage/fs/file_system.h"

namespace holdfast::backup {

// Clocks differ, and a segment's time is that of its last write: what is that much older may still
// be needed.
inline constexpr int64_t kMarginMs = 600'000;

// Beside archived segments: names the node's cluster, if it belongs to one.
inline constexpr const char* kClusterFile = "/cluster";

class LogFiles {
 public:
  // `places`: directories, in the order in which segments go through them. `ahead_ms`: how far the
  // time that revisions carry is ahead of the clock.
  LogFiles(storage::FileSystem* fs, std::vector<std::string> places, uint64_t node_id,
           int64_t since_ms, int64_t ahead_ms)
      : fs_(fs),
        places_(std::move(places)),
        node_id_(node_id),
        from_ms_(since_ms - kMarginMs),
        ahead_ms_(ahead_ms) {}

  // Appends the next piece: the file's name with its length, and then what follows in the file.
  // False: there was none left. A segment that is removed meanwhile is left out, or ends early.
  Result<bool> Next(size_t bytes, std::string* piece);

 private:
  Status Find();
  // False: all of its changes are older. True as well when it has none, or can't be read.
  bool MayBeNeeded(const std::string& name) const;
  // Where the frames of the segment end that is being written. Behind them may be what is left of
  // an earlier use of the file (storage/wal/wal.h).
  uint64_t WrittenOf(const std::string& name) const;
  // Of the file, wherever it is by now. Empty: nowhere.
  Result<std::string> Read(const std::string& name, uint64_t offset, size_t bytes) const;

  storage::FileSystem* const fs_;
  const std::vector<std::string> places_;
  const uint64_t node_id_;
  const int64_t from_ms_;
  const int64_t ahead_ms_;
  bool found_ = false;
  std::vector<std::string> names_;  // in reverse order
  uint64_t offset_ = 0;             // in the last of them
  uint64_t newest_bytes_ = 0;       // of the first of them
};

// Where the piece belongs, relative to a directory of logs, and its bytes. Corruption when the name
// is none of a segment.
Status OpenLogPiece(std::string_view piece, std::string* name, std::string_view* bytes);

}  // namespace holdfast::backup
