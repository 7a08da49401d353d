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

// `then` runs when this node has what was acknowledged before, wherever that was; or can't find
// out.
void CatchUp(Core& core, std::function<void(const Status&)> then) {
  struct State {
    size_t missing;
    std::function<void(const Status&)> then;
  };
  auto state =
      std::make_shared<State>(State{core.engine().map().partitions().size(), std::move(then)});
  for (const uint32_t partition : core.engine().map().partition_ids()) {
    core.CatchUp(partition, [state] {
      if (state->missing > 0 && --state->missing == 0) state->then(Status::Ok());
    });
  }
  core.RunAfter(kCatchUpMs, [state] {
    if (std::exchange(state->missing, 0) == 0) return;
    state->then(Status::IoError("this node doesn't catch up with the leader: try again"));
  });
}

// The last step, on core 0. `effects`: what is saved, by core.
void EndSave(Core& core, std::vector<uint64_t> effects, const Status& status,
             const std::function<void(const Status&)>& done) {
  SaveState& state = ServicesOf(core).save;
  state.file_failed.store(!status.ok());
  if (!status.ok()) {
    LogWarning("not saved: {}", status.message());
    state.saving.store(false);
    return done(status);
  }
  OnAllCores(
      core,
      [effects = std::move(effects)](Core& each) {
        each.stats()->effects_at_save = effects[each.number()];
      },
      [&state, &core, done] {
        state.last_save_took_ms.store(core.clock().MonotonicMs() - state.save_begin_ms.load());
        state.saves.fetch_add(1);
        state.saving.store(false);
        done(Status::Ok());
      });
}

// On core 0, with SaveState::saving set by the caller. A store that can't be written ends the
// process (docs/pitfalls.md P52): only the file can fail.
void RunSave(Core& core, std::function<void(const Status&)> done) {
  Engine* engine = &core.engine();
  ServicesOf(*engine).save.save_begin_ms.store(core.clock().MonotonicMs());
  const std::string name = core.config().SnapshotName();
  // `effects`: what the stores have then, by core.
  const auto flush = [engine, &core, name, done](std::vector<uint64_t> effects) {
    engine->FlushStores(core, [engine, &core, name, done, effects = std::move(effects)] {
      if (name.empty()) return EndSave(core, effects, Status::Ok(), done);
      ServicesOf(*engine).snapshot_file->Write(
          name, [engine, &core, effects, done](const Status& status) {
            if (status.ok())
              ServicesOf(*engine).save.last_file_s.store(core.clock().WallMs() / 1000);
            EndSave(core, effects, status, done);
          });
    });
  };
  const auto begin = [engine, &core, done, flush](const Status& status) {
    if (!status.ok()) return EndSave(core, {}, status, done);
    engine->Gather<uint64_t>(
        core, [](Core& each) { return each.stats()->effects; }, flush);
  };
  if (name.empty()) return begin(Status::Ok());
  cluster::BorrowAll(&core, [&core, begin](const Status& status) {
    status.ok() ? CatchUp(core, begin) : begin(status);
  });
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
    if (!state.saving.exchange(true)) RunSave(*first, [](const Status&) {});
    return;
  }
}

}  // namespace

void SaveThen(SessionContext& ctx, std::function<void(Deferred&)> then) {
  Engine* engine = &ctx.core.engine();
  if (ServicesOf(*engine).save.saving.exchange(true)) return ctx.Error(kSaveInProgress);
  ctx.core.Post(0, [engine, deferred = Deferred::Make(ctx), then = std::move(then)] {
    RunSave(engine->core(0), [engine, deferred, then](const Status& status) {
      engine->core(0).Post(deferred->home().number(), [deferred, then, status] {
        if (status.ok()) return then(*deferred);
        deferred->FinishError("ERR " + status.message());
      });
    });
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
  if (ServicesOf(*engine).save.saving.exchange(true)) return ctx.Error(kSaveInProgress);
  ctx.core.Post(0, [engine] { RunSave(engine->core(0), [](const Status&) {}); });
  // Clients look for these words at the beginning.
  ctx.reply.Simple(ctx.core.config().SnapshotName().empty()
                       ? "Background saving started, without a snapshot file: dbfilename isn't set"
                       : "Background saving started");
}

constexpr Row kSaveRows[] = {
    Row("lastsave", Lastsave, 1, kLoading | kStale | kFast, "1.0.0", "",
        "Says when this node last saved, in Unix seconds", "O(1)")
        .Acl(kAclAdmin | kAclDangerous)
        .Tips("nondeterministic_output"),
    Row("save", Save, 1, kAdmin | kNoscript | kNoAsyncLoading | kNoMulti | kAsksLeaders, "1.0.0",
        "", "Brings the store up to date, and writes a snapshot file if one is configured",
        "O(N) for N keys"),
    Row("bgsave", Bgsave, -1, kAdmin | kNoscript | kNoAsyncLoading | kAsksLeaders, "1.0.0",
        "[SCHEDULE]", "Starts a SAVE, and answers at once", "O(1)"),
};

}  // namespace

Rows SaveRows() { return kSaveRows; }

}  // namespace holdfast::commands
