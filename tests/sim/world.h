// The inside of a group's simulation (group.h).
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <queue>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/rng.h"
#include "bystanders.h"
#include "clients.h"
#include "cluster/meta/view.h"
#include "handovers.h"
#include "history_clients.h"
#include "mutants.h"
#include "node.h"
#include "pipelines.h"
#include "report.h"
#include "transport/frame.h"
#include "transport/liveness.h"
#include "truth.h"

namespace holdfast::sim {

constexpr uint64_t kViewUs = 100'000;        // at most, mostly, until a node's view is renewed
constexpr uint64_t kLookUs = 100'000;        // between two looks whether something is over
constexpr uint64_t kLateViewUs = 3'000'000;  // at most, sometimes
// How long a repaired group may take to converge: snapshots that were given up begin again after
// ten seconds.
constexpr uint64_t kConvergeUs = 90'000'000;

// The clocks of one machine: they run at a rate of their own, and the wall clock jumps.
class MachineClock final : public Clock {
 public:
  explicit MachineClock(const uint64_t* now_us) : now_us_(now_us) {}
  int64_t WallMs() const override { return WallUs() / 1000; }
  int64_t WallUs() const override {
    return kRevisionEpochMs * 1000 + wall_offset_us_ + MonotonicNs() / 1000 - start_us_;
  }
  int64_t MonotonicNs() const override {
    return (start_us_ + static_cast<int64_t>((*now_us_ - base_us_) * per_mille_ / 1000)) * 1000;
  }
  void SetRate(uint64_t per_mille);
  void JumpWall(int64_t us) { wall_offset_us_ += us; }
  // The same time and rate as other clocks that are set right.
  void SetRight();
  // The monotonic clock begins anew, as after a boot of the machine.
  void Restart(int64_t start_us);

 private:
  static constexpr int64_t kFirstWallUs = int64_t{1'000'000} * 100'000;

  const uint64_t* const now_us_;
  uint64_t base_us_ = 0;  // of real time
  int64_t start_us_ = 1'000'000;
  int64_t wall_offset_us_ = kFirstWallUs;
  uint64_t per_mille_ = 1000;
};

// Of snapshots, in bytes a second.
inline constexpr uint64_t kUnlimited = uint64_t{1} << 30;

class World final : public HistoryClients::Host {
 public:
  World(uint64_t seed, Mutant mutant);
  ~World() override;
  Report Run();

 private:
  class Machine;
  using Link = std::pair<raft::NodeId, raft::NodeId>;  // from, to

  // How bad it gets, and what there is most of, differs from seed to seed.
  struct Weather {
    uint64_t run_us = 0;
    // The network.
    uint64_t latency_us = 0;  // at most, mostly
    uint64_t late_us = 0;     // at most, sometimes
    uint64_t late_per_mille = 0;
    uint64_t loss_per_mille = 0;
    uint64_t repeat_per_mille = 0;
    uint64_t break_per_mille = 0;  // of the items on links for requests
    bool items_alone = false;      // each item in a frame of its own
    // Of a link. Each byte of an entry counts as a thousand, as if values were large. 0: no limit.
    uint64_t bytes_per_second = 0;
    bool hides_clocks = false;  // frames don't tell the sender's last revision
    // The nodes.
    uint64_t turn_us = 0;
    uint64_t tick_us = 0;
    uint64_t disk_us = 0;
    uint64_t slow_disk_us = 0;
    uint64_t slow_disk_per_mille = 0;
    uint64_t io_us = 0;
    uint64_t persist_us = 0;
    uint64_t fast_per_mille = 0;  // the most by which a clock is fast or slow
    // What happens: weights.
    uint64_t calm_us = 0;  // at most, between two of them
    uint64_t cut = 0, isolate = 0, heal = 0, pause = 0, process = 0, machine = 0, everybody = 0;
    uint64_t disk = 0, full = 0, clock = 0, transfer = 0, membership = 0, replay = 0;
  };
  struct Event {
    uint64_t at_us = 0;
    uint64_t sequence = 0;
    std::function<void()> what;
    bool operator<(const Event& other) const {
      return at_us != other.at_us ? at_us > other.at_us : sequence > other.sequence;
    }
  };
  struct Frame {
    Link link;
    std::string bytes;
  };
  // A link for requests; its number is its position in wires_, from 1 on.
  struct Wire {
    struct End {
      raft::NodeId node = raft::kNoNode;
      uint64_t life = 0;       // of its process
      bool is_closed = false;  // it has noticed the break
    };
    uint32_t core = 0;
    std::array<End, 2> ends;  // the first one has dialed
    bool is_broken = false;
    // A last request is delayed, and the acceptor keeps its end open until that has arrived.
    bool has_straggler = false;
  };

  // ---- world.cc: time, nodes
  void MakeWeather();
  void AddPipelines(bool spreads, bool runs_distributed);
  void AddHistories();
  void BeginHistories();
  raft::GroupConfig RandomGroupConfig();
  // Runs events until `until_us`, or something is wrong.
  void RunUntil(uint64_t until_us);
  // Adds what a node has counted to the report, when it ends or the run does.
  void CountFor(Node* node);
  Machine& At(raft::NodeId id) { return *machines_[id - 1]; }
  Machine& AnyMachine() { return *machines_[rng_.Below(machines_.size())]; }
  Machine* Leader(uint32_t partition);
  uint64_t Crashes() const {
    return report_[Count::kProcessCrashes] + report_[Count::kMachineCrashes];
  }
  // REQUIRES: Converged.
  std::vector<raft::NodeId> LeadersOfRanges();

  // ---- world_end.cc
  void Repair();
  bool Converged();
  void CheckBounds();
  std::string Describe();

  // ---- HistoryClients::Host
  uint64_t now_us() const override { return now_us_; }
  void After(uint64_t us, std::function<void()> what) override;
  void SendRequests(raft::NodeId node, const std::vector<Request>& requests,
                    const engine::ReplyAddress& address) override;
  bool IsInFinalEntry(std::string_view text) const override;
  raft::NodeId AnyNode() override { return 1 + rng_.Below(machines_.size()); }
  raft::NodeId LeaderAt(raft::NodeId node, uint32_t range) override;
  void AtNode(raft::NodeId node, uint64_t us, std::function<void(Node*)> what) override;

  // ---- network.cc
  uint64_t Latency();
  void SendReply(raft::NodeId from, const engine::ReplyAddress& address, std::string bytes);
  void SendRaft(Frame frame);
  // Appends, and heartbeats that aren't urgent, where links have a bandwidth: one after the other,
  // and overtaken by everything else (transport/pieces.h).
  void SendSlowly(Link link, uint32_t partition, const raft::Message& message);
  // Nothing of these is repeated or overtaken: links that lose something are down.
  void SendInOrder(Frame frame);
  void Arrive(const Frame& frame);
  void DeliverItem(Machine* machine, raft::NodeId from, transport::ItemKind kind,
                   std::string_view bytes);
  void DeliverMessage(Machine* machine, uint32_t partition, raft::Message message);
  // What a mutant makes of a message; false: it is answered already.
  bool Distort(Machine* machine, uint32_t partition, raft::Message* message);
  void Forge(const raft::Message& asked, uint32_t partition, raft::Message reply);
  // Forges a vote or a pre-vote.
  void Grant(const raft::Message& asked, uint32_t partition);

  // ---- links.cc
  bool AreCut(raft::NodeId a, raft::NodeId b) const {
    return cut_.contains({a, b}) || cut_.contains({b, a});
  }
  // Runs `what` at that end of the link, after all that its peer has sent there before.
  void SendInTurn(uint64_t link, size_t end, std::function<void(Node*)> what);
  void SendStraggler(uint64_t link, std::string request);
  void Break(uint64_t link);
  void CloseEnd(uint64_t link, size_t end, Node* node);
  void BreakLinksOf(raft::NodeId node);

  // ---- closed_links.cc
  // Node `at` soon finds that it can't reach `gone` (transport::PeerHandler::OnUnreachable).
  void TellUnreachable(raft::NodeId at, raft::NodeId gone);
  void NextRejection();
  // REQUIRES: Converged.
  void CheckFlaps();

  // ---- failover.cc
  // One fault of a leader, which clients at the other nodes must not notice.
  void CheckFailover();
  // A leader is replaced, and still gets the reads of one node.
  void CheckForwardedReads(uint32_t partition, const std::vector<raft::NodeId>& origins);
  void FailLeader(Machine* leader, bool crashes);
  // Runs until they have their replies, and Converged. False: something is wrong, or Crashes()
  // isn't `crashes`.
  bool RunUntilCalm(uint64_t crashes);
  uint64_t SnapshotsInstalled();

  // ---- handovers.cc
  void CheckHandover();
  // As RunUntilCalm, for the clients of the cache.
  bool RunUntilCacheIsCalm(uint64_t crashes);

  // ---- liveness.cc
  // All nodes whose processes run show the others that they live.
  void Beat();

  // ---- moves.cc
  void AddMoves();
  void MaybeAddRot(NodeOptions* options);
  bool has_moves() const { return !views_.empty(); }
  // A copy of the last one, to be changed.
  cluster::View& NewView();
  void ChangePlans();
  // Another node is to have the partition in the place of one of its voters.
  void Move(uint32_t partition);
  bool has_standbys() const {
    return has_moves() && !views_.back().plans.roles.standby_zones.empty();
  }
  // These two nodes are to be the standbys of all partitions, and the others their voters.
  void SwitchStandbys(raft::NodeId first, raft::NodeId second);
  // What a message takes longer between the founders' region and the other one.
  uint64_t DistanceUs(raft::NodeId from, raft::NodeId to) const;
  void ColocateCopies(uint32_t first, uint32_t second);
  // The node is to vote in all partitions and to lead them, so that transactions are local.
  void Gather(raft::NodeId node);
  // REQUIRES: all nodes run, and one leads it.
  bool IsPlaced(uint32_t partition);

  // ---- splits.cc
  // The repartition at this place of the lineage comes after a while, and then the later ones.
  void NextRepartition(size_t number);
  void End(size_t number);
  // One that has slots.
  uint32_t AnyPartition();

  // ---- rot.cc
  // REQUIRES: Converged.
  void CheckDigests();

  // ---- drills.cc
  // Runs until the faults end.
  void RunWithDrills();
  // Leaves the world unusable.
  void Drill(Report* found);

  // ---- faults.cc
  void NextFault();
  void Fault();
  void CutSome();
  void Isolate();
  void BreakDisk(Machine* machine);
  void FillDisk(Machine* machine);
  void DisturbClock(Machine* machine);
  void Transfer();
  void ChangeMembership();
  void Replay();

  Rng rng_;
  Rng damage_rng_;
  Rng liveness_rng_;
  Rng past_rng_;
  const uint64_t seed_;
  const Mutant mutant_;
  Report report_;
  Weather weather_;
  uint64_t snapshot_rate_ = kUnlimited;
  bool clients_wander_ = false;
  uint64_t now_us_ = 0;
  uint64_t last_pause_us_ = 0;  // until then requests may be put off by a pause
  uint64_t next_sequence_ = 0;
  std::priority_queue<Event> events_;
  Lineage lineage_{1};
  uint32_t partitions_ = 1;  // all groups of it
  size_t founders_ = 3;
  std::vector<std::unique_ptr<Machine>> machines_;
  std::set<Link> cut_;
  std::map<Link, uint64_t> in_order_us_;  // when the last one of SendInOrder arrives
  std::map<Link, uint64_t> slow_us_;      // when the last one of SendSlowly has left
  std::map<Link, uint64_t> on_wires_us_;  // when the last one of SendInTurn arrives
  std::deque<Wire> wires_;
  std::vector<Frame> old_frames_;
  std::deque<cluster::View> views_;  // all that the meta group has known; none in most seeds
  bool has_liveness_ = false;
  bool has_notes_ = false;     // see NodeOptions
  bool closes_links_ = false;  // otherwise a node that fails only falls silent
  bool repaired_ = false;
  std::unique_ptr<Truth> truth_;
  std::unique_ptr<Clients> clients_;
  std::unique_ptr<Pipelines> pipelines_;       // null for most mutants
  std::unique_ptr<Bystanders> bystanders_;     // null until CheckFailover
  std::unique_ptr<CacheClients> cache_;        // null until CheckHandover
  std::unique_ptr<HistoryClients> histories_;  // null in most seeds
};

// One node with its disks, clocks and threads.
class World::Machine final : public Surroundings {
 public:
  Machine(World* world, raft::NodeId id, NodeOptions options);

  raft::NodeId id() const { return id_; }
  // Null while it is down.
  Node* node() { return node_.get(); }
  const NodeOptions& options() const { return options_; }
  MachineClock& clock() { return clock_; }
  Disks& disks() { return *disks_; }

  void Start();
  // The process ends, and starts again after a while.
  void Crash(bool machine);
  // Crashes, and returns a node on its disks that isn't booted.
  std::unique_ptr<Node> StopForGood();
  // Nothing is done for a time. `busy`: only the loops stand still.
  void Pause(uint64_t us, bool busy = false);
  // Whether this node has all that it had confirmed, as far as anybody can tell.
  bool IsWhole();
  // Nothing is wrong with it from now on.
  void Repair();
  // The ways by which something comes to a node. What has come by different ones while it was
  // paused has no order.
  enum class Way : uint8_t { kInside, kPeers, kClients };
  // Runs in this life of the process only, and not while it is paused.
  void Later(uint64_t us, std::function<void(Node*)> what, Way way = Way::kInside);
  // Something was done to the node outside of its own steps.
  void Touched();

  // ---- Surroundings
  void Send(uint32_t partition, const raft::Message& message) override;
  void Testify(uint32_t partition, const raft::Group& group) override {
    node_->Testify(partition, group);
  }
  bool SendItem(raft::NodeId to, transport::ItemKind kind, std::string_view bytes) override;
  void Deliver(const engine::ReplyAddress& address, std::string reply) override;
  uint64_t SnapshotBytesPerSecond() const override { return world_->snapshot_rate_; }
  void After(uint64_t us, std::function<void(Node*)> what) override { Later(us, std::move(what)); }
  void Call(raft::NodeId to, std::function<void(Node*)> what) override;

  // ---- links.cc
  void Dial(uint32_t core, raft::NodeId to) override;
  void SendOnLink(uint64_t link, transport::ItemKind kind, std::string bytes) override;
  bool PeerLives(uint64_t link) override;
  engine::PeerCore PeerOf(uint64_t link) override;
  // Runs `what` in the order of the calls, if the process is still in that life.
  void Receive(uint64_t life, std::function<void(Node*)> what);

  // ---- liveness.cc
  // Null while its process shows none.
  transport::Liveness* liveness();

 private:
  // As cluster::Cluster::ExchangeLiveness.
  void ExchangeLiveness();

  // ---- moves.cc
  bool ReachesMeta();
  void FollowPlans();
  void ReportMembers(uint32_t partition, const cluster::PartitionRecord& known);
  void Reconcile(uint32_t partition, const cluster::View& view);
  void AskForCommitStatuses(uint32_t partition, const cluster::PartitionRecord& record);

  // ---- rot.cc
  void MaybeRot();

  // ---- world.cc
  void MaybeDamage();
  void RunLater(uint64_t life, const std::function<void(Node*)>& what, Way way);
  void TurnEnd();
  void Flush();
  void ScheduleTick();
  void SchedulePast();
  void ScheduleWork();

  World* const world_;
  const raft::NodeId id_;
  NodeOptions options_;
  MachineClock clock_;
  std::unique_ptr<Disks> disks_;
  std::unique_ptr<Node> node_;
  uint64_t life_ = 0;
  uint64_t paused_until_us_[3] = {};  // by way
  uint64_t stopped_until_us_ = 0;     // the process as a whole
  std::unique_ptr<transport::Liveness> liveness_;
  size_t view_ = 0;  // the one of views_ that it goes by
  uint64_t view_due_us_ = 0;
  // Steps that are in the queue.
  bool turn_ = false, log_ = false, persist_ = false, io_ = false, children_ = false;
  bool rested_ = false;  // nothing was done since the turn ended
  std::deque<std::function<void(Node*)>> received_;
  // What the turn has for others.
  std::map<raft::NodeId, transport::FrameWriter> outbox_;
};

}  // namespace holdfast::sim
