// One core: a thread, its loop, its partitions with their persister thread, its clients.
// Cores exchange messages (Post), and lend their partitions to each other (engine/visit.h).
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
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/hlc.h"
#include "config/config.h"
#include "data/persist.h"
#include "engine/access_control.h"
#include "engine/client.h"
#include "engine/evictor.h"
#include "engine/forwarding.h"
#include "engine/hot_keys.h"
#include "engine/node_watch.h"
#include "engine/persister.h"
#include "engine/pubsub.h"
#include "engine/rates.h"
#include "engine/slowlog.h"
#include "engine/snapshots.h"
#include "engine/tracking.h"
#include "engine/visit.h"
#include "net/event_loop.h"
#include "net/mailbox.h"
#include "partition/partition.h"
#include "partition/stats.h"
#include "replica/replica.h"
#include "replica/transport.h"
#include "storage/log_thread.h"

namespace holdfast::engine {

class Core;
class Engine;

// Whether the request may write or publish, as far as can be told before it runs.
[[nodiscard]] bool RequestMayWrite(Core* core, const Command& command, Args args);

// Sees what the clients' partitions of a core commit, in its order.
class CommitTap {
 public:
  virtual ~CommitTap() = default;
  // `entry`: the entry's index. Not inside a command.
  virtual void OnCommitted(uint32_t partition, uint64_t entry, const SharedBytes& payload) = 0;
  // The state was replaced, and what comes next doesn't follow from what came before.
  virtual void OnReplaced() = 0;
  // That is going to happen, as soon as nobody holds a store (Persister::HoldStore).
  virtual void OnStoresWanted() = 0;
};

class Core final : public PartitionHost, public replica::MessageSink, public replica::PeerHandler {
 public:
  Core(Engine* engine, uint32_t number, const Config& config);
  ~Core() override;

  uint32_t number() const { return number_; }
  Engine& engine() const { return *engine_; }
  net::EventLoop& loop() { return loop_; }

  // ---- Start and stop; see Engine.
  // `log` ends before this does. Start-up thread.
  void OpenLog(storage::LogThread* log);
  // Takes a partition over. Start-up thread.
  Status AddPartition(std::unique_ptr<Partition> partition, const raft::GroupConfig& config,
                      raft::Restored restored, std::unique_ptr<storage::Store> store);
  // Runs the loop until Stop. This core's thread.
  void Run();
  // Whether clients may be served. If the node is alone, all partitions lead and have every entry
  // in memory; in a cluster, the loop runs. Any thread.
  bool ready() const { return ready_.load(std::memory_order_acquire); }
  // Makes the links to other nodes. This core's thread, or before it runs.
  void OpenTransport(replica::Credentials credentials, replica::TransportOptions options);
  // Null when the node is alone.
  replica::Transport* transport() { return transport_.get(); }
  // Takes no more requests, lets what is in flight finish, flushes the store; then `done` runs.
  void Drain(absl::AnyInvocable<void()> done);
  bool draining() const override { return draining_; }

  // Clients that wait for a reply, or haven't read theirs. On the loop thread, or when it has
  // ended.
  uint64_t CountUnanswered() const;

  // ---- Messages.
  // Runs `task` on core `target`, in the order of the calls; at once in the next turn when that is
  // this core.
  void Post(uint32_t target, net::Task task);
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
  // From threads that are no core.
  void PostFromAnyThread(net::Task task) { mailbox_.PostFromAnyThread(std::move(task)); }

  // ---- Visits; see engine/visit.h. The visitor's thread.
  void BeginVisit(Core* visitor);
  void ProposeForVisitor();
  // Whether the visitor has left something to do.
  bool EndVisit();

  // ---- Clients.
  void AddClient(Client* client);
  // Adds a client that CLIENT LIST, CLIENT KILL and maxclients don't see (InternalClient).
  void AddInternalClient(Client* client);
  void RemoveClient(Client* client);
  Client* FindClient(uint64_t id) const;
  const absl::flat_hash_map<uint64_t, Client*>& clients() const { return clients_; }
  // For Client::MarkDirty.
  void AddDirty(Client* client) { dirty_.push_back(client->id); }
  // Client::Resume is called before this turn ends, outside of whatever is running now.
  void ResumeLater(Client* client);
  // Whether reads on other cores may be answered before these end their turns. A node that is alone
  // needs no proof that it leads; but events of keys that are read leave with the turn.
  bool MayAnswerReadsEarly() const;
  // Whether clients have to wait with further requests: the log, the persister or another core is
  // behind, or evicts for this one, or too many of their requests are held. They are resumed when
  // it has caught up.
  bool Overloaded() const;
  void WaitUntilCalm(Client* client);
  // What this core's commands have taken, and what it has run on others, in nanoseconds.
  int64_t command_ns() const { return command_ns_; }
  void NoteVisit(int64_t ns) { command_ns_ += ns; }
  // Resumes the client when the router has room for its next request, whose lane is full.
  void WaitForRoom(Client* client);
  // Writes the client's replies that may leave before the turn ends, behind the messages to other
  // cores and nodes, as at the turn's end.
  void FlushEarly(Client* client);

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

  // While a request with a large argument is dispatched: the buffer that it lies in, if nothing
  // else is needed of that. Who stores the argument may keep the buffer, and write around the
  // argument. Else null.
  struct LargeArgument {
    std::string_view bytes;
    std::shared_ptr<std::string> buffer;
  };
  LargeArgument large_argument;

  // ---- Partitions.
  const std::vector<std::unique_ptr<Partition>>& partitions() const { return partitions_; }
  // nullptr when it lives on another core.
  Partition* FindPartition(uint32_t id) const {
    const auto it = by_id_.find(id);
    return it == by_id_.end() ? nullptr : it->second;
  }
  replica::Host& replicas() { return *replicas_; }
  storage::Log& log() { return *log_; }
  Persister& persister() { return *persister_; }
  Snapshots& snapshots() { return *snapshots_; }
  Evictor& evictor() { return evictor_; }
  PubSub& pubsub() { return pubsub_; }
  const PubSub& pubsub() const { return pubsub_; }
  Tracking& tracking() { return tracking_; }
  const Tracking& tracking() const { return tracking_; }
  // The way of requests to and from other cores and nodes.
  Forwarding& forwarding() { return *forwarding_; }
  const Router& router() const { return forwarding_->router(); }
  Router& router() { return forwarding_->router(); }
  // Whether the other node can be sent anything at present.
  bool IsLinkedTo(raft::NodeId node) const {
    return links_ != nullptr && links_->LinkTo(node) != 0;
  }
  // Has the core's Tick called at this monotonic time at the latest.
  void WakeAt(int64_t at_ms) { ArmTick(at_ms); }

  // Of the partitions that live here.
  HybridLogicalClock* revisions() { return &revisions_; }

  // ---- Visits (engine/visit.h).
  // Takes these cores, in rising order, for a request over several partitions. They may stay taken
  // until EndVisitHere, which this core calls itself between two requests and at the turn's end.
  void VisitFor(std::span<const uint32_t> cores);
  // The same for one other core. False: it isn't free at present, and won't be in a moment.
  bool TryVisit(uint32_t core);
  void EndVisitHere() { visit_.reset(); }
  // A client's requests have run. What others have to wait for is over, unless it was for a request
  // over several partitions: where there are many, cores would take turns at each of them.
  void RequestsDone() {
    if (visit_.has_value() && brief_visit_) EndVisitHere();
  }
  // A visit has left something to do there: the core's thread is woken when this turn ends.
  void WakeLater(uint32_t core);
  // Between two requests: lets those in who wait for this core, or for one that it visits.
  void LetVisitorsIn() {
    if (visit_.has_value() && ++requests_of_visit_ >= kRequestsOfVisit) EndUnwelcomeVisit();
    if (!visit_.has_value()) loop_.LetVisitorsIn();
  }

  // ---- PartitionHost
  Core* core() override { return this; }
  const Config& config() const override { return config_; }
  const Clock& clock() const override { return *SystemClock(); }
  CoreStats* stats() override { return &stats_; }
  int64_t NowMs() override;
  void CommandDone(const Request& request, const Caller& caller, int64_t ns,
                   std::string_view reply) override;
  void CommandRejected(const Command& command, std::string_view error) override;
  void NoteLatency(std::string_view event, int64_t ns) override;
  uint64_t UsedMemory() const override;
  bool DiskIsFull() const override;
  bool StoreIsBehind() const override;
  uint64_t ReceiptBytes() const override;
  std::string_view WhyNoNewRecords() const override;
  // The version that all members of the cluster read (replica/hello.h).
  void SetCommonVersion(uint16_t version) { common_version_ = version; }
  bool AllRead(uint16_t version) const override;
  // One of them can't read kProtocolWithNewRecords.
  void NoteOldNode() { old_nodes_ = true; }
  bool EvictElsewhere(Partition* asking, size_t max_keys) override {
    return evictor_.EvictElsewhere(asking, max_keys);
  }
  bool EvictLessUsed(Partition* asking, size_t max_keys) override {
    return evictor_.EvictLessUsed(asking, max_keys);
  }
  // As in Redis, keys don't expire in the background while clients are paused.
  bool ActiveExpireEnabled() const override { return active_expire_ && pause_.until_ms == 0; }
  void Deliver(const ReplyAddress& address, std::string bytes) override;
  void PublishKeyEvent(const KeyEvent& event) override { pubsub_.PublishKeyEvent(event); }
  void JoinKeyEvents(const std::shared_ptr<JointKeyEvents>& joint, bool in_force) override {
    pubsub_.JoinKeyEvents(joint, in_force);
  }
  void NoteCommitted(uint32_t partition, const ChangePosition& position,
                     const SharedBytes& payload) override {
    tracking_.OnCommitted(position, *payload);
    if (tap_ != nullptr) tap_->OnCommitted(partition, position.entry, payload);
  }
  void NoteReplaced() override {
    tracking_.EverythingChanged();
    if (tap_ != nullptr) tap_->OnReplaced();
  }
  // A snapshot of another node is to take a store's place.
  void WantStores();
  void NoteRead(uint64_t reader, const Request& request, const ChangePosition& seen) override;
  void WakeClient(uint64_t client) override;
  void GatesLost(Partition* partition) override;
  void GiveBack(Partition* partition, BlockedRequest request) override;
  void StandingChanged(Partition* partition) override;
  void Rebuild(Partition* partition, RebuildRequest request) override;
  void LoadValues(Partition* partition, ValueRequest request) override;
  void Persist(Partition* partition, data::PersistJob job) override;
  std::shared_ptr<std::string> BufferOf(std::string_view argument) override;
  void NeedsTurnEnd(Partition* partition) override;
  void WaitsForOthers(Partition* partition) override;
  void TellWaiting() override;
  bool visited() const override { return visitor_ != nullptr; }
  // Whose thread runs what happens here.
  Core* at_work() { return visited() ? visitor_ : this; }
  void Visit(const std::vector<Partition*>& partitions, absl::FunctionRef<void()> work) override;
  std::vector<Partition*> AllPartitions() override;
  bool MaySpan() const override { return WhyNoNewRecords().empty(); }
  void BringTogether() override;
  void SessionEnded(const data::SessionId& session) override;
  void AskSessions(Partition* asking, std::vector<data::SessionId> sessions) override;
  void NoteWideScript(const Request& request) override;
  void ContinueSoon(Partition* partition) override;
  void ContinueLater(Partition* partition) override;
  void NoteBusy(uint32_t partition, std::string_view why) override;
  void SendSnapshot(Partition* partition, raft::NodeId peer) override;

  // Null: nobody wants to see it.
  void set_tap(CommitTap* tap) { tap_ = tap; }
  CommitTap* tap() const { return tap_; }

  // ---- The rest.
  // For what the engine doesn't handle itself: items from other nodes, and links that come up. Set
  // by cluster::Cluster.
  struct PeerEvents {
    std::function<void(replica::PeerLink&, replica::ItemKind, std::string_view)> on_item;
    std::function<void(replica::PeerLink&)> on_up;
    // One of this core's partitions has another leader.
    std::function<void()> on_standing;
  };
  PeerEvents peer_events;
  void SetConfig(const Config& config);
  // Clients that stand for those of other nodes, until their requests are over.
  struct PeerClient {
    std::unique_ptr<Client> client;
    uint32_t partition = 0;  // for which its node has sent the request
    // Called when this node stops leading that partition: the request has to go back, since others
    // of its node wait for that (Router).
    absl::AnyInvocable<void()> give_back;
  };
  void KeepPeerClient(const ReplyAddress& place, PeerClient client);
  PeerClient* FindPeerClient(const ReplyAddress& place);
  void EndPeerClient(const ReplyAddress& place);
  void GivePeersBack(uint32_t partition);
  void set_active_expire(bool on) { active_expire_ = on; }
  SlowLog& slowlog() { return slowlog_; }
  // What keys cost; null until somebody asks for it.
  std::unique_ptr<HotKeys>& hot_keys() { return hot_keys_; }
  LatencyMonitor& latency() { return latency_; }
  const RateMeter& rates() const { return rates_; }
  // Runs `task` after `ms` milliseconds, unless the core ends before that.
  void RunAfter(uint64_t ms, absl::AnyInvocable<void()> task);
  uint64_t KeyspaceBytesNow() const;
  uint64_t EvictableKeysNow() const;
  int64_t NextVictimNow() const;
  uint64_t ReceiptBytesNow() const;
  // Bytes of entries that are held for the log or the store. Any thread.
  uint64_t log_bytes() const { return log_bytes_.load(std::memory_order_relaxed); }
  // Bytes that this core's clients hold, without replicas. Changed by the clients' sessions; any
  // thread may read.
  std::atomic<uint64_t> client_bytes{0};
  // What the disk has yet to take: those entries, and LevelDB's next compaction. Any thread.
  uint64_t disk_claim() const { return disk_claim_.load(std::memory_order_relaxed); }
  // Frees a flushed database of a partition on the persister thread, and has its records
  // removed from the store.
  void Retire(uint32_t id, std::unique_ptr<data::Database> database);
  // Bytes of the keys of this core's partitions, as of the last turn. Any thread.
  uint64_t keyspace_bytes() const { return keyspace_bytes_.load(std::memory_order_relaxed); }
  // How many of them maxmemory-policy may take, when there is a limit. Any thread.
  uint64_t evictable_keys() const { return evictable_keys_.load(std::memory_order_relaxed); }
  // What the first of them to go is worth (partition/key_use.h). Any thread.
  int64_t next_victim() const { return next_victim_.load(std::memory_order_relaxed); }
  // Bytes of the receipts in these partitions. Any thread.
  uint64_t receipt_bytes() const { return receipt_bytes_.load(std::memory_order_relaxed); }

 private:
  Core& CoreOf(uint32_t partition);
  bool TurnEnd();
  void EndUnwelcomeVisit();
  void WakeVisited();
  void SettleMore();
  // ---- replica::MessageSink
  void Send(uint32_t partition, const raft::Message& message) override;
  bool MayConfirm(uint32_t partition) override;
  // ---- replica::PeerHandler
  void OnUp(replica::PeerLink& link) override;
  void OnClock(replica::PeerLink& link, uint64_t clock) override;
  void OnItem(replica::PeerLink& link, replica::ItemKind kind, std::string_view bytes) override;
  void OnLargeItem(replica::PeerLink& link, replica::ItemKind kind, std::string bytes) override;
  void OnDown(replica::PeerLink& link, const Status& why) override;
  // Not ok: the item is malformed, and the link is closed.
  Status OnRaftItem(raft::NodeId from, std::string_view bytes);
  Status DeliverMessage(raft::NodeId from, uint32_t partition, raft::Message message);
  Status OnSnapshotItem(raft::NodeId from, std::string_view bytes);
  Status OnSnapshotAck(raft::NodeId from, std::string_view bytes);
  Status CheckPartition(uint32_t partition) const;
  // For how long requests may gather before the loop looks for them. What comes while the log
  // writes has to wait for its next write anyway, and its end wakes the loop.
  int64_t LingerNs();
  void FlushClients();
  void Tick();
  void ArmTick(int64_t at_ms);
  void ResumeWaiting();
  void ResumeAll(std::vector<uint64_t>* ids);
  void CheckDrained();
  void CheckReady();

  Engine* const engine_;
  const uint32_t number_;
  Config config_;
  HybridLogicalClock revisions_;
  net::EventLoop loop_;
  net::Mailbox mailbox_;
  std::vector<std::unique_ptr<net::Outbox>> outboxes_;  // by core; made at the first turn
  std::unique_ptr<net::Notifier> durable_;
  std::unique_ptr<storage::SharedLog> log_;
  std::unique_ptr<replica::Transport> transport_;
  std::unique_ptr<PeerLinks> links_;  // of transport_
  std::unique_ptr<replica::Host> replicas_;
  std::unique_ptr<Persister> persister_;
  std::unique_ptr<Forwarding> forwarding_;
  std::unique_ptr<Snapshots> snapshots_;
  std::vector<std::unique_ptr<Partition>> partitions_;
  absl::flat_hash_map<uint32_t, Partition*> by_id_;
  std::vector<Partition*> turn_end_;        // those that have something to do at the turn's end
  std::vector<Partition*> ending_;          // of this turn
  std::vector<Partition*> settling_;        // they wait for other partitions
  std::atomic<bool> wants_commits_{false};  // settling_ isn't empty
  bool tells_waiting_ = false;              // in this turn, partitions have committed more
  absl::flat_hash_map<uint64_t, Client*> clients_;
  absl::flat_hash_map<uint64_t, Client*> internal_clients_;
  // By the numbers of link and request.
  absl::flat_hash_map<std::pair<uint64_t, uint64_t>, PeerClient> peer_clients_;
  std::vector<uint64_t> dirty_;
  std::vector<uint64_t> flushing_;
  std::vector<uint64_t> to_resume_;
  std::vector<uint64_t> waiting_for_calm_;
  std::vector<uint64_t> waiting_for_room_;
  uint16_t common_version_ = 0;
  bool old_nodes_ = false;
  Evictor evictor_{this};
  static constexpr size_t kMaxHeldBytes = size_t{8} << 20;
  PubSub pubsub_{this};
  Tracking tracking_{this};
  AccessControl access_{this};
  CommitTap* tap_ = nullptr;
  NodeWatch watch_;  // of core 0
  Pause pause_;
  std::map<uint64_t, uint64_t> paused_clients_;  // ids by Client::pause_ticket
  uint64_t last_pause_ticket_ = 0;
  net::Timer tick_;
  int64_t tick_at_ms_ = 0;
  std::optional<engine::Visit> visit_;  // this core's to others
  bool brief_visit_ = false;            // it was begun by TryVisit
  std::vector<uint32_t> to_wake_;       // others, each once
  // With less than that nobody gets anything done where all requests are over several partitions.
  static constexpr uint32_t kRequestsOfVisit = 128;
  uint32_t requests_of_visit_ = 0;
  Core* visitor_ = nullptr;    // whose thread is here; null: this core's own
  int64_t visit_tick_ms_ = 0;  // a visitor wants Tick to be called at this time; 0: none does
  net::Timer pause_timer_;
  CoreStats stats_;
  // As of the last turn, and whether clients sent several requests at once then; see LingerNs.
  uint64_t seen_reads_ = 0;
  uint64_t seen_commands_ = 0;
  bool pipelined_ = false;
  SlowLog slowlog_;
  std::unique_ptr<HotKeys> hot_keys_;
  LatencyMonitor latency_;
  RateMeter rates_;
  absl::flat_hash_map<uint64_t, std::unique_ptr<net::Timer>> delayed_;  // RunAfter's, by number
  uint64_t next_delayed_ = 0;
  bool active_expire_ = true;
  int64_t command_ns_ = 0;
  std::atomic<bool> ready_{false};
  std::atomic<uint64_t> keyspace_bytes_{0};
  std::atomic<uint64_t> evictable_keys_{0};
  std::atomic<int64_t> next_victim_{kNoVictim};
  std::atomic<uint64_t> receipt_bytes_{0};
  std::atomic<uint64_t> log_bytes_{0};
  std::atomic<uint64_t> disk_claim_{0};
  uint64_t all_disk_claims_ = 0;  // all cores', as of this core's last turn
  bool draining_ = false;         // until the process ends: other cores may still want something
  absl::AnyInvocable<void()> drained_;
  int64_t wall_ms_ = 0;
  uint64_t wall_turn_ = UINT64_MAX;
  uint32_t wall_uses_ = 0;
};

}  // namespace holdfast::engine
