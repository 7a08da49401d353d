// Eviction for a node that has more partitions than their leaders have, such as the only one of its
// zone. It comes to maxmemory first, and only leaders can evict. So it asks the leaders of its
// copies for their parts of what it has too much (CLUSTER EVICT), and the partitions that it leads
// itself keep about as many bytes for each slot as those copies have (Eviction::KeepShare).
//
// Only where partitions are placed: otherwise each leader has all that its followers have. And with
// cache-databases: a leader whose own partitions have run out of such keys must refuse no write
// while its copies have some.
//
// Tick runs on the thread of the core that it gets.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "cluster/meta/view.h"

namespace holdfast::engine {
class Core;
class Engine;
class InternalClient;
class Partition;
}  // namespace holdfast::engine

namespace holdfast::cluster {

class FollowerEviction {
 public:
  // Before the cores run.
  explicit FollowerEviction(engine::Engine* engine);
  ~FollowerEviction();

  void Tick(engine::Core& core, const View& view);

 private:
  // What is known of a copy whose leader was asked.
  struct Asked {
    std::unique_ptr<engine::InternalClient> client;  // its own, since answers keep their order
    uint64_t index = 0;                              // the entry that has the deletions
    int64_t rests_until_ms = 0;                      // after an answer without deletions; monotonic
  };
  struct Side {
    std::map<uint32_t, Asked> asked;  // by partition
    // Of the copies whose leaders can help. Any thread.
    std::atomic<uint64_t> bytes{0};
    std::atomic<uint64_t> slots{0};
  };

  static void Ask(engine::Core& core, const engine::Partition& copy, uint64_t bytes, Asked* asked);

  std::vector<Side> sides_;
};

}  // namespace holdfast::cluster
