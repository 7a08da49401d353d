// How well rows fit a query's words. A score depends only on the key and on integers that are
// summed over the whole index, so it is the same however the keys are partitioned.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>
#include "search/query/matches.h"
#include "search/query/query.h"
#include "search/query/terms.h"

namespace holdfast::search {

enum class Formula : uint8_t { kBm25, kBm25Tanh, kTfIdf, kTfIdfByLength, kDisMax, kConstant };

// The number of keys; of words in each of Schema::texts; of keys with each term.
using Frequencies = std::vector<uint64_t>;

// For one segment.
class Scorer {
 public:
  // REQUIRES: `terms` has looked up all of the query's.
  Scorer(const ParsedQuery& query, Formula formula, const Frequencies& frequencies,
         const Schema& schema, const Segment& segment, Terms* terms, Work* work);

  // REQUIRES: the query finds the row.
  double ScoreOf(RowId row);

 private:
  // A part of the query that can add to the score.
  struct Node {
    const Query* query;
    std::unique_ptr<Matches> only =
        nullptr;  // the rows for which it counts; null: all of its parent's
    std::vector<Node> operands = {};
  };

  Node MakeNode(const Query& query, bool is_required);
  double Sum(const Node& node, RowId row) const;
  double HighestFrequency(RowId row) const;
  bool is_bm25() const { return formula_ <= Formula::kBm25Tanh; }

  const Formula formula_;
  const Schema& schema_;
  const Segment& segment_;
  Terms& terms_;
  Work& work_;
  const Node root_;
  double mean_length_ = 0;
  std::vector<double> rarities_;  // by term
  // Of the row at hand.
  std::vector<double> counts_;
  double norm_ = 1;
};

}  // namespace holdfast::search
