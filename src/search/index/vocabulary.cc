#include "search/index/vocabulary.h"

#include <algorithm>
#include "base/hash.h"
#include "search/index/cells.h"

namespace holdfast::search {

Vocabulary::Vocabulary(const Schema& schema, const Field& field, uint64_t hash_seed)
    : language_(field.has_no_stems ? std::nullopt : std::optional(schema.language)),
      indexes_empty_(field.indexes_empty),
      hash_seed_(hash_seed),
      ids_(hash_seed) {}

bool Vocabulary::IsMadeOf(std::string_view cell, std::string_view strings) const {
  if (cell.empty() || strings.empty()) return cell == strings;
  return LoadFixed64(cell.data()) == Hash64(strings, hash_seed_);
}

std::string Vocabulary::Add(const Schema& schema, RowId row, std::string_view strings) {
  std::string cell;
  AppendFixed64(&cell, Hash64(strings, hash_seed_));
  std::vector<WordId> ids;
  ids.reserve(strings.size() / 4);
  const auto append = [&](std::string_view word) {
    const WordId id = Find(word);
    if (id != kNoWord || !schema.stop_words.contains(word))
      ids.push_back(id != kNoWord ? id : NewWord(word));
  };
  while (!strings.empty()) {
    const std::string_view text = TakeItem(&strings);
    text.empty() && indexes_empty_ ? append(text) : ForEachWord(text, append);
    if (!strings.empty()) ids.push_back(kNoWord);
  }
  std::vector<RowSet*> sets;
  sets.reserve(ids.size());
  for (const WordId id : ids) {
    if (id != kNoWord) PrefetchLine(sets.emplace_back(&words_[id].rows));
  }
  RowSet::Prefetch(std::span(sets).first(std::min<size_t>(sets.size(), 1000)));
  for (RowSet* const rows : sets) {
    set_bytes_ -= rows->MemoryBytes();
    if (rows->Add(row)) ++entries_;
    set_bytes_ += rows->MemoryBytes();
  }
  occurrences_ += sets.size();
  AppendFixed32(&cell, static_cast<uint32_t>(sets.size()));
  return cell.append(reinterpret_cast<const char*>(ids.data()), ids.size() * sizeof(WordId));
}

void Vocabulary::Remove(RowId row, std::string_view cell) {
  const TextCell text(cell);
  occurrences_ -= text.words();
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == kNoWord) continue;
    RowSet& rows = words_[text[i]].rows;
    const size_t before = rows.MemoryBytes();
    if (!rows.Remove(row)) continue;
    set_bytes_ -= before - rows.MemoryBytes();
    --entries_;
    if (rows.empty()) unsettled_.push_back(text[i]);
  }
}

WordId Vocabulary::NewWord(std::string_view text) {
  if (unused_.empty()) {
    unused_.push_back(static_cast<WordId>(words_.size()));
    words_.emplace_back();
  }
  const WordId id = unused_.back();
  unused_.pop_back();
  std::string number;
  AppendFixed32(&number, id);
  words_[id].text = ids_.Put(text, number);
  unsettled_.push_back(id);
  return id;
}

void Vocabulary::Settle() {
  constexpr size_t kWordsAtOnce = 128;
  for (size_t i = 0; i < kWordsAtOnce && !is_settled(); ++i) {
    SettleWord(unsettled_.front());
    unsettled_.pop_front();
  }
}

void Vocabulary::SettleWord(WordId id) {
  Word& word = words_[id];
  if (word.text == nullptr) return;
  const std::string_view text = word.text->key();
  if (!word.rows.empty()) {
    const bool is_new = in_order_.emplace(text, id).second;
    if (is_new) EnterStem(id, /*adds=*/true);
    return;
  }
  const bool was_listed = in_order_.erase(text) > 0;
  if (was_listed) EnterStem(id, /*adds=*/false);
  word.text = nullptr;
  ids_.Delete(text);
  unused_.push_back(id);
}

void Vocabulary::EnterStem(WordId id, bool adds) {
  if (!language_.has_value()) return;
  std::pair entry(language_->Stem(words_[id].text->key()), id);
  if (entry.first == words_[id].text->key()) return;
  if (adds) {
    by_stem_.insert(std::move(entry));
  } else {
    by_stem_.erase(entry);
  }
}

WordId Vocabulary::Find(std::string_view word) const {
  const data::Element* const element = ids_.Find(word);
  return element == nullptr ? kNoWord : LoadFixed32(element->value().data());
}

void Vocabulary::ForEachWithStem(const std::string& stem,
                                 absl::FunctionRef<void(WordId)> visit) const {
  if (!language_.has_value()) return;
  if (const WordId id = Find(stem); id != kNoWord) visit(id);
  for (auto it = by_stem_.lower_bound({stem, 0}); it != by_stem_.end() && it->first == stem; ++it)
    visit(it->second);
}

size_t Vocabulary::MemoryBytes() const {
  return sizeof *this + ids_.MemoryBytes() + ids_.size() * (sizeof(Word) + 32) +
         by_stem_.size() * 56 + set_bytes_;
}

}  // namespace holdfast::search
