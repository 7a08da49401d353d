// A thread of its own that shows the other nodes that this one lives, and hears the same of them,
// in one small message to each of them at every heartbeat, on connections that carry nothing else.
// What it says is in liveness.h. With each message it measures how long one takes there and back.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "base/durations.h"
#include "base/status.h"
#include "net/event_loop.h"
#include "net/mailbox.h"
#include "transport/hello.h"
#include "transport/liveness.h"
#include "transport/peer_link.h"
#include "transport/transport.h"

namespace holdfast::transport {

class NodeHeartbeat final : private PeerHandler {
 public:
  // `signs` outlives it.
  NodeHeartbeat(Liveness* liveness, Credentials credentials, uint64_t interval_ms);
  ~NodeHeartbeat() override;
  NodeHeartbeat(const NodeHeartbeat&) = delete;
  NodeHeartbeat& operator=(const NodeHeartbeat&) = delete;

  // ---- Any thread.
  // The nodes to show signs to, by id. All of them speak kProtocolWithNodeHeartbeat.
  void SetPeers(std::vector<Peer> peers);
  // A connection of another node's pulse (Hello::core_index is kHeartbeatCore).
  void Adopt(AcceptedPeer accepted);
  // How long messages took to each node and back.
  std::vector<std::pair<raft::NodeId, Durations::Counts>> RoundTrips() const;

 private:
  void OnUp(PeerLink&) override {}
  void OnClock(PeerLink&, uint64_t) override {}
  void OnItem(PeerLink& link, ItemKind kind, std::string_view bytes) override;
  void OnDown(PeerLink&, const Status&) override {}
  void Beat();

  Liveness* const liveness_;
  net::EventLoop loop_;
  net::Mailbox mailbox_;
  Transport transport_;
  net::Timer timer_;
  std::vector<Peer> peers_;
  mutable std::mutex mutex_;
  std::map<raft::NodeId, Durations> round_trips_;  // guarded by mutex_
  std::thread thread_;
};

}  // namespace holdfast::transport
