// The values of modules, after the type kDumpModule:
//
//     id(length) | for each field: kind(length) value | kModuleEnd(length)
//
// The id has the type's name, as nine characters of six bits, above ten bits of a version. Any
// thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/bytes.h"
#include "base/status.h"
#include "data/objects/object.h"
#include "data/objects/value_type.h"
#include "rdb/dump.h"

namespace holdfast::data {

enum ModuleField : uint8_t {
  kModuleEnd = 0,
  kModuleSigned = 1,    // a length
  kModuleUnsigned = 2,  // a length
  kModuleFloat = 3,     // 4 bytes LE
  kModuleDouble = 4,    // 8 bytes LE
  kModuleString = 5,    // an RDB string
};

// REQUIRES: IsJournal(object.type()), and it is in memory.
void AppendModuleValue(const Object& object, std::string* out);

// The DUMP payload of the value with this base. REQUIRES: the base is undamaged.
std::string DumpOfBase(const ValueType& type, std::string_view base);

// The name of the type of the value that begins `bytes`; empty: it has no id.
std::string ModuleTypeName(std::string_view bytes);

// InvalidArgument, which says why, for a type that the table lacks or a value that it refuses.
Status ReadModuleValue(ByteReader* in, DumpedValue* dumped);

}  // namespace holdfast::data
