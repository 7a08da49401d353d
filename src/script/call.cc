#include "script/call.h"

#include "dispatch/dispatcher.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "partition/partition.h"
#include "partition/txn/workspace.h"
#include "request/errors.h"
#include "request/room_claim.h"
#include "resp/writer.h"
#include "script/scripting.h"
#include "script/session_call.h"

namespace holdfast::script {
namespace {

using engine::Args;
using engine::Command;
using engine::Route;

// What one script may publish; it is kept until the script's effects are committed.
constexpr size_t kMaxPublishedBytes = size_t{64} << 20;

constexpr std::string_view kNotAllowed = "This Redis command is not allowed from script";

const engine::CommandTable& TableOf(engine::ExecContext& context) {
  return context.partition().host()->core()->engine().commands();
}

}  // namespace

ScriptCalls::ScriptCalls(Scripting* scripting, engine::ExecContext* context, uint32_t flags,
                         bool read_only)
    : scripting_(*scripting),
      context_(*context),
      flags_(flags),
      read_only_(read_only || (flags & kNoWrites) != 0),
      db_(context->db()) {}

std::string_view ScriptCalls::WhyRefused() {
  const bool may_write = (flags_ & kNoWrites) == 0;
  if ((flags_ & kNoShebang) == 0) {
    if ((flags_ & kNoCluster) != 0 && context_.partition().host()->core()->engine().in_cluster()) {
      return "ERR Can not run script on cluster, 'no-cluster' flag is set.";
    }
    if (may_write && read_only_) {
      return "ERR Can not execute a script with write flag using *_ro command.";
    }
    if (may_write) {
      const std::string_view refusal = context_.WhyRefused(engine::kWrite);
      if (!refusal.empty()) return refusal;
    }
  }
  // Only once: a script that has begun to write goes on, and no key is evicted under it.
  if (!read_only_ && (flags_ & kAllowOom) == 0 && !context_.caller.has_spare_room) {
    out_of_memory_ = context_.WhyRefused(engine::kWrite | engine::kDenyOom) == engine::kOutOfMemory;
    if (out_of_memory_ && (flags_ & kNoShebang) == 0) {
      return "OOM allow-oom flag is not set on the script, can not run it when used memory > "
             "'maxmemory'";
    }
  }
  return {};
}

const Command* ScriptCalls::Find(Args args) const {
  const engine::CommandTable& table = TableOf(context_);
  const Command* command = table.Find(args[0]);
  if (command == nullptr || command->subcommands.empty() || args.size() < 2) return command;
  return table.FindSubcommand(*command, args[1]);
}

bool ScriptCalls::Knows(Args args) { return Find(args) != nullptr; }

bool ScriptCalls::Permits(Args args) {
  const engine::AccessControl& access = context_.partition().host()->core()->access();
  return access.AllowsInScript(context_.caller, {Find(args), args, db_});
}

bool ScriptCalls::IsHere(const Command& command, Args args) {
  if (context_.HasAllKeys() || command.route == Route::kSession) return true;
  if (!command.runs_on_keys()) return false;
  if (engine::UsesOtherKeys(command, args)) return false;
  positions_.clear();
  // When keys are missing, or not where they should be, the handler refuses the command.
  if (!FindKeys(command, args, &positions_)) return true;
  for (const int i : positions_) {
    if (!context_.HasSlot(KeySlot(args[static_cast<size_t>(i)]))) return false;
  }
  return true;
}

bool ScriptCalls::MayRunOnCopy(const Command& command, Args args) {
  return IsPlainRead(command) && IsHere(command, args) &&
         !context_.IsLatched({&command, args, db_});
}

bool ScriptCalls::Renews(const Command& command, Args args) const {
  if (!command.has(engine::kDenyOom)) return false;
  if (command.OnlyRenews(args)) return true;
  return guarded_job_.has_value() && engine::JobOf({&command, args, db_}, engine::kRescoresJob) ==
                                         engine::JobName(*guarded_job_);
}

std::string_view ScriptCalls::Judge(const Command& command, Args args) {
  const bool debugs = command.has(engine::kDebugs) && scripting_.allow_debug.load();
  if ((command.has(engine::kNoscript) && !debugs) || command.route == Route::kMeta ||
      command.route == Route::kPartition) {
    return kNotAllowed;
  }
  engine::CoreState* const core = context_.partition().host()->core();
  if (!context_.caller.acl_user.empty() && core->access().Judges(context_.caller)) {
    refusal_ =
        core->access().WhyRefusedInScript(context_.caller, {&command, args, db_}, core->at_work());
    if (!refusal_.empty()) return refusal_;
  }
  if (read_only_ && command.may_write()) {
    return "Write commands are not allowed from read-only scripts.";
  }
  if (command.has(engine::kWrite)) {
    std::string_view refusal = context_.WhyRefused(engine::kWrite);
    const bool needs_room =
        command.has(engine::kDenyOom) && !context_.caller.has_spare_room && !Renews(command, args);
    // A script that has changed something goes on: to take it back would need the store, which may
    // be waiting for room.
    const bool has_changed = has_begun_ && context_.emitted();
    if (refusal.empty() && !has_changed && needs_room &&
        context_.partition().host()->DiskIsFull()) {
      refusal = engine::kDiskFull;
    }
    if (!refusal.empty()) {
      refusal_ = "-" + std::string(refusal);
      return refusal_;
    }
    if (out_of_memory_ && !has_begun_ && needs_room) {
      return "-OOM command not allowed when used memory > 'maxmemory'.";
    }
  }
  if (engine::Workspace* const workspace = context_.partition().workspace()) {
    return workspace->WhyNot(command);
  }
  const bool is_latched =
      command.route != Route::kSession && context_.IsLatched({&command, args, db_});
  return IsHere(command, args) && !is_latched ? std::string_view() : context_.ReachAllKeys();
}

std::string_view ScriptCalls::Refuse(const Command* command, std::string_view why) {
  engine::PartitionHost* host = context_.partition().host();
  // The error as clients see it, with its code.
  std::string text(why.starts_with('-') ? why.substr(1) : why);
  if (!why.starts_with('-') || text.find(' ') == std::string::npos) text.insert(0, "ERR ");
  if (command != nullptr) {
    host->CommandRejected(*command, text);
  } else {
    host->stats()->CountError(text);
  }
  return why;
}

std::string_view ScriptCalls::Call(Args args, int protocol, std::string* reply) {
  engine::LongRuns& runs = context_.partition().runs();
  // A script whose pcall has caught its end goes on for a moment, and must not change anything.
  if (!runs.end_reason().empty()) return runs.end_reason();
  const Command* command = Find(args);
  if (command == nullptr) return Refuse(nullptr, "Unknown Redis command called from script");
  if (!ArityFits(*command, args.size())) {
    return Refuse(command, "Wrong number of args calling Redis command from script");
  }
  if (context_.caller.on_copy && !MayRunOnCopy(*command, args)) {
    runs.EndScript(engine::kTryAgain);
    return runs.end_reason();
  }
  const std::string_view refusal = Judge(*command, args);
  if (!refusal.empty()) return Refuse(command, refusal);
  Monitor(*command, args);
  if (command->route == Route::kSession) return RunSession(*command, args, protocol, reply);
  // Which keys a script touches is known for certain only now.
  const std::string_view end = runs.AwaitValues({command, args, db_});
  if (!end.empty()) return end;
  const engine::Request request{command, args, db_};
  if (command->has(engine::kWrite)) {
    written_databases_ |= engine::WrittenDatabases(request);
    has_begun_ |= !Renews(*command, args);
    runs.NoteScriptWrites();
  }
  const size_t begin = reply->size();
  context_.RunInside(*command, args, db_, protocol, reply);
  if (command->has(engine::kGuardsJob) &&
      !std::string_view(*reply).substr(begin).starts_with('-')) {
    guarded_job_ = engine::JobOf(request, engine::kGuardsJob);
  }
  return runs.end_reason();  // the command may have been ended with the script
}

void ScriptCalls::Monitor(const Command& command, Args args) {
  engine::Core* core = &context_.partition().host()->core()->at_work();
  if (core->engine().counters().monitors.load(std::memory_order_relaxed) == 0) return;
  engine::FeedMonitors(core, db_, "lua", command, args);
}

void ScriptCalls::Publish(bool sharded, Args args, resp::Writer& writer) {
  constexpr size_t kOverheadBytes = 128;  // of a message that waits for the commit
  published_bytes_ += args[1].size() + args[2].size() + kOverheadBytes;
  if (published_bytes_ > kMaxPublishedBytes) {
    writer.Error("ERR the script publishes too much");
    return;
  }
  const engine::CoreState* core = context_.partition().host()->core();
  const engine::PubSub::Publication publication{sharded, args[1], args[2]};
  writer.Integer(core->pubsub().ReceiversOf(publication));
  context_.PublishWhenCommitted(publication);
}

std::string_view ScriptCalls::RunSession(const Command& command, Args args, int protocol,
                                         std::string* reply) {
  if (command.in_script == nullptr) {
    if (command.has(engine::kNoscript)) return Refuse(&command, kNotAllowed);  // see kDebugs
    return RunForScript(context_, command, args, db_, protocol, reply);
  }
  const size_t begin = reply->size();
  resp::Writer writer(reply, protocol);
  SessionCall call{*this, context_, command, args, writer};
  command.in_script(call);
  if (call.is_refused) return Refuse(&command, kNotAllowed);
  context_.partition().host()->CommandDone({&command, args, db_}, context_.caller, 0,
                                           std::string_view(*reply).substr(begin));
  return {};
}

int64_t ScriptCalls::TimeUs() {
  if (time_us_ == 0) time_us_ = context_.partition().host()->clock().WallUs();
  return time_us_;
}

std::string_view ScriptCalls::Interrupt() { return context_.partition().runs().ScriptPoint(); }

}  // namespace holdfast::script
