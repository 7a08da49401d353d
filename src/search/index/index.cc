#include "search/index/index.h"

#include <absl/container/inlined_vector.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/hash.h"
#include "base/log.h"

namespace holdfast::search {
namespace {

constexpr size_t kChangesPerKey = 16;  // that take as long as to index one
// A field is sampled for a better centre when it has this many vectors, and again whenever their
// number has doubled, or an hour with writes has passed.
constexpr uint64_t kLeastSample = 64;
constexpr uint64_t kMostSample = 256;
constexpr size_t kMostSampleBytes = size_t{1} << 20;  // unless that is less than kLeastSample
constexpr int64_t kSampleAgainMs = 3'600'000;
constexpr int64_t kFirstRetryMs = 2000;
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

Index::Index(const data::Database& database, std::shared_ptr<const Schema> schema)
    : database_(database), schema_(std::move(schema)) {
  for (const Field& field : schema_->fields) {
    if (field.has_sketches()) sampled_.push_back({&field});
  }
}

Segment& Index::SegmentOf(const data::Object& object) {
  std::unique_ptr<Segment>& segment = segments_[object.side()];
  if (segment != nullptr) return *segment;
  segment = std::make_unique<Segment>(*schema_, database_.table.seed());
  segment->SetCentres(*schema_, definition);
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
  // A walk that has yet to begin will find the key anyway. To skip it here keeps the loading of a
  // store fast.
  if (segments_[object.side()] == nullptr && awaits_walk()) return false;
  Segment& segment = SegmentOf(object);
  const RowId row = segment.RowOf(object.key());
  const bool became_pending = segment.MarkPending(row);
  if (!became_pending) return false;
  if (is_pinned() && segment.indexed().Contains(row)) KeepOldValue(object);
  return true;
}

void Index::TakeWalked(std::span<const data::Object* const> objects) {
  absl::InlinedVector<std::string_view, 32> names;
  for (const data::Object* const object : objects) {
    __builtin_prefetch(object->collection());
    names.push_back(object->key());
  }
  SegmentOf(*objects.front()).PrefetchNames(names);
  for (const data::Object* const object : objects) {
    Segment& segment = SegmentOf(*object);
    segment.MarkPending(segment.RowOf(object->key()));
  }
}

// Keys come before the changes that are put off, since writers may wait for them.
bool Index::Step() {
  for (const std::unique_ptr<Segment>& segment : segments_) {
    if (segment == nullptr || !segment->has_unsettled_words()) continue;
    segment->SettleWords(*schema_);
    return true;
  }
  for (size_t side = 0; side < segments_.size(); ++side) {
    Segment* const segment = segments_[side].get();
    if (segment == nullptr || segment->pending() == 0 || segment->put_off().is_full()) continue;
    UpdateRow(side);
    return true;
  }
  for (const std::unique_ptr<Segment>& segment : segments_) {
    if (segment == nullptr || segment->put_off().empty()) continue;
    const TreeChanges& changes = segment->put_off();
    if (is_walked() && !changes.is_full() && !changes.is_sorting()) continue;
    segment->MakeChanges();
    return true;
  }
  return false;
}

void Index::UpdateRow(size_t side) {
  BreakPins();
  Segment& segment = *segments_[side];
  segment.puts_off = is_walked();
  ++updates_;
  const RowId row = segment.TakePending();
  const std::string_view name = segment.NameOf(row);
  if (!old_values_.empty()) old_values_.erase(std::string(name));
  const data::Object* const object = FindKey(name);
  if (object != nullptr && object->type() == key_type() && object->side() == side) {
    return segment.Update(*schema_, row, *object);
  }
  segment.Erase(*schema_, row);
  if (segment.empty()) segments_[side].reset();
}

bool Index::has_cold_keys() const {
  return Sum([](const Segment& one) { return one.cold().size(); }) > 0;
}

std::vector<const data::Object*> Index::NextColdKeys(size_t most) {
  std::vector<const data::Object*> objects;
  for (; cold_side_ < segments_.size(); ++cold_side_) {
    const Segment* const segment = segments_[cold_side_].get();
    const auto take = [&](RowId row) {
      // Any change of the key would have made its row pending, and so not cold.
      const data::Object* const object = FindKey(segment->NameOf(row));
      CHECK_MSG(object != nullptr && object->cold(), "a cold row names no cold key");
      objects.push_back(object);
      cold_row_ = row + 1;
      return objects.size() < most;
    };
    if (segment != nullptr) segment->cold().ForEachFrom(cold_row_, take);
    if (!objects.empty()) return objects;
    cold_row_ = 0;
  }
  cold_side_ = 0;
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
  OnDefined();
}

// ---- Centres

void Index::OnDefined() {
  for (const std::unique_ptr<Segment>& segment : segments_) {
    if (segment != nullptr) segment->SetCentres(*schema_, definition);
  }
}

bool Index::may_improve() const {
  return Sum([](const Segment& one) { return one.lacks_sketches() ? 1 : 0; }) > 0;
}

void Index::Improve() {
  for (const std::unique_ptr<Segment>& segment : segments_) {
    if (segment != nullptr && segment->lacks_sketches()) return segment->Resketch(*schema_);
  }
}

std::vector<std::string_view> Index::SampleVectors(const Field& field, uint64_t count,
                                                   uint64_t most) const {
  const uint64_t gap = (count + most - 1) / most;
  std::vector<std::string_view> vectors;
  uint64_t seen = 0;
  for (const std::unique_ptr<Segment>& segment : segments_) {
    if (segment == nullptr) continue;
    segment->column(field).with_values.ForEachBatch([&](std::span<const RowId> rows) {
      for (uint64_t at = vectors.size() * gap - seen; at < rows.size(); at += gap) {
        vectors.push_back(segment->CellOf(rows[at], field).substr(0, field.space.vector_bytes()));
      }
      seen += rows.size();
    });
  }
  return vectors;
}

std::vector<std::string> Index::SuggestCommand(int64_t now_ms) {
  for (Sampled& last : sampled_) {
    const Field& field = *last.field;
    const uint64_t count =
        Sum([&field](const Segment& one) { return one.column(field).with_values.size(); });
    const std::string_view present = definition.CentreOf(field.position);
    const int64_t age_ms = now_ms - last.at_ms;
    const bool is_outdated =
        count >= 2 * last.vectors || (age_ms >= kSampleAgainMs && updates_ != last.updates);
    const bool has_failed = last.replaced == present && age_ms >= last.retry_ms;
    if (count < kLeastSample || !(is_outdated || has_failed)) continue;
    const int64_t retry_ms = has_failed ? 2 * last.retry_ms : kFirstRetryMs;
    last = {&field, count, updates_, now_ms, std::nullopt, std::min(retry_ms, kSampleAgainMs)};
    const uint64_t most =
        std::clamp(kMostSampleBytes / field.space.vector_bytes(), kLeastSample, kMostSample);
    const std::optional<std::string> centre =
        BetterCentre(field.space, present, SampleVectors(field, count, most));
    if (!centre.has_value()) return {};  // one sample at a time
    last.replaced = present;
    return {"cluster",
            "centre",
            definition.name,
            std::to_string(definition.id),
            std::to_string(field.position),
            std::string(present),
            *centre};
  }
  return {};
}

// ---- Figures

uint64_t Index::Sum(absl::FunctionRef<uint64_t(const Segment&)> count) const {
  uint64_t sum = 0;
  for (const std::unique_ptr<Segment>& segment : segments_) {
    if (segment != nullptr) sum += count(*segment);
  }
  return sum;
}

uint64_t Index::pending() const {
  return Sum(
      [](const Segment& one) { return one.pending() + (one.has_unsettled_words() ? 1 : 0); });
}

uint64_t Index::put_off() const {
  return Sum([](const Segment& one) {
    return (one.put_off().size() + kChangesPerKey - 1) / kChangesPerKey;
  });
}

uint64_t Index::CountIndexed() const {
  return Sum([](const Segment& one) { return one.indexed().size(); });
}

uint64_t Index::CountAwaited() const {
  const uint64_t keys = database_.table.size();
  return Sum([](const Segment& one) { return one.pending() + one.cold().size(); }) +
         (is_walked() ? keys - std::min(keys, CountIndexed()) : 0);
}

double Index::Progress() const {
  if (is_walked()) return std::min(0.99, Ratio(CountWalked(), database_.table.size()));
  if (put_off() > 0) return 0.99;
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
  if (is_walked()) return;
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
