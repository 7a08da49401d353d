// The table of the types that modules add (request/module.h). Their values are journals
// (journal.h). `data`, `rdb` and `redis` ask this table, and know no such type by name.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/status.h"
#include "data/objects/object.h"

namespace holdfast::data {

class Journal;

// A module's value as Redis's files and DUMP payloads have it (rdb/module_dump.h).
struct ModuleDump {
  using Field = std::variant<uint64_t, double, std::string>;

  uint32_t version = 0;  // of the module's encoding; below 1024
  std::vector<Field> fields;
};

// The functions are pure: any thread.
struct ValueType {
  using Words = std::vector<std::string>;

  ObjectType type;        // IsJournal; stored on disk
  std::string_view name;  // for TYPE and in Redis's files: nine characters

  // A journal without a base.
  std::unique_ptr<Journal> (*make)();
  ModuleDump (*dump)(const Journal& value);
  // The base of a dumped value, or InvalidArgument. `step` is called now and then, and may take its
  // time.
  Result<std::string> (*restore)(const ModuleDump& dump, absl::FunctionRef<void()> step);
  // The requests that do to a Redis what a base or an edit does here. They keep the key's expiry.
  // If the first is null, a base is sent as RESTORE.
  Words (*request_for_base)(std::string_view key, std::string_view base);
  Words (*request_for_edit)(std::string_view key, std::string_view edit);
};

// REQUIRES: no other thread uses the table yet; the row is static, and its type is new.
void AddValueType(const ValueType* row);

// nullptr: there is none.
const ValueType* FindValueType(ObjectType type);
const ValueType* FindValueType(std::string_view name);

}  // namespace holdfast::data
