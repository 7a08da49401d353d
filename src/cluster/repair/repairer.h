// Looks for damage in a running node, and chooses the moment of the restart that repairs it
// (docs/design.md#a-damaged-store-is-replaced).
//
// The node's memory may be the last sound copy. So it restarts only while other nodes lead all its
// damaged partitions. It hands these over first, and no node that is being repaired takes them: of
// several damaged copies, one stays.
//
// Constructed and destroyed while the cores don't run; otherwise loop thread of core 0.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "cluster/repair/copy_checks.h"
#include "cluster/repair/scrubber.h"
#include "net/event_loop.h"

namespace holdfast::cluster {

class Repairer {
 public:
  // `cluster`: null when the node is alone.
  Repairer(engine::Engine* engine, const Cluster* cluster, std::function<void()> restart);

  // From now on the process may be asked to restart.
  void AllowRestart() { may_restart_ = true; }
  CopyChecks& checks() { return checks_; }

  // ---- Any thread.
  const Scrubber& scrubber() const { return scrubber_; }
  // Partitions whose damaged stores are in use.
  std::vector<uint32_t> FindDamaged() const;
  // Whether a restart would repair something, and other nodes lead all of those.
  bool AwaitsRestart() const;

 private:
  void Tick();
  void HandOver(uint32_t partition);
  int64_t DelayMs() const;

  engine::Engine* const engine_;
  engine::Core* const core_;
  const Cluster* const cluster_;
  const std::function<void()> restart_;
  bool may_restart_ = false;
  // Monotonic times.
  int64_t followed_since_ms_ = 0;
  int64_t spare_since_ms_ = 0;                // since when all groups could do without this node
  std::map<uint32_t, int64_t> handed_at_ms_;  // by damaged partition
  Scrubber scrubber_;
  CopyChecks checks_;
  net::Timer timer_;
};

}  // namespace holdfast::cluster
