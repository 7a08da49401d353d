#include "cluster/repair/repairer.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/check.h"
#include "base/log.h"
#include "cluster/cluster.h"

namespace holdfast::cluster {
namespace {

constexpr uint64_t kRepairTickMs = 200;
// The longest delay of a restart that would cost a group its majority, as it would while another
// node is away.
constexpr int64_t kMostRestartDelayMs = 300'000;
// The time between two attempts to restart, or to hand a partition over. The partition may come
// back, since its next leader may be damaged too.
constexpr int64_t kRepairAgainMs = 20'000;

// Whether the other voters that the node reaches are a majority of each of its groups.
bool IsSpare(const engine::Core& core) {
  const raft::NodeId self = core.engine().identity().node_id;
  const auto is_up = [&](raft::NodeId id) { return id != self && core.Reaches(id); };
  return std::ranges::all_of(core.engine().map().groups(), [&](const engine::SlotMap::Row& row) {
    const std::vector<raft::NodeId> voters = row.standing->voters();
    // With two voters no better moment will come.
    return !Contains(voters, self) || voters.size() <= 2 ||
           2 * std::ranges::count_if(voters, is_up) > std::ssize(voters);
  });
}

}  // namespace

Repairer::Repairer(engine::Engine* engine, const Cluster* cluster, std::function<void()> restart)
    : engine_(engine),
      core_(&engine->core(0)),
      cluster_(cluster),
      restart_(std::move(restart)),
      scrubber_(core_),
      checks_(core_, cluster),
      timer_(&core_->loop()) {
  timer_.Start(kRepairTickMs, kRepairTickMs, [this] { Tick(); });
}

std::vector<uint32_t> Repairer::FindDamaged() const {
  std::vector<uint32_t> damaged = engine_->map().group_ids();
  std::erase_if(damaged, [this](uint32_t id) { return !engine_->IsCondemned(id); });
  return damaged;
}

bool Repairer::AwaitsRestart() const {
  const std::vector<uint32_t> damaged = FindDamaged();
  return (!damaged.empty() || engine_->damage().orphans > 0) &&
         std::ranges::all_of(damaged, [this](uint32_t id) {
           const raft::NodeId leader = engine_->LeaderOf(id);
           return leader != raft::kNoNode && leader != engine_->identity().node_id;
         });
}

// Nodes that find damage at the same time take turns, in the order of their ids.
int64_t Repairer::DelayMs() const {
  constexpr int64_t kTurnMs = 1500;
  CHECK_MSG(cluster_ != nullptr, "a single node restarts, though no other copy can repair it");
  const auto goes_first = [this](const auto& node) {
    return node.first < engine_->identity().node_id && node.second.present();
  };
  const int64_t nodes_ahead = std::ranges::count_if(cluster_->view(*core_).nodes, goes_first);
  return kTurnMs * (nodes_ahead + 1);
}

void Repairer::Tick() {
  scrubber_.Tick();
  checks_.Tick();
  const int64_t now_ms = core_->clock().MonotonicMs();
  std::erase_if(handed_at_ms_, [&](auto& one) { return now_ms - one.second >= kRepairAgainMs; });
  for (const uint32_t id : FindDamaged()) {
    if (!engine_->Leads(id) || handed_at_ms_.contains(id)) continue;
    handed_at_ms_[id] = now_ms;
    HandOver(id);
  }
  if (!may_restart_ || !AwaitsRestart()) {
    followed_since_ms_ = now_ms;
    spare_since_ms_ = now_ms;
    return;
  }
  // A restart waits until the groups can do without this node. It doesn't if there is an orphan
  // (StoreDamage::orphans), whose partition is down already.
  const bool has_waited_long = now_ms - followed_since_ms_ >= kMostRestartDelayMs;
  const bool is_urgent = engine_->damage().orphans != 0 || has_waited_long;
  if (!is_urgent && !IsSpare(*core_)) spare_since_ms_ = now_ms;
  if (now_ms - spare_since_ms_ < DelayMs()) return;
  spare_since_ms_ = now_ms + kRepairAgainMs;
  restart_();
}

void Repairer::HandOver(uint32_t partition) {
  core_->AtPartition(partition, [this, partition](engine::Core& there) {
    engine::Partition& damaged = *there.FindPartition(partition);
    const raft::Group& group = damaged.replica()->group();
    const auto status_of = [&group](raft::NodeId id) { return group.StatusOf(id); };
    const raft::NodeId next = cluster_ == nullptr ? raft::kNoNode
                                                  : NextInTurn(group.self(), group.membership(),
                                                               cluster_->view(there), status_of);
    if (next != raft::kNoNode) {
      CHECK(next != group.self() && Contains(group.membership().voters, next));
      const std::optional<raft::PeerStatus> status = status_of(next);
      CHECK_MSG(status.has_value() && !status->snapshot,
                "hands over to a copy that lacks its state");
      (void)damaged.replica()->Transfer(next);
      return;
    }
    LogWarning(
        "{}: its store is damaged, and no other node can take over. This node's memory may be the "
        "last sound copy: don't restart it, and save the keys with holdfast --copy. Or restore a "
        "backup, with --until latest",
        damaged.Name());
  });
}

}  // namespace holdfast::cluster
