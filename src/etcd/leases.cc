// The service Lease.
#include <algorithm>
#include <utility>

#include "etcd/connection.h"
#include "etcd/port.h"
#include "etcd/rights.h"
#include "etcd/services.h"

namespace holdfast::etcd {
namespace {

bool AllowsKeys(const Call& call, const pb::TimeToLiveResponse& lease, std::string_view command,
                uint8_t access) {
  return std::ranges::all_of(lease.keys(), [&](const std::string& key) {
    const data::NameRange names = NamesOf(call.prefix(), key, "");
    return Allows(call, command, &names, access);
  });
}

// `room`: for its keys, if they are asked for.
template <typename Done>
void FindLease(Call& call, const pb::Lease& request, Room* room, Done done) {
  const auto find = [&call, request, done] {
    RunStep<pb::TimeToLiveResponse>(call, "TIMETOLIVE", request, done);
  };
  request.keys() ? call.AwaitRoom(room, find) : find();
}

}  // namespace

void Grant(Call& call, pb::GrantRequest& request) {
  Allows(call, "session|open") ? AnswerBy(call, "GRANT", request) : Deny(call);
}

void Revoke(Call& call, pb::Lease& request) {
  if (!Allows(call, "session|close")) return Deny(call);
  const data::NameRange all = NamesOf(call.prefix(), kToTheEnd, kToTheEnd);
  if (Allows(call, "del", &all, engine::kMayWrite)) return AnswerBy(call, "REVOKE", request);
  request.set_keys(true);
  // It gives locks up, and so waits for no other client.
  FindLease(call, request, call.connection().room(),
            [&call, request](int64_t, pb::TimeToLiveResponse& lease) {
              call.LeaveRoom();
              AllowsKeys(call, lease, "del", engine::kMayWrite) ? AnswerBy(call, "REVOKE", request)
                                                                : Deny(call);
            });
}

void KeepAlive(Call& call, pb::Lease& request) {
  if (!Allows(call, "session|keep")) return Deny(call);
  RunStep<pb::LeaseResponse>(call, "KEEPALIVE", request,
                             [&call](int64_t revision, pb::LeaseResponse& lease) {
                               call.Send(revision, lease);
                               call.RequestDone();
                             });
}

void TimeToLive(Call& call, pb::Lease& request) {
  if (!Allows(call, "session|info")) return Deny(call);
  FindLease(call, request, call.port().room(),
            [&call](int64_t revision, pb::TimeToLiveResponse& lease) {
              AllowsKeys(call, lease, "get", engine::kMayRead) ? call.Answer(revision, lease)
                                                               : Deny(call);
            });
}

void Leases(Call& call, pb::Nothing& request) {
  if (!Allows(call, "session|info")) return Deny(call);
  call.AwaitRoom(call.port().room(), [&call, request] { AnswerBy(call, "LEASES", request); });
}

}  // namespace holdfast::etcd
