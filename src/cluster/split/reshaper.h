// Splits, merges and moves partitions, for CLUSTER SPLIT, MERGE and MOVE and by itself
// (cluster/split/shape_policy.h). Also on a node that is alone. Each step of a change is the next
// version of the meta group's shape (request/shape.h), which every node follows
// (engine/split/repartitions.h):
//
//     plan       the node that was asked
//     end        the parents' leader, in their logs; or it declines there, and drops the plan
//     finish     any node that has seen that end
//     let go     each node, when nothing that it has or could hand on names the parents
//     close      any node, when all have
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
#include "cluster/split/shape_policy.h"
#include "dispatch/internal_client.h"
#include "engine/split/repartitions.h"

namespace holdfast::cluster {

// The error for a client.
std::string NoPartition(uint32_t number);

class Reshaper final : private engine::CommitListener {
 public:
  // `cluster`: null when the node is alone.
  Reshaper(engine::Engine* engine, Cluster* cluster);
  ~Reshaper() override;
  // Nothing is begun any more, and those who wait are answered.
  void Stop();

  // `error`: for a client, or empty. `number`: of the partition that is new, or else that stays.
  using Done = absl::AnyInvocable<void(const std::string& error, uint32_t number)>;
  // Without a slot, in the middle.
  void Split(uint32_t number, std::optional<uint16_t> slot, Done done);
  // With the one behind it. Only a client may undo a CLUSTER MOVE of that one: `is_asked`.
  void Merge(uint32_t number, bool is_asked, Done done);
  void MoveToOtherCore(uint32_t number, Done done);
  // Done when it is planned.
  void Move(uint32_t number, raft::NodeId from, raft::NodeId to, Done done);

 private:
  using Shape = engine::Shape;

  struct Job {
    std::string_view verb;  // "split"
    uint32_t number = 0;
    // Plans it for the partition's group. NotFound: not yet, and why.
    std::function<Result<uint32_t>(const data::Share& share, Shape* shape)> plan;
    Done done;
    int64_t until_ms = 0;  // monotonic, as all times here
    // What was written last as that version.
    std::optional<data::Repartition> tried = {};
    uint64_t version = 0;
    Shape planned = {};  // the version before it, with `tried`
    std::string obstacle = "this node doesn't hear from the cluster's leader";
  };
  // Of a planned change whose first parent is led here.
  struct Ending {
    int64_t since_ms = 0;
    int64_t opened_ms = 0;
    int64_t asked_ms = 0;           // for the other parent's leadership
    std::weak_ptr<char> busy = {};  // lives while it waits in a partition's line, or for an answer
    std::string obstacle = "its leader hasn't opened the new groups";
    int64_t calm_ms = 0;  // when it last began to keep distributed transactions out
    bool is_hopeless = false;
    bool has_declined = false;
  };
  // In which this node lets go of parents.
  struct Round;

  // ---- engine::CommitListener, of the meta partition
  void OnCommitted(const engine::Committed& entry) override;
  void OnReplaced(const data::Keyspace& keyspace) override;
  void Take(std::string_view record);

  // ---- reshaper.cc
  int64_t NowMs() const { return core_->clock().MonotonicMs(); }
  void TickSoon();
  void Tick();
  void Write(Shape next);
  // The error for one more beside so many that wait; empty: it is taken.
  std::string_view WhyRefuse(size_t waiting) const;
  void Add(Job job);
  // False: it is over, and answered.
  bool Advance(Job* job, Shape* next);
  Status ColocateLeaders(const data::Share& first, const data::Share& second);
  bool WasMoved(uint32_t id) const;
  std::string PinnedMs() const;
  // The first member that can't be reached, or whose disk hangs; kNoNode: there is none.
  raft::NodeId FindAbsent() const;
  void EndPeriod();
  void Decide(NodeFigures figures);

  // ---- reshaper_steps.cc
  void MindChanges(Shape* next);
  void Drive(const data::Repartition& repartition, Shape* next);
  // Why they haven't ended; empty: they have, or wait for their turn.
  // Partition::WhyNotEnd, and what follows from it.
  std::string LookAtParents(uint32_t change, const std::vector<engine::Partition*>& parents,
                            Ending* ending);
  std::string TryToEnd(const data::Repartition& repartition);
  std::string WhyNotYet(uint32_t change, const std::vector<engine::Partition*>& parents,
                        Ending* ending);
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
  // One for each thing that may have to wait.
  engine::InternalClient writer_;
  engine::InternalClient asker_;
  engine::InternalClient mover_;
  Shape shape_;           // the meta group's
  uint64_t written_ = 0;  // its version, as far as this node has written it
  std::list<Job> jobs_;
  // By change.
  std::map<uint32_t, Ending> endings_;
  std::map<uint32_t, int64_t> done_ms_;
  std::set<uint32_t> let_go_;
  std::weak_ptr<Round> round_;
  int64_t round_at_ms_ = 0;
  ShapePolicy policy_;
  int64_t period_ms_ = 0;
  bool ticks_soon_ = false;
  bool stopped_ = false;
  net::Timer timer_;
};

}  // namespace holdfast::cluster
