// The keys of one database that end with a session, and with which: their Meta::expire_at_ms is
// negative. The session may be in another partition. Loop thread of the owning core only.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/hash.h"
#include "data/objects/object.h"
#include "data/store/record.h"

namespace holdfast::data {

// A session as its keys know it: by the slot of its own key, and by the revision that created that.
// Only the partition that has the slot may say that the session is over.
//
// Keys of release 0.2.0, and those that were written beside its nodes, lack the slot. They tell in
// which of the equal ranges it is that the keyspace began with (SlotMap::founded), so that each
// partition with slots of that range has to be asked.
//
// A lease of etcd is a session whose number was chosen, so that each record of its keys has the
// lease's id, also in the past. Its owner (LockValue) is that number in hexadecimal digits, and its
// name ends with them. So no other session has it.
struct SessionId {
  // A revision is below 2^53 (base/hlc.h), and there are at most 1024 of these ranges.
  static constexpr int kCreatedBits = 53;

  uint64_t number = 0;  // range << kCreatedBits | created revision; 0: no session
  uint16_t slot = kUnknownSlot;

  static SessionId Of(uint16_t slot, uint64_t created, uint32_t founded) {
    return {uint64_t{EqualRangeOf(slot, founded)} << kCreatedBits | created, slot};
  }
  // Of the session with this key and value.
  static SessionId Of(std::string_view name, std::string_view value, uint64_t created,
                      uint32_t founded) {
    const uint64_t chosen = ChosenNumberOf(name, value);
    return chosen != 0 ? SessionId{chosen, KeySlot(name)} : Of(KeySlot(name), created, founded);
  }
  // REQUIRES: meta.expire_at_ms < 0.
  static SessionId Of(const Meta& meta) { return {meta.session(), meta.session_slot}; }

  explicit operator bool() const { return number != 0; }
  // What no two sessions of a slot have in common.
  uint64_t created() const { return number & ((uint64_t{1} << kCreatedBits) - 1); }
  // Where its key is, or was.
  SlotRange Slots(uint32_t founded) const {
    if (slot != kUnknownSlot) return {slot, slot};
    const auto range = static_cast<uint32_t>(number >> kCreatedBits);
    return range < founded ? EqualRange(range, founded) : SlotRange();
  }
  // Whether both mean the same session. Those of different partitions may have the same revision,
  // but the slot was left out only while the whole range was one partition's.
  bool Matches(const SessionId& other) const {
    return number == other.number &&
           (slot == other.slot || slot == kUnknownSlot || other.slot == kUnknownSlot);
  }
  auto operator<=>(const SessionId&) const = default;
  template <typename Hash>
  friend Hash AbslHashValue(Hash hash, const SessionId& id) {
    return Hash::combine(std::move(hash), id.number, id.slot);
  }
};

class SessionKeys {
 public:
  using Keys = absl::flat_hash_set<Object*>;

  // Adds the object, or gives it to another session. REQUIRES: it is in no heap.
  void Set(Object* object, const SessionId& session) {
    if (object->heap_position == kInSession) Remove(object);
    CHECK(object->heap_position == kNotInHeap);
    object->heap_position = kInSession;
    session_of_[object] = session;
    keys_[session].insert(object);
  }
  // REQUIRES: the object is here.
  void Remove(Object* object) {
    const auto it = session_of_.find(object);
    CHECK(it != session_of_.end());
    const auto keys = keys_.find(it->second);
    keys->second.erase(object);
    if (keys->second.empty()) keys_.erase(keys);
    session_of_.erase(it);
    object->heap_position = kNotInHeap;
  }
  // Takes those of an Object::side().
  void TakeSide(SessionKeys* from, size_t side) {
    std::vector<std::pair<Object*, SessionId>> taken;
    for (const auto& [session, keys] : from->keys_) {
      for (Object* const object : keys) {
        if (object->side() == side) taken.emplace_back(object, session);
      }
    }
    for (const auto& [object, session] : taken) {
      from->Remove(object);
      Set(object, session);
    }
  }
  SessionId SessionOf(const Object* object) const { return session_of_.at(object); }
  size_t size() const { return session_of_.size(); }
  // Pairs of a key and its session, in no order.
  const absl::flat_hash_map<const Object*, SessionId>& all() const { return session_of_; }

  // Of all whose ids match this one.
  size_t CountOf(const SessionId& session) const {
    size_t count = 0;
    ForEachMatch(session, [&count](const Keys& some) { count += some.size(); });
    return count;
  }
  // In the order of their names.
  std::vector<Object*> KeysOf(const SessionId& session) const {
    std::vector<Object*> keys;
    ForEachMatch(session,
                 [&keys](const Keys& some) { keys.insert(keys.end(), some.begin(), some.end()); });
    std::sort(keys.begin(), keys.end(),
              [](const Object* a, const Object* b) { return a->key() < b->key(); });
    return keys;
  }
  // In their order.
  std::vector<SessionId> Sessions() const {
    std::vector<SessionId> sessions;
    sessions.reserve(keys_.size());
    for (const auto& [session, keys] : keys_) sessions.push_back(session);
    return sessions;
  }

 private:
  template <typename Visit>
  void ForEachMatch(const SessionId& session, const Visit& visit) const {
    for (auto it = keys_.lower_bound({session.number, 0});
         it != keys_.end() && it->first.number == session.number; ++it) {
      if (it->first.Matches(session)) visit(it->second);
    }
  }

  absl::flat_hash_map<const Object*, SessionId> session_of_;
  std::map<SessionId, Keys> keys_;
};

}  // namespace holdfast::data
