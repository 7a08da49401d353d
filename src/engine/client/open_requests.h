// What a connection's next request has to know of the earlier ones that aren't *settled* yet: they
// haven't run, or may be undone (dispatch/turn.h).
#pragma once

#include <cstdint>

#include "engine/route/open_partitions.h"

namespace holdfast::engine {

// How a request keeps its place behind them.
enum class Turn : uint8_t {
  kNow,     // they are settled, it goes into the same log, or it needs no order with them
  kCovers,  // it runs here, in a local transaction with their partitions
  kQueues,  // it becomes an operation, which waits in the connection's pipeline
  kWaits,   // it isn't dispatched yet
};

struct OpenRequests {
  static constexpr uint32_t kSeveral = UINT32_MAX;

  OpenPartitions partitions;
  uint32_t last = kSeveral;  // the partition of the last one
  bool are_loose = true;     // none needs an order with those in other partitions
  bool are_for_memory = true;
  bool has_run_here = false;  // some may have run at once, and so have no operation
  bool runs_alone = false;    // nothing may follow the last one

  void Clear() {
    partitions.Clear();
    are_loose = are_for_memory = true;
    has_run_here = runs_alone = false;
  }
};

}  // namespace holdfast::engine
