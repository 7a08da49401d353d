#include "backup/log_files.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <iterator>
#include <set>

#include "base/bytes.h"
#include "base/hlc.h"
#include "data/effect.h"
#include "storage/wal/wal_reader.h"

namespace holdfast::backup {
namespace {

constexpr size_t kNodeDigits = 16;
constexpr std::string_view kSuffix = ".wal";

Result<int64_t> ChangedMs(const std::string& path) {
  std::error_code error;
  const auto time = std::filesystem::last_write_time(path, error);
  if (error == std::errc::no_such_file_or_directory) return Status::NotFound(path);
  if (error) return Status::IoError(path + ": " + error.message());
  const auto since_epoch = std::chrono::file_clock::to_sys(time).time_since_epoch();
  return std::chrono::duration_cast<std::chrono::milliseconds>(since_epoch).count();
}

}  // namespace

Status LogFiles::Find() {
  // A file that moves on while this looks is seen in one place at least.
  std::set<std::string> names;
  std::string first;  // that was written to since then
  for (const std::string& place : places_) {
    const Result<std::vector<std::string>> listed = fs_->List(place);
    if (listed.status().code() == Code::kNotFound) continue;
    RETURN_IF_ERROR(listed.status());
    for (const std::string& name : listed.value()) {
      if (!name.ends_with(kSuffix)) continue;
      names.insert(name);
      const Result<int64_t> changed_ms = ChangedMs(place + "/" + name);
      const bool is_recent = !changed_ms.ok() || changed_ms.value() >= from_ms_;
      if (is_recent && (first.empty() || name < first)) first = name;
    }
  }
  // Names are in the order of the log. If the clock was set back, files have times before those of
  // older ones. Revisions never go back, so they tell how much earlier the log has to begin.
  auto begin = first.empty() ? names.end() : names.find(first);
  while (begin != names.begin() && MayBeNeeded(*std::prev(begin))) --begin;
  names_.assign(begin, names.end());
  if (!names_.empty()) newest_bytes_ = WrittenOf(names_.back());
  std::reverse(names_.begin(), names_.end());
  found_ = true;
  return Status::Ok();
}

bool LogFiles::MayBeNeeded(const std::string& name) const {
  for (const std::string& place : places_) {
    storage::SegmentFile segment;
    if (!storage::ParseSegmentPath(place + "/" + name, node_id_, &segment)) return true;
    int64_t last_ms = 0;
    const auto note = [&](const storage::WalRecord& record) {
      if (record.kind != storage::WalKind::kData) return Status::Ok();
      const Result<uint64_t> revision = data::RevisionOf(record.payload);
      RETURN_IF_ERROR(revision.status());
      if (revision.value() == 0) return Status::Ok();  // it was only read
      last_ms = std::max(last_ms, HybridLogicalClock::WallMsOf(revision.value()) - ahead_ms_);
      return last_ms >= from_ms_ ? Status::InvalidArgument("that is enough") : Status::Ok();
    };
    bool is_whole;
    const Result<uint64_t> read = storage::ReadSegment(fs_, segment, note, &is_whole);
    if (read.status().code() == Code::kNotFound) continue;
    return !read.ok() || last_ms == 0;
  }
  return false;  // it was removed meanwhile
}

uint64_t LogFiles::WrittenOf(const std::string& name) const {
  storage::SegmentFile segment;
  if (!storage::ParseSegmentPath(places_.front() + "/" + name, node_id_, &segment))
    return UINT64_MAX;
  bool is_whole;
  const Result<uint64_t> end = storage::ReadSegment(
      fs_, segment, [](const storage::WalRecord&) { return Status::Ok(); }, &is_whole);
  // One that was cut or moved meanwhile has nothing behind its frames.
  return end.ok() ? end.value() : UINT64_MAX;
}

Result<std::string> LogFiles::Read(const std::string& name, uint64_t offset, size_t bytes) const {
  for (const std::string& place : places_) {
    Result<std::string> read = storage::ReadFileRange(fs_, place + "/" + name, offset, bytes);
    if (read.status().code() != Code::kNotFound) return read;
  }
  return std::string();
}

Result<bool> LogFiles::Next(size_t bytes, std::string* piece) {
  if (!found_) RETURN_IF_ERROR(Find());
  for (; !names_.empty(); names_.pop_back(), offset_ = 0) {
    const uint64_t left = names_.size() == 1 ? newest_bytes_ - offset_ : UINT64_MAX;
    const Result<std::string> read = Read(names_.back(), offset_, std::min<uint64_t>(bytes, left));
    RETURN_IF_ERROR(read.status());
    if (read.value().empty()) continue;
    AppendLengthPrefixed(piece, fmt::format("{:016x}/{}", node_id_, names_.back()));
    piece->append(read.value());
    offset_ += read.value().size();
    return true;
  }
  return false;
}

Status OpenLogPiece(std::string_view piece, std::string* name, std::string_view* bytes) {
  ByteReader in(piece);
  std::string_view path;
  const auto fits = [](char c) {
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f') || c == '-';
  };
  if (!in.ReadLengthPrefixed(&path) || path.size() <= kNodeDigits + 1 + kSuffix.size() ||
      path[kNodeDigits] != '/' || !path.ends_with(kSuffix) ||
      !std::ranges::all_of(path.substr(0, kNodeDigits), fits) ||
      !std::ranges::all_of(
          path.substr(kNodeDigits + 1, path.size() - kNodeDigits - 1 - kSuffix.size()), fits)) {
    return Status::Corruption("a piece of the log has no name");
  }
  *name = path;
  *bytes = piece.substr(piece.size() - in.rest().size());
  return Status::Ok();
}

}  // namespace holdfast::backup
