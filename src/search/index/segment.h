// The part of an index for one side of a partition (data::Database::boundary), which a split or a
// merge hands on as a whole: a row for each key, and for each field the rows by their values.
//
// A row has its cells (cells.h), so it knows which entries to remove when its key changes. No old
// value is needed for that, and no garbage is left. The same thread as its database.
#pragma once

#include <absl/container/btree_map.h>
#include <absl/functional/function_ref.h>

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "data/index/definition.h"
#include "data/index/number_tree.h"
#include "data/objects/element_table.h"
#include "search/index/row_set.h"
#include "search/index/schema.h"
#include "search/index/sketches.h"
#include "search/index/tree_changes.h"
#include "search/index/vocabulary.h"

namespace holdfast::search {

// The rows of one field by their values. Only the members for the field's type are used.
struct Column {
  absl::btree_map<std::string, RowSet> tags;
  std::unique_ptr<data::NumberTree> numbers;
  size_t rows_with_several = 0;  // numbers
  std::unique_ptr<Vocabulary> words;
  RowSet with_values;                  // of TEXT and VECTOR
  std::shared_ptr<Sketches> sketches;  // may be null. A search keeps those that it began with
  std::optional<RowId> unsketched;     // after a change of the centre: the first row without one
  RowSet missing;                      // only with INDEXMISSING
  RowSet misfits;                      // left out because of this field
};

class Segment {
 public:
  Segment(const Schema& schema, uint64_t hash_seed);

  // ---- For searches, once nothing is pending, unsettled or put off. Only Update and Erase change
  // what these return for indexed rows, apart from the sketches.
  const RowSet& indexed() const { return indexed_; }
  const Column& column(const Field& field) const { return columns_[field.position]; }
  const data::NumberTree& by_creation() const { return by_creation_; }
  std::optional<RowId> Find(std::string_view name) const;
  std::string_view NameOf(RowId row) const { return rows_[row].name->key(); }
  uint64_t CreationOf(RowId row) const { return rows_[row].created; }
  std::string_view CellOf(RowId row, const Field& field) const;
  // Of the field's first word among all of the row. A gap after each text keeps phrases within it.
  uint64_t PlaceOf(RowId row, const Field& field) const;
  void PrefetchCells(std::span<const RowId> rows) const;
  // REQUIRES: the row is among a column's misfits.
  const std::string& WhyLeftOut(RowId row) const { return rows_[row].cells; }

  // ---- Upkeep.
  // Adds a row that no search finds, if the name has none.
  RowId RowOf(std::string_view name);
  void PrefetchNames(std::span<const std::string_view> names) const { names_.Prefetch(names); }
  // A pending row waits for Update or Erase, and is never cold. Returns false if it was pending
  // already.
  bool MarkPending(RowId row);
  bool IsPending(RowId row) const { return rows_[row].is_pending; }
  size_t pending() const { return pending_.size(); }
  // REQUIRES: pending() > 0.
  RowId TakePending();
  // Both REQUIRE that TakePending has just returned the row.
  void Update(const Schema& schema, RowId row, const data::Object& object);
  void Erase(const Schema& schema, RowId row);
  // Rows whose keys' values aren't in memory.
  const RowSet& cold() const { return cold_; }
  bool empty() const { return names_.size() == 0; }

  // Whether Update or Erase has left words to be settled (vocabulary.h), and a step of that.
  bool has_unsettled_words() const { return has_unsettled_words_; }
  void SettleWords(const Schema& schema);

  // While this is set, changes of large trees are put off. So are all that follow such a one.
  bool puts_off = false;
  const TreeChanges& put_off() const { return put_off_; }
  // Makes some of them. REQUIRES: there is one.
  void MakeChanges();

  // Begins new sketches for each field that has another centre now. Resketch makes some of them.
  void SetCentres(const Schema& schema, const data::IndexDefinition& definition);
  bool lacks_sketches() const { return fields_to_sketch_ > 0; }
  void Resketch(const Schema& schema);

  // The number of (value, row) entries, and the memory of these and of all.
  uint64_t CountEntries() const;
  size_t EntryBytes() const;
  size_t MemoryBytes() const;

  // ---- For tests.
  // Visits each row that has a name, whether or not searches find it.
  void ForEachRow(absl::FunctionRef<void(RowId)> visit) const;
  // Asserts that the rows, their sets and the counts fit together.
  void CheckInvariants() const;

 private:
  struct Row {
    enum class State : uint8_t { kAbsent, kIndexed, kMisfit };

    const data::Element* name = nullptr;
    uint64_t created = 0;
    std::string cells;  // of a misfit: the reason
    State state = State::kAbsent;
    bool is_pending = false;
  };

  // In a TreeChange, where the other trees go by the positions of their fields.
  static constexpr uint16_t kCreationTree = kMostFields;

  void CheckColumn(const Column& column) const;
  // `cells`: of ReadCells.
  bool HasSameTexts(const Schema& schema, RowId row, std::string_view cells) const;
  void MakeAbsent(const Schema& schema, RowId row);
  void LeaveOut(const Schema& schema, RowId row, size_t field, std::string_view why);
  void ReplaceCells(const Schema& schema, RowId row, std::string_view cells, bool is_new);
  void SetCells(RowId row, std::string_view cells);
  // Adds or removes the entries of a cell. Words are added when their cell is made.
  void Enter(const Field& field, RowId row, std::string_view cell, bool adds);
  void EnterNumbers(const Field& field, RowId row, std::string_view cell, bool adds);
  // Makes the change, or puts it off.
  void Change(const TreeChange& change);
  void MakeChange(const TreeChange& change);
  // Null for a tree of tags.
  data::NumberTree* NumbersOf(uint16_t tree);
  void NoteUnsettledWords(const Schema& schema);

  data::ElementTable names_;  // the value is the RowId
  std::deque<Row> rows_;
  std::vector<RowId> unused_;
  std::deque<RowId> pending_;
  RowSet indexed_;
  RowSet cold_;
  data::NumberTree by_creation_;
  std::vector<Column> columns_;
  TreeChanges put_off_;
  std::bitset<kMostFields + 1> has_put_off_;  // by tree; cleared when put_off_ is empty
  bool has_unsettled_words_ = false;
  size_t fields_to_sketch_ = 0;  // the columns with `unsketched`
  uint64_t entries_ = 0;
  size_t tag_bytes_ = 0;
  size_t cell_bytes_ = 0;
};

}  // namespace holdfast::search
