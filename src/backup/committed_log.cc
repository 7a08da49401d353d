#include "backup/committed_log.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

#include "backup/log_files.h"
#include "raft/membership.h"

namespace holdfast::backup {
namespace {

bool IsEntry(const storage::WalRecord& record) {
  return record.index != 0 && record.kind != storage::WalKind::kReset;
}

bool IsOfCluster(storage::FileSystem* fs, const std::string& segment, uint64_t cluster_id) {
  if (cluster_id == 0) return false;
  const Result<std::string> told =
      storage::ReadFile(fs, storage::DirectoryOf(segment) + kClusterFile);
  return told.ok() && told.value() == fmt::format("{:016x}", cluster_id);
}

}  // namespace

Result<CommittedLog> CommittedLog::Open(storage::FileSystem* fs,
                                        const std::vector<std::string>& directories,
                                        const Manifest& manifest) {
  CommittedLog log;
  log.fs_ = fs;
  log.terms_.resize(manifest.groups.size());
  std::vector<storage::SegmentFile> all;
  for (const std::string& directory : directories) {
    const Result<std::vector<storage::SegmentFile>> found = storage::FindSegments(fs, directory);
    if (found.status().code() == Code::kNotFound) {
      return Status::NotFound("there is no log " + directory);
    }
    RETURN_IF_ERROR(found.status());
    all.insert(all.end(), found.value().begin(), found.value().end());
  }
  // The archive tells who is of the same cluster, and the logs of members tell who has joined.
  std::set<uint64_t> nodes(manifest.nodes.begin(), manifest.nodes.end());
  for (const storage::SegmentFile& segment : all) {
    if (IsOfCluster(fs, segment.path, manifest.cluster_id)) nodes.insert(segment.node_id);
  }
  std::set<uint64_t> read;
  while (read != nodes) {
    const std::set<uint64_t> present = nodes;
    for (const storage::SegmentFile& segment : all) {
      const bool is_new = present.contains(segment.node_id) && !read.contains(segment.node_id);
      if (is_new) RETURN_IF_ERROR(log.NoteSegment(segment, &nodes));
    }
    read = present;
  }
  for (const storage::SegmentFile& segment : all) {
    if (nodes.contains(segment.node_id)) log.segments_.push_back(segment);
  }
  return log;
}

Status CommittedLog::NoteSegment(const storage::SegmentFile& segment, std::set<uint64_t>* nodes) {
  bool is_whole = true;
  const Result<uint64_t> end = storage::ReadSegment(
      fs_, segment, [&](const storage::WalRecord& record) { return Note(record, nodes); },
      &is_whole);
  if (!end.ok()) return Status(end.status().code(), segment.path + ": " + end.status().message());
  if (!is_whole && damage_.empty()) {
    damage_ = segment.path + " can't be read from byte " + std::to_string(end.value()) + " on";
  }
  return Status::Ok();
}

// Terms never go down within a log. So an entry of a later term, at an index or before it, shows
// that what an earlier term had there is void.
Status CommittedLog::Note(const storage::WalRecord& record, std::set<uint64_t>* nodes) {
  if (record.partition >= terms_.size()) {
    return Status::InvalidArgument("it is of a cluster with more partitions than the backup");
  }
  if (!IsEntry(record)) return Status::Ok();
  std::map<uint64_t, uint64_t>& terms = terms_[record.partition];
  uint64_t& first = terms.try_emplace(record.term, record.index).first->second;
  first = std::min(first, record.index);
  if (record.kind != storage::WalKind::kConfiguration) return Status::Ok();
  const Result<raft::Membership> members = raft::DecodeMembership(std::string(record.payload));
  RETURN_IF_ERROR(members.status());
  for (const auto* ids : {&members.value().voters, &members.value().learners}) {
    nodes->insert(ids->begin(), ids->end());
  }
  return Status::Ok();
}

bool CommittedLog::IsVoid(const storage::WalRecord& record) const {
  const std::map<uint64_t, uint64_t>& terms = terms_[record.partition];
  return std::any_of(terms.upper_bound(record.term), terms.end(),
                     [&record](const auto& term) { return term.second <= record.index; });
}

Status CommittedLog::Walk(
    std::vector<Progress>* places,
    absl::FunctionRef<Status(const storage::WalRecord& entry, Progress* place)> take,
    std::vector<std::string>* idle) const {
  std::vector<char> used(segments_.size());
  size_t segment = 0;
  bool skipped = false;
  bool moved = false;
  const auto next = [&](const storage::WalRecord& record) {
    Progress& place = (*places)[record.partition];
    if (!IsEntry(record) || place.arrived || record.index <= place.at.index ||
        record.term < place.at.term || IsVoid(record)) {
      return Status::Ok();
    }
    place.has_gap = record.index > place.at.index + 1;
    skipped |= place.has_gap;
    if (place.has_gap) return Status::Ok();
    const Status taken = take(record, &place);
    if (taken.ok() && !place.arrived) {
      place.at = {record.index, record.term};
      used[segment] = 1;
      moved = true;
    }
    return taken;
  };
  // What one log lacks may be in another one that is read after it.
  do {
    skipped = moved = false;
    for (Progress& place : *places) place.has_gap = false;
    for (segment = 0; segment < segments_.size(); ++segment) {
      bool is_whole;
      RETURN_IF_ERROR(storage::ReadSegment(fs_, segments_[segment], next, &is_whole).status());
    }
  } while (skipped && moved);
  for (size_t i = 0; i < used.size() && idle != nullptr; ++i) {
    if (used[i] == 0) idle->push_back(segments_[i].path);
  }
  return Status::Ok();
}

}  // namespace holdfast::backup
