#include "engine/node_watch.h"

#include <algorithm>

#include "base/log.h"
#include "engine/core.h"
#include "engine/engine.h"

namespace holdfast::engine {
namespace {

constexpr uint64_t kMb = 1'000'000;
constexpr int64_t kStartMs = 5000;

}  // namespace

void NodeWatch::Look(int64_t now_ms) {
  // What happens while the node ends is no news.
  if (core_->draining()) return;
  if (core_->engine().in_cluster()) LookForLeaders(now_ms);
  LookAtDisk(now_ms);
}

void NodeWatch::LookForLeaders(int64_t now_ms) {
  const Engine& engine = core_->engine();
  uint32_t leaderless = 0;
  for (const SlotMap::Row& row : engine.map().groups()) {
    leaderless += row.standing->leader() == raft::kNoNode ? 1 : 0;
  }
  // A node that starts, or joins, may take a while to find the others.
  const bool counts = had_majority_ || now_ms - engine.start_monotonic_ms() >= kStartMs;
  const Episode::Change change = no_majority_.Note(leaderless > 0 && counts, now_ms);
  if (change == Episode::Change::kBegan) {
    // The meta group has all members of the cluster.
    const std::vector<raft::NodeId> voters = engine.map().meta().standing->voters();
    const auto reached = std::count_if(voters.begin(), voters.end(), [this](raft::NodeId node) {
      return node == core_->engine().identity().node_id || core_->Reaches(node);
    });
    LogWarning(
        "majority {}: {} of {} groups have had no leader for {} ms; this node reaches {} of {} "
        "voters, itself included",
        had_majority_ ? "lost" : "missing", leaderless, engine.map().groups().size(),
        no_majority_.lasted_ms(now_ms), reached, voters.size());
  } else if (change == Episode::Change::kEnded) {
    LogNotice("majority found: all {} groups have a leader, after {} ms",
              engine.map().groups().size(), no_majority_.lasted_ms(now_ms));
  }
  had_majority_ |= leaderless == 0;
}

void NodeWatch::LookAtDisk(int64_t now_ms) {
  const Engine& engine = core_->engine();
  const uint64_t free = core_->log().free_bytes();
  const bool full = core_->DiskIsFull() || engine.writes_without_room() > 0;
  const Episode::Change change = full_disk_.Note(full, now_ms);
  if (change == Episode::Change::kBegan) {
    LogWarning(
        "disk full: {} MB are free for {}, of which disk-reserve-bytes takes {} MB and what is yet "
        "to be written {} MB; commands that need room are refused",
        free / kMb, engine.directory(), core_->config().disk_reserve_bytes / kMb,
        engine.DiskClaims() / kMb);
  } else if (change == Episode::Change::kEnded) {
    LogNotice("disk has room again: {} MB are free for {}, after {} ms", free / kMb,
              engine.directory(), full_disk_.lasted_ms(now_ms));
  }
}

}  // namespace holdfast::engine
