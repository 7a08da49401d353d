#include "storage/store/table_check.h"

#include <snappy.h>

#include <algorithm>
#include <bit>
#include <string>

#include "base/bytes.h"
#include "storage/store/level_checksum.h"

namespace holdfast::storage {
namespace {

class TableCheck {
 public:
  TableCheck(const RandomAccessFile& file, uint64_t size) : file_(file), size_(size) {}

  Status Run() {
    constexpr size_t kFooterBytes = 48;
    constexpr uint64_t kTableMagic = 0xdb4775248b80fb57;
    RETURN_IF_ERROR(Read(size_ - std::min<uint64_t>(size_, kFooterBytes), kFooterBytes));
    const std::string footer = bytes_;
    if (LoadFixed64(&footer[kFooterBytes - sizeof kTableMagic]) != kTableMagic) return Damaged();
    ByteReader handles(footer);
    RETURN_IF_ERROR(CheckIndex(&handles));  // of the filters
    return CheckIndex(&handles);
  }

 private:
  Status Damaged() const {
    return Status::Corruption("a bad block at offset " + std::to_string(offset_));
  }

  Status Read(uint64_t offset, size_t size) {
    offset_ = offset;
    bytes_.resize(size);
    const Result<size_t> read = file_.Read(offset, size, bytes_.data());
    RETURN_IF_ERROR(read.status());
    return read.value() == size ? Status::Ok() : Damaged();
  }

  // Leaves the block in bytes_, followed by the byte that names its compression.
  Status ReadBlock(ByteReader* handle) {
    constexpr uint32_t kCrcMask = 0xa282ead8;
    uint64_t offset;
    uint64_t size;
    if (!handle->ReadVarint(&offset) || !handle->ReadVarint(&size) || offset > size_ ||
        size > size_ - offset) {
      return Damaged();
    }
    RETURN_IF_ERROR(Read(offset, ++size + sizeof(uint32_t)));
    const uint32_t crc = std::rotr(ExtendCrc(0, bytes_.data(), size), 15) + kCrcMask;
    if (crc != LoadFixed32(&bytes_[size])) return Damaged();
    bytes_.resize(size);
    return Status::Ok();
  }

  // A block whose values are the handles of other blocks, and those.
  Status CheckIndex(ByteReader* handle) {
    RETURN_IF_ERROR(ReadBlock(handle));
    std::string index(bytes_, 0, bytes_.size() - 1);
    if (bytes_.back() != 0 && !snappy::Uncompress(bytes_.data(), bytes_.size() - 1, &index)) {
      return Damaged();
    }
    if (index.size() < sizeof(uint32_t)) return Damaged();
    const size_t restarts = LoadFixed32(&index[index.size() - sizeof(uint32_t)]);
    index.resize(index.size() - std::min(index.size(), (restarts + 1) * sizeof(uint32_t)));
    for (ByteReader in(index); !in.empty();) {
      uint64_t shared, key_bytes, value_bytes;
      std::string_view key, value;
      if (!in.ReadVarint(&shared) || !in.ReadVarint(&key_bytes) || !in.ReadVarint(&value_bytes) ||
          !in.ReadBytes(key_bytes, &key) || !in.ReadBytes(value_bytes, &value)) {
        return Damaged();
      }
      ByteReader block(value);
      RETURN_IF_ERROR(ReadBlock(&block));
    }
    return Status::Ok();
  }

  const RandomAccessFile& file_;
  const uint64_t size_;
  uint64_t offset_ = 0;  // of bytes_
  std::string bytes_;
};

}  // namespace

Status CheckTable(const RandomAccessFile& file, uint64_t size) {
  return TableCheck(file, size).Run();
}

}  // namespace holdfast::storage
