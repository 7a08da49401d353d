// Elements that expire: fields of hashes, members of sets. As for keys only the leader lets them,
// and each goes by an effect (docs/design.md#expiry-is-a-deletion-in-the-log): a command that finds
// a collection with elements whose time has passed deletes these first, so that no handler ever
// sees one.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "data/objects/element_expiries.h"
#include "partition/partition.h"

namespace holdfast::engine {
namespace {

// Collections that are not in memory, whose values one Tick asks for.
constexpr size_t kMaxLoadedPerTick = 100;

}  // namespace

bool Expirer::HasManyDue(const data::Database& database, const data::Object* object,
                         int64_t now_ms) const {
  if (object->cold() || !HasExpiredElements(database, object, now_ms)) return false;
  if (partition_->keyspace().has_source() || partition_->Keeps(database, object->key()))
    return false;
  size_t due = 0;
  object->collection()->expiries()->VisitUntil(
      now_ms, [&due](std::string_view, int64_t) { return ++due <= kElementsAtOnce; });
  return due > kElementsAtOnce;
}

size_t Expirer::ExpireElements(Key* key, int64_t now_ms, size_t most) {
  const data::Collection& all = *key->object->collection();
  const bool is_set = key->object->type() == data::ObjectType::kSet;
  const uint32_t event_class = is_set ? kSetEvents : kHashEvents;
  const std::string_view event = is_set ? "sexpired" : "hexpired";
  const bool names = WantsElements(host_->config().notify_key_events, event_class);
  std::string elements;
  // Then it goes as a whole, however many there are; but their names take time.
  if ((!names || all.size() <= most) &&
      data::Keyspace::AllElementsExpired(*key->database, key->object, now_ms)) {
    const size_t count = all.size();
    host_->stats()->expired_elements += count;
    if (names) {
      all.expiries()->VisitUntil(now_ms, [&](std::string_view element, int64_t) {
        AppendElement(&elements, element);
        return true;
      });
    }
    partition_->Notify(event_class, event, key->db, key->hashed.key, std::move(elements));
    partition_->Notify(kGenericEvents, "del", key->db, key->hashed.key);
    partition_->EmitDelete(key->db, key->database, key->object, now_ms);
    key->object = nullptr;
    return std::min(count, most);
  }
  data::ElementChanges changes;
  data::ExpiryChanges expired;
  all.expiries()->VisitUntil(now_ms, [&](std::string_view element, int64_t) {
    changes.SetExpiry(element, 0);
    changes.Delete(element);
    expired[element] = 0;
    if (names) AppendElement(&elements, element);
    return expired.size() < most;
  });
  partition_->Notify(event_class, event, key->db, key->hashed.key, std::move(elements));
  const size_t count = expired.size();
  CHECK(count > 0);
  host_->stats()->expired_elements += count;
  const std::string head = data::ElementsHeadAfter(all.expiries(), all.size() - count, expired);
  data::Effect effect;
  effect.kind = data::EffectKind::kElements;
  effect.slot = key->hashed.slot;
  effect.database = key->database->physical;
  effect.key = key->hashed.key;
  effect.hash = key->hashed.hash;
  effect.meta = data::Keyspace::MetaOf(*key->database, key->object);
  effect.value = head;
  effect.changes = changes.bytes();
  partition_->Emit(&effect, key, now_ms);
  return count;
}

bool Expirer::ExpireElementsInBackground(size_t* budget) {
  const int64_t now_ms = host_->NowMs();
  std::vector<ColdValue> cold;
  for (uint32_t db = 0; db < partition_->keyspace().used_databases(); ++db) {
    data::Database* database = partition_->keyspace().Logical(db);
    if (database->element_expiries.empty()) continue;
    std::vector<data::Object*> due;
    database->element_expiries.VisitUntil(now_ms, [&](const auto& item) {
      if (partition_->latches().PutsOffEnd(*database, item.object->key())) return true;
      if (!item.object->cold()) {
        due.push_back(item.object);
      } else if (cold.size() < kMaxLoadedPerTick) {
        cold.push_back(ColdValues::ColdValueOf(*database, *item.object));
      }
      return due.size() < *budget && cold.size() < kMaxLoadedPerTick;
    });
    for (data::Object* object : due) {
      if (*budget == 0) break;
      const std::string name(object->key());
      Key key{partition_->keyspace().Hash(name), db, database, object};
      *budget -= ExpireElements(&key, now_ms, *budget);
    }
  }
  // When they are there, the next Tick finds them.
  partition_->values().WantValues(cold, nullptr);
  return *budget == 0;
}

}  // namespace holdfast::engine
