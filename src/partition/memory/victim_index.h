// The names of the few keys of a database that may be evicted, among very many that may not: keys
// of histories, locks. Random draws would miss them. One scan fills the index, and new keys are
// added as they come, so an eviction takes the same time whatever the size of the database.
//
// It is a hint. Nothing tells it of deletions, so each entry is looked up before it is used, and it
// scans again when it has much less than the database counts.
//
// A part of its partition, on that one's thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "base/rng.h"
#include "data/keyspace.h"

namespace holdfast::engine {

class VictimIndex {
 public:
  // The keys that may be evicted: those of `database`, perhaps only with an expiry.
  struct Victims {
    const data::Keyspace& keyspace;
    const data::Database& database;
    bool only_volatile;
  };

  // Goes on with the scan, for a bounded time unless nothing has been found yet. `count`: how many
  // victims there are.
  void Fill(const Victims& victims, size_t count);
  // A random one; null: none is left.
  data::Object* Draw(const Victims& victims, Rng* rng);
  // Adds a new key, and forgets some that are gone.
  void Add(const Victims& victims, const data::Object& object, Rng* rng);
  size_t size() const { return entries_.size(); }

 private:
  struct Entry {
    std::string name;
    uint64_t created;  // tells it from a later key of that name
  };

  // The key of a random entry; null, and the entry is dropped, when that is no victim any more.
  data::Object* LookAtOne(const Victims& victims, Rng* rng);

  std::vector<Entry> entries_;
  bool scans_ = false;
  uint64_t cursor_ = 0;  // in the table, or in the heap of expiries
};

}  // namespace holdfast::engine
