// The reshaper splits, merges and moves partitions, for CLUSTER SPLIT, MERGE and MOVE and
// automatically (cluster/split/shape_policy.h). It runs on a single node, too. A change advances by
// new versions of the meta group's shape (request/shape.h), which every node follows
// (engine/split/repartitions.h):
//
//     step     taken by
//     plan     the node that was asked
//     seal     the parents' leader, in their logs; or it declines there, and drops the plan
//     finish   any node that has seen the seal
//     let go   each node, once no entry that it has or could send names the parents
//     close    any node, once all nodes have let go
//
// Loop thread of core 0; made and destroyed while the cores don't run.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cluster/cluster.h"
#include "cluster/meta/meta_table.h"
#include "cluster/split/shape_policy.h"
#include "dispatch/internal_client.h"
#include "engine/split/repartitions.h"

namespace holdfast::cluster {

// The error for a client that names an unknown partition.
std::string NoPartition(uint32_t number);

class Reshaper final : private MetaTable {
 public:
  // `cluster`: null on a single node.
  Reshaper(engine::Engine* engine, Cluster* cluster);
  ~Reshaper() override;
  // Refuses further requests, and answers the waiting ones.
  void Stop();

  // `error`: the reply for a client; empty on success. `number`: that of the new partition after a
  // split, else of the partition that remains.
  using Done = absl::AnyInvocable<void(const std::string& error, uint32_t number)>;
  // Splits a partition at `slot`, or without one in the middle.
  void Split(uint32_t number, std::optional<uint16_t> slot, Done done);
  // Merges a partition with the next one. `is_asked`: a client wants that, which alone may undo a
  // CLUSTER MOVE of the next partition.
  void Merge(uint32_t number, bool is_asked, Done done);
  void MoveToOtherCore(uint32_t number, Done done);
  // Moves a replica to another node. `done` is called as soon as the move is planned.
  void Move(uint32_t number, raft::NodeId from, raft::NodeId to, Done done);

 private:
  using Shape = engine::Shape;

  struct Job {
    std::string_view verb;  // for error texts, such as "split"
    uint32_t number = 0;
    // Adds the change for the partition's group to `shape`. NotFound, with the reason: try later.
    std::function<Result<uint32_t>(const data::Share& share, Shape* shape)> plan;
    Done done;
    int64_t until_ms = 0;  // the deadline; monotonic, as all times in this class
    // The repartition that was last written, and the shape's version that it was written as.
    std::optional<data::Repartition> tried = {};
    uint64_t version = 0;
    Shape planned = {};  // the preceding version, plus `tried`
    std::string obstacle = "this node doesn't hear from the cluster's leader";
  };
  // The progress in sealing the parents of a planned change whose first parent is led here.
  struct Sealing {
    int64_t since_ms = 0;
    int64_t opened_ms = 0;
    int64_t asked_ms = 0;           // when the other parent's leadership was last requested
    std::weak_ptr<char> busy = {};  // alive while a request is queued or unanswered
    std::string obstacle = "its leader hasn't opened the new groups";
    int64_t calm_ms = 0;  // when it last began to refuse new latches
    bool is_hopeless = false;
    bool has_declined = false;
  };
  // A round of checks, after which this node lets go of parents.
  struct Round;

  // ---- MetaTable
  bool Covers(std::string_view key) const override { return key == engine::kShapeKey; }
  void OnReset(const data::Keyspace& keyspace) override;
  void OnChange(const MetaChange& change) override;
  void OnRead(const Batch& batch) override;
  void Take(std::string_view record);

  // ---- reshaper.cc
  int64_t NowMs() const { return core_->clock().MonotonicMs(); }
  void TickSoon();
  void Tick();
  void Write(Shape next);
  // The error for a new request while `waiting` others wait; empty if the request is accepted.
  std::string_view WhyRefuse(size_t waiting) const;
  void Add(Job job);
  // Takes the job's next step. False: the job is over, and answered.
  bool Advance(Job* job, Shape* next);
  Status ColocateCopies(const data::Share& first, const data::Share& second);
  bool WasMoved(uint32_t id) const;
  std::string PinnedMs() const;
  // The first member that can't be reached, or whose disk hangs; kNoNode if there is none.
  raft::NodeId FindAbsent() const;
  void EndPeriod();
  void Decide(NodeFigures figures);

  // ---- reshaper_steps.cc
  void MindChanges(Shape* next);
  void Drive(const data::Repartition& repartition, Shape* next);
  // The reason from Partition::WhyNotSeal; empty if the parents can be sealed now. Refuses new
  // latches for a while if only distributed transactions are in the way.
  std::string LookAtParents(uint32_t change, const std::vector<engine::Partition*>& parents,
                            Sealing* sealing);
  std::string TryToSeal(const data::Repartition& repartition);
  std::string WhyNotYet(uint32_t change, const std::vector<engine::Partition*>& parents,
                        Sealing* sealing);
  bool AllHaveLetGo(const Shape::Change& change) const;
  void BeginRound();
  void AwaitStores(const std::shared_ptr<Round>& round);

  engine::Engine* const engine_;
  engine::Core* const core_;
  engine::Repartitions* const repartitions_;
  Cluster* const cluster_;
  const raft::NodeId node_;
  const engine::Command* const set_shape_;
  const engine::Command* const set_move_;
  const engine::Command* const end_;
  // One client for each kind of request, so that none waits for another kind.
  engine::InternalClient writer_;
  engine::InternalClient asker_;
  engine::InternalClient mover_;
  Shape shape_;           // as the meta group has committed it
  uint64_t written_ = 0;  // the last version that this node has written
  std::list<Job> jobs_;
  // The next three are by the change's id.
  std::map<uint32_t, Sealing> sealings_;
  std::map<uint32_t, int64_t> done_ms_;
  std::set<uint32_t> let_go_;
  std::weak_ptr<Round> round_;
  int64_t round_at_ms_ = 0;
  ShapePolicy policy_;
  int64_t period_ms_ = 0;
  bool is_measuring_ = false;  // a core has yet to give its figures of the last period
  bool ticks_soon_ = false;
  bool stopped_ = false;
  net::Timer timer_;
};

}  // namespace holdfast::cluster
