// One core: a thread with its loop, its clients, timers and links, and with the state that other
// cores' threads may lock between two requests (engine/core_state.h). Cores also exchange messages
// (Post).
//
// The end of a turn, in order: partitions propose what the turn gathered and confirm its reads; the
// log thread gets one batch; messages to other cores leave with at most one wake-up each; replies
// whose gates are open are written.
//
// Loop thread of this core only, unless a function says otherwise.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/functional/any_invocable.h>

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/processors.h"
#include "engine/client/access_control.h"
#include "engine/client/client.h"
#include "engine/core_lock.h"
#include "engine/core_state.h"
#include "engine/node_watch.h"
#include "engine/notify/change_polls.h"
#include "engine/notify/pubsub.h"
#include "engine/notify/tracking.h"
#include "engine/route/forwarding.h"
#include "engine/stats/rates.h"
#include "engine/store/snapshots.h"
#include "engine/task.h"
#include "net/event_loop.h"
#include "net/mailbox.h"
#include "net/send_ring.h"
#include "transport/transport.h"

namespace holdfast::engine {

// Whether the request may write or publish, as far as can be told before it runs.
[[nodiscard]] bool RequestMayWrite(Core* core, const Command& command, Args args);

// A base of its own, so that the loop outlives the CoreState, which has handles of it.
struct CoreLoop {
  net::EventLoop loop_;
  net::Mailbox mailbox_{&loop_};
};

class Core final : private CoreLoop,
                   public CoreState,
                   public replica::MessageSink,
                   public transport::PeerHandler {
 public:
  Core(Engine* engine, uint32_t number, const Config& config);
  ~Core() override;

  net::EventLoop& loop() { return loop_; }

  // ---- Start and stop; see Engine.
  // `log` ends before this does. Start-up thread.
  void OpenLog(storage::LogThread* log);
  // Takes a partition over. Start-up thread, or this core's.
  Status AddPartition(std::unique_ptr<Partition> partition, const raft::GroupConfig& config,
                      raft::Restored restored, std::unique_ptr<storage::Store> store);
  // Runs the loop until Stop. This core's thread.
  void Run();
  // On the same thread, before any core runs: a first turn may already lock another core.
  void PrepareRun();
  // Of that thread. Any thread.
  const ThreadClock& thread_clock() const { return thread_clock_; }
  // Whether clients may be served. If the node is alone, all partitions lead and have every entry
  // in memory; in a cluster, the loop runs. Any thread.
  bool ready() const { return ready_.load(std::memory_order_acquire); }
  // Makes the links to other nodes. This core's thread, or before it runs.
  void OpenTransport(transport::Credentials credentials, transport::TransportOptions options);
  // Null when the node is alone.
  transport::Transport* transport() { return transport_.get(); }
  // Takes no more requests, lets what is in flight finish, also from other nodes, and flushes the
  // store. Then `done` runs.
  void Drain(absl::AnyInvocable<void()> done);
  // Ends what is suspended, without a reply. REQUIRES: the loop has ended.
  void AbandonRuns();
  // Clients that wait for a reply, or haven't read theirs. On the loop thread, or when it has
  // ended.
  uint64_t CountUnanswered() const;

  // ---- Groups that come and go; see engine/split/repartitions.h and core_groups.cc.
  // The listener hears of all partitions of the keyspace that live here, now or later.
  void ListenToAll(CommitListener* listener);
  void StopListeningToAll(CommitListener* listener);
  // A closed group, which takes part in nothing any more. Requests and answers in flight may still
  // point to it.
  struct Closed {
    std::unique_ptr<replica::Replica> replica;
    std::unique_ptr<Partition> partition;
  };
  // Closes a group that has left the map, and deletes its store. Nullopt: the group is still in
  // use; call again.
  std::optional<Closed> Close(Partition* partition);
  // Makes a closed group that was never open.
  Closed MakeClosed(std::unique_ptr<Partition> partition, const raft::GroupConfig& config,
                    raft::Restored restored);
  // Gives a child the messages that have come before its start.
  void DeliverEarly(uint32_t partition);
  // Called when the node has a new map. `has_switched`: the map has other partitions.
  void TakeMap(bool has_switched);

  // ---- Messages.
  // Runs `task(core)` on the core that has the partition: at once when it is this one, else as
  // Post.
  template <typename Task>
  void AtPartition(uint32_t partition, Task task) {
    Core& there = CoreOf(partition);
    if (&there == this) {
      task(there);
    } else {
      Post(there.number(), [&there, task = std::move(task)]() mutable { task(there); });
    }
  }
  // Whether tasks of other threads wait for this one.
  bool has_mail() const { return mailbox_.pending() > 0; }
  // Hands what was posted for that core over now, and not at the end of the turn.
  void SendNow(uint32_t target) { outboxes_[target]->Flush(); }
  // From threads that are no core.
  void PostFromAnyThread(net::Task task) { mailbox_.PostFromAnyThread(std::move(task)); }

  // ---- Time.
  // Runs `task` after `ms` milliseconds, unless the core ends before that.
  void RunAfter(uint64_t ms, absl::AnyInvocable<void()> task);
  // Keeps the task until it ends, or the core does.
  void Spawn(Task<> task);
  // See WakeAt.
  void ArmTick(int64_t at_ms);

  // ---- Clients.
  void AddClient(Client* client);
  // Adds a client that CLIENT LIST, CLIENT KILL and maxclients don't see (InternalClient).
  void AddInternalClient(Client* client);
  void RemoveClient(Client* client);
  Client* FindClient(uint64_t id) const;
  const absl::flat_hash_map<uint64_t, Client*>& clients() const { return clients_; }
  // For Client::MarkDirty.
  void AddDirty(Client* client) { dirty_.push_back(client->id); }
  // As Client::MarkDirty, but still in this turn when another client's Flush asks for it.
  void FlushBehindOthers(Client* client);
  // Client::Resume is called before this turn ends, outside of whatever is running now.
  void ResumeLater(Client* client);
  bool has_waiting_messages = false;  // some client has ever had any (Client::messages)
  // Whether reads may be answered without a round, which begins when their core ends its turn. A
  // node that is alone needs no proof that it leads; but events of keys that are read leave then.
  bool MayAnswerReadsEarly() const;
  // Whether the client's next request has to wait, since the core is Overloaded. Then the client is
  // resumed later. `has_held`: as there.
  bool HoldsBack(Client* client, Args args, bool has_held) {
    return Overloaded(has_held) && ParkIfAffected(client, args, has_held);
  }
  // Resumes the client when the router has room for its next request, whose lane is full.
  void WaitForRoom(Client* client);
  // Writes the client's replies that may leave before the turn ends, behind the messages to other
  // cores and nodes, as at the turn's end.
  void FlushEarly(Client* client);
  // Where replies may wait for those of other clients; null: they leave at once.
  net::SendRing* gathered_sends() { return gathers_sends_ ? send_ring_.get() : nullptr; }
  // How often replies have left together.
  uint64_t sends_together() const { return send_ring_ == nullptr ? 0 : send_ring_->calls(); }
  // See PartitionHost::GatesLost.
  void LoseGates(Partition* partition);
  // See RouteHost.
  void AdoptGated();
  // Bytes that this core's clients hold, without replicas. Changed by the clients' sessions; any
  // thread may read.
  std::atomic<uint64_t> client_bytes{0};

  // Which users clients are, and what they may do.
  AccessControl& access() { return access_; }
  const AccessControl& access() const { return access_; }

  // ---- CLIENT PAUSE.
  struct Pause {
    int64_t until_ms = 0;  // monotonic; 0 = not paused
    bool only_writes = false;
  };
  void SetPause(const Pause& pause);
  const Pause& pause() const { return pause_; }
  // Whether the client's request has to wait.
  bool IsPaused(const Client& client, const Command& command, Args args);
  // Resumes the client when the pause ends; until then it counts as blocked.
  void WaitForPause(Client* client);
  // It doesn't wait any more, whether the pause has ended or not.
  void LeavePause(Client* client);

  // ---- What it does for clients and other nodes.
  replica::Host& replicas() { return *replicas_; }
  Snapshots& snapshots() { return *snapshots_; }
  PubSub& pubsub() { return pubsub_; }
  const PubSub& pubsub() const { return pubsub_; }
  Tracking& tracking() { return tracking_; }
  const Tracking& tracking() const { return tracking_; }
  ChangePolls& change_polls() { return change_polls_; }
  // Calls `then` on this core when this node has told its clients' caches of all that the
  // partition's group had committed before the call, or when it can't find that out.
  void CatchUp(uint32_t partition, absl::AnyInvocable<void()> then);
  // The way of requests to and from other cores and nodes.
  Forwarding& forwarding() { return *forwarding_; }
  const Router& router() const { return forwarding_->router(); }
  Router& router() { return forwarding_->router(); }
  // Whether the other node can be sent anything at present.
  bool Reaches(raft::NodeId node) const;

  // ---- Core locks (engine/core_lock.h).
  // Locks these cores, given in rising order, for a multi-partition request. They may stay locked
  // until ReleaseCoreLock, which this core calls itself between two requests and at the turn's end.
  void LockCores(std::span<const uint32_t> cores);
  // Locks one other core, and returns its state. Null: the core is busy for more than a moment.
  CoreState* TryLockCore(uint32_t core);
  void ReleaseCoreLock() { core_lock_.reset(); }
  // Called when a client's requests have run. Releases a lock from TryLockCore. A lock from
  // LockCores stays, since with many multi-partition requests the cores would otherwise take turns
  // at each one.
  void RequestsDone() {
    if (core_lock_.has_value() && brief_core_lock_) ReleaseCoreLock();
  }
  // Wakes another core's thread at the end of this turn, since a core lock has left work there.
  void WakeLater(uint32_t core);
  // For the cores whose turns it ends (engine/core_for_others.cc): the rounds that it will ask for,
  // and what it has to commit when the log has reached a ticket.
  SharedRounds& shared_rounds() { return shared_rounds_; }
  void CommitLater(uint32_t core, uint64_t ticket) { proposed_.push_back({ticket, core}); }
  // Called between two requests: yields to threads that wait for this core, or for a core that it
  // has locked. `requests`: how many have run since the last call.
  void YieldToCoreLocks(uint32_t requests = 1) {
    if (core_lock_.has_value()) {
      requests_under_lock_ += requests;
      if (requests_under_lock_ >= kRequestsPerCoreLock) ReleaseContendedCoreLock();
    }
    if (!core_lock_.has_value()) loop_.YieldToCoreLocks();
  }

  // ---- The rest.
  // For what the engine doesn't handle itself: items from other nodes, and links that come up. Set
  // by cluster::Cluster.
  struct PeerEvents {
    std::function<void(transport::PeerLink&, transport::ItemKind, std::string_view)> on_item;
    std::function<void(transport::PeerLink&)> on_up;
    // One of this core's partitions has another leader.
    std::function<void(Partition&)> on_standing;
  };
  PeerEvents peer_events;
  // Set once this node knows that it was removed from the cluster (dispatch/removed_node.h).
  // Returns the "host:port" of a member if the client follows MOVED, otherwise an empty string.
  std::function<std::string(const Client&)> redirect_after_removal;
  void SetConfig(const Config& config);
  const RateMeter& rates() const { return rates_; }

 private:
  Core& CoreOf(uint32_t partition);
  bool TurnEnd();
  void ReleaseContendedCoreLock();
  void WakeUnlockedCores();
  // ---- core_for_others.cc
  void EndTurnsOfOthers();
  // Calls `commit` in the place of that core's thread. False, with nothing done: only that one can.
  bool TryCommitFor(Core* there, absl::FunctionRef<void()> commit);
  void CommitForOthers();
  // Partitions have committed more, which those of other cores may wait for.
  void TellWaitingCores();
  void AskForSharedRounds();
  Status OnAskRounds(transport::PeerLink& link, std::string_view question);
  Status OnRounds(raft::NodeId from, std::string_view answer);
  // ---- replica::MessageSink
  void Send(uint32_t partition, const raft::Message& message) override;
  bool MayConfirm(uint32_t partition) override;
  void Testify(uint32_t partition, const raft::Group& group) override;
  // ---- transport::PeerHandler
  void OnUp(transport::PeerLink& link) override;
  void OnClock(transport::PeerLink& link, uint64_t clock) override;
  void OnItem(transport::PeerLink& link, transport::ItemKind kind, std::string_view bytes) override;
  void OnLargeItem(transport::PeerLink& link, transport::ItemKind kind, std::string bytes) override;
  void OnDown(transport::PeerLink& link, const Status& why) override;
  void OnUnreachable(raft::NodeId node) override;
  // Not ok: the item is malformed, and the link is closed.
  Status OnRaftItem(raft::NodeId from, std::string_view bytes);
  Status DeliverMessage(raft::NodeId from, uint32_t partition, raft::Message message);
  Status OnSnapshotItem(raft::NodeId from, std::string_view bytes);
  Status OnSnapshotAck(raft::NodeId from, std::string_view bytes);
  // Keeps a message for a child that hasn't started, for DeliverEarly. Returns whether it did.
  bool KeepIfEarly(uint32_t partition, raft::Message* message);
  // Whether this thread may write the log after the turn: no client seems to need it meanwhile.
  bool MayWaitForDisk();
  // For how long requests may gather before the loop looks for them. What comes while the log
  // writes has to wait for its next write anyway, and its end wakes the loop.
  int64_t LingerNs();
  void PublishWaitingMessages();
  void FlushClients();
  void Tick();
  // HoldsBack, while it is Overloaded.
  bool ParkIfAffected(Client* client, Args args, bool has_held);
  void ResumeWaiting();
  void ResumeAll(std::vector<uint64_t>* ids);
  void CheckDrained();
  void CheckReady();

  std::unique_ptr<net::Notifier> durable_;
  std::unique_ptr<transport::Transport> transport_;
  std::unique_ptr<PeerLinks> links_;  // of transport_
  std::unique_ptr<Forwarding> forwarding_;
  std::unique_ptr<Snapshots> snapshots_;
  absl::flat_hash_map<uint64_t, Client*> clients_;
  absl::flat_hash_map<uint64_t, Client*> internal_clients_;
  std::vector<CommitListener*> listeners_;
  absl::flat_hash_map<uint32_t, std::vector<raft::Message>> early_;  // by child
  std::vector<uint64_t> dirty_;
  std::vector<uint64_t> flushing_;
  std::unique_ptr<net::SendRing> send_ring_;  // may be null
  bool gathers_sends_ = false;
  std::vector<uint64_t> to_resume_;
  std::vector<uint64_t> waiting_for_calm_;
  std::vector<uint64_t> waiting_for_store_;
  std::vector<uint64_t> waiting_for_room_;
  PubSub pubsub_{this};
  Tracking tracking_{this};
  ChangePolls change_polls_{this};
  AccessControl access_{this};
  NodeWatch watch_;  // of core 0
  Pause pause_;
  std::map<uint64_t, uint64_t> paused_clients_;  // ids by Client::pause_ticket
  uint64_t last_pause_ticket_ = 0;
  ThreadClock thread_clock_;
  net::Timer tick_;
  int64_t tick_at_ms_ = 0;
  std::optional<engine::CoreLock> core_lock_;  // the lock that this core holds on others
  bool brief_core_lock_ = false;               // the lock is from TryLockCore
  std::vector<uint32_t> to_wake_;              // other cores' numbers, without duplicates
  struct Proposed {
    uint64_t ticket;
    uint32_t core;
  };
  std::deque<Proposed> proposed_;  // see CommitLater; in the order of the tickets
  SharedRounds shared_rounds_;
  // The requests that may run before a contended lock is released. With fewer, no core gets
  // anything done when all requests are multi-partition.
  static constexpr uint32_t kRequestsPerCoreLock = 128;
  uint32_t requests_under_lock_ = 0;
  net::Timer pause_timer_;
  // As of the last turn, and whether clients sent several requests at once then; see LingerNs.
  uint64_t seen_reads_ = 0;
  uint64_t seen_commands_ = 0;
  bool pipelined_ = false;
  // See MayWaitForDisk.
  uint64_t seen_without_log_ = 0;
  int64_t expects_reads_until_ns_ = 0;
  RateMeter rates_;
  absl::flat_hash_map<uint64_t, std::unique_ptr<net::Timer>> delayed_;  // RunAfter's, by number
  uint64_t next_delayed_ = 0;
  std::list<Task<>> tasks_;  // Spawn's
  std::atomic<bool> ready_{false};
  absl::AnyInvocable<void()> drained_;
};

}  // namespace holdfast::engine
