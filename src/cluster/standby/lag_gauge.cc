#include "cluster/standby/lag_gauge.h"

#include <algorithm>
#include <utility>

#include "base/clock.h"
#include "base/log.h"
#include "engine/store/caught_up.h"

namespace holdfast::cluster {
namespace {

constexpr int64_t kProbeMs = 250;
constexpr size_t kMostProbes = 64;
constexpr int64_t kSaveCaughtUpMs = 1000;
// By so much the copies at other standbys may be older than this node's oldest.
constexpr int64_t kStoresBehindMs = 10'000;

int64_t WallMinusMonotonicMs() { return SystemClock()->WallMs() - SystemClock()->MonotonicMs(); }

bool AwaitsVote(raft::NodeId self, const View& view, const engine::SlotMap& map) {
  return std::ranges::any_of(map.partition_ids(), [&](uint32_t id) {
    const Plan plan = view.plans.Lasting(id);
    return Contains(view.RecordOf(id).learners, self) &&
           (Contains(plan.voters, self) || Contains(plan.standbys, self));
  });
}

// The others may have given the node a vote by an entry that never arrived.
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
  // A disaster may interrupt the switch.
  const bool was_standby = side.probed_ms.has_value();
  const bool awaits_vote = was_standby && AwaitsVoteInLog(self, view, core);
  if (std::exchange(side.awaits_vote, awaits_vote) != awaits_vote)
    cores_awaiting_ += awaits_vote ? 1 : -1;
  const bool is_standby =
      view.plans.IsStandby(self) ||
      (was_standby && (cores_awaiting_ > 0 || AwaitsVote(self, view, engine_->map())));
  if (core.number() == 0) Save(is_standby);
  if (!is_standby) {
    side = {};
    return core.persister().StayBehind(std::nullopt);
  }
  // After a restart without a leader, the node knows its role only from this store.
  if (core.number() == 0 && !side.probed_ms.has_value())
    core.persister().WriteNow(&engine_->meta());
  const int64_t now_ms = SystemClock()->MonotonicMs();
  const bool is_due = !side.probed_ms.has_value() || now_ms - *side.probed_ms >= kProbeMs;
  for (const auto& partition : core.partitions()) {
    const uint32_t id = partition->id();
    if (!engine_->map().Serves(id)) continue;
    if (partition->has_copy()) {
      Measure(*partition, is_due, &side.probes[id]);
    } else if (is_due) {
      side.probes.erase(id);
      const std::lock_guard lock(mutex_);
      copies_.try_emplace(id, Copy{now_ms, false}).first->second.is_measured = false;
      if (!Contains(view.plans.Lasting(id).standbys, self)) copies_.erase(id);
    }
  }
  if (!is_due) return;
  side.probed_ms = now_ms;
  std::erase_if(side.probes, [this](const auto& one) { return !engine_->map().Serves(one.first); });
  core.persister().StayBehind(now_ms - LagMs() - kStoresBehindMs);
}

void LagGauge::Measure(engine::Partition& partition, bool probes_anew, std::deque<Probe>* probes) {
  // Its children may have taken writes since.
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
  const std::lock_guard lock(mutex_);
  Copy& copy = copies_.try_emplace(partition.id(), Copy{now_ms, false}).first->second;
  while (!probes->empty() && probes->front().index != 0 &&
         probes->front().index <= partition.applied_index()) {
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
        Copy& child = copies_.try_emplace(row.id, Copy{now_ms, false}).first->second;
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
    // The old file stays true.
    const Status status = engine::WriteCaughtUp(storage::PosixFileSystem(), directory, times);
    if (!status.ok()) LogVerbose("the standby's lag was not saved: {}", status.message());
  });
  saved_ms_ = now_ms;
  if (posted) saved_ = std::move(times);
}

}  // namespace holdfast::cluster
