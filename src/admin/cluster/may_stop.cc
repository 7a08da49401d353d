// CLUSTER MAYSTOP: whether every group would keep its majority without this node, and every
// partition that it leads has a successor that can answer searches.
//
// Each group's leader is asked. It counts the other voters that answer it, and have its log as of
// the first question. So a voter that catches up, or whose disk hangs, doesn't count. A voter
// under load is always a little behind, and is given a moment.
#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "admin/cluster/node_errors.h"
#include "admin/deferred.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "cluster/cluster.h"
#include "dispatch/partition_askers.h"
#include "raft/quorum.h"
#include "request/errors.h"

namespace holdfast::commands {
namespace {

constexpr uint64_t kMayStopWaitMs = 1000;
constexpr uint64_t kMayStopAskAgainMs = 50;

std::string NameInErrors(const engine::SlotMap& map, uint32_t group) {
  if (group == map.meta().id) return "the group meta";
  return fmt::format("partition {}", map.Get(group).number);
}

// Asks the group's leader until that can spare this node. Meanwhile `doubt` is the error for the
// client, and at the end it is empty.
engine::Task<> AwaitConsent(engine::InternalClient& asker, uint32_t group, std::string* doubt) {
  const engine::Engine& engine = asker.core->engine();
  const std::string name = NameInErrors(engine.map(), group);
  const std::string node = cluster::FormatId(engine.identity().node_id);
  *doubt = "CLUSTERDOWN " + name + " has no leader that answers";
  int64_t index = 0;
  while (true) {
    const resp::Reply reply = co_await asker.Ask(
        {"cluster", "canspare", std::to_string(group), node, std::to_string(index)});
    if (reply.elements.size() == 2) {
      index = reply.elements[0].integer;
      *doubt = reply.elements[1].string;
    } else {
      index = 0;
      *doubt = "TRYAGAIN the leader of " + name + " can't tell now: " + reply.string;
    }
    if (doubt->empty()) co_return;
    co_await engine::Sleep(*asker.core, kMayStopAskAgainMs);
  }
}

engine::Task<> AnswerMaystop(std::shared_ptr<Deferred> deferred, std::vector<uint32_t> groups) {
  engine::PartitionAskers askers(&deferred->home());
  std::map<uint32_t, std::string> doubts;  // by group
  std::vector<engine::Task<>> questions;
  for (const uint32_t id : groups)
    questions.push_back(AwaitConsent(askers.Of(id), id, &doubts[id]));
  co_await engine::Within(deferred->home(), kMayStopWaitMs, engine::All(std::move(questions)));
  for (const auto& [id, doubt] : doubts) {
    if (!doubt.empty()) co_return deferred->FinishError(doubt);
  }
  deferred->FinishOk();
}

void ClusterMaystop(engine::SessionContext& ctx) {
  const engine::Engine& engine = ctx.core.engine();
  if (ctx.core.redirect_after_removal) return ctx.reply.Ok();
  if (!engine.in_cluster()) return ctx.Error("NOQUORUM this node is alone, and has the only copy");
  const cluster::View& view = ServicesOf(engine).cluster->view(ctx.core);
  std::vector<uint32_t> groups;
  for (const engine::SlotMap::Row& row : engine.map().groups()) {
    // A partition that other nodes have lost is no reason to keep this one.
    const cluster::PartitionRecord& record = view.RecordOf(row.id);
    const bool is_elsewhere = !record.voters.empty() && !record.Has(engine.identity().node_id);
    if (!is_elsewhere || engine.LeaderOf(row.id) != raft::kNoNode) groups.push_back(row.id);
  }
  ctx.core.Spawn(AnswerMaystop(Deferred::Make(ctx), std::move(groups)));
}

// Why the leader can't count on this voter for the entry `index`; empty: it can.
std::string_view WhyVoterFails(const engine::Core& core, const raft::Group& group,
                               raft::NodeId voter, uint64_t index) {
  const cluster::Cluster& all = *ServicesOf(core).cluster;
  if (all.IsEnding(core, voter)) return "is stopping";
  // It confirms writes only until its ballast is used up.
  const auto& reports = all.view(core).plans.reports;
  if (reports.contains(voter) && reports.at(voter).room == 0) return "has a full disk";
  const std::optional<raft::PeerStatus> status = group.StatusOf(voter);
  if (!status.has_value()) return {};  // the leader itself
  if (!status->active || !core.Reaches(voter)) return "doesn't answer";
  return status->snapshot || status->match < index ? "is behind" : "";
}

// Why these voters have no majority without `node`; empty: they have, or it isn't among them.
std::string WhyNeeded(const engine::Core& core, const raft::Group& group,
                      const std::vector<raft::NodeId>& voters, raft::NodeId node, uint64_t index) {
  if (!cluster::Contains(voters, node)) return {};
  size_t left = 0;
  std::string faults;
  for (const raft::NodeId voter : voters) {
    if (voter == node) continue;
    const std::string_view fault = WhyVoterFails(core, group, voter, index);
    if (fault.empty()) {
      ++left;
    } else {
      faults += fmt::format("; node {} {}", cluster::FormatId(voter), fault);
    }
  }
  const size_t needed = raft::MajorityOf(voters.size());
  if (left >= needed) return {};
  return fmt::format("needs {} of its {} voters, and would have {} without this node{}", needed,
                     voters.size(), left, faults);
}

// The error for a node that the group needs now; empty: it doesn't.
std::string RefusalOfStop(const engine::Core& core, engine::Partition& partition, raft::NodeId node,
                          uint64_t index) {
  const raft::Group& group = partition.replica()->group();
  const std::string name = NameInErrors(core.engine().map(), partition.id());
  std::string reason = WhyNeeded(core, group, group.membership().voters, node, index);
  if (reason.empty()) reason = WhyNeeded(core, group, group.membership().outgoing, node, index);
  if (!reason.empty()) return fmt::format("NOQUORUM {} {}", name, reason);
  if (node != group.self()) return {};
  const cluster::Cluster& all = *ServicesOf(core).cluster;
  const raft::NodeId successor = all.LastingSuccessor(core, &partition);
  if (successor == raft::kNoNode || !all.LacksIndexes(core, partition, successor)) return {};
  return fmt::format("TRYAGAIN node {} would lead {}, and is still building its search indexes",
                     cluster::FormatId(successor), name);
}

// CLUSTER CANSPARE partition node-id index. The index 0 stands for the end of the log. The reply
// has the index, and the error for CLUSTER MAYSTOP, or an empty string. CLUSTER READY asks for
// the index, too.
void ClusterCanspare(engine::ExecContext& ctx) {
  raft::NodeId node;
  int64_t asked;
  if (!cluster::ParseId(ctx.args[3], &node)) return ctx.Error(kBadId);
  if (!ctx.ParseInt(4, &asked)) return;
  // This command runs on its partition's own thread, never under a core lock.
  engine::CoreState& state = *ctx.partition().host()->core();
  const engine::Core& core = state.engine().core(state.number());
  const raft::Group& group = ctx.partition().replica()->group();
  const uint64_t index =
      asked > 0 ? std::min(static_cast<uint64_t>(asked), group.last_index()) : group.last_index();
  ctx.reply.Array(2);
  ctx.reply.Integer(static_cast<int64_t>(index));
  ctx.reply.Bulk(RefusalOfStop(core, ctx.partition(), node, index));
}

constexpr Row kMayStopRows[] = {
    Row("cluster|maystop", ClusterMaystop, 2, kAdmin | kNoscript | kNoMulti | kAllowBusy, "0.5.0",
        "", "Says whether the cluster would keep its majorities and searches without this node",
        "O(N) for N partitions")
        .Tips("nondeterministic_output"),
    Row("cluster|canspare", ClusterCanspare, 5,
        kAdmin | kNoscript | kNoMulti | kAllowBusy | kInternal, "0.5.0", "partition node-id index",
        "Says whether a group can do without a node; CLUSTER MAYSTOP asks this",
        "O(N) for N voters")
        .RunsOn(Route::kPartition),
};

}  // namespace

Rows MayStopRows() { return kMayStopRows; }

}  // namespace holdfast::commands
