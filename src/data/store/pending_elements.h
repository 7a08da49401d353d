// What a batch does to the elements of one collection. Persister thread.
//
// The changes of effects are kept as they came, so that a collection which ends within the batch
// costs next to nothing. They are replaced by their outcome whenever their number has doubled.
#pragma once

#include <absl/container/btree_map.h>
#include <absl/container/inlined_vector.h>

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "base/shared_bytes.h"

namespace holdfast::data {

// Each element once. The views are valid until the PendingElements change.
struct ElementOutcome {
  struct Change {
    std::string_view name;
    std::string_view value;
    uint64_t sort_key = 0;
    uint32_t turn = 0;  // among all changes of the collection
    bool is_delete = false;
    bool is_new = false;  // the store lacks it, or has it in a trimmed range
  };
  struct Range {
    std::string_view first;
    std::string_view last;
    uint64_t count = 0;  // of all trims that it stands for
    bool is_back = false;

    bool Has(std::string_view name) const { return name >= first && name <= last; }
  };

  // What the store has in these ranges goes, before the changes. In the order of their beginnings.
  absl::InlinedVector<Range, 2> trims;
  std::vector<Change> changes;                          // in the order of their names
  absl::btree_map<std::string_view, int64_t> expiries;  // 0: it has none

  bool IsTrimmed(std::string_view name) const;
};

// How many changes of each kind an effect has.
struct ChangeCounts {
  uint64_t puts = 0;
  uint64_t deletes = 0;
  uint64_t trimmed = 0;  // elements
  uint64_t expiries = 0;

  // REQUIRES: ForEachChange is OK.
  static ChangeCounts Of(std::string_view changes);
  uint64_t total() const { return puts + deletes + trimmed + expiries; }
  ChangeCounts& operator+=(const ChangeCounts& other);
};

class PendingElements {
 public:
  // The changes of one effect.
  struct Part {
    SharedBytes changes;   // without a holder they last anyway
    bool are_new = false;  // all are puts of elements that the collection lacked

    static Part CopyOf(std::string_view changes, bool are_new);
  };

  void Add(Part part, const ChangeCounts& counts);
  // The elements that it had before all changes.
  void AddInFront(Part part);
  // The store may have any of the elements.
  void ForgetNew();
  // Keeps the memory of `outcome`.
  void Resolve(ElementOutcome* outcome) const;

  size_t bytes() const { return bytes_; }
  const ChangeCounts& counts() const { return counts_; }

 private:
  bool IsWorthSettling() const;
  void Settle();

  absl::InlinedVector<Part, 1> parts_;
  size_t bytes_ = 0;        // of all parts
  ChangeCounts counts_;     // of all parts
  uint64_t settled_ = 0;    // the total of the last outcome
  uint64_t replacing_ = 0;  // changes since, which may make earlier ones needless
};

}  // namespace holdfast::data
