// Receipts (kReceiptsDatabase) in the store. They are many, small, written once and looked up in
// memory only, so a record for each would cost the store more than the writes that they belong to.
// They lie in blocks, in the order in which they came:
//
//   block record  key    'o' last expiry, ms(u64 BE) revision of its first receipt(u64 BE)
//                 value  format(1), then for each receipt: length record-key length record-value,
//                        as a meta record has them
//
// The revision only tells blocks apart. Those that a child begins with have a count in its place.
//
// A block goes as a whole when all of it has expired. So that few wait long for others, receipts
// that are kept for about the same time share blocks. What is in a block and has expired already is
// not loaded. What time it is follows from the receipts (data/receipt_clock.h).
//
// Persister thread; LoadReceipts before the core runs, or on that thread.
#pragma once

#include <absl/functional/function_ref.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "data/effect.h"
#include "data/keyspace.h"
#include "storage/store/store.h"

namespace holdfast::data {

// What one batch does to them.
class ReceiptBlocks {
 public:
  // A put or a deletion of a receipt. Returns roughly the memory that it takes here.
  size_t Add(const Effect& effect);
  // Adds the blocks to the batch, deletes those whose time is over, and starts over.
  Status Write(storage::Store* store, storage::StoreBatch* batch);

 private:
  static constexpr size_t kBlockBytes = size_t{64} << 10;
  struct Block {
    std::string value;
    int64_t last_ms = 0;
    uint64_t revision = 0;
  };
  static void Put(const Block& block, storage::StoreBatch* batch);

  // By the number of binary digits of the seconds that they are kept.
  std::array<Block, 40> open_;
  std::vector<Block> full_;
  // Everything up to then has expired: the leader has deleted a receipt with this revision, which
  // carries the receipts' time.
  uint64_t over_ = 0;
};

// Gives a receipt its end, by the time of receipts. Its version says how long before that it was
// made, so one whose end is put off was made so much later. No revision could tell that: the time
// of receipts may be ahead of them.
void DateReceipt(Meta* meta, int64_t now_ms, int64_t keep_ms);
// When the receipt was made, by the time of receipts; 0: that isn't known. `ahead_ms`: how far
// revisions are ahead of the clock.
int64_t ReceiptMadeMs(const Meta& meta, int64_t ahead_ms);

// Finds the time of receipts among some that come in any order.
class LastReceipt {
 public:
  void Note(const Meta& meta, int64_t ahead_ms);
  // When the last one of the log was made; 0: that isn't known. Earlier ones may have later times.
  int64_t made_ms() const { return made_ms_; }

 private:
  uint64_t revision_ = 0;
  int64_t made_ms_ = 0;
};
// That of a store.
Result<int64_t> ReadReceiptsMs(storage::Store* store);

// Brings the receipts of a store into memory. REQUIRES: the keyspace has all else.
Status LoadReceipts(storage::Store* store, Keyspace* keyspace);

// Calls `visit` for each receipt of a block, with its record's key and value, until it fails.
Status ForEachReceipt(
    std::string_view block,
    absl::FunctionRef<Status(std::string_view record_key, std::string_view record)> visit);

}  // namespace holdfast::data
