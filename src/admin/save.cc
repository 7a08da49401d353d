// SAVE, BGSAVE and LASTSAVE.
#include "admin/save.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "admin/deferred.h"
#include "admin/info/info_sections.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "base/log.h"
#include "base/numbers.h"
#include "cluster/cut.h"
#include "redis/snapshot_file.h"

namespace holdfast::commands {
namespace {

using engine::Core;
using engine::Engine;
using engine::SessionContext;

constexpr std::string_view kSaveInProgress = "ERR Background save already in progress";
constexpr uint64_t kCheckMs = 1000;
constexpr int64_t kRetryMs = 5000;
constexpr uint64_t kCatchUpMs = 2000;

using engine::Task;

// Waits until this node has what was acknowledged before, wherever that was.
Task<> CatchUpWithLeaders(Core& core) {
  std::vector<Task<bool>> partitions;
  for (const uint32_t id : core.engine().map().partition_ids()) {
    partitions.push_back(
        engine::Await<bool>(core, [&](auto give) { core.CatchUp(id, [give] { give(true); }); }));
  }
  co_await engine::All(std::move(partitions));
}

// On core 0. A store that can't be written ends the process (docs/pitfalls.md P52): only the file
// can fail.
Task<Status> WriteSnapshot(Core& core) {
  Engine& engine = core.engine();
  const std::string name = core.config().SnapshotName();
  if (const Status whole = redis::CheckFileHasAll(engine); !whole.ok()) co_return whole;
  const Status borrowed =
      co_await engine::Await<Status>(core, [&](auto give) { cluster::BorrowAll(&core, give); });
  if (!borrowed.ok()) co_return borrowed;
  if (!co_await engine::Within(core, kCatchUpMs, CatchUpWithLeaders(core))) {
    co_return Status::IoError("this node doesn't catch up with the leader: try again");
  }
  const std::vector<uint64_t> effects =
      co_await engine.Gather<uint64_t>(core, [](Core& each) { return each.stats()->effects; });
  co_await engine::Await<bool>(
      core, [&](auto give) { engine.FlushStores(core, [give] { give(true); }); });
  const Status written = co_await engine::Await<Status>(
      core, [&](auto give) { ServicesOf(engine).snapshot_file->Write(name, give); });
  if (!written.ok()) co_return written;
  co_await engine.Gather<bool>(core, [effects](Core& each) {
    each.stats()->effects_at_save = effects[each.number()];
    return true;
  });
  co_return Status::Ok();
}

// On core 0, with SaveState::saving set by the caller.
Task<> RunSave(Core& core, std::function<void(const Status&)> done) {
  SaveState& state = ServicesOf(core).save;
  state.save_begin_ms.store(core.clock().MonotonicMs());
  const Status status = co_await WriteSnapshot(core);
  state.file_failed.store(!status.ok());
  if (status.ok()) {
    state.last_file_s.store(core.clock().WallMs() / 1000);
    state.last_save_took_ms.store(core.clock().MonotonicMs() - state.save_begin_ms.load());
    state.saves.fetch_add(1);
  } else {
    LogWarning("not saved: {}", status.message());
  }
  state.saving.store(false);
  done(status);
}

// As Redis: the first point that has enough changes and seconds.
void SaveWhenDue(Core* first, const std::vector<uint64_t>& changes) {
  SaveState& state = ServicesOf(*first).save;
  uint64_t sum = 0;
  for (const uint64_t each : changes) sum += each;
  const int64_t now_ms = first->clock().MonotonicMs();
  if (state.file_failed && now_ms - state.save_begin_ms < kRetryMs) return;
  const int64_t passed_s = first->clock().WallMs() / 1000 - LastSaveSeconds(*first);
  for (const auto& [seconds, least] : first->config().save) {
    if (sum < static_cast<uint64_t>(least) || passed_s <= seconds) continue;
    LogNotice("{} changes in {} seconds: saving", sum, passed_s);
    if (!state.saving.exchange(true)) first->Spawn(RunSave(*first, [](const Status&) {}));
    return;
  }
}

}  // namespace

void SaveThen(SessionContext& ctx, std::function<void(Deferred&)> then) {
  Engine* engine = &ctx.core.engine();
  if (ServicesOf(*engine).save.saving.exchange(true)) return ctx.Error(kSaveInProgress);
  ctx.core.Post(0, [engine, deferred = Deferred::Make(ctx), then = std::move(then)] {
    const auto answer = [engine, deferred, then](const Status& status) {
      engine->core(0).Post(deferred->home().number(), [deferred, then, status] {
        if (status.ok()) return then(*deferred);
        deferred->FinishError("ERR " + status.message());
      });
    };
    engine->core(0).Spawn(RunSave(engine->core(0), answer));
  });
}

void WatchSavePoints(Core* first) {
  first->RunAfter(kCheckMs, [first] {
    if (!first->config().save.empty() && !ServicesOf(*first).save.saving) {
      first->engine().Gather<uint64_t>(
          *first,
          [](Core& core) {
            const engine::CoreStats& stats = *core.stats();
            return stats.effects - std::min(stats.effects, stats.effects_at_save);
          },
          [first](const std::vector<uint64_t>& changes) { SaveWhenDue(first, changes); });
    }
    WatchSavePoints(first);
  });
}

namespace {

void Lastsave(SessionContext& ctx) { ctx.reply.Integer(LastSaveSeconds(ctx.core)); }

void Save(SessionContext& ctx) {
  SaveThen(ctx, [](Deferred& deferred) { deferred.FinishOk(); });
}

void Bgsave(SessionContext& ctx) {
  const bool schedule = ctx.args.size() == 2 && EqualsIgnoreCase(ctx.args[1], "schedule");
  if (ctx.args.size() > 1 && !schedule) return ctx.Error(engine::kSyntaxError);
  Engine* engine = &ctx.core.engine();
  if (const Status whole = redis::CheckFileHasAll(*engine); !whole.ok())
    return ctx.Error("ERR " + whole.message());
  if (ServicesOf(*engine).save.saving.exchange(true)) return ctx.Error(kSaveInProgress);
  ctx.core.Post(0,
                [&first = engine->core(0)] { first.Spawn(RunSave(first, [](const Status&) {})); });
  ctx.reply.Simple("Background saving started");
}

constexpr Row kSaveRows[] = {
    Row("lastsave", Lastsave, 1, kLoading | kStale | kFast, "1.0.0", "",
        "Says when this node last saved, in Unix seconds", "O(1)")
        .Acl(kAclAdmin | kAclDangerous)
        .Tips("nondeterministic_output"),
    Row("save", Save, 1, kAdmin | kNoscript | kNoAsyncLoading | kNoMulti | kAsksLeaders, "1.0.0",
        "", "Writes all keys to the snapshot file", "O(N) for N keys"),
    Row("bgsave", Bgsave, -1, kAdmin | kNoscript | kNoAsyncLoading | kAsksLeaders, "1.0.0",
        "[SCHEDULE]", "Starts a SAVE, and answers at once", "O(1)"),
};

}  // namespace

Rows SaveRows() { return kSaveRows; }

}  // namespace holdfast::commands
