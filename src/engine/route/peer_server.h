// The requests of other nodes' clients, on the core where their link ends: takes them to the cores
// of their partitions, and the replies back to the link.
//
//   link ──OnRequest──▶ Forwarding::RunForPeer on the partition's core ──▶ RunRequest
//   link ◀── kReply ─── Reply ◀──────────────────────────────────────────────┘
//
// A multi-partition request becomes an Operation of this core instead. The requests of a series
// become operations of their partition's core.
//
// Every link is known to the partitions as a client of its own number, whose reply places are the
// requests' ids. A link that goes down takes its blocked requests and its watches with it.
//
// Loop thread of the owning core only.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/hash.h"
#include "engine/route/peer_links.h"
#include "request/peer_request.h"

namespace holdfast::engine {

class Forwarding;
class Operation;

class PeerServer {
 public:
  // How many keys the clients behind one link may watch.
  static constexpr size_t kMaxWatches = 100'000;

  explicit PeerServer(Forwarding* forwarding);
  ~PeerServer();
  void SetLinks(PeerLinks* links) { links_ = links; }

  // Not ok: the item is malformed, and the link has to be closed.
  Status OnRequest(uint64_t link, std::string_view bytes);
  Status OnCancel(uint64_t link, std::string_view bytes);
  // REQUIRES: the notice is of type kReceived.
  void OnAck(uint64_t link, const PeerNotice& notice);
  void LinkDown(uint64_t link);

  // The outcome of request `id` of `caller`. Ignored when its link is gone.
  void Reply(uint64_t caller, uint64_t id, PeerReply&& reply);
  // They are led elsewhere, so their keys aren't watched here any more.
  void ForgetWatches(const SlotRange& slots);
  // Gives the waiting requests of nodes that have fallen silent back, long before their links go
  // down. What they are served would be lost. If such a node wakes up, they take their old places.
  void WatchSilentPeers();
  // Sends what waited for room. True when something still waits.
  bool SendWaiting();
  bool HasCaller(uint64_t caller) const { return !link_of_.empty() && link_of_.contains(caller); }
  // Of the client whose long read this is.
  Presence PresenceOf(uint64_t caller, uint64_t request) const;

 private:
  struct Unsent {
    uint64_t id = 0;
    std::string bytes;
    std::optional<uint32_t> owed_at;  // the core that is told when the link has taken it
  };
  struct Caller {
    uint64_t id = 0;
    uint64_t link = 0;
    std::shared_ptr<Sender> sender;
    // Replies for which the link has no room. OwedReplies and Pipeline::kMostReplyBytes bound them.
    std::deque<Unsent> unsent;
    absl::flat_hash_map<uint64_t, uint32_t> unacked;  // PeerReply::owed_at, by the request's id
    // How often each key is watched, by WatchName.
    absl::flat_hash_map<std::string, uint32_t> watches;
    size_t watch_count = 0;
    std::map<uint64_t, std::shared_ptr<Operation>> operations;  // multi-partition requests, by id
    // The last requests that were cancelled, by id, with what that says about their clients.
    std::map<uint64_t, Presence> cancelled;
    int64_t blocked_ms = 0;  // when the last blocking request came; 0: it has none that may wait
  };

  Caller* CallerOf(uint64_t link);
  // Finds the commands' rows; empty, or the error to reply.
  std::string Resolve(PeerRequest* request) const;
  // Notes the request's sender and link in it, and its losses in the sender.
  void TakeSender(const Caller& caller, PeerRequest* request) const;
  // Sets Once::provable_until_ms by this node's clock.
  void TakeOnceLimit(PeerRequest* request) const;
  Status OnSeries(uint64_t link, std::string_view bytes);
  // Tells the core that has made the reply, in a later task.
  void NoteDelivered(uint32_t core, uint64_t caller, uint64_t id);
  // Counts the request's watches in or out. False when there would be too many.
  bool CountWatches(Caller* caller, PeerRequest* request);

  Forwarding& forwarding_;
  PeerLinks* links_ = nullptr;
  std::map<uint64_t, Caller> by_link_;
  std::map<uint64_t, uint64_t> link_of_;  // by caller
};

}  // namespace holdfast::engine
