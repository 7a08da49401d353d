// Lengths and strings as Redis writes them into its files and DUMP payloads; dump.h has the format.
// Any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/bytes.h"

namespace holdfast::data {

// What begins a part of a file that isn't a key; smaller numbers are types of values.
enum PartNumber : uint8_t {
  kKeyMeta = 243,
  kSlotInfo = 244,
  kFunctions = 245,
  kModuleAux = 247,
  kIdle = 248,
  kFrequency = 249,
  kAbout = 250,
  kSizes = 251,
  kEndMs = 252,
  kEndSeconds = 253,
  kSelect = 254,
  kEndOfFile = 255,
};

void AppendRdbLength(std::string* out, uint64_t length);
void AppendRdbString(std::string* out, std::string_view value);

// A length, or (with `*special`) the number of a special form. False when the bytes are neither.
[[nodiscard]] bool ReadRdbLength(ByteReader* in, uint64_t* length, bool* special);
// The same where no special form may stand.
[[nodiscard]] inline bool ReadRdbNumber(ByteReader* in, uint64_t* number) {
  bool special;
  return ReadRdbLength(in, number, &special) && !special;
}
// False also for a string of more than kMaxDumpValue bytes.
[[nodiscard]] bool ReadRdbString(ByteReader* in, std::string* value);

}  // namespace holdfast::data
