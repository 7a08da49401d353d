#include "search/query/finder.h"

#include <algorithm>
#include <utility>
#include "search/query/neighbours.h"

namespace holdfast::search {

void Finder::AddSegment(const Index& index, const Segment& segment) {
  searched_.push_back(
      {&index, &segment, selection_.scores() ? std::make_unique<Terms>(segment, &work_) : nullptr});
}

Frequencies Finder::CountFrequencies() {
  Frequencies counts(1 + schema_.texts.size() + selection_.query.terms.size());
  for (const Searched& one : searched_) {
    auto count = counts.begin();
    *count++ += one.segment->indexed().size();
    for (const Field* const field : schema_.texts)
      *count++ += one.segment->column(*field).words->occurrences();
    for (const auto& term : selection_.query.terms) *count++ += one.terms->RowsOf(*term).size();
  }
  return counts;
}

double Finder::ScoreOf(Searched* searched, RowId row) {
  if (!selection_.scores()) return schema_.score;
  if (frequencies_.empty()) {
    frequencies_ = CountFrequencies();
    if (selection_.frequencies.size() == frequencies_.size()) frequencies_ = selection_.frequencies;
  }
  if (searched->scorer == nullptr) {
    searched->scorer =
        std::make_unique<Scorer>(selection_.query, selection_.formula, frequencies_, schema_,
                                 *searched->segment, searched->terms.get(), &work_);
  }
  return searched->scorer->ScoreOf(row);
}

uint64_t Finder::ForEach(absl::FunctionRef<void(Hit&& hit)> visit) {
  if (selection_.query.nearest != nullptr) return ForEachNearest(visit);
  uint64_t total = 0;
  for (Searched& one : searched_) {
    const Matches matches(selection_.query.root, *one.segment, &work_, one.terms.get());
    total += matches.size();
    work_.Expect(8 * matches.size() * searched_.size());
    matches.ReadEach([&](RowId row) { visit({one.index, one.segment, row, ScoreOf(&one, row)}); });
  }
  return total;
}

uint64_t Finder::ForEachNearest(absl::FunctionRef<void(Hit&& hit)> visit) {
  const Probe& probe = *selection_.query.nearest;
  if (probe.count == 0) return 0;
  Top<Hit, IsNearer> nearest(probe.count, {}, &work_);
  const auto limit = [&nearest] {
    return nearest.last() != nullptr ? static_cast<float>(NumberOfKey(nearest.last()->remoteness))
                                     : INFINITY;
  };
  for (const Searched& one : searched_) {
    const Matches matches(selection_.query.root, *one.segment, &work_, one.terms.get());
    work_.Expect(matches.size() * searched_.size());
    ScanVectors(probe, *one.segment, matches.rows(), limit(), &work_,
                [&](RowId row, float remoteness) {
                  nearest.Offer({one.index,
                                 one.segment,
                                 row,
                                 0,
                                 NumberKey(remoteness),
                                 {.created = one.segment->CreationOf(row)}});
                  return limit();
                });
  }
  std::vector<Hit> hits = nearest.Take();
  for (Hit& hit : hits) {
    hit.score = ScoreOf(std::ranges::find(searched_, hit.segment, &Searched::segment), hit.row);
    visit(std::move(hit));
  }
  return hits.size();
}

uint64_t Finder::Rank(Ranking* ranking) {
  if (selection_.scores() || selection_.query.nearest != nullptr) {
    return ForEach([ranking](Hit&& hit) { ranking->Offer(std::move(hit)); });
  }
  uint64_t total = 0;
  for (const Searched& one : searched_) {
    const Matches matches(selection_.query.root, *one.segment, &work_);
    total += matches.size();
    ranking->Add(*one.index, *one.segment, matches);
  }
  return total;
}

}  // namespace holdfast::search
