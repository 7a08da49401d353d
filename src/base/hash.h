// The hashes Holdfast uses: XXH3 for checksums, tables and digests, CRC16 for slots.
#pragma once

#include <cstdint>
#include <string_view>

namespace holdfast {

inline constexpr uint32_t kSlots = 16384;

// XXH3, 64 bits. Any thread.
uint64_t Hash64(std::string_view bytes, uint64_t seed = 0);

// CRC-16/XMODEM, as Redis Cluster's specification names it.
uint16_t Crc16(std::string_view bytes);

// CRC-64 with Redis's polynomial ("Jones", reflected), the checksum of DUMP payloads.
// `crc` is the value so far, 0 at the start.
uint64_t Crc64(uint64_t crc, std::string_view bytes);

// The part of a key that decides its slot: what stands between the first '{' and the next '}' when
// that is not empty, else the whole key.
std::string_view HashTag(std::string_view key);

// 0..kSlots-1.
inline uint16_t KeySlot(std::string_view key) {
  return static_cast<uint16_t>(Crc16(HashTag(key)) % kSlots);
}

// Slots that follow each other; at least one.
struct SlotRange {
  uint16_t first = 0;
  uint16_t last = kSlots - 1;

  bool Has(uint16_t slot) const { return first <= slot && slot <= last; }
  bool Has(const SlotRange& other) const { return Has(other.first) && Has(other.last); }
  uint32_t size() const { return last - first + 1u; }
  bool operator==(const SlotRange&) const = default;
};

// Of `count` ranges of equal size, as a new data directory has them: which one has the slot.
inline uint32_t EqualRangeOf(uint16_t slot, uint32_t count) { return slot * count / kSlots; }
// The slots of one of them. REQUIRES: range < count <= kSlots.
inline SlotRange EqualRange(uint32_t range, uint32_t count) {
  const auto first_of = [count](uint32_t i) { return (i * kSlots + count - 1) / count; };
  return {static_cast<uint16_t>(first_of(range)), static_cast<uint16_t>(first_of(range + 1) - 1)};
}

}  // namespace holdfast
