// A query's terms in one segment: the words that each stands for, and where rows have them.
#pragma once

#include <absl/container/btree_set.h>
#include <absl/functional/function_ref.h>
#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <tuple>
#include <vector>
#include "search/index/segment.h"
#include "search/query/query.h"

namespace holdfast::search {

class Terms {
 public:
  Terms(const Segment& segment, Work* work) : segment_(segment), work_(*work) {
    may_have_[kNoWord % may_have_.size()] = true;
  }

  // Looks the term up when it is first asked for. The functions below know only such terms.
  const RowSet& RowsOf(const Term& term);
  // `place` counts the row's words (Segment::PlaceOf).
  using Visit = absl::FunctionRef<void(uint32_t term, const Field& field, uint64_t place)>;
  void ForEachIn(RowId row, Visit visit) const;
  // The rows in which the words of an AND's operands stand as its Proximity says.
  RowSet WhereClose(const Query& query, const RowSet& rows) const;

 private:
  struct Found {
    RowSet own;
    const RowSet* rows = &own;
  };
  void AddWord(const Term& term, const Field& field, WordId word, Found* found);

  const Segment& segment_;
  Work& work_;
  std::map<uint32_t, Found> found_;
  absl::btree_set<const Field*> fields_;
  absl::btree_set<std::tuple<WordId, const Field*, uint32_t>> terms_by_word_;
  std::array<bool, 1024> may_have_ = {};  // by a word's last bits
};

}  // namespace holdfast::search
