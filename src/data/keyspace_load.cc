// A keyspace and its store: loading at the start, values that leave memory and come back.
#include <algorithm>
#include <optional>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "data/keyspace.h"
#include "data/objects/list_object.h"

namespace holdfast::data {
namespace {

bool MayBeLeftCold(const Database& database, ObjectType type, std::string_view name) {
  return MayBeCold(type) && !database.IsIndexed(type, name);
}

}  // namespace

Status Keyspace::LoadDatabases(std::string_view record_value) {
  DatabaseMap map;
  RETURN_IF_ERROR(ParseDatabaseMap(record_value, &map));
  SetDatabases(std::move(map), /*revision=*/0);
  return Status::Ok();
}

Status Keyspace::Load(std::string_view record_key, std::string_view record_value, bool* dead) {
  Effect effect;
  effect.kind = EffectKind::kPut;
  if (!ParseMetaKey(record_key, &effect.slot, &effect.database, &effect.key)) {
    return Status::Corruption("store holds a record with a damaged key");
  }
  RETURN_IF_ERROR(CheckPlace(effect));
  std::optional<ValuePieces> pieces;
  RETURN_IF_ERROR(ParseStoredMeta(record_value, &effect.meta, &effect.value, &pieces));
  Database* database = Physical(effect.database);
  if (dead != nullptr) *dead = database == nullptr;
  if (database == nullptr) {
    found_dead_records_ = true;
    return Status::Ok();
  }
  effect.hash = Hash64(effect.key, options_.hash_seed);
  max_revision_ = std::max(max_revision_, effect.meta.revision);
  if (HasElements(effect.meta.type)) {
    effect.kind = EffectKind::kElements;
    RETURN_IF_ERROR(CheckHead(effect.meta.type, effect.value));
    // Whether a list is a backlog shows only at its end.
    const bool cold = effect.meta.type != ObjectType::kList && IsFull() &&
                      MayBeLeftCold(*database, effect.meta.type, effect.key);
    Object* object = cold ? InsertCold(database, effect) : Apply(effect, nullptr);
    if (cold) ++cooled_values_;
    Loading& loading = loading_[{effect.slot, effect.database, effect.meta.created}];
    loading = {database, object, std::string(effect.value)};
    return ForEachChange(FormsOf(record_value).inline_elements, [&](const ElementChange& element) {
      return LoadInto(&loading, element.element, element.value);
    });
  }
  RETURN_IF_ERROR(CheckEffect(effect, nullptr));
  if (pieces.has_value()) {
    Object* const object = IsFull(pieces->size) ? InsertCold(database, effect)
                                                : InsertEmpty(database, effect, pieces->size);
    if (object->cold()) ++cooled_values_;
    loading_[{effect.slot, effect.database, pieces->generation}] = {
        database, object, {}, pieces->size};
    return Status::Ok();
  }
  const bool stays = database->physical >= kOwnDatabase ||
                     (effect.meta.in_history && database->HistoryOf(effect.key) != nullptr);
  if (MayBeCold(effect.meta.type) && !stays && IsFull()) {
    InsertCold(database, effect);
    ++cooled_values_;
    cooled_bytes_ += effect.value.size();
  } else {
    if (database == own_.get()) NoteOwn(effect);
    ApplyPut(database, effect, nullptr);
  }
  return Status::Ok();
}

Object* Keyspace::InsertCold(Database* database, const Effect& effect) {
  Object* object = Object::CreateCold(effect.key, effect.meta);
  Insert(database, effect, object);
  SetDeadline(database, object, effect.meta);
  SetElementExpiry(database, object, effect.value);
  return object;
}

Object* Keyspace::InsertEmpty(Database* database, const Effect& effect, size_t capacity) {
  // A value inside of its object has no room to grow.
  Object* object =
      Object::Create(effect.key, effect.meta, {}, std::max(capacity, Object::kInlineLimit + 1));
  Insert(database, effect, object);
  SetDeadline(database, object, effect.meta);
  return object;
}

Status Keyspace::LoadPiece(Loading* loading, std::string_view name, std::string_view bytes) {
  std::string expected;
  AppendFixed32BE(&expected, loading->pieces++);
  Object* const object = loading->object;
  const size_t size = object->value_size();
  if (name != expected || (!object->cold() && bytes.size() > loading->size - size)) {
    return Status::Corruption("a value's pieces are not those that it had");
  }
  if (object->cold()) return Status::Ok();
  loading->database->TallyOf(*object).sizes.Resize(size, size + bytes.size());
  object->Patch(size, bytes, size + bytes.size());
  return Status::Ok();
}

Keyspace::Loading* Keyspace::FindLoading(uint16_t slot, uint32_t physical, uint64_t generation) {
  const auto it = loading_.find({slot, physical, generation});
  if (it != loading_.end()) return &it->second;
  (Physical(physical) == nullptr ? found_dead_records_ : found_garbage_) = true;
  return nullptr;
}

Status Keyspace::LoadElement(std::string_view record_key, std::string_view record_value) {
  uint16_t slot;
  uint32_t physical;
  uint64_t generation;
  std::string_view element;
  if (!ParseElementKey(record_key, &slot, &physical, &generation, &element)) {
    return Status::Corruption("store holds an element with a damaged key");
  }
  Loading* const loading = FindLoading(slot, physical, generation);
  return loading == nullptr ? Status::Ok() : LoadInto(loading, element, record_value);
}

Status Keyspace::LoadInto(Loading* loading, std::string_view element, std::string_view value) {
  Object* object = loading->object;
  if (object->cold()) cooled_bytes_ += element.size() + value.size();
  if (!HasElements(object->type())) return LoadPiece(loading, element, value);
  RETURN_IF_ERROR(CheckElement(object->type(), element, value));
  if (object->cold()) return Status::Ok();
  Database* database = loading->database;
  const bool is_full = IsFull(value.size());
  ListObject* const list = ListOf(*object);
  if (is_full && list == nullptr && MayBeLeftCold(*database, object->type(), object->key())) {
    loading->object = Drop(database, object);
    return Status::Ok();
  }
  Leave(database, *object);
  if (list != nullptr && (is_full || list->middle() != nullptr)) {
    int64_t position;
    CHECK(ListObject::DecodePosition(element, &position));
    list->MakeRuns().PutCold(position, value.size());
  } else {
    object->collection()->Put(element, value, collection_options());
  }
  Enter(database, *object);
  return Status::Ok();
}

Status Keyspace::LoadExpiry(std::string_view record_key, std::string_view record_value) {
  uint16_t slot;
  uint32_t physical;
  uint64_t generation;
  std::string_view element;
  int64_t at_ms;
  if (!ParseExpiryKey(record_key, &slot, &physical, &generation, &element) ||
      !DecodeExpiry(record_value, &at_ms)) {
    return Status::Corruption("store holds a damaged expiry of an element");
  }
  const Loading* const loading = FindLoading(slot, physical, generation);
  if (loading == nullptr) return Status::Ok();
  Object* object = loading->object;
  if (!ElementsMayExpire(object->type())) {
    return Status::Corruption("store holds the expiry of an element that can't have one");
  }
  if (object->cold()) return Status::Ok();
  if (!object->collection()->Contains(element)) {
    return Status::Corruption("store holds the expiry of an element that isn't there");
  }
  Database* database = loading->database;
  Leave(database, *object);
  object->collection()->SetExpiry(element, at_ms, collection_options());
  Enter(database, *object);
  return Status::Ok();
}

Status Keyspace::FinishLoad() {
  for (const auto& [place, loading] : loading_) {
    if (loading.object->cold()) continue;
    if (!HasElements(loading.object->type())) {
      if (loading.object->value_size() == loading.size) continue;
      return Status::Corruption("a value lacks pieces");
    }
    if (loading.object->collection()->Head() != loading.head) {
      return Status::Corruption("a collection's elements are not those that it had");
    }
    NoteIfLargeList(*loading.database, *loading.object);
    if (MiddleOf(*loading.object) != nullptr &&
        ListOf(*loading.object)->WholeBytes() < kBacklogBytes) {
      Drop(loading.database, loading.object);
    }
  }
  loading_.clear();
  return Status::Ok();
}

Status Keyspace::Restore(std::string_view record_key, const std::string* record_value,
                         std::unique_ptr<Collection> collection) {
  Effect effect;
  effect.kind = record_value == nullptr ? EffectKind::kDelete : EffectKind::kPut;
  if (!ParseMetaKey(record_key, &effect.slot, &effect.database, &effect.key)) {
    return Status::Corruption("a record with a damaged key");
  }
  RETURN_IF_ERROR(CheckPlace(effect));
  if (record_value != nullptr) {
    RETURN_IF_ERROR(ParseMeta(*record_value, &effect.meta, &effect.value));
    if (HasElements(effect.meta.type) != (collection != nullptr)) {
      return Status::Corruption("a key without its elements, or elements without their key");
    }
    if (collection == nullptr) RETURN_IF_ERROR(CheckEffect(effect, nullptr));
  }
  Database* database = Physical(effect.database);
  if (database == nullptr) return Status::Ok();
  effect.hash = Hash64(effect.key, options_.hash_seed);
  Object* existing = database->table.Find({effect.key, effect.hash, effect.slot});
  // A put would inherit the times of elements, cold or not, and a session's generation.
  const bool replaced = existing != nullptr &&
                        (HasElements(existing->type()) || existing->type() == ObjectType::kSession);
  if (collection == nullptr && !replaced) {
    Apply(effect, existing);
    return Status::Ok();
  }
  ApplyDelete(database, effect, existing);
  if (collection == nullptr) {
    if (record_value != nullptr) Apply(effect, nullptr);
    return Status::Ok();
  }
  max_revision_ = std::max(max_revision_, effect.meta.revision);
  Object* object = Object::CreateCollection(effect.key, effect.meta, std::move(collection));
  Insert(database, effect, object);
  SetDeadline(database, object, effect.meta);
  SetElementExpiry(database, object, effect.value);
  return Status::Ok();
}

Object* Keyspace::Drop(Database* database, Object* object) {
  CHECK(MayBeCold(object->type()) && !object->cold());
  const Meta meta = MetaOf(*database, object);
  Object* cold = Object::CreateCold(object->key(), meta);
  ++cooled_values_;
  cooled_bytes_ += object->MemoryBytes();
  Swap(database, Hash(cold->key()), object, cold);
  SetDeadline(database, cold, meta);
  return cold;
}

void Keyspace::AddCold(Database* database, const HashedKey& key, const Meta& meta) {
  const std::string head = EncodeCount(1);
  Effect effect;
  effect.slot = key.slot;
  effect.key = key.key;
  effect.hash = key.hash;
  effect.meta = meta;
  effect.value = head;
  InsertCold(database, effect);
}

Object* Keyspace::FindRecord(std::string_view record_key, Database** database) const {
  uint16_t slot;
  uint32_t physical;
  std::string_view name;
  CHECK(ParseMetaKey(record_key, &slot, &physical, &name));
  *database = Physical(physical);
  if (*database == nullptr || !(*database)->table.HasSlot(slot)) return nullptr;
  return (*database)->table.Find(Hash(name));
}

Status Keyspace::Fill(std::string_view record_key, uint64_t created,
                      const std::string* record_value, std::unique_ptr<Collection> collection) {
  Database* database;
  Object* cold = FindRecord(record_key, &database);
  if (cold == nullptr || !cold->cold() || cold->created() != created) return Status::Ok();
  if (record_value == nullptr) return Status::Corruption("a key's value is not in the store");
  Meta stored;
  std::string_view value;
  RETURN_IF_ERROR(ParseMeta(*record_value, &stored, &value));
  if (stored.created != created || stored.type != cold->type() ||
      HasElements(stored.type) != (collection != nullptr)) {
    return Status::Corruption("the store holds another value than a key had");
  }
  const Meta meta = MetaOf(*database, cold);
  Object* object = collection != nullptr
                       ? Object::CreateCollection(cold->key(), meta, std::move(collection))
                       : Object::Create(cold->key(), meta, value);
  Swap(database, Hash(object->key()), cold, object);
  SetDeadline(database, object, meta);
  SetElementExpiry(database, object, value);
  NoteIfLargeList(*database, *object);
  return Status::Ok();
}

void Keyspace::NoteIfLargeList(const Database& database, const Object& object) {
  const ListObject* const list = ListOf(object);
  if (list == nullptr || list->MemoryBytes() < kLargeListBytes || database.in_memory) return;
  std::string record_key;
  AppendMetaKey(&record_key, KeySlot(object.key()), database.physical, object.key());
  large_lists_.insert(std::move(record_key));
}

void Keyspace::ChangeMiddle(Database* database, Object* object, absl::FunctionRef<void()> change) {
  Leave(database, *object);
  change();
  Enter(database, *object);
  NoteIfLargeList(*database, *object);
}

void Keyspace::CountMiddle(Database* database, const ListMiddle& middle, const Object& object,
                           int by) {
  Tally& tally = database->TallyOf(object);
  tally.middle_bytes += middle.bytes * by;
  tally.cold_keys += by;
  cold_keys_ += by;
}

uint64_t Keyspace::ColdBytes() const {
  uint64_t bytes = cold_keys_ * (cooled_bytes_ / std::max<uint64_t>(cooled_values_, 1));
  for (uint32_t i = 0; i < used_databases_; ++i)
    bytes += databases_[i]->Total(&Tally::middle_bytes);
  return bytes;
}

}  // namespace holdfast::data
