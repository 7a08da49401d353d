// Applies one request's effects on databases in memory, and keeps what it takes to roll them back:
// no store has these keys (docs/design.md#a-database-in-memory-has-no-log).
//
//     the effect                        its record has
//     makes a key                       only the name
//     replaces a short string           a copy of the value
//     replaces or deletes another key   the old object itself, which is freed later
//     changes a part of a value         the old bytes or elements of that part
//     changes the map of databases      the old map, and the databases that were flushed
//
// So a record costs no more than its change. A record of the first three kinds restores the whole
// key, which therefore needs none for its further changes.
//
// The same thread as the keyspace, which has to be the same for all calls from one Clear to the
// next.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/function_ref.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "data/keyspace.h"

namespace holdfast::data {

class UndoLog {
 public:
  UndoLog() = default;
  UndoLog(const UndoLog&) = delete;
  UndoLog& operator=(const UndoLog&) = delete;
  ~UndoLog();

  bool empty() const { return records_.empty(); }
  // The memory that it holds, and which the keyspace doesn't count.
  size_t held_bytes() const { return RecordBytes() + kept_bytes_; }
  // By how much the request has let this and its keys grow together. What its first effect adds to
  // a key doesn't count.
  size_t added_bytes() const {
    return static_cast<size_t>(std::max<int64_t>(static_cast<int64_t>(RecordBytes()) + growth_, 0));
  }

  // Keyspace::Apply. REQUIRES: the effect is on a database in memory, or on the map.
  Object* Apply(Keyspace* keyspace, const Effect& effect, Object* existing);
  // Visits the changed keys, some of them several times.
  void ForEachKey(absl::FunctionRef<void(uint32_t physical, const HashedKey& key)> visit) const;
  // Gives the databases in memory the state that they had at the last Clear. A durable database
  // that was flushed since stays empty, so the caller has to load it again.
  void RollBack(Keyspace* keyspace);
  // Lets the changes stand. `keyspace` frees what they have replaced; it may be another one by now.
  void Clear(Keyspace* keyspace) {
    if (!empty()) Release(keyspace);
  }

 private:
  // What follows the key's name in `bytes_` is in brackets.
  enum class Kind : uint8_t {
    // ---- These restore the whole key.
    kMissing,
    kValue,      // [meta value]
    kObject,     // [meta], and `object`
    kMovedFrom,  // [meta]; the next record is kMovedTo
    // ---- These need the key as their effect has left it.
    kMovedTo,   // it has got the collection of another key
    kMeta,      // [meta]
    kPatch,     // [meta size(varint) offset(varint) bytes]
    kElements,  // [meta length head, and the inverse of each change as in ElementChanges]
    kMap,       // [map]; `flushed_` has its databases
  };
  struct Record {
    uint64_t hash = 0;
    size_t begin = 0;  // in bytes_
    Object* object = nullptr;
    uint32_t name_size = 0;
    uint32_t database = 0;  // physical
    uint16_t slot = 0;
    Kind kind = Kind::kMissing;
  };

  size_t RecordBytes() const { return bytes_.size() + records_.size() * sizeof(Record); }
  HashedKey KeyOf(const Record& record) const;
  // Adds a record, with the meta of `existing` unless that is null.
  void Add(Kind kind, const Database& database, const HashedKey& key, const Object* existing);
  // Whether the last record of the key restores all of it.
  bool Covers(const Database& database, const HashedKey& key, const Object& existing);
  Object* ApplyToKey(Keyspace* keyspace, Database* database, const Effect& effect,
                     Object* existing);
  Object* Replace(Keyspace* keyspace, Database* database, const Effect& effect, Object* existing);
  void AddMove(const Keyspace& keyspace, const Database& database, const Effect& effect);
  void ApplyMap(Keyspace* keyspace, const Effect& effect);
  // Undoes the last record, and removes it.
  void UndoLast(Keyspace* keyspace);
  static void UndoElements(Keyspace* keyspace, Database* database, Object* object,
                           std::string_view inverses);
  void Release(Keyspace* keyspace);

  std::vector<Record> records_;
  std::string bytes_;
  std::vector<Keyspace::Databases> flushed_;  // one for each kMap
  size_t kept_bytes_ = 0;                     // of the records' objects, and of flushed_
  int64_t growth_ = 0;                        // of the keys and the records' objects
  uint64_t first_revision_ = 0;               // of the first effect
  // The last record of each key, by its hash, among the first `indexed_` records. It is filled only
  // when a key is changed again.
  absl::flat_hash_map<uint64_t, size_t> last_of_key_;
  size_t indexed_ = 0;
};

}  // namespace holdfast::data
