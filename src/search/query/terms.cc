#include "search/query/terms.h"

#include <algorithm>
#include <span>
#include <string>

namespace holdfast::search {
namespace {

using Places = std::vector<uint64_t>;

// Those that a match has to have, or one of which it has to have.
void CollectTerms(const Query& query, size_t operand, std::map<uint32_t, size_t>* operands,
                  Work* work) {
  work->Step();
  if (query.op == Query::Op::kTerm)
    (*operands)[std::get<const Term*>(query.value)->number] = operand;
  if (query.op != Query::Op::kAnd && query.op != Query::Op::kOr) return;
  for (const Query& inner : query.operands) CollectTerms(inner, operand, operands, work);
}

// Whether there is a place in each list such that at most `slop` other words stand between them.
bool AreClose(std::span<const Places> lists, const Proximity& proximity, Work* work) {
  const auto fits_from = [&](uint64_t first) {
    work->Add(lists.size());
    uint64_t from = first;
    return std::ranges::all_of(lists, [&](const Places& places) {
      const auto next = std::ranges::lower_bound(places, from);
      if (next == places.end() || *next - first >= lists.size() + proximity.slop) return false;
      if (proximity.in_order) from = *next + 1;
      return true;
    });
  };
  return lists.size() < 2 || std::ranges::any_of(proximity.in_order ? lists.first(1) : lists,
                                                 [&](const Places& places) {
                                                   return std::ranges::any_of(places, fits_from);
                                                 });
}

}  // namespace

const RowSet& Terms::RowsOf(const Term& term) {
  const auto [entry, is_new] = found_.try_emplace(term.number);
  Found* const found = &entry->second;
  if (!is_new) return *found->rows;
  for (const Field* const field : *term.fields) {
    work_.Step(256 + term.word.size());
    const Vocabulary& words = *segment_.column(*field).words;
    const auto add = [&](WordId word) { AddWord(term, *field, word, found); };
    if (!term.pattern.has_value() && term.edits == 0) {
      if (const WordId word = words.Find(term.word); word != kNoWord) add(word);
      if (!term.stem.empty()) words.ForEachWithStem(term.stem, add);
      continue;
    }
    const std::string prefix = term.pattern.has_value() ? term.pattern->Prefix() : "";
    for (auto it = words.in_order().lower_bound(prefix);
         it != words.in_order().end() && it->first.starts_with(prefix); ++it) {
      work_.Step(term.edits * term.edits * (32 + term.word.size()));
      if (term.pattern.has_value() ? term.pattern->Matches(it->first, &work_)
                                   : AreNear(term.word, it->first, term.edits))
        add(it->second);
    }
  }
  work_.Hold(sizeof *entry + found->own.MemoryBytes());
  return *found->rows;
}

void Terms::AddWord(const Term& term, const Field& field, WordId word, Found* found) {
  if (!terms_by_word_.emplace(word, &field, term.number).second) return;
  work_.Hold(32);
  fields_.insert(&field);
  may_have_[word % may_have_.size()] = true;
  const RowSet& rows = segment_.column(field).words->RowsOf(word);
  if (found->rows->empty()) {
    found->rows = &rows;
    return;
  }
  if (found->own.empty()) found->own.AddAll(*std::exchange(found->rows, &found->own));
  found->own.AddAll(rows);
  work_.Step(128 + rows.MemoryBytes());
}

void Terms::ForEachIn(RowId row, Visit visit) const {
  uint64_t value = 0;
  for (const Field* const field : fields_) {
    const TextCell text(segment_.CellOf(row, *field));
    work_.Step(text.size() + field->position);
    ++value;
    for (size_t i = 0, size = text.size(); i < size; ++i) {
      while (i + 1 < size && !may_have_[text[i] % may_have_.size()]) ++i;
      const WordId word = text[i];
      if (word == kNoWord) ++value;
      for (auto it = terms_by_word_.lower_bound({word, field, 0});
           it != terms_by_word_.end() && std::get<0>(*it) == word && std::get<1>(*it) == field;
           ++it) {
        work_.Step();
        visit(std::get<2>(*it), *field, value << 32 | i);
      }
    }
  }
}

RowSet Terms::WhereClose(const Query& query, const RowSet& rows) const {
  std::map<uint32_t, size_t> operands;  // by term
  for (size_t i = 0; i < query.operands.size(); ++i)
    CollectTerms(query.operands[i], i, &operands, &work_);
  RowSet close;
  std::vector<Places> lists;
  rows.ForEach([&](RowId row) {
    work_.Add(query.operands.size());
    lists.assign(query.operands.size(), {});
    ForEachIn(row, [&](uint32_t term, const Field&, uint64_t place) {
      const auto it = operands.find(term);
      if (it == operands.end()) return;
      work_.Hold(sizeof place);
      lists[it->second].push_back(place);
    });
    // Such an operand has matched by something other than a word.
    std::erase_if(lists, [](const Places& places) { return places.empty(); });
    if (AreClose(lists, std::get<Proximity>(query.value), &work_)) close.Add(row);
    for (const Places& places : lists) work_.Free(places.size() * sizeof places[0]);
    return true;
  });
  return close;
}

}  // namespace holdfast::search
