// Forwarding on one core: its clients' operations (Operation) and their ways out (Router,
// Delegations, TxnQueue), the way in of other nodes' requests (PeerServer), and, for both, the
// execution on this core's partitions.
//
// The core tells it about links, leaders and time; see "From the core". Loop thread of the owning
// core only.
#pragma once

#include <absl/container/flat_hash_set.h>
#include <absl/container/node_hash_map.h>

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "engine/route/affinity_sample.h"
#include "engine/route/delegations.h"
#include "engine/route/epoch_guard.h"
#include "engine/route/farewells.h"
#include "engine/route/operation.h"
#include "engine/route/owed_replies.h"
#include "engine/route/peer_links.h"
#include "engine/route/peer_server.h"
#include "engine/route/route_host.h"
#include "engine/route/router.h"
#include "engine/route/senders.h"
#include "partition/partition_host.h"
#include "partition/wait/blocking.h"
#include "request/txn_message.h"

namespace holdfast::engine {

class TxnQueue;

class Forwarding final : public RouterHost {
 public:
  // `core`: the host of this core's partitions. `number`: the core's.
  Forwarding(std::unique_ptr<RouteHost> host, PartitionHost* core, uint32_t number);
  ~Forwarding() override;

  RouteHost& host() const { return *host_; }
  PartitionHost& core() const { return *core_; }
  uint32_t number() const { return number_; }
  Router& router() { return router_; }
  const Router& router() const { return router_; }
  Delegations& delegations() { return delegations_; }
  Farewells& farewells() { return farewells_; }
  TxnQueue& txn_queue() { return *txn_queue_; }
  AffinitySample& affinity() { return affinity_; }
  // Those of the whole node, which core 0 keeps.
  Senders& senders() { return host_->ForwardingOf(0).senders_; }

  // ---- From the core.
  // The links of this core's transport, which must outlive their use; null (at first): there are
  // no other nodes.
  void SetLinks(PeerLinks* links);
  void OnLinkUp() { router_.LinkUp(); }
  // Items of kinds kRequest, kReply, kCancel and kNotice. Closes links that send nonsense.
  void OnItem(uint64_t link, transport::ItemKind kind, std::string_view bytes);
  void OnLinkDown(uint64_t link);
  // See PeerServer::PresenceOf.
  Presence PresenceOf(uint64_t caller, uint64_t request) const {
    return server_.PresenceOf(caller, request);
  }
  // Leads or LeaderOf have changed. On every core. `leads`: what Leads was then, whatever it is
  // now.
  void LeaderChanged(uint32_t partition, bool leads);
  // A partition of this core steps down, and has requests of this node's clients at closed gates.
  // Tells all cores, this one at once, and then FormerTerm::NoteHeard.
  void OnStepDown(Partition* partition);
  // See PartitionHost.
  void TellOrigins(LogNews news);
  // What other nodes' clients have watched in these slots is watched here no more.
  void ForgetWatches(const SlotRange& slots) { server_.ForgetWatches(slots); }
  // The node has another map; a group of this core is gone.
  void TakeMap() { router_.MapChanged(); }
  void Forget(uint32_t partition) { guard_.ForgetPartition(partition); }
  // Once a turn, before the transport's Flush.
  void TurnEnd();
  // Monotonic ms at which it wants to be called again at the latest; 0: no wish.
  int64_t Tick();
  // Walks all operations, lanes and batches; for the simulation. Not inside another call.
  void CheckInvariants() const;
  // A partition answers a request that was blocked or ran at once, or gives it back. Both return
  // false, and leave their arguments alone, if that is left to the caller.
  bool Deliver(const ReplyAddress& place, std::string* bytes);
  bool Requeue(BlockedRequest* request);
  // The same for a request that ran at once, and is undone.
  bool RunAgain(const ReplyAddress& place);

  // ---- The operations of a client.
  bool has_operations() const { return !pipelines_.empty(); }
  // Whether another node waits for the replies of a series.
  bool owes_replies() const;
  Pipeline* FindPipeline(uint64_t client);  // null: it has none
  Pipeline& PipelineOf(uint64_t client) { return pipelines_[client]; }
  void ErasePipeline(uint64_t client) { pipelines_.erase(client); }
  // The blocking operation with this place; null if there is none.
  std::shared_ptr<Operation> FindBlocking(const ReplyAddress& place);
  // The operation has begun by Operation::AdoptGated.
  void NoteGated(const std::shared_ptr<Operation>& operation);
  // The client is gone. Requests that it had sent without waiting for them still run, but those
  // that are queued behind a series only if that is soon.
  void CancelHolding(uint64_t client);
  // The client is killed. What hasn't run yet doesn't, unless it is in a lane of the router.
  void CancelAll(uint64_t client);
  // CLIENT PAUSE has ended.
  void EndPause();
  // The client has caught up with its replies, or is gone.
  void EndPause(uint64_t client);
  // The client gets INDOUBT. Returns whether the write may yet take effect.
  bool NoteDoubt(uint64_t client);
  // Whether that is still so. The client's next write waits, or it might come first.
  bool IsInDoubt(uint64_t client) { return !in_doubt_.empty() && IsStillInDoubt(client); }
  // A request of the client runs in the partition now, without the router. That has to know,
  // if it is to repeat an earlier one (RouterHost::OrderOf).
  void NoteRun(uint64_t client, uint32_t partition, bool writes);

  // ---- The node's own operations.
  using Done = absl::AnyInvocable<void(PeerReply)>;
  // Runs an internal command at the partition's leader.
  void Ask(uint32_t partition, Args args, Done done);
  // See PartitionHost.
  void SendTxnMessage(uint32_t partition, TxnMessage message, Done done);
  void RunMultiPartition(PeerRequest request, Done done);
  void HandOver(uint32_t partition, raft::NodeId to, std::string_view bytes,
                absl::AnyInvocable<void(Arrival)> done);
  // A coordinator on this core, not yet started; see Coordinator::Task.
  std::shared_ptr<Coordinator> NewCoordinator(std::vector<Coordinator::Member> members,
                                              absl::AnyInvocable<void()> ended);
  // An operation, not yet started, that makes one attempt for another one's multi-partition
  // request.
  std::shared_ptr<Operation> NewAttempt(PeerRequest request, Operation::Answer answer);
  // Ends the watches of these keys, wherever they are.
  void Unwatch(std::vector<WatchedKey> watched);

  // Sends a small item that must not be dropped: it waits for room as long as the link is up.
  void Tell(uint64_t link, transport::ItemKind kind, std::string bytes, uint64_t client = 0);

  // ---- Cores and leaders.
  // Runs `task(forwarding)` on the partition's core: at once if it is this one, else as a message.
  template <typename Task>
  void AtPartition(uint32_t partition, Task&& task) {
    AtCore(host_->map().Get(partition).core, std::forward<Task>(task));
  }
  // Whether this node leads them all, and may run requests on all of them at once.
  bool LeadsAll(const std::vector<uint32_t>& partitions) const;
  // Whether clients are told of changes, which they have to hear of before the writer's reply.
  bool TellsChanges() const;

  // ---- On the partition's core; forwarding_runs.cc.
  // A request of another node, by the link that core `home` knows as `caller`.
  void RunForPeer(uint32_t home, uint64_t caller, PeerRequest&& request);
  // The same for a series. Caller 0 is that core itself.
  void RunSeries(uint32_t home, uint64_t caller, std::vector<PeerRequest> requests);
  // `sender`: see Pipeline. The series may have ended.
  void CancelSeries(const ReplyAddress& sender);
  void CancelForPeer(const ReplyAddress& place, const PeerCancel& cancel);
  // One of the OwedReplies is delivered.
  void OnDelivered(const ReplyAddress& place);
  void PeerGone(uint64_t caller, const std::vector<WatchedKey>& watched);
  // The node behind that link has fallen silent, and would get nothing that it waits for.
  void PeerSilent(uint64_t caller);
  void SenderGone(uint64_t sender) { guard_.Forget(sender); }

  // ---- RouterHost
  int64_t NowMs() const override;
  int64_t WallMs() const override;
  int64_t RetryTimeoutMs() const override;
  bool Leads(uint32_t partition) const override;
  raft::NodeId LeaderOf(uint32_t partition) const override;
  uint64_t TermOf(uint32_t partition) const override;
  uint64_t LeaderTermOf(uint32_t partition) const override;
  bool IsSealed(uint32_t partition) const override;
  void PassOn(RoutedRequests requests) override;
  uint64_t LinkTo(raft::NodeId node) const override;
  bool Send(uint64_t link, transport::ItemKind kind, std::string_view bytes,
            uint64_t client) override;
  bool PeerLives(uint64_t link) const override;
  uint64_t AuthorNode() const override;
  uint64_t OwnOrigin() const override { return origin_; }
  NotesSource NotesOf(uint32_t partition) const override;
  bool AnybodyJudges() const override;
  uint32_t DatabasesInMemory() const override { return host_->DatabasesInMemory(); }
  void RecallHere(const Recall& recall) override { OnRecall(/*link=*/0, recall); }
  void Acknowledge(uint64_t link, uint64_t id) override;
  size_t MaxItemBytes() const override;
  void RunHere(std::shared_ptr<Routed> routed) override;
  void Fence(uint32_t partition) override;
  void Answer(std::shared_ptr<Routed> routed, PeerReply&& reply) override;
  LaneOrder* OrderOf(const Routed& routed) override;
  void WakeAt(int64_t at_ms) override;
  CoreStats* stats() override;

 private:
  // See Tell.
  struct Untold {
    uint64_t link = 0;
    transport::ItemKind kind{};
    std::string bytes;
    uint64_t client = 0;
  };

  template <typename Task>
  void AtCore(uint32_t core, Task&& task) {
    if (core == number_) return task(*this);
    host_->Post(core, [&there = host_->ForwardingOf(core),
                       task = std::forward<Task>(task)]() mutable { task(there); });
  }
  // Null: there is none.
  std::shared_ptr<Operation> TakeGated(const ReplyAddress& place);
  Status OnReplyItem(uint64_t link, std::string_view bytes);
  Status OnNoticeItem(uint64_t link, std::string_view bytes);
  std::shared_ptr<Operation> NewOwn(PeerRequest request, Operation::Answer answer);
  // Wraps `done`, so that it is never called from code that is using a partition.
  Operation::Answer InLaterTask(Done done);
  bool IsStillInDoubt(uint64_t client);
  // Link 0: it comes from this core.
  void OnRecall(uint64_t link, const Recall& recall);
  Status OnNotes(const NotesAnswer& answer);
  void OnLogNews(const LogNews& news);
  // Ends the lost attempts at this partition that have been closed.
  void OnVerdicts(uint32_t partition);
  void SendUnwatch(uint32_t partition, std::vector<WatchedKey> watched);
  // On the partition's core: a request from RunHere, and the way of its result to its own core.
  void RunFor(std::shared_ptr<Routed> routed);
  void Return(std::shared_ptr<Routed> routed, PeerReply&& reply);
  void ReplyToPeer(const ReplyAddress& place, PeerReply&& reply);
  // The same for a reply that may be among the OwedReplies.
  void SendOwedReply(const ReplyAddress& place, PeerReply&& reply);
  // Whether the sender of a request on one partition is to send its scripts for all from now on.
  bool TellsOfWideScript(const PeerRequest& request);

  const std::unique_ptr<RouteHost> host_;
  PartitionHost* const core_;
  const Clock& clock_;
  const uint32_t number_;
  const uint64_t origin_;
  absl::node_hash_map<uint64_t, Pipeline> pipelines_;  // by client; none is empty
  // See NoteGated; by client and slot, until their gates have told.
  std::map<std::pair<uint64_t, uint64_t>, std::shared_ptr<Operation>> gated_;
  absl::flat_hash_set<uint64_t> in_doubt_;  // see NoteDoubt; by client
  PeerLinks* links_ = nullptr;
  Router router_;
  Delegations delegations_{this};
  Farewells farewells_{this};
  const std::unique_ptr<TxnQueue> txn_queue_;
  PeerServer server_;
  Senders senders_;
  EpochGuard guard_;
  AffinitySample affinity_;
  OwedReplies owed_;
  std::vector<Untold> untold_;  // at most two for each outstanding request, or link
  bool replies_wait_ = false;
};

}  // namespace holdfast::engine
