// What the rows of methods.cc run, by file. Each finishes its call, at once or later. Loop thread
// of the call's core.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <string>
#include <string_view>

#include "etcd/call.h"
#include "etcd/keys.h"

namespace holdfast::etcd {

// ---- kv.cc
void Range(Call& call, pb::RangeRequest& request);
void Put(Call& call, pb::PutRequest& request);
void Delete(Call& call, pb::DeleteRequest& request);
void Txn(Call& call, pb::TxnRequest& request);
void Compact(Call& call, pb::AtRevision& request);
void Import(Call& call, pb::ImportRequest& request);
// For other services. An error finishes the call.
// ETCD `step` (etcd/handlers.h), whose response is the call's.
void AnswerBy(Call& call, std::string step, const google::protobuf::MessageLite& request);
// ETCD `step`. `done` gets revision and response.
template <typename Response, typename Done>
void RunStep(Call& call, std::string step, const google::protobuf::MessageLite& request,
             Done done) {
  call.Ask({"ETCD", std::move(step), call.prefix(), request.SerializeAsString()},
           [&call, done = std::move(done)](const resp::Reply& reply) mutable {
             Response response;
             if (!response.ParseFromString(reply.elements[1].string)) return call.Finish(kInDoubt);
             done(reply.elements[0].integer, response);
           });
}
// A transaction as the client might have sent it.
using TxnDone = absl::AnyInvocable<void(int64_t revision, pb::TxnResponse& response)>;
void RunTxn(Call& call, pb::TxnRequest request, TxnDone done);
// Gets a revision that no acknowledged write is above.
void FindRevision(Call& call, absl::AnyInvocable<void(int64_t)> done);

// ---- past.cc: from this node's own copy
// REQUIRES: the range has a revision.
void ReadPast(Call& call, const pb::RangeRequest& range,
              absl::AnyInvocable<void(pb::RangeResponse&)> done);
// What this node has of the call's keyspace.
struct OwnCopy {
  int64_t revision = 0;  // 0: it has none
  int64_t compacted = 0;
  uint64_t bytes = 0;
  uint64_t committed = 0;  // entries of the log
  uint64_t applied = 0;
  bool has_no_room = false;
};
void FindOwnCopy(Call& call, absl::AnyInvocable<void(const OwnCopy&)> done);
// For what isn't about keys, and needs no leader.
void AnswerAsOfOwnCopy(Call& call, const google::protobuf::MessageLite& response);
void HashKeys(Call& call, pb::AtRevision& request);

// ---- watches.cc
void Watch(Call& call, pb::WatchRequest& request);

// ---- leases.cc
void Grant(Call& call, pb::GrantRequest& request);
void Revoke(Call& call, pb::Lease& request);
void KeepAlive(Call& call, pb::Lease& request);
void TimeToLive(Call& call, pb::Lease& request);
void Leases(Call& call, pb::Nothing& request);

// ---- locks.cc
void Lock(Call& call, pb::Claim& request);
void Unlock(Call& call, pb::UnlockRequest& request);
void Campaign(Call& call, pb::Claim& request);
void Proclaim(Call& call, pb::AsLeader& request);
void Resign(Call& call, pb::AsLeader& request);
void Leader(Call& call, pb::Claim& request);
void Observe(Call& call, pb::Claim& request);

// ---- node.cc
void Members(Call& call, pb::Nothing& request);
void TellStatus(Call& call, pb::Nothing& request);
void Alarms(Call& call, pb::AlarmRequest& request);
void Defragment(Call& call, pb::Nothing& request);
void CheckHealth(Call& call, pb::HealthRequest& request);
void VersionPage(Call& call, std::string_view);
void HealthPage(Call& call, std::string_view);
// /livez and /readyz, and each of their checks by itself.
void ProbePage(Call& call, std::string_view);
void MetricsPage(Call& call, std::string_view);

// ---- users.cc
void Authenticate(Call& call, pb::Named& request);
void AuthStatus(Call& call, pb::Nothing& request);
void EnableAuth(Call& call, pb::Nothing& request);
void DisableAuth(Call& call, pb::Nothing& request);
void AddUser(Call& call, pb::Named& request);
void GetUser(Call& call, pb::Named& request);
void ListUsers(Call& call, pb::Nothing& request);
void DeleteUser(Call& call, pb::Named& request);
void ChangePassword(Call& call, pb::Named& request);
void GrantRole(Call& call, pb::GrantRoleRequest& request);
void RevokeRole(Call& call, pb::RevokeRoleRequest& request);
void AddRole(Call& call, pb::Named& request);
void GetRole(Call& call, pb::RoleRequest& request);
void ListRoles(Call& call, pb::Nothing& request);
void DeleteRole(Call& call, pb::RoleRequest& request);
void GrantPermission(Call& call, pb::GrantPermissionRequest& request);
void RevokePermission(Call& call, pb::RoleRequest& request);

}  // namespace holdfast::etcd
