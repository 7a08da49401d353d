// The digest of a store's keys, which is the same for all copies of a partition at one entry.
//
// Sound stores differ in their records: in garbage, flushed databases, the pieces of large values,
// the forms of elements, and the blocks of receipts and of the past. So the digest covers the map
// of databases and each live key with its meta data, whole value, elements and their expiry times,
// and nothing else.
//
// Blocks on the disk; one thread at a time.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "data/store/element_walk.h"
#include "data/store/record.h"
#include "storage/store/store.h"

namespace holdfast::data {

// A sum for each kDigestSlots slots, so that a difference can be located.
inline constexpr uint32_t kDigestSlots = 256;
using Digest = std::vector<uint64_t>;

class DigestReader {
 public:
  // Holds a view of the store as it is now. REQUIRES: it isn't written during this call.
  explicit DigestReader(std::shared_ptr<storage::Store> store);

  // Is told of the bytes that were read, in portions. It may sleep; an error ends the reading.
  using Pace = absl::FunctionRef<Status(uint64_t bytes)>;
  // Once.
  Result<Digest> Read(Pace pace);

 private:
  Status AddKey(uint16_t slot, uint32_t database, Pace pace);
  Status AddElements(Pace pace);
  Result<uint64_t> HashPieces(const std::string& prefix, Pace pace);
  // These take an iterator or a walk.
  Status AddRecords(auto* records, std::string_view prefix, Pace pace);
  Status Advance(auto* records, Pace pace);

  const std::shared_ptr<storage::Store> store_;
  const std::unique_ptr<storage::StoreIterator> keys_;
  const std::unique_ptr<storage::StoreIterator> others_;  // pieces and expiry records
  const std::unique_ptr<storage::StoreIterator> element_records_;
  ElementWalk elements_;
  std::vector<std::string> prefixes_;  // of the element records that are yet to be read
  uint64_t unpaced_bytes_ = 0;
  Digest digest_;
};

}  // namespace holdfast::data
