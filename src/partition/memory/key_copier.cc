#include "partition/memory/key_copier.h"

#include <algorithm>

#include "base/check.h"
#include "partition/txn/copies.h"

namespace holdfast::engine {
namespace {

constexpr uint32_t kMostRoundsAfterWalk = 3;
// Keys that one step of the walk visits. Each step sorts a segment of the table.
constexpr size_t kMostWalkedAtOnce = 256;

void AppendToParcel(const data::Effect& effect, Parcel* parcel) {
  if (parcel->keys.empty()) data::AppendPayloadHeader(&parcel->keys);
  data::AppendEffect(&parcel->keys, effect);
}

}  // namespace

KeyCopier::KeyCopier(const data::Keyspace* keyspace, const ParcelSizes& sizes)
    : keyspace_(keyspace), sizes_(sizes) {
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    const data::Database& database = *keyspace->Logical(db);
    if (database.in_memory) unwalked_.push_back(database.physical);
  }
}

void KeyCopier::NoteChange(uint32_t physical, const data::HashedKey& key) {
  const bool is_ahead = std::ranges::count(unwalked_, physical) > 0 &&
                        (physical != unwalked_.back() || data::Table::CursorOf(key) >= cursor_);
  if (is_ahead || is_overrun_) return;
  const auto [name, is_new] = changed_.emplace(physical, key.key);
  if (is_new) changed_bytes_ += BytesOf(*name);
  is_overrun_ = changed_bytes_ > sizes_.most;
}

const data::Database* KeyCopier::FindDatabase(uint32_t physical) const {
  const data::Database* const database = keyspace_->Physical(physical);
  return database != nullptr && database->in_memory ? database : nullptr;
}

void KeyCopier::EndWalk() {
  unwalked_.clear();
  rounds_after_walk_ = kMostRoundsAfterWalk;
  has_left_out_ = true;
}

bool KeyCopier::IsRoundDue() const {
  if (!unwalked_.empty()) return changed_bytes_ > sizes_.usual;
  return !changed_.empty() && rounds_after_walk_ < kMostRoundsAfterWalk;
}

bool KeyCopier::HasMore() const { return !round_.empty() || !unwalked_.empty() || IsRoundDue(); }

void KeyCopier::BeginRound() {
  round_.insert(round_.end(), changed_.begin(), changed_.end());
  // The order of a hash table differs between processes, which a simulation can't have.
  std::ranges::sort(round_);
  changed_ = {};
  changed_bytes_ = 0;
  if (unwalked_.empty()) ++rounds_after_walk_;
}

Parcel KeyCopier::PackNext() {
  CHECK(!is_overrun_);
  has_packed_ = true;
  Parcel parcel;
  while (parcel.keys.size() < sizes_.usual && HasMore()) {
    if (!round_.empty()) {
      Add(round_.back(), sizes_.most, &parcel);
      round_.pop_back();
    } else if (IsRoundDue()) {
      BeginRound();
    } else {
      Walk(sizes_.usual, {}, &parcel);
    }
  }
  return parcel;
}

Parcel KeyCopier::PackLast(const std::map<data::TxnId, data::WriteSet>& intents) {
  CHECK(!is_overrun_);
  // An intent may change a part of a value, so its keys have to arrive with it.
  std::vector<Name> latched;
  const auto note = [&latched](const data::Effect& effect) {
    latched.emplace_back(effect.database, effect.key);
    if (effect.kind != data::EffectKind::kCopy) return Status::Ok();
    data::Effect source;
    CHECK(data::ParseMetaKey(effect.source, &source.slot, &source.database, &source.key));
    latched.emplace_back(source.database, source.key);
    return Status::Ok();
  };
  for (const auto& [id, intent] : intents) {
    if (!intent.effects.empty()) CHECK(data::ForEachEffect(intent.effects, note).ok());
  }
  Parcel parcel;
  Names packed;
  const auto room = [&] { return sizes_.most - std::min(sizes_.most, parcel.keys.size()); };
  bool has_latched = true;
  for (const Name& name : latched) {
    if (packed.insert(name).second) has_latched &= Add(name, room(), &parcel);
  }
  if (has_latched) {
    parcel.intents.assign(intents.begin(), intents.end());
  } else {
    // Without the intents, all these values would be stale when their transactions commit.
    parcel = {};
    for (const Name& name : latched) Add(name, /*room=*/0, &parcel);
  }
  BeginRound();
  for (const Name& name : round_) {
    if (packed.insert(name).second) Add(name, room(), &parcel);
  }
  round_.clear();
  while (!unwalked_.empty() && room() > 0) Walk(sizes_.most, packed, &parcel);
  has_left_out_ |= !unwalked_.empty();
  return parcel;
}

void KeyCopier::Walk(size_t full_bytes, const Names& except, Parcel* parcel) {
  CHECK(parcel->keys.size() < full_bytes);
  const data::Database* const database = FindDatabase(unwalked_.back());
  std::vector<const data::Object*> objects;
  const auto visit = [&objects](const data::Object* object) { objects.push_back(object); };
  cursor_ = database == nullptr ? 0 : database->table.Scan(cursor_, kMostWalkedAtOnce, visit);
  const auto cursor_of = [&](size_t i) {
    return data::Table::CursorOf(keyspace_->Hash(objects[i]->key()));
  };
  for (size_t i = 0; i < objects.size(); ++i) {
    // A cursor can't fall between keys that share a position.
    if (parcel->keys.size() >= full_bytes && cursor_of(i) != cursor_of(i - 1)) {
      cursor_ = cursor_of(i);
      break;
    }
    if (!except.empty() && except.contains(Name(database->physical, objects[i]->key()))) continue;
    AddValue(*database, *objects[i], sizes_.most, parcel);
  }
  if (cursor_ == 0) unwalked_.pop_back();
}

bool KeyCopier::Add(const Name& name, size_t room, Parcel* parcel) {
  const data::Database* const database = FindDatabase(name.first);
  if (database == nullptr) return true;  // the receiver adopts nothing of it
  const data::HashedKey key = keyspace_->Hash(name.second);
  const data::Object* const object = database->table.Find(key);
  if (object != nullptr && AddValue(*database, *object, room, parcel)) return true;
  // Without an earlier parcel there is nothing to delete.
  if (has_packed_) {
    data::Effect deletion;
    deletion.kind = data::EffectKind::kDelete;
    deletion.slot = key.slot;
    deletion.database = name.first;
    deletion.key = key.key;
    AppendToParcel(deletion, parcel);
  }
  return object == nullptr;
}

bool KeyCopier::AddValue(const data::Database& database, const data::Object& object, size_t room,
                         Parcel* parcel) {
  constexpr size_t kLeastElementBytes = 8;  // a packed one takes much less in memory
  const data::Collection* const collection = object.collection();
  const uint64_t records = collection == nullptr ? 0 : collection->records();
  if (object.MemoryBytes() > room || records * kLeastElementBytes > room) {
    has_left_out_ = true;
    return false;
  }
  data::Effect effect;
  effect.slot = KeySlot(object.key());
  effect.database = database.physical;
  effect.key = object.key();
  effect.meta = data::Keyspace::MetaOf(database, &object);
  std::string head;
  std::string elements;
  if (collection != nullptr) {
    head = collection->Head();
    elements = CopyElements(*collection);
    effect.kind = data::EffectKind::kElements;
    effect.value = head;
    effect.changes = elements;
  } else {
    effect.value = object.value();
  }
  AppendToParcel(effect, parcel);
  parcel->uses.push_back(object.accessed);
  return true;
}

}  // namespace holdfast::engine
