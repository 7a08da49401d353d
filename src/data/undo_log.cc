#include "data/undo_log.h"

#include <cstring>
#include <optional>
#include <type_traits>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "data/objects/hash_object.h"
#include "data/objects/journal.h"
#include "data/objects/list_object.h"
#include "data/objects/sorted_set_object.h"
#include "data/objects/stream_object.h"

namespace holdfast::data {
namespace {

static_assert(std::is_trivially_copyable_v<Meta>);

// The buffers of a larger log are freed with it.
constexpr size_t kReusedUndoBytes = 64 << 10;

// The value that Collection::Put would need for the element; nothing if that is missing. It may lie
// in `buffer`.
std::optional<std::string_view> PresentValue(ObjectType type, const Collection& collection,
                                             std::string_view element, std::string* buffer) {
  switch (type) {
    case ObjectType::kHash:
      return static_cast<const HashObject&>(collection).Find(element);
    case ObjectType::kList:
      return static_cast<const ListObject&>(collection).Find(element);
    case ObjectType::kSet:
      return collection.Contains(element) ? std::optional(std::string_view()) : std::nullopt;
    case ObjectType::kSortedSet: {
      const auto score = static_cast<const SortedSetObject&>(collection).Score(element);
      if (!score.has_value()) return std::nullopt;
      *buffer = SortedSetObject::EncodeScore(*score);
      return *buffer;
    }
    default: {
      CHECK_MSG(type == ObjectType::kStream, "a lock in a database in memory");
      std::optional<std::string> value =
          static_cast<const StreamObject&>(collection).Value(element);
      if (!value.has_value()) return std::nullopt;
      *buffer = std::move(*value);
      return *buffer;
    }
  }
}

// Appends puts of the elements that a trim is about to delete.
void AppendTrimmed(ObjectType type, const Collection& collection, const ElementChange& trim,
                   std::string* out) {
  uint64_t left = trim.trimmed;
  if (type == ObjectType::kList) {
    const auto& list = static_cast<const ListObject&>(collection);
    return list.Walk(trim.is_back ? list.size() - 1 : 0, trim.is_back, [&](const auto& item) {
      AppendChange(out,
                   {.element = ListObject::EncodePosition(item.position), .value = item.value});
      return --left > 0;
    });
  }
  const auto& stream = static_cast<const StreamObject&>(collection);
  stream.entries().Walk({}, StreamId::Max(), /*backwards=*/false, [&](const StreamEntry& entry) {
    const std::string element = EncodeStreamElement({StreamKind::kEntry, entry.id});
    AppendChange(out, {.element = element, .value = stream.Value(element).value()});
    return --left > 0;
  });
}

// Appends what takes back a change that the collection is about to get. For a journal that is a put
// of the edit's inverse.
void AppendInverse(ObjectType type, const Collection& collection, const ElementChange& change,
                   std::string* out) {
  if (change.trimmed > 0) return AppendTrimmed(type, collection, change, out);
  ElementChange inverse{.element = change.element, .value = {}};
  std::string buffer;
  if (IsJournal(type)) {
    if (!change.value.empty())
      buffer = static_cast<const Journal&>(collection).InverseOf(change.value);
    inverse.value = buffer;
  } else if (change.expire_at_ms.has_value()) {
    inverse.expire_at_ms = collection.ExpiryOf(change.element);
  } else if (const auto value = PresentValue(type, collection, change.element, &buffer)) {
    inverse.value = *value;
  } else if (change.is_delete) {
    return;
  } else {
    inverse.is_delete = true;
  }
  AppendChange(out, inverse);
}

// Entries that come back in descending order would each get a node of their own.
void SortReturningEntries(std::vector<ElementChange>* changes) {
  const auto is_entry = [](const ElementChange& change) {
    return !change.is_delete && change.element[0] == static_cast<char>(StreamKind::kEntry);
  };
  for (auto begin = changes->begin(); begin != changes->end();) {
    const auto end = std::find_if_not(begin, changes->end(), is_entry);
    std::ranges::stable_sort(begin, end, {}, &ElementChange::element);
    begin = std::find_if(end, changes->end(), is_entry);
  }
}

}  // namespace

UndoLog::~UndoLog() {
  for (const Record& record : records_) {
    if (record.object != nullptr) Object::Free(record.object);
  }
}

HashedKey UndoLog::KeyOf(const Record& record) const {
  return {std::string_view(bytes_).substr(record.begin, record.name_size), record.hash,
          record.slot};
}

void UndoLog::ForEachKey(absl::FunctionRef<void(uint32_t, const HashedKey&)> visit) const {
  for (const Record& record : records_) {
    if (record.kind != Kind::kMap) visit(record.database, KeyOf(record));
  }
}

// ---- Recording

Object* UndoLog::Apply(Keyspace* keyspace, const Effect& effect, Object* existing) {
  const bool is_first = empty();
  if (is_first) first_revision_ = effect.meta.revision;
  if (effect.kind == EffectKind::kDatabases) {
    ApplyMap(keyspace, effect);
    return nullptr;
  }
  Database* const database = keyspace->Physical(effect.database);
  CHECK(database != nullptr && database->in_memory);
  const auto count_bytes = [this, database] {
    return static_cast<int64_t>(database->Total(&Tally::object_bytes) + kept_bytes_);
  };
  const int64_t before = count_bytes();
  Object* const object = ApplyToKey(keyspace, database, effect, existing);
  const int64_t growth = count_bytes() - before;
  if (growth < 0 || !is_first) growth_ += growth;
  return object;
}

void UndoLog::Add(Kind kind, const Database& database, const HashedKey& key,
                  const Object* existing) {
  records_.push_back({.hash = key.hash,
                      .begin = bytes_.size(),
                      .name_size = static_cast<uint32_t>(key.key.size()),
                      .database = database.physical,
                      .slot = key.slot,
                      .kind = kind});
  bytes_.append(key.key);
  if (existing == nullptr) return;
  const Meta meta = Keyspace::MetaOf(database, existing);
  bytes_.append(reinterpret_cast<const char*>(&meta), sizeof meta);
}

bool UndoLog::Covers(const Database& database, const HashedKey& key, const Object& existing) {
  if (empty() || existing.revision() < first_revision_) return false;
  for (; indexed_ < records_.size(); ++indexed_) last_of_key_[records_[indexed_].hash] = indexed_;
  const auto found = last_of_key_.find(key.hash);
  if (found == last_of_key_.end()) return false;
  const Record& last = records_[found->second];
  return last.kind <= Kind::kMovedFrom && last.database == database.physical &&
         KeyOf(last).key == key.key;
}

Object* UndoLog::ApplyToKey(Keyspace* keyspace, Database* database, const Effect& effect,
                            Object* existing) {
  const HashedKey key{effect.key, effect.hash, effect.slot};
  if (effect.kind == EffectKind::kCopy) {
    AddMove(*keyspace, *database, effect);
  } else if (existing == nullptr) {
    Add(Kind::kMissing, *database, key, nullptr);
  } else if (Covers(*database, key, *existing)) {
    return keyspace->Apply(effect, existing);
  } else if (effect.kind == EffectKind::kMeta) {
    Add(Kind::kMeta, *database, key, existing);
  } else if (effect.kind == EffectKind::kPatch) {
    Add(Kind::kPatch, *database, key, existing);
    const std::string_view old = existing->value();
    const size_t offset = std::min<size_t>(effect.offset, old.size());
    const bool shrinks = effect.new_size < old.size();
    AppendVarint(&bytes_, old.size());
    AppendVarint(&bytes_, offset);
    bytes_.append(old.substr(offset, shrinks ? old.size() : effect.value.size()));
  } else if (effect.kind == EffectKind::kElements &&
             !(IsJournal(existing->type()) && HasJournalBase(effect.changes))) {
    Add(Kind::kElements, *database, key, existing);
    const Collection& collection = *existing->collection();
    AppendLengthPrefixed(&bytes_, collection.Head());
    const auto note = [this, &effect, &collection](const ElementChange& change) {
      AppendInverse(effect.meta.type, collection, change, &bytes_);
    };
    return keyspace->ApplyElements(database, effect, existing, note);
  } else if (effect.kind == EffectKind::kPut && existing->type() == ObjectType::kString &&
             existing->value_size() <= Object::kInlineLimit) {
    Add(Kind::kValue, *database, key, existing);
    bytes_.append(existing->value());
  } else {
    return Replace(keyspace, database, effect, existing);
  }
  return keyspace->Apply(effect, existing);
}

// The effect needs nothing of the old object.
Object* UndoLog::Replace(Keyspace* keyspace, Database* database, const Effect& effect,
                         Object* existing) {
  const HashedKey key{effect.key, effect.hash, effect.slot};
  Add(Kind::kObject, *database, key, existing);
  keyspace->Detach(database, key, existing);
  records_.back().object = existing;
  kept_bytes_ += existing->MemoryBytes();
  Object* const object = keyspace->Apply(effect, nullptr);
  if (object != nullptr) object->accessed = existing->accessed;
  return object;
}

void UndoLog::AddMove(const Keyspace& keyspace, const Database& database, const Effect& effect) {
  Database* from;
  HashedKey key;
  const Object* const source = keyspace.SourceOf(effect, &from, &key);
  CHECK(effect.moves && source != nullptr && from->in_memory);
  Add(Kind::kMovedFrom, *from, key, source);
  Add(Kind::kMovedTo, database, {effect.key, effect.hash, effect.slot}, nullptr);
}

void UndoLog::ApplyMap(Keyspace* keyspace, const Effect& effect) {
  records_.push_back({.begin = bytes_.size(), .kind = Kind::kMap});
  std::string old_map;
  AppendDatabaseMap(&old_map, keyspace->map());
  bytes_.append(old_map);
  DatabaseMap map;
  CHECK(ParseDatabaseMap(effect.value, &map).ok());
  keyspace->LoadRevision(effect.meta.revision);
  Keyspace::Databases& kept = flushed_.emplace_back();
  Keyspace::Databases durable;
  for (auto& database : keyspace->ExchangeDatabases(std::move(map), effect.meta.revision, {})) {
    if (database->in_memory) kept_bytes_ += database->MemoryBytes();
    (database->in_memory ? kept : durable).push_back(std::move(database));
  }
  keyspace->Retire(std::move(durable));
}

// ---- The end

void UndoLog::RollBack(Keyspace* keyspace) {
  while (!empty()) UndoLast(keyspace);
  Release(keyspace);
}

void UndoLog::UndoLast(Keyspace* keyspace) {
  Record record = records_.back();
  records_.pop_back();
  if (record.kind == Kind::kMap) {
    DatabaseMap map;
    CHECK(ParseDatabaseMap(std::string_view(bytes_).substr(record.begin), &map).ok());
    keyspace->Retire(keyspace->ExchangeDatabases(std::move(map), 0, std::move(flushed_.back())));
    flushed_.pop_back();
    return bytes_.resize(record.begin);
  }
  Database* const database = keyspace->Physical(record.database);
  CHECK(database != nullptr);
  const HashedKey key = KeyOf(record);
  Object* const present = database->table.Find(key);
  CHECK_MSG(present != nullptr || record.kind <= Kind::kMovedFrom, "a change without a record");
  Effect effect;
  effect.slot = key.slot;
  effect.database = record.database;
  effect.key = key.key;
  effect.hash = key.hash;
  ByteReader in(std::string_view(bytes_).substr(record.begin + record.name_size));
  if (std::string_view meta; in.ReadBytes(sizeof(Meta), &meta)) {
    std::memcpy(&effect.meta, meta.data(), sizeof(Meta));
  }
  switch (record.kind) {
    case Kind::kMissing:
      keyspace->Erase(database, key);
      break;
    case Kind::kValue:
      effect.value = in.rest();
      if (present != nullptr && present->type() == ObjectType::kString) {
        keyspace->Apply(effect, present);
      } else {
        keyspace->Erase(database, key);
        keyspace->Apply(effect, nullptr);
      }
      break;
    case Kind::kMovedFrom:
    case Kind::kObject:
      keyspace->Erase(database, key);
      keyspace->Attach(database, effect, record.object);
      break;
    case Kind::kMovedTo: {
      Record& source = records_.back();
      Meta meta;
      std::memcpy(&meta, bytes_.data() + source.begin + source.name_size, sizeof meta);
      keyspace->Detach(database, key, present);
      source.object = Object::CreateCollection(KeyOf(source).key, meta, present->TakeCollection());
      source.object->accessed = present->accessed;
      Object::Free(present);
      break;
    }
    case Kind::kMeta:
      effect.kind = EffectKind::kMeta;
      keyspace->Apply(effect, present);
      break;
    case Kind::kPatch:
      effect.kind = EffectKind::kPatch;
      CHECK(in.ReadVarint(&effect.new_size) && in.ReadVarint(&effect.offset));
      effect.value = in.rest();
      keyspace->Apply(effect, present);
      break;
    case Kind::kElements:
      effect.kind = EffectKind::kElements;
      CHECK(in.ReadLengthPrefixed(&effect.value));
      UndoElements(keyspace, database, present, in.rest());
      keyspace->Apply(effect, present);
      break;
    case Kind::kMap:
      break;
  }
  bytes_.resize(record.begin);
}

void UndoLog::UndoElements(Keyspace* keyspace, Database* database, Object* object,
                           std::string_view inverses) {
  std::vector<ElementChange> changes;
  const auto collect = [&changes](const ElementChange& change) {
    changes.push_back(change);
    return Status::Ok();
  };
  CHECK(ForEachChange(inverses, collect).ok());
  std::ranges::reverse(changes);
  if (object->type() == ObjectType::kStream) SortReturningEntries(&changes);
  Collection* const collection = object->collection();
  keyspace->Leave(database, *object);
  for (const ElementChange& change : changes) {
    if (IsJournal(object->type())) {
      static_cast<Journal*>(collection)->Retract(change.value);
    } else {
      ApplyChange(collection, change, keyspace->collection_options());
    }
  }
  keyspace->Enter(database, *object);
}

void UndoLog::Release(Keyspace* keyspace) {
  if (kept_bytes_ != 0) {
    for (const Record& record : records_) {
      if (record.object != nullptr) keyspace->Discard(record.object);
    }
    for (Keyspace::Databases& databases : flushed_) keyspace->Retire(std::move(databases));
  }
  records_.clear();
  bytes_.clear();
  flushed_.clear();
  kept_bytes_ = 0;
  growth_ = 0;
  if (std::exchange(indexed_, 0) != 0) last_of_key_.clear();
  if (bytes_.capacity() + records_.capacity() * sizeof(Record) <= kReusedUndoBytes) return;
  records_.shrink_to_fit();
  bytes_.shrink_to_fit();
}

}  // namespace holdfast::data
