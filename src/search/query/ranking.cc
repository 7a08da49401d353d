#include "search/query/ranking.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "search/index/content.h"
#include "search/query/neighbours.h"

namespace holdfast::search {

void Ranking::Add(const Index& index, const Segment& segment, const Matches& matches) {
  if (most_ == 0 || matches.size() == 0) return;
  const auto offer = [&](RowId row) {
    Offer({&index, &segment, row, index.schema()->score});
    return true;
  };
  std::vector<RowId> leading;
  if (order_.distance != nullptr || !FindLeading(segment, matches, &leading))
    return matches.ForEach(offer);
  std::ranges::for_each(leading, offer);
}

bool Ranking::FindLeading(const Segment& segment, const Matches& matches,
                          std::vector<RowId>* rows) {
  const Field* const field = order_.field;
  const Column* const column = field == nullptr ? nullptr : &segment.column(*field);
  if (column != nullptr &&
      (column->numbers == nullptr || field->is_unindexed || column->rows_with_several > 0))
    return false;
  const data::NumberTree& tree = column == nullptr ? segment.by_creation() : *column->numbers;
  const Ranks* const exact = matches.RanksIn(field);
  if (exact == nullptr && most_ * tree.size() / matches.size() >= matches.size()) return false;

  std::optional<uint64_t> last;  // no later number has a chance
  if (first_.last() != nullptr && !first_.last()->key.is_missing) last = first_.last()->key.number;
  uint64_t tries = matches.size();  // the matches may all be at the far end
  bool gave_up = false;
  rows->reserve(std::min(most_, matches.size()));
  WalkRanks(tree, exact != nullptr ? *exact : Ranks{0, tree.size()}, order_.descends,
            [&](const data::NumberEntry& entry) {
              const uint64_t number = entry.number;
              if (last.has_value() && (order_.descends ? number < *last : number > *last))
                return false;
              work_.Step();
              if (exact != nullptr || matches.Contains(entry.row)) rows->push_back(entry.row);
              if (rows->size() >= most_) last = number;
              gave_up = tries-- == 0;
              return !gave_up;
            });
  // Without `last`, rows that lack the field may be needed.
  return !gave_up && (last.has_value() || rows->size() == matches.size());
}

void Ranking::Offer(Hit&& hit) {
  SortKey& key = hit.key;
  key.created = hit.segment->CreationOf(hit.row);
  if (order_.distance != nullptr) {
    const std::optional<float> distance =
        DistanceOf(*order_.distance, *hit.segment, hit.row, &work_);
    key.is_missing = !distance.has_value();
    key.number = NumberKey(distance.value_or(0));
  } else if (order_.field == nullptr) {
    key.number = order_.is_by_score ? NumberKey(-hit.score) : key.created;
  } else if (std::string_view cell = hit.segment->CellOf(hit.row, *order_.field); cell.empty()) {
    key.is_missing = true;
  } else if (!order_.field->has_strings()) {
    key.number = NumberAt(cell, 0);
  } else {
    key.text = TextOf(hit, cell);
    if (hit.index->schema()->SortsFolded(*order_.field)) key.text = Folded(key.text);
  }
  work_.Step(key.text.size());
  if (!first_.Wants(hit)) return;
  if (first_.last() != nullptr) work_.Free(first_.last()->key.text.size());
  work_.Hold(key.text.size());
  first_.Offer(std::move(hit));
}

std::string Ranking::TextOf(const Hit& hit, std::string_view cell) {
  if (order_.field->type == FieldType::kTag) return std::string(TakeItem(&cell));
  Content content(*hit.index->schema(), hit.index->ValueOf(*hit.segment, hit.row));
  std::string text = content.FirstString(*order_.field);
  work_.Add(content.steps());
  return text;
}

}  // namespace holdfast::search
