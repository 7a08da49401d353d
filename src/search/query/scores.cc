#include "search/query/scores.h"

#include <algorithm>
#include <cmath>

namespace holdfast::search {
namespace {

// BM25's k1 and b.
constexpr double kSaturation = 1.2;
constexpr double kLengthEffect = 0.75;

}  // namespace

Scorer::Scorer(const ParsedQuery& query, Formula formula, const Frequencies& frequencies,
               const Schema& schema, const Segment& segment, Terms* terms, Work* work)
    : formula_(formula),
      schema_(schema),
      segment_(segment),
      terms_(*terms),
      work_(*work),
      root_(MakeNode(query.root, /*is_required=*/true)) {
  // With several leaders the frequencies are a moment older, and may lack what is found now.
  const auto at = [&](size_t i) {
    return static_cast<double>(std::max<uint64_t>(frequencies[i], 1));
  };
  const double keys = at(0);
  size_t i = 1;
  for (const Field* const field : schema.texts)
    mean_length_ += field->weight * static_cast<double>(frequencies[i++]) / keys;
  for (; i < frequencies.size(); ++i) {
    rarities_.push_back(is_bm25() ? std::log(1 + (keys - at(i) + 0.5) / (at(i) + 0.5))
                                  : std::log2(1 + keys / at(i)));
  }
}

Scorer::Node Scorer::MakeNode(const Query& query, bool is_required) {
  work_.Step();
  Node node{&query};
  for (const Query& operand : query.operands) {
    if (operand.scores && query.op != Query::Op::kNot)
      node.operands.push_back(MakeNode(operand, query.op == Query::Op::kAnd));
  }
  const bool checks_itself =
      query.op == Query::Op::kTerm || (query.op != Query::Op::kAnd && !node.operands.empty());
  const bool is_optional = query.op == Query::Op::kOptional;
  if (!checks_itself && (!is_required || is_optional)) {
    node.only = std::make_unique<Matches>(is_optional ? query.operands[0] : query, segment_, &work_,
                                          &terms_);
    work_.Hold(std::min<size_t>(node.only->size() * 2, segment_.indexed().MemoryBytes()));
  }
  return node;
}

double Scorer::ScoreOf(RowId row) {
  work_.Add(counts_.size() + schema_.texts.size());
  counts_.assign(rarities_.size(), 0);
  terms_.ForEachIn(
      row, [this](uint32_t term, const Field& field, uint64_t) { counts_[term] += field.weight; });
  double length = 0;
  for (const Field* const field : schema_.texts)
    length += field->weight * TextCell(segment_.CellOf(row, *field)).words();
  if (is_bm25()) {
    norm_ = kSaturation *
            (1 - kLengthEffect + kLengthEffect * (mean_length_ > 0 ? length / mean_length_ : 1));
  } else {
    norm_ = formula_ == Formula::kTfIdf ? HighestFrequency(row) : length;
  }
  const double score = Sum(root_, row) * (formula_ == Formula::kDisMax ? 1 : schema_.score);
  return formula_ == Formula::kBm25Tanh ? std::tanh(score / 4) : score;
}

double Scorer::Sum(const Node& node, RowId row) const {
  const Query& query = *node.query;
  if (node.only != nullptr) {
    work_.Step();
    if (!node.only->Contains(row)) return 0;
  }
  if (query.op == Query::Op::kTerm) {
    const uint32_t term = std::get<const Term*>(query.value)->number;
    const double count = counts_[term];
    if (count == 0 || formula_ == Formula::kDisMax) return query.weight * count;
    return query.weight * rarities_[term] *
           (is_bm25() ? count * (kSaturation + 1) / (count + norm_) : count / norm_);
  }
  const bool takes_best = formula_ == Formula::kDisMax && query.op == Query::Op::kOr;
  double sum = node.operands.empty() ? 1 : 0;  // a condition without words adds its weight
  for (const Node& operand : node.operands)
    sum = takes_best ? std::max(sum, Sum(operand, row)) : sum + Sum(operand, row);
  work_.Add(node.operands.size() / 8);
  return query.weight * sum;
}

double Scorer::HighestFrequency(RowId row) const {
  double highest = 0;
  for (const Field* const field : schema_.texts) {
    const TextCell text(segment_.CellOf(row, *field));
    absl::btree_map<WordId, int> counts;
    for (size_t i = 0; i < text.size(); ++i) {
      work_.Step();
      if (text[i] != kNoWord) highest = std::max(highest, ++counts[text[i]] * field->weight);
    }
  }
  return highest;
}

}  // namespace holdfast::search
