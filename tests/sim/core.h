// A core of a simulated node: the host of the real operations, router and peer server
// (src/engine/route). Core 0 has all partitions, and core 1 only clients, so that requests also go
// from core to core.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/rng.h"
#include "engine/route/forwarding.h"

namespace holdfast::sim {

class Node;

class Core final : public engine::RouteHost, public engine::PeerLinks {
 public:
  static constexpr uint32_t kCores = 2;

  Core(Node* node, uint32_t number);

  void Tick();
  // The answer to Surroundings::Dial; `link` 0: it has failed, or the link is down.
  void OnDialed(raft::NodeId peer, uint64_t link);

  // ---- engine::RouteHost
  const engine::SlotMap& map() const override;
  uint64_t node_id() const override;
  uint64_t author_node() const override;
  bool in_cluster() const override { return true; }
  uint32_t cores() const override { return kCores; }
  engine::WideScripts& wide_scripts() override { return wide_scripts_; }
  bool has_caching_clients() const override { return false; }
  uint32_t DatabasesInMemory() const override;
  std::atomic<size_t>& held_bytes(uint32_t core) override;
  uint64_t NextClientId() override { return ++clients_ * kCores + number_; }
  uint64_t NextTxnName() override { return rng_.Next(); }
  engine::Forwarding& ForwardingOf(uint32_t core) override;
  engine::Forwarding& ForwardingOf(engine::Partition&) override { return ForwardingOf(0); }
  engine::Partition* FindPartition(uint32_t id) override;
  void Post(uint32_t core, Task task) override;
  void RunAfter(uint64_t ms, Task task) override;
  void WakeAt(int64_t at_ms) override;
  void LockCores(std::span<const uint32_t>) override {}
  engine::TxnSetting MakeTxnSetting() override;
  engine::Colocation ColocateLeaders(const std::vector<uint32_t>&, bool required) override;
  std::string WhyRevoked(const engine::PeerRequest&) override { return {}; }
  bool IsPaused(const engine::Routed&) override { return false; }
  void TrackReads(const engine::Routed&) override {}
  std::string_view AttachScripts(engine::PeerRequest*) override { return {}; }
  void AfterCaches(const engine::ReplyAddress&, std::vector<uint32_t>, Task then) override {
    then();
  }
  void Reply(const engine::Routed& routed, engine::PeerReply&& reply) override;
  void AdoptGated() override;
  bool AdoptGatedOf(uint64_t client) override;
  void WaitForKeys(const engine::Routed&) override {}
  void Release(uint64_t) override {}

  // ---- engine::PeerLinks
  uint64_t LinkTo(raft::NodeId peer) const override;
  bool Send(uint64_t link, transport::ItemKind kind, std::string_view bytes, uint64_t) override;
  void Close(uint64_t link, Status why) override;
  bool IsUp(uint64_t) const override { return true; }
  engine::PeerCore PeerOf(uint64_t link) const override;
  bool PeerLives(uint64_t link, int64_t) const override;
  size_t max_item_bytes() const override { return SIZE_MAX; }

 private:
  Node* const node_;
  const uint32_t number_;
  Rng rng_;
  engine::WideScripts wide_scripts_;  // stays empty: no script runs twice
  uint64_t clients_ = 0;
  std::deque<Task> mailbox_;
  std::map<uint64_t, Task> timers_;
  uint64_t last_timer_ = 0;
  int64_t tick_at_ms_ = 0;                           // 0: no Tick was asked for
  mutable std::map<raft::NodeId, uint64_t> dialed_;  // 0: the link isn't up yet
};

}  // namespace holdfast::sim
