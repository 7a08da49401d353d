// A partition's state on its way to another node, as the records of its store.
//
// A snapshot is a view of the store at one moment, so its records, its "applied" record and its
// membership belong together (docs/pitfalls.md P15, P30). Everything travels but the identity
// record, which is each node's own, and the records of databases that were flushed.
//
//   chunk: records in key order, each a length-prefixed key and a length-prefixed value
//
// A large string that the store has as a whole, because an earlier release wrote it, goes in pieces
// (data/store/value_pieces.h).
//
// Everything here blocks on the disk: an I/O thread, one at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "data/store/persist.h"
#include "data/store/record.h"
#include "storage/store/store.h"

namespace holdfast::data {

class SnapshotReader {
 public:
  // Holds a view of the store as it is now, for as long as this lives. `piece_bytes`: as in
  // PersistJob. Corruption: the store lacks its "applied" record.
  static Result<std::unique_ptr<SnapshotReader>> Open(std::shared_ptr<storage::Store> store,
                                                      size_t piece_bytes);

  const AppliedState& applied() const { return applied_; }
  // Encoded; of the last configuration entry up to applied(). Empty when there was none, as in a
  // node that is alone.
  const std::string& membership() const { return membership_; }
  uint64_t revision() const { return revision_; }  // the largest up to applied()
  // Records given out so far.
  uint64_t records() const { return records_; }

  // Appends the next records to `chunk` until it has `max_bytes`, but at least one. False when
  // there was none left.
  Result<bool> Next(size_t max_bytes, std::string* chunk);

 private:
  SnapshotReader(std::shared_ptr<storage::Store> store, size_t piece_bytes);
  Status System(std::string_view key, std::string* value);
  bool IsLeftOut(std::string_view key) const;
  void Append(std::string_view key, std::string_view value, std::string* chunk);
  Result<bool> IsToBeSplit();
  bool AppendPiece(std::string* chunk);

  const std::shared_ptr<storage::Store> store_;
  const size_t piece_bytes_;
  const std::unique_ptr<storage::StoreIterator> iterator_;  // goes before the store
  AppliedState applied_;
  std::string membership_;
  uint64_t revision_ = 0;
  uint64_t records_ = 0;
  // While the iterator is at a value that is split.
  struct Split {
    Meta meta;
    uint16_t slot = 0;
    uint32_t database = 0;
    std::string_view value;  // valid until the iterator moves
    uint32_t next = 0;       // piece
  };
  std::optional<Split> split_;
  DatabaseMap databases_ = DatabaseMap::Initial();
};

// Writes a snapshot into a store of its own.
class SnapshotWriter {
 public:
  // The store is made at `path`; `factory` outlives this. Node id and partition go into the store's
  // identity record.
  SnapshotWriter(storage::StoreFactory* factory, std::string path, uint64_t node_id,
                 uint32_t partition);

  // Begins anew, whatever is there.
  Status Open();
  Status Add(std::string_view chunk);
  // Makes it durable. Corruption: records are missing, or it isn't the snapshot that was announced.
  Status Finish(const AppliedState& applied, std::string_view membership, uint64_t records);

  // Null unless open.
  storage::Store* store() { return store_.get(); }
  void Close() { store_.reset(); }
  // Closes and removes it.
  Status Discard();

 private:
  storage::StoreFactory* const factory_;
  const std::string path_;
  const uint64_t node_id_;
  const uint32_t partition_;
  std::unique_ptr<storage::Store> store_;
  uint64_t records_ = 0;
};

}  // namespace holdfast::data
