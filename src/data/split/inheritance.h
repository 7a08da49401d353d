// What children get of their parents (repartition.h). It is a function of what these were at their
// ends, so every node comes to the same, in memory and in the store:
//
//     keys, receipts, the past   go by their slots
//     databases, histories       keep the first parent's numbers; the second one's are translated
//     the time of receipts       is the later one; the other's receipts are put off by as much
//     far records, terms         stay behind
//
// No thread of its own: whoever calls has the keyspaces or stores to itself.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/status.h"
#include "data/keyspace.h"
#include "data/split/repartition.h"
#include "storage/store/store.h"

namespace holdfast::data {

class Inheritance {
 public:
  struct Parent {
    DatabaseMap map;
    HistoryMarks marks;
  };
  // `parents`: in the order of the repartition's. REQUIRES: MayMerge.
  Inheritance(SealRecord seal, std::vector<Parent> parents);
  // Whether two partitions have the same histories and databases in memory, as they do unless a
  // command has reached only one of them.
  static bool MayMerge(const DatabaseMap& a, const DatabaseMap& b);

  const SealRecord& seal() const { return seal_; }
  const DatabaseMap& map() const { return map_; }
  // The children's number of a parent's physical database; none: it doesn't go along.
  std::optional<uint32_t> DatabaseOf(size_t parent, uint32_t physical) const;
  // The parent's id of the history at this position of the table; 0: it has nothing of it.
  uint32_t HistoryIn(size_t parent, size_t position) const;
  int64_t ReceiptsPutOffMs(size_t parent) const;
  // Gives a child its map of databases, its revision and its marks.
  std::string FirstPayload(const Share& child) const;

 private:
  const SealRecord seal_;
  const std::vector<Parent> parents_;
  DatabaseMap map_;
  HistoryMarks marks_;
};

// Ahead of the end: what Keyspace::Divide does from now on, InheritKeyspaces needn't.
void PrepareKeyspace(const Repartition& repartition, Keyspace* parent);
// Moves the keys by their pointers. Takes time for each one that isn't divided yet, is in a history
// of several slots, or ends with a session. REQUIRES: the children are new; both are in the order
// of the repartition's.
void InheritKeyspaces(const SealRecord& seal, std::span<const std::unique_ptr<Keyspace>> parents,
                      std::span<const std::unique_ptr<Keyspace>> children);

// That of a group with this first slot, if its store has it.
Result<std::optional<SealRecord>> ReadSeal(storage::Store* store, uint16_t first_slot);

// Copies the records; the applied entry comes last, and makes all durable. Blocks. `goes_on` is
// asked between batches. REQUIRES: the parents' stores have their ends, and nothing is written to
// them; the child's has nothing but its identity.
Status InheritStore(const SealRecord& seal, std::span<storage::Store* const> parents,
                    const Share& child, storage::Store* store, absl::FunctionRef<bool()> goes_on);

}  // namespace holdfast::data
