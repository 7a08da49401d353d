#include "search/query/matches.h"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "search/index/cells.h"
#include "search/query/neighbours.h"

namespace holdfast::search {
namespace {

// A query, with what one segment knows of it at once.
struct Plan {
  const Query* query;
  uint64_t most = 0;                         // it finds no more rows than this
  const RowSet* rows = nullptr;              // exactly those, if the segment has them as a set
  absl::InlinedVector<Ranks, 1> ranks = {};  // of a range, or of a circle's cells
  std::vector<Plan> operands = {};           // of an AND: the smallest first
};

Ranks RanksOf(const data::NumberTree& tree, const Range& range) {
  if (range.first > range.last) return {};
  return {tree.CountBefore([&](const auto& entry) { return entry.number < range.first; }),
          tree.CountBefore([&](const auto& entry) { return entry.number <= range.last; })};
}

// REQUIRES: the query is a range or a circle.
bool HasNumber(const Query& query, uint64_t number) {
  if (const Range* const range = std::get_if<Range>(&query.value)) {
    return number >= range->first && number <= range->last;
  }
  const commands::Position position = commands::PositionOfScore(static_cast<double>(number));
  return commands::DistanceWithin(std::get<commands::GeoArea>(query.value), position).has_value();
}

class Evaluator {
 public:
  Evaluator(const Segment& segment, absl::FunctionRef<Terms&()> terms, Work* work)
      : segment_(segment), terms_(terms), work_(*work) {}

  Plan MakePlan(const Query& query) {
    work_.Add(4);
    Plan plan{&query};
    if (query.field != nullptr) {
      if (!query.field->is_unindexed) PlanField(segment_.column(*query.field), &plan);
      return plan;
    }
    if (query.op == Query::Op::kTerm || query.op == Query::Op::kAll ||
        query.op == Query::Op::kOptional) {
      plan.rows = query.op == Query::Op::kTerm
                      ? &terms_().RowsOf(*std::get<const Term*>(query.value))
                      : &segment_.indexed();
      plan.most = plan.rows->size();
      return plan;
    }
    plan.operands.reserve(query.operands.size());
    for (const Query& operand : query.operands) plan.operands.push_back(MakePlan(operand));
    if (query.op == Query::Op::kAnd) {
      std::ranges::sort(plan.operands, {}, &Plan::most);
      plan.most = plan.operands.front().most;
    } else if (query.op == Query::Op::kOr) {
      for (const Plan& operand : plan.operands) plan.most += operand.most;
    } else {
      plan.most = query.op == Query::Op::kKey ? 1 : segment_.indexed().size();
    }
    return plan;
  }

  // The candidates that match.
  RowSet Find(const Plan& plan, const RowSet& candidates) {
    if (plan.most == 0 || candidates.empty()) return {};
    if (plan.rows != nullptr) return Among(candidates, *plan.rows);
    RowSet found;
    switch (plan.query->op) {
      case Query::Op::kAnd:
        for (const RowSet* left = &candidates; const Plan& operand : plan.operands) {
          found = Find(operand, *std::exchange(left, &found));
        }
        if (const auto* const proximity = std::get_if<Proximity>(&plan.query->value);
            proximity != nullptr && proximity->matters()) {
          return terms_().WhereClose(*plan.query, found);
        }
        return found;
      case Query::Op::kVectorRange:
        return FindVectors(*std::get<Probe*>(plan.query->value), candidates);
      case Query::Op::kOr:
        for (const Plan& operand : plan.operands) AddTo(&found, Find(operand, candidates));
        return found;
      case Query::Op::kNot:
        work_.Step(candidates.MemoryBytes());
        return candidates.Without(Find(plan.operands[0], candidates));
      case Query::Op::kKey:
        work_.Add(4);
        if (const auto row = segment_.Find(std::get<std::string>(plan.query->value)))
          found.Add(*row);
        return found.Intersection(candidates);
      default:
        return FindValues(plan, candidates);
    }
  }

 private:
  void PlanField(const Column& column, Plan* plan) const {
    const auto& value = plan->query->value;
    if (const auto* const tag = std::get_if<std::string>(&value)) {
      if (const auto it = column.tags.find(*tag); it != column.tags.end()) plan->rows = &it->second;
    } else if (const auto* const range = std::get_if<Range>(&value)) {
      plan->ranks.push_back(RanksOf(*column.numbers, *range));
    } else if (const auto* const circle = std::get_if<commands::GeoArea>(&value)) {
      for (const commands::ScoreRange& cell : commands::CellsOf(*circle)) {
        plan->ranks.push_back(RanksOf(*column.numbers, {cell.begin, cell.end - 1}));
      }
    } else if (plan->query->op == Query::Op::kMissing) {
      plan->rows = &column.missing;
    } else if (plan->query->op == Query::Op::kAnyText || plan->query->op == Query::Op::kAnyVector) {
      plan->rows = &column.with_values;
    } else {
      plan->most = segment_.indexed().size();
    }
    if (plan->rows != nullptr) plan->most = plan->rows->size();
    for (const Ranks& ranks : plan->ranks) plan->most += ranks.size();
  }

  RowSet FindVectors(const Probe& probe, const RowSet& candidates) {
    RowSet found;
    ScanVectors(probe, segment_, Among(candidates, segment_.column(*probe.field).with_values),
                probe.radius, &work_, [&](RowId row, float) {
                  found.Add(row);
                  return probe.radius;
                });
    return found;
  }

  // For a pattern, range or circle: walks the column, or tests the candidates if they are few.
  RowSet FindValues(const Plan& plan, const RowSet& candidates) {
    const Query& query = *plan.query;
    const Column& column = segment_.column(*query.field);
    const auto* const pattern = std::get_if<TagPattern>(&query.value);
    RowSet found;
    if (candidates.size() * 2 < (pattern != nullptr ? column.tags.size() / 4 : plan.most)) {
      candidates.ForEach([&](RowId row) {
        if (HasValue(query, segment_.CellOf(row, *query.field))) found.Add(row);
        return true;
      });
      return found;
    }
    if (pattern != nullptr) {
      const std::string prefix = pattern->Prefix();
      for (auto it = column.tags.lower_bound(prefix);
           it != column.tags.end() && it->first.starts_with(prefix); ++it) {
        if (pattern->Matches(it->first, &work_)) AddTo(&found, it->second);
      }
    }
    for (const Ranks& ranks : plan.ranks) {
      WalkRanks(*column.numbers, ranks, /*backwards=*/false, [&](const data::NumberEntry& entry) {
        work_.Step();
        if (HasNumber(query, entry.number)) found.Add(entry.row);
        return true;
      });
    }
    return Among(candidates, found);
  }

  bool HasValue(const Query& query, std::string_view cell) {
    work_.Step(cell.size() * 8 + query.field->position);
    bool has = false;
    if (const auto* const pattern = std::get_if<TagPattern>(&query.value)) {
      ForEachTag(*query.field, cell,
                 [&](std::string&& tag) { has = has || pattern->Matches(tag, &work_); });
    } else {
      for (size_t i = 0; i < CountOfNumbers(cell) && !has; ++i)
        has = HasNumber(query, NumberAt(cell, i));
    }
    return has;
  }

  RowSet Among(const RowSet& candidates, const RowSet& rows) {
    work_.Step(std::min(candidates.MemoryBytes(), rows.MemoryBytes()));
    return candidates.Intersection(rows);
  }

  void AddTo(RowSet* found, const RowSet& rows) {
    work_.Step(rows.MemoryBytes() * 4);
    found->AddAll(rows);
  }

  const Segment& segment_;
  const absl::FunctionRef<Terms&()> terms_;
  Work& work_;
};

}  // namespace

void WalkRanks(const data::NumberTree& tree, Ranks ranks, bool backwards,
               absl::FunctionRef<bool(const data::NumberEntry&)> visit) {
  uint64_t left = ranks.size();
  if (left == 0) return;
  tree.Walk(backwards ? ranks.end - 1 : ranks.begin, backwards,
            [&](const data::NumberEntry& entry) { return visit(entry) && --left > 0; });
}

Matches::Matches(const Query& query, const Segment& segment, Work* work, Terms* terms)
    : query_(query), segment_(segment) {
  const auto get_terms = [&]() -> Terms& {
    if (terms == nullptr) terms = (own_terms_ = std::make_unique<Terms>(segment, work)).get();
    return *terms;
  };
  Evaluator evaluator(segment, get_terms, work);
  const Plan plan = evaluator.MakePlan(query);
  if (plan.most == 0) return;
  if (plan.rows != nullptr) {
    rows_ = plan.rows;
  } else if (query.op == Query::Op::kRange && segment.column(*query.field).rows_with_several == 0) {
    rows_ = nullptr;
    ranks_ = plan.ranks[0];
  } else {
    own_ = evaluator.Find(plan, segment.indexed());
  }
}

bool Matches::Contains(RowId row) const {
  if (rows_ != nullptr) return rows_->Contains(row);
  const std::string_view cell = segment_.CellOf(row, *query_.field);
  return !cell.empty() && HasNumber(query_, NumberAt(cell, 0));
}

void Matches::ForEach(absl::FunctionRef<bool(RowId)> visit) const {
  if (rows_ != nullptr) return rows_->ForEach(visit);
  WalkRanks(*segment_.column(*query_.field).numbers, ranks_, /*backwards=*/false,
            [visit](const data::NumberEntry& entry) { return visit(entry.row); });
}

void Matches::ReadEach(absl::FunctionRef<void(RowId)> visit) const {
  std::array<RowId, 32> rows;
  size_t count = 0;
  const auto read = [&] {
    segment_.PrefetchCells({rows.data(), count});
    std::for_each_n(rows.begin(), std::exchange(count, 0), visit);
  };
  ForEach([&](RowId row) {
    rows[count++] = row;
    if (count == rows.size()) read();
    return true;
  });
  read();
}

}  // namespace holdfast::search
