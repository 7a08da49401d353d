#include "server/memory_databases.h"

#include <bit>
#include <chrono>
#include <future>
#include <memory>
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

// Asks for one database after the other. Its core's thread only.
class MemoryDatabaseRequests : public std::enable_shared_from_this<MemoryDatabaseRequests> {
 public:
  MemoryDatabaseRequests(engine::Core* core, std::promise<void> done)
      : core_(core),
        client_(core),
        left_(core->config().MemoryDatabases()),
        done_(std::move(done)) {}

  void AskNext() {
    if (left_ == 0) {
      LogDatabasesInMemory(core_, /*logged=*/0);
      return done_.set_value();
    }
    if (!core_->WhyNoDatabase(next()).empty()) {  // until all nodes are upgraded
      return core_->RunAfter(kAskAgainMs, [self = shared_from_this()] { self->AskNext(); });
    }
    client_.db = next();
    client_.Call({"FLUSHDB", "MEMORY", "IFEMPTY"},
                 [self = shared_from_this()](const resp::Reply& reply) { self->Take(reply); });
  }

 private:
  uint32_t next() const { return static_cast<uint32_t>(std::countr_zero(left_)); }

  void Take(const resp::Reply& reply) {
    const bool asks_again =
        reply.is_error() && (engine::SaysUndone(reply.string) || engine::SaysInDoubt(reply.string));
    if (!asks_again) {
      if (reply.is_error()) {
        LogWarning("memory-databases: database {} stays on disk: {}", next(), reply.string);
      }
      left_ &= ~(1u << next());
    }
    // Later: the client that has brought the reply may go away with this object.
    core_->RunAfter(asks_again ? kAskAgainMs : 0, [self = shared_from_this()] { self->AskNext(); });
  }

  engine::Core* const core_;
  engine::InternalClient client_;
  uint32_t left_;  // a bit for each database
  std::promise<void> done_;
};

}  // namespace

void AskForMemoryDatabases(engine::Core* core) {
  std::promise<void> done;
  const std::future<void> answered = done.get_future();
  core->PostFromAnyThread([core, done = std::move(done)]() mutable {
    std::make_shared<MemoryDatabaseRequests>(core, std::move(done))->AskNext();
  });
  answered.wait_for(kMostStartDelay);
}

}  // namespace holdfast::server
