#include "server/memory_databases.h"

#include <chrono>
#include <future>
#include <string>

#include "base/log.h"
#include "dispatch/internal_client.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "request/errors.h"

namespace holdfast::server {
namespace {

constexpr std::chrono::seconds kMostStartDelay{2};
constexpr uint64_t kAskAgainMs = 100;
constexpr uint64_t kLookAgainMs = 500;

void LogInMemory(const engine::Config& config, uint32_t db) {
  constexpr std::string_view kLoss = "a restart or a failover empties it";
  if ((config.MemoryDatabases() >> db & 1) != 0) {
    LogNotice("database {} is in memory only: {}", db, kLoss);
  } else {
    LogWarning(
        "database {} is in memory only, though memory-databases doesn't name it: {}. FLUSHDB DISK "
        "in that database deletes its keys, and makes it durable",
        db, kLoss);
  }
  if (db != 0 || config.etcd_port == 0) return;
  LogWarning(
      "the etcd port doesn't work while database 0 is in memory only: take 0 out of "
      "memory-databases, and send FLUSHDB DISK in that database");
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

engine::Task<> PutInMemory(engine::Core& core, uint32_t db) {
  engine::InternalClient client(&core);
  client.db = db;
  while (true) {
    const resp::Reply reply = co_await client.Ask({"FLUSHDB", "MEMORY", "IFEMPTY"});
    if (!reply.is_error()) co_return;
    if (!engine::SaysUndone(reply.string) && !engine::SaysInDoubt(reply.string)) {
      co_return LogWarning("memory-databases: database {} stays on disk: {}", db, reply.string);
    }
    co_await engine::Sleep(core, kAskAgainMs);
  }
}

engine::Task<> PutAllInMemory(engine::Core& core, std::promise<void> done) {
  const uint32_t wanted = core.config().MemoryDatabases();
  for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
    if ((wanted >> db & 1) != 0) co_await PutInMemory(core, db);
  }
  LogDatabasesInMemory(&core, /*logged=*/0);
  done.set_value();
}

}  // namespace

void AskForMemoryDatabases(engine::Core* core) {
  std::promise<void> done;
  const std::future<void> answered = done.get_future();
  core->PostFromAnyThread([core, done = std::move(done)]() mutable {
    core->Spawn(PutAllInMemory(*core, std::move(done)));
  });
  answered.wait_for(kMostStartDelay);
}

}  // namespace holdfast::server
