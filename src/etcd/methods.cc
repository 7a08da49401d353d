#include "etcd/methods.h"

#include <absl/container/flat_hash_map.h>

#include "etcd/services.h"

namespace holdfast::etcd {
namespace {

template <typename Request>
Request RequestOf(void (*)(Call&, Request&));

template <auto run>
void ReadAndRun(Call& call, std::string_view message) {
  decltype(RequestOf(run)) request;
  request.ParseFromArray(message.data(), static_cast<int>(message.size()))
      ? run(call, request)
      : call.Finish(kUnreadable);
}

// How a call goes.
constexpr Method kOnce{};
constexpr Method kOpen{.is_open = true};
constexpr Method kReads{.may_read_own_copy = true};
constexpr Method kWaits{.lasts = true};
constexpr Method kTells{.lasts = true, .has_responses = true};
constexpr Method kInOrder{.lasts = true, .has_responses = true, .at_once = 1};
constexpr Method kPipelined{.lasts = true, .has_responses = true, .at_once = 256};

template <auto run, typename Response = pb::Done>
constexpr Method Row(std::string_view grpc, std::string_view http, Method method = kOnce) {
  method.grpc = grpc;
  method.http = http;
  method.request = decltype(RequestOf(run))::descriptor;
  method.response = Response::descriptor;
  method.take = ReadAndRun<run>;
  return method;
}

constexpr Method PageRow(std::string_view path, void (*take)(Call&, std::string_view)) {
  return {.http = path, .take = take, .is_open = true};
}

void RefuseMembers(Call& call, pb::Nothing&) {
  call.Finish(
      {Code::kUnimplemented,
       "this is Holdfast: a node comes by its option join, and goes by CLUSTER REMOVENODE"});
}
void RefuseSnapshot(Call& call, pb::Nothing&) {
  call.Finish({Code::kUnimplemented, "this is Holdfast: holdfast --backup makes a backup"});
}
void RefuseMoveLeader(Call& call, pb::Nothing&) {
  call.Finish({Code::kUnimplemented, "this is Holdfast: CLUSTER TRANSFER has a node lead"});
}

// clang-format off
constexpr Method kMethods[] = {
    Row<Range, pb::RangeResponse>("/etcdserverpb.KV/Range", "/kv/range", kReads),
    Row<Put, pb::PutResponse>("/etcdserverpb.KV/Put", "/kv/put"),
    Row<Delete, pb::DeleteResponse>("/etcdserverpb.KV/DeleteRange", "/kv/deleterange"),
    Row<Txn, pb::TxnResponse>("/etcdserverpb.KV/Txn", "/kv/txn"),
    Row<Compact>("/etcdserverpb.KV/Compact", "/kv/compaction"),
    Row<Import>("/holdfast.KV/Import", "/holdfast/import"),

    Row<Watch, pb::WatchResponse>("/etcdserverpb.Watch/Watch", "/watch", kInOrder),

    Row<Grant, pb::LeaseResponse>("/etcdserverpb.Lease/LeaseGrant", "/lease/grant"),
    Row<Revoke>("/etcdserverpb.Lease/LeaseRevoke", "/lease/revoke"),
    Row<KeepAlive, pb::LeaseResponse>("/etcdserverpb.Lease/LeaseKeepAlive", "/lease/keepalive", kPipelined),
    Row<TimeToLive, pb::TimeToLiveResponse>("/etcdserverpb.Lease/LeaseTimeToLive", "/lease/timetolive"),
    Row<Leases, pb::LeasesResponse>("/etcdserverpb.Lease/LeaseLeases", "/lease/leases"),

    Row<Lock, pb::LockResponse>("/v3lockpb.Lock/Lock", "/lock/lock", kWaits),
    Row<Unlock>("/v3lockpb.Lock/Unlock", "/lock/unlock"),
    Row<Campaign, pb::CampaignResponse>("/v3electionpb.Election/Campaign", "/election/campaign", kWaits),
    Row<Proclaim>("/v3electionpb.Election/Proclaim", "/election/proclaim"),
    Row<Resign>("/v3electionpb.Election/Resign", "/election/resign"),
    Row<Leader, pb::LeaderResponse>("/v3electionpb.Election/Leader", "/election/leader"),
    Row<Observe, pb::LeaderResponse>("/v3electionpb.Election/Observe", "/election/observe", kTells),

    Row<Members, pb::MembersResponse>("/etcdserverpb.Cluster/MemberList", "/cluster/member/list", kOpen),
    Row<RefuseMembers>("/etcdserverpb.Cluster/MemberAdd", "/cluster/member/add"),
    Row<RefuseMembers>("/etcdserverpb.Cluster/MemberRemove", "/cluster/member/remove"),
    Row<RefuseMembers>("/etcdserverpb.Cluster/MemberUpdate", "/cluster/member/update"),
    Row<RefuseMembers>("/etcdserverpb.Cluster/MemberPromote", "/cluster/member/promote"),

    Row<TellStatus, pb::StatusResponse>("/etcdserverpb.Maintenance/Status", "/maintenance/status", kOpen),
    Row<Alarms, pb::AlarmResponse>("/etcdserverpb.Maintenance/Alarm", "/maintenance/alarm", kOpen),
    Row<Defragment>("/etcdserverpb.Maintenance/Defragment", "/maintenance/defragment"),
    Row<HashKeys, pb::HashResponse>("/etcdserverpb.Maintenance/Hash", "/maintenance/hash"),
    Row<HashKeys, pb::HashResponse>("/etcdserverpb.Maintenance/HashKV", "/maintenance/hashkv"),
    Row<RefuseSnapshot>("/etcdserverpb.Maintenance/Snapshot", "/maintenance/snapshot"),
    Row<RefuseMoveLeader>("/etcdserverpb.Maintenance/MoveLeader", "/maintenance/transfer-leadership"),
    Row<CheckHealth, pb::Health>("/grpc.health.v1.Health/Check", "/health", kOpen),

    Row<Authenticate, pb::TokenResponse>("/etcdserverpb.Auth/Authenticate", "/auth/authenticate", kOpen),
    Row<AuthStatus, pb::AuthStatusResponse>("/etcdserverpb.Auth/AuthStatus", "/auth/status", kOpen),
    Row<EnableAuth>("/etcdserverpb.Auth/AuthEnable", "/auth/enable"),
    Row<DisableAuth>("/etcdserverpb.Auth/AuthDisable", "/auth/disable"),
    Row<AddUser>("/etcdserverpb.Auth/UserAdd", "/auth/user/add"),
    Row<GetUser, pb::RolesResponse>("/etcdserverpb.Auth/UserGet", "/auth/user/get"),
    Row<ListUsers, pb::UsersResponse>("/etcdserverpb.Auth/UserList", "/auth/user/list"),
    Row<DeleteUser>("/etcdserverpb.Auth/UserDelete", "/auth/user/delete"),
    Row<ChangePassword>("/etcdserverpb.Auth/UserChangePassword", "/auth/user/changepw"),
    Row<GrantRole>("/etcdserverpb.Auth/UserGrantRole", "/auth/user/grant"),
    Row<RevokeRole>("/etcdserverpb.Auth/UserRevokeRole", "/auth/user/revoke"),
    Row<AddRole>("/etcdserverpb.Auth/RoleAdd", "/auth/role/add"),
    Row<GetRole, pb::RoleResponse>("/etcdserverpb.Auth/RoleGet", "/auth/role/get"),
    Row<ListRoles, pb::RolesResponse>("/etcdserverpb.Auth/RoleList", "/auth/role/list"),
    Row<DeleteRole>("/etcdserverpb.Auth/RoleDelete", "/auth/role/delete"),
    Row<GrantPermission>("/etcdserverpb.Auth/RoleGrantPermission", "/auth/role/grant"),
    Row<RevokePermission>("/etcdserverpb.Auth/RoleRevokePermission", "/auth/role/revoke"),

    PageRow("/version", VersionPage),
    PageRow("/health", HealthPage),
    PageRow("/livez", ProbePage),
    PageRow("/livez/serializable_read", ProbePage),
    PageRow("/readyz", ProbePage),
    PageRow("/readyz/data_corruption", ProbePage),
    PageRow("/readyz/serializable_read", ProbePage),
    PageRow("/readyz/linearizable_read", ProbePage),
    PageRow("/readyz/non_learner", ProbePage),
    PageRow("/metrics", MetricsPage),
};
// clang-format on

using MethodsByPath = absl::flat_hash_map<std::string, const Method*>;

MethodsByPath ByPath(bool of_grpc) {
  MethodsByPath all;
  for (const Method& method : kMethods) {
    if (of_grpc != method.is_page()) all.emplace(of_grpc ? method.grpc : method.http, &method);
    if (of_grpc || method.is_page()) continue;
    for (const std::string version : {"/v3", "/v3beta", "/v3alpha"}) {
      all.emplace(version + std::string(method.http), &method);
      if (method.http.starts_with("/lease/"))
        all.emplace(version + "/kv" + std::string(method.http), &method);
    }
  }
  return all;
}

const Method* FindIn(const MethodsByPath& all, std::string_view path) {
  const auto it = all.find(absl::string_view(path.data(), path.size()));
  return it == all.end() ? nullptr : it->second;
}

}  // namespace

const Method* FindGrpcMethod(std::string_view path) {
  static const MethodsByPath all = ByPath(/*of_grpc=*/true);
  return FindIn(all, path);
}

const Method* FindHttpMethod(std::string_view path) {
  static const MethodsByPath all = ByPath(/*of_grpc=*/false);
  return FindIn(all, path);
}

}  // namespace holdfast::etcd
