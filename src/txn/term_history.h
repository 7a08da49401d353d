// The term of each entry in a partition's committed log, also of entries that the log has dropped,
// and the index from which a term's entries are aborted (txn/resolver.h).
//
// Committed entries stay, and their terms never fall. So the first index of each term is enough.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace holdfast::txn {

// The status of a proposed entry: not known yet, committed, or never to be committed. Only kOpen
// can change.
enum class CommitStatus : uint8_t { kOpen, kKept, kLost };

class TermHistory {
 public:
  // The most terms that are kept. Beyond that the oldest are forgotten.
  static constexpr size_t kMostTerms = 4096;

  // Notes that the entries up to `index` are committed, and that entry `index` has this term. The
  // first entry of each term has to be added, in order. Returns whether the term is new.
  bool Add(uint64_t index, uint64_t term);
  // Notes that the entries of `term` after `index` are aborted.
  void MarkAborted(uint64_t index, uint64_t term);
  bool IsAborted(uint64_t index, uint64_t term) const;
  // Forgets all about entries after `index`.
  void CutAfter(uint64_t index);
  // Copies the earlier terms that `other` knows, unless a gap would remain. `committed`: the commit
  // index of `other`.
  void TakeEarlier(const TermHistory& other, uint64_t committed);
  // Whether any term has aborted entries.
  bool has_aborted() const;

  // The status of the entry with this term and index, given the commit index `committed`. Also
  // kOpen when the term at that index is forgotten.
  CommitStatus StatusOf(uint64_t term, uint64_t index, uint64_t committed) const;
  uint64_t last_term() const { return terms_.empty() ? 0 : terms_.back().term; }
  bool empty() const { return terms_.empty(); }

  // format(1) count(varint), then three varints for each term: first index, term, aborted_after.
  // The first two are differences to the term before.
  std::string Encode() const;
  static Status Decode(std::string_view bytes, TermHistory* history);

  bool operator==(const TermHistory&) const = default;

 private:
  struct Term {
    uint64_t first = 0;
    uint64_t term = 0;
    uint64_t aborted_after = 0;  // an index; 0: no entry of the term is aborted
    bool operator==(const Term&) const = default;
  };

  std::vector<Term> terms_;  // both numbers rise
};

}  // namespace holdfast::txn
