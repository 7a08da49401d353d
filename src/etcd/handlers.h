// ETCD: what the etcd port has the leader of a keyspace do, each in one piece. Only nodes may run
// it; the port has checked request and rights. Loop thread of the partition's core.
//
//     ETCD subcommand prefix message  ──▶  revision, message, whether a past is missing
//
// Messages are those of etcd.proto, a response without its header. The past is read at the client's
// own node: a Range of it is answered with the count kInThePast. Errors are those of etcd/errors.h.
#pragma once

#include <cstdint>
#include <string_view>

namespace holdfast::engine {
class ExecContext;
}

namespace holdfast::etcd {

inline constexpr int64_t kInThePast = -1;
// The keyspace lacks its history, or its first revision.
inline constexpr std::string_view kNotMade = "ERR this keyspace of etcd isn't made yet";

void ApplyRange(engine::ExecContext& ctx);
void ApplyPut(engine::ExecContext& ctx);
void ApplyDelete(engine::ExecContext& ctx);
void ApplyTxn(engine::ExecContext& ctx);
void ApplyCompact(engine::ExecContext& ctx);
// Also what gives a keyspace its first revision: an empty etcd is at 1.
void ApplyImport(engine::ExecContext& ctx);

void ApplyGrant(engine::ExecContext& ctx);
void ApplyRevoke(engine::ExecContext& ctx);
void ApplyKeepAlive(engine::ExecContext& ctx);
void ApplyTimeToLive(engine::ExecContext& ctx);
void ApplyLeases(engine::ExecContext& ctx);

}  // namespace holdfast::etcd
