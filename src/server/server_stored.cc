// The steps of a start that compare the configuration with what is stored, and apply it.
#include <chrono>
#include <future>
#include <utility>

#include "base/log.h"
#include "server/memory_databases.h"
#include "server/server.h"
#include "server/service_manager.h"
#include "server/stored_databases.h"

namespace holdfast::server {
namespace {

// How long a start waits for leaders, if it may go on without them.
constexpr std::chrono::seconds kMostStartDelay{2};
// The same while a database has yet to go into memory, which a client's write would prevent.
constexpr std::chrono::seconds kMostFlushDelay{30};
// How long a node gets to learn that what it would refuse has been mended at other nodes.
constexpr int64_t kMostCatchUpMs = 5000;
constexpr uint64_t kCatchUpTickMs = 50;

// The outcome of a step on core 0, for which the start may stop waiting.
class StepOfStart {
 public:
  // False: it hasn't ended in that time.
  bool EndsWithin(std::chrono::seconds time) {
    return outcome_.wait_for(time) != std::future_status::timeout;
  }
  Status Wait() { return outcome_.get(); }
  // The start's outcome: OK, unless the step has ended meanwhile.
  Status GoOn() { return is_decided_.exchange(true) ? Wait() : Status::Ok(); }

  // Core 0. True: the start has gone on without it, and won't see the outcome.
  bool IsLate() { return is_decided_.exchange(true); }
  void End(const Status& status) { promise_.set_value(status); }

 private:
  std::promise<Status> promise_;
  std::future<Status> outcome_ = promise_.get_future();
  std::atomic<bool> is_decided_ = false;
};

engine::Task<Status> ApplyFiles(engine::Core& core, cluster::OwnFiles* files) {
  const Status status = co_await CheckMemoryDatabases(core);
  if (!status.ok()) co_return status;
  co_return co_await files->Begin();
}

engine::Task<> HandOutcome(engine::Task<Status> task, std::function<void(const Status&)> then) {
  then(co_await task);
}

}  // namespace

Status Server::CheckLoadedDatabases(uint32_t stored_in_memory) {
  const int64_t until_ms = SystemClock()->MonotonicMs() + kMostCatchUpMs;
  // What a node of a cluster learns from the others now isn't its to explain.
  uint32_t unexplained = cluster_ == nullptr ? UINT32_MAX : stored_in_memory;
  if (cluster::Reading::TellsOfDatabases(engine_->directory())) unexplained = 0;
  Status status;
  net::Timer timer(&loop_);
  timer.Start(0, kCatchUpTickMs, [&] {
    StoredDatabases stored;
    OnEveryCore([&](engine::Core& core, CoreSide&) {
      if (core.number() == 0) {
        stored.in_memory = engine_->DatabasesInMemory();
        stored.unexplained = unexplained & stored.in_memory & ~named_->DatabasesOfOption();
      }
      for (const auto& partition : core.partitions()) {
        for (uint32_t db = 0; db < data::kLogicalDatabases; ++db) {
          if (partition->keyspace().Logical(db)->table.size() > 0) stored.with_keys |= 1u << db;
        }
      }
    });
    status = CheckDatabases(loaded_.config, stored);
    const bool may_change = cluster_ != nullptr && SystemClock()->MonotonicMs() < until_ms;
    if (status.ok() || !may_change) loop_.Stop();
  });
  loop_.Run();
  return status;
}

Status Server::LearnUsers() {
  engine::Core& first = engine_->core(0);
  const auto step = std::make_shared<StepOfStart>();
  // A node must wait that knows no passwords at all, or some that it has seen replaced. Any other
  // may go on: without the other nodes it can't serve anything that needs them.
  const bool may_go_on = users_->began_with_last() && !own_files_->has_edited_users();
  const auto end = [this, &first, step](bool changed, const Status& status) {
    engine_->counters().functions_in_log = 0;
    engine_->counters().maxmemory_in_log = false;
    const bool is_late = step->IsLate();
    if (is_late && !status.ok()) RefuseLate(status);
    engine_->Gather<char>(
        first,
        // Clients that were let in meanwhile would stay logged in, by whatever password.
        [were_old = changed && is_late](engine::Core& core) {
          core.access().EndDoubt(were_old);
          return '\0';
        },
        [step, status](const std::vector<char>&) { step->End(status); });
  };
  OnEveryCore([](engine::Core& core, CoreSide&) { core.access().DoubtUsers(); });
  first.PostFromAnyThread([this, &first, end] {
    users_->CatchUp([this, &first, end](bool changed) {
      const uint64_t before = first.access().users().changed();
      first.Spawn(HandOutcome(ApplyFiles(first, own_files_.get()),
                              [&first, end, changed, before](auto& status) {
                                end(changed || first.access().users().changed() != before, status);
                              }));
    });
  });
  if (step->EndsWithin(kMostStartDelay)) return step->Wait();
  if (may_go_on && !users_->has_heard_leader()) {
    LogWarning("nobody leads the cluster: users are those that this node knew last");
    return step->GoOn();
  }
  LogWarning("{}clients have to wait until this node knows the users",
             users_->has_heard_leader() || cluster_ == nullptr ? "" : "nobody leads the cluster: ");
  TellThatOthersAreMissing();
  return step->Wait();
}

Status Server::AskForMemoryDatabases() {
  engine::Core& first = engine_->core(0);
  const auto step = std::make_shared<StepOfStart>();
  first.PostFromAnyThread([this, &first, step] {
    first.Spawn(HandOutcome(ApplyMemoryDatabases(first, named_.get()), [this, step](auto& status) {
      if (step->IsLate() && !status.ok()) RefuseLate(status);
      step->End(status);
    }));
  });
  if (!users_->has_heard_leader() && cluster_ != nullptr) return step->GoOn();
  const bool lacks_some = (loaded_.config.MemoryDatabases() & ~engine_->DatabasesInMemory()) != 0;
  const std::chrono::seconds delay = lacks_some ? kMostFlushDelay : kMostStartDelay;
  return cluster_ == nullptr || step->EndsWithin(delay) ? step->Wait() : step->GoOn();
}

void Server::RefuseLate(const Status& why) {
  LogWarning("this node ends: {}", why.message());
  is_refused_ = true;
  jobs_.PostFromAnyThread([this] { RequestShutdown(); });
}

}  // namespace holdfast::server
