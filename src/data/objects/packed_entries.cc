#include "data/objects/packed_entries.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/check.h"
#include "data/objects/tight.h"

namespace holdfast::data {

PackedEntries::Contents PackedEntries::Read() const {
  if (block_ == nullptr) return {};
  // No block is smaller, and no header longer.
  ByteReader in({block_, SizeClass(1)});
  uint64_t count;
  uint64_t length;
  CHECK(in.ReadVarint(&count) && in.ReadVarint(&length));
  return {count, {in.rest().data(), length}};
}

size_t PackedEntries::MemoryBytes() const {
  if (block_ == nullptr) return 0;
  const std::string_view all = bytes();
  return SizeClass(static_cast<size_t>(all.data() - block_) + all.size());
}

void PackedEntries::Replace(size_t begin, size_t end, std::string_view entry) {
  const Contents old = Read();
  const std::string_view tail = old.bytes.substr(end);
  const uint64_t count = old.count + (entry.empty() ? 0 : 1) - (begin == end ? 0 : 1);
  if (count == 0) return delete[] std::exchange(block_, nullptr);
  const size_t length = begin + entry.size() + tail.size();
  char header[2 * kMostVarintBytes];
  const auto header_bytes =
      static_cast<size_t>(PutVarint(PutVarint(header, count), length) - header);
  const size_t capacity = SizeClass(header_bytes + length);
  std::unique_ptr<char[]> replaced;
  if (capacity != MemoryBytes() || old.bytes.data() != block_ + header_bytes) {
    replaced.reset(std::exchange(block_, new char[capacity]));
    old.bytes.copy(block_ + header_bytes, begin);
  }
  char* const place = std::copy_n(header, header_bytes, block_) + begin;
  if (!tail.empty()) std::memmove(place + entry.size(), tail.data(), tail.size());
  entry.copy(place, entry.size());
}

}  // namespace holdfast::data
