// What one command changes in a hash, as one modification of the key.
#pragma once

#include <string_view>

#include "data/objects/hash_object.h"
#include "partition/context.h"
#include "types/counted_change.h"

namespace holdfast::commands {

// REQUIRES: the key is a hash, or missing: then there is none.
inline const data::HashObject* HashAt(const engine::Key& key) {
  return key ? static_cast<const data::HashObject*>(key.object->collection()) : nullptr;
}

// Loop thread of the core that owns the partition; lives no longer than the command.
class HashChange : public CountedChange {
 public:
  // REQUIRES: the key is a hash or missing; nothing else changes it before Emit.
  HashChange(engine::ExecContext& ctx, engine::Key* key)
      : CountedChange(ctx, key, data::ObjectType::kHash) {}

  // The bytes of `field` stay until Emit. True when the field is new. It doesn't expire any more.
  bool Put(std::string_view field, std::string_view value) {
    SetExpiry(field, 0);
    return PutValue(field, value);
  }
  // The same for a field that goes on expiring when it did.
  bool PutValue(std::string_view field, std::string_view value) {
    return CountedChange::Put(field, value);
  }
};

}  // namespace holdfast::commands
