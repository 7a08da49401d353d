#include "data/objects/value_type.h"

#include <array>

#include "base/check.h"

namespace holdfast::data {
namespace {

std::array<const ValueType*, UINT8_MAX + 1> value_types{};  // by ObjectType

}  // namespace

void AddValueType(const ValueType* row) {
  CHECK(IsJournal(row->type) && FindValueType(row->type) == nullptr);
  value_types[static_cast<uint8_t>(row->type)] = row;
}

const ValueType* FindValueType(ObjectType type) { return value_types[static_cast<uint8_t>(type)]; }

const ValueType* FindValueType(std::string_view name) {
  for (const ValueType* row : value_types) {
    if (row != nullptr && row->name == name) return row;
  }
  return nullptr;
}

}  // namespace holdfast::data
