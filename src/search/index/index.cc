#include "search/index/index.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/hash.h"
#include "base/log.h"

namespace holdfast::search {
namespace {

constexpr size_t kKeysPerBuildStep = 16;
// With more old values than this, or a larger one, the searches that need them fail.
constexpr size_t kLargestOldValue = size_t{8} << 20;
constexpr size_t kMostOldBytes = size_t{128} << 20;

}  // namespace

std::unique_ptr<data::Index> Index::Make(const data::Database& database,
                                         const data::IndexDefinition& definition) {
  try {
    return std::make_unique<Index>(database, std::make_shared<Schema>(definition.words));
  } catch (const Error& error) {
    Fatal("the definition of index " + definition.name + " can't be read: " + error.text);
  }
}

Segment& Index::SegmentOf(const data::Object& object) {
  std::unique_ptr<Segment>& segment = segments_[object.side()];
  if (segment == nullptr) segment = std::make_unique<Segment>(*schema_, database_.table.seed());
  return *segment;
}

// A pending name may have gone to another partition by a split.
const data::Object* Index::FindKey(std::string_view name) const {
  const data::HashedKey key{name, Hash64(name, database_.table.seed()), KeySlot(name)};
  return database_.table.HasSlot(key.slot) ? database_.table.Find(key) : nullptr;
}

// ---- Snapshots

std::shared_ptr<char> Index::Pin() {
  CHECK_MSG(backlog() == 0, "a search would miss keys that have changed");
  CHECK_MSG(old_values_.empty(), "a search would see the values of an earlier one");
  return pin_;
}

const data::Collection& Index::ValueOf(const Segment& segment, RowId row) const {
  const std::string_view name = segment.NameOf(row);
  if (!old_values_.empty()) {
    const auto old = old_values_.find(std::string(name));
    if (old != old_values_.end()) {
      CHECK_MSG(segment.IsPending(row), "only a pending row has an old value");
      return *old->second;
    }
  }
  const data::Object* const object = FindKey(name);
  CHECK(object != nullptr && object->type() == key_type() && !object->cold());
  return *object->collection();
}

void Index::KeepOldValue(const data::Object& object) {
  CHECK_MSG(object.collection() != nullptr, "an indexed key has lost its value without a Touch");
  const size_t bytes = object.MemoryBytes();
  old_bytes_ += bytes;
  if (old_bytes_ > kMostOldBytes || bytes > kLargestOldValue) return BreakPins();
  const data::CollectionOptions options{database_.table.seed()};
  auto copy = data::NewCollection(object.type(), options);
  object.collection()->ForEach([&](std::string_view element, std::string_view value) {
    copy->Put(element, value, options);
  });
  old_values_.emplace(object.key(), std::move(copy));
}

void Index::BreakPins() {
  if (is_pinned()) pin_ = std::make_shared<char>();
  old_bytes_ = 0;
}

// ---- Upkeep

bool Index::Touch(const data::Object& object) {
  // A build that has yet to begin will find the key anyway. To skip it here keeps the loading of a
  // store fast.
  const bool awaits_build = build_.has_value() && build_->cursor == 0;
  if (awaits_build && segments_[object.side()] == nullptr) return false;
  Segment& segment = SegmentOf(object);
  const RowId row = segment.RowOf(object.key());
  const bool became_pending = segment.MarkPending(row);
  if (!became_pending) return false;
  if (is_pinned() && segment.indexed().Contains(row)) KeepOldValue(object);
  return true;
}

bool Index::CatchUp() {
  for (size_t side = 0; side < segments_.size(); ++side) {
    Segment* const segment = segments_[side].get();
    if (segment == nullptr || segment->pending() == 0) continue;
    BreakPins();
    const RowId row = segment->TakePending();
    const std::string_view name = segment->NameOf(row);
    if (!old_values_.empty()) old_values_.erase(std::string(name));
    const data::Object* const object = FindKey(name);
    if (object != nullptr && object->type() == key_type() && object->side() == side) {
      segment->Update(*schema_, row, *object);
    } else {
      segment->Erase(*schema_, row);
      if (segment->empty()) segments_[side].reset();
    }
    return true;
  }
  if (!build_.has_value()) return false;
  build_->cursor =
      database_.table.Scan(build_->cursor, kKeysPerBuildStep, [this](const data::Object* object) {
        ++build_->seen;
        if (!Covers(*object)) return;
        __builtin_prefetch(object->collection());
        Segment& segment = SegmentOf(*object);
        segment.MarkPending(segment.RowOf(object->key()));
      });
  if (build_->cursor == 0) build_.reset();
  return true;
}

std::vector<const data::Object*> Index::ColdKeys(size_t most) const {
  std::vector<const data::Object*> objects;
  for (const std::unique_ptr<Segment>& segment : segments_) {
    if (segment == nullptr || segment->cold().empty()) continue;
    segment->cold().ForEach([&](RowId row) {
      if (objects.size() == most) return false;
      // Any change of the key would have made its row pending, and so not cold.
      const data::Object* const object = FindKey(segment->NameOf(row));
      CHECK_MSG(object != nullptr && object->cold(), "a cold row names no cold key");
      objects.push_back(object);
      return true;
    });
  }
  return objects;
}

void Index::TakeSide(data::Index* from, size_t side) {
  auto* const giver = static_cast<Index*>(from);
  CHECK_MSG(giver->definition.words == definition.words, "a segment goes to another schema");
  for (Index* const one : {this, giver}) {
    one->BreakPins();
    one->old_values_.clear();
  }
  segments_[side].swap(giver->segments_[side]);
  if (giver->build_.has_value()) {
    build_ = Build();
  } else if (database_.table.size() == 0) {
    build_.reset();
  }
}

// ---- Figures

uint64_t Index::Sum(absl::FunctionRef<uint64_t(const Segment&)> count) const {
  uint64_t sum = 0;
  for (const std::unique_ptr<Segment>& segment : segments_) {
    if (segment != nullptr) sum += count(*segment);
  }
  return sum;
}

uint64_t Index::backlog() const {
  return Sum([](const Segment& one) { return one.pending(); }) +
         (build_.has_value() ? database_.table.size() + 1 : 0);
}

uint64_t Index::CountIndexed() const {
  return Sum([](const Segment& one) { return one.indexed().size(); });
}

uint64_t Index::CountAwaited() const {
  const uint64_t keys = database_.table.size();
  return Sum([](const Segment& one) { return one.pending() + one.cold().size(); }) +
         (build_.has_value() ? keys - std::min(keys, CountIndexed()) : 0);
}

double Index::Progress() const {
  if (build_.has_value()) return std::min(0.99, Ratio(build_->seen, database_.table.size()));
  return 1 - Ratio(CountAwaited(), CountIndexed() + CountAwaited());
}

size_t Index::MemoryBytes() const {
  return sizeof *this + schema_->fields.size() * sizeof(Field) +
         Sum([](const Segment& one) { return one.MemoryBytes(); });
}

// ---- For tests

std::optional<RowId> Index::FindRow(size_t side, std::string_view name) const {
  return segments_[side] == nullptr ? std::nullopt : segments_[side]->Find(name);
}

void Index::CheckInvariants() const {
  for (size_t side = 0; side < segments_.size(); ++side) {
    const Segment* const segment = segments_[side].get();
    if (segment == nullptr) continue;
    segment->CheckInvariants();
    segment->ForEachRow([&](RowId row) {
      if (segment->IsPending(row)) return;
      const data::Object* const object = FindKey(segment->NameOf(row));
      CHECK_MSG(object != nullptr && Covers(*object), "a row has outlived its key");
      CHECK(object->side() == side && object->cold() == segment->cold().Contains(row));
    });
  }
  for (const auto& [name, value] : old_values_) {
    bool is_pending = false;
    for (size_t side = 0; side < segments_.size(); ++side) {
      const std::optional<RowId> row = FindRow(side, name);
      is_pending |= row.has_value() && segments_[side]->IsPending(*row);
    }
    CHECK_MSG(is_pending, "only a pending row has an old value");
  }
  if (build_.has_value()) return;
  const auto check_key = [this](const data::Object* object) {
    const bool has_row = FindRow(object->side(), object->key()).has_value();
    CHECK_MSG(has_row || !Covers(*object), "a covered key has no row");
  };
  uint64_t cursor = 0;
  do {
    cursor = database_.table.Scan(cursor, /*count=*/1000, check_key);
  } while (cursor != 0);
}

}  // namespace holdfast::search
