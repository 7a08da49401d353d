// The rows of one segment that a query finds. Query and segment have to stay as they are.
//
// A query of one tag or one range is answered from the index itself, without a set of its own. So
// its count, and its first few rows, take no longer when it finds millions.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>

#include "search/index/segment.h"
#include "search/query/query.h"
#include "search/query/terms.h"
#include "search/work.h"

namespace holdfast::search {

// The entries [begin, end) of a tree.
struct Ranks {
  uint64_t begin = 0;
  uint64_t end = 0;

  uint64_t size() const { return end - begin; }
};
// Visits them until `visit` returns false.
void WalkRanks(const data::NumberTree& tree, Ranks ranks, bool backwards,
               absl::FunctionRef<bool(const data::NumberEntry&)> visit);

class Matches {
 public:
  // `terms` has to outlive it; null: it makes its own.
  Matches(const Query& query, const Segment& segment, Work* work, Terms* terms = nullptr);
  Matches(const Matches&) = delete;
  Matches& operator=(const Matches&) = delete;

  uint64_t size() const { return rows_ != nullptr ? rows_->size() : ranks_.size(); }
  // REQUIRES: the row is indexed.
  bool Contains(RowId row) const;
  // In any order, until `visit` returns false.
  void ForEach(absl::FunctionRef<bool(RowId)> visit) const;
  // For a visitor that reads the cells of all.
  void ReadEach(absl::FunctionRef<void(RowId)> visit) const;
  // REQUIRES: the query isn't a single range.
  const RowSet& rows() const { return *rows_; }
  // The entries of the field's tree that are exactly the matches; null if there are no such.
  const Ranks* RanksIn(const Field* field) const {
    return rows_ == nullptr && field == query_.field ? &ranks_ : nullptr;
  }

 private:
  const Query& query_;
  const Segment& segment_;
  std::unique_ptr<Terms> own_terms_;
  RowSet own_;
  const RowSet* rows_ = &own_;  // null: ranks_ has them
  Ranks ranks_;
};

}  // namespace holdfast::search
