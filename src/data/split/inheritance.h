// What heirs get of their ancestors (repartition.h). It is a function of what these were at their
// ends, so every node comes to the same, in memory and in the store:
//
//     keys, receipts, the past   go by their slots
//     databases, histories       keep the first ancestor's numbers; the second one's are translated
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

class Heritage {
 public:
  struct Ancestor {
    DatabaseMap map;
    HistoryMarks marks;
  };
  // `ancestors`: in the order of the succession's. REQUIRES: MayMerge.
  Heritage(End end, std::vector<Ancestor> ancestors);
  // Whether two partitions have the same histories and databases in memory, as they do unless a
  // command has reached only one of them.
  static bool MayMerge(const DatabaseMap& a, const DatabaseMap& b);

  const End& end() const { return end_; }
  const DatabaseMap& map() const { return map_; }
  // The heirs' number of an ancestor's physical database; none: it doesn't go along.
  std::optional<uint32_t> DatabaseOf(size_t ancestor, uint32_t physical) const;
  // The ancestor's id of the history at this position of the table; 0: it has nothing of it.
  uint32_t HistoryIn(size_t ancestor, size_t position) const;
  int64_t ReceiptsPutOffMs(size_t ancestor) const;
  // Gives an heir its map of databases, its revision and its marks.
  std::string FirstPayload(const Share& heir) const;

 private:
  const End end_;
  const std::vector<Ancestor> ancestors_;
  DatabaseMap map_;
  HistoryMarks marks_;
};

// Ahead of the end: what Keyspace::Divide does from now on, InheritKeyspaces needn't.
void PrepareKeyspace(const Succession& succession, Keyspace* ancestor);
// Moves the keys by their pointers. Takes time for each one that isn't divided yet, is in a history
// of several slots, or ends with a session. REQUIRES: the heirs are new; both are in the order of
// the succession's.
void InheritKeyspaces(const End& end, std::span<const std::unique_ptr<Keyspace>> ancestors,
                      std::span<const std::unique_ptr<Keyspace>> heirs);

// That of a group with this first slot, if its store has it.
Result<std::optional<End>> ReadSuccessionEnd(storage::Store* store, uint16_t first_slot);

// Copies the records; the applied entry comes last, and makes all durable. Blocks. `goes_on` is
// asked between batches. REQUIRES: the ancestors' stores have their ends, and nothing is written to
// them; the heir's has nothing but its identity.
Status InheritStore(const End& end, std::span<storage::Store* const> ancestors, const Share& heir,
                    storage::Store* store, absl::FunctionRef<bool()> goes_on);

}  // namespace holdfast::data
