#include "search/index/segment.h"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "search/index/cells.h"

namespace holdfast::search {
namespace {

// A tree with fewer entries stays in the cache.
constexpr size_t kLargeTree = 4096;
constexpr size_t kSketchesAtOnce = 8;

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
    if (field.has_sketches()) column.sketches = std::make_shared<Sketches>(field.space, "");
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
  std::optional<Misfit> misfit = ReadCells(schema, *object.collection(), &cells);
  // The words of a long text aren't counted again for a change of another field.
  if (!misfit.has_value() && !HasSameTexts(schema, row, cells)) misfit = CountWords(schema, cells);
  if (misfit.has_value()) return LeaveOut(schema, row, misfit->field, misfit->why);
  const bool is_new = own.state != Row::State::kIndexed || own.created != object.created();
  if (is_new) {
    MakeAbsent(schema, row);
    own.state = Row::State::kIndexed;
    own.created = object.created();
    indexed_.Add(row);
    Change({.tree = kCreationTree, .number = own.created, .row = row});
  }
  ReplaceCells(schema, row, cells, is_new);
  NoteUnsettledWords(schema);
}

bool Segment::HasSameTexts(const Schema& schema, RowId row, std::string_view cells) const {
  if (rows_[row].state != Row::State::kIndexed) return false;
  std::string_view old_cells = rows_[row].cells;
  return std::ranges::all_of(schema.fields, [&](const Field& field) {
    const Vocabulary* const words = columns_[field.position].words.get();
    const std::string_view before = TakeItem(&old_cells);
    const std::string_view after = TakeItem(&cells);
    if (words != nullptr) return words->IsMadeOf(before, after);
    return field.type != FieldType::kText || before == after;
  });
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
    Change({.tree = kCreationTree, .number = own.created, .row = row, .adds = false});
    NoteUnsettledWords(schema);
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
    const auto tree = static_cast<uint16_t>(field.position);
    ForEachTag(field, cell, [&](std::string&& tag) {
      Change({.tree = tree, .tag = tag, .row = row, .adds = adds});
    });
  } else if (field.type == FieldType::kText) {
    AddOrRemove(&column->with_values, row, adds);
    if (!adds) column->words->Remove(row, cell);
  } else if (field.type == FieldType::kVector) {
    AddOrRemove(&column->with_values, row, adds);
    if (adds && column->sketches != nullptr) column->sketches->Set(row, cell);
  } else {
    EnterNumbers(field, row, cell, adds);
  }
}

void Segment::EnterNumbers(const Field& field, RowId row, std::string_view cell, bool adds) {
  Column* const column = &columns_[field.position];
  absl::InlinedVector<uint64_t, 4> numbers;
  for (size_t i = 0; i < CountOfNumbers(cell); ++i) numbers.push_back(NumberAt(cell, i));
  if (numbers.size() > 1) {
    adds ? ++column->rows_with_several : --column->rows_with_several;
    std::ranges::sort(numbers);
    numbers.erase(std::unique(numbers.begin(), numbers.end()), numbers.end());
  }
  const auto tree = static_cast<uint16_t>(field.position);
  for (const uint64_t number : numbers) {
    Change({.tree = tree, .number = number, .row = row, .adds = adds});
  }
}

// ---- Trees

data::NumberTree* Segment::NumbersOf(uint16_t tree) {
  return tree == kCreationTree ? &by_creation_ : columns_[tree].numbers.get();
}

void Segment::Change(const TreeChange& change) {
  if (puts_off && !has_put_off_[change.tree]) {
    const data::NumberTree* const numbers = NumbersOf(change.tree);
    const size_t size = numbers != nullptr ? numbers->size() : columns_[change.tree].tags.size();
    has_put_off_[change.tree] = size >= kLargeTree;
  }
  has_put_off_[change.tree] ? put_off_.Add(change) : MakeChange(change);
}

void Segment::MakeChanges() {
  put_off_.TakeFirst([this](const TreeChange& change) { MakeChange(change); });
  if (put_off_.empty()) has_put_off_.reset();
}

void Segment::MakeChange(const TreeChange& change) {
  if (data::NumberTree* const numbers = NumbersOf(change.tree)) {
    const data::NumberEntry entry{change.number, change.row};
    change.adds ? numbers->Insert(entry) : numbers->Erase(entry);
    if (change.tree != kCreationTree) change.adds ? ++entries_ : --entries_;
    return;
  }
  auto& tags = columns_[change.tree].tags;
  std::string tag(change.tag);
  const auto it = change.adds ? tags.try_emplace(std::move(tag)).first : tags.find(tag);
  if (it == tags.end()) return;
  tag_bytes_ -= TagBytes(*it);
  // A row may have the same tag several times, and has one entry for it.
  const bool has_changed = AddOrRemove(&it->second, change.row, change.adds);
  if (has_changed) change.adds ? ++entries_ : --entries_;
  tag_bytes_ += TagBytes(*it);
  if (it->second.empty()) tags.erase(it);
}

// ---- Words and sketches

void Segment::NoteUnsettledWords(const Schema& schema) {
  has_unsettled_words_ = std::ranges::any_of(
      schema.texts, [this](const Field* field) { return !column(*field).words->is_settled(); });
}

void Segment::SettleWords(const Schema& schema) {
  for (const Field* const field : schema.texts) {
    Vocabulary& words = *columns_[field->position].words;
    if (words.is_settled()) continue;
    words.Settle();
    break;
  }
  NoteUnsettledWords(schema);
}

void Segment::SetCentres(const Schema& schema, const data::IndexDefinition& definition) {
  for (const Field& field : schema.fields) {
    Column& column = columns_[field.position];
    const std::string_view centre = definition.CentreOf(field.position);
    if (column.sketches == nullptr || column.sketches->centre() == centre) continue;
    column.sketches = std::make_shared<Sketches>(field.space, centre);
    if (column.with_values.empty()) continue;
    if (!column.unsketched.has_value()) ++fields_to_sketch_;
    column.unsketched = 0;
  }
}

void Segment::Resketch(const Schema& schema) {
  const auto field = std::ranges::find_if(
      schema.fields, [this](const Field& one) { return column(one).unsketched.has_value(); });
  CHECK(field != schema.fields.end());
  Column& own = columns_[field->position];
  const RowId first = *std::exchange(own.unsketched, std::nullopt);
  size_t made = 0;
  own.with_values.ForEachFrom(first, [&](RowId row) {
    if (made++ == kSketchesAtOnce) {
      own.unsketched = row;
      return false;
    }
    own.sketches->Set(row, CellOf(row, *field));
    return true;
  });
  if (!own.unsketched.has_value()) --fields_to_sketch_;
}

// ---- Figures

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
                       cell_bytes_ + indexed_.MemoryBytes() + by_creation_.MemoryBytes() +
                       put_off_.MemoryBytes();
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
  CHECK(indexed == indexed_.size());
  for (const RowId row : pending_) CHECK(rows_[row].is_pending);
  CHECK(has_put_off_.any() == !put_off_.empty());
  if (!put_off_.empty()) return;

  CHECK(indexed == by_creation_.size());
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
