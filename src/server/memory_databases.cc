#include "server/memory_databases.h"

#include <string>
#include <vector>

#include "base/log.h"
#include "cluster/meta/named.h"
#include "dispatch/internal_client.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "server/stored_databases.h"

namespace holdfast::server {
namespace {

constexpr uint64_t kAskAgainMs = 10;
constexpr uint64_t kLookAgainMs = 500;

void LogInMemory(const engine::Config& config, uint32_t db) {
  LogNotice("database {} is in memory only: a restart or a failover empties it", db);
  if (db != 0 || config.etcd_port == 0) return;
  LogWarning(
      "the etcd port doesn't work while database 0 is in memory only: send FLUSHDB DISK in that "
      "database");
}

// A node learns the modes from the log, which it may get long after its start. So this goes on for
// as long as the core runs. `logged`: the bits of the databases that the log says are in memory.
void LogDatabasesInMemory(engine::Core* core, uint32_t logged) {
  const uint32_t in_memory = core->engine().DatabasesInMemory();
  if (logged == 0 && core->config().all_databases_in_memory &&
      in_memory == core->config().MemoryDatabases()) {
    LogNotice("all databases are in memory only: a restart or a failover empties them");
    logged = in_memory;
  }
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    if (((in_memory ^ logged) >> db & 1) == 0) continue;
    if ((in_memory >> db & 1) != 0) {
      LogInMemory(core->config(), db);
    } else {
      LogNotice("database {} is durable again", db);
    }
  }
  core->RunAfter(kLookAgainMs, [core, in_memory] { LogDatabasesInMemory(core, in_memory); });
}

// Of these databases, the ones in which a leader finds a key.
engine::Task<uint32_t> ThoseWithKeys(engine::Core& core, uint32_t databases) {
  engine::InternalClient client(&core);
  const std::vector<std::string> request = {"RANDOMKEY"};
  uint32_t with_keys = 0;
  for (client.db = 0; client.db < data::kLogicalDatabases; ++client.db) {
    if ((databases >> client.db & 1) == 0) continue;
    const resp::Reply reply = co_await client.Ask(request);
    if (reply.is_error()) break;  // FLUSHDB will wait for leaders, and find the keys
    if (!reply.is_null()) with_keys |= 1u << client.db;
  }
  co_return with_keys;
}

engine::Task<Status> PutInMemory(engine::Core& core, uint32_t databases) {
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    if ((databases >> db & 1) == 0) continue;
    const Status status = co_await cluster::FlushDatabase(core, db, "MEMORY", "IFEMPTY");
    if (status.ok()) continue;
    if (status.message().contains("has keys on disk")) co_return HasKeysOnDisk(db);
    co_return Status::InvalidArgument(fmt::format(
        "memory-databases names database {}, which can't be in memory: {}", db, status.message()));
  }
  co_return Status::Ok();
}

}  // namespace

engine::Task<Status> CheckMemoryDatabases(engine::Core& core) {
  const uint32_t on_disk = core.config().MemoryDatabases() & ~core.engine().DatabasesInMemory();
  // This node's map may be behind, so the leaders decide.
  const uint32_t with_keys = co_await ThoseWithKeys(core, on_disk);
  co_return co_await PutInMemory(core, with_keys);
}

engine::Task<Status> ApplyMemoryDatabases(engine::Core& core, cluster::Named* named) {
  while (core.access().doubts_users()) co_await engine::Sleep(core, kAskAgainMs);
  const uint32_t wanted = core.config().MemoryDatabases();
  // Without its record, a database would seem to be in memory by a client's choice.
  Status status = co_await named->Begin();
  if (status.ok()) status = co_await PutInMemory(core, wanted);
  if (status.ok()) LogDatabasesInMemory(&core, /*logged=*/0);
  co_return status;
}

}  // namespace holdfast::server
