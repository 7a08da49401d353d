// The keys that a partition has of one history, in the order of their names. Keyspace keeps it in
// step with the table. Loop thread of the owning core only.
#pragma once

#include <cstdint>
#include <string_view>

#include "data/history/history.h"
#include "data/objects/counted_tree.h"
#include "data/objects/object.h"
#include "data/objects/priority_search_tree.h"

namespace holdfast::data {

struct NameEntry {
  Object* object = nullptr;

  bool IsBefore(const NameEntry& other) const { return object->key() < other.object->key(); }
  bool IsSame(const NameEntry& other) const { return object == other.object; }
};

struct ExpiringName {
  Object* object = nullptr;
  int64_t at_ms = 0;  // since 1970

  bool IsBefore(const ExpiringName& other) const { return object->key() < other.object->key(); }
  bool IsBetter(const ExpiringName& other) const { return at_ms < other.at_ms; }
};

struct NameIndex {
  History history;
  CountedTree<NameEntry> names;
  // Those with an expiry time. A range finds its expired keys without a look at any others.
  PrioritySearchTree<ExpiringName> expiring;

  size_t MemoryBytes() const { return names.MemoryBytes() + expiring.MemoryBytes(); }

  // How many names come before this one.
  uint64_t RankOf(std::string_view name) const {
    return names.CountBefore([name](const NameEntry& entry) { return entry.object->key() < name; });
  }
};

}  // namespace holdfast::data
