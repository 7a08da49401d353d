// The state of one partition: an ordered map from byte strings to byte strings on disk.
//
// Written behind the WAL, in batches, each with the applied index of its partition. What a store
// promises about a crash is weak on purpose: the writes that survive are a prefix of those made,
// and it contains everything up to the last Write(…, sync = true) that returned OK.
//
// Any failure kills the instance (docs/pitfalls.md P52, P53): every later call returns the first
// error. The process then ends and replays the WAL into a newly opened store. Only a read that
// finds damage fails alone, since the node's memory may be the last sound copy. RepairDB is never
// used (P55).
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "storage/fs/file_system.h"
#include "storage/store/table_files.h"

namespace holdfast::storage {

// An ordered list of changes that takes effect as a whole or not at all. One thread.
class StoreBatch {
 public:
  StoreBatch();
  ~StoreBatch();
  StoreBatch(StoreBatch&&) noexcept;
  StoreBatch& operator=(StoreBatch&&) noexcept;

  void Put(std::string_view key, std::string_view value);
  void Delete(std::string_view key);
  // Keeps its memory for the next changes.
  void Clear();

  size_t changes() const { return changes_; }
  // Size of the encoded changes; a measure for bounding batches.
  size_t bytes() const;

  // Visits the changes in order; `value` is null for a deletion.
  void ForEach(
      absl::FunctionRef<void(std::string_view key, const std::string_view* value)> visitor) const;

  struct Rep;
  const Rep& rep() const { return *rep_; }  // for implementations of Store

 private:
  std::unique_ptr<Rep> rep_;
  size_t changes_ = 0;
};

// A put or a deletion whose bytes belong to the caller.
struct StoreChange {
  std::string_view key;
  std::string_view value;
  bool is_deletion = false;
};

// A walk over the store as it was when the iterator was made. One thread. Views stay valid until
// the next move. Must be destroyed before its store.
class StoreIterator {
 public:
  virtual ~StoreIterator() = default;
  // Goes to the first key >= `key`.
  virtual void Seek(std::string_view key) = 0;
  // Goes to the last key < `key`.
  virtual void SeekBefore(std::string_view key) = 0;
  // REQUIRES: Valid().
  virtual void Prev() { SeekBefore(std::string(key())); }
  virtual void Next() = 0;                     // REQUIRES: Valid()
  virtual bool Valid() const = 0;              // false at the end and after an error
  virtual std::string_view key() const = 0;    // REQUIRES: Valid()
  virtual std::string_view value() const = 0;  // REQUIRES: Valid()
  virtual Status status() const = 0;           // ask when Valid() turns false
};

// Any thread, one writer at a time is fastest. Calls block on the disk: never on a core's loop
// (P54).
class Store {
 public:
  Store() = default;
  Store(const Store&) = delete;
  Store& operator=(const Store&) = delete;
  virtual ~Store() = default;

  // Applies the batch. With `sync`, it and every write before it are durable when OK is returned.
  virtual Status Write(const StoreBatch& batch, bool sync) = 0;
  // Applies `batch` and then `sorted`, as a whole and with a sync. A store that TakesTables makes a
  // file of them without a copy in memory: that is cheaper for megabytes, and dearer for less. It
  // also waits for room on a full disk, and for the compactions of its factory's other stores. Any
  // other store adds `sorted` to the batch. REQUIRES: the keys of `sorted` rise strictly.
  virtual Status WriteTable(StoreBatch* batch, std::span<const StoreChange> sorted);
  virtual bool TakesTables() const { return false; }
  // Makes every earlier write durable.
  virtual Status Sync() = 0;

  // kNotFound when there is none.
  virtual Status Get(std::string_view key, std::string* value) = 0;

  // ---- Of a large record the store may keep the end, its *body*, apart from its *head*
  // (ValueFileOptions). Any other record is all head.
  virtual Status GetHead(std::string_view key, std::string* head, bool* has_body);
  // Adds to `batch` a put of the record with another head, and the body that it has now.
  // REQUIRES: it has a body; the batch goes to this store, before the next Tidy.
  virtual Status PutHead(std::string_view key, std::string_view head, StoreBatch* batch);
  // As NewIterator, but its values are the heads.
  virtual std::unique_ptr<StoreIterator> NewHeadIterator() { return NewIterator(); }

  // Visits [start, end) in key order until `visitor` returns false; an empty `end` is the end of
  // the store. Sees one state of the store throughout.
  virtual Status Scan(
      std::string_view start, std::string_view end,
      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visitor) = 0;

  virtual std::unique_ptr<StoreIterator> NewIterator() = 0;

  // Roughly the bytes on disk between `start` and `end` (as in Scan); recent writes may be missing.
  // Bodies count only for the whole store.
  virtual uint64_t ApproximateBytes(std::string_view start, std::string_view end) = 0;

  // Rewrites the files of [start, end), so that deleted bytes return to the disk. Slow; writes of
  // other threads go on. REQUIRES: neither `start` nor `end` is the key of a record, or
  // becomes one meanwhile.
  virtual Status CompactRange(std::string_view start, std::string_view end) = 0;
  // Writes the buffer of recent changes to a file, and frees its memory. Slow.
  virtual void WriteBufferOut() {}

  // A step of a pass that frees what compactions don't: dead bodies, and LevelDB's list of its
  // former tables. Other writers wait meanwhile.
  struct TidyStep {
    uint64_t bytes = 1;                // of files that it goes through, roughly; more than 0
    uint64_t room_bytes = UINT64_MAX;  // on the disk; it leaves alone what would need more
  };
  enum class Tidied : uint8_t {
    kInPart,  // the pass goes on with the next call
    kAll,
    kButForReaders,  // another pass will free what iterators keep now
  };
  virtual Result<Tidied> Tidy(const TidyStep& /*step*/) { return Tidied::kAll; }

  // The paths of the files that have its records now.
  virtual std::vector<std::string> Files() { return {}; }
  // Verifies the checksums of one of these on the disk. OK if the store no longer needs the file.
  struct Scrubbed {
    Status status;
    uint64_t bytes = 0;
    bool is_rewritten = false;  // it was damaged, but memory had its contents
  };
  virtual Scrubbed Scrub(const std::string& /*file*/) { return {}; }

  // The first error that this instance met, OK while it is alive.
  virtual Status status() const = 0;
};

// Memory of all stores of a factory, in bytes.
struct StoreMemory {
  uint64_t write_buffers = 0;
  uint64_t block_cache = 0;
};

// Where stores live: one factory per core, so that cores share neither LevelDB's background thread
// nor its cache. Must outlive its stores. Any thread.
class StoreFactory {
 public:
  StoreFactory() = default;
  StoreFactory(const StoreFactory&) = delete;
  StoreFactory& operator=(const StoreFactory&) = delete;
  virtual ~StoreFactory() = default;

  // Opens the store in directory `path`, whose parent exists; creates it when missing.
  // kCorruption when the files are damaged. A store is open at most once.
  virtual Result<std::unique_ptr<Store>> Open(const std::string& path) = 0;
  // Durably removes the store; OK when there is none. REQUIRES: it is not open.
  virtual Status Destroy(const std::string& path) = 0;
  // Durably renames a store that is not open; `to` must not exist.
  virtual Status Rename(const std::string& from, const std::string& to) = 0;
  // Whether a store is there.
  virtual Result<bool> Exists(const std::string& path) = 0;

  // Keeps the stores within this, roughly, from their next use on. 0: as they were opened.
  virtual void LimitMemory(const StoreMemory& /*most*/) {}
  // Lets its stores begin to write value files, which 0.5.0 can't read.
  virtual void AllowValueFiles() {}
  // Without the buffers that are being written to files.
  virtual StoreMemory memory() const { return {}; }
};

// Which bodies go into value files (storage/store/value_store.h). Any store reads those that it
// has.
struct ValueFileOptions {
  // The size of a large record's head; nullopt: it stays whole. Null: all records do.
  std::optional<size_t> (*head_bytes)(std::string_view key, std::string_view value) = nullptr;
  size_t least_bytes = 512;  // of a large record
  // So many bytes of large records stay in the tables of a store that has no value files yet.
  uint64_t bytes_before_begin = uint64_t{4} << 20;
  uint64_t file_bytes = uint64_t{16} << 20;  // a file that has reached this gets no more
};

struct LevelStoreOptions {
  size_t write_buffer_bytes = size_t{32} << 20;  // per store; two of them may be in use
  size_t block_cache_bytes = size_t{32} << 20;   // shared by the stores of one factory
  int bloom_bits_per_key = 10;
  // Keys that begin with this are hardly ever looked up by Get, and take no room in Bloom filters.
  std::string unfiltered_prefix = {};
  int max_open_files = 256;  // per store; what LevelDB remembers of tables, and takes memory
  std::shared_ptr<TableFiles>
      tables;  // descriptors, for the stores of all factories; null: no bound
  size_t max_file_bytes = size_t{8} << 20;
  bool compress = true;  // Snappy
  ValueFileOptions value_files = {};
  // What the manifest may take beyond twice the list of the present tables.
  uint64_t manifest_slack_bytes = uint64_t{2} << 20;
  // Hears of each bad checksum, missing file or unreadable block, on the thread that has found it.
  std::function<void(const std::string& store, const Status& damage)> on_damage;
};

// Stores in LevelDB on `fs`, which must outlive the factory.
std::unique_ptr<StoreFactory> NewLevelStoreFactory(FileSystem* fs,
                                                   const LevelStoreOptions& options);

// One store with a factory of its own, which it keeps alive.
Result<std::unique_ptr<Store>> OpenLevelStore(FileSystem* fs, const std::string& path,
                                              const LevelStoreOptions& options);

}  // namespace holdfast::storage
