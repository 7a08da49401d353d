#include "search/index/segment.h"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "search/index/cells.h"

namespace holdfast::search {
namespace {

size_t HeapBytes(const std::string& text) {
  return text.size() > std::string().capacity() ? text.size() + 8 : 0;
}

// The nodes of a B-tree are about three quarters full.
size_t TagBytes(const std::pair<const std::string, RowSet>& entry) {
  if (entry.second.empty()) return 0;
  return sizeof entry * 4 / 3 + HeapBytes(entry.first) + entry.second.MemoryBytes();
}

// Returns whether the set has changed.
bool AddOrRemove(RowSet* set, RowId row, bool adds) {
  return adds ? set->Add(row) : set->Remove(row);
}

}  // namespace

Segment::Segment(const Schema& schema, uint64_t hash_seed)
    : names_(hash_seed), columns_(schema.fields.size()) {
  for (const Field& field : schema.fields) {
    Column& column = columns_[field.position];
    if (field.type == FieldType::kNumeric || field.type == FieldType::kGeo)
      column.numbers = std::make_unique<data::NumberTree>();
    if (field.has_sketches()) column.sketches = std::make_unique<Sketches>(field.space);
  }
  for (const Field* const field : schema.texts) {
    columns_[field->position].words = std::make_unique<Vocabulary>(schema, *field, hash_seed);
  }
}

std::optional<RowId> Segment::Find(std::string_view name) const {
  const data::Element* const element = names_.Find(name);
  return element == nullptr ? std::nullopt : std::optional(LoadFixed32(element->value().data()));
}

std::string_view Segment::CellOf(RowId row, const Field& field) const {
  std::string_view cells = rows_[row].cells;
  for (size_t i = 0; i < field.position; ++i) TakeItem(&cells);
  return TakeItem(&cells);
}

uint64_t Segment::PlaceOf(RowId row, const Field& field) const {
  std::string_view cells = rows_[row].cells;
  uint64_t place = 0;
  for (size_t i = 0; i < field.position; ++i) {
    const TextCell text(TakeItem(&cells));
    if (columns_[i].words == nullptr || text.size() == 0) continue;
    place += text.words() + (text.size() - text.words()) * kPlacesBetweenValues + 1;
  }
  return place;
}

void Segment::PrefetchCells(std::span<const RowId> rows) const {
  for (const RowId row : rows) PrefetchLine(&rows_[row].cells);
  for (const RowId row : rows) {
    const std::string& cells = rows_[row].cells;
    for (size_t at = 0; at < std::min<size_t>(cells.size(), 512); at += 64)
      PrefetchLine(&cells[at]);
  }
}

RowId Segment::RowOf(std::string_view name) {
  const std::optional<RowId> known = Find(name);
  if (known.has_value()) return *known;
  if (unused_.empty()) {
    unused_.push_back(static_cast<RowId>(rows_.size()));
    rows_.emplace_back();
  }
  const RowId row = unused_.back();
  unused_.pop_back();
  CHECK_MSG(rows_[row].name == nullptr, "one row for two keys");
  std::string number;
  AppendFixed32(&number, row);
  rows_[row].name = names_.Put(name, number);
  return row;
}

bool Segment::MarkPending(RowId row) {
  cold_.Remove(row);
  if (rows_[row].is_pending) return false;
  rows_[row].is_pending = true;
  pending_.push_back(row);
  return true;
}

RowId Segment::TakePending() {
  CHECK(!pending_.empty());
  const RowId row = pending_.front();
  pending_.pop_front();
  CHECK(rows_[row].is_pending);
  CHECK_MSG(!cold_.Contains(row), "a row is both pending and cold");
  rows_[row].is_pending = false;
  return row;
}

void Segment::Update(const Schema& schema, RowId row, const data::Object& object) {
  Row& own = rows_[row];
  CHECK(!own.is_pending);
  if (object.cold()) {
    MakeAbsent(schema, row);
    cold_.Add(row);
    return;
  }
  try {
    if (!PassesFilter(schema, object)) return MakeAbsent(schema, row);
  } catch (const Error& error) {
    return LeaveOut(schema, row, 0, error.text);
  }
  std::string cells;
  cells.reserve(128);
  const std::optional<Misfit> misfit = ReadCells(schema, *object.collection(), &cells);
  if (misfit.has_value()) return LeaveOut(schema, row, misfit->field, misfit->why);
  const bool is_new = own.state != Row::State::kIndexed || own.created != object.created();
  if (is_new) {
    MakeAbsent(schema, row);
    own.state = Row::State::kIndexed;
    own.created = object.created();
    indexed_.Add(row);
    by_creation_.Insert({own.created, row});
  }
  ReplaceCells(schema, row, cells, is_new);
}

void Segment::LeaveOut(const Schema& schema, RowId row, size_t field, std::string_view why) {
  MakeAbsent(schema, row);
  rows_[row].state = Row::State::kMisfit;
  columns_[field].misfits.Add(row);
  SetCells(row, why);
}

void Segment::ReplaceCells(const Schema& schema, RowId row, std::string_view cells, bool is_new) {
  std::string_view old_cells = rows_[row].cells;
  std::string_view new_cells = cells;
  std::string kept;  // with TextCells in the place of texts
  std::string text_cell;
  for (const Field& field : schema.fields) {
    Vocabulary* const words = columns_[field.position].words.get();
    const std::string_view before = TakeItem(&old_cells);
    std::string_view after = TakeItem(&new_cells);
    const bool is_unchanged =
        !is_new && (words != nullptr ? words->IsMadeOf(before, after) : before == after);
    if (is_unchanged) {
      after = before;
    } else {
      if (!is_new) Enter(field, row, before, /*adds=*/false);
      if (words != nullptr && !after.empty()) {
        text_cell = words->Add(schema, row, after);
        after = text_cell;
      }
      Enter(field, row, after, /*adds=*/true);
    }
    if (!schema.texts.empty()) AppendLengthPrefixed(&kept, after);
  }
  SetCells(row, schema.texts.empty() ? cells : kept);
}

void Segment::Erase(const Schema& schema, RowId row) {
  CHECK_MSG(!rows_[row].is_pending && !cold_.Contains(row), "an unused row would stay listed");
  MakeAbsent(schema, row);
  names_.Delete(NameOf(row));
  rows_[row].name = nullptr;
  unused_.push_back(row);
}

void Segment::MakeAbsent(const Schema& schema, RowId row) {
  Row& own = rows_[row];
  if (own.state == Row::State::kIndexed) {
    std::string_view cells = own.cells;
    for (const Field& field : schema.fields) Enter(field, row, TakeItem(&cells), /*adds=*/false);
    const bool was_indexed = indexed_.Remove(row);
    CHECK(was_indexed);
    by_creation_.Erase({own.created, row});
  } else if (own.state == Row::State::kMisfit) {
    for (Column& column : columns_) column.misfits.Remove(row);
  }
  own.state = Row::State::kAbsent;
  SetCells(row, {});
}

void Segment::SetCells(RowId row, std::string_view cells) {
  std::string& own = rows_[row].cells;
  cell_bytes_ -= HeapBytes(own);
  if (cells.size() == own.size()) {
    own = cells;
  } else {
    std::string(cells).swap(own);  // without spare capacity
  }
  cell_bytes_ += HeapBytes(own);
}

void Segment::Enter(const Field& field, RowId row, std::string_view cell, bool adds) {
  Column* const column = &columns_[field.position];
  if (field.is_unindexed) return;
  if (cell.empty()) {
    if (field.indexes_missing) AddOrRemove(&column->missing, row, adds);
  } else if (field.type == FieldType::kTag) {
    ForEachTag(field, cell,
               [&](std::string&& tag) { EnterTag(column, row, std::move(tag), adds); });
  } else if (field.type == FieldType::kText) {
    AddOrRemove(&column->with_values, row, adds);
    if (!adds) column->words->Remove(row, cell);
  } else if (field.type == FieldType::kVector) {
    AddOrRemove(&column->with_values, row, adds);
    if (adds && column->sketches != nullptr) column->sketches->Set(row, cell);
  } else {
    EnterNumbers(column, row, cell, adds);
  }
}

void Segment::EnterTag(Column* column, RowId row, std::string&& tag, bool adds) {
  const auto it = adds ? column->tags.try_emplace(std::move(tag)).first : column->tags.find(tag);
  if (it == column->tags.end()) return;
  tag_bytes_ -= TagBytes(*it);
  // A row may have the same tag several times, and has one entry for it.
  const bool has_changed = AddOrRemove(&it->second, row, adds);
  if (has_changed) adds ? ++entries_ : --entries_;
  tag_bytes_ += TagBytes(*it);
  if (it->second.empty()) column->tags.erase(it);
}

void Segment::EnterNumbers(Column* column, RowId row, std::string_view cell, bool adds) {
  absl::InlinedVector<uint64_t, 4> numbers;
  for (size_t i = 0; i < CountOfNumbers(cell); ++i) numbers.push_back(NumberAt(cell, i));
  if (numbers.size() > 1) {
    adds ? ++column->rows_with_several : --column->rows_with_several;
    std::ranges::sort(numbers);
    numbers.erase(std::unique(numbers.begin(), numbers.end()), numbers.end());
  }
  for (const uint64_t number : numbers) {
    if (adds) {
      column->numbers->Insert({number, row});
      ++entries_;
    } else {
      column->numbers->Erase({number, row});
      --entries_;
    }
  }
}

uint64_t Segment::CountEntries() const {
  uint64_t count = entries_;
  for (const Column& column : columns_) {
    count += column.words != nullptr ? column.words->entries() : column.with_values.size();
  }
  return count;
}

size_t Segment::EntryBytes() const {
  size_t bytes = tag_bytes_;
  for (const Column& column : columns_) {
    bytes += sizeof column + column.missing.MemoryBytes();
    if (column.numbers != nullptr) bytes += column.numbers->MemoryBytes();
    if (column.words != nullptr)
      bytes += column.words->MemoryBytes() + column.with_values.MemoryBytes();
    if (column.sketches != nullptr)
      bytes += column.with_values.size() * column.sketches->bytes_per_row();
  }
  return bytes;
}

// Unused rows don't count: no eviction would free them, and new keys take them first. Nor does the
// share of pending rows, or evictions would seem to free little while the index is pinned.
size_t Segment::MemoryBytes() const {
  const size_t bytes = EntryBytes() + names_.MemoryBytes() + names_.size() * sizeof(Row) +
                       cell_bytes_ + indexed_.MemoryBytes() + by_creation_.MemoryBytes();
  const size_t settled = names_.size() - pending_.size();
  return sizeof *this + (settled < indexed_.size() ? bytes / indexed_.size() * settled : bytes);
}

// ---- For tests

void Segment::ForEachRow(absl::FunctionRef<void(RowId)> visit) const {
  for (RowId row = 0; row < rows_.size(); ++row) {
    if (rows_[row].name != nullptr) visit(row);
  }
}

void Segment::CheckInvariants() const {
  size_t pending = 0;
  size_t cold = 0;
  size_t indexed = 0;
  size_t cell_bytes = 0;
  ForEachRow([&](RowId row) {
    const Row& own = rows_[row];
    CHECK(Find(NameOf(row)) == row);
    CHECK(indexed_.Contains(row) == (own.state == Row::State::kIndexed));
    if (cold_.Contains(row)) {
      CHECK_MSG(!own.is_pending, "a row is both pending and cold");
      CHECK_MSG(own.state == Row::State::kAbsent, "a cold row has cells");
      ++cold;
    }
    pending += own.is_pending ? 1 : 0;
    indexed += own.state == Row::State::kIndexed ? 1 : 0;
    cell_bytes += HeapBytes(own.cells);
  });
  CHECK(names_.size() + unused_.size() == rows_.size());
  CHECK(pending == pending_.size() && cold == cold_.size() && cell_bytes == cell_bytes_);
  CHECK(indexed == indexed_.size() && indexed == by_creation_.size());
  for (const RowId row : pending_) CHECK(rows_[row].is_pending);

  uint64_t entries = 0;
  size_t tag_bytes = 0;
  for (const Column& column : columns_) {
    CheckColumn(column);
    if (column.numbers != nullptr) entries += column.numbers->size();
    for (const auto& tag : column.tags) {
      entries += tag.second.size();
      tag_bytes += TagBytes(tag);
    }
  }
  CHECK(entries == entries_ && tag_bytes == tag_bytes_);
}

// A search must find only indexed rows.
void Segment::CheckColumn(const Column& column) const {
  const auto are_indexed = [this](const RowSet& rows) { return rows.Without(indexed_).empty(); };
  CHECK(are_indexed(column.with_values) && are_indexed(column.missing));
  for (const auto& [tag, rows] : column.tags) CHECK(!rows.empty() && are_indexed(rows));
  column.misfits.ForEach([this](RowId row) {
    CHECK(rows_[row].state == Row::State::kMisfit);
    return true;
  });
}

}  // namespace holdfast::search
