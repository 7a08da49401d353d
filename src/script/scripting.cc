#include "script/scripting.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/numbers.h"
#include "base/sha1.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "request/errors.h"
#include "script/call.h"
#include "script/machine.h"

namespace holdfast::script {
namespace {

constexpr std::string_view kNoScript = "NOSCRIPT No matching script. Please use EVAL.";
// Lua's tables of arguments are small beside that.
constexpr size_t kMaxReplyBytes = size_t{512} << 20;
// As in Redis: the code of a library does nothing but register functions.
constexpr int64_t kLoadTimeoutMs = 500;
// How long a request waits for this node to learn what another one knows: normally a heartbeat.
constexpr int64_t kMaxWaitMs = 5000;
// Changes of functions of one core that are under way.
constexpr size_t kMaxChanges = 1000;

// The name in the case that the cache has; empty when it can't be one.
std::string LowerSha(std::string_view sha) {
  return sha.size() == kSha1HexDigits ? ToLower(sha) : std::string();
}

// The error says that nothing was applied, which has to hold for the rest of a transaction, too.
void RefuseForNow(engine::ExecContext& ctx, std::string_view error) {
  ctx.Error(error);
  if (ctx.caller.in_transaction) ctx.partition().runs().FailTransaction(error);
}

// Takes "numkeys key … arg …" of EVAL and FCALL apart. False: an error was replied.
bool ReadInvocation(engine::ExecContext& ctx, std::string_view not_a_number,
                    Invocation* invocation) {
  int64_t keys;
  if (!ctx.ParseInt(2, &keys, not_a_number)) return false;
  if (keys > static_cast<int64_t>(ctx.args.size()) - 3) {
    ctx.Error("ERR Number of keys can't be greater than number of args");
    return false;
  }
  if (keys < 0) {
    ctx.Error("ERR Number of keys can't be negative");
    return false;
  }
  invocation->keys = ctx.args.subspan(3, static_cast<size_t>(keys));
  invocation->args = ctx.args.subspan(3 + static_cast<size_t>(keys));
  invocation->protocol = ctx.reply.protocol();
  invocation->max_reply_bytes = kMaxReplyBytes;
  return true;
}

}  // namespace

Scripting::Scripting(engine::Engine* engine)
    : engine_(engine),
      libraries_(&engine->counters().functions_revision, [this] { OnLibrariesChanged(); }),
      sides_(engine->cores()) {
  for (uint32_t i = 0; i < engine->cores(); ++i) {
    sides_[i].self = std::make_unique<engine::InternalClient>(&engine->core(i));
  }
  if (engine->in_cluster()) sharing_ = std::make_unique<Sharing>(&engine->core(0), &cache_);
  libraries_.Follow(engine->meta());
  running_ = true;
}

Scripting::~Scripting() = default;

Machine* Scripting::FreeMachine(const engine::CoreState& core) {
  CoreSide& side = sides_[core.number()];
  if (side.generation != cache_.generation()) {
    side.generation = cache_.generation();
    for (auto& machine : side.machines) machine->Sweep();
  }
  if (side.libraries_generation != libraries_.generation()) TakeLibraries(&side);
  const uint64_t limit = core.config().script_memory_bytes;
  for (auto& machine : side.machines) {
    if (machine->busy()) continue;
    machine->set_memory_limit(limit);
    return machine.get();
  }
  side.machines.push_back(std::make_unique<Machine>(limit));
  return side.machines.back().get();
}

void Scripting::TakeLibraries(CoreSide* side) {
  side->libraries_generation = libraries_.generation();
  const std::shared_ptr<const LibrarySet> before = std::move(side->libraries);
  side->libraries = libraries_.Present();
  if (before == nullptr) return;
  before->libraries.ForEachGone(side->libraries->libraries, [side](const auto& library) {
    for (auto& machine : side->machines) machine->ForgetLibrary(*library);
  });
}

void Scripting::CountBytes(CoreSide* side) {
  uint64_t bytes = 0;
  for (const auto& machine : side->machines) bytes += machine->memory_bytes();
  lua_bytes_.fetch_add(bytes - side->counted, std::memory_order_relaxed);
  side->counted = bytes;
}

std::string Scripting::Prepare(const engine::CoreState& core, Machine* machine,
                               std::string_view body, bool is_load,
                               std::shared_ptr<Script>* script) {
  const std::string sha = Sha1Hex(body);
  const int64_t now_ms = core.clock().MonotonicMs();
  *script = machine->Find(sha);
  if (*script == nullptr) *script = cache_.Find(sha);
  const bool is_new = *script == nullptr;
  if (is_new) {
    Shebang shebang;
    std::string wrong = ParseShebang(body, &shebang);
    if (!wrong.empty()) return "ERR " + wrong;
    wrong = machine->Check(sha, body, shebang);
    if (!wrong.empty()) return "ERR Error compiling script (new function): " + wrong;
    *script = cache_.Add(sha, body, shebang, now_ms, core.config().script_cache_bytes);
  }
  (*script)->used_ms.store(now_ms, std::memory_order_relaxed);
  if (is_load) (*script)->loaded.store(true, std::memory_order_relaxed);
  // Each SCRIPT LOAD is passed on, since another node may have dropped the script.
  if (sharing_ != nullptr && (is_new || is_load)) sharing_->Give(*script);
  const std::string wrong = machine->Compile(*script);
  return wrong.empty() ? "" : "ERR Error compiling script (new function): " + wrong;
}

std::string Scripting::PrepareSha(const engine::CoreState& core, Machine* machine,
                                  std::string_view sha, std::shared_ptr<Script>* script) {
  const std::string name = LowerSha(sha);
  *script = machine->Find(name);
  if (*script == nullptr) *script = cache_.Find(name);
  if (*script == nullptr) return std::string(kNoScript);
  (*script)->used_ms.store(core.clock().MonotonicMs(), std::memory_order_relaxed);
  const std::string wrong = machine->Compile(*script);
  return wrong.empty() ? "" : "ERR Error compiling script (new function): " + wrong;
}

void Scripting::Run(engine::ExecContext& ctx, bool by_sha, bool read_only) {
  const std::string_view late = AwaitUsers(ctx);
  if (!late.empty()) return RefuseForNow(ctx, late);
  Invocation invocation;
  if (!ReadInvocation(ctx, engine::kNotInteger, &invocation)) return;
  const engine::CoreState& core = *ctx.partition().host()->core();
  Machine* machine = FreeMachine(core);
  std::shared_ptr<Script> script;
  const std::string error = by_sha
                                ? PrepareSha(core, machine, ctx.args[1], &script)
                                : Prepare(core, machine, ctx.args[1], /*is_load=*/false, &script);
  if (!error.empty()) {
    ctx.Error(error);
    return;
  }
  ScriptCalls call(this, &ctx, script->shebang.flags, read_only);
  const std::string_view refusal = call.WhyRefused();
  if (!refusal.empty()) {
    ctx.Error(refusal);
    return;
  }
  machine->Run(*script, invocation, &call, ctx.reply.out());
  if (machine->error_counted()) ctx.ErrorIsCounted();
  CountBytes(&sides_[core.number()]);
}

engine::InternalClient* Scripting::ClientOf(const engine::Core& core) {
  return sides_[core.number()].self.get();
}

// ---- Functions

std::string_view Scripting::AwaitLibraries(engine::ExecContext& ctx) {
  constexpr std::string_view kLate =
      "TRYAGAIN this node has not learned of the newest functions yet; nothing was applied";
  const auto& clock = ctx.partition().host()->clock();
  const int64_t until_ms = clock.MonotonicMs() + kMaxWaitMs;
  while (libraries_.revision() < ctx.caller.functions_revision) {
    if (clock.MonotonicMs() >= until_ms) return kLate;
    const std::string_view end = ctx.partition().runs().Await();
    if (!end.empty()) return engine::kTryAgain;
  }
  if (libraries_.revision() < engine_->counters().functions_in_log) return kLate;
  return {};
}

std::string_view Scripting::AwaitUsers(engine::ExecContext& ctx) {
  if (ctx.caller.acl_user.empty() || ctx.caller.acl_allowed_all) return {};
  engine::PartitionHost* host = ctx.partition().host();
  const int64_t until_ms = host->clock().MonotonicMs() + kMaxWaitMs;
  while (host->core()->access().users().revision() < ctx.caller.acl_revision) {
    if (host->clock().MonotonicMs() >= until_ms) return engine::kUsersNotKnown;
    const std::string_view end = ctx.partition().runs().Await();
    if (!end.empty()) return engine::kTryAgain;
  }
  return {};
}

void Scripting::RunFunction(engine::ExecContext& ctx, bool read_only) {
  std::string_view late = AwaitUsers(ctx);
  if (late.empty()) late = AwaitLibraries(ctx);
  if (!late.empty()) return RefuseForNow(ctx, late);
  const engine::CoreState& core = *ctx.partition().host()->core();
  Machine* machine = FreeMachine(core);
  CoreSide& side = sides_[core.number()];
  const LibrarySet::Found* found = side.libraries->Find(ctx.args[1]);
  if (found == nullptr) {
    ctx.Error("ERR Function not found");
    return;
  }
  Invocation invocation;
  if (!ReadInvocation(ctx, "ERR Bad number of keys provided", &invocation)) return;
  // The set may be replaced while the function is suspended.
  const std::shared_ptr<const Library> library = found->library;
  const size_t number = found->function;
  ScriptCalls call(this, &ctx, library->functions[number].flags, read_only);
  const std::string_view refusal = call.WhyRefused();
  if (!refusal.empty()) {
    ctx.Error(refusal);
    return;
  }
  const std::string wrong = machine->LoadLibrary(library, &call);
  if (!wrong.empty()) {
    ctx.Error("ERR " + wrong);
    return;
  }
  machine->Call(*library, number, invocation, &call, ctx.reply.out());
  if (machine->error_counted()) ctx.ErrorIsCounted();
  // It may have been replaced while it was loaded here, which nobody would notice later.
  if (!side.libraries->Has(*library)) machine->ForgetLibrary(*library);
  CountBytes(&side);
}

namespace {

// Code that registers functions can call nothing.
class LoadingHost final : public ScriptHost {
 public:
  explicit LoadingHost(engine::Partition* partition)
      : partition_(*partition), until_ms_(Now() + kLoadTimeoutMs) {}

  std::string_view Call(engine::Args, int, std::string*) override {
    return "This Redis command is not allowed from script";
  }
  bool Knows(engine::Args) override { return false; }
  std::string_view Interrupt() override {
    if (Now() > until_ms_) return "FUNCTION LOAD timeout";
    return partition_.runs().ScriptPoint();
  }

 private:
  int64_t Now() const { return partition_.host()->clock().MonotonicMs(); }

  engine::Partition& partition_;
  const int64_t until_ms_;
};

}  // namespace

std::string Scripting::CheckLibrary(engine::ExecContext& ctx, std::string_view body,
                                    std::vector<Function>* functions) {
  const engine::CoreState& core = *ctx.partition().host()->core();
  LoadingHost host(&ctx.partition());
  std::string wrong = FreeMachine(core)->CheckLibrary(body, &host, functions);
  CountBytes(&sides_[core.number()]);
  return wrong;
}

void Scripting::Change(engine::Core& core, const engine::Command& command,
                       const std::vector<std::string>& args, ChangeDone done) {
  const auto error = [](std::string_view text) {
    resp::Reply reply;
    reply.type = resp::ReplyType::kError;
    reply.string = text;
    return reply;
  };
  engine::InternalClient& self = *sides_[core.number()].self;
  if (self.pending() >= kMaxChanges) {
    done(error("ERR too many changes of functions are under way"));
    return;
  }
  self.CallOn(engine_->map().meta().id, command, args,
              [this, &core, error, done = std::move(done)](const resp::Reply& reply) mutable {
                if (reply.is_error()) {
                  done(reply);
                  return;
                }
                if (reply.elements.size() != 2) {
                  done(error("ERR the leading node sent no reply"));
                  return;
                }
                WaitingChange change;
                change.revision = static_cast<uint64_t>(reply.elements[0].integer);
                change.until_ms = core.clock().MonotonicMs() + kMaxWaitMs;
                change.reply = reply.elements[1];
                change.done = std::move(done);
                sides_[core.number()].waiting.push_back(std::move(change));
                ServeChanges(core);
              });
}

void Scripting::ServeChanges(engine::Core& core) {
  std::vector<WaitingChange>& waiting = sides_[core.number()].waiting;
  const uint64_t revision = libraries_.revision();
  const int64_t now_ms = core.clock().MonotonicMs();
  std::vector<WaitingChange> over;
  for (size_t i = 0; i < waiting.size();) {
    if (waiting[i].revision > revision && waiting[i].until_ms > now_ms) {
      ++i;
      continue;
    }
    over.push_back(std::move(waiting[i]));
    waiting.erase(waiting.begin() + static_cast<std::ptrdiff_t>(i));
  }
  for (WaitingChange& change : over) {
    if (change.revision > revision) {
      change.reply.type = resp::ReplyType::kError;
      change.reply.string = "INDOUBT the change was made, but this node has not learned of it yet";
    }
    change.done(change.reply);
  }
  if (!waiting.empty()) core.RunAfter(kMaxWaitMs, [this, &core] { ServeChanges(core); });
}

// On the meta partition's core.
void Scripting::OnLibrariesChanged() {
  if (!running_) return;
  const uint32_t home = engine_->map().meta().core;
  for (uint32_t i = 0; i < engine_->cores(); ++i) {
    engine_->core(home).Post(i, [this, i] { ServeChanges(engine_->core(i)); });
  }
}

// ---- EVALSHA and nodes

Result<std::string> Scripting::Load(engine::Core& core, std::string_view body) {
  std::shared_ptr<Script> script;
  std::string error = Prepare(core, FreeMachine(core), body, /*is_load=*/true, &script);
  if (!error.empty()) return Status::InvalidArgument(std::move(error));
  return script->sha;
}

// Only remembers the script. If it doesn't compile, the leader replies the error.
std::string_view Scripting::ForwardBody(engine::Core& core, std::string_view body) {
  std::shared_ptr<Script> script;
  (void)Prepare(core, FreeMachine(core), body, /*is_load=*/false, &script);
  return {};
}

std::string_view Scripting::ForwardSha(engine::Core& core, std::string_view name,
                                       const engine::Command** command, engine::OwnedArgs* args) {
  const std::shared_ptr<Script> script = cache_.Find(LowerSha(args->args()[1]));
  if (script == nullptr) return kNoScript;
  script->used_ms.store(core.clock().MonotonicMs(), std::memory_order_relaxed);
  std::vector<std::string_view> with_body(args->args().begin(), args->args().end());
  with_body[0] = name;
  with_body[1] = script->body;
  *args = engine::OwnedArgs(with_body);
  *command = core.engine().commands().Find(name);
  CHECK(*command != nullptr);
  return {};
}

bool Scripting::Exists(std::string_view sha) const { return cache_.Find(LowerSha(sha)) != nullptr; }

bool Scripting::ShaMayWrite(std::string_view sha) const {
  const std::shared_ptr<Script> script = cache_.Find(LowerSha(sha));
  return script == nullptr || (script->shebang.flags & kNoWrites) == 0;
}

}  // namespace holdfast::script
