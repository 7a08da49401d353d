// The rebalancer is a node's part in placement (cluster/placement/plans.h). It reports the node's
// load and the partitions' sizes, and asks for copies that the node needs. While the node leads the
// meta group, it also writes the plans (cluster/placement/planner.h).
//
// Some tasks, such as a snapshot file, need a copy of a partition at the client's node. That node
// *borrows* the partition as a learner. Some requests need one node to lead all their partitions.
// If no node has them all, they are *gathered* at one node, which becomes a further voter. Each
// such copy goes about a minute after it was last needed.
//
// Each function runs on the thread of the core that it gets, directly or as a Side.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "cluster/follower_eviction.h"
#include "cluster/meta/view.h"
#include "cluster/placement/planner.h"
#include "cluster/placement/spread_trial.h"
#include "dispatch/internal_client.h"
#include "engine/engine.h"

namespace holdfast::cluster {

class Rebalancer {
 public:
  // The rebalancer's state on one core. All times in this class are monotonic.
  struct Side {
    engine::Core* core = nullptr;
    std::unique_ptr<engine::InternalClient> self;
    std::shared_ptr<const View> view;
    bool disk_hangs = false;                 // while set, `view` doesn't advance
    int64_t gathered_ms = 0;                 // when this core last asked for a gathering
    std::map<uint32_t, int64_t> renewed_ms;  // when it last did so, by partition
    // The last result of IsRebalancing, which takes a run of the planner, and its inputs besides
    // the view. TakeView resets these.
    bool is_rebalancing = false;
    std::optional<Circumstances> judged_by;
    // The time and the counters at the beginning of the period.
    int64_t period_ms = 0;
    uint64_t turn_ns = 0;
    uint64_t commands = 0;
    uint64_t multi_partition_commands = 0;
    // Moving averages, in percent; see NodeReport. Any thread.
    std::atomic<double> busy{0};
    std::atomic<double> multi_partition{0};
    std::atomic<double> rate{0};  // commands a second, over a quarter of a trial
  };

  // Before the cores run.
  explicit Rebalancer(engine::Engine* engine);

  void TakeView(const engine::Core& core, std::shared_ptr<const View> view);
  void Tick(const engine::Core& core, bool disk_hangs);
  // See EngineHost::Borrow and ColocateLeaders. False: the copies would exceed borrow-max-bytes or
  // maxmemory.
  bool Borrow(const engine::Core& core, const std::vector<uint32_t>& partitions);
  bool Gather(const engine::Core& core, const std::vector<uint32_t>& partitions);
  // Tells the meta group if this standby is too far behind for a switch. Core 0.
  void ReportLag(int64_t lag_ms);
  // Whether the cluster is still growing, shrinking or evening out its copies.
  bool IsRebalancing(const engine::Core& core);

 private:
  // Writes records to the meta group. They expire after `lasts_ms`; 0: never.
  static void Write(Side* side, const PlaceRecords& records, int64_t lasts_ms = 0);
  bool Reaches(const Side& side, raft::NodeId node) const;
  bool ReportsUsage(const Side& side) const;
  void Measure(Side* side, int64_t now_ms);
  static void ReportBytes(Side* side);
  void ReportPairs(Side* side);
  // ---- Core 0.
  void ReportNode(Side* side);
  void ReportRate(Side* side);
  void ReportDisk(Side* side, int64_t now_ms);
  void NeedBothOfMerges(const Side& side);
  void ReportBorrowed(Side* side, int64_t now_ms);
  void JudgeSpread(const Side& side, int64_t now_ms);
  void MakePlans(Side* side, int64_t now_ms);
  // The replication-factor that the meta group has recorded. If there is none yet, proposes one and
  // returns nullopt.
  std::optional<int64_t> RecordedFactor(Side* side);

  engine::Engine* const engine_;
  const raft::NodeId node_;
  std::vector<Side> sides_;
  FollowerEviction eviction_;
  std::mutex mutex_;
  std::map<raft::NodeId, PlacementNode::State> absent_;  // see Circumstances; guarded by mutex_
  // Core 0.
  int64_t disk_reported_ms_ = 0;
  int64_t lag_reported_ms_ = 0;
  int64_t borrowed_ms_ = 0;
  SpreadTrial trial_;
  std::map<raft::NodeId, int64_t> absent_since_ms_;
  // The last inputs for which the planner had nothing to change.
  std::shared_ptr<const View> settled_view_;
  Circumstances settled_;
};

}  // namespace holdfast::cluster
