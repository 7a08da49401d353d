// Forwarding on one core: the way out of its clients' requests (Router), the way in of other nodes'
// (PeerServer), and, for both, the execution on this core's partitions.
//
// The core tells it about links, leaders and time; see "From the core". Loop thread of the owning
// core only.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "engine/route/epoch_guard.h"
#include "engine/route/peer_links.h"
#include "engine/route/peer_server.h"
#include "engine/route/router.h"
#include "partition/wait/blocking.h"
#include "request/txn_message.h"

namespace holdfast::engine {

class Core;
class Partition;

class Forwarding final : public RouterHost {
 public:
  explicit Forwarding(Core* core);

  Router& router() { return router_; }
  const Router& router() const { return router_; }

  // ---- From the core.
  // The links of this core's transport, which must outlive their use; null (at first): there are
  // no other nodes.
  void SetLinks(PeerLinks* links);
  void OnLinkUp() { router_.LinkUp(); }
  // Items of kinds kRequest, kReply and kCancel. Closes links that send nonsense.
  void OnItem(uint64_t link, transport::ItemKind kind, std::string_view bytes);
  void OnLinkDown(uint64_t link);
  // Calls `then` on this core when this node has told its clients' caches
  // (engine/notify/tracking.h) of all that the partition's group had committed before the call, or
  // when it can't find that out.
  void CatchUp(uint32_t partition, absl::AnyInvocable<void()> then);
  // Leads or LeaderOf have changed. On every core. `leads`: what Leads was then, whatever it is
  // now.
  void LeaderChanged(uint32_t partition, bool leads);
  // What other nodes' clients have watched in these slots is watched here no more.
  void ForgetWatches(const SlotRange& slots) { server_.ForgetWatches(slots); }
  // The node has another map; a group of this core is gone.
  void TakeMap() { router_.MapChanged(); }
  void Forget(uint32_t partition) { guard_.ForgetPartition(partition); }
  // Once a turn, before the transport's Flush.
  void TurnEnd() { replies_wait_ = server_.SendWaiting(); }
  // Monotonic ms at which it wants to be called again at the latest; 0: no wish.
  int64_t Tick();
  // The reply of a blocked request of another node: its place belongs to a link, not to a client.
  void Deliver(const ReplyAddress& place, std::string bytes);
  // A partition gives back a request of this core's clients or links: it was blocked when the
  // partition stopped leading, or a follower can't answer it.
  void Requeue(uint32_t partition, BlockedRequest request);

  // See PartitionHost.
  void SendTxnMessage(uint32_t partition, TxnMessage message,
                      absl::AnyInvocable<void(PeerReply)> done);
  // Ends the watches at the partition's leader, or at its children.
  void SendUnwatch(uint32_t partition, std::vector<WatchedKey> watched);

  // ---- On the partition's core.
  // Why the request's user may not run it any more; empty: he may.
  std::string WhyRevoked(const PeerRequest& request) const;
  // A request that core `home` handed over with RunHere.
  void RunFor(uint32_t home, std::unique_ptr<Routed> routed);
  // A request of another node, by the link that core `home` knows as `caller`.
  void RunForPeer(uint32_t home, uint64_t caller, PeerRequest request);
  void CancelForPeer(const ReplyAddress& place, const PeerCancel& cancel);
  void PeerGone(uint64_t caller, const std::vector<WatchedKey>& watched);

  // ---- RouterHost
  int64_t NowMs() const override;
  int64_t WallMs() const override;
  int64_t RetryTimeoutMs() const override;
  bool Leads(uint32_t partition) const override;
  raft::NodeId LeaderOf(uint32_t partition) const override;
  bool IsSealed(uint32_t partition) const override;
  void PassOn(RoutedRequests requests) override;
  uint64_t LinkTo(raft::NodeId node) const override;
  bool Send(uint64_t link, transport::ItemKind kind, std::string_view bytes,
            uint64_t client) override;
  uint16_t ProtocolOf(uint64_t link) const override;
  bool PeerLives(uint64_t link) const override;
  uint64_t AuthorNode() const override;
  size_t MaxItemBytes() const override;
  void RunHere(std::unique_ptr<Routed> routed) override;
  void Fence(uint32_t partition) override;
  void Answer(std::unique_ptr<Routed> routed, PeerReply reply) override;
  uint64_t* LastWrite(const Routed& routed) override;
  void WakeAt(int64_t at_ms) override;
  CoreStats* stats() override;

 private:
  // Takes the reply to core `home`, from which the request came.
  void Return(uint32_t home, std::unique_ptr<Routed> routed, PeerReply reply);
  // The reply is there: answers with it, or has the router send the request again.
  void Conclude(std::unique_ptr<Routed> routed, PeerReply reply);
  void ReplyToPeer(uint32_t home, uint64_t caller, PeerReply reply);
  void GiveAnswer(Routed* routed, PeerReply reply);

  Core* const core_;
  PeerLinks* links_ = nullptr;
  Router router_;
  PeerServer server_;
  EpochGuard guard_;
  bool replies_wait_ = false;
};

}  // namespace holdfast::engine
