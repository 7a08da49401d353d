// Writing a stream of segments, and removing them again.
#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/clock.h"
#include "storage/wal/wal.h"
#include "storage/wal/wal_format.h"

namespace holdfast::storage {

using wal_internal::AlignUp;
using wal_internal::FrameHeader;
using wal_internal::kFrameHeaderBytes;
using wal_internal::kSegmentHeaderBytes;
using wal_internal::SegmentId;

namespace {

// A frame that makes the file grow is written together with zeros up to the next multiple of this.
// fdatasync of a write that changes neither size nor extents skips the file system's journal.
// Measured on ext4, write + fdatasync in a loop, mean / p99 in microseconds:
//
//                          4 KiB frames   16 KiB frames
//     growing                163 / 237       157 / 242
//     fallocate              162 / 228
//     zeros ahead, 64 KiB     91 / 216       121 / 249
//     zeros ahead, 256 KiB    88 / 326       145 / 1007
//     zeros ahead, 1 MiB     110 / 165 (p99.9 2.8 ms)
//     whole file zeroed       87 / 143        88 / 136
//
// fallocate does not help: turning an unwritten extent into a written one is journalled as well.
// Larger steps cost latency. A segment that is used again needs none.
constexpr uint64_t kFillBytes = 64 << 10;
// With less room on the disk no spare segment is kept.
constexpr uint64_t kAmpleBytes = uint64_t{4} << 30;

// Zeros for filling, alignment included.
const std::string& Zeros() {
  static const auto* zeros = new std::string(kFillBytes + wal_internal::kAlignment, '\0');
  return *zeros;
}

}  // namespace

WalWriter::WalWriter(FileSystem* fs, std::string directory, const WalIdentity& identity,
                     const WalOptions& options)
    : fs_(fs), directory_(std::move(directory)), identity_(identity), options_(options) {}

WalWriter::~WalWriter() = default;

Result<std::unique_ptr<WalWriter>> WalWriter::Create(FileSystem* fs, const std::string& directory,
                                                     const WalIdentity& identity,
                                                     const WalOptions& options,
                                                     const HardStates& hard_states) {
  CHECK(identity.node_id != 0 && identity.boot != 0 && identity.core < 65536);
  RETURN_IF_ERROR(fs->CreateDirectory(directory));
  RETURN_IF_ERROR(fs->SyncDirectory(DirectoryOf(directory)));
  std::unique_ptr<WalWriter> writer(new WalWriter(fs, directory, identity, options));
  writer->hard_states_ = hard_states;
  RETURN_IF_ERROR(writer->StartSegment());
  if (options.old_segments != nullptr) options.old_segments->TakeOver(hard_states);
  return writer;
}

Status WalWriter::Die(Status status) {
  CHECK(!status.ok());
  if (status_.ok()) status_ = std::move(status);
  file_.reset();
  return status_;
}

// The file gets its name when the header and the hard states are durable: that the first segment of
// a boot exists ends what is known of older ones, also of a damaged end (WalDamage).
Status WalWriter::StartSegment() {
  const SegmentId id{identity_.node_id, identity_.boot, identity_.core, next_seq_};
  active_ = WalSegment();
  active_.path = directory_ + "/" + wal_internal::SegmentName(id.boot, id.core, id.seq);
  active_.boot = id.boot;
  active_.core = id.core;
  active_.seq = id.seq;
  const std::string unnamed = active_.path + ".tmp";
  auto file = OpenSegmentFile(unnamed);
  if (!file.ok()) return Die(file.status());
  file_ = std::move(file).value();
  seed_ = wal_internal::SegmentSeed(id);
  ++next_seq_;

  const std::string header = wal_internal::EncodeSegmentHeader(id, previous_end_);
  Status status = file_->WriteAt(0, {{header}});
  end_ = kSegmentHeaderBytes;
  filled_ = std::max(filled_, end_);
  synced_ = 0;
  has_frames_ = false;
  WalBatch batch;
  wal_internal::AddHardStates(hard_states_, &batch);
  if (status.ok() && !batch.empty()) {
    std::vector<std::string_view> records;
    batch.AppendTo(&records);
    status = WriteFrame(records, batch.bytes());
  }
  if (status.ok()) status = file_->Sync();
  if (status.ok()) status = file_->Close();
  if (status.ok()) status = fs_->Rename(unnamed, active_.path);
  if (status.ok()) status = fs_->SyncDirectory(directory_);
  if (!status.ok()) return Die(std::move(status));
  using Mode = FileSystem::OpenMode;
  const bool is_direct = options_.sync && options_.block_bytes == FileSystem::kBlockBytes;
  file = fs_->OpenForWriting(active_.path, is_direct ? Mode::kDirect : Mode::kKeep);
  if (!file.ok()) return Die(file.status());
  file_ = std::move(file).value();
  ++syncs_;
  synced_ = end_;
  return Status::Ok();
}

Result<std::unique_ptr<WritableFile>> WalWriter::OpenSegmentFile(const std::string& path) {
  has_leftovers_ = !spares_.empty();
  filled_ = has_leftovers_ ? spares_.back().bytes : 0;
  if (!has_leftovers_) return fs_->OpenForWriting(path, FileSystem::OpenMode::kCreateNew);
  RETURN_IF_ERROR(fs_->Rename(spares_.back().path, path));
  spares_.pop_back();
  return fs_->OpenForWriting(path, FileSystem::OpenMode::kKeep);
}

Status WalWriter::CutLeftovers() {
  if (!std::exchange(has_leftovers_, false) || filled_ == end_) return Status::Ok();
  filled_ = end_;
  return fs_->Truncate(active_.path, end_);
}

// The next segment may only exist when this one is durable (rule 2 of the torn tail).
Status WalWriter::FinishSegment() {
  if (synced_ != end_) {
    const Status status = file_->Sync();
    if (!status.ok()) return Die(status);
    ++syncs_;
  }
  Status status = file_->Close();
  if (status.ok()) status = CutLeftovers();
  if (!status.ok()) return Die(std::move(status));
  file_.reset();
  previous_end_ = end_;
  active_.bytes = filled_;
  complete_.push_back(std::move(active_));
  return Status::Ok();
}

// Writes one frame at end_ and moves end_ behind it. Does not sync.
Status WalWriter::WriteFrame(std::span<const std::string_view> records, size_t bytes) {
  FrameHeader header;
  header.length = static_cast<uint32_t>(bytes);
  header.synced_offset = synced_;
  header.checksum = wal_internal::ChecksumRecords(seed_, end_, records);
  const std::string encoded = wal_internal::EncodeFrameHeader(seed_, end_, header);

  const uint64_t records_end = end_ + kFrameHeaderBytes + bytes;
  const uint64_t frame_end = AlignUp(records_end);
  // A large frame pays for its growth anyway.
  const bool fills = frame_end > filled_ && frame_end - end_ < kFillBytes;
  const uint64_t unit = fills ? kFillBytes : options_.sync ? options_.block_bytes : 1;
  const uint64_t write_end = (frame_end + unit - 1) / unit * unit;
  std::vector<std::string_view> parts;
  parts.reserve(records.size() + 2);
  parts.push_back(encoded);
  parts.insert(parts.end(), records.begin(), records.end());
  parts.push_back(std::string_view(Zeros()).substr(0, write_end - records_end));
  RETURN_IF_ERROR(file_->WriteAt(end_, parts));
  end_ = frame_end;
  filled_ = std::max(filled_, write_end);
  return Status::Ok();
}

Status WalWriter::Append(std::span<const WalBatch> batches) {
  while (!batches.empty()) {
    uint64_t bytes = batches[0].bytes();
    size_t count = 1;
    while (count < batches.size() && bytes + batches[count].bytes() <= options_.frame_bytes) {
      bytes += batches[count++].bytes();
    }
    RETURN_IF_ERROR(AppendTogether(batches.first(count), bytes));
    batches = batches.subspan(count);
  }
  return status_;
}

Status WalWriter::AppendTogether(std::span<const WalBatch> batches, uint64_t bytes) {
  if (!status_.ok()) return status_;
  if (bytes == 0) return Status::Ok();
  if (bytes > UINT32_MAX) {
    return Status::InvalidArgument("a frame of " + std::to_string(bytes) + " bytes is too large");
  }
  // A segment holds one frame at least, however large that is.
  const bool has_room = AlignUp(end_ + kFrameHeaderBytes + bytes) <= options_.segment_bytes;
  if (!has_room && has_frames_) {
    RETURN_IF_ERROR(FinishSegment());
    RETURN_IF_ERROR(StartSegment());
  }
  return AppendFrame(batches, bytes);
}

Status WalWriter::AppendFrame(std::span<const WalBatch> batches, size_t bytes) {
  std::vector<std::string_view> records;
  records.reserve(batches.size());
  for (const WalBatch& batch : batches) batch.AppendTo(&records);
  Status status = WriteFrame(records, bytes);
  if (status.ok() && options_.sync) {
    const int64_t begin_ns = SystemClock()->MonotonicNs();
    status = file_->Sync();
    sync_times_.Add(SystemClock()->MonotonicNs() - begin_ns);
    ++syncs_;
    synced_ = end_;
  }
  if (!status.ok()) return Die(std::move(status));
  has_frames_ = true;
  Remember(batches);
  return Status::Ok();
}

// Only now, because removal may rely on a record once it is durable.
void WalWriter::Remember(std::span<const WalBatch> batches) {
  for (const WalBatch& batch : batches) {
    for (const WalBatch::Run& run : batch.runs()) {
      wal_internal::AddRun(&active_, run);
      const auto [last, first_time] = last_index_.try_emplace(run.partition, 0);
      if (first_time || run.first <= last->second) {
        wal_internal::ReplaceEntries(complete_, run.partition, run.first);
        if (options_.old_segments != nullptr) {
          options_.old_segments->Replace(run.partition, run.first);
        }
      }
      last->second = run.last;
    }
    for (const auto& [partition, state] : batch.hard_states()) hard_states_[partition] = state;
  }
}

Status WalWriter::Rotate() {
  if (!status_.ok()) return status_;
  if (has_frames_) {
    RETURN_IF_ERROR(FinishSegment());
    RETURN_IF_ERROR(StartSegment());
  }
  return RemoveObsolete({});
}

Status WalWriter::NoteSynced(bool durable) {
  if (!status_.ok()) return status_;
  if (note_ == nullptr) {
    auto note = fs_->OpenForWriting(wal_internal::SyncedNotePath(directory_, identity_.core),
                                    FileSystem::OpenMode::kKeep);
    if (!note.ok()) return Die(note.status());
    note_ = std::move(note).value();
    Status status = fs_->SyncDirectory(directory_);
    if (!status.ok()) return Die(std::move(status));
  }
  if (noted_seq_ != active_.seq || noted_offset_ != synced_) {
    wal_internal::SyncedNote note;
    note.segment = {identity_.node_id, identity_.boot, identity_.core, active_.seq};
    note.offset = synced_;
    for (const auto& [partition, state] : hard_states_) note.term = std::max(note.term, state.term);
    const std::string bytes = wal_internal::EncodeSyncedNote(note);
    Status status = note_->WriteAt(0, {{bytes}});
    if (!status.ok()) return Die(std::move(status));
    noted_seq_ = active_.seq;
    noted_offset_ = synced_;
    note_is_durable_ = false;
  }
  if (!durable || note_is_durable_) return Status::Ok();
  Status status = note_->Sync();
  if (!status.ok()) return Die(std::move(status));
  note_is_durable_ = true;
  return Status::Ok();
}

Status WalWriter::RemoveObsolete(const AppliedIndexes& applied) {
  if (!status_.ok()) return status_;
  for (const auto& [partition, index] : applied) {
    uint64_t& known = applied_[partition];
    known = std::max(known, index);
    if (index == UINT64_MAX) hard_states_.erase(partition);
  }
  OldSegments* const old = options_.old_segments.get();
  Status status = old == nullptr ? Status::Ok() : old->RemoveObsolete(applied);
  const Result<uint64_t> free =
      options_.spare_segments == 0 ? uint64_t{0} : fs_->FreeBytes(directory_);
  const bool has_room = free.ok() && free.value() >= kAmpleBytes;
  if (status.ok() && !has_room) status = RemoveSpares();
  if (status.ok()) {
    status = wal_internal::RemoveSegments(
        fs_, directory_, options_.outbox, &complete_, applied_,
        [old](uint32_t partition) { return old == nullptr ? 0 : old->Highest(partition); },
        [this, has_room](const WalSegment& segment) { return RemoveOrSpare(segment, has_room); });
  }
  // Last, because it may need the room that has become free. An older note is true as well.
  if (status.ok() && options_.notes_applied) (void)NoteApplied(applied);
  return status.ok() ? Status::Ok() : Die(std::move(status));
}

Status WalWriter::NoteApplied(const AppliedIndexes& applied) {
  if (applied_note_ == nullptr) {
    auto file = fs_->OpenForWriting(directory_ + wal_internal::kAppliedNoteName,
                                    FileSystem::OpenMode::kKeep);
    if (!file.ok()) return file.status();
    applied_note_ = std::move(file).value();
  }
  for (const auto& [partition, index] : applied) {
    if (index == UINT64_MAX) continue;
    const std::string bytes = wal_internal::EncodeAppliedNote(identity_.node_id, partition, index);
    RETURN_IF_ERROR(applied_note_->WriteAt(partition * bytes.size(), {{bytes}}));
  }
  return Status::Ok();
}

Status WalWriter::RemoveOrSpare(const WalSegment& segment, bool has_room) {
  // One that a single frame has made larger than others would never be used up.
  if (!has_room || spares_.size() == options_.spare_segments ||
      segment.bytes > options_.segment_bytes + kFillBytes) {
    return fs_->Remove(segment.path);
  }
  spares_.push_back(segment);
  spares_.back().path += ".tmp";
  return fs_->Rename(segment.path, spares_.back().path);
}

Status WalWriter::RemoveSpares() {
  for (; !spares_.empty(); spares_.pop_back()) RETURN_IF_ERROR(fs_->Remove(spares_.back().path));
  return Status::Ok();
}

Status WalWriter::Rest() {
  if (!status_.ok()) return status_;
  Status status = RemoveSpares();
  if (status.ok()) status = CutLeftovers();
  return status.ok() ? status : Die(std::move(status));
}

uint64_t WalWriter::bytes() const {
  uint64_t sum = filled_;
  for (const WalSegment& segment : complete_) sum += segment.bytes;
  return sum;
}

OldSegments::OldSegments(FileSystem* fs, std::string directory, std::vector<WalSegment> segments,
                         const HardStates& hard_states)
    : fs_(fs), directory_(std::move(directory)), segments_(std::move(segments)) {
  for (const auto& [partition, state] : hard_states) waiting_.insert(partition);
}

Status OldSegments::RemoveObsolete(const AppliedIndexes& applied) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (segments_.empty()) return Status::Ok();
  for (const auto& [partition, index] : applied) {
    uint64_t& known = applied_[partition];
    known = std::max(known, index);
  }
  if (!waiting_.empty()) return Status::Ok();
  return wal_internal::RemoveSegments(
      fs_, directory_, outbox_, &segments_, applied_, [](uint32_t) { return uint64_t{0}; },
      [this](const WalSegment& segment) { return fs_->Remove(segment.path); });
}

void OldSegments::TakeOver(const HardStates& hard_states) {
  const std::lock_guard<std::mutex> lock(mutex_);
  for (const auto& [partition, state] : hard_states) waiting_.erase(partition);
}

void OldSegments::Replace(uint32_t partition, uint64_t first) {
  const std::lock_guard<std::mutex> lock(mutex_);
  wal_internal::ReplaceEntries(segments_, partition, first);
}

uint64_t OldSegments::Highest(uint32_t partition) const {
  const std::lock_guard<std::mutex> lock(mutex_);
  uint64_t highest = 0;
  for (const WalSegment& segment : segments_) {
    const auto found = segment.ranges.find(partition);
    if (found != segment.ranges.end()) highest = std::max(highest, found->second.highest);
  }
  return highest;
}

size_t OldSegments::segments() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return segments_.size();
}

uint64_t OldSegments::bytes() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  uint64_t sum = 0;
  for (const WalSegment& segment : segments_) sum += segment.bytes;
  return sum;
}

}  // namespace holdfast::storage
