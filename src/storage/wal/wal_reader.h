// Segments of the log outside of a node: archived ones, and those of nodes that run. Whoever wrote
// them, and however they got there. Nothing is changed. Blocks on the disk.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <string>
#include <vector>

#include "base/status.h"
#include "storage/fs/file_system.h"
#include "storage/wal/wal.h"

namespace holdfast::storage {

struct SegmentFile {
  std::string path;
  uint64_t node_id = 0;
  uint64_t boot = 0;
  uint32_t core = 0;
  uint64_t seq = 0;
};

// The segments in `directory` and in its subdirectories, in order of replay for each node: those of
// a partition are its history.
Result<std::vector<SegmentFile>> FindSegments(FileSystem* fs, const std::string& directory);

// The file of a node as a segment, by its name. False: it is none.
[[nodiscard]] bool ParseSegmentPath(const std::string& path, uint64_t node_id, SegmentFile* file);

// Visits the records of a segment until `visit` fails. Returns where its valid frames end, and in
// `*is_whole` whether nothing stands behind them: the last frame may have been half written when
// the file was copied.
Result<uint64_t> ReadSegment(FileSystem* fs, const SegmentFile& segment,
                             absl::FunctionRef<Status(const WalRecord&)> visit, bool* is_whole);

}  // namespace holdfast::storage
