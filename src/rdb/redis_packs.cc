#include "rdb/redis_packs.h"

#include <cstdint>
#include <string>

#include "base/bytes.h"

namespace holdfast::data {
namespace {

constexpr uint8_t kPackEnd = 0xff;
constexpr uint8_t kLongLength = 254;

// An integer of so many bytes, in decimal.
std::string DecimalOf(std::string_view bytes) {
  uint64_t raw = 0;
  for (size_t i = 0; i < bytes.size(); ++i) {
    raw |= static_cast<uint64_t>(static_cast<uint8_t>(bytes[i])) << (8 * i);
  }
  // Shifting up and down again extends the sign.
  const size_t unused = 64 - 8 * bytes.size();
  return std::to_string(static_cast<int64_t>(raw << unused) >> unused);
}

bool ReadShortOrLong(ByteReader* in, uint32_t* length) {
  uint8_t first;
  if (!in->ReadByte(&first) || first == kPackEnd) return false;
  *length = first;
  return first != kLongLength || in->ReadFixed32(length);
}

// How many bytes the integer has that such a first byte announces; 0 for none.
size_t IntegerBytes(uint8_t encoding) {
  switch (encoding) {
    case 0xfe:
      return 1;
    case 0xc0:
      return 2;
    case 0xf0:
      return 3;
    case 0xd0:
      return 4;
    case 0xe0:
      return 8;
    default:
      return 0;
  }
}

// Everything behind the length of the entry before.
bool ReadZiplistEntry(ByteReader* in, std::string* element) {
  uint8_t first;
  std::string_view bytes;
  if (!in->ReadByte(&first)) return false;
  if (first >= 0xf1 && first <= 0xfd) {
    *element = std::to_string(first - 0xf1);
    return true;
  }
  if (const size_t size = IntegerBytes(first); size > 0) {
    if (!in->ReadBytes(size, &bytes)) return false;
    *element = DecimalOf(bytes);
    return true;
  }
  uint64_t length = first & 0x3f;
  if (first >= 0x40 && first < 0x80) {
    uint8_t second;
    if (!in->ReadByte(&second)) return false;
    length = length << 8 | second;
  } else if (first >= 0x80) {
    if (first >= 0xc0 || !in->ReadBytes(4, &bytes)) return false;
    length = LoadFixed32BE(bytes.data());
  }
  if (!in->ReadBytes(length, &bytes)) return false;
  element->assign(bytes);
  return true;
}

}  // namespace

bool ReadIntset(std::string_view bytes, TakeElement take) {
  constexpr size_t kHeader = 8;
  if (bytes.size() < kHeader) return false;
  const uint32_t width = LoadFixed32(bytes.data());
  const uint64_t count = LoadFixed32(bytes.data() + 4);
  if ((width != 2 && width != 4 && width != 8) || bytes.size() != kHeader + count * width) {
    return false;
  }
  for (size_t at = kHeader; at < bytes.size(); at += width) {
    if (!take(DecimalOf(bytes.substr(at, width)))) return false;
  }
  return true;
}

bool ReadZiplist(std::string_view bytes, TakeElement take) {
  constexpr uint16_t kUncounted = UINT16_MAX;
  ByteReader in(bytes);
  uint32_t size;
  uint32_t last;
  std::string_view told;
  if (!in.ReadFixed32(&size) || size != bytes.size() || !in.ReadFixed32(&last) ||
      !in.ReadBytes(2, &told)) {
    return false;
  }
  const auto count =
      static_cast<uint16_t>(static_cast<uint8_t>(told[0]) | static_cast<uint8_t>(told[1]) << 8);
  uint64_t taken = 0;
  std::string element;
  while (!in.empty() && static_cast<uint8_t>(in.rest()[0]) != kPackEnd) {
    uint32_t previous;
    if (!ReadShortOrLong(&in, &previous) || !ReadZiplistEntry(&in, &element) || !take(element)) {
      return false;
    }
    ++taken;
  }
  return in.rest().size() == 1 && (count == kUncounted || count == taken);
}

bool ReadZipmap(std::string_view bytes, TakeElement take) {
  ByteReader in(bytes);
  uint8_t count;  // right up to 253 only
  if (!in.ReadByte(&count)) return false;
  while (!in.empty() && static_cast<uint8_t>(in.rest()[0]) != kPackEnd) {
    uint32_t length;
    uint8_t unused;
    std::string_view field;
    std::string_view value;
    std::string_view rest;
    if (!ReadShortOrLong(&in, &length) || !in.ReadBytes(length, &field) ||
        !ReadShortOrLong(&in, &length) || !in.ReadByte(&unused) || !in.ReadBytes(length, &value) ||
        !in.ReadBytes(unused, &rest) || !take(field) || !take(value)) {
      return false;
    }
  }
  return in.rest().size() == 1;
}

}  // namespace holdfast::data
