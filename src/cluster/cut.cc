#include "cluster/cut.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/log.h"
#include "base/protocol.h"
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

class Attempt : public std::enable_shared_from_this<Attempt> {
 public:
  Attempt(engine::InternalClient* asker, int number, int64_t last_ms, MakeViewer make_viewer)
      : asker_(asker),
        core_(asker->core),
        engine_(&core_->engine()),
        map_(engine_->shared_map()),
        number_(number),
        last_ms_(last_ms),
        holder_(RandomSeed()),
        make_viewer_(std::move(make_viewer)),
        viewer_(make_viewer_(map_)) {}

  void Begin() {
    if (!viewer_.elsewhere) engine_->host().Borrow(*core_, map_->partition_ids());
    core_->RunAfter(kDeadlineMs, [weak = weak_from_this()] {
      const std::shared_ptr<Attempt> self = weak.lock();
      if (self != nullptr)
        self->Fail(Status::IoError("this node doesn't catch up with the leaders: try again"));
    });
    HoldStores(kHoldRounds);
  }

 private:
  void HoldStores(int rounds) {
    engine_->Gather<bool>(
        *core_,
        [holder = holder_](engine::Core& core) { return core.persister().HoldStores(holder); },
        [self = shared_from_this(), rounds](const std::vector<bool>& held) {
          if (self->over_) return;
          if (std::ranges::count(held, false) == 0) return self->AskForPositions();
          if (rounds == 0) return self->TryAgain();
          self->LetStoresGo([self, rounds] {
            self->core_->RunAfter(kShortPauseMs, [self, rounds] {
              if (!self->over_) self->HoldStores(rounds - 1);
            });
          });
        });
  }

  void AskForPositions() {
    // The stores that are held are those of the present partitions.
    if (engine_->map().group_ids() != map_->group_ids()) return TryAgain();
    // One partition alone is a consistent cut anyway, whatever becomes of the meta group.
    PositionQuery query{holder_, {}, map_->is_divided()};
    for (const engine::SlotMap::Row& row : map_->groups()) {
      const bool is_elsewhere = viewer_.elsewhere && !row.standing->has_copy() &&
                                &row != &map_->meta() && core_->AllRead(kProtocolWithPlans);
      query.groups.push_back({row.id, is_elsewhere});
    }
    const auto take = [self = shared_from_this()](CutPositions positions) {
      if (self->over_) return;
      self->positions_ = std::move(positions);
      self->positions_.empty() ? self->TryAgain() : self->See();
    };
    if (query.holds_commits && engine_->host().AskCutDeputy(query, take)) return;
    const auto is_wanted = [self = shared_from_this()] { return !self->over_; };
    FindPositions(asker_, std::move(query), is_wanted, take);
  }

  void See() {
    for (size_t i = 0; i < positions_.size(); ++i) {
      const uint32_t id = map_->groups()[i].id;
      const data::AppliedState at{positions_[i].index, positions_[i].term};
      if (positions_[i].keeper != raft::kNoNode) {
        viewer_.elsewhere(
            i, positions_[i].keeper, holder_, at.index,
            [self = shared_from_this()](bool is_there) { self->Seen(is_there, Status::Ok()); });
        continue;
      }
      core_->AtPartition(id, [self = shared_from_this(), id, i, at](engine::Core& there) {
        there.persister().ShowAt(
            there.FindPartition(id), self->holder_, at,
            [self, i](std::shared_ptr<storage::Store> store) {
              const bool is_there = store != nullptr;
              const Status seen = is_there ? self->viewer_.see(i, std::move(store)) : Status::Ok();
              self->core_->PostFromAnyThread(
                  [self, is_there, seen] { self->Seen(is_there, seen); });
            });
      });
    }
  }

  // `is_there`: else the leader has changed, and with it the log, or a request was undone.
  void Seen(bool is_there, const Status& status) {
    if (over_) return;
    if (!status.ok()) return Fail(status);
    if (!is_there) return TryAgain();
    if (++seen_ < positions_.size()) return;
    LetStoresGo([] {});  // those of partitions that were seen elsewhere
    End(Status::Ok());
  }

  void TryAgain() {
    if (number_ == kAttempts || core_->clock().MonotonicMs() >= last_ms_) {
      return Fail(Status::IoError(
          "the partitions can't be seen at one moment, since a leader changes or is busy, one was "
          "just split, or this node gets its data from another one: try again"));
    }
    over_ = true;
    LetStoresGo([self = shared_from_this()] {
      // Nodes that began at the same time don't meet again.
      const uint64_t long_pause_ms = kPauseMs / 2 + self->holder_ % kPauseMs;
      const bool is_second = self->number_ % 2 == 0;
      self->core_->RunAfter(is_second ? long_pause_ms : kShortPauseMs, [self] {
        std::make_shared<Attempt>(self->asker_, self->number_ + 1, self->last_ms_,
                                  self->make_viewer_)
            ->Begin();
      });
    });
  }

  void Fail(Status status) {
    if (over_) return;
    LetStoresGo([] {});
    End(std::move(status));
  }

  void End(const Status& status) {
    over_ = true;
    viewer_.done(status);
  }

  void LetStoresGo(std::function<void()> then) {
    engine_->Gather<int>(
        *core_,
        [holder = holder_](engine::Core& core) {
          core.persister().EndHold(holder);
          return 0;
        },
        [then = std::move(then)](const std::vector<int>&) { then(); });
  }

  engine::InternalClient* const asker_;
  engine::Core* const core_;
  engine::Engine* const engine_;
  const std::shared_ptr<const engine::SlotMap> map_;
  const int number_;
  const int64_t last_ms_;  // no attempt follows one that ends later; monotonic
  const uint64_t holder_;
  const MakeViewer make_viewer_;
  const Viewer viewer_;
  bool over_ = false;
  CutPositions positions_;
  size_t seen_ = 0;  // stores
};

void AwaitCopies(engine::Core* core, int64_t until_ms,
                 absl::AnyInvocable<void(const Status&)> done) {
  engine::Engine& engine = core->engine();
  const std::vector<uint32_t>& all = engine.map().partition_ids();
  if (!engine.host().Borrow(*core, all)) {
    return done(Status::NoSpace(
        "this node needs a copy of each partition for that, and borrow-max-bytes or maxmemory "
        "leave no room: raise them, if the node has the memory and the disk"));
  }
  if (std::ranges::all_of(all, [&engine](uint32_t id) { return engine.HasCopy(id); })) {
    return done(Status::Ok());
  }
  if (core->draining() || core->clock().MonotonicMs() >= until_ms) {
    return done(Status::IoError("this node hasn't got a copy of each partition yet: try again"));
  }
  core->RunAfter(kPauseMs / 4, [core, until_ms, done = std::move(done)]() mutable {
    AwaitCopies(core, until_ms, std::move(done));
  });
}

}  // namespace

void BorrowAll(engine::Core* core, absl::AnyInvocable<void(const Status&)> done) {
  // Each copy that it waits for gets the time of a partition of some gigabytes.
  constexpr int64_t kCopyMs = 60'000;
  const engine::Engine& engine = core->engine();
  const int64_t lacked = std::ranges::count_if(
      engine.map().partition_ids(), [&engine](uint32_t id) { return !engine.HasCopy(id); });
  AwaitCopies(core, core->clock().MonotonicMs() + lacked * kCopyMs, std::move(done));
}

void TakeCut(engine::InternalClient* asker, MakeViewer make_viewer) {
  const int64_t last_ms = asker->core->clock().MonotonicMs() + kAllAttemptsMs;
  std::make_shared<Attempt>(asker, 1, last_ms, std::move(make_viewer))->Begin();
}

}  // namespace holdfast::cluster
