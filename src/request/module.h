// A module is a folder with commands, and mostly a type of value, that Redis has as a loadable
// module. Here they are built in: one line of commands/table.cc names each. MODULE LIST, the ACL
// category, the manual page, and the way of its values through log, store and files follow from
// this description.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "data/database.h"
#include "data/objects/value_type.h"
#include "request/row.h"

namespace holdfast::engine {

// What MODULE LIST reports for each: libraries decide by it which commands they send.
inline constexpr int64_t kModuleVersion = 80600;

struct Module {
  std::string_view name;        // Redis's, for MODULE LIST
  std::string_view group;       // of COMMAND DOCS, and the name of its ACL category
  std::string_view heading;     // in the manual page
  const data::ValueType* type;  // may be null
  std::vector<commands::Rows> rows;
  data::MakeIndex make_index = nullptr;  // of the one that has the search indexes
  uint32_t acl = 0;                      // its category's bit; set by SetModules
};

// Also fills the table of types. REQUIRES: called once, before other threads run.
void SetModules(std::vector<Module> modules);
std::span<const Module> Modules();

}  // namespace holdfast::engine
