// Measures how far a standby is behind (docs/design.md#a-standby-is-a-learner-that-stays).
//
//   a read round begins ──▶ the leader names an index ──▶ that entry is applied here
//
// Then the copy has every write that was acknowledged before the round began. Indexes alone can't
// tell that: a heartbeat names only entries that the follower has confirmed. These times go to
// INFO, into a file for a recovery (engine/store/caught_up.h), and hold the stores back.
//
// Constructed and destroyed while the cores don't run. All times in this class are monotonic.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "cluster/meta/view.h"
#include "engine/engine.h"
#include "storage/io_thread.h"

namespace holdfast::cluster {

class LagGauge {
 public:
  // Reads the times of the last run.
  explicit LagGauge(engine::Engine* engine);

  // On the core's thread, at every node.
  void Tick(engine::Core& core, const View& view);
  // Of the copy that is furthest behind; 0 at a node that is no standby. Any thread.
  int64_t LagMs() const;

 private:
  struct Probe {
    int64_t began_ms;
    uint64_t round;
    uint64_t index = 0;  // 0: not confirmed yet
  };
  struct Side {
    std::optional<int64_t> probed_ms;              // nullopt: the node is no standby
    std::map<uint32_t, std::deque<Probe>> probes;  // by group
    bool awaits_vote = false;                      // by the log of one of its groups
  };
  struct Copy {
    // If it is measured, the copy has all writes that were acknowledged before this time. If not,
    // the node has waited for the copy since then.
    int64_t at_ms;
    bool is_measured;
  };

  void NoteAwaitsVote(Side* side, bool awaits_vote);
  // Adds an unmeasured copy if the group has none. REQUIRES: mutex_ is held.
  Copy& CopyOf(uint32_t group, int64_t now_ms);
  void Measure(engine::Partition& partition, bool probes_anew, std::deque<Probe>* probes);
  // Core 0.
  void Save(bool is_standby);

  engine::Engine* const engine_;
  std::vector<Side> sides_;
  std::atomic<int> cores_awaiting_{0};  // the sides with awaits_vote
  mutable std::mutex mutex_;
  std::map<uint32_t, Copy> copies_;  // by group; guarded by mutex_
  // Core 0.
  std::map<uint32_t, int64_t> saved_;
  int64_t saved_ms_ = 0;
  std::unique_ptr<storage::IoThread> thread_;  // null until the file is first written
};

}  // namespace holdfast::cluster
