#include "cluster/cut.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/log.h"
#include "base/rng.h"
#include "cluster/cut_positions.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "partition/partition.h"

namespace holdfast::cluster {
namespace {

// Attempts come in pairs. The first has often met a script that was undone, or a distributed
// transaction, and the second follows before the client has sent its next one.
constexpr int kAttempts = 40;
constexpr int64_t kAllAttemptsMs = 15'000;  // each takes long where leaders are busy
constexpr uint64_t kPauseMs = 200;
constexpr uint64_t kShortPauseMs = 2;
// How often an attempt asks for the stores. They are often refused for the time of one write.
constexpr int kHoldRounds = 25;
// For how long stores may be held: what is committed meanwhile stays in memory.
constexpr uint64_t kDeadlineMs = 15'000;

using engine::Task;

struct CutAttempt {
  uint64_t holder = 0;  // names it at the stores and the leaders
  std::shared_ptr<const engine::SlotMap> map;
  std::shared_ptr<const Viewer> viewer;  // other threads use it, perhaps after the attempt
};

Task<> LetStoresGo(engine::Core& core, uint64_t holder) {
  co_await core.engine().Gather<bool>(core, [holder](engine::Core& each) {
    each.persister().EndHold(holder);
    return true;
  });
}

// False: some core doesn't hold its stores.
Task<bool> HoldStores(engine::Core& core, uint64_t holder) {
  for (int round = 0;; ++round) {
    const std::vector<bool> held = co_await core.engine().Gather<bool>(
        core, [holder](engine::Core& each) { return each.persister().HoldStores(holder); });
    if (!std::ranges::contains(held, false)) co_return true;
    if (round == kHoldRounds) co_return false;
    co_await LetStoresGo(core, holder);
    co_await engine::Sleep(core, kShortPauseMs);
  }
}

Task<CutPositions> AskForPositions(engine::InternalClient& asker, const CutAttempt& attempt) {
  const engine::SlotMap& map = *attempt.map;
  // One partition alone is a consistent cut anyway, whatever becomes of the meta group.
  PositionQuery query{attempt.holder, {}, map.is_divided()};
  for (const engine::SlotMap::Row& row : map.groups()) {
    const bool is_elsewhere =
        attempt.viewer->elsewhere && !row.standing->has_copy() && &row != &map.meta();
    query.groups.push_back({row.id, is_elsewhere});
  }
  bool has_deputy = false;
  Task<CutPositions> of_deputy = engine::Await<CutPositions>(*asker.core, [&](auto give) {
    has_deputy = query.holds_commits && asker.core->engine().host().AskCutDeputy(query, give);
  });
  return has_deputy ? std::move(of_deputy) : FindPositions(asker, std::move(query));
}

// Shows the viewer the store of the group at place `i` of the map. `seen` gets false if the leader
// has changed, and with it the log, or a request was undone.
void ShowStore(engine::Core& core, const CutAttempt& attempt, size_t i, const CutPosition& position,
               std::function<void(Result<bool>)> seen) {
  if (position.keeper != raft::kNoNode) {
    return attempt.viewer->elsewhere(i, position.keeper, attempt.holder, position.index, seen);
  }
  const auto show = [&core, viewer = attempt.viewer, i,
                     seen](std::shared_ptr<storage::Store> store) {
    const bool is_there = store != nullptr;
    const Status status = is_there ? viewer->see(i, std::move(store)) : Status::Ok();
    core.PostFromAnyThread(
        [seen, is_there, status] { status.ok() ? seen(is_there) : seen(status); });
  };
  const uint32_t id = attempt.map->groups()[i].id;
  const data::AppliedState at{position.index, position.term};
  core.AtPartition(id, [id, holder = attempt.holder, at, show](engine::Core& there) {
    there.persister().ShowAt(there.FindPartition(id), holder, at, show);
  });
}

// Ends when all stores were seen, or at the first that wasn't.
Task<Result<bool>> ShowStores(engine::Core& core, const CutAttempt& attempt,
                              const CutPositions& positions) {
  return engine::Await<Result<bool>>(core, [&](auto give) {
    const auto missing = std::make_shared<size_t>(positions.size());
    for (size_t i = 0; i < positions.size(); ++i) {
      ShowStore(core, attempt, i, positions[i], [missing, give](const Result<bool>& seen) {
        if (!seen.ok() || !seen.value() || --*missing == 0) give(seen);
      });
    }
  });
}

// False: another attempt may succeed. The caller lets the stores go.
Task<Result<bool>> TryCut(engine::InternalClient& asker, CutAttempt attempt) {
  engine::Core& core = *asker.core;
  if (!attempt.viewer->elsewhere) core.engine().host().Borrow(core, attempt.map->partition_ids());
  if (!co_await HoldStores(core, attempt.holder)) co_return false;
  // The stores that are held are those of the present partitions.
  if (core.engine().map().group_ids() != attempt.map->group_ids()) co_return false;
  const CutPositions positions = co_await AskForPositions(asker, attempt);
  if (positions.empty()) co_return false;
  co_return co_await ShowStores(core, attempt, positions);
}

Task<> RepeatCutAttempts(engine::InternalClient& asker, MakeViewer make_viewer) {
  engine::Core& core = *asker.core;
  const int64_t last_ms = core.clock().MonotonicMs() + kAllAttemptsMs;
  for (int number = 1;; ++number) {
    CutAttempt attempt{RandomSeed(), core.engine().shared_map(), nullptr};
    attempt.viewer = std::make_shared<const Viewer>(make_viewer(attempt.map));
    const std::optional<Result<bool>> seen =
        co_await engine::Within(core, kDeadlineMs, TryCut(asker, attempt));
    // Only the next attempt waits for that.
    Task<> letting_go = LetStoresGo(core, attempt.holder);
    const auto& done = attempt.viewer->done;
    if (!seen.has_value()) {
      co_return done(Status::IoError("this node doesn't catch up with the leaders: try again"));
    }
    if (!seen->ok() || seen->value()) co_return done(seen->status());
    if (core.draining()) co_return done(Status::IoError("the server is shutting down"));
    if (number == kAttempts || core.clock().MonotonicMs() >= last_ms) {
      co_return done(Status::IoError(
          "the partitions can't be seen at one moment, since a leader changes or is busy, one was "
          "just split, or this node gets its data from another one: try again"));
    }
    co_await letting_go;
    // Nodes that began at the same time don't meet again.
    const uint64_t long_pause_ms = kPauseMs / 2 + attempt.holder % kPauseMs;
    co_await engine::Sleep(core, number % 2 == 0 ? long_pause_ms : kShortPauseMs);
  }
}

Task<> AwaitBorrowed(engine::Core& core, absl::AnyInvocable<void(const Status&)> done) {
  // Each copy that it waits for gets the time of a partition of some gigabytes.
  constexpr int64_t kCopyMs = 60'000;
  engine::Engine& engine = core.engine();
  const auto count_lacked = [&engine] {
    return std::ranges::count_if(engine.map().partition_ids(),
                                 [&engine](uint32_t id) { return !engine.HasCopy(id); });
  };
  const int64_t until_ms = core.clock().MonotonicMs() + count_lacked() * kCopyMs;
  while (engine.host().Borrow(core, engine.map().partition_ids())) {
    if (count_lacked() == 0) co_return done(Status::Ok());
    if (core.draining() || core.clock().MonotonicMs() >= until_ms) {
      co_return done(
          Status::IoError("this node hasn't got a copy of each partition yet: try again"));
    }
    co_await engine::Sleep(core, kPauseMs / 4);
  }
  done(Status::NoSpace(
      "this node needs a copy of each partition for that, and borrow-max-bytes or maxmemory "
      "leave no room: raise them, if the node has the memory and the disk"));
}

}  // namespace

void BorrowAll(engine::Core* core, absl::AnyInvocable<void(const Status&)> done) {
  core->Spawn(AwaitBorrowed(*core, std::move(done)));
}

void TakeCut(engine::InternalClient* asker, MakeViewer make_viewer) {
  asker->core->Spawn(RepeatCutAttempts(*asker, std::move(make_viewer)));
}

}  // namespace holdfast::cluster
