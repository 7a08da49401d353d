// The words of one TEXT field in one segment, each with its rows. It has no positions or
// frequencies: a row keeps its text as the ids of its words, and those are read where needed.
#pragma once

#include <absl/container/btree_map.h>
#include <absl/container/btree_set.h>
#include <absl/functional/function_ref.h>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <utility>
#include <vector>
#include "base/bytes.h"
#include "data/objects/element_table.h"
#include "search/index/row_set.h"
#include "search/index/schema.h"

namespace holdfast::search {

// It is used again when its word has no rows left.
using WordId = uint32_t;
// Stands between the values of a field that has several.
inline constexpr WordId kNoWord = UINT32_MAX;
// For SLOP it counts as so many words, as in Redis.
inline constexpr uint64_t kPlacesBetweenValues = 100;

// A row's cell of a TEXT field: a hash of the strings (8 bytes), the number of words and their ids
// (4 each).
class TextCell {
 public:
  static constexpr size_t kHeadBytes = 12;

  explicit TextCell(std::string_view cell) : cell_(cell) {}

  uint32_t words() const { return cell_.empty() ? 0 : LoadFixed32(&cell_[8]); }
  // With each kNoWord.
  size_t size() const { return cell_.empty() ? 0 : (cell_.size() - kHeadBytes) / sizeof(WordId); }
  WordId operator[](size_t i) const { return LoadFixed32(&cell_[kHeadBytes + i * sizeof(WordId)]); }

 private:
  std::string_view cell_;
};

class Vocabulary {
 public:
  Vocabulary(const Schema& schema, const Field& field, uint64_t hash_seed);

  // ---- Upkeep. `strings` is a cell of ReadCells, `cell` a TextCell.
  bool IsMadeOf(std::string_view cell, std::string_view strings) const;
  // Returns the cell.
  std::string Add(const Schema& schema, RowId row, std::string_view strings);
  void Remove(RowId row, std::string_view cell);
  // A word that is new, or has lost its last row, is *unsettled* until it is in the ordered sets,
  // or gone. That takes most of the time for such a word, so Settle does only a few at a time.
  bool is_settled() const { return unsettled_.empty(); }
  void Settle();

  // ---- For searches. REQUIRES: is_settled().
  // kNoWord: no row has it.
  WordId Find(std::string_view word) const;
  void ForEachWithStem(const std::string& stem, absl::FunctionRef<void(WordId)> visit) const;
  const absl::btree_map<std::string_view, WordId>& in_order() const { return in_order_; }
  const RowSet& RowsOf(WordId id) const { return words_[id].rows; }
  // The words of all rows, with and without those that a row repeats.
  uint64_t occurrences() const { return occurrences_; }
  uint64_t entries() const { return entries_; }
  size_t MemoryBytes() const;

 private:
  struct Word {
    const data::Element* text = nullptr;
    RowSet rows;
  };

  WordId NewWord(std::string_view text);
  void SettleWord(WordId id);
  void EnterStem(WordId id, bool adds);

  const std::optional<Language> language_;  // none with NOSTEM
  const bool indexes_empty_;
  const uint64_t hash_seed_;
  data::ElementTable ids_;
  std::deque<Word> words_;
  std::vector<WordId> unused_;
  std::deque<WordId> unsettled_;  // an id may be here several times
  absl::btree_map<std::string_view, WordId> in_order_;
  absl::btree_set<std::pair<std::string, WordId>>
      by_stem_;  // without words that are their own stems
  uint64_t occurrences_ = 0;
  uint64_t entries_ = 0;
  size_t set_bytes_ = 0;
};

}  // namespace holdfast::search
