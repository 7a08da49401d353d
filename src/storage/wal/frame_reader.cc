#include "storage/wal/frame_reader.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace holdfast::storage::wal_internal {
namespace {

constexpr uint64_t kReadBytes = 1 << 20;

bool AllZero(std::string_view bytes) {
  return std::all_of(bytes.begin(), bytes.end(), [](char c) { return c == 0; });
}

}  // namespace

FrameReader::FrameReader(std::unique_ptr<RandomAccessFile> file, uint64_t size, uint64_t seed)
    : file_(std::move(file)), size_(size), seed_(seed) {}

Result<std::string_view> FrameReader::Bytes(uint64_t offset, size_t n) {
  CHECK(offset <= size_);
  n = static_cast<size_t>(std::min<uint64_t>(n, size_ - offset));
  if (offset < start_ || offset + n > start_ + window_size_) {
    const auto size =
        static_cast<size_t>(std::min(std::max<uint64_t>(n, kReadBytes), size_ - offset));
    // A buffer that once grew for a large frame isn't kept.
    if (size > capacity_ || (capacity_ > kReadBytes && size <= kReadBytes)) {
      window_.reset();
      capacity_ = std::max<size_t>(size, kReadBytes);
      window_ = std::make_unique_for_overwrite<char[]>(capacity_);
    }
    start_ = offset;
    window_size_ = 0;
    auto got = file_->Read(offset, size, window_.get());
    if (!got.ok()) return got.status();
    if (got.value() != size) return Status::IoError("a file shrank while it was read");
    window_size_ = size;
  }
  return std::string_view(window_.get() + (offset - start_), n);
}

Result<FrameReader::Found> FrameReader::Frame(uint64_t offset, FrameHeader* header,
                                              std::string_view* records, uint64_t* next) {
  auto head = Bytes(offset, kFrameHeaderBytes);
  if (!head.ok()) return head.status();
  if (AllZero(head.value())) return End(offset);
  if (!DecodeFrameHeader(seed_, offset, head.value(), header)) return Found::kInvalid;
  *next = AlignUp(offset + kFrameHeaderBytes + header->length);
  if (*next > size_) return Found::kInvalid;
  auto frame = Bytes(offset, static_cast<size_t>(*next - offset));
  if (!frame.ok()) return frame.status();
  *records = frame.value().substr(kFrameHeaderBytes, header->length);
  const bool valid = header->checksum == ChecksumRecords(seed_, offset, {records, 1}) &&
                     AllZero(frame.value().substr(kFrameHeaderBytes + header->length));
  return valid ? Found::kFrame : Found::kInvalid;
}

// A header of zeros ends the file if nothing but zeros follows.
Result<FrameReader::Found> FrameReader::End(uint64_t offset) {
  for (uint64_t at = offset; at < size_; at += kReadBytes) {
    auto bytes = Bytes(at, kReadBytes);
    if (!bytes.ok()) return bytes.status();
    if (!AllZero(bytes.value())) return Found::kInvalid;
  }
  return Found::kEnd;
}

// The check of a header has 32 bits, and what is left of a file's earlier use may have a million
// headers: now and then one of them passes. So it takes the whole frame, except at the one place
// where the frame at `offset` says that the next one is.
Result<bool> FrameReader::WasDurable(uint64_t offset) {
  auto own = Bytes(offset, kFrameHeaderBytes);
  if (!own.ok()) return own.status();
  FrameHeader header;
  const uint64_t follows = DecodeFrameHeader(seed_, offset, own.value(), &header)
                               ? AlignUp(offset + kFrameHeaderBytes + header.length)
                               : 0;
  for (uint64_t at = AlignUp(offset + 1); at + kFrameHeaderBytes <= size_; at += kAlignment) {
    auto head = Bytes(at, kFrameHeaderBytes);
    if (!head.ok()) return head.status();
    if (!DecodeFrameHeader(seed_, at, head.value(), &header) || header.synced_offset <= offset) {
      continue;
    }
    if (at == follows) return true;
    std::string_view records;
    uint64_t next = 0;
    auto found = Frame(at, &header, &records, &next);
    if (!found.ok()) return found.status();
    if (found.value() == Found::kFrame) return true;
  }
  return false;
}

}  // namespace holdfast::storage::wal_internal
