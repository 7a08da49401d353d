// What a node tells clients of etcd about itself and its cluster.
#include <absl/strings/str_replace.h>
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "admin/info/metrics.h"
#include "admin/services.h"
#include "cluster/topology.h"
#include "engine/engine.h"
#include "etcd/connection.h"
#include "etcd/port.h"
#include "etcd/rights.h"
#include "etcd/services.h"
#include "net/address.h"

namespace holdfast::etcd {
namespace {

// The one whose behaviour this is. Kubernetes asks watches for their progress from 3.5.13 on,
// and kubeadm refuses a version below 3.5.24.
constexpr std::string_view kEtcdVersion = "3.5.24";
constexpr std::string_view kClusterVersion = "3.5.0";

// `done` gets whether the leader of the keyspace has confirmed a read.
void TryLinearizableRead(Call& call, absl::AnyInvocable<void(bool)> done) {
  if (call.port().HasNoLeader(call.prefix())) return done(false);
  // A read of the keyspace would make that, if there is none yet.
  call.Ask(
      {"EXISTS", call.prefix()},
      [done = std::move(done)](const resp::Reply& reply) mutable { done(!reply.is_error()); },
      /*hears_errors=*/true);
}

bool IsLearner(Call& call) {
  const cluster::Cluster* const cluster = commands::ServicesOf(call.core()).cluster;
  const uint64_t own = call.core().engine().identity().node_id;
  return std::ranges::any_of(cluster::TellNodes(cluster, call.connection()),
                             [own](const cluster::ToldNode& node) {
                               return node.id == own && node.state == cluster::NodeState::kJoining;
                             });
}

// Whether the probe that is called has this check of etcd's.
bool HasCheck(const Call& call, std::string_view check) {
  if (call.path() != "/livez" && call.path() != "/readyz") return call.path().ends_with(check);
  return (call.path() == "/readyz" || check == "serializable_read") &&
         !call.HasParameter("exclude", check);
}

void AnswerProbe(Call& call, bool has_read) {
  // Each with its fault. A node ends when it finds damage, and has just looked at its own copy.
  const std::pair<std::string_view, std::string_view> checks[] = {
      {"data_corruption", ""},
      {"serializable_read", ""},
      {"linearizable_read", has_read ? "" : "no leader has confirmed a read"},
      {"non_learner", IsLearner(call) ? "the node is still joining" : ""}};
  std::string lines;
  bool passes = true;
  for (const auto& [check, fault] : checks) {
    if (!HasCheck(call, check)) continue;
    passes &= fault.empty();
    lines += fault.empty() ? fmt::format("[+]{} ok\n", check)
                           : fmt::format("[-]{} failed: {}\n", check, fault);
  }
  if (passes) lines = (call.HasParameter("verbose") ? lines : "") + "ok\n";
  call.AnswerPage(passes ? 200 : 503, "text/plain; charset=utf-8", lines);
}

}  // namespace

void Members(Call& call, pb::Nothing&) {
  pb::MembersResponse response;
  const cluster::Cluster* const cluster = commands::ServicesOf(call.core()).cluster;
  for (const cluster::ToldNode& node : cluster::TellNodes(cluster, call.connection())) {
    pb::Member* const member = response.add_members();
    member->set_id(node.id);
    member->set_name(cluster::FormatId(node.id));
    member->add_peerurls("holdfast://" + net::JoinAddress(node.host, node.cluster_port));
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
    // etcdctl divides by it.
    response.set_dbsize(std::max<int64_t>(static_cast<int64_t>(copy.bytes), 1));
    response.set_dbsizeinuse(response.dbsize());
    response.set_leader(standing.leader());
    response.set_raftindex(copy.committed);
    response.set_raftappliedindex(copy.applied);
    response.set_raftterm(kSteadyTerm);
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
  const bool tells =
      request.action() == pb::AlarmRequest::GET && request.alarm() != pb::Alarm::CORRUPT;
  FindOwnCopy(call, [&call, tells](const OwnCopy& copy) {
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

void CheckHealth(Call& call, pb::HealthRequest& request) {
  // As in etcd, only the server as a whole has a state.
  if (!request.service().empty()) return call.Finish({Code::kNotFound, "unknown service"});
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
  const auto check_room = [&call, answer](bool has_read) {
    if (!has_read) return answer(false);
    FindOwnCopy(call, [&call, answer](const OwnCopy& copy) {
      answer(!copy.has_no_room || call.HasParameter("exclude", "NOSPACE"));
    });
  };
  call.HasParameter("serializable", "true") ? check_room(true)
                                            : TryLinearizableRead(call, check_room);
}

void ProbePage(Call& call, std::string_view) {
  // The look at its own copy needs an answer of each core.
  const auto look = [&call](bool has_read) {
    FindOwnCopy(call, [&call, has_read](const OwnCopy&) { AnswerProbe(call, has_read); });
  };
  HasCheck(call, "linearizable_read") ? TryLinearizableRead(call, look) : look(false);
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
