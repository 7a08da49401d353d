// Which term each entry of a partition's committed log has, for as long as somebody may ask: also
// of entries that the log has dropped. And from where on the entries of a term are void
// (txn/resolver.h).
//
// Committed entries stay, and their terms never fall. So it is enough to keep the first index of
// each term.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace holdfast::txn {

// What became of an entry. Never changes, once it isn't open.
enum class CommitStatus : uint8_t { kOpen, kKept, kLost };

class TermHistory {
 public:
  // With more terms the oldest are forgotten.
  static constexpr size_t kMostTerms = 4096;

  // Entry `index` is committed, as is everything before it, and has this term. The first of each
  // term has to be told, in order. Returns whether that was news.
  bool Add(uint64_t index, uint64_t term);
  // What is behind entry `index` and has its term is void.
  void MarkAborted(uint64_t index, uint64_t term);
  bool IsAborted(uint64_t index, uint64_t term) const;
  // Forgets what is behind entry `index`.
  void CutBehind(uint64_t index);
  // Takes the earlier terms that `other` knows, if it reaches to these: up to `committed`.
  void TakeEarlier(const TermHistory& other, uint64_t committed);
  // Whether there is anything void.
  bool has_aborted() const;

  // The fate of the entry with this term and index, when everything up to `committed` is committed.
  // kOpen as well when its time is forgotten.
  CommitStatus StatusOf(uint64_t term, uint64_t index, uint64_t committed) const;
  uint64_t last_term() const { return terms_.empty() ? 0 : terms_.back().term; }
  bool empty() const { return terms_.empty(); }

  // format(1) count(varint), then for each term: first index, term, void from (0: nowhere), as
  // varints; the first two as differences.
  std::string Encode() const;
  static Status Decode(std::string_view bytes, TermHistory* history);

  bool operator==(const TermHistory&) const = default;

 private:
  struct Term {
    uint64_t first = 0;
    uint64_t term = 0;
    uint64_t aborted_after = 0;  // 0: nothing of it is void
    bool operator==(const Term&) const = default;
  };

  std::vector<Term> terms_;  // both numbers rise
};

}  // namespace holdfast::txn
