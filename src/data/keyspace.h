// The current state of one partition in memory: every key of its databases.
//
// State changes only through Apply, with effects; commands read objects through Find. Loop thread
// of the owning core only, except where a database that was flushed is freed.
#pragma once

#include <absl/functional/function_ref.h>

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "base/clock.h"
#include "base/hash.h"
#include "base/status.h"
#include "data/database.h"
#include "data/effect.h"
#include "data/objects/collection.h"
#include "data/objects/list_middle.h"
#include "data/receipt_clock.h"
#include "data/txn_records.h"

namespace holdfast::data {

// Keyspace::Hash and HashReceipt, for callers that have no partition. All of a node's partitions
// have its seed.
inline HashedKey HashKey(std::string_view key, uint64_t seed) {
  return {key, Hash64(key, seed), KeySlot(key)};
}
inline HashedKey HashReceiptName(std::string_view name, uint64_t seed) {
  return {name, Hash64(name, seed), static_cast<uint16_t>(SlotIn(kReceiptsDatabase, name))};
}

class Keyspace {
 public:
  struct Options {
    uint16_t first_slot = 0;
    uint16_t last_slot = kSlots - 1;
    uint64_t hash_seed = 0;
    const Clock* clock = nullptr;
    // Takes a database that was flushed, to free it on a thread that no client waits for. Unset:
    // freed at once.
    std::function<void(std::unique_ptr<Database>)> retire;
    // The same for a large collection that was deleted.
    std::function<void(std::unique_ptr<Collection>)> retire_collection;
    // The same for an index that was dropped.
    std::function<void(std::shared_ptr<Index>)> retire_index;
    MakeIndex make_index = nullptr;          // nullptr: it keeps only the definitions
    const EncodingLimits* limits = nullptr;  // nullptr: the defaults
    // When loading: values beyond so many bytes of memory are left cold. 0 = no limit.
    size_t resident_bytes = 0;
  };
  explicit Keyspace(Options options);

  HashedKey Hash(std::string_view key) const { return HashKey(key, options_.hash_seed); }
  // The same for the name of a receipt, or of what the partition keeps for itself.
  HashedKey HashReceipt(std::string_view name) const {
    return HashReceiptName(name, options_.hash_seed);
  }

  // The database that a SELECT number stands for. REQUIRES: logical < kLogicalDatabases.
  Database* Logical(uint32_t logical) const { return databases_[logical].get(); }
  // Those from this number on are empty and take no memory. What looks at all of them in each turn
  // or tick ends here: with many partitions the empty ones would be a quarter of a node's work.
  uint32_t used_databases() const { return used_databases_; }
  // The database of receipts (kReceiptsDatabase).
  Database* receipts() const { return receipts_.get(); }
  // The time by which they end (receipt_clock.h). `wall_ms`: what the clock says, for the first.
  int64_t ReceiptsMs(int64_t wall_ms) const;
  void SetReceiptsMs(int64_t ms);  // 0: it stays
  // What the partition keeps for itself (kOwnDatabase).
  Database* own() const { return own_.get(); }
  // The partition follows a Redis: see data/source_record.h, which has the record.
  bool has_source() const { return has_source_; }
  std::string_view source() const;
  // Whether its group is sealed (data/split/repartition.h). The record may have gone to the
  // children with the keys.
  bool is_sealed() const { return is_sealed_; }
  void NoteSealed() { is_sealed_ = true; }
  // The value of one of own()'s keys; empty without it.
  std::string_view OwnValue(std::string_view name) const;
  TxnRecords& txn_records() { return txn_records_; }
  const TxnRecords& txn_records() const { return txn_records_; }
  // nullptr when no SELECT number means it any more.
  Database* Physical(uint32_t physical) const;
  uint32_t LogicalOf(uint32_t physical) const;
  const DatabaseMap& map() const { return map_; }
  // As an effect of this revision does it.
  void SetDatabases(DatabaseMap map, uint64_t revision);
  // Whether any database has search indexes.
  bool has_indexes() const { return has_indexes_; }

  // ---- Histories.
  const HistoryMarks& marks() const;
  // The last change of each, by id, that the store had when this was loaded.
  std::map<uint32_t, Stamp> loaded_ends;
  // When keys have last left a history. Their own revisions don't tell whether the store has them.
  uint64_t released_revision() const { return released_revision_; }

  // The key's Meta::expire_at_ms.
  static int64_t ExpireAt(const Database& database, const Object* object);
  // The meta of an object as an effect would carry it.
  static Meta MetaOf(const Database& database, const Object* object);

  // When the next element of a collection expires, in ms since 1970; INT64_MAX without one. Also
  // for a cold one.
  static int64_t NextElementExpiry(const Database& database, const Object* object) {
    if (object->elements_position() == kNotInHeap) return INT64_MAX;
    return database.element_expiries.DeadlineOf(object);
  }

  // Whether all elements of a collection have expired. False for one that is not in memory.
  static bool AllElementsExpired(const Database& database, const Object* object, int64_t now_ms);

  // Applies one effect. `existing` is the object of effect.key, or nullptr, when the caller looked
  // it up already. Returns the key's object afterwards, nullptr when there is none (any more).
  // REQUIRES: effect.hash is set for effects on keys; effects are in log order.
  Object* Apply(const Effect& effect, Object* existing);
  // Applies the payload of a committed entry (follower, replay). Corruption when it can't be read
  // or contradicts the state; some of its effects may have been applied then.
  // `see_author` hears of each author that the payload names, and `see_note` of each note. With
  // `holder`, which has the payload, a large value stays there, and its key holds it.
  Status ApplyPayload(
      std::string_view payload,
      absl::FunctionRef<void(const Author& author)> see_author = [](const Author&) {},
      const SharedBytes* holder = nullptr, SeeNote see_note = [](const Note&) {});
  // Takes in one record of the store, when loading. Records of dead databases set
  // found_dead_records() and are ignored; `dead`, unless null, says whether this is one.
  // REQUIRES: no record with this key was loaded before.
  Status Load(std::string_view record_key, std::string_view record_value, bool* dead = nullptr);
  // The same for an element record, or a piece of a value. Elements of collections that were
  // deleted are ignored, and set found_garbage(), as garbage records do. REQUIRES: the meta records
  // of its slot are loaded; records come in their order.
  Status LoadElement(std::string_view record_key, std::string_view record_value);
  // The same for an expiry record. REQUIRES: the elements of its slot are loaded.
  Status LoadExpiry(std::string_view record_key, std::string_view record_value);
  // The keys so far have all their records. Corruption: a collection lacks elements, or a value
  // pieces.
  Status FinishLoad();
  // Makes one key what a record of the store says it is, or removes it (`record_value` null): its
  // present state was never committed (docs/design.md#a-leader-that-steps-down-forgets).
  // `collection`: its elements, when it is one. A record of a dead database is ignored.
  Status Restore(std::string_view record_key, const std::string* record_value,
                 std::unique_ptr<Collection> collection);

  // Deletes a key, if it exists, of a database that is in memory only.
  void Erase(Database* database, const HashedKey& key);
  // Removes all keys of the databases that are in memory only.
  void EmptyDatabasesInMemory();
  // Gives each of them the keys that `from` has under the same physical number. REQUIRES: `from`
  // has the same slots and seed, and is freed next.
  void TakeDatabasesInMemory(Keyspace* from);

  // ---- For children; see data/split/inheritance.h. What `from` keeps for itself stays there.
  // Moves Database::boundary. The keys follow by Divide.
  void SetBoundary(uint32_t slot);
  // Looks at about so many keys, and brings them to their sides. True if more are left.
  bool Divide(size_t keys);
  bool is_divided() const { return is_divided_; }
  // Takes the keys and receipts of these slots. REQUIRES: both are divided, at the same end of the
  // slots, so that these are a side; this has none there, and the same histories.
  void TakeSlots(Keyspace* from, const SlotRange& slots);
  // Takes all, with their databases. REQUIRES: this is new, and has all their slots.
  void TakeRest(Keyspace* from);
  // They end so much later.
  void PutOffReceipts(int64_t ms);

  // ---- Cold keys: their values are in the store only. A follower applies changes to them by their
  // metas alone, since the store gets the changes anyway.
  // Whether there are any, or lists without their middles.
  bool has_cold() const { return cold_keys_ > 0; }
  uint64_t cold_keys() const { return cold_keys_; }
  // Takes the value out of memory. REQUIRES: MayBeCold(object->type()), it isn't cold, and the
  // store holds its value.
  Object* Drop(Database* database, Object* object);
  // Adds a missing key without its value. REQUIRES: MayBeCold(meta.type).
  void AddCold(Database* database, const HashedKey& key, const Meta& meta);
  // Gives a cold key the value that the store holds; its meta stays what memory says it is. Does
  // nothing when the key is not cold (any more), or is another generation than `created`.
  // Corruption when the store doesn't hold what it should.
  Status Fill(std::string_view record_key, uint64_t created, const std::string* record_value,
              std::unique_ptr<Collection> collection);

  // ---- Lists whose middles are in the store only.
  // The record keys of lists that have reached kLargeListBytes. The caller removes those of which
  // it needs to hear no more; a list that grows is added again.
  std::set<std::string>& large_lists() { return large_lists_; }
  // Adds the object if it is such a list.
  void NoteIfLargeList(const Database& database, const Object& object);
  // The object of a meta record's key; nullptr without one.
  Object* FindRecord(std::string_view record_key, Database** database) const;
  // Runs ListRuns::DropMiddle or FillMiddle, and keeps the account.
  void ChangeMiddle(Database* database, Object* object, absl::FunctionRef<void()> change);
  // The memory that all middles and cold values would take, roughly: the values count as the mean
  // of those that have left memory, or weren't loaded.
  uint64_t ColdBytes() const;

  // Takes in the "databases" system record; before any Load.
  Status LoadDatabases(std::string_view record_value);
  bool found_dead_records() const { return found_dead_records_; }
  // When loading: there are elements of deleted collections.
  void LoadGarbage() { found_garbage_ = true; }
  bool found_garbage() const { return found_garbage_; }
  CollectionOptions collection_options() const { return {options_.hash_seed, options_.limits}; }

  // The largest revision of any effect of the log, also of those before the store was loaded.
  uint64_t max_revision() const { return max_revision_; }
  // When loading: an effect with this revision was applied once.
  void LoadRevision(uint64_t revision) { max_revision_ = std::max(max_revision_, revision); }
  // How far the time that revisions carry is ahead of the clock.
  int64_t ahead_ms() const { return ahead_ms_; }
  void set_ahead_ms(int64_t ms) { ahead_ms_ = ms; }
  size_t MemoryBytes() const;

  // Leases of all locks, by the monotonic clock in ms
  // (docs/design.md#a-lock-ends-late-never-early).
  DeadlineHeap* leases() { return &leases_; }
  const DeadlineHeap& leases() const { return leases_; }
  // Gives a lease a new end: that of the holder with this token, if the lock has several. Does
  // nothing where there is no such lease, nor for null.
  void SetLeaseEnd(Object* object, uint64_t token, int64_t end_ms);
  // Every lease starts again at its full length: after a change of leadership (docs/pitfalls.md
  // P33).
  void RestartLeases();
  // The session with this created revision whose key is in these slots; nullptr: there is none.
  Object* Session(uint64_t created, const SlotRange& slots) const {
    const auto it = sessions_.lower_bound({created, slots.first});
    return it != sessions_.end() && it->first <= std::pair(created, slots.last) ? it->second
                                                                                : nullptr;
  }
  // All of them, by SessionId::created and slot.
  const auto& sessions() const { return sessions_; }
  // The database whose table holds `object`, which is in the lease heap.
  Database* DatabaseOfLease(const Object* object) const;

 private:
  friend class UndoLog;
  using Databases = std::vector<std::unique_ptr<Database>>;
  using SeeChange = absl::FunctionRef<void(const ElementChange& change)>;

  Object* ApplyPut(Database* database, const Effect& effect, Object* existing);
  // Puts a new key into the table, and counts it.
  void Insert(Database* database, const Effect& effect, Object* object);
  // The logical ones, and that of receipts.
  std::array<Database*, kLogicalDatabases + 1> InheritedDatabases() const;
  void Cross(Database* database, Object* object);
  // Before an effect on a key that no number of SELECT reaches.
  void NoteOwn(const Effect& effect);
  void ApplyDelete(Database* database, const Effect& effect, Object* existing);
  Object* ApplyInPlace(Database* database, const Effect& effect, Object* existing);
  // `see_change` hears of each change before the collection gets it.
  Object* ApplyElements(Database* database, const Effect& effect, Object* existing,
                        std::optional<SeeChange> see_change = std::nullopt);
  Object* ApplyCopy(Database* database, const Effect& effect, Object* existing);
  // The collection that a copy effect copies; nullptr when there is none of its generation.
  Object* SourceOf(const Effect& effect, Database** database, HashedKey* key) const;
  Object* ApplyToCold(Database* database, const Effect& effect, Object* existing);
  Object* InsertCold(Database* database, const Effect& effect);
  // A string that is filled later; it has room for `capacity` bytes.
  Object* InsertEmpty(Database* database, const Effect& effect, size_t capacity);
  // When loading: whether memory lacks room for so many bytes more.
  bool IsFull(uint64_t more = 0) const {
    return options_.resident_bytes != 0 && MemoryBytes() + more >= options_.resident_bytes;
  }
  // Database::Enter and Leave, which also count a list's middle.
  void Enter(Database* database, const Object& object);
  void Leave(Database* database, const Object& object);
  void CountMiddle(Database* database, const ListMiddle& middle, const Object& object, int by);
  // Updates the database's numbers when `object` comes into it, or leaves it.
  void Count(Database* database, Object* object);
  // The part of that which concerns its tally; `by` is 1 or -1.
  void AddToTally(Database* database, const Object& object, int by);
  // Object::SetMeta, for an object that is counted.
  static void SetMeta(Database* database, Object* object, const Meta& meta);
  // It has no expiry time any more. REQUIRES: it is in `expiries`.
  static void RemoveExpiry(Database* database, Object* object);
  void Uncount(Database* database, Object* object);
  // Takes a key out of the database without freeing it.
  void Detach(Database* database, const HashedKey& key, Object* object);
  // Puts it back. The effect has its place and its meta.
  void Attach(Database* database, const Effect& effect, Object* object);
  // Frees an object that is in no table any more.
  void Discard(Object* object);
  // SetDatabases, which finds the map's databases also among `earlier`. Returns those with keys
  // that the map doesn't name.
  Databases ExchangeDatabases(DatabaseMap map, uint64_t revision, Databases earlier);
  void Retire(Databases databases);
  // Gives a database the indexes that the map names, and takes the others.
  void IndexHistories(uint32_t logical, uint64_t revision);
  // The same for the search indexes of all databases. `by_command`: see Index::is_new.
  void DefineIndexes(bool by_command);
  std::unique_ptr<Database> NewDatabase(uint32_t physical) const;
  void CountUsedDatabases();
  Status CheckDatabases(std::string_view encoded) const;
  Status CheckPlace(const Effect& effect) const;
  Status CheckEffect(const Effect& effect, const Object* existing) const;
  static Status CheckExpiries(const Object& object, std::string_view changes);
  Status CheckCopy(const Effect& effect, const Object* existing) const;
  void Swap(Database* database, const HashedKey& key, Object* old, Object* fresh);
  static std::pair<uint64_t, uint16_t> PlaceOfSession(const Object& session);  // created(), slot
  void SetDeadline(Database* database, Object* object, const Meta& meta);
  // Takes note of when the next element expires: the collection's head says it. Does nothing for a
  // type whose elements don't.
  void SetElementExpiry(Database* database, Object* object, std::string_view head);
  void DropDeadline(Database* database, Object* object);

  Options options_;
  DatabaseMap map_;
  uint32_t used_databases_ = 0;
  bool has_indexes_ = false;
  std::array<std::unique_ptr<Database>, kLogicalDatabases> databases_;
  std::unique_ptr<Database> receipts_;
  ReceiptClock receipt_clock_;
  const std::unique_ptr<Database> own_;
  // What own_ has.
  bool has_source_ = false;
  bool is_sealed_ = false;
  std::optional<HistoryMarks> marks_;
  TxnRecords txn_records_;
  uint64_t released_revision_ = 0;
  DeadlineHeap leases_;
  std::map<std::pair<uint64_t, uint16_t>, Object*> sessions_;  // by PlaceOfSession
  uint64_t max_revision_ = 0;
  int64_t ahead_ms_ = 0;
  uint64_t cold_keys_ = 0;      // of all databases
  uint64_t cooled_values_ = 0;  // ever; see ColdBytes
  uint64_t cooled_bytes_ = 0;
  std::set<std::string> large_lists_;
  bool is_divided_ = true;
  bool found_dead_records_ = false;
  bool found_garbage_ = false;
  // While loading: collections by slot, physical database and generation, and what their heads say;
  // also strings in pieces, and how long they are.
  struct Loading {
    Database* database;
    Object* object;
    std::string head;
    uint64_t size = 0;
    uint32_t pieces = 0;  // so far
  };
  // Of a generation that is being loaded; null when it isn't, which is then noted.
  Loading* FindLoading(uint16_t slot, uint32_t physical, uint64_t generation);
  Status LoadInto(Loading* loading, std::string_view element, std::string_view value);
  Status LoadPiece(Loading* loading, std::string_view name, std::string_view bytes);
  std::map<std::tuple<uint16_t, uint32_t, uint64_t>, Loading> loading_;
};

}  // namespace holdfast::data
