#include "cluster/standby/lag_gauge.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/clock.h"
#include "base/log.h"
#include "engine/store/caught_up.h"

namespace holdfast::cluster {
namespace {

constexpr int64_t kProbeMs = 250;
constexpr size_t kMostProbes = 64;
constexpr int64_t kSaveCaughtUpMs = 1000;
// How far the stores stay behind this node's oldest copy. Other standbys' copies may be that much
// older.
constexpr int64_t kStoresBehindMs = 10'000;

int64_t WallMinusMonotonicMs() { return SystemClock()->WallMs() - SystemClock()->MonotonicMs(); }

// Whether the records show the node as a learner of a partition that is planned to stay on it.
bool AwaitsVote(raft::NodeId self, const View& view, const engine::SlotMap& map) {
  return std::ranges::any_of(map.partition_ids(), [&](uint32_t id) {
    const Plan plan = view.plans.Lasting(id);
    return Contains(view.RecordOf(id).learners, self) &&
           (Contains(plan.voters, self) || Contains(plan.standbys, self));
  });
}

// Whether one of the core's own logs has the node as a learner where it is planned to vote. The
// records may show it as a voter already, by an entry that never arrived here.
bool AwaitsVoteInLog(raft::NodeId self, const View& view, engine::Core& core) {
  return std::ranges::any_of(core.partitions(), [&](const auto& partition) {
    return partition->has_copy() && !partition->is_sealed() &&
           Contains(partition->replica()->group().membership().learners, self) &&
           Contains(view.plans.Lasting(partition->id()).voters, self);
  });
}

}  // namespace

LagGauge::LagGauge(engine::Engine* engine) : engine_(engine), sides_(engine->cores()) {
  const auto times = engine::ReadCaughtUp(storage::PosixFileSystem(), engine->directory());
  if (!times.ok()) {
    LogWarning("{}", times.status().message());
    return;
  }
  for (const auto& [id, wall_ms] : times.value()) {
    saved_[id] = wall_ms - WallMinusMonotonicMs();
    copies_[id] = {saved_[id], true};
  }
}

int64_t LagGauge::LagMs() const {
  const int64_t now_ms = SystemClock()->MonotonicMs();
  const std::lock_guard lock(mutex_);
  int64_t lag_ms = 0;
  for (const auto& [id, copy] : copies_) lag_ms = std::max(lag_ms, now_ms - copy.at_ms);
  return lag_ms;
}

void LagGauge::Tick(engine::Core& core, const View& view) {
  const raft::NodeId self = engine_->identity().node_id;
  Side& side = sides_[core.number()];
  // A former standby goes on as one until it has all its votes, since a disaster may interrupt the
  // switch.
  const bool was_standby = side.probed_ms.has_value();
  NoteAwaitsVote(&side, was_standby && AwaitsVoteInLog(self, view, core));
  const bool is_in_switch =
      was_standby && (cores_awaiting_ > 0 || AwaitsVote(self, view, engine_->map()));
  const bool is_standby = view.plans.IsStandby(self) || is_in_switch;
  if (core.number() == 0) Save(is_standby);
  if (!is_standby) {
    CHECK_MSG(!side.awaits_vote, "cores_awaiting_ would count this core for ever");
    side = {};
    return core.persister().StayBehind(std::nullopt);
  }
  // After a restart without a leader, the node knows its role only from the meta group's store.
  if (core.number() == 0 && !was_standby) core.persister().WriteNow(&engine_->meta());
  const int64_t now_ms = SystemClock()->MonotonicMs();
  const bool is_due = !was_standby || now_ms - *side.probed_ms >= kProbeMs;
  for (const auto& partition : core.partitions()) {
    const uint32_t id = partition->id();
    if (!engine_->map().Serves(id)) continue;
    if (partition->has_copy()) {
      Measure(*partition, is_due, &side.probes[id]);
    } else if (is_due) {
      side.probes.erase(id);
      const std::lock_guard lock(mutex_);
      CopyOf(id, now_ms).is_measured = false;
      if (!Contains(view.plans.Lasting(id).standbys, self)) copies_.erase(id);
    }
  }
  if (!is_due) return;
  side.probed_ms = now_ms;
  std::erase_if(side.probes, [this](const auto& one) { return !engine_->map().Serves(one.first); });
  core.persister().StayBehind(now_ms - LagMs() - kStoresBehindMs);
}

void LagGauge::NoteAwaitsVote(Side* side, bool awaits_vote) {
  if (side->awaits_vote == awaits_vote) return;
  side->awaits_vote = awaits_vote;
  cores_awaiting_ += awaits_vote ? 1 : -1;
  const int awaiting = cores_awaiting_;
  CHECK(awaiting >= 0 && awaiting <= std::ssize(sides_));
}

LagGauge::Copy& LagGauge::CopyOf(uint32_t group, int64_t now_ms) {
  return copies_.try_emplace(group, Copy{now_ms, false}).first->second;
}

void LagGauge::Measure(engine::Partition& partition, bool probes_anew, std::deque<Probe>* probes) {
  CHECK_MSG(partition.has_copy(), "a partition without a copy would count as caught up");
  // A sealed partition can't show that the node is up to date: its children may have taken writes.
  if (partition.is_sealed()) return;
  engine::ReadRounds& rounds = partition.reads();
  for (Probe& probe : *probes) {
    if (probe.index == 0 && probe.round <= rounds.confirmed_round()) {
      probe.index = rounds.confirmed_index();
    }
  }
  const int64_t now_ms = SystemClock()->MonotonicMs();
  if (probes_anew) {
    if (probes->size() == kMostProbes) probes->pop_back();
    probes->push_back({now_ms, rounds.open_round()});
    rounds.UseRound();
  }
  CHECK(probes->size() <= kMostProbes);
  const std::lock_guard lock(mutex_);
  Copy& copy = CopyOf(partition.id(), now_ms);
  while (!probes->empty() && probes->front().index != 0 &&
         probes->front().index <= partition.applied_index()) {
    CHECK_MSG(probes->front().round <= rounds.confirmed_round(),
              "caught up without a leader's word");
    copy = {probes->front().began_ms, true};
    probes->pop_front();
  }
}

void LagGauge::Save(bool is_standby) {
  std::map<uint32_t, int64_t> times;
  const int64_t now_ms = SystemClock()->MonotonicMs();
  {
    const std::lock_guard lock(mutex_);
    // Until a child is measured, it lags as its parent did.
    for (const auto& [id, parent] : copies_) {
      const engine::SlotMap& map = engine_->map();
      if (map.Serves(id) || map.Find(id) == nullptr) continue;
      for (const engine::SlotMap::Row& row : map.OfSlots(map.Get(id).slots)) {
        Copy& child = CopyOf(row.id, now_ms);
        if (!child.is_measured) child.at_ms = std::min(child.at_ms, parent.at_ms);
      }
    }
    std::erase_if(copies_,
                  [&](auto& one) { return !is_standby || !engine_->map().Serves(one.first); });
    if (now_ms - saved_ms_ < kSaveCaughtUpMs) return;
    for (const auto& [id, copy] : copies_) {
      if (copy.is_measured) times[id] = copy.at_ms;
    }
  }
  if (times == saved_) return;
  if (thread_ == nullptr) thread_ = std::make_unique<storage::IoThread>("hf-standby", 1);
  const bool posted = thread_->TryPost([directory = engine_->directory(), times]() mutable {
    for (auto& [id, ms] : times) ms += WallMinusMonotonicMs();
    // A failure does no harm: the times in the old file are still true, only earlier.
    const Status status = engine::WriteCaughtUp(storage::PosixFileSystem(), directory, times);
    if (!status.ok()) LogVerbose("the standby's lag was not saved: {}", status.message());
  });
  saved_ms_ = now_ms;
  if (posted) saved_ = std::move(times);
}

}  // namespace holdfast::cluster
