// A keyspace and its store: loading at the start, values that leave memory and come back.
#include <algorithm>
#include <optional>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "data/keyspace.h"

namespace holdfast::data {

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
    const bool cold = MayBeCold(effect.meta.type) && IsFull() &&
                      !database->IsIndexed(effect.meta.type, effect.key);
    Object* object = cold ? InsertCold(database, effect) : Apply(effect, nullptr);
    loading_[{effect.slot, effect.database, effect.meta.created}] = {database, object,
                                                                     std::string(effect.value)};
    return Status::Ok();
  }
  RETURN_IF_ERROR(CheckEffect(effect, nullptr));
  if (pieces.has_value()) {
    Object* const object =
        IsFull() ? InsertCold(database, effect) : InsertEmpty(database, effect, pieces->size);
    loading_[{effect.slot, effect.database, pieces->generation}] = {
        database, object, {}, pieces->size};
    return Status::Ok();
  }
  const bool stays = database->physical >= kOwnDatabase ||
                     (effect.meta.in_history && database->HistoryOf(effect.key) != nullptr);
  if (MayBeCold(effect.meta.type) && !stays && IsFull()) {
    InsertCold(database, effect);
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
  if (loading == nullptr) return Status::Ok();
  Object* object = loading->object;
  if (!HasElements(object->type())) return LoadPiece(loading, element, record_value);
  RETURN_IF_ERROR(CheckElement(object->type(), element, record_value));
  if (object->cold()) return Status::Ok();
  Database* database = loading->database;
  database->Leave(*object);
  object->collection()->Put(element, record_value, collection_options());
  database->Enter(*object);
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
  database->Leave(*object);
  object->collection()->SetExpiry(element, at_ms, collection_options());
  database->Enter(*object);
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

Object* Keyspace::FindCold(std::string_view record_key, uint64_t created, Database** database,
                           HashedKey* key) const {
  uint16_t slot;
  uint32_t physical;
  std::string_view name;
  CHECK(ParseMetaKey(record_key, &slot, &physical, &name));
  *database = Physical(physical);
  if (*database == nullptr) return nullptr;
  *key = Hash(name);
  Object* object = (*database)->table.Find(*key);
  const bool is_meant = object != nullptr && object->cold() && object->created() == created;
  return is_meant ? object : nullptr;
}

bool Keyspace::IsCold(std::string_view record_key, uint64_t created) const {
  Database* database;
  HashedKey key;
  return FindCold(record_key, created, &database, &key) != nullptr;
}

Status Keyspace::Fill(std::string_view record_key, uint64_t created,
                      const std::string* record_value, std::unique_ptr<Collection> collection) {
  Database* database;
  HashedKey key;
  Object* cold = FindCold(record_key, created, &database, &key);
  if (cold == nullptr) return Status::Ok();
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
  Swap(database, key, cold, object);
  SetDeadline(database, object, meta);
  SetElementExpiry(database, object, value);
  return Status::Ok();
}

}  // namespace holdfast::data
