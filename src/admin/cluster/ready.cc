// CLUSTER READY: whether this node should get clients, for health checks. Allowed before AUTH, as
// it tells nothing else and a health check has no password.
//
//   1  the leader of each partition answers
//   2  or, where partitions are placed, the partition has lost its majority: most of its voters
//      can't be reached, and the meta group's leader knows no leader of it either. Another node
//      would serve no better then. Not with ALL
//   3  once after its start: this node's copies have what those leaders had, and have built their
//      search indexes
#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "admin/deferred.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "base/numbers.h"
#include "base/protocol.h"
#include "cluster/cluster.h"
#include "cluster/repair/repairer.h"
#include "dispatch/partition_askers.h"
#include "dispatch/removed_node.h"
#include "request/errors.h"

namespace holdfast::commands {
namespace {

using engine::Core;
using engine::SessionContext;

// Health checks of others commonly wait for a second or more.
constexpr uint64_t kReadyWaitMs = 900;
constexpr uint64_t kCaughtUpLookMs = 10;

std::string LacksLeader(const engine::Engine& engine, uint32_t partition) {
  return "CLUSTERDOWN partition " + std::to_string(engine.map().Get(partition).number) +
         " has no known leader";
}

bool HasLostMajority(Core& core, uint32_t partition) {
  const cluster::Cluster* const cluster = ServicesOf(core).cluster;
  if (cluster == nullptr) return false;
  const cluster::View& view = cluster->view(core);
  if (!view.plans.has_places() || view.version < kProtocolWithFollowerQuestions) return false;
  const std::vector<raft::NodeId>& voters = view.RecordOf(partition).voters;
  const auto reaches = [&core](raft::NodeId id) {
    return id == core.engine().identity().node_id || core.Reaches(id);
  };
  return !voters.empty() && 2 * std::ranges::count_if(voters, reaches) <= std::ssize(voters);
}

// Asks all leaders at once. A leader answers when a majority has confirmed that it leads. Client's
// core only.
class ReadyQuestion final : public std::enable_shared_from_this<ReadyQuestion> {
 public:
  explicit ReadyQuestion(std::shared_ptr<Deferred> deferred)
      : deferred_(std::move(deferred)), home_(deferred_->home()), askers_(&home_) {}

  // `lost`: the partitions that aren't among `led`.
  void Ask(const std::vector<uint32_t>& led, const std::vector<uint32_t>& lost) {
    missing_ = led.size() + (lost.empty() ? 0 : 1);
    home_.RunAfter(kReadyWaitMs, [weak = weak_from_this()] {
      const auto self = weak.lock();
      if (self == nullptr) return;
      self->Answer(self->missing_ == 0 ? "CLUSTERDOWN this node is still catching up with the "
                                         "leaders, or building its search indexes"
                                       : "CLUSTERDOWN " + std::to_string(self->missing_) +
                                             " partitions have a leader that doesn't answer");
    });
    for (const uint32_t p : led) {
      // Looks at no key, so that it waits for no write, which a full disk may hold up.
      askers_.Of(p).Call(
          {"cluster", "wait", std::to_string(p), "0", "1"},
          [self = shared_from_this(), p](const resp::Reply& reply) { self->TakeEnd(p, reply); });
    }
    if (lost.empty()) return;
    std::vector<std::string> words = {"cluster", "hasleader"};
    for (const uint32_t p : lost) words.push_back(std::to_string(p));
    engine::InternalClient& asker = askers_.Of(home_.engine().map().meta().id);
    asker.Call(std::move(words),
               [self = shared_from_this(),
                fault = LacksLeader(home_.engine(), lost.front())](const resp::Reply& reply) {
                 self->Take(reply.is_error() || reply.integer > 0 ? fault : "");
               });
  }

 private:
  void TakeEnd(uint32_t partition, const resp::Reply& reply) {
    if (reply.elements.size() == 2)
      ends_[partition] = static_cast<uint64_t>(reply.elements[1].integer);
    // A leader that is busy with a script is there, too.
    const bool there =
        !reply.is_error() || reply.string.starts_with("BUSY") || reply.string == engine::kReshaped;
    Take(there ? "" : reply.string);
  }

  void Take(const std::string& fault) {
    if (fault_.empty()) fault_ = fault;
    if (--missing_ > 0) return;
    // Later: the client that has brought the reply goes away with this object.
    home_.RunAfter(0, [self = shared_from_this()] { self->AwaitCopies(); });
  }

  void AwaitCopies() {
    engine::Engine& engine = home_.engine();
    // A node with a full disk never catches up, and passes its clients' requests on all the same.
    if (deferred_ == nullptr || !fault_.empty() || engine.counters().has_caught_up ||
        home_.DiskIsFull()) {
      return Answer(fault_);
    }
    const auto has_all = [ends = ends_](Core& core) {
      return std::ranges::all_of(core.partitions(), [&ends](const auto& one) {
        const auto it = ends.find(one->id());
        if (it == ends.end()) return true;
        if (one->awaits_repair()) return false;
        if (!one->has_copy()) return true;
        return (one->ready() || one->applied_index() >= it->second) && !one->indexes().IsBuilding();
      });
    };
    engine.Gather<bool>(home_, has_all, [self = shared_from_this()](const std::vector<bool>& all) {
      const bool is_behind = std::ranges::count(all, false) > 0;
      if (!is_behind) self->home_.engine().counters().has_caught_up = true;
      self->home_.RunAfter(is_behind ? kCaughtUpLookMs : 0, [self] { self->AwaitCopies(); });
    });
  }

  // Once; an empty `fault` is good news.
  void Answer(const std::string& fault) {
    if (deferred_ == nullptr) return;
    if (fault.empty()) {
      deferred_->FinishOk();
    } else {
      deferred_->FinishError(fault);
    }
    deferred_ = nullptr;
  }

  std::shared_ptr<Deferred> deferred_;  // null once it is answered
  Core& home_;
  engine::PartitionAskers askers_;
  size_t missing_ = 0;                 // questions without an answer
  std::map<uint32_t, uint64_t> ends_;  // of the leaders' logs, by partition
  std::string fault_;                  // the first error
};

void ClusterReady(SessionContext& ctx) {
  const bool needs_all = ctx.args.size() == 3 && EqualsIgnoreCase(ctx.args[2], "ALL");
  if (ctx.args.size() > 2 && !needs_all) return ctx.Error(engine::kSyntaxError);
  // The nodes that a recovery has left behind may still answer each other.
  if (ctx.core.redirect_after_removal) return ctx.Error(engine::kNodeRemoved);
  const engine::Engine& engine = ctx.core.engine();
  std::vector<uint32_t> led;
  std::vector<uint32_t> lost;
  for (const uint32_t p : engine.map().partition_ids()) {
    const bool has_leader = engine.LeaderOf(p) != raft::kNoNode;
    if (!has_leader && (needs_all || !HasLostMajority(ctx.core, p)))
      return ctx.Error(LacksLeader(engine, p));
    (has_leader ? led : lost).push_back(p);
  }
  if (!engine.in_cluster()) return ctx.reply.Ok();  // it leads them all
  if (led.empty()) return ctx.Error(LacksLeader(engine, lost.front()));
  if (ServicesOf(engine).repairer->AwaitsRestart()) {
    return ctx.Error("CLUSTERDOWN this node has a damaged store, and will restart to replace it");
  }
  // Until then its clients' requests wait.
  if (ctx.core.access().doubts_users()) {
    return ctx.Error("CLUSTERDOWN this node has not learned the cluster's users since its start");
  }
  std::make_shared<ReadyQuestion>(Deferred::Make(ctx))->Ask(led, lost);
}

void ClusterHasleader(engine::ExecContext& ctx) {
  const engine::Engine& engine = ctx.partition().host()->core()->engine();
  int64_t led = 0;
  for (const std::string_view word : ctx.args.subspan(2)) {
    uint64_t id;
    if (!ParseUint64(word, &id) || id > UINT32_MAX) return ctx.Error(engine::kNotInteger);
    // One that this node doesn't know may be a child with a leader.
    const auto partition = static_cast<uint32_t>(id);
    led += !engine.map().Serves(partition) || engine.LeaderOf(partition) != raft::kNoNode;
  }
  ctx.reply.Integer(led);
}

constexpr Row kReadyRows[] = {
    Row("cluster|ready", ClusterReady, -2,
        kNoscript | kLoading | kStale | kNoAuth | kNoMulti | kAllowBusy, "0.2.0", "[ALL]",
        "Says whether this node should get clients; needs no login", "O(N) for N partitions")
        .Tips("nondeterministic_output"),
    Row("cluster|hasleader", ClusterHasleader, -3, kAdmin | kNoscript | kNoMulti | kInternal,
        "0.4.0", "partition [partition ...]",
        "Counts the partitions whose leaders are known; CLUSTER READY asks this",
        "O(N) for N partitions")
        .RunsOn(Route::kMeta),
};

}  // namespace

Rows ReadyRows() { return kReadyRows; }

}  // namespace holdfast::commands
