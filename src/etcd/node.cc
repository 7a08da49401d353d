// What a node tells clients of etcd about itself and its cluster.
#include <absl/strings/str_replace.h>
#include <fmt/format.h>

#include "admin/metrics.h"
#include "admin/services.h"
#include "cluster/topology.h"
#include "engine/engine.h"
#include "etcd/connection.h"
#include "etcd/port.h"
#include "etcd/rights.h"
#include "etcd/services.h"

namespace holdfast::etcd {
namespace {

// The one whose behaviour this is. Kubernetes asks watches for their progress from 3.5.13 on.
constexpr std::string_view kEtcdVersion = "3.5.21";
constexpr std::string_view kClusterVersion = "3.5.0";

}  // namespace

void Members(Call& call, pb::Nothing&) {
  pb::MembersResponse response;
  const cluster::Cluster* const cluster = commands::ServicesOf(call.core()).cluster;
  for (const cluster::ToldNode& node : cluster::TellNodes(cluster, call.connection())) {
    pb::Member* const member = response.add_members();
    member->set_id(node.id);
    member->set_name(cluster::FormatId(node.id));
    const bool v6 = node.host.find(':') != std::string::npos;
    member->add_peerurls(
        fmt::format("holdfast://{}:{}", v6 ? "[" + node.host + "]" : node.host, node.cluster_port));
    if (!node.etcd_url.empty()) member->add_clienturls(node.etcd_url);
    member->set_islearner(node.state == cluster::NodeState::kJoining);
  }
  call.Answer(0, response);
}

void TellStatus(Call& call, pb::Nothing&) {
  FindOwnCopy(call, [&call](const OwnCopy& copy) {
    const engine::PartitionStanding& standing =
        *call.core().engine().map().OfKey(call.prefix()).standing;
    pb::StatusResponse response;
    response.set_version(std::string(kEtcdVersion));
    response.set_dbsize(static_cast<int64_t>(copy.bytes));
    response.set_dbsizeinuse(response.dbsize());
    response.set_leader(standing.leader());
    response.set_raftindex(copy.committed);
    response.set_raftappliedindex(copy.applied);
    response.set_raftterm(std::max<uint64_t>(standing.term.load(std::memory_order_relaxed), 1));
    if (response.leader() == raft::kNoNode) response.add_errors(std::string(kNoLeader.text));
    if (copy.has_no_room) response.add_errors(std::string(kNoSpace.text));
    call.Answer(std::max<int64_t>(copy.revision, 1), response);
  });
}

// An alarm tells what is so now. It goes by itself, so there is nothing to disarm.
void Alarms(Call& call, pb::AlarmRequest& request) {
  if (request.action() == pb::AlarmRequest::ACTIVATE) {
    return call.Finish({Code::kUnimplemented, "this is Holdfast: CLIENT PAUSE holds writes back"});
  }
  FindOwnCopy(call,
              [&call, tells = request.action() == pb::AlarmRequest::GET](const OwnCopy& copy) {
                pb::AlarmResponse response;
                if (tells && copy.has_no_room) {
                  pb::Alarm* const alarm = response.add_alarms();
                  alarm->set_memberid(call.core().engine().identity().node_id);
                  alarm->set_alarm(pb::Alarm::NOSPACE);
                }
                call.Answer(std::max<int64_t>(copy.revision, 1), response);
              });
}

// The store gives room back as it goes.
void Defragment(Call& call, pb::Nothing&) {
  Allows(call, "save") ? AnswerAsOfOwnCopy(call, pb::Done()) : Deny(call);
}

void CheckHealth(Call& call, pb::Nothing&) {
  pb::Health health;
  health.set_status(call.port().HasNoLeader(call.prefix()) ? pb::Health::NOT_SERVING
                                                           : pb::Health::SERVING);
  call.SendAsItIs(health.SerializeAsString());
  call.Finish();
}

void VersionPage(Call& call, std::string_view) {
  call.AnswerPage(
      200, "application/json",
      fmt::format(R"({{"etcdserver":"{}","etcdcluster":"{}"}})", kEtcdVersion, kClusterVersion));
}

void HealthPage(Call& call, std::string_view) {
  const auto answer = [&call](bool is_well) {
    call.AnswerPage(is_well ? 200 : 503, "application/json",
                    fmt::format(R"({{"health":"{}"}})", is_well));
  };
  if (call.port().HasNoLeader(call.prefix())) return answer(false);
  // A read that the leader confirms. One of the keyspace would make that, if there is none yet.
  call.Ask(
      {"EXISTS", call.prefix()},
      [&call, answer](const resp::Reply& reply) {
        if (reply.is_error()) return answer(false);
        FindOwnCopy(call, [answer](const OwnCopy& copy) { answer(!copy.has_no_room); });
      },
      /*hears_errors=*/true);
}

void MetricsPage(Call& call, std::string_view) {
  call.AwaitRoom(call.connection().room(), [&call] {
    commands::WriteMetrics(call.core(), call.WhileAlive([&call](const std::string& text) {
      call.AnswerPage(200, "text/plain; version=0.0.4; charset=utf-8",
                      absl::StrReplaceAll(text, {{"holdfast_server_", "etcd_server_"},
                                                 {"holdfast_disk_", "etcd_disk_"},
                                                 {"holdfast_network_", "etcd_network_"}}));
    }));
  });
}

}  // namespace holdfast::etcd
