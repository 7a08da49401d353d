// How maxmemory bounds the process (docs/cache.md#how-much-memory-the-process-takes).
//
// Keys keep all of maxmemory, and buffers get a fifth on top. To count buffers as used memory would
// evict keys whenever the disk is slow. When a buffer is full, writes wait.
//
// Pure functions.
#pragma once

#include <cstdint>

#include "config/config.h"

namespace holdfast::engine {

// Reading from a core's clients stops while the log has this much of it that is not durable yet.
inline constexpr uint64_t kMostUndurableBytes = uint64_t{128} << 20;

// The most that a core's buffers may take, in bytes. Without maxmemory each has its usual size,
// which no share exceeds.
struct MemoryBudget {
  uint64_t undurable = 0;      // entries that the log hasn't synced yet
  uint64_t queue = 0;          // committed entries that the stores haven't taken yet
  uint64_t batch = 0;          // the changes that a store takes at once
  uint64_t folded = 0;         // changes whose entries are freed before the stores have them
  uint64_t write_buffers = 0;  // of all its stores; 0: each store has its own bound
  uint64_t block_cache = 0;
  uint64_t retained_log = 0;  // of each partition, for nodes that lag
  // When the process takes more, freed pages go back to the system at once; 0: never.
  uint64_t purge_above = 0;
};

// `cores`: those that have partitions. An option that isn't at its default wins over its share.
MemoryBudget BudgetOf(const Config& config, uint64_t cores, uint64_t partitions);

// The largest maxmemory with which the process stays within so many bytes; 0: there is none.
uint64_t MaxmemoryWithin(uint64_t process_bytes, bool is_in_cluster);

}  // namespace holdfast::engine
