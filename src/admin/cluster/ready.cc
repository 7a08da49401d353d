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
  if (!view.plans.has_places()) return false;
  const std::vector<raft::NodeId>& voters = view.RecordOf(partition).voters;
  const auto reaches = [&core](raft::NodeId id) {
    return id == core.engine().identity().node_id || core.Reaches(id);
  };
  return !voters.empty() && 2 * std::ranges::count_if(voters, reaches) <= std::ssize(voters);
}

struct LeadersAnswers {
  size_t missing = 0;
  std::map<uint32_t, uint64_t> ends;  // of the leaders' logs, by partition
  std::string fault;                  // the first error; empty: none

  void Note(std::string_view error) {
    --missing;
    if (fault.empty()) fault = error;
  }
};

// A leader answers when a majority has confirmed that it leads.
engine::Task<> AskForLogEnd(engine::InternalClient& asker, uint32_t partition,
                            LeadersAnswers* answers) {
  // This question waits neither for a script nor for a write, which a full disk may hold up. Of its
  // answer only the index counts.
  const std::string node = cluster::FormatId(asker.core->engine().identity().node_id);
  const resp::Reply reply =
      co_await asker.Ask({"cluster", "canspare", std::to_string(partition), node, "0"});
  if (reply.elements.size() == 2) {
    answers->ends[partition] = static_cast<uint64_t>(reply.elements[0].integer);
  }
  const bool is_there = !reply.is_error() || reply.string == engine::kReshaped;
  answers->Note(is_there ? "" : reply.string);
}

// Asks the meta group's leader whether it knows no leader of these partitions either.
engine::Task<> ConfirmLost(engine::InternalClient& asker, const std::vector<uint32_t>& lost,
                           LeadersAnswers* answers) {
  const std::string fault = LacksLeader(asker.core->engine(), lost.front());
  std::vector<std::string> words = {"cluster", "hasleader"};
  for (const uint32_t partition : lost) words.push_back(std::to_string(partition));
  const resp::Reply reply = co_await asker.Ask(std::move(words));
  answers->Note(reply.is_error() || reply.integer > 0 ? fault : "");
}

engine::Task<> AwaitOwnCopies(Core& home, std::map<uint32_t, uint64_t> ends) {
  const auto has_all = [ends](Core& core) {
    return std::ranges::all_of(core.partitions(), [&ends](const auto& one) {
      const auto it = ends.find(one->id());
      if (it == ends.end()) return true;
      if (one->awaits_repair()) return false;
      if (!one->has_copy()) return true;
      return (one->ready() || one->applied_index() >= it->second) && !one->indexes().IsBuilding();
    });
  };
  // A node with a full disk never catches up, and passes its clients' requests on all the same.
  while (!home.engine().counters().has_caught_up && !home.DiskIsFull()) {
    const std::vector<bool> cores = co_await home.engine().Gather<bool>(home, has_all);
    if (std::ranges::contains(cores, false)) {
      co_await engine::Sleep(home, kCaughtUpLookMs);
    } else {
      home.engine().counters().has_caught_up = true;
    }
  }
}

// `lost`: the partitions that aren't among `led`.
engine::Task<> AwaitReadiness(Core& home, std::vector<uint32_t> led, std::vector<uint32_t> lost,
                              LeadersAnswers* answers) {
  engine::PartitionAskers askers(&home);
  std::vector<engine::Task<>> questions;
  for (const uint32_t id : led) questions.push_back(AskForLogEnd(askers.Of(id), id, answers));
  if (!lost.empty()) {
    questions.push_back(ConfirmLost(askers.Of(home.engine().map().meta().id), lost, answers));
  }
  answers->missing = questions.size();
  co_await engine::All(std::move(questions));
  if (answers->fault.empty()) co_await AwaitOwnCopies(home, answers->ends);
}

engine::Task<> AnswerReady(std::shared_ptr<Deferred> deferred, std::vector<uint32_t> led,
                           std::vector<uint32_t> lost) {
  Core& home = deferred->home();
  LeadersAnswers answers;
  const bool is_in_time =
      co_await engine::Within(home, kReadyWaitMs, AwaitReadiness(home, led, lost, &answers));
  if (is_in_time) {
    answers.fault.empty() ? deferred->FinishOk() : deferred->FinishError(answers.fault);
  } else if (answers.missing > 0) {
    deferred->FinishError("CLUSTERDOWN " + std::to_string(answers.missing) +
                          " partitions have a leader that doesn't answer");
  } else {
    deferred->FinishError(
        "CLUSTERDOWN this node is still catching up with the leaders, or building its search "
        "indexes");
  }
}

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
  ctx.core.Spawn(AnswerReady(Deferred::Make(ctx), std::move(led), std::move(lost)));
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
