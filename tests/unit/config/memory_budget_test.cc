#include "config/memory_budget.h"

// Last, because its CHECK replaces the one of base/check.h.
#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

constexpr uint64_t kBudgetMegabyte = uint64_t{1} << 20;

Config WithMaxmemory(uint64_t megabytes) {
  Config config;
  config.maxmemory_bytes = megabytes * kBudgetMegabyte;
  return config;
}

TEST_CASE("without a limit, and with a large one, buffers have their usual sizes") {
  for (const uint64_t megabytes : {0u, 64'000u}) {
    const MemoryBudget budget = BudgetOf(WithMaxmemory(megabytes), /*cores=*/2, /*partitions=*/8);
    CHECK(budget.undurable == 128 * kBudgetMegabyte);
    CHECK(budget.queue == 256 * kBudgetMegabyte);
    CHECK(budget.batch == 16 * kBudgetMegabyte);
    CHECK(budget.block_cache == 32 * kBudgetMegabyte);
    CHECK(budget.retained_log == 16 * kBudgetMegabyte);
  }
  CHECK(BudgetOf(Config(), 1, 1).write_buffers == 0);
}

TEST_CASE("the buffers of all cores take a fifth of maxmemory, and the logs a tenth") {
  for (const uint64_t megabytes : {100u, 1000u}) {
    for (const uint64_t cores : {1u, 2u, 4u}) {
      for (const uint64_t table_bytes : {uint64_t{0}, 8 * kBudgetMegabyte}) {
        Config config = WithMaxmemory(megabytes);
        config.flush_table_bytes = table_bytes;
        const MemoryBudget budget = BudgetOf(config, cores, /*partitions=*/16);
        const uint64_t sorting = table_bytes == 0 ? 0 : config.maxmemory_bytes / 5 / 8 / cores;
        const uint64_t all = sorting + budget.queue + budget.batch + budget.folded +
                             budget.write_buffers + budget.block_cache;
        CHECK(all * cores <= config.maxmemory_bytes / 5);
        CHECK(all * cores > config.maxmemory_bytes / 6);
        CHECK((budget.queue > budget.write_buffers) == (table_bytes != 0));
        CHECK(budget.retained_log * 16 <= config.maxmemory_bytes / 10);
      }
    }
  }
  CHECK(BudgetOf(WithMaxmemory(1), 1, 1).queue == BudgetOf(WithMaxmemory(80), 1, 1).queue);
}

TEST_CASE("an option that was set wins over its share") {
  Config config = WithMaxmemory(100);
  config.persist_queue_limit_bytes = 200 * kBudgetMegabyte;
  config.cluster_log_retention_bytes = 64 * kBudgetMegabyte;
  CHECK(BudgetOf(config, 1, 4).queue == 200 * kBudgetMegabyte);
  CHECK(BudgetOf(config, 1, 4).retained_log == 64 * kBudgetMegabyte);
}

TEST_CASE("the maxmemory that fits into a container") {
  CHECK(MaxmemoryWithin(162 * kBudgetMegabyte, /*is_in_cluster=*/false) == 100 * kBudgetMegabyte);
  CHECK(MaxmemoryWithin(172 * kBudgetMegabyte, /*is_in_cluster=*/true) == 100 * kBudgetMegabyte);
  CHECK(MaxmemoryWithin(10 * kBudgetMegabyte, /*is_in_cluster=*/false) == 0);
}

}  // namespace
}  // namespace holdfast::engine
