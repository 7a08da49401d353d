// What one command changes in a set or a hash (types/hash/hash_change.h), as one modification of
// the key.
#pragma once

#include <absl/container/flat_hash_set.h>

#include <cstdint>
#include <string>
#include <string_view>

#include "data/objects/element_expiries.h"
#include "partition/context.h"
#include "types/changed_elements.h"

namespace holdfast::commands {

// Loop thread of the core that owns the partition; lives no longer than the command.
class CountedChange {
 public:
  // REQUIRES: the key is of this type or missing; nothing else changes it before Emit.
  CountedChange(engine::ExecContext& ctx, engine::Key* key, data::ObjectType type);

  // The bytes of `element` stay until Emit. True when the element is new. Else it goes on expiring
  // when it did.
  bool Put(std::string_view element, std::string_view value);
  // True when the element was there.
  bool Delete(std::string_view element);
  // In ms since 1970 UTC; 0: it doesn't expire. REQUIRES: it is there after the changes so far.
  void SetExpiry(std::string_view element, int64_t at_ms);

  // After the changes so far.
  bool IsThere(std::string_view element) const;
  int64_t ExpiryOf(std::string_view element) const;

  // Makes the changes one effect, with the event `event` for clients (ExecContext::Notify). A
  // collection that lost all its elements is deleted.
  void Emit(std::string_view event);
  // The elements that were changed so far, for a further event (ExecContext::Notify).
  const std::string& elements() const { return elements_; }

 private:
  void Name(std::string_view element);

  engine::ExecContext& ctx_;
  engine::Key* const key_;
  const data::ObjectType type_;
  const uint32_t event_class_;
  const data::ElementExpiries* const expiries_;  // before the changes
  uint64_t size_;                                // after them, as what follows
  data::ElementChanges changes_;
  ChangedElements<bool> changed_;  // whether they are there
  data::ExpiryChanges changed_expiries_;
  // Empty unless clients want to know them:
  std::string elements_;
  absl::flat_hash_set<std::string_view> named_;  // what they are
};

}  // namespace holdfast::commands
