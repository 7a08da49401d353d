// What children inherit from their parents (repartition.h). The inheritance is a function of the
// parents' state at their seals, so every node gets the same result, in memory and in the store:
//
//     keys, receipts, the past     go to the child with their slot
//     databases, histories         keep the first parent's numbers; the second's are translated
//     the time of receipts         is the later of the two; the other parent's receipts are
//                                  postponed by the difference
//     transaction records, terms   are not inherited
//
// Any thread; the caller has exclusive use of the keyspaces or stores.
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
  // `parents`: in the order of Repartition::parents. REQUIRES: MayMerge.
  Inheritance(SealRecord seal, std::vector<Parent> parents);
  // Whether two partitions have the same histories and the same databases in memory. They do unless
  // a command has reached only one of them.
  static bool MayMerge(const DatabaseMap& a, const DatabaseMap& b);

  const SealRecord& seal() const { return seal_; }
  const DatabaseMap& map() const { return map_; }
  // The children's number for a parent's physical database; nullopt if it isn't inherited.
  std::optional<uint32_t> DatabaseOf(size_t parent, uint32_t physical) const;
  // The parent's id for the history at this position of the table; 0 if the parent has no keys of
  // it.
  uint32_t HistoryIn(size_t parent, size_t position) const;
  int64_t ReceiptsPutOffMs(size_t parent) const;
  // The payload that gives a child its map of databases, its revision and its marks.
  std::string FirstPayload(const Share& child) const;

 private:
  const SealRecord seal_;
  const std::vector<Parent> parents_;
  DatabaseMap map_;
  HistoryMarks marks_;
};

// Sets the boundary before the seal, so that Keyspace::Divide can do work ahead of
// InheritKeyspaces.
void PrepareKeyspace(const Repartition& repartition, Keyspace* parent);
// Moves the parents' keys to the children, by pointer. Takes time for each key that isn't divided
// yet, is in a history of several slots, or ends with a session. REQUIRES: the children are new,
// and both lists are in the repartition's order.
void InheritKeyspaces(const SealRecord& seal, std::span<const std::unique_ptr<Keyspace>> parents,
                      std::span<const std::unique_ptr<Keyspace>> children);

// The seal in the store of a group with this first slot; nullopt if the store has none.
Result<std::optional<SealRecord>> ReadSeal(storage::Store* store, uint16_t first_slot);

// Copies the parents' records into a child's store. The applied entry is written last, and makes
// the copy durable. Blocks; stops when `goes_on`, which is asked between batches, returns false.
// REQUIRES: the parents' stores have their seals and get no writes; the child's store has only its
// identity.
Status InheritStore(const SealRecord& seal, std::span<storage::Store* const> parents,
                    const Share& child, storage::Store* store, absl::FunctionRef<bool()> goes_on);

}  // namespace holdfast::data
