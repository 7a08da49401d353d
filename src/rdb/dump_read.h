// Values as any Redis from 2.2 to 8, or Valkey, writes them into DUMP payloads and snapshot files;
// dump.h has their forms. Any thread.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/status.h"
#include "rdb/dump.h"

namespace holdfast::data {

// Reads all of `bytes` as a value of this type (DumpType) and version. InvalidArgument when that
// can't be; the message says why, as far as that is known: an unknown module, or a type of a newer
// Redis.
Status ReadValue(uint8_t type, uint16_t version, std::string_view bytes, DumpedValue* dumped);

// What ReadValue makes of a value whose type it knows.
ObjectType TypeOfDump(uint8_t type, std::string_view bytes);

// Whether it is a sorted set of KeyDB's whose members expire, which they can't here.
bool LosesElementTimes(uint8_t type, std::string_view bytes);

}  // namespace holdfast::data
