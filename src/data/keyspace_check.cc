// What comes from the log of another node or of an earlier run is judged before it is applied.
#include "base/check.h"
#include "data/keyspace.h"

namespace holdfast::data {

// Whether the key of an effect or record belongs where it says.
Status Keyspace::CheckPlace(const Effect& effect) const {
  if (effect.slot < options_.first_slot || effect.slot > options_.last_slot) {
    return Status::Corruption("a change of a slot of another partition");
  }
  if (effect.slot != SlotIn(effect.database, effect.key)) {
    return Status::Corruption("a change of a key in a slot that is not its own");
  }
  return Status::Ok();
}

// Whether the map, which comes from outside, may take the place of this one: no physical number is
// ever used again, since what was in its database may still be in the store.
Status Keyspace::CheckDatabases(std::string_view encoded) const {
  DatabaseMap map;
  RETURN_IF_ERROR(ParseDatabaseMap(encoded, &map));
  if (map.next < map_.next) return Status::Corruption("databases of an earlier time");
  for (const uint32_t physical : map.physical) {
    if (map_.WasIssued(physical) && !map_.IsLive(physical)) {
      return Status::Corruption("a database that was flushed comes back");
    }
  }
  return Status::Ok();
}

// Whether Apply may have this effect, which comes from outside: what a leader's commands emit is
// right by construction.
Status Keyspace::CheckEffect(const Effect& effect, const Object* existing) const {
  if (effect.kind == EffectKind::kCopy) return CheckCopy(effect, existing);
  if (effect.kind == EffectKind::kPatch || effect.kind == EffectKind::kMeta) {
    if (existing == nullptr) {
      return Status::Corruption("a change of a part of a key that does not exist");
    }
    if (existing->type() != effect.meta.type) {
      return Status::Corruption("a change of a key's type that keeps its value");
    }
    // The elements of a collection are found by it.
    if (existing->created() != effect.meta.created) {
      return Status::Corruption("a change of a part of an earlier or later key of this name");
    }
    if (effect.kind == EffectKind::kPatch && effect.meta.type != ObjectType::kString) {
      return Status::Corruption("a change of a part of a value that is not a string");
    }
  }
  if (effect.kind == EffectKind::kElements && existing != nullptr &&
      (existing->type() != effect.meta.type || existing->created() != effect.meta.created ||
       !existing->CanHoldMeta(effect.meta))) {
    return Status::Corruption("a change of elements of another collection");
  }
  if (effect.kind == EffectKind::kPut && HasElements(effect.meta.type)) {
    return Status::Corruption("a collection as the value of a key");
  }
  if (effect.kind == EffectKind::kRemove &&
      (existing == nullptr || !HasElements(existing->type()) ||
       existing->created() != effect.meta.created)) {
    return Status::Corruption("the end of a collection that does not exist");
  }
  // The elements of a collection would stay behind.
  if ((effect.kind == EffectKind::kPut || effect.kind == EffectKind::kDelete) &&
      existing != nullptr && HasElements(existing->type())) {
    return Status::Corruption("a collection that ends like a single value");
  }
  if (effect.kind == EffectKind::kPut && effect.value.size() > UINT32_MAX) {
    return Status::Corruption("a value of 4 GiB or more");
  }
  if (effect.kind == EffectKind::kPut && effect.database == kOwnDatabase &&
      IsMarksName(effect.key) && !HistoryMarks().Decode(effect.value)) {
    return Status::Corruption("the marks of histories are damaged");
  }
  if (effect.kind == EffectKind::kPut && effect.database == kOwnDatabase &&
      !IsSoundTxnRecord(effect.key, effect.value)) {
    return Status::Corruption("the record of a far transaction is damaged");
  }
  LockValue lock;
  SequenceValue sequence;
  if (effect.kind == EffectKind::kPut &&
      (((effect.meta.type == ObjectType::kLock || effect.meta.type == ObjectType::kSession) &&
        !DecodeLock(effect.value, &lock)) ||
       (effect.meta.type == ObjectType::kSequence && !DecodeSequence(effect.value, &sequence)))) {
    return Status::Corruption("a damaged lock, session or sequence");
  }
  return Status::Ok();
}

Status Keyspace::CheckCopy(const Effect& effect, const Object* existing) const {
  if (existing != nullptr) return Status::Corruption("a copy over a key that exists");
  Database* database;
  HashedKey key;
  const Object* source = SourceOf(effect, &database, &key);
  if (source == nullptr) return Status::Corruption("a copy of a collection that does not exist");
  if (source->type() != effect.meta.type ||
      (!source->cold() && source->collection()->Head() != effect.value)) {
    return Status::Corruption("a copy of another collection");
  }
  return Status::Ok();
}

// Whether nothing expires that isn't there, after these changes.
Status Keyspace::CheckExpiries(const Object& object, std::string_view changes) {
  if (object.elements_position() == kNotInHeap || object.cold()) return Status::Ok();
  const Collection& all = *object.collection();
  return ForEachChange(changes, [&all](const ElementChange& change) {
    if (all.ExpiryOf(change.element) == 0 || all.Contains(change.element)) return Status::Ok();
    return Status::Corruption("an element expires that isn't there");
  });
}

Status Keyspace::ApplyPayload(std::string_view payload,
                              absl::FunctionRef<void(const Author& author)> see_author,
                              const SharedBytes* holder, SeeNote see_note) {
  Author last;
  const auto apply = [this, &last, &see_author, holder](const Effect& decoded) {
    if (decoded.author != last) {
      last = decoded.author;
      see_author(last);
    }
    if (decoded.kind == EffectKind::kDatabases) {
      RETURN_IF_ERROR(CheckDatabases(decoded.value));
      Apply(decoded, nullptr);
      return Status::Ok();
    }
    Effect effect = decoded;
    effect.holder = holder;
    effect.hash = Hash64(effect.key, options_.hash_seed);
    const Database* database = Physical(effect.database);
    if (database == nullptr) return Status::Corruption("effect on an unknown database");
    RETURN_IF_ERROR(CheckPlace(effect));
    Object* existing = database->table.Find({effect.key, effect.hash, effect.slot});
    RETURN_IF_ERROR(CheckEffect(effect, existing));
    const Object* object = Apply(effect, existing);
    if (effect.kind == EffectKind::kElements && !object->cold() &&
        object->collection()->Head() != effect.value) {
      return Status::Corruption("a collection is another one than was changed");
    }
    if (effect.kind == EffectKind::kElements) {
      RETURN_IF_ERROR(CheckExpiries(*object, effect.changes));
    }
    return Status::Ok();
  };
  return ForEachEffect(payload, apply, see_note);
}

}  // namespace holdfast::data
