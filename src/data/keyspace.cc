#include "data/keyspace.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/hlc.h"
#include "data/index/indexes.h"
#include "data/objects/element_expiries.h"
#include "data/objects/list_object.h"
#include "data/objects/lock_holders.h"
#include "data/receipt_blocks.h"
#include "data/source_record.h"
#include "data/split/repartition.h"

namespace holdfast::data {
namespace {

// How far a value that grows by a patch over-allocates: doubling up to 1 MiB, then 1 MiB at a time,
// so that APPEND is O(1) amortized and wastes at most 1 MiB.
size_t GrowthCapacity(size_t size) {
  constexpr size_t kMax = 1 << 20;
  return size < kMax ? size * 2 : size + kMax;
}

// Whether the value stays in the payload that it came in: it is large, and there is little else.
bool MayShare(const Effect& effect) {
  return effect.holder != nullptr && effect.value.size() >= kSharedFrom &&
         (*effect.holder)->size() - effect.value.size() <= effect.value.size() / 8;
}

Object* CreateFrom(const Effect& effect) {
  if (!MayShare(effect)) return Object::Create(effect.key, effect.meta, effect.value);
  return Object::CreateShared(effect.key, effect.meta, effect.holder->Part(effect.value));
}

// A collection of more records than this is handed to Options::retire_collection.
constexpr uint64_t kFreedAtOnce = 512;

}  // namespace

Keyspace::Keyspace(Options options)
    : options_(std::move(options)),
      map_(DatabaseMap::Initial()),
      receipts_(NewDatabase(kReceiptsDatabase)),
      own_(NewDatabase(kOwnDatabase)) {
  CHECK(options_.clock != nullptr);
  for (uint32_t i = 0; i < kLogicalDatabases; ++i) databases_[i] = NewDatabase(map_.physical[i]);
}

std::unique_ptr<Database> Keyspace::NewDatabase(uint32_t physical) const {
  return std::make_unique<Database>(physical, options_.first_slot, options_.last_slot,
                                    options_.hash_seed);
}

void Keyspace::CountUsedDatabases() {
  used_databases_ = kLogicalDatabases;
  while (used_databases_ > 0 && databases_[used_databases_ - 1]->MemoryBytes() == 0) {
    --used_databases_;
  }
}

Database* Keyspace::Physical(uint32_t physical) const {
  if (physical == kReceiptsDatabase) return receipts_.get();
  if (physical == kOwnDatabase) return own_.get();
  for (const auto& database : databases_) {
    if (database->physical == physical) return database.get();
  }
  return nullptr;
}

int64_t Keyspace::ReceiptsMs(int64_t wall_ms) const {
  // The revision of a deletion carries this time to the store, and can't carry an earlier one.
  if (!receipt_clock_.is_set()) return std::max(wall_ms, kRevisionEpochMs);
  const int64_t now_ms = receipt_clock_.At(options_.clock->MonotonicMs());
  // Without receipts it may catch up with the wall clock, which ends none early.
  return receipts_->table.size() == 0 ? std::max(wall_ms, now_ms) : now_ms;
}

void Keyspace::SetReceiptsMs(int64_t ms) {
  if (ms != 0) receipt_clock_.Set(ms, options_.clock->MonotonicMs());
}

void Keyspace::NoteOwn(const Effect& effect) {
  const bool is_put = effect.kind == EffectKind::kPut;
  if (effect.database == kReceiptsDatabase) {
    if (is_put) SetReceiptsMs(ReceiptMadeMs(effect.meta, ahead_ms_));
  } else if (IsMarksName(effect.key)) {
    if (is_put) {
      CHECK(marks_.emplace().Decode(effect.value));
    } else {
      marks_.reset();
    }
  } else if (effect.key == SourceName(options_.first_slot)) {
    has_source_ = is_put;
  } else if (IsSealName(effect.key)) {
    is_sealed_ = is_put;
  } else {
    txn_records_.Note(effect);
  }
}

const HistoryMarks& Keyspace::marks() const {
  static const HistoryMarks none;
  return marks_.has_value() ? *marks_ : none;
}

std::string_view Keyspace::source() const { return OwnValue(SourceName(options_.first_slot)); }

std::string_view Keyspace::OwnValue(std::string_view name) const {
  const Object* object = own_->table.Find(HashReceipt(name));
  return object == nullptr ? std::string_view() : object->value();
}

uint32_t Keyspace::LogicalOf(uint32_t physical) const {
  for (uint32_t i = 0; i < kLogicalDatabases; ++i) {
    if (databases_[i]->physical == physical) return i;
  }
  CHECK_MSG(false, "a physical database that no number means");
  return 0;
}

int64_t Keyspace::ExpireAt(const Database& database, const Object* object) {
  if (object->heap_position == kNotInHeap) return 0;
  if (object->heap_position == kInSession) {
    return -static_cast<int64_t>(database.sessions.SessionOf(object).number);
  }
  return HasLease(object->type()) ? 0 : database.expiries.DeadlineOf(object);
}

bool Keyspace::AllElementsExpired(const Database& database, const Object* object, int64_t now_ms) {
  if (NextElementExpiry(database, object) > now_ms || object->cold()) return false;
  const Collection& all = *object->collection();
  return all.expiries()->size() == all.size() && all.expiries()->AllUntil(now_ms);
}

Meta Keyspace::MetaOf(const Database& database, const Object* object) {
  Meta meta;
  meta.type = object->type();
  meta.raw = object->raw();
  meta.blessed = object->blessed();
  meta.in_history = object->in_history();
  meta.version = object->version();
  meta.revision = object->revision();
  meta.created = object->created();
  meta.expire_at_ms = ExpireAt(database, object);
  if (meta.expire_at_ms < 0) meta.session_slot = database.sessions.SessionOf(object).slot;
  meta.fence = object->fence();
  return meta;
}

std::pair<uint64_t, uint16_t> Keyspace::PlaceOfSession(const Object& session) {
  const SessionId id = SessionId::Of(session.key(), session.value(), session.created(), 1);
  return {id.created(), id.slot};
}

void Keyspace::SetDeadline(Database* database, Object* object, const Meta& meta) {
  if (meta.expire_at_ms < 0) {
    if (object->heap_position != kInSession) DropDeadline(database, object);
    database->sessions.Set(object, SessionId::Of(meta));
    return;
  }
  if (object->heap_position == kInSession) DropDeadline(database, object);
  if (LockHolders* holders = HoldersOf(object)) {
    holders->StartLeases(options_.clock->MonotonicMs());
    leases_.Set(object, holders->first_end_ms());
  } else if (HasLease(object->type())) {
    LockValue lock;
    CHECK(DecodeLock(object->value(), &lock));
    leases_.Set(object, options_.clock->MonotonicMs() + static_cast<int64_t>(lock.lease_ms));
    if (object->type() == ObjectType::kSession) sessions_[PlaceOfSession(*object)] = object;
  } else if (meta.expire_at_ms != 0) {
    const bool is_fresh = object->heap_position == kNotInHeap;
    if (is_fresh && !object->may_be_evicted()) ++database->TallyOf(*object).kept_expiries;
    if (object->in_history()) {
      auto& expiring = database->HistoryOf(object->key())->expiring;
      if (!is_fresh) expiring.Erase({object});
      expiring.Insert({object, meta.expire_at_ms});
    }
    database->expiries.Set(object, meta.expire_at_ms);
  } else if (object->heap_position != kNotInHeap) {
    RemoveExpiry(database, object);
  }
}

void Keyspace::RemoveExpiry(Database* database, Object* object) {
  if (!object->may_be_evicted()) --database->TallyOf(*object).kept_expiries;
  if (object->in_history()) database->HistoryOf(object->key())->expiring.Erase({object});
  database->expiries.Remove(object);
}

void Keyspace::SetElementExpiry(Database* database, Object* object, std::string_view head) {
  if (!ElementsMayExpire(object->type())) return;
  ElementsHead elements;
  CHECK(DecodeElementsHead(head, &elements));
  if (elements.expiring > 0) {
    database->element_expiries.Set(object, elements.next_expiry_ms);
  } else if (object->elements_position() != kNotInHeap) {
    database->element_expiries.Remove(object);
  }
}

void Keyspace::DropDeadline(Database* database, Object* object) {
  if (object->heap_position == kNotInHeap) return;
  if (object->heap_position == kInSession) {
    database->sessions.Remove(object);
  } else if (HasLease(object->type())) {
    leases_.Remove(object);
    if (object->type() == ObjectType::kSession) sessions_.erase(PlaceOfSession(*object));
  } else {
    RemoveExpiry(database, object);
  }
}

// Puts `fresh` into the table and the account in the place of `old` and frees `old`. What expires
// of its elements stays as it is.
void Keyspace::Swap(Database* database, const HashedKey& key, Object* old, Object* fresh) {
  DropDeadline(database, old);
  fresh->set_side(old->side());
  if (old->elements_position() != kNotInHeap) {
    CHECK(fresh->type() == old->type());
    database->element_expiries.Replace(old, fresh);
  }
  database->table.Replace(key, old, fresh);
  Uncount(database, old);
  Count(database, fresh);
  fresh->accessed = old->accessed;
  Discard(old);
}

void Keyspace::Insert(Database* database, const Effect& effect, Object* object) {
  object->set_side(database->SideOf(effect.slot));
  const bool was_unused = database->table.MemoryBytes() == 0;
  database->table.Insert({effect.key, effect.hash, effect.slot}, object);
  if (was_unused) CountUsedDatabases();
  Count(database, object);
}

void Keyspace::Count(Database* database, Object* object) {
  if (object->in_history()) {
    // The record of a key says so also when its history has been dropped.
    NameIndex* const index = object->cold() ? nullptr : database->HistoryOf(object->key());
    index != nullptr ? index->names.Insert({object}) : object->LeaveHistory();
  }
  AddToTally(database, *object, 1);
}

void Keyspace::Uncount(Database* database, Object* object) {
  if (object->in_history()) database->HistoryOf(object->key())->names.Erase({object});
  AddToTally(database, *object, -1);
}

void Keyspace::Enter(Database* database, const Object& object) {
  database->Enter(object);
  if (const ListMiddle* const middle = MiddleOf(object)) CountMiddle(database, *middle, object, 1);
}

void Keyspace::Leave(Database* database, const Object& object) {
  database->Leave(object);
  if (const ListMiddle* const middle = MiddleOf(object)) CountMiddle(database, *middle, object, -1);
}

void Keyspace::AddToTally(Database* database, const Object& object, int by) {
  by > 0 ? Enter(database, object) : Leave(database, object);
  Tally& tally = database->TallyOf(object);
  if (!object.may_be_evicted()) tally.kept_keys += by;
  if (object.blessed()) tally.blessed_keys += by;
  if (!object.cold()) return;
  tally.cold_keys += by;
  cold_keys_ += by;
}

void Keyspace::SetMeta(Database* database, Object* object, const Meta& meta) {
  if (object->blessed() == meta.blessed && !object->may_have_fence()) return object->SetMeta(meta);
  const bool expires = object->heap_position != kNotInHeap && object->heap_position != kInSession;
  Tally& tally = database->TallyOf(*object);
  const auto add_to_tally = [&](int by) {
    if (object->blessed()) tally.blessed_keys += by;
    if (object->may_be_evicted()) return;
    tally.kept_keys += by;
    if (expires) tally.kept_expiries += by;
  };
  add_to_tally(-1);
  object->SetMeta(meta);
  add_to_tally(1);
}

void Keyspace::Discard(Object* object) {
  const Collection* collection = object->collection();
  if (collection != nullptr && collection->records() > kFreedAtOnce && options_.retire_collection) {
    options_.retire_collection(object->TakeCollection());
  }
  Object::Free(object);
}

Object* Keyspace::ApplyPut(Database* database, const Effect& effect, Object* existing) {
  if (existing == nullptr) {
    Object* object = CreateFrom(effect);
    Insert(database, effect, object);
    SetDeadline(database, object, effect.meta);
    return object;
  }
  // A session's place in sessions_ depends on its value.
  if (existing->type() == effect.meta.type && effect.meta.type != ObjectType::kSession &&
      existing->CanHoldMeta(effect.meta) && existing->CanHoldValue(effect.value.size()) &&
      !MayShare(effect) && existing->in_history() == effect.meta.in_history) {
    SetMeta(database, existing, effect.meta);
    if (existing->type() == ObjectType::kString) {
      database->TallyOf(*existing).sizes.Resize(existing->value_size(), effect.value.size());
    }
    existing->SetValue(effect.value);
    SetDeadline(database, existing, effect.meta);
    return existing;
  }
  Object* fresh = CreateFrom(effect);
  Swap(database, {effect.key, effect.hash, effect.slot}, existing, fresh);
  SetDeadline(database, fresh, effect.meta);
  return fresh;
}

void Keyspace::ApplyDelete(Database* database, const Effect& effect, Object* existing) {
  if (existing == nullptr) return;
  Detach(database, {effect.key, effect.hash, effect.slot}, existing);
  Discard(existing);
}

void Keyspace::Detach(Database* database, const HashedKey& key, Object* object) {
  DropDeadline(database, object);
  if (object->elements_position() != kNotInHeap) database->element_expiries.Remove(object);
  database->table.Erase(key, object);
  Uncount(database, object);
}

void Keyspace::Attach(Database* database, const Effect& effect, Object* object) {
  Insert(database, effect, object);
  SetDeadline(database, object, effect.meta);
  if (const Collection* const collection = object->collection()) {
    SetElementExpiry(database, object, collection->Head());
  }
}

// Patch and meta effects: the value, or most of it, stays.
Object* Keyspace::ApplyInPlace(Database* database, const Effect& effect, Object* existing) {
  CHECK_MSG(existing != nullptr, "an effect on a part of a key that does not exist");
  if (existing->cold()) return ApplyToCold(database, effect, existing);
  const bool patch = effect.kind == EffectKind::kPatch;
  const size_t size = patch ? effect.new_size : existing->value_size();
  Object* object = existing;
  if (existing->collection() != nullptr && !existing->CanHoldMeta(effect.meta)) {
    // The elements stay where they are.
    Leave(database, *existing);
    object = Object::CreateCollection(existing->key(), effect.meta, existing->TakeCollection());
    Enter(database, *existing);
    Swap(database, {effect.key, effect.hash, effect.slot}, existing, object);
  } else if (!existing->CanHoldMeta(effect.meta) || (patch && !existing->CanHoldValue(size))) {
    // What grows is likely to grow again, but not what was made for this patch.
    const bool grows = patch && existing->value_size() > 0 && size > existing->value_size();
    const size_t capacity = grows ? GrowthCapacity(size) : size;
    object = Object::Create(existing->key(), effect.meta,
                            existing->value().substr(0, std::min(size, existing->value_size())),
                            std::max(capacity, size));
    Swap(database, {effect.key, effect.hash, effect.slot}, existing, object);
    if (patch && !object->CanHoldValue(size)) {
      // The inline form has room for its present value only.
      std::string value(object->value());
      value.resize(size);
      Object* larger = Object::Create(object->key(), effect.meta, value);
      Swap(database, {effect.key, effect.hash, effect.slot}, object, larger);
      object = larger;
    }
  } else {
    SetMeta(database, object, effect.meta);
  }
  if (patch) {
    database->TallyOf(*object).sizes.Resize(object->value_size(), size);
    object->Patch(effect.offset, effect.value, size);
  }
  SetDeadline(database, object, effect.meta);
  return object;
}

Object* Keyspace::SourceOf(const Effect& effect, Database** database, HashedKey* key) const {
  uint16_t slot;
  uint32_t physical;
  std::string_view name;
  if (!ParseMetaKey(effect.source, &slot, &physical, &name)) return nullptr;
  *database = Physical(physical);
  *key = Hash(name);
  if (*database == nullptr || key->slot != slot || slot < options_.first_slot ||
      slot > options_.last_slot) {
    return nullptr;
  }
  Object* source = (*database)->table.Find(*key);
  const bool is_meant =
      source != nullptr && HasElements(source->type()) && source->created() == effect.generation;
  return is_meant ? source : nullptr;
}

// When the source is moved, its elements are handed over. Else the copy is cold until it is needed.
Object* Keyspace::ApplyCopy(Database* database, const Effect& effect, Object* existing) {
  CHECK(existing == nullptr);
  Database* from;
  HashedKey key;
  Object* source = SourceOf(effect, &from, &key);
  CHECK_MSG(source != nullptr, "a copy of a collection that does not exist");
  if (!effect.moves || source->cold()) return InsertCold(database, effect);
  const Meta meta = MetaOf(*from, source);
  Object* emptied = Object::CreateCold(source->key(), meta);
  Leave(from, *source);
  std::unique_ptr<Collection> collection = source->TakeCollection();
  Enter(from, *source);
  Swap(from, key, source, emptied);
  SetDeadline(from, emptied, meta);
  Object* object = Object::CreateCollection(effect.key, effect.meta, std::move(collection));
  Insert(database, effect, object);
  SetDeadline(database, object, effect.meta);
  SetElementExpiry(database, object, effect.value);
  return object;
}

// Only the meta of a cold key is in memory, and can be changed.
Object* Keyspace::ApplyToCold(Database* database, const Effect& effect, Object* existing) {
  CHECK(existing->type() == effect.meta.type);
  Object* object = existing;
  if (existing->CanHoldMeta(effect.meta)) {
    SetMeta(database, existing, effect.meta);
  } else {
    object = Object::CreateCold(existing->key(), effect.meta);
    Swap(database, {effect.key, effect.hash, effect.slot}, existing, object);
  }
  SetDeadline(database, object, effect.meta);
  if (effect.kind == EffectKind::kElements) SetElementExpiry(database, object, effect.value);
  return object;
}

Object* Keyspace::ApplyElements(Database* database, const Effect& effect, Object* existing,
                                std::optional<SeeChange> see_change) {
  if (existing != nullptr && existing->cold()) return ApplyToCold(database, effect, existing);
  Object* object = existing;
  const bool is_made = object == nullptr && effect.made != nullptr && *effect.made != nullptr;
  if (object == nullptr) {
    std::unique_ptr<Collection> fresh =
        is_made ? std::move(*effect.made) : NewCollection(effect.meta.type, collection_options());
    object = Object::CreateCollection(effect.key, effect.meta, std::move(fresh));
    Insert(database, effect, object);
  }
  CHECK(object->type() == effect.meta.type);
  Leave(database, *object);
  SetMeta(database, object, effect.meta);
  Collection* collection = object->collection();
  ListObject* const list = ListOf(*object);
  const size_t list_bytes = list == nullptr || is_made ? 0 : list->MemoryBytes();
  ListRuns* const earlier_runs = list == nullptr || is_made ? nullptr : list->runs();
  if (earlier_runs != nullptr) earlier_runs->set_revision(effect.meta.revision);
  const auto apply = [&, options = collection_options()](const ElementChange& change) {
    if (see_change.has_value()) (*see_change)(change);
    ApplyChange(collection, change, options);
    return Status::Ok();
  };
  if (!is_made) CHECK(ForEachChange(effect.changes, apply).ok());
  collection->SetHead(effect.value);
  if (list != nullptr && list->runs() != earlier_runs) {
    list->runs()->SetRevisionOfAll(effect.meta.revision);
  }
  if (list != nullptr && list->MemoryBytes() / kLargeListBytes > list_bytes / kLargeListBytes)
    NoteIfLargeList(*database, *object);
  Enter(database, *object);
  SetDeadline(database, object, effect.meta);
  SetElementExpiry(database, object, effect.value);
  return object;
}

void Keyspace::SetDatabases(DatabaseMap map, uint64_t revision) {
  Retire(ExchangeDatabases(std::move(map), revision, {}));
}

void Keyspace::Retire(Databases databases) {
  if (!options_.retire) return;
  for (std::unique_ptr<Database>& database : databases) options_.retire(std::move(database));
}

Keyspace::Databases Keyspace::ExchangeDatabases(DatabaseMap map, uint64_t revision,
                                                Databases earlier) {
  Databases old = std::move(earlier);
  for (std::unique_ptr<Database>& database : databases_) old.push_back(std::move(database));
  for (uint32_t i = 0; i < kLogicalDatabases; ++i) {
    for (auto& database : old) {
      if (database != nullptr && database->physical == map.physical[i]) {
        databases_[i] = std::move(database);
      }
    }
    if (databases_[i] == nullptr) databases_[i] = NewDatabase(map.physical[i]);
    databases_[i]->in_memory = map.IsInMemory(i);
    is_divided_ &= databases_[i]->undivided_to == 0;
  }
  map_ = std::move(map);
  for (uint32_t i = 0; i < kLogicalDatabases; ++i) IndexHistories(i, revision);
  DefineIndexes(/*by_command=*/revision != 0);
  CountUsedDatabases();
  cold_keys_ = 0;
  for (const auto& database : databases_) cold_keys_ += database->Total(&Tally::cold_keys);
  std::erase_if(old, [](const auto& one) { return one == nullptr || one->table.size() == 0; });
  for (const std::unique_ptr<Database>& database : old) {
    // Leases point into the table: take them out before it goes.
    std::vector<Object*> locks;
    for (size_t i = 0; i < leases_.size(); ++i) {
      Object* object = leases_.at(i).object;
      if (database->table.Find(Hash(object->key())) == object) locks.push_back(object);
    }
    for (Object* object : locks) DropDeadline(database.get(), object);
  }
  if (!old.empty()) found_dead_records_ = true;
  return old;
}

void Keyspace::IndexHistories(uint32_t logical, uint64_t revision) {
  Database* const database = databases_[logical].get();
  std::vector<std::unique_ptr<NameIndex>> old = std::exchange(database->histories, {});
  for (const History& history : map_.histories.all) {
    if (history.db != logical) continue;
    const auto same = std::ranges::find_if(old, [&history](const auto& index) {
      return index != nullptr && index->history.id == history.id &&
             index->history.prefix == history.prefix;
    });
    database->histories.push_back(same == old.end() ? std::make_unique<NameIndex>()
                                                    : std::move(*same));
    database->histories.back()->history = history;
  }
  for (const std::unique_ptr<NameIndex>& dropped : old) {
    if (dropped == nullptr) continue;
    released_revision_ = revision;
    dropped->names.Walk(0, /*backwards=*/false, [database](const NameEntry& entry) {
      entry.object->LeaveHistory();
      if (!entry.object->may_be_evicted()) return true;
      Tally& tally = database->TallyOf(*entry.object);
      --tally.kept_keys;
      if (ExpireAt(*database, entry.object) > 0) --tally.kept_expiries;
      return true;
    });
  }
}

void Keyspace::DefineIndexes(bool by_command) {
  if (options_.make_index == nullptr) return;
  has_indexes_ = map_.HasIndexes();
  for (uint32_t i = 0; i < kLogicalDatabases; ++i) {
    std::unique_ptr<Indexes>& indexes = databases_[i]->indexes;
    if (indexes == nullptr && map_.indexes[i].empty()) continue;
    if (indexes == nullptr) indexes = std::make_unique<Indexes>(*databases_[i]);
    std::vector<std::unique_ptr<Index>> gone =
        indexes->Define(map_.indexes[i], options_.make_index, by_command);
    for (std::unique_ptr<Index>& dropped : gone) {
      if (options_.retire_index) options_.retire_index(std::move(dropped));
    }
    if (map_.indexes[i].empty()) indexes.reset();
  }
}

void Keyspace::Erase(Database* database, const HashedKey& key) {
  CHECK(database->in_memory);
  Object* const object = database->table.Find(key);
  if (object == nullptr) return;
  Effect effect;
  effect.kind = EffectKind::kDelete;
  effect.slot = key.slot;
  effect.database = database->physical;
  effect.key = key.key;
  effect.hash = key.hash;
  Apply(effect, object);
}

// They have neither leases nor cold keys.
void Keyspace::EmptyDatabasesInMemory() {
  for (std::unique_ptr<Database>& database : databases_) {
    if (!database->in_memory || database->table.size() == 0) continue;
    std::unique_ptr<Database> old = std::exchange(database, NewDatabase(database->physical));
    database->in_memory = true;
    if (options_.retire) options_.retire(std::move(old));
  }
  DefineIndexes(/*by_command=*/false);
}

void Keyspace::TakeDatabasesInMemory(Keyspace* from) {
  for (std::unique_ptr<Database>& own : databases_) {
    for (std::unique_ptr<Database>& other : from->databases_) {
      if (own->in_memory && other->in_memory && own->physical == other->physical) own.swap(other);
    }
    is_divided_ &= own->undivided_to == 0;
  }
  DefineIndexes(/*by_command=*/false);
  CountUsedDatabases();
}

Object* Keyspace::Apply(const Effect& effect, Object* existing) {
  if (effect.kind == EffectKind::kDatabases) {
    LoadRevision(effect.meta.revision);
    DatabaseMap map;
    CHECK(ParseDatabaseMap(effect.value, &map).ok());
    SetDatabases(std::move(map), effect.meta.revision);
    return nullptr;
  }
  Database* database = Physical(effect.database);
  CHECK_MSG(database != nullptr, "an effect on a database that was flushed before it");
  if (!database->in_memory) LoadRevision(effect.meta.revision);
  if (effect.database >= kOwnDatabase) NoteOwn(effect);
  switch (effect.kind) {
    case EffectKind::kPut:
      return ApplyPut(database, effect, existing);
    case EffectKind::kDelete:
    case EffectKind::kRemove:
      ApplyDelete(database, effect, existing);
      return nullptr;
    case EffectKind::kElements:
      return ApplyElements(database, effect, existing);
    case EffectKind::kCopy:
      return ApplyCopy(database, effect, existing);
    case EffectKind::kPatch:
    case EffectKind::kMeta:
      return ApplyInPlace(database, effect, existing);
    case EffectKind::kDatabases:
      break;
  }
  return nullptr;
}

size_t Keyspace::MemoryBytes() const {
  size_t bytes = receipts_->MemoryBytes() + own_->MemoryBytes();
  for (uint32_t i = 0; i < used_databases_; ++i) bytes += databases_[i]->MemoryBytes();
  return bytes;
}

void Keyspace::SetLeaseEnd(Object* object, uint64_t token, int64_t end_ms) {
  if (object == nullptr || !HasLease(object->type()) || object->heap_position == kInSession) return;
  if (LockHolders* holders = HoldersOf(object)) {
    if (holders->OfToken(token).token == 0) return;
    holders->SetEnd(token, end_ms);
    end_ms = holders->first_end_ms();
  }
  leases_.Set(object, end_ms);
}

void Keyspace::RestartLeases() {
  const int64_t now_ms = options_.clock->MonotonicMs();
  std::vector<Object*> locks;
  locks.reserve(leases_.size());
  for (size_t i = 0; i < leases_.size(); ++i) locks.push_back(leases_.at(i).object);
  for (Object* object : locks) {
    if (LockHolders* holders = HoldersOf(object)) {
      holders->RestartLeases(now_ms);
      leases_.Set(object, holders->first_end_ms());
      continue;
    }
    LockValue lock;
    CHECK(DecodeLock(object->value(), &lock));
    leases_.Set(object, now_ms + static_cast<int64_t>(lock.lease_ms));
  }
}

Database* Keyspace::DatabaseOfLease(const Object* object) const {
  const HashedKey key = Hash(object->key());
  for (const auto& database : databases_) {
    if (database->table.Find(key) == object) return database.get();
  }
  CHECK_MSG(false, "a lease of a lock that is in no table");
  return nullptr;
}

}  // namespace holdfast::data
