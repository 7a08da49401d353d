#include "search/query/ranking.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "search/index/cells.h"

namespace holdfast::search {

void Ranking::Add(const Index& index, const Segment& segment, const Matches& matches) {
  if (most_ == 0 || matches.size() == 0) return;
  // A large heap isn't to be moved: that couldn't give way.
  if (heap_.size() + matches.size() > std::min<uint64_t>(most_ / 2, 1000)) heap_.reserve(most_);
  const auto offer = [&](RowId row) {
    Offer({&index, &segment, row});
    return true;
  };
  std::vector<RowId> leading;
  if (!FindLeading(segment, matches, &leading)) return matches.ForEach(offer);
  std::ranges::for_each(leading, offer);
}

bool Ranking::FindLeading(const Segment& segment, const Matches& matches,
                          std::vector<RowId>* rows) {
  const Field* const field = order_.field;
  const Column* const column = field == nullptr ? nullptr : &segment.column(*field);
  if (column != nullptr && (column->numbers == nullptr || column->rows_with_several > 0))
    return false;
  const data::NumberTree& tree = column == nullptr ? segment.by_creation() : *column->numbers;
  const Ranks* const exact = matches.RanksIn(field);
  if (exact == nullptr && most_ * tree.size() / matches.size() >= matches.size()) return false;

  std::optional<uint64_t> last;  // no later number has a chance
  if (heap_.size() == most_ && !heap_.front().key.is_missing) last = heap_.front().key.number;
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

void Ranking::Offer(Hit hit) {
  SortKey& key = hit.key;
  key.created = hit.segment->CreationOf(hit.row);
  if (order_.field == nullptr) {
    key.number = key.created;
  } else if (std::string_view cell = hit.segment->CellOf(hit.row, *order_.field); cell.empty()) {
    key.is_missing = true;
  } else if (order_.field->type != FieldType::kTag) {
    key.number = NumberAt(cell, 0);
  } else {
    const bool folds = !order_.field->sorts_unfolded && !hit.index->schema()->is_json();
    key.text = folds ? Folded(TakeItem(&cell)) : std::string(TakeItem(&cell));
  }
  work_.Step(key.text.size());
  if (heap_.size() == most_) {
    if (!Less()(hit, heap_.front())) return;
    std::ranges::pop_heap(heap_, Less());
    heap_.pop_back();
  }
  work_.Add(2);
  heap_.push_back(std::move(hit));
  std::ranges::push_heap(heap_, Less());
}

std::vector<Hit> Ranking::Take() {
  for (auto end = heap_.end(); end != heap_.begin(); --end) {
    work_.Add(4);
    std::pop_heap(heap_.begin(), end, Less());
  }
  return std::move(heap_);
}

}  // namespace holdfast::search
