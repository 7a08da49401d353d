// The keys of partitions as a snapshot file that Redis reads (rdb/rdb_file.h): a view of each
// store at one moment.
//
// The file is of version 9, so that any Redis since 5.0 takes it; streams need 7.0. Times of
// elements are not in it, but in requests that follow it, which an older Redis may refuse. One that
// has them is of version 12, and needs Redis 7.4, or 8.12 when members of sets expire.
//
// Blocks on the disk: an I/O thread, one at a time.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "data/store/element_walk.h"
#include "data/store/persist.h"
#include "data/store/record.h"
#include "storage/store/store.h"

namespace holdfast::data {

class RdbWriter {
 public:
  struct Options {
    std::vector<std::pair<std::string, std::string>> about;  // what the file says of itself
    std::string libraries;                                   // of functions, as parts of the file
    int64_t now_ms = 0;                                      // since 1970 UTC
    // Told of the position of each item of a list, by its store and its database.
    std::function<void(size_t store, uint32_t db, Generation generation, int64_t position,
                       bool is_first)>
        see_item;
  };
  // A store as it was when it was seen. It is kept until this goes.
  class Part {
   public:
    // REQUIRES: nothing is written meanwhile. Corruption: the store lacks its "applied" record.
    static Result<Part> See(std::shared_ptr<storage::Store> store);
    Part(Part&& other) noexcept;
    Part& operator=(Part&& other) = delete;
    ~Part();

   private:
    friend class RdbWriter;
    class View;

    Part();
    bool AtKey() const { return keys_at_->Valid() && keys_at_->key().starts_with('m'); }

    std::shared_ptr<storage::Store> store_;
    std::unique_ptr<View> view_;
    std::unique_ptr<storage::StoreIterator> keys_at_;
    AppliedState applied_;
    DatabaseMap databases_;
  };

  // REQUIRES: there is a part.
  RdbWriter(std::vector<Part> parts, Options options);

  // Of one of the stores, by its place among them.
  const AppliedState& applied(size_t store) const { return parts_[store].applied_; }
  const DatabaseMap& databases(size_t store) const { return parts_[store].databases_; }

  // Appends the next `bytes`, roughly. False: they were the last.
  Result<bool> Next(size_t bytes, std::string* out);
  // Begins anew; the same bytes come again, unless the file is to have times of elements now.
  void Rewind(bool element_times);
  // Behind the end: what the file couldn't say, as requests.
  const std::string& requests() const { return requests_; }
  uint64_t keys() const { return keys_; }
  // Keys that went as what rdb/plain_value.h makes of them.
  uint64_t plain_keys() const { return plain_keys_; }
  // The bits of Loss, for all keys so far.
  uint32_t losses() const { return losses_; }

 private:
  // Goes on to the next store that has keys, unless there is one left in this. False: there is
  // none.
  Result<bool> FindKey();
  void AppendBeginning(std::string* out) const;
  // The key that the store's iterator is at.
  Status AppendKey(const Part& part, std::string* out);
  // The next one of list_.
  Status AppendItem(std::string* out);
  Status AppendValue(StoredRecord record, std::string_view name, uint32_t db, std::string* out);
  void TakeTimes(ObjectType type, std::string_view name, uint32_t db, Collection* collection);
  void AppendHead(uint32_t db, int64_t expire_at_ms, uint8_t type, std::string_view name,
                  std::string* out);

  const Options options_;
  std::vector<Part> parts_;
  bool element_times_ = false;
  size_t part_ = 0;  // whose keys come now
  bool begun_ = false;
  // A list may be larger than memory, so it is written item by item.
  struct OpenList {
    std::unique_ptr<storage::StoreIterator> records;
    std::unique_ptr<ElementWalk> items;  // at the last one that was written
    Generation generation;
    uint64_t size = 0;
    uint64_t written = 0;
    bool is_open() const { return written < size; }
  };
  OpenList list_;
  uint64_t sum_ = 0;
  uint32_t db_ = UINT32_MAX;
  uint32_t requests_db_ = UINT32_MAX;
  std::string requests_;
  uint64_t keys_ = 0;
  uint64_t plain_keys_ = 0;
  uint32_t losses_ = 0;
};

}  // namespace holdfast::data
