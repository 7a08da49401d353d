#include "data/database.h"

#include "data/index/indexes.h"

namespace holdfast::data {

Database::Database(uint32_t number, uint16_t first_slot, uint16_t last_slot, uint64_t seed)
    : physical(number), table(first_slot, last_slot, seed) {}

Database::~Database() = default;

Index* Database::FindIndex(std::string_view name) const {
  return indexes == nullptr ? nullptr : indexes->Find(name);
}

bool Database::IsIndexed(ObjectType type, std::string_view name) const {
  return indexes != nullptr && indexes->Cover(type, name);
}

size_t Database::IndexBytes() const { return sizeof(Indexes) + indexes->MemoryBytes(); }

void Database::TouchIndexes(const Object& object) { indexes->Touch(object); }

}  // namespace holdfast::data
