// A node's life in a cluster: its links to the other nodes, what it knows of them, and the steps by
// which the nodes of the cluster become members of the groups.
//
//   meta partition ──committed records──▶ ViewBuilder (core 0) ──View──▶ every core
//   every core: peers of its transport; for each partition that it leads, one step at a time
//               (cluster/members/reconcile.h); the outcome is reported to the meta partition
//
// Constructed and destroyed on the engine's own thread, while the cores don't run; everything else
// runs on the cores' loop threads.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/status.h"
#include "cluster/cut_positions.h"
#include "cluster/members/reconcile.h"
#include "cluster/meta/meta_table.h"
#include "cluster/meta/settings.h"
#include "cluster/meta/view.h"
#include "cluster/outages.h"
#include "cluster/placement/rebalancer.h"
#include "cluster/placement/remote_groups.h"
#include "cluster/sentinel.h"
#include "cluster/sentinel_seat.h"
#include "cluster/shard_channels.h"
#include "cluster/standby/lag_gauge.h"
#include "cluster/subscribers.h"
#include "dispatch/internal_client.h"
#include "engine/engine.h"
#include "net/event_loop.h"
#include "net/listener.h"
#include "transport/liveness.h"
#include "transport/node_heartbeat.h"
#include "transport/peer_listener.h"

namespace holdfast::cluster {

class Cluster final : private MetaTable {
 public:
  // REQUIRES: engine->in_cluster(), and its cores don't run yet.
  Cluster(engine::Engine* engine, const engine::Config& config, const net::TlsSlot* tls,
          AskCore ask_core);
  ~Cluster() override;
  Cluster(const Cluster&) = delete;
  Cluster& operator=(const Cluster&) = delete;

  // For the sharing of scripts, which is in a higher layer. Set before the cores run; called on
  // core 0.
  struct ScriptEvents {
    std::function<void()> on_link_up;
    std::function<Status(transport::PeerLink&, std::string_view)> on_item;
  };
  ScriptEvents script_events;

  // Lets other nodes in. Core 0.
  void Listen(net::Socket socket);
  // Whether each other node has answered or failed once. A node that was removed, or left out of a
  // recovery, then sends its clients away. Core 0.
  bool HasTriedAllNodes();
  // Hands over the leadership of the groups that this core leads, where another node can take it.
  // Keys in memory are copied first, until `copy_until_ms` (monotonic) at most. To be called again
  // until nothing is left that could be handed over. Each core, before Stop.
  enum class Leaving { kDone, kTransfers, kCopies };
  Leaving HandOver(engine::Core& core, int64_t copy_until_ms);
  // No connection is accepted any more, and no step is begun. Each core, before it drains.
  void Stop(engine::Core& core);

  // What is known on this core. Valid until its next turn.
  const View& view(const engine::Core& core) const { return *sides_[core.number()]->view; }
  const Outages& outages(const engine::Core& core) const { return sides_[core.number()]->outages; }
  bool IsEnding(const engine::Core& core, raft::NodeId node) const {
    return sides_[core.number()]->ending.contains(node);
  }
  // Whether that node would fail searches if it led the partition. The core is the partition's.
  bool LacksIndexes(const engine::Core& core, engine::Partition& partition,
                    raft::NodeId node) const;
  // The node that would get the partition if this one, its leader, ended now. kNoNode: there is
  // none that doesn't end, too. The core is the partition's.
  raft::NodeId LastingSuccessor(const engine::Core& core, engine::Partition* partition) const;
  // How long messages took to each other node and back. Any thread.
  std::vector<std::pair<raft::NodeId, Durations::Counts>> RoundTrips() const {
    return node_heartbeat_->RoundTrips();
  }
  // Who listens on all nodes, as PUBSUB tells this client: on this one alone if its program asks
  // the others itself. Not for `whole`: a list of names is the same from each node.
  void TellSubscribers(const engine::Core& core, const Asker& asker, const SubscriberQuery& query,
                       bool whole, absl::AnyInvocable<void(ClusterSubscribers)> done);
  // Has the partitions come to the node that leads the first one of all. So requests that want
  // different partitions don't pull them to and fro. See EngineHost::ColocateLeaders.
  engine::Colocation ColocateLeaders(const engine::Core& core,
                                     const std::vector<uint32_t>& partitions, bool required);
  // See EngineHost.
  void OnReshaped(engine::Core& core);
  bool AskCutDeputy(const PositionQuery& query, std::function<void(CutPositions)> done);
  Rebalancer& rebalancer() { return rebalancer_; }
  SeatKeeper& seat_keeper() { return seat_keeper_; }
  const LagGauge& lag_gauge() const { return lag_gauge_; }
  // Notes that the client's program asks every node, and adds the answers up (subscribers.h).
  void NoteAddsUp(const engine::Client& client) { programs_.Note(client); }
  // Notes, at all nodes, that the client's program has asked for the slots.
  void NoteRoutesBySlots(const engine::Client& client);
  // Whether it has. That is a guess, as programs may share a name: no answer is shortened by it.
  bool RoutesBySlots(const engine::Client& client) const;
  // Options that all nodes share. Core 0.
  Settings& settings() { return *settings_; }
  // Where other nodes and clients reach this one.
  static std::string ClusterAddress(const engine::Config& config);
  static std::string ClientAddress(const engine::Config& config);
  static std::string EtcdUrl(const engine::Config& config);  // see NodeRecord
  // What the node says about itself, and how it proves to belong to the cluster. `tls`: used when
  // links are encrypted.
  static transport::Credentials CredentialsOf(const engine::Config& config,
                                              const storage::Identity& identity,
                                              const net::TlsSlot* tls);

 private:
  static constexpr uint64_t kTickMs = 50;
  // Calls of this node to the meta partition that may wait for their answers.
  static constexpr size_t kMaxCalls = 16;

  static PeerStatusOf StatusIn(const raft::Group& group) {
    return [&group](raft::NodeId peer) { return group.StatusOf(peer); };
  }

  // The state of one core.
  struct Side {
    Side(engine::Core* the_core, ClusterPrograms* programs, AskCore ask_core)
        : core(the_core),
          subscriber_queries(the_core, programs, ask_core),
          remote_groups(the_core),
          timer(&the_core->loop()) {}
    engine::Core* const core;
    std::shared_ptr<const View> view;
    std::vector<transport::Peer> learned;  // nodes that aren't in the view yet
    // Where nodes are that have said another address than the view has. With all addresses new at
    // once there is no leader who could change the view.
    std::map<raft::NodeId, std::string> moved;
    std::map<raft::NodeId, uint64_t> ending;  // nodes that have said so, with their Hello::run
    uint64_t missing_ms = 0;                  // for so long not all nodes could be reached
    uint64_t copied_ms = 0;  // for so long others have said that this node's directory is a copy
    bool linked = false;     // to another node, at any time
    std::map<uint32_t, uint64_t> handed_over;   // partitions, and the terms in which they were led
    std::map<uint32_t, uint64_t> unready_ms;    // partitions that are led here and can't serve
    std::map<uint32_t, int64_t> planned_at_ms;  // when a planned leader is asked again
    std::set<uint32_t> reporting;               // partitions whose report has no answer yet
    int64_t colocate_at_ms = 0;                 // when leaders are asked again to colocate
    // Since when requests have found them apart, and when one did last.
    int64_t apart_since_ms = 0;
    int64_t apart_at_ms = 0;
    uint64_t durable = 0;       // the last ticket that the log's disk had,
    int64_t durable_at_ms = 0;  // and when it had nothing to do, or a new one
    size_t redirects = 0;       // sent since this node was removed
    Outages outages;
    SentinelEvents sentinel_events;
    ShardChannels shard_channels;
    SubscriberQueries subscriber_queries;
    RemoteGroups remote_groups;
    net::Timer timer;
    std::unique_ptr<engine::InternalClient> self;
    // By node: the partitions that don't lack their indexes there, as it has said since it was
    // linked.
    std::map<raft::NodeId, std::set<uint32_t>> with_indexes;
  };

  // ---- MetaTable
  bool Covers(std::string_view) const override { return true; }
  void OnReset(const data::Keyspace&) override { builder_ = ViewBuilder(); }
  void OnChange(const MetaChange& change) override;
  // Gives the view to all cores.
  void OnRead(const Batch& batch) override;

  void TakeView(Side* side, std::shared_ptr<const View> view);
  void LearnFromLog(engine::Partition& meta);
  void UpdatePeers(Side* side);
  // Has the links made that an election would need, so that it doesn't depend on new connections.
  static void LinkMembers(const Side& side);
  // Asks the addresses of cluster-nodes and join, too, while a node can't be reached: it may have a
  // new address that nobody can write into the view.
  void SeekPeers(Side* side);
  Status Authorize(const Side& side, const transport::Hello& peer) const;
  // Whether the peer's release may take part in the cluster as this view has it.
  Status CheckRelease(const View& view, const transport::Hello& peer) const;
  void OnUp(Side* side, transport::PeerLink& link);
  void OnItem(Side* side, transport::PeerLink& link, transport::ItemKind kind,
              std::string_view bytes);
  // A new leader's, by a core's link. None at all: the node ends.
  Status OnLiveness(Side* side, const transport::Hello& peer, std::string_view bytes);
  void OnJoin(Side* side, transport::PeerLink& link, std::string_view bytes);

  void Tick(Side* side);
  // Tells the node heartbeat of this core's groups.
  void TellLiveness(const Side& side);
  // The same, and tells the groups what the node heartbeat has heard.
  void ExchangeLiveness(Side* side);
  // For so long that another node has to lead. Once in each tick.
  static bool DiskHangs(Side* side);
  void Reconcile(Side* side, engine::Partition* partition, bool hands_over);
  ReconcileStep StepOf(Side* side, engine::Partition* partition);
  // Hands on what this node leads and can't serve, since it lacks the log of another partition and
  // doesn't learn what is final. It may need a snapshot of that one, which takes long. Or its disk
  // has hung since its election.
  void HandOn(Side* side, engine::Partition* partition, bool disk_hangs);
  // A refused transfer is tried again by a later Tick, if it is still needed.
  // See Handover::Transfer.
  void Transfer(engine::Partition* partition, raft::NodeId to, engine::Handover::Terms terms);
  void Report(Side* side, engine::Partition& partition);
  // Core 0: what this node's record is to say, but for its state.
  NodeRecord OwnRecord(const Side& side) const;
  // Core 0: this node's own record, and the states of the others when the meta partition is led
  // here.
  void KeepRecords(Side* side);
  // Core 0: the records that precede the first node's.
  void Found(Side* side);
  // Core 0: tells the log of a new node which one had its address before.
  void NameForerunner(Side* side);
  // Core 0: ends the process when this node's data directory is a copy, and its node runs
  // elsewhere.
  void LookForOriginal(Side* side);
  // Core 0: has all cores Withdraw once this node is known to be removed, and marks its directory.
  void LookForRemoval(Side* side);
  // Sends the core's clients away, closes its links, and takes it out of its groups. The nodes that
  // a recovery has left behind may be a majority, and would otherwise go on committing.
  void Withdraw(Side* side);
  static bool HasWithdrawn(const Side& side) {
    return side.core->redirect_after_removal != nullptr;
  }
  // See Core::redirect_after_removal.
  std::string RedirectOf(const engine::Client& client) const;
  // The start of the refusal by which a removed node learns of that.
  static std::string RemovalOf(raft::NodeId node);
  // The highest version that all nodes of the cluster can read; kProtocolMin while one can't be
  // asked.
  uint16_t CommonVersion(const Side& side) const;
  // It has what it needs, and clients lose nothing that it could have kept.
  bool HasArrived(raft::NodeId node, const Side& side) const;
  bool IsNowhere(raft::NodeId node, const View& view) const;

  engine::Engine* const engine_;
  const raft::NodeId node_;
  const AskCore ask_core_;
  transport::MembersWithoutSecret without_secret_;
  transport::Credentials credentials_;  // without `authorize`
  std::vector<std::string> seeds_;      // where nodes of the cluster may be
  // By the meta group's log at the start, including entries that aren't known to be committed.
  uint16_t logged_version_ = 0;
  bool is_logged_member_ = false;
  ViewBuilder builder_;                      // core 0
  raft::NodeId forerunner_ = raft::kNoNode;  // that was named last; core 0
  ClusterPrograms programs_;                 // that add nodes up
  ClusterPrograms slot_programs_;            // that route by slots
  std::atomic<bool> lacks_meta_{false};      // its store is damaged
  Rebalancer rebalancer_;
  LagGauge lag_gauge_;
  std::vector<std::unique_ptr<Side>> sides_;
  std::unique_ptr<transport::PeerListener> listener_;  // core 0
  transport::Liveness liveness_;
  std::unique_ptr<transport::NodeHeartbeat> node_heartbeat_;
  std::unique_ptr<Settings> settings_;  // core 0
  CutDeputy cut_deputy_;                // core 0
  SeatKeeper seat_keeper_;              // core 0
};

}  // namespace holdfast::cluster
