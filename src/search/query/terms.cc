#include "search/query/terms.h"

#include <algorithm>
#include <span>
#include <string>

namespace holdfast::search {
namespace {

// The places [first, second).
using Stretch = std::pair<uint64_t, uint64_t>;
using Stretches = std::vector<Stretch>;  // in order

// Where one row has the words of a query.
class Locator {
 public:
  explicit Locator(Work* work) : work_(*work) {}
  ~Locator() { work_.Free(held_); }

  void Add(uint32_t term, uint64_t place) { Append(&by_term_[term], Stretch{place, place + 1}); }

  // Nullopt: it may match by something other than words.
  std::optional<Stretches> Locate(const Query& query) {
    work_.Step();
    if (query.op == Query::Op::kTerm)
      return std::move(by_term_[std::get<const Term*>(query.value)->number]);
    if (query.op != Query::Op::kAnd && query.op != Query::Op::kOr) return std::nullopt;
    std::vector<Stretches> lists;
    for (const Query& operand : query.operands) {
      if (std::optional<Stretches> list = Locate(operand)) lists.push_back(std::move(*list));
    }
    if (lists.empty()) return std::nullopt;
    if (query.op == Query::Op::kAnd) {
      const auto& proximity = std::get<Proximity>(query.value);
      return proximity.in_order ? Chains(lists, proximity.slop) : Windows(lists, proximity.slop);
    }
    Stretches any = Merged(lists);
    if (any.empty() && lists.size() < query.operands.size()) return std::nullopt;
    return any;
  }

 private:
  template <typename T>
  void Append(std::vector<T>* list, T item) {
    held_ += sizeof item;
    work_.Hold(sizeof item);
    work_.Step();
    list->push_back(item);
  }

  Stretches Merged(std::span<const Stretches> lists) {
    Stretches all;
    for (const Stretches& list : lists) {
      for (const Stretch& one : list) Append(&all, one);
    }
    std::ranges::sort(all, [this](const Stretch& a, const Stretch& b) {
      work_.Step();
      return a < b;
    });
    return all;
  }

  // The stretches that have one of each list in turn, and at most `slop` other words.
  Stretches Chains(std::span<const Stretches> lists, uint64_t slop) {
    struct Chain {
      uint64_t begin, end, others;
    };
    std::vector<Chain> chains;
    for (const auto& [begin, end] : lists.back()) Append(&chains, Chain{begin, end, 0});
    for (size_t list = lists.size() - 1; list-- > 0;) {
      // The nearest continuation may be worse than a later one that begins with a phrase.
      std::vector<Chain> best = std::exchange(chains, {});
      for (size_t i = best.size(); i-- > 1;) {
        const uint64_t others = best[i].others + best[i].begin - best[i - 1].begin;
        if (others < best[i - 1].others) best[i - 1] = {best[i - 1].begin, best[i].end, others};
      }
      for (const auto& [begin, end] : lists[list]) {
        work_.Step();
        const auto next = std::ranges::lower_bound(best, end, {}, &Chain::begin);
        if (next != best.end() && next->others + next->begin - end <= slop)
          Append(&chains, Chain{begin, next->end, next->others + next->begin - end});
      }
    }
    Stretches found;
    for (const Chain& chain : chains) Append(&found, Stretch{chain.begin, chain.end});
    return Merged({&found, 1});
  }

  // The shortest stretches that have one of each list, and at most `slop` other words.
  Stretches Windows(std::span<const Stretches> lists, uint64_t slop) {
    const Stretches starts = Merged(lists);
    std::vector<uint64_t> covered;
    for (const auto& [begin, end] : starts) {
      for (uint64_t at = covered.empty() ? begin : std::max(begin, covered.back() + 1); at < end;
           ++at)
        Append(&covered, at);
    }
    Stretches windows;
    for (Stretch window : starts) {
      work_.Add(lists.size());
      const bool has_all = std::ranges::all_of(lists, [&](const Stretches& list) {
        const auto next = std::ranges::lower_bound(list, Stretch{window.first, 0});
        if (next == list.end()) return false;
        window.second = std::max(window.second, next->second);
        return true;
      });
      // Operands may find the same words.
      const auto own_words =
          static_cast<uint64_t>(std::ranges::lower_bound(covered, window.second) -
                                std::ranges::lower_bound(covered, window.first));
      if (has_all && window.second - window.first - own_words <= slop) Append(&windows, window);
    }
    return windows;
  }

  Work& work_;
  absl::btree_map<uint32_t, Stretches> by_term_;
  size_t held_ = 0;
};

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
  for (const Field* const field : fields_) {
    const TextCell text(segment_.CellOf(row, *field));
    work_.Step(text.size() + field->position);
    uint64_t offset = segment_.PlaceOf(row, *field);
    for (size_t i = 0, size = text.size(); i < size; ++i) {
      while (i + 1 < size && !may_have_[text[i] % may_have_.size()]) ++i;
      const WordId word = text[i];
      if (word == kNoWord) offset += kPlacesBetweenValues - 1;
      for (auto it = terms_by_word_.lower_bound({word, field, 0});
           it != terms_by_word_.end() && std::get<0>(*it) == word && std::get<1>(*it) == field;
           ++it) {
        work_.Step();
        visit(std::get<2>(*it), *field, offset + i);
      }
    }
  }
}

RowSet Terms::WhereClose(const Query& query, const RowSet& rows) const {
  RowSet close;
  rows.ForEach([&](RowId row) {
    Locator locator(&work_);
    ForEachIn(
        row, [&locator](uint32_t term, const Field&, uint64_t place) { locator.Add(term, place); });
    if (const auto found = locator.Locate(query); !found.has_value() || !found->empty())
      close.Add(row);
    return true;
  });
  return close;
}

}  // namespace holdfast::search
