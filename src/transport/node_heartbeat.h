// The thread that sends and receives node heartbeats: one small message to each other node at every
// interval, on connections that carry nothing else. liveness.h has their contents. Each heartbeat
// also measures the round-trip time.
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
  // `liveness` outlives this object.
  NodeHeartbeat(Liveness* liveness, Credentials credentials, uint64_t interval_ms);
  ~NodeHeartbeat() override;
  NodeHeartbeat(const NodeHeartbeat&) = delete;
  NodeHeartbeat& operator=(const NodeHeartbeat&) = delete;

  // ---- Any thread.
  // Sets the nodes that get heartbeats.
  void SetPeers(std::vector<Peer> peers);
  // Takes a connection from another node's heartbeat thread (Hello::core_index is kHeartbeatCore).
  void Adopt(AcceptedPeer accepted);
  // The round-trip times to each node.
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
