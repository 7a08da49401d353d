#include "storage/wal/wal_reader.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/bytes.h"
#include "storage/wal/frame_reader.h"
#include "storage/wal/wal_format.h"

namespace holdfast::storage {
namespace {

using wal_internal::FrameHeader;
using wal_internal::FrameReader;
using wal_internal::HeaderState;
using wal_internal::kSegmentHeaderBytes;
using wal_internal::SegmentId;

constexpr size_t kNodeIdOffset = 16;  // in a segment's header

Status FindIn(FileSystem* fs, const std::string& directory, int depth,
              std::vector<SegmentFile>* found) {
  const Result<std::vector<std::string>> names = fs->List(directory);
  RETURN_IF_ERROR(names.status());
  for (const std::string& name : names.value()) {
    const std::string path = directory + "/" + name;
    SegmentId id;
    if (!wal_internal::ParseSegmentName(name, &id)) {
      if (depth > 0 && fs->List(path).ok()) RETURN_IF_ERROR(FindIn(fs, path, depth - 1, found));
      continue;
    }
    const Result<std::string> header = ReadFileRange(fs, path, 0, kSegmentHeaderBytes);
    // A node's own segments are removed when they aren't needed any more.
    if (header.status().code() == Code::kNotFound) continue;
    RETURN_IF_ERROR(header.status());
    uint64_t previous_end;
    const bool has_id = header.value().size() == kSegmentHeaderBytes;
    if (has_id) id.node_id = LoadFixed64(header.value().data() + kNodeIdOffset);
    if (!has_id || wal_internal::DecodeSegmentHeader(header.value(), id, &previous_end) !=
                       HeaderState::kValid) {
      return Status::Corruption(path + " doesn't begin as a segment of the log does");
    }
    found->push_back({path, id.node_id, id.boot, id.core, id.seq});
  }
  return Status::Ok();
}

}  // namespace

Result<std::vector<SegmentFile>> FindSegments(FileSystem* fs, const std::string& directory) {
  constexpr int kDepth = 2;
  std::vector<SegmentFile> found;
  RETURN_IF_ERROR(FindIn(fs, directory, kDepth, &found));
  const auto place = [](const SegmentFile& file) {
    return std::tie(file.node_id, file.boot, file.core, file.seq);
  };
  std::sort(found.begin(), found.end(),
            [&place](const SegmentFile& a, const SegmentFile& b) { return place(a) < place(b); });
  return found;
}

bool ParseSegmentPath(const std::string& path, uint64_t node_id, SegmentFile* file) {
  SegmentId id;
  if (!wal_internal::ParseSegmentName(path.substr(path.rfind('/') + 1), &id)) return false;
  *file = {path, node_id, id.boot, id.core, id.seq};
  return true;
}

Result<uint64_t> ReadSegment(FileSystem* fs, const SegmentFile& segment,
                             absl::FunctionRef<Status(const WalRecord&)> visit, bool* is_whole) {
  const Result<uint64_t> size = fs->FileSize(segment.path);
  RETURN_IF_ERROR(size.status());
  if (size.value() < kSegmentHeaderBytes) {
    return Status::Corruption(segment.path + " is shorter than its header");
  }
  auto file = fs->OpenForReading(segment.path);
  RETURN_IF_ERROR(file.status());
  const SegmentId id{segment.node_id, segment.boot, segment.core, segment.seq};
  FrameReader reader(std::move(file).value(), size.value(), wal_internal::SegmentSeed(id));
  uint64_t end = kSegmentHeaderBytes;
  while (true) {
    FrameHeader header;
    std::string_view records;
    uint64_t next = 0;
    const Result<FrameReader::Found> found = reader.Frame(end, &header, &records, &next);
    RETURN_IF_ERROR(found.status());
    *is_whole = found.value() == FrameReader::Found::kEnd;
    if (found.value() != FrameReader::Found::kFrame) return end;
    while (!records.empty()) {
      WalRecord record;
      RETURN_IF_ERROR(DecodeWalRecord(&records, &record));
      RETURN_IF_ERROR(visit(record));
    }
    end = next;
  }
}

}  // namespace holdfast::storage
