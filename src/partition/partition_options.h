// What a partition is made from.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>

#include "base/hlc.h"
#include "data/keyspace.h"
#include "partition/partition_host.h"
#include "txn/commit_board.h"

namespace holdfast::engine {

struct PartitionOptions {
  uint32_t id = 0;               // see request/slot_map.h
  uint32_t number = UINT32_MAX;  // by default its id
  SlotRange slots;
  // Its keys aren't clients' data: they have no events, and stay when memory is full.
  bool is_meta = false;
  uint32_t founded = 1;  // see SlotMap::founded
  PartitionHost* host = nullptr;
  class Workspace* workspace = nullptr;  // not null: it is that one's, and has no log
  // Of all partitions that live on the same thread.
  HybridLogicalClock* revisions = nullptr;
  // Makes an empty keyspace for this partition. Any thread.
  std::function<std::unique_ptr<data::Keyspace>()> new_keyspace;
  std::unique_ptr<data::Keyspace> keyspace;  // loaded up to applied_index
  uint64_t applied_index = 0;
  // It has the partition's terms already. Null: it takes part in no transaction with others.
  txn::CommitBoard* board = nullptr;
  // Read rounds begin here: above those of every earlier process.
  uint64_t first_round = 1;
  uint64_t seed = 0;
  // Smaller values than this never leave memory: there is little to win.
  size_t smallest_dropped = 64;
  // So much of a list's end is loaded at once, and twice as much stays in memory.
  size_t list_end_bytes = size_t{128} << 10;
  // A command that looks at so many elements may give way, each time after so long.
  uint64_t long_elements = 4000;
  int64_t long_slice_ns = 1'000'000;
};

}  // namespace holdfast::engine
