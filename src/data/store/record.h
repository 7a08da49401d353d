// The bytes of LevelDB records; docs/design.md#records explains them.
//
//   meta record    key    'm' slot(u16 BE) database(u32 BE) key-bytes
//                  value  format(1) type flags revision(u64 LE) age(varint) version(varint)
//                         [expire-at ms(varint)] [fence(varint)] value-bytes
//   element record key    'e' slot(u16 BE) database(u32 BE) generation(u64 BE) element-bytes
//                  value  value-bytes
//   run record     key    'r' slot(u16 BE) database(u32 BE) generation(u64 BE) its last element
//                  value  elements
//   expiry record  key    'x' slot(u16 BE) database(u32 BE) generation(u64 BE) element-bytes
//                  value  expire-at ms(u64 LE)
//   garbage record key    'g' slot(u16 BE) database(u32 BE) generation(u64 BE)
//                  value  format(1) ['x': elements have expiry records] ['r': there are runs]
//                         ['n': there are no singles]
//   large record   key    'l' slot(u16 BE) database(u32 BE) key-bytes
//                  value  format(1) generation(u64 LE)
//   system record  key    's' name
//   records of histories, 'h' and 't': data/history/past_record.h
//
// `age` is revision - created revision. `database` is a physical database number: SELECT's
// numbers are mapped to physical ones by the system record "databases", so that FLUSHDB and
// SWAPDB are one small record, and the dead database's records are collected later.
// flags: 1 = expire-at follows, 2 = fence follows, 4 = raw, 8 = a session stands in the place of
// expire-at, 16 = blessed, 32 = the session's slot (varint) follows the session
// (data/session_keys.h), 64 = Meta::in_history. 0.2.0 can't read the last three.
//
// The value-bytes of a collection are its head (Collection::Head). Its elements are found by its
// generation: its created revision, which no other key of the same slot ever has. The key's name
// isn't repeated in each of them. They are stored in three forms:
//
//   inline   all of them, in the meta record. That has format 3 then, and its value-bytes are
//            length elements head
//   run      neighbours in the order of their names. The runs of a collection don't overlap
//   single   an element record. It takes the place of the same element in a run
//
// `elements` are puts as ElementChanges has them, in the order of their names. A meta record of
// format 1 says that there are only singles, as in 0.5.0; format 4 only runs, and format 5 both. A
// search for the other kind could pass millions of deleted records of other keys. When a collection
// with runs or singles is deleted, a garbage record says that its generation is to be collected.
//
// An element that expires by itself, as fields of a hash and members of a set may, has an expiry
// record beside its own. The head says whether there are any.
//
// The value of a large string is in pieces, so that nothing has to hold or copy it as a whole to
// read it, write it or send it to another node. The pieces are elements, too: their generation is
// the revision that the string had when the first of them were written, and their names are
// numbers(u32 BE) from 0 on. All but the last are of one size. A small change writes only those
// that it touches, in the batch that has the new meta record; another one writes all anew, as a new
// generation. The meta record then has format 2, and instead of the value-bytes size(varint)
// generation(u64 LE). The large record tells who replaces the value, without looking at it, that
// there are pieces which become garbage.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/bytes.h"
#include "base/status.h"
#include "data/history/history.h"
#include "data/index/definition.h"
#include "data/objects/object.h"

namespace holdfast::data {

inline constexpr uint8_t kRecordFormat = 1;
inline constexpr uint8_t kPiecesFormat = 2;  // of the meta record of a string in pieces
inline constexpr uint8_t kInlineFormat = 3;  // of the meta record of a collection in one record
inline constexpr uint8_t kRunsFormat = 4;    // of that of a collection in runs
inline constexpr uint8_t kRunsAndSinglesFormat = 5;
inline constexpr uint8_t kStoreFormat = 6;      // of the identity of a store that 0.5.0 can't read
inline constexpr uint8_t kInMemoryFormat = 2;   // of a DatabaseMap with databases in memory
inline constexpr uint8_t kHistoriesFormat = 3;  // of a DatabaseMap with histories
inline constexpr uint8_t kIndexesFormat = 4;    // of a DatabaseMap with search indexes
inline constexpr uint8_t kWideFormat = 5;       // of a DatabaseMap that IsWide
inline constexpr uint8_t kCentresFormat = 6;    // of a DatabaseMap that HasCentres
inline constexpr std::string_view kGarbageValue("\x01", 1);  // of a garbage record: kRecordFormat
inline constexpr std::string_view kGarbageWithExpiries("\x01x", 2);
// Every keyspace has so many. The option `databases` says how many of them clients may select.
inline constexpr uint32_t kLogicalDatabases = 32;
inline constexpr uint32_t kDefaultDatabases = 16;  // and all that 0.3.0 has
inline constexpr size_t kMetaKeyPrefix = 7;
// The physical database of receipts: the replies of requests that may come again (ONCE). No number
// of SELECT means it, and it is never flushed. In the store they are in blocks
// (data/receipt_blocks.h). A receipt is a string. It lies in the slot of its request's first key,
// with whose number(u16 BE) its name begins.
inline constexpr uint32_t kReceiptsDatabase = UINT32_MAX;
// That of what a partition keeps for itself: the Redis that it follows (data/source_record.h), the
// marks of its histories (data/history/history.h), and distributed transactions
// (data/txn_records.h). Its names begin with a slot's number as well, and it is never flushed,
// either.
inline constexpr uint32_t kOwnDatabase = UINT32_MAX - 1;
// The databases above kDefaultDatabases begin with the physical numbers from here on, since flushes
// in a store of 0.3.0 have used those from 16 on.
inline constexpr uint32_t kFirstReservedDatabase =
    kOwnDatabase - (kLogicalDatabases - kDefaultDatabases);
// What a number of SELECT means until it is flushed or swapped.
constexpr uint32_t InitialPhysical(uint32_t logical) {
  return logical < kDefaultDatabases ? logical
                                     : kFirstReservedDatabase + (logical - kDefaultDatabases);
}
// The slot of a key of this physical database; kSlots when it can't be one.
uint32_t SlotIn(uint32_t database, std::string_view key);

// Names a collection of a database for good: its slot and created revision.
using Generation = std::pair<uint16_t, uint64_t>;

// What the keys of all element records begin with.
inline constexpr std::string_view kElementRecords = "e";
inline constexpr char kRunRecords = 'r';
// The kinds of records whose keys go on with slot and database, in their order.
inline constexpr std::string_view kKindsOfDatabases = "eglmrx";
// The size of kind, slot, database and generation.
inline constexpr size_t kGenerationPrefix = kMetaKeyPrefix + sizeof(uint64_t);

// Names of the system records of a partition.
inline constexpr std::string_view kAppliedRecord = "sapplied";      // AppliedState
inline constexpr std::string_view kIdentityRecord = "sidentity";    // format, node, partition
inline constexpr std::string_view kDatabasesRecord = "sdatabases";  // DatabaseMap
// The largest revision of any effect up to the applied entry: format(1) u64 LE. The key that had it
// may be deleted, and revisions must not come again (docs/pitfalls.md P32).
inline constexpr std::string_view kRevisionRecord = "srevision";
// Revisions carry a time that is ahead of the clock, since they had to begin above others
// (offline/recovery.h): format(1) ms(u64 LE).
inline constexpr std::string_view kAheadRecord = "sahead";
// The members of the partition's Raft group, as of the applied entry; in raft's own encoding.
inline constexpr std::string_view kMembershipRecord = "smembership";
// The terms of the log's entries, and which of them are aborted: txn/term_history.h. Only where
// there are several partitions.
inline constexpr std::string_view kTermsRecord = "sterms";
// Followed by a partition(u32 BE): its entry with a part of the last local transaction that it had
// in common with this one, as EncodeApplied has it. Only a recovery reads these
// (offline/salvage.h). 0.5.0 passes them on in snapshots, and writes none.
inline constexpr std::string_view kJoinedRecords = "sjoined";
// The node has left the group, and the store has no keys: format(1) raft::Leave::removed_at(u64).
inline constexpr std::string_view kLeftRecord = "sleft";

// Appends 'm' slot database key.
void AppendMetaKey(std::string* out, uint16_t slot, uint32_t database, std::string_view key);
// What stands in front of the key there; returns its end.
char* PutMetaKeyPrefix(char* at, uint16_t slot, uint32_t database);
// False when `record_key` is not a meta record's key.
[[nodiscard]] bool ParseMetaKey(std::string_view record_key, uint16_t* slot, uint32_t* database,
                                std::string_view* key);

// Appends 'e' slot database generation: what the keys of all elements of a collection begin with.
void AppendElementPrefix(std::string* out, uint16_t slot, uint32_t database, uint64_t generation);
[[nodiscard]] bool ParseElementKey(std::string_view record_key, uint16_t* slot, uint32_t* database,
                                   uint64_t* generation, std::string_view* element);
// The same for expiry records.
void AppendExpiryPrefix(std::string* out, uint16_t slot, uint32_t database, uint64_t generation);
[[nodiscard]] bool ParseExpiryKey(std::string_view record_key, uint16_t* slot, uint32_t* database,
                                  uint64_t* generation, std::string_view* element);
std::string EncodeExpiry(int64_t at_ms);
[[nodiscard]] bool DecodeExpiry(std::string_view value, int64_t* at_ms);
void AppendGarbageKey(std::string* out, uint16_t slot, uint32_t database, uint64_t generation);
[[nodiscard]] bool ParseGarbageKey(std::string_view record_key, uint16_t* slot, uint32_t* database,
                                   uint64_t* generation);

// Appends 'l' slot database key, for what AppendMetaKey gave.
void AppendLargeKey(std::string* out, std::string_view record_key);

// Appends everything of a meta record's value but the value bytes.
// REQUIRES: version > 0, created <= revision; no expiry time for what has a lease.
void AppendMeta(std::string* out, const Meta& meta);
// The same at a place that has room for kMostMetaBytes; returns its end.
inline constexpr size_t kMostMetaBytes = 11 + 5 * kMostVarintBytes;
char* PutMeta(char* at, const Meta& meta);
// Reads what AppendMeta wrote; `*value` is the rest. Corruption (damage) or Unsupported (newer, or
// pieces, inline elements or runs, which only stores have).
Status ParseMeta(std::string_view record, Meta* meta, std::string_view* value);

// Where the value of a large string is.
struct ValuePieces {
  uint64_t size = 0;        // of the value
  uint64_t generation = 0;  // of the pieces
  bool operator==(const ValuePieces&) const = default;
};
// The whole meta record of a string in pieces.
void AppendMetaInPieces(std::string* out, const Meta& meta, const ValuePieces& pieces);
// Where the elements of a collection may be.
struct ElementForms {
  bool has_singles = true;
  bool has_runs = false;
  std::string_view inline_elements = {};  // if there are any, the other two are false

  bool has_records() const { return has_singles || has_runs; }
};
// The whole meta record of a key that isn't in pieces. Only a collection has other than the default
// forms.
void AppendStoredMeta(std::string* out, const Meta& meta, std::string_view value,
                      const ElementForms& forms);
// A meta record as a store has it: ParseMeta, unless the value is in pieces; then `*value` is
// empty, and `*pieces` has a value.
Status ParseStoredMeta(std::string_view record, Meta* meta, std::string_view* value,
                       std::optional<ValuePieces>* pieces);
// REQUIRES: ParseStoredMeta is OK.
ElementForms FormsOf(std::string_view record);
// What of a large record stays in LevelDB (storage::ValueFileOptions): the meta of a key, which may
// change by itself, nothing of an element, and the first name of a long run. Nullopt: all of it.
std::optional<size_t> HeadBytesOfRecord(std::string_view record_key, std::string_view record);
// Sets `*name` to that of the first element of a run or its head, and `*rest` to what follows.
[[nodiscard]] bool ParseRunHead(std::string_view run, std::string_view* name,
                                std::string_view* rest);
std::string EncodeLarge(uint64_t generation);
[[nodiscard]] bool DecodeLarge(std::string_view value, uint64_t* generation);

// Which physical database each of SELECT's numbers means, and the next unused physical number.
struct DatabaseMap {
  std::array<uint32_t, kLogicalDatabases> physical{};
  uint32_t next = kDefaultDatabases;
  // A bit for each of SELECT's numbers whose keys are in the leader's memory only
  // (docs/design.md#a-database-in-memory-has-no-log).
  uint32_t in_memory = 0;
  HistoryTable histories;                                   // their ids are below `next`, too
  std::array<IndexDefinitions, kLogicalDatabases> indexes;  // by SELECT's numbers

  bool HasIndexes() const;
  // Whether any index has IndexDefinition::centres.
  bool HasCentres() const;
  bool IsInMemory(uint32_t logical) const { return (in_memory >> logical & 1) != 0; }

  // Whether a database above kDefaultDatabases differs from Initial(). Otherwise those aren't
  // stored.
  bool IsWide() const;
  // Whether the physical number is or was in use.
  bool WasIssued(uint32_t database) const {
    return database < next || database >= kFirstReservedDatabase;
  }

  static DatabaseMap Initial();
  // Whether any number means this physical database, or it is that of receipts.
  bool IsLive(uint32_t database) const;
  bool operator==(const DatabaseMap&) const = default;
};
// format(1), physical numbers and `next` (varints). With databases in memory it has format 2, which
// 0.2.0 can't read, and `in_memory` (varint) follows. With histories it has format 3, and their
// table follows that. With indexes it has format 4, which 0.3.0 can't read, and ends with each
// database's definitions (base/fields.h). These formats have 16 databases; format 5 is format 4
// with 32. Format 6, which 0.4.0 can't read, is format 5 followed by the centres of each index.
void AppendDatabaseMap(std::string* out, const DatabaseMap& map);
// Corruption also when two numbers mean the same database.
Status ParseDatabaseMap(std::string_view bytes, DatabaseMap* map);

// Longest lease of a lock, in ms: leaves room to add it to any clock.
inline constexpr uint64_t kMaxLeaseMs = uint64_t{1} << 62;

// The value of a lock: the length of its lease and the owner's name. The fencing token is the
// created revision of the key.
struct LockValue {
  uint64_t lease_ms = 0;
  std::string_view owner;
};
std::string EncodeLock(const LockValue& lock);
// False for damaged bytes and for a lease above kMaxLeaseMs.
[[nodiscard]] bool DecodeLock(std::string_view bytes, LockValue* lock);
// Of the session with this key and value; 0 unless it has one (data/session_keys.h).
uint64_t ChosenNumberOf(std::string_view name, std::string_view value);

// The value of a sequence: the next number it gives out, the step between numbers, the last
// number it may give out.
struct SequenceValue {
  int64_t next = 1;
  int64_t increment = 1;
  int64_t max = INT64_MAX;
  bool operator==(const SequenceValue&) const = default;
};
std::string EncodeSequence(const SequenceValue& sequence);
[[nodiscard]] bool DecodeSequence(std::string_view bytes, SequenceValue* sequence);

}  // namespace holdfast::data
