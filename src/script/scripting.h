// Scripts on a node: the cache and the function libraries that all cores share, and each core's Lua
// states.
//
// A script runs as one data command on the partition of its keys (partition/context.h): the
// commands that it calls are parts of that command. So all their effects are in one entry of the
// log, and its reply waits for everything that the script has seen or done.
//
// EVALSHA and nodes. Each node has a cache, and passes new scripts on to the others (sharing.h).
// The leader of the keys may lack a script all the same: its cache has its own bound. So an EVALSHA
// that leaves its client's core becomes an EVAL with the script's text (ForwardSha). If this node
// doesn't know the script, it answers NOSCRIPT itself, whatever the leader may know. An EVAL that
// is forwarded is remembered here, too (ForwardBody).
//
// Functions are not a cache but data: see libraries.h.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "dispatch/internal_client.h"
#include "request/command.h"
#include "script/cache.h"
#include "script/libraries.h"
#include "script/sharing.h"

namespace holdfast::engine {
class Core;
class CoreState;
class Engine;
class ExecContext;
class OwnedArgs;
}  // namespace holdfast::engine

namespace holdfast::script {

class Machine;

class Scripting {
 public:
  using ChangeDone = absl::AnyInvocable<void(const resp::Reply&)>;

  // On the engine's thread, before its cores run; destroyed before the engine, when they have
  // ended.
  explicit Scripting(engine::Engine* engine);
  ~Scripting();

  // ---- Loop thread of the core concerned.

  // EVAL and its kin, with the arguments script-or-sha, numkeys, keys and the rest.
  void Run(engine::ExecContext& ctx, bool by_sha, bool read_only);
  // FCALL and FCALL_RO.
  void RunFunction(engine::ExecContext& ctx, bool read_only);
  // Finds a library's functions by running its code, within the time that Redis gives it. Returns
  // Redis's text behind "ERR " when something is wrong, else an empty one. Only for commands that
  // run scripts, since it may suspend the command.
  std::string CheckLibrary(engine::ExecContext& ctx, std::string_view body,
                           std::vector<Function>* functions);
  // Runs `command`, whose data handler answers [revision, reply], on the meta partition; `done`
  // gets the reply when this node's libraries are as new as that revision, or an error.
  void Change(engine::Core& core, const engine::Command& command,
              const std::vector<std::string>& args, ChangeDone done);
  // The node itself as a client of this core.
  engine::InternalClient* ClientOf(const engine::Core& core);
  // SCRIPT LOAD: the script's SHA-1; or what is wrong, as the error reply has it.
  Result<std::string> Load(engine::Core& core, std::string_view body);
  // For EVAL and EVALSHA, before they leave the core; see engine::ForwardHandler.
  std::string_view ForwardBody(engine::Core& core, std::string_view body);
  std::string_view ForwardSha(engine::Core& core, std::string_view name,
                              const engine::Command** command, engine::OwnedArgs* args);

  // ---- Any thread.
  // DEBUG SET-DISABLE-DENY-SCRIPTS: scripts may call DEBUG PROTOCOL and DEBUG SLEEP. For tests.
  std::atomic<bool> allow_debug{false};
  bool Exists(std::string_view sha) const;
  // False when the script is known and declares that it doesn't write.
  bool ShaMayWrite(std::string_view sha) const;
  void Flush() { sharing_ != nullptr ? sharing_->Flush() : cache_.Flush(); }
  // Null when the node is alone.
  Sharing* sharing() { return sharing_.get(); }
  const ScriptCache& cache() const { return cache_; }
  const Libraries& libraries() const { return libraries_; }
  Libraries& libraries() { return libraries_; }
  // Bytes that Lua holds, all cores together.
  uint64_t lua_bytes() const { return lua_bytes_.load(std::memory_order_relaxed); }

 private:
  // A committed change that this node doesn't know of yet.
  struct WaitingChange {
    uint64_t revision = 0;
    int64_t until_ms = 0;  // monotonic
    resp::Reply reply;
    ChangeDone done;
  };
  // The state of one core. It has more than one machine only when scripts were suspended.
  struct CoreSide {
    std::vector<std::unique_ptr<Machine>> machines;
    uint64_t generation = 0;  // of the cache, when the machines were swept last
    uint64_t counted = 0;     // this core's part of lua_bytes_
    std::shared_ptr<const LibrarySet> libraries;
    uint64_t libraries_generation = 0;  // of `libraries`
    std::unique_ptr<engine::InternalClient> self;
    std::vector<WaitingChange> waiting;
  };
  Machine* FreeMachine(const engine::CoreState& core);
  void TakeLibraries(CoreSide* side);
  // Waits in the script until this node's libraries are as new as the caller knows them. Returns
  // the error when that takes too long, else an empty text.
  std::string_view AwaitLibraries(engine::ExecContext& ctx);
  // The same for the rules of access control that hold for the caller.
  static std::string_view AwaitUsers(engine::ExecContext& ctx);
  void ServeChanges(engine::Core& core);
  void OnLibrariesChanged();
  void CountBytes(CoreSide* side);
  // Finds or adds the script and compiles it on the core. Returns the error reply, or an empty
  // text. `is_load`: for SCRIPT LOAD.
  std::string Prepare(const engine::CoreState& core, Machine* machine, std::string_view body,
                      bool is_load, std::shared_ptr<Script>* script);
  std::string PrepareSha(const engine::CoreState& core, Machine* machine, std::string_view sha,
                         std::shared_ptr<Script>* script);

  engine::Engine* const engine_;
  bool running_ = false;  // cores may run, and are told of changes
  Libraries libraries_;
  ScriptCache cache_;
  std::unique_ptr<Sharing> sharing_;
  std::vector<CoreSide> sides_;  // by core
  std::atomic<uint64_t> lua_bytes_{0};
};

}  // namespace holdfast::script
