// Hashes and sets with elements that expire, in DUMP payloads (dump.h) and snapshot files. A time
// is in ms since 1970 UTC.
//
//   24  since Redis 7.4   hash: first time(u64 LE) length, then for each field its time as an RDB
//                         length (0: none; else what it is above the first time, and 1), field,
//                         value
//   25  since Redis 7.4   hash: first time(u64 LE) RDB string that holds a listpack of each field,
//                         its value and its time (0: none)
//   22, 23                before its release: as 24 and 25 without the first time; each has its own
//   22  Valkey since 9.0  hash: length, then for each field: field, value, time(i64 LE; -1: none)
//   34  since Redis 8.12  set: as 25 without values
//   35  since Redis 8.12  set: as 24 without values
//
// 24 and 35 are written, whatever the size. Any thread.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <string>

#include "base/bytes.h"
#include "data/objects/element_expiries.h"
#include "rdb/dump.h"

namespace holdfast::data {

// The value of a collection with elements that expire; nullptr when the object is something else.
inline const Collection* ExpiringCollection(const Object& object) {
  const Collection* collection = object.collection();
  return collection != nullptr && collection->expiries() != nullptr ? collection : nullptr;
}
// Appends the type's byte, and the value in its form. `step`: as for EncodeDump. REQUIRES: some
// element expires.
void AppendExpiring(ObjectType type, const Collection& collection, absl::FunctionRef<void()> step,
                    std::string* out);
// Whether it is one of these types in a payload of that version.
bool IsExpiringDump(uint8_t type, uint16_t version);
// Takes a value of one of these types from the front of `in`. An element whose time has passed is
// read like any other. False when the bytes are something else.
[[nodiscard]] bool ReadExpiring(uint8_t type, uint16_t version, ByteReader* in,
                                DumpedValue* dumped);

}  // namespace holdfast::data
