// What a persist job does to the store, each record once (data/store/persist.h). Persister thread.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <memory_resource>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "base/hash.h"
#include "data/effect.h"
#include "data/history/past_record.h"
#include "data/objects/collection.h"
#include "data/receipt_blocks.h"
#include "data/store/element_writer.h"
#include "data/store/pending_elements.h"
#include "data/store/persist.h"

namespace holdfast::data {

// A record that was changed in part: its final meta, and its value, which stays where it was read
// from until a patch changes its bytes.
struct Merged {
  Meta meta;
  // The value is in the store, and wasn't read as a whole; its size is that after the changes.
  std::optional<ValuePieces> pieces;
  uint64_t stored_size = 0;                 // before them
  size_t piece_bytes = 0;                   // of each piece but the last; 0: not known yet
  std::map<uint32_t, std::string> patched;  // the pieces that change, by their numbers
  std::string_view kept;                    // the value while !owned; points into a payload
  std::string value;                        // the value when owned
  ElementForms forms;                       // of a collection; it points into Coalescer::kept_
  bool owned = false;
  bool is_unread = false;  // the value is the record's body in the store, and stays so

  std::string_view bytes() const { return owned ? std::string_view(value) : kept; }
};

// What one job does to one record.
struct Pending {
  std::string_view record_key;
  std::string_view record;  // the whole record's value; unused when merged is set
  std::unique_ptr<Merged> merged;
  uint32_t database = 0;
  bool deleted = false;
  // The size of the memory at `record` if that is a copy, which the next one may overwrite; else 0.
  uint32_t room = 0;
};

// Where each record's Pending stands, by the record's key. Lookups take the hash and the list apart
// from each other, so that the memory for several of them can be asked for before it is needed: a
// job has far more keys than a cache, and waiting for memory was most of the persister's work.
class PlaceByKey {
 public:
  // `seed` must be unknown to clients.
  explicit PlaceByKey(uint64_t seed) : seed_(seed), cells_(kMinCells) {}

  uint32_t Hash(std::string_view key) const { return static_cast<uint32_t>(Hash64(key, seed_)); }
  void Prefetch(uint32_t hash) const { __builtin_prefetch(&cells_[hash & (cells_.size() - 1)]); }
  // The place that is likely the key's; kNone when it has none.
  size_t Guess(uint32_t hash) const {
    const Cell& cell = cells_[hash & (cells_.size() - 1)];
    return cell.place_and_1 != 0 && cell.hash == hash ? cell.place_and_1 - 1 : kNone;
  }
  // The key's place; records->size() becomes its place when it has none yet.
  size_t Place(uint32_t hash, std::string_view key, const std::vector<Pending>& records);
  // The key's place; kNone when it has none.
  size_t Find(std::string_view key, const std::vector<Pending>& records) const;
  void Clear() { cells_.assign(cells_.size(), Cell()); }

  static constexpr size_t kNone = SIZE_MAX;

 private:
  static constexpr size_t kMinCells = 1024;
  struct Cell {
    uint32_t hash = 0;
    uint32_t place_and_1 = 0;  // 0 = free
  };

  void Grow();
  // The key's cell, or the free one that it would take.
  size_t CellOf(uint32_t hash, std::string_view key, const std::vector<Pending>& records) const;

  uint64_t seed_;
  std::vector<Cell> cells_;  // open addressing, at most half full
};

// Collects the effects of a job.
class Coalescer {
 public:
  explicit Coalescer(storage::Store* store)
      : store_(store), places_(reinterpret_cast<uint64_t>(store)) {}

  // REQUIRES: the effect's payload stays until Write.
  Status Add(const Effect& effect);
  // Notes where the payload's transactions have their other parts (kJoinedRecords).
  Status AddParts(std::string_view payload);
  // Adds the effects and parts of a payload that the caller may free. Small records are copied,
  // each into the place of the one that it replaces. A payload with anything else is held until
  // Write.
  Status Fold(const SharedBytes& payload);
  // Writes the outcome and the position in one batch, and starts over. Records are sorted by
  // their keys: the same job gives the same batches everywhere.
  // `job`: has the records besides those of keys.
  Status Write(const AppliedState& position, const PersistJob& job, bool sync);

  // Roughly the memory that the batch takes in the store's buffer, with values that were read or
  // rebuilt.
  size_t memory_bytes() const { return memory_bytes_ + whole_record_bytes_; }
  // Whether the batch has to be written before it takes another entry of this job.
  bool IsFull(const PersistJob& job) const;
  const PersistStats& stats() const { return stats_; }
  const storage::Store* store() const { return store_; }

 private:
  // A whole record, or its deletion, that waits until the memory it needs is in the cache.
  struct Change {
    std::string_view record_key;
    std::string_view record;
    uint32_t database;
    bool deleted = false;
    uint32_t collection = 0;  // whose meta record this is: its place in collections_, and 1
    bool is_kept = false;     // `record` is in kept_ already
    uint32_t hash = 0;
  };
  // A collection that the batch changes.
  struct Changed {
    uint16_t slot = 0;
    uint32_t database = 0;
    uint64_t generation = 0;
    std::span<char> head = {};          // room for its meta record
    size_t place = PlaceByKey::kNone;   // of that in records_
    std::optional<uint64_t> size = {};  // after the last effect, if its head tells
    PendingElements elements = {};
    ObjectType type = ObjectType::kHash;
    // Its runs and singles in the store; inline elements are pending. Nullopt: not read yet.
    std::optional<ElementForms> stored = {};
    bool is_copy = false;
    bool is_new = false;        // the store has no record of it
    bool has_expiries = false;  // the store may have expiry records that the head doesn't tell of
    bool is_removed = false;
  };
  // A record while it is sorted, with sixteen bytes of its key as numbers: the keys are spread over
  // more memory than a cache has.
  struct Ordered {
    uint64_t head;
    uint64_t next;
    const Pending* pending;
  };
  // What a record takes in the store's buffer besides its key and value. Here it is three times
  // that.
  static constexpr size_t kRecordBytes = 32;

  // A larger record costs more to copy than its payload costs to hold.
  static constexpr size_t kMostCopiedBytes = 4096;

  bool is_folding() const { return folded_ != nullptr; }
  bool IsTable(const PersistJob& job) const;
  void CarryOut();
  void SetRecord(const Change& change, Pending* pending);
  void Add(const Change& change);
  // ---- Collections (coalescer_collections.cc).
  Changed& CollectionOf(const Effect& effect);
  void AddElements(const Effect& effect);
  void AddRemoved(const Effect& effect);
  Status AddCopied(const Effect& effect);
  // Makes the store's records of this kind for `to` those that it has for `from`.
  Status CopyRecords(char kind, const Changed& from, const Changed& to);
  // The meta record of a collection that the effect leaves.
  void AddHead(const Effect& effect, Changed* collection);
  // Adds its pending elements to memory_bytes(), or with -1 takes them out.
  void CountElements(const Changed& collection, int sign);
  // Sets Changed::stored, unless it is known.
  Status ReadForms(std::string_view record_key, Changed* collection);
  // Turns the pending elements of all collections into records.
  Status WriteCollections(bool packs);
  Status WriteCollection(Changed* collection, bool packs, ElementWriter* writer);
  Status WriteGarbage(const Changed& collection, bool packs, ElementWriter* writer);
  void SetForms(const ElementForms& forms, Pending* pending);
  // A record that nothing else in the batch changes. Only its key is copied.
  void AddFinal(const storage::StoreChange& change);

  // A copy, which lives as long as the batch that is being made.
  std::string_view Keep(std::string_view bytes);
  Pending* Touch(uint32_t hash, std::string_view record_key, uint32_t database, bool* fresh);
  Status Merge(const Effect& effect, Pending* pending, bool fresh);
  // Without `needs_value` a body stays unread.
  Status ReadBase(const Pending& pending, bool needs_value, Merged* merged);
  Status ReadValue(const Pending& pending, Merged* merged);
  Status ReadPiece(const Pending& pending, const Merged& merged, uint32_t number,
                   std::string* piece);
  // Changes the pieces that a patch touches, which go with the batch. False when that isn't worth
  // it: then the value is read, and gets new ones.
  Result<bool> PatchPieces(const Effect& effect, const Pending& pending, Merged* merged);
  // Records that are stored just as they are go to `sorted` instead of the batch, unless it is
  // null.
  Status Build(storage::StoreBatch* batch, std::vector<storage::StoreChange>* sorted);
  bool IsStoredAsItIs(const Pending& pending) const;
  void StartOver();
  // Adds what makes 0.5.0 refuse the store.
  Status RaiseFormat();
  Status PutRecord(const Pending& pending, storage::StoreBatch* batch);
  Status PutInPieces(std::string_view record_key, const Meta& meta, std::string_view value,
                     storage::StoreBatch* batch);
  Status FindPieces();
  void DropPieces(const Pending& pending, bool replaced, storage::StoreBatch* batch);
  // The last key comes first. REQUIRES: the keys have the same `known` bytes in front.
  static void SortBackwards(std::span<Ordered> order, size_t known);

  storage::Store* store_;
  size_t piece_bytes_ = 0;               // of the job that is being written
  const SharedBytes* folded_ = nullptr;  // the payload that is being folded
  bool needs_payload_ = false;           // a view of the payload that is being folded has been kept
  std::vector<SharedBytes> held_;        // such payloads
  std::vector<Pending> records_;
  PlaceByKey places_;
  std::array<Change, 16> waiting_{};
  size_t waiting_count_ = 0;
  std::vector<Changed> collections_;
  // Change::collection, by slot, database and generation.
  absl::flat_hash_map<std::tuple<uint16_t, uint32_t, uint64_t>, uint32_t> collection_places_;
  // Of the collection that is being written.
  ElementOutcome outcome_;
  std::string meta_record_;
  // While a batch is built: the generations of the pieces that the store has of values in records_.
  absl::flat_hash_map<const Pending*, uint64_t> pieces_;
  // Keys and values that no payload contains as they are, or whose payloads were folded.
  std::pmr::monotonic_buffer_resource kept_;
  storage::StoreBatch batch_;  // of Write: it grows once in a job
  ReceiptBlocks receipts_;
  PastWriter past_;
  std::map<uint32_t, AppliedState> joined_;  // by partition
  std::string scratch_;                      // for records that are put together
  std::string_view databases_;               // the last "databases" effect's map; empty without one
  uint64_t revision_ = 0;                    // the largest of any effect
  size_t whole_record_bytes_ = 0;            // of each Pending::record
  size_t memory_bytes_ = 0;                  // of all else
  PersistStats stats_;
};

}  // namespace holdfast::data
