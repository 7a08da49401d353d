// Runs a query over the segments of an index, with what concerns all of them together: the
// frequencies of words, and the nearest vectors. The segments have to stay as they are.
#pragma once

#include <absl/container/inlined_vector.h>
#include <absl/functional/function_ref.h>
#include <cstdint>
#include <memory>
#include <vector>
#include "search/query/ranking.h"
#include "search/query/scores.h"
#include "search/query/search_request.h"

namespace holdfast::search {

class Finder {
 public:
  Finder(const Selection& selection, const Schema& schema, Work* work)
      : selection_(selection), schema_(schema), work_(*work) {}

  void AddSegment(const Index& index, const Segment& segment);
  // Those of its own segments.
  Frequencies CountFrequencies();

  // These return the number of matches. Those of KNN are the nearest only.
  uint64_t ForEach(absl::FunctionRef<void(Hit&& hit)> visit);
  uint64_t Rank(Ranking* ranking);

 private:
  struct Searched {
    const Index* index;
    const Segment* segment;
    std::unique_ptr<Terms> terms;  // null without scores
    std::unique_ptr<Scorer> scorer = nullptr;
  };

  uint64_t ForEachNearest(absl::FunctionRef<void(Hit&& hit)> visit);
  double ScoreOf(Searched* searched, RowId row);

  const Selection& selection_;
  const Schema& schema_;
  Work& work_;
  absl::InlinedVector<Searched, 16> searched_;
  Frequencies frequencies_;
};

}  // namespace holdfast::search
