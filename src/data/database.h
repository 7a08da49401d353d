// The keys of one physical database, and what is kept in step with them. Keyspace does that.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "base/hash.h"
#include "data/deadline_heap.h"
#include "data/history/name_index.h"
#include "data/session_keys.h"
#include "data/size_counts.h"
#include "data/table.h"

namespace holdfast::data {

class Index;
class Indexes;
struct Database;
struct IndexDefinition;

// Makes an index (data/index/indexes.h) that has yet to look at the database's keys. Any thread.
using MakeIndex = std::unique_ptr<Index> (*)(const Database&, const IndexDefinition&);

// What is counted of keys.
struct Tally {
  uint64_t object_bytes = 0;   // memory of the objects
  uint64_t cold_keys = 0;      // keys whose values are in the store only, also in part
  uint64_t middle_bytes = 0;   // see ListMiddle
  uint64_t kept_keys = 0;      // keys that are never evicted
  uint64_t kept_expiries = 0;  // those of them that are in Database::expiries
  uint64_t blessed_keys = 0;
  SizeCounts sizes;  // of the values
};

struct Database {
  Database(uint32_t number, uint16_t first_slot, uint16_t last_slot, uint64_t seed);
  ~Database();

  const uint32_t physical;
  bool in_memory = false;  // see DatabaseMap
  Table table;
  DeadlineHeap expiries;  // keys with an expiry time; deadline in wall-clock ms since 1970
  SessionKeys sessions;   // keys that end with a session
  // Collections with elements that expire, by the first of their times; the same clock.
  ElementDeadlineHeap element_expiries;
  std::vector<std::unique_ptr<NameIndex>> histories;
  std::unique_ptr<Indexes> indexes;  // for searches; null: there is none

  // Keys of the slots from here on are on side 1, the others on side 0. Each side has its own tally
  // and heaps, so that it goes to another partition without a look at its keys.
  uint32_t boundary = kSlots;
  // The boundary has moved, and keys between these cursors of the table may be on the wrong side.
  uint64_t undivided_from = 0;
  uint64_t undivided_to = 0;
  std::array<Tally, 2> tallies;

  size_t SideOf(uint32_t slot) const { return slot >= boundary ? 1 : 0; }
  Tally& TallyOf(const Object& object) { return tallies[object.side()]; }
  uint64_t Total(uint64_t Tally::*count) const { return tallies[0].*count + tallies[1].*count; }

  // The history of a key, or of all keys with this prefix; null without one.
  NameIndex* HistoryOf(std::string_view name) const {
    for (const auto& index : histories) {
      if (name.starts_with(index->history.prefix)) return index.get();
    }
    return nullptr;
  }
  // A search index by its name or an alias; null without one.
  Index* FindIndex(std::string_view name) const;
  // Whether a search index covers such a key, whose value then stays in memory.
  bool IsIndexed(ObjectType type, std::string_view name) const;
  size_t MemoryBytes() const {
    size_t bytes = Total(&Tally::object_bytes) + table.MemoryBytes();
    for (const auto& index : histories) bytes += index->MemoryBytes();
    return indexes == nullptr ? bytes : bytes + IndexBytes();
  }
  // An object's memory and size leave the account before they change, and come back afterwards.
  // That is also how search indexes learn of every change.
  void Enter(const Object& object) {
    Tally& tally = TallyOf(object);
    tally.object_bytes += object.MemoryBytes();
    tally.sizes.Add(object, 1);
    if (indexes != nullptr) TouchIndexes(object);
  }
  void Leave(const Object& object) {
    Tally& tally = TallyOf(object);
    tally.object_bytes -= object.MemoryBytes();
    tally.sizes.Add(object, -1);
    if (indexes != nullptr) TouchIndexes(object);
  }

 private:
  // REQUIRES: indexes != nullptr.
  size_t IndexBytes() const;
  void TouchIndexes(const Object& object);
};

}  // namespace holdfast::data
