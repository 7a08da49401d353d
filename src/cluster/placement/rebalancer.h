// A node's part in where partitions live (cluster/placement/plans.h). It reports how large and how
// busy they are, and asks for copies that it needs. While it leads the meta group, it plans
// (cluster/placement/planner.h).
//
// Some things need a copy of a partition at the client's node, as a snapshot file does, and some
// requests need one node that leads all their partitions. Where no node has them, it *borrows* them
// as a learner, or they are *gathered* at a node as one more voter. Both end a minute after they
// were needed last.
//
// Each function runs on the thread of the core whose Side it gets.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "cluster/follower_eviction.h"
#include "cluster/meta/view.h"
#include "cluster/placement/planner.h"
#include "dispatch/internal_client.h"
#include "engine/engine.h"

namespace holdfast::cluster {

class Rebalancer {
 public:
  // What it has on one core.
  struct Side {
    engine::Core* core = nullptr;
    std::unique_ptr<engine::InternalClient> self;
    std::shared_ptr<const View> view;
    bool disk_hangs = false;  // then the view stays as it is
    int64_t gathered_ms = 0;  // when it asked for that last; monotonic, as all times here
    // As of the beginning of the period.
    int64_t period_ms = 0;
    uint64_t turn_ns = 0;
    uint64_t commands = 0;
    uint64_t spread_commands = 0;
    // Mean percentages; see NodeReport. Any thread.
    std::atomic<double> busy{0};
    std::atomic<double> spread{0};
  };

  // Before the cores run.
  explicit Rebalancer(engine::Engine* engine);

  void TakeView(const engine::Core& core, std::shared_ptr<const View> view);
  void Tick(const engine::Core& core, bool disk_hangs);
  // See EngineHost::Borrow and ColocateLeaders. False: beyond borrow-max-bytes or maxmemory.
  bool Borrow(const engine::Core& core, const std::vector<uint32_t>& partitions);
  bool Gather(const engine::Core& core, const std::vector<uint32_t>& partitions);

 private:
  // `lasts`: else they expire.
  static void Write(Side* side, const PlaceRecords& records, bool lasts);
  bool Reaches(const Side& side, raft::NodeId node) const;
  void Measure(Side* side, int64_t now_ms);
  static void ReportBytes(Side* side);
  // ---- Core 0.
  void ReportNode(Side* side);
  void ReportDisk(Side* side, int64_t now_ms);
  void NeedBothOfMerges(const Side& side);
  void ReportBorrowed(Side* side, int64_t now_ms);
  void MakePlans(Side* side, int64_t now_ms);
  // replication-factor as the meta group has it. Nothing: it has none yet, and is given one.
  std::optional<int64_t> RecordedFactor(Side* side);

  engine::Engine* const engine_;
  const raft::NodeId node_;
  std::vector<Side> sides_;
  FollowerEviction eviction_;
  // Core 0.
  int64_t disk_reported_ms_ = 0;
  int64_t borrowed_ms_ = 0;
  std::map<raft::NodeId, int64_t> absent_since_ms_;
  // From which it had nothing to plan.
  std::shared_ptr<const View> settled_view_;
  Circumstances settled_;
};

}  // namespace holdfast::cluster
