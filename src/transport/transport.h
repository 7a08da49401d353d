// The links of one core to the other nodes.
//
// A core dials its peers, and gets the links that the peers' cores dial to it, so between two nodes
// with n cores each there are up to 2n connections. What is sent to a node goes by the link that
// this core dialed, and by one that it accepted while there is none.
//
//   core i of node A ──dials──▶ core i % cores of node B
//
// With different numbers of cores the link that core i dialed and the ones that it accepted may end
// at different cores over there. So a message names its partition, and is passed on to that
// partition's core. An answer goes by the link that the question came by (PeerLink::Send,
// FindLink).
//
// A link that breaks is dialed again at once. That tells a node that has ended from a connection
// that was only reset (PeerHandler::OnUnreachable).
//
// On demand, a peer is dialed when there is something to send to it. That waits for the first
// attempt. Afterwards the link is kept like any other: watches and waiting requests live by it.
//
// Loop thread of the owning core only.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/function_ref.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/log.h"
#include "base/rng.h"
#include "base/status.h"
#include "net/event_loop.h"
#include "raft/types.h"
#include "transport/frame.h"
#include "transport/hello.h"
#include "transport/peer_link.h"

namespace holdfast::transport {

struct TransportOptions {
  PeerLinkOptions link;
  // Between two attempts to reach a peer: doubled each time up to the maximum, and then a random
  // half to whole of it, so that nodes that lost each other don't come back all at once.
  uint64_t backoff_min_ms = 50;
  uint64_t backoff_max_ms = 1000;
  uint64_t seed = 0;  // of the jitter
  // Others say in the log which nodes can't be reached.
  bool quiet = false;
  // Set: peers with an id are dialed on demand. Until then this tells whether one can be reached.
  std::function<bool(raft::NodeId)> on_demand;
};

struct Peer {
  // kNoNode: any node that has no link yet. It may be this one, or one that is linked by another
  // address.
  raft::NodeId id = raft::kNoNode;
  std::string address;  // an address or name, with a port
  bool operator==(const Peer&) const = default;
};

// For INFO.
struct PeerStats {
  raft::NodeId id = raft::kNoNode;
  std::string address;
  bool up = false;        // Link(id) != nullptr
  LinkCounters counters;  // of all links to the node, those that are gone included
  uint64_t connects = 0;  // how often a dialed link came up
  uint64_t accepts = 0;   // links that the node dialed
  uint64_t pending_bytes = 0;
  std::string last_error;  // why the dialed link went down or didn't come up last; empty: never
};

// One connection to another node, for CLUSTER LINKS.
struct LinkReport {
  raft::NodeId node = raft::kNoNode;
  bool dialed = false;  // by this node
  int64_t up_since_ms = 0;
  size_t pending_bytes = 0;
};

class Transport {
 public:
  // `handler` gets the callbacks of all links, and must outlive the transport.
  // `credentials.self.core_index` is this core's.
  Transport(net::EventLoop* loop, Credentials credentials, TransportOptions options,
            PeerHandler* handler);
  // Closes all links silently.
  ~Transport();
  Transport(const Transport&) = delete;
  Transport& operator=(const Transport&) = delete;

  // What this node says about itself from now on; links that are up stay.
  void SetSelf(const Hello& self) { credentials_.self = self; }
  // The peers to keep a link to, without this node itself. Peers that are no longer among them lose
  // their links, those they dialed included; a peer with another address is dialed again.
  void SetPeers(std::vector<Peer> peers);
  // Takes a link that the listener let in. It replaces the one that the same core of the same node
  // dialed before.
  void Adopt(AcceptedPeer accepted);

  // A link to `node`; nullptr while there is none that is up. Valid until OnDown.
  PeerLink* Link(raft::NodeId node) const;
  // The link to send to `node` by. Dials it if it has never been needed, and is nullptr until that
  // attempt is over: what began by an accepted link would go on by the dialed one.
  PeerLink* Need(raft::NodeId node);
  // Whether there is a link, or is expected to be one when it is needed.
  bool Reaches(raft::NodeId node) const;
  // The link with PeerLink::id() `id`, while it is up.
  PeerLink* FindLink(uint64_t id) const;

  // The ids of all links that are up.
  std::vector<uint64_t> LinkIds() const;

  // Closes each link whose peer fails the check, with that status.
  void CloseRefused(absl::FunctionRef<Status(const Hello& peer)> check);

  // As PeerLink's, by Need(to); false also when there is no link, and none is about to be.
  // `stream`: an item may overtake those of other streams.
  bool Send(raft::NodeId to, ItemKind kind, std::string_view head, std::string_view body = {},
            uint64_t stream = 0);
  // Whether there are large items of this kind that haven't left yet.
  bool StillSends(raft::NodeId to, ItemKind kind) const;
  // Sends an item to every peer, without waiting for those that can't be reached or have more than
  // `max_pending_bytes` to read already. Returns how many
  // peers it was not sent to. Only links that this core dialed are used, since these come one after
  // the other: what it sends this way to one peer arrives in order even when links break.
  size_t Broadcast(ItemKind kind, size_t max_pending_bytes, std::string_view head,
                   std::string_view body);
  // Shows every peer with the link that Broadcast would use; null while there is none.
  void ForEachPeer(absl::FunctionRef<void(raft::NodeId node, PeerLink* link)> visit);
  // Sends to `message.to`.
  bool SendMessage(uint32_t partition, const raft::Message& message);
  // Writes what was sent in this turn. Call it once, at the turn's end.
  void Flush();

  // Why a peer has refused this node as a copy of one that it is linked with; empty when none has
  // since the last link came up, or when that peer doesn't say so any more.
  const std::string& copied() const { return copied_; }
  // Whether a node answers at the address of a peer, and refuses the link: it may be another one.
  bool IsRefusedAt(const std::string& address) const;
  // Whether a peer has proven to know the secret, and then refused the last attempt to link, with a
  // reason that contains `words`.
  bool IsRefusedWith(std::string_view words) const;
  // The statistics of every peer, and of every other node that has a link here; by id.
  std::vector<PeerStats> Stats() const;
  // All links that are up.
  std::vector<LinkReport> Links() const;

 private:
  // A peer that this core dials, and the state of that.
  struct Dial {
    explicit Dial(net::EventLoop* loop) : retry(loop) {}
    Peer peer;
    std::unique_ptr<PeerLink> link;  // null between attempts
    net::Timer retry;
    uint64_t backoff_ms = 0;
    int64_t quick_retry_ms = 0;  // when a broken link was last dialed without a pause; monotonic
    bool has_failed = false;     // the last attempt didn't come up
    uint64_t connects = 0;
    LinkCounters past;       // of links that are gone
    std::string last_error;  // for INFO
    std::string logged;      // the error that was logged last; empty: none since it was up
    raft::NodeId reached = raft::kNoNode;  // who answered there, when the peer is any node
    bool refused = false;                  // by the node that answered there last
    bool is_proven = false;                // that node knows the secret
    bool removed = false;                  // deleted when its link is down
  };
  // A peer on demand, until the first attempt is over.
  struct Untried {
    Dial* dial = nullptr;
    std::vector<std::function<void(PeerLink&)>> sends;  // which wait for it
    size_t bytes = 0;                                   // of these
  };
  // A node that has dialed this one.
  struct Caller {
    std::string address;
    uint64_t accepts = 0;
    LinkCounters past;
  };
  class Relay;  // gets the links' callbacks first

  void StartDial(Dial* dial);
  void RetryLater(Dial* dial);
  // What has waited for it; nothing if it was a later attempt.
  Untried EndFirstAttempt(const Dial& dial);
  // Null: `bytes` can't wait for a first link to `node`, behind at most `most_bytes`.
  Untried* RoomFor(raft::NodeId node, size_t bytes, size_t most_bytes);
  bool SendLater(raft::NodeId to, size_t most_bytes, ItemKind kind, std::string_view head,
                 std::string_view body, uint64_t stream);
  // Whether it is this node, or one that is linked.
  bool IsAtHand(raft::NodeId node) const;
  void OnUp(PeerLink& link);
  void OnDown(PeerLink& link, const Status& why);
  void DialDown(Dial* dial, const PeerLink& link, const Status& why);
  bool IsUnreachable(raft::NodeId node) const;
  // Chooses again what Link(node) is.
  void Choose(raft::NodeId node);
  void Tick();
  // The level of a line in the log that would be of `level`.
  LogLevel At(LogLevel level) const { return options_.quiet ? LogLevel::kVerbose : level; }

  net::EventLoop* const loop_;
  Credentials credentials_;
  const TransportOptions options_;
  PeerHandler* const handler_;
  std::unique_ptr<Relay> relay_;
  const std::string name_;  // in the log
  Rng rng_;
  uint64_t next_link_id_ = 1;
  std::vector<std::unique_ptr<Dial>> dials_;
  std::vector<std::unique_ptr<PeerLink>> accepted_;
  absl::flat_hash_map<raft::NodeId, Untried> untried_;
  absl::flat_hash_map<raft::NodeId, PeerLink*> chosen_;
  std::map<uint64_t, PeerLink*> up_;  // by id. With so few, a tree is quicker than a hash
  absl::flat_hash_map<raft::NodeId, Caller> callers_;
  std::string copied_;
  net::Timer ticker_;
  const uint64_t tick_ms_;
};

}  // namespace holdfast::transport
