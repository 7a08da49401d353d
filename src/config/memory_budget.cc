#include "config/memory_budget.h"

#include <algorithm>

#include "base/check.h"
#include "data/store/persist.h"
#include "storage/store/store.h"

namespace holdfast::engine {
namespace {

constexpr uint64_t kMegabyte = uint64_t{1} << 20;
// Below this the buffers shrink no further.
constexpr uint64_t kLeastMaxmemory = 80 * kMegabyte;
// With less, the work for each batch, table or snapshot outweighs what it carries.
constexpr uint64_t kLeastShare = kMegabyte / 2;
// The program, its threads and the allocator's own.
constexpr uint64_t kFixedBytes = 32 * kMegabyte;

}  // namespace

MemoryBudget BudgetOf(const Config& config, uint64_t cores, uint64_t partitions) {
  CHECK(cores > 0 && partitions > 0);
  MemoryBudget budget{.undurable = kMostUndurableBytes,
                      .queue = config.persist_queue_limit_bytes,
                      .batch = data::kMaxBatchBytes,
                      .folded = data::kMaxTableBytes,
                      .block_cache = storage::LevelStoreOptions().block_cache_bytes,
                      .retained_log = config.cluster_log_retention_bytes};
  if (config.maxmemory_bytes == 0) return budget;
  const uint64_t maxmemory = std::max(config.maxmemory_bytes, kLeastMaxmemory);
  const uint64_t eighth = maxmemory / 5 / 8 / cores;
  const auto lower = [](uint64_t* size, uint64_t share) {
    *size = std::min(*size, std::max(share, kLeastShare));
  };
  static const Config defaults;
  // A payload moves on from the log to the queue, so the two rarely fill at once.
  lower(&budget.undurable, 3 * eighth);
  // Tables are made straight from the queue, and larger ones mean fewer compactions. So the queue
  // gets a part of the share of the write buffers, which only small batches pass then. Another part
  // is left for sorting: with small values a larger queue takes the process beyond its bound.
  const bool makes_tables = config.flush_table_bytes != 0;
  if (budget.queue == defaults.persist_queue_limit_bytes) {
    lower(&budget.queue, (makes_tables ? 4 : 3) * eighth);
  }
  budget.write_buffers = std::max((makes_tables ? 1 : 3) * eighth, kLeastShare);
  lower(&budget.batch, eighth);
  // The queue has its share whether entries are freed or not, so copies would come on top.
  budget.folded = 0;
  lower(&budget.block_cache, eighth);
  if (budget.retained_log == defaults.cluster_log_retention_bytes) {
    lower(&budget.retained_log, maxmemory / 10 / partitions);
  }
  budget.purge_above = maxmemory + maxmemory / 4 + kFixedBytes / 2;
  return budget;
}

uint64_t MaxmemoryWithin(uint64_t process_bytes, bool is_in_cluster) {
  const uint64_t tenths = is_in_cluster ? 14 : 13;
  return (process_bytes - std::min(process_bytes, kFixedBytes)) / tenths * 10;
}

}  // namespace holdfast::engine
