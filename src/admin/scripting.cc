// EVAL, EVALSHA, their read-only forms and SCRIPT; the work is done in src/script.
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "admin/deferred.h"
#include "admin/rows.h"
#include "admin/services.h"
#include "base/numbers.h"
#include "dispatch/session_context.h"
#include "engine/engine.h"
#include "partition/partition.h"
#include "script/scripting.h"

namespace holdfast::commands {
namespace {

using engine::ExecContext;
using engine::SessionContext;

script::Scripting& ScriptingOf(const engine::CoreState& core) {
  return *ServicesOf(core).scripting;
}

void RunScript(ExecContext& ctx, bool by_sha, bool read_only) {
  ScriptingOf(*ctx.partition().host()->core()).Run(ctx, by_sha, read_only);
}

void Eval(ExecContext& ctx) { RunScript(ctx, false, false); }

void EvalRo(ExecContext& ctx) { RunScript(ctx, false, true); }

void Evalsha(ExecContext& ctx) { RunScript(ctx, true, false); }

void EvalshaRo(ExecContext& ctx) { RunScript(ctx, true, true); }

// See engine::ForwardHandler and script/scripting.h.
std::string_view ForwardEval(engine::Core& core, const engine::Command**, engine::OwnedArgs* args) {
  return ScriptingOf(core).ForwardBody(core, args->args()[1]);
}

std::string_view ForwardEvalsha(engine::Core& core, const engine::Command** command,
                                engine::OwnedArgs* args) {
  const std::string_view name = (*command)->has(engine::kReadonly) ? "eval_ro" : "eval";
  return ScriptingOf(core).ForwardSha(core, name, command, args);
}

// See engine::WritesHandler. A script that isn't known here counts as one that writes.
bool EvalWrites(engine::Core&, engine::Args args) { return script::MayWrite(args[1]); }

bool EvalshaWrites(engine::Core& core, engine::Args args) {
  return ScriptingOf(core).ShaMayWrite(args[1]);
}

bool FcallWrites(engine::Core& core, engine::Args args) {
  const auto libraries = ScriptingOf(core).libraries().Present();
  const script::LibrarySet::Found* found = libraries->Find(args[1]);
  return found == nullptr ||
         (found->library->functions[found->function].flags & script::kNoWrites) == 0;
}

void Fcall(ExecContext& ctx) {
  ScriptingOf(*ctx.partition().host()->core()).RunFunction(ctx, /*read_only=*/false);
}

void FcallRo(ExecContext& ctx) {
  ScriptingOf(*ctx.partition().host()->core()).RunFunction(ctx, /*read_only=*/true);
}

void Kill(ExecContext& ctx, bool function) {
  using Killed = engine::LongRuns::Killed;
  switch (ctx.partition().runs().KillScript(function)) {
    case Killed::kKilled:
      ctx.reply.Ok();
      return;
    case Killed::kHasWritten:
      ctx.Error(
          "UNKILLABLE Sorry the script already executed write commands against the dataset. You "
          "can either wait the script termination or kill the server in a hard way using the "
          "SHUTDOWN NOSAVE command.");
      return;
    case Killed::kNoScript:
      ctx.Error("NOTBUSY No scripts in execution right now.");
      return;
    case Killed::kOtherKind:
      ctx.Error(function ? engine::kBusy : engine::kBusyFunction);
      return;
  }
}

void ScriptKill(ExecContext& ctx) { Kill(ctx, /*function=*/false); }

void FunctionKill(ExecContext& ctx) { Kill(ctx, /*function=*/true); }

void ScriptDebug(SessionContext& ctx) {
  const std::string_view mode = ctx.args[2];
  if (EqualsIgnoreCase(mode, "no")) {
    ctx.reply.Ok();
  } else if (EqualsIgnoreCase(mode, "yes") || EqualsIgnoreCase(mode, "sync")) {
    ctx.Error("ERR there is no debugger of scripts");
  } else {
    ctx.Error("ERR Use SCRIPT DEBUG YES/SYNC/NO");
  }
}

void ScriptExists(SessionContext& ctx) {
  ctx.reply.Array(ctx.args.size() - 2);
  for (const std::string_view sha : ctx.args.subspan(2)) {
    ctx.reply.Integer(ScriptingOf(ctx.core).Exists(sha) ? 1 : 0);
  }
}

// Replies when the other nodes' caches have the change, so that the client may go on at any node.
void ReplyWhenShared(SessionContext& ctx, std::function<void(resp::Writer&)> write) {
  script::Sharing* const sharing = ScriptingOf(ctx.core).sharing();
  if (sharing == nullptr || ctx.is_ahead) return write(ctx.reply);
  auto finish = [deferred = Deferred::Make(ctx), write = std::move(write)] {
    deferred->Finish(write);
  };
  engine::Core& first = ctx.core.engine().core(0);
  ctx.core.Post(0, [sharing, &first, home = ctx.core.number(), finish] {
    sharing->Await([&first, home, finish] { first.Post(home, finish); });
  });
}

void ScriptFlush(SessionContext& ctx) {
  const bool known =
      ctx.args.size() == 2 || (ctx.args.size() == 3 && (EqualsIgnoreCase(ctx.args[2], "sync") ||
                                                        EqualsIgnoreCase(ctx.args[2], "async")));
  if (!known) {
    ctx.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
    return;
  }
  ScriptingOf(ctx.core).Flush();
  ReplyWhenShared(ctx, [](resp::Writer& reply) { reply.Ok(); });
}

void ScriptLoad(SessionContext& ctx) {
  const Result<std::string> sha = ScriptingOf(ctx.core).Load(ctx.core, ctx.args[2]);
  if (!sha.ok()) return ctx.Error(sha.status().message());
  ReplyWhenShared(ctx, [name = sha.value()](resp::Writer& reply) { reply.Bulk(name); });
}

constexpr uint32_t kEvalFlags =
    kNoscript | kSkipMonitor | kMayReplicate | kNoMandatoryKeys | kStale | kMovableKeys;
constexpr uint32_t kAnyUse = kKeyRw | kKeyAccess | kKeyUpdate;
constexpr uint32_t kEvalRoFlags =
    kNoscript | kSkipMonitor | kNoMandatoryKeys | kStale | kReadonly | kMovableKeys;
constexpr uint32_t kAnyRead = kKeyRo | kKeyAccess;
constexpr std::string_view kScriptHelp[] = {
    "DEBUG (YES|SYNC|NO)",
    "    Only NO is accepted, since Holdfast has no debugger.",
    "EXISTS <sha1> [<sha1> ...]",
    "    Say for each SHA-1 whether this node has its script.",
    "FLUSH [ASYNC|SYNC]",
    "    Empty the cache of scripts at all nodes. ASYNC and SYNC make no difference.",
    "KILL",
    "    Stop a running script that hasn't written yet.",
    "LOAD <script>",
    "    Compile a script, cache it at all nodes for EVALSHA, and return its SHA-1.",
};

constexpr Row kScriptingRows[] = {
    Row("eval", Eval, -3, kEvalFlags, CountedKeys(2, 1, kAnyUse), "2.6.0",
        "script numkeys [key [key ...]] [arg [arg ...]]", "Runs Lua code as one transaction",
        "That of the script")
        .Forward(ForwardEval)
        .Writes(EvalWrites)
        .Script(ScriptSource::kBody),
    Row("eval_ro", EvalRo, -3, kEvalRoFlags, CountedKeys(2, 1, kAnyRead), "7.0.0",
        "script numkeys [key [key ...]] [arg [arg ...]]", "Runs Lua code that may not write",
        "That of the script")
        .Forward(ForwardEval)
        .Script(ScriptSource::kBody),
    Row("evalsha", Evalsha, -3, kEvalFlags, CountedKeys(2, 1, kAnyUse), "2.6.0",
        "sha1 numkeys [key [key ...]] [arg [arg ...]]",
        "Does EVAL with a cached script, named by its SHA-1", "That of the script")
        .Forward(ForwardEvalsha)
        .Writes(EvalshaWrites)
        .Script(ScriptSource::kSha1),
    Row("evalsha_ro", EvalshaRo, -3, kEvalRoFlags, CountedKeys(2, 1, kAnyRead), "7.0.0",
        "sha1 numkeys [key [key ...]] [arg [arg ...]]",
        "Does EVAL_RO with a cached script, named by its SHA-1", "That of the script")
        .Forward(ForwardEvalsha)
        .Script(ScriptSource::kSha1),
    Container("script", "2.6.0", "Manages cached and running scripts", kScriptHelp),
    HelpRow("script|help", "5.0.0"),
    Row("script|kill", ScriptKill, 2, kNoscript | kAllowBusy, "2.6.0", "",
        "Stops a running script that hasn't written yet", "O(N) for N partitions")
        .RunsOn(Route::kEveryPartition, Merge::kAnyOk)
        .Tips("request_policy:all_shards response_policy:one_succeeded"),
    Row("script|debug", ScriptDebug, 3, kNoscript, "3.2.0", "<YES | SYNC | NO>",
        "Accepts only NO, since Holdfast has no debugger", "O(1)")
        .Traits(kDebugs),
    Row("script|exists", ScriptExists, -3, kNoscript, "2.6.0", "sha1 [sha1 ...]",
        "Says for each SHA-1 whether this node has its script", "O(N) for N scripts")
        .Tips("request_policy:all_shards response_policy:agg_logical_and"),
    Row("script|flush", ScriptFlush, -2, kNoscript | kAudited, "2.6.0", "[ASYNC | SYNC]",
        "Empties the cache of scripts at all nodes", "O(N) for N scripts")
        .Tips("request_policy:all_nodes response_policy:all_succeeded"),
    Row("script|load", ScriptLoad, 3, kNoscript | kStale | kRunsAhead, "2.6.0", "script",
        "Compiles and caches a script, and returns its SHA-1", "O(N) for N bytes")
        .Tips("request_policy:all_nodes response_policy:all_succeeded"),
};

constexpr uint32_t kFcallFlags =
    kNoscript | kSkipMonitor | kMayReplicate | kNoMandatoryKeys | kStale | kMovableKeys;
constexpr uint32_t kFcallRoFlags =
    kNoscript | kSkipMonitor | kNoMandatoryKeys | kStale | kReadonly | kMovableKeys;

constexpr Row kFcallRows[] = {
    Row("fcall", Fcall, -3, kFcallFlags, CountedKeys(2, 1, kKeyRw | kKeyAccess | kKeyUpdate),
        "7.0.0", "function numkeys [key [key ...]] [arg [arg ...]]",
        "Runs a function of a library as one transaction", "That of the function")
        .Writes(FcallWrites)
        .Script(ScriptSource::kFunction),
    Row("fcall_ro", FcallRo, -3, kFcallRoFlags, CountedKeys(2, 1, kKeyRo | kKeyAccess), "7.0.0",
        "function numkeys [key [key ...]] [arg [arg ...]]",
        "Runs a function that has the flag no-writes", "That of the function")
        .Script(ScriptSource::kFunction),
    Row("function|kill", FunctionKill, 2, kNoscript | kAllowBusy, "7.0.0", "",
        "Stops a running function that hasn't written yet", "O(N) for N partitions")
        .RunsOn(Route::kEveryPartition, Merge::kAnyOk)
        .Tips("request_policy:all_shards response_policy:one_succeeded"),
};

}  // namespace

Rows ScriptingRows() { return kScriptingRows; }
Rows FcallRows() { return kFcallRows; }

}  // namespace holdfast::commands
