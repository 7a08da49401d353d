// ETCD on leases, which are sessions whose number is the lease's id (data/session_keys.h).
#include <algorithm>
#include <string>
#include <vector>

#include "etcd/handlers.h"
#include "etcd/store.h"
#include "request/key_events.h"

namespace holdfast::etcd {
namespace {

constexpr int64_t kShortestLeaseS = 2;  // as etcd's

int64_t GrantedMs(const engine::Key& lease) {
  data::LockValue value;
  CHECK(data::DecodeLock(lease.object->value(), &value));
  return static_cast<int64_t>(value.lease_ms);
}

void ApplyGrant(engine::ExecContext& ctx) {
  Store store(ctx);
  pb::GrantRequest request;
  if (!store.Open(&request)) return;
  if (request.ttl() > kLongestLeaseS) return store.Fail(kLeaseTooLong);
  if (request.id() < 0)
    return store.Fail({Code::kInvalidArgument, "a lease's ID can't be negative"});
  pb::LeaseResponse response;
  response.set_id(request.id() != 0 ? request.id() : static_cast<int64_t>(ctx.NewToken()));
  response.set_ttl(std::max(request.ttl(), kShortestLeaseS));
  store.PutLease(response.id(), response.ttl(), /*may_exist=*/false) ? store.Reply(response)
                                                                     : store.Fail(kLeaseExists);
}

void ApplyRevoke(engine::ExecContext& ctx) {
  Store store(ctx);
  pb::Lease request;
  if (!store.Open(&request)) return;
  engine::Key lease = store.FindLease(request.id());
  if (!lease) return store.Fail(kNoLease);
  ctx.Delete(&lease);
  ctx.Notify(lease, engine::kGenericEvents, "close");
  store.Reply(pb::Done());
}

void ApplyKeepAlive(engine::ExecContext& ctx) {
  Store store(ctx);
  pb::Lease request;
  if (!store.Open(&request)) return;
  pb::LeaseResponse response;
  response.set_id(request.id());
  if (const engine::Key lease = store.FindLease(request.id())) {
    ctx.RenewLease(lease, 0, GrantedMs(lease));
    response.set_ttl(GrantedMs(lease) / 1000);
  }
  store.Reply(response);
}

void ApplyTimeToLive(engine::ExecContext& ctx) {
  Store store(ctx);
  pb::Lease request;
  if (!store.Open(&request)) return;
  pb::TimeToLiveResponse response;
  response.set_id(request.id());
  response.set_ttl(-1);
  const engine::Key lease = store.FindLease(request.id());
  if (!lease) return store.Reply(response);
  // Rounded down, and some time has passed since it was granted.
  response.set_ttl(std::max<int64_t>(ctx.LeaseRemainingMs(lease) - 1, 0) / 1000);
  response.set_grantedttl(GrantedMs(lease) / 1000);
  for (const engine::Key& key :
       request.keys() ? ctx.KeysOfSession(lease) : std::vector<engine::Key>()) {
    if (key.db == ctx.db() && key.hashed.key.starts_with(store.prefix)) {
      response.add_keys(std::string(key.hashed.key.substr(store.prefix.size())));
    }
  }
  store.Reply(response);
}

void ApplyLeases(engine::ExecContext& ctx) {
  Store store(ctx);
  pb::Nothing request;
  if (!store.Open(&request)) return;
  pb::LeasesResponse response;
  for (const auto& [place, session] : store.partition().keyspace().sessions()) {
    const auto id = static_cast<int64_t>(data::ChosenNumberOf(session->key(), session->value()));
    if (id != 0 && session->key() == LeaseName(store.prefix, id)) response.add_leases()->set_id(id);
  }
  store.Reply(response);
}

constexpr commands::Row kLeaseRows[] = {
    EtcdRow("etcd|grant", engine::kWrite | engine::kDenyOom, ApplyGrant, "Runs etcd's LeaseGrant"),
    EtcdRow("etcd|revoke", engine::kWrite, ApplyRevoke, "Runs etcd's LeaseRevoke"),
    EtcdRow("etcd|keepalive", engine::kWrite, ApplyKeepAlive, "Runs etcd's LeaseKeepAlive")
        .Traits(engine::kKeepsLeases)
        .SafeToRepeat(engine::AlwaysSafe),
    EtcdRow("etcd|timetolive", engine::kReadonly, ApplyTimeToLive, "Runs etcd's LeaseTimeToLive"),
    EtcdRow("etcd|leases", engine::kReadonly, ApplyLeases, "Runs etcd's LeaseLeases"),
};

}  // namespace

commands::Rows LeaseRows() { return kLeaseRows; }

}  // namespace holdfast::etcd
