// Fills a new data directory with somebody else's keys, without a server: they go into the stores
// as if a snapshot had brought them, and the log begins behind it. Blocks on the disk: tools only,
// one thread.
//
//   strings ─▶ records  ─┐
//   others  ─▶ effects  ─┴▶ a chunk, one at a time for each partition ─▶ its store (new_node.h)
//
// A large string goes to its store at once, and a large collection comes in several effects.
#pragma once

#include <cstdint>
#include <future>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/hlc.h"
#include "base/status.h"
#include "data/effect.h"
#include "data/store/persist.h"
#include "offline/new_node.h"
#include "rdb/dump.h"
#include "storage/fs/file_system.h"
#include "storage/io_thread.h"
#include "storage/store/store.h"

namespace holdfast::offline {

class DataImport {
 public:
  // See NewNode.
  static Result<std::unique_ptr<DataImport>> Begin(storage::FileSystem* fs,
                                                   const std::string& directory,
                                                   uint32_t partitions, const Clock* clock);

  // `expire_at_ms` 0: never. REQUIRES: database < data::kLogicalDatabases; no key comes twice.
  Status Put(uint32_t database, std::string_view key, const data::DumpedValue& value,
             int64_t expire_at_ms);
  // More elements of the collection that was put last, whose head has counted them already.
  Status PutElements(const data::ElementChanges& elements);
  // REQUIRES: as above; FT.CREATE takes its words.
  void AddIndex(uint32_t database, const data::IndexDefinition& index) {
    databases_.indexes[database].push_back(index);
  }
  // Everything is durable, and a node may start, when it returns OK. Nothing may follow.
  Status Finish();

 private:
  // A record of a string, in Chunk::records.
  struct Placed {
    uint64_t head;  // settles most comparisons of keys
    uint32_t begin;
    uint32_t key_bytes;
    uint32_t bytes;
  };
  // Keys that are written at once.
  struct Chunk {
    std::string records;  // key value, again and again
    std::vector<Placed> order;
    std::string effects;  // the payload of an entry

    explicit Chunk(size_t most_bytes);
    size_t bytes() const { return records.size() + effects.size(); }
  };
  struct Part {
    storage::Store* store = nullptr;
    Chunk chunk;
    uint64_t index = 0;  // of the last chunk that was handed over
    std::future<Status> writing = {};
    std::unique_ptr<storage::IoThread> thread = nullptr;  // ends before the store does
  };

  DataImport(std::unique_ptr<NewNode> node, const Clock* clock);
  static void PutString(const data::Effect& effect, Chunk* chunk);
  static Status WriteLargeString(const data::Effect& effect, Part* part);
  static Status WriteStrings(storage::Store* store, Chunk* chunk);
  // Has the chunk written, when the one before it is.
  Status HandOver(Part* part, bool last);

  const std::unique_ptr<NewNode> node_;
  const size_t chunk_bytes_;  // a chunk with so many is handed over
  HybridLogicalClock revisions_;
  // The effect of the last collection, without its elements, and the strings that it points to.
  data::Effect collection_;
  std::string collection_key_;
  std::string collection_head_;
  data::DatabaseMap databases_ = data::DatabaseMap::Initial();
  std::vector<Part> parts_;  // end before the node does
};

}  // namespace holdfast::offline
