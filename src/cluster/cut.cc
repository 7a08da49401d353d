#include "cluster/cut.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/log.h"
#include "base/protocol.h"
#include "base/rng.h"
#include "cluster/meta/view.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "partition/partition.h"

namespace holdfast::cluster {
namespace {

// For so long a leader keeps commits back at most. It is a few milliseconds, unless a node is
// gone or a script keeps a partition busy.
constexpr uint64_t kHoldMs = 300;
// How often leaders are asked whether distributed transactions are still prepared, 2 ms apart.
constexpr int kCalmRounds = 50;
// For so long after that no other one is prepared; less than the pause between two attempts.
constexpr uint64_t kCalmMs = 100;
constexpr int kAttempts = 20;
constexpr uint64_t kPauseMs = 200;
// For how long stores may be held: what is committed meanwhile stays in memory.
constexpr uint64_t kDeadlineMs = 15'000;

class Attempt : public std::enable_shared_from_this<Attempt> {
 public:
  Attempt(engine::InternalClient* asker, int number, MakeViewer make_viewer)
      : asker_(asker),
        core_(asker->core),
        engine_(&core_->engine()),
        map_(engine_->shared_map()),
        number_(number),
        holder_(RandomSeed()),
        // One partition alone is a consistent cut anyway, whatever becomes of the meta group.
        hold_ms_(map_->is_divided() ? kHoldMs : 0),
        make_viewer_(std::move(make_viewer)),
        viewer_(make_viewer_(map_)) {}

  void Begin() {
    if (!viewer_.elsewhere) engine_->host().Borrow(*core_, map_->partition_ids());
    core_->RunAfter(kDeadlineMs, [weak = weak_from_this()] {
      const std::shared_ptr<Attempt> self = weak.lock();
      if (self != nullptr)
        self->Fail(Status::IoError("this node doesn't catch up with the leaders: try again"));
    });
    engine_->Gather<bool>(
        *core_,
        [holder = holder_](engine::Core& core) { return core.persister().HoldStores(holder); },
        [self = shared_from_this()](const std::vector<bool>& held) {
          if (self->over_) return;
          std::ranges::count(held, false) == 0 ? self->Calm(kCalmRounds) : self->TryAgain();
        });
  }

 private:
  using Answers = std::vector<resp::Reply>;

  // Asks the leaders of all partitions; `then` runs when all have answered.
  void AskAll(const std::vector<std::string>& words, std::function<void(const Answers&)> then) {
    const engine::CommandTable& table = engine_->commands();
    const engine::Command& command = *table.FindSubcommand(*table.Find("cluster"), "moment");
    auto answers = std::make_shared<Answers>();
    for (const engine::SlotMap::Row& row : map_->groups()) {
      std::vector<std::string> request = {"CLUSTER", "MOMENT", std::to_string(row.id)};
      request.insert(request.end(), words.begin(), words.end());
      const bool is_elsewhere = viewer_.elsewhere && !row.standing->has_copy() &&
                                &row != &map_->meta() && core_->AllRead(kProtocolWithPlans);
      if (words[0] == "HOLD" && is_elsewhere) request.emplace_back("KEEP");
      asker_->CallOn(row.id, command, std::move(request),
                     [self = shared_from_this(), answers, then](const resp::Reply& reply) {
                       answers->push_back(reply);
                       if (answers->size() < self->map_->groups().size()) return;
                       if (!self->over_) then(*answers);
                     });
    }
  }

  // No distributed transaction is prepared any more, and those that are come to their ends.
  void Calm(int rounds) {
    if (hold_ms_ == 0 || !core_->AllRead(kProtocolWithDistributedTxns)) return AskForPositions();
    AskAll({"CALM", std::to_string(kCalmMs)},
           [self = shared_from_this(), rounds](const Answers& all) {
             const auto is_calm = [](const resp::Reply& one) {
               return !one.is_error() && one.integer == 0;
             };
             if (std::ranges::all_of(all, is_calm)) return self->AskForPositions();
             if (rounds == 0) return self->TryAgain();
             self->core_->RunAfter(2, [self, rounds] {
               if (!self->over_) self->Calm(rounds - 1);
             });
           });
  }

  void AskForPositions() {
    if (hold_ms_ > 0) {
      // The leaders that have answered let go by now. While one is busy, stores have to go on.
      core_->RunAfter(hold_ms_, [weak = weak_from_this()] {
        const std::shared_ptr<Attempt> self = weak.lock();
        if (self != nullptr && !self->over_ && !self->sees_) self->TryAgain();
      });
    }
    AskAll({"HOLD", std::to_string(holder_), std::to_string(hold_ms_)},
           [self = shared_from_this()](const Answers& answers) {
             for (const resp::Reply& answer : answers) {
               if (answer.is_error()) return self->TryAgain();
               self->positions_.push_back({static_cast<uint64_t>(answer.elements[0].integer),
                                           static_cast<uint64_t>(answer.elements[1].integer)});
               self->keepers_.push_back(raft::kNoNode);
               if (answer.elements.size() > 2)
                 (void)ParseId(answer.elements[2].string, &self->keepers_.back());
             }
             self->hold_ms_ == 0 ? self->See() : self->LetGo();
           });
  }

  void LetGo() {
    AskAll({"RELEASE", std::to_string(holder_)},
           [self = shared_from_this()](const Answers& answers) {
             for (const resp::Reply& answer : answers) {
               // Somebody may have heard of a commit before all positions were known.
               if (answer.is_error() || answer.integer == 0) return self->TryAgain();
             }
             self->See();
           });
  }

  void See() {
    sees_ = true;
    for (size_t i = 0; i < positions_.size(); ++i) {
      const uint32_t id = map_->groups()[i].id;
      if (keepers_[i] != raft::kNoNode) {
        viewer_.elsewhere(
            i, keepers_[i], holder_, positions_[i].index,
            [self = shared_from_this()](bool is_there) { self->Seen(is_there, Status::Ok()); });
        continue;
      }
      core_->AtPartition(
          id, [self = shared_from_this(), id, i, at = positions_[i]](engine::Core& there) {
            there.persister().ShowAt(there.FindPartition(id), self->holder_, at,
                                     [self, i](std::shared_ptr<storage::Store> store) {
                                       const bool is_there = store != nullptr;
                                       const Status seen =
                                           is_there ? self->viewer_.see(i, std::move(store))
                                                    : Status::Ok();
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
    if (number_ == kAttempts) {
      return Fail(Status::IoError(
          "the partitions can't be seen at one moment, since a leader changes or is busy, one was "
          "just split, or this node gets its data from another one: try again"));
    }
    over_ = true;
    LetStoresGo([self = shared_from_this()] {
      // Nodes that began at the same time don't meet again.
      self->core_->RunAfter(kPauseMs / 2 + self->holder_ % kPauseMs, [self] {
        std::make_shared<Attempt>(self->asker_, self->number_ + 1, self->make_viewer_)->Begin();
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
  const uint64_t holder_;
  const uint64_t hold_ms_;
  const MakeViewer make_viewer_;
  const Viewer viewer_;
  bool over_ = false;
  bool sees_ = false;                          // all positions are known
  std::vector<data::AppliedState> positions_;  // in the order of the groups
  std::vector<raft::NodeId> keepers_;          // the same; kNoNode: it is seen here
  size_t seen_ = 0;                            // stores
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
  std::make_shared<Attempt>(asker, 1, std::move(make_viewer))->Begin();
}

}  // namespace holdfast::cluster
