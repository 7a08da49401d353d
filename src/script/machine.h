// One Lua state with everything that a script finds in it, and the scripts and libraries that it
// has compiled.
//
// The sandbox: what is global can't be changed, there is no io, no os but os.clock, no loading of
// files or of bytecode, and nothing that a script leaves behind is found by the next one, except in
// cjson's settings. Memory is limited, and a hook asks the host every now and then whether the
// script may go on. README.md tells how that holds.
//
// Memory. Compiled scripts may take an eighth of the limit; beyond that those that ran longest ago
// are forgotten, and compiled again when they are called. Lua collects its garbage little by
// little. Only when more than half of the limit is taken is all of it collected at once, and again
// only when much has been added to what remained then.
//
// One thread at a time. While a script is suspended (its host switches stacks in Interrupt) its
// machine must not run another one: see busy().
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/node_hash_map.h>

#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "request/command.h"
#include "script/cache.h"
#include "script/lib/json.h"
#include "script/library.h"
#include "script/lua.h"

namespace holdfast::script {

// What a machine needs of its surroundings: running commands, and ending scripts.
class ScriptHost {
 public:
  virtual ~ScriptHost() = default;
  // Runs a command of redis.call. Its reply is appended to `reply` as RESP in `protocol`; or the
  // result is the error, as PushError takes it, that says why it was not run.
  virtual std::string_view Call(engine::Args args, int protocol, std::string* reply) = 0;
  // Whether there is such a command, for redis.acl_check_cmd.
  virtual bool Knows(engine::Args args) = 0;
  // Whether the script's user may run this command. REQUIRES: it is known.
  virtual bool Permits(engine::Args) { return true; }
  // Called every thousand instructions or so. Not empty: the script ends with this error, and
  // nothing in it can catch that.
  virtual std::string_view Interrupt() = 0;
};

// What a script is called with.
struct Invocation {
  engine::Args keys;
  engine::Args args;
  int protocol = 2;  // of the client
  size_t max_reply_bytes = SIZE_MAX;
};

class Machine {
 public:
  explicit Machine(uint64_t memory_limit);
  ~Machine();
  Machine(const Machine&) = delete;
  Machine& operator=(const Machine&) = delete;

  // The compiled script, or nullptr. `sha` in lower case.
  std::shared_ptr<Script> Find(std::string_view sha) const;
  // Compiles a script that isn't compiled yet. Returns Lua's error, or an empty text.
  std::string Compile(const std::shared_ptr<Script>& script);
  // Whether `body` compiles; returns as Compile. The next Compile of a script with this SHA-1 has
  // nothing left to do.
  std::string Check(std::string_view sha, std::string_view body, const Shebang& shebang);
  // Forgets compiled scripts that the cache has dropped.
  void Sweep();

  // Runs a library's code, which registers its functions, and keeps them. Returns Redis's text
  // behind "ERR " when something is wrong, else an empty one. REQUIRES: !busy().
  std::string LoadLibrary(const std::shared_ptr<const Library>& library, ScriptHost* host);
  bool HasLibrary(const Library& library) const { return libraries_.contains(&library); }
  // The same without keeping them; gives the functions that it registers.
  std::string CheckLibrary(std::string_view body, ScriptHost* host,
                           std::vector<Function>* functions);
  // Forgets the library, if it was loaded.
  void ForgetLibrary(const Library& library);

  // Runs a compiled script and appends its reply, or the error in which it ended, to `reply`.
  // REQUIRES: !busy().
  void Run(const Script& script, const Invocation& invocation, ScriptHost* host,
           std::string* reply);
  // Calls library.functions[function] in the same way. REQUIRES: HasLibrary.
  void Call(const Library& library, size_t function, const Invocation& invocation, ScriptHost* host,
            std::string* reply);
  bool busy() const { return host_ != nullptr; }

  // The error in which the last script ended, or which it returned, was one of redis.call.
  bool error_counted() const { return error_counted_; }

  void set_memory_limit(uint64_t bytes) { memory_limit_ = bytes; }
  uint64_t memory_limit() const { return memory_limit_; }
  uint64_t memory_bytes() const { return memory_bytes_; }
  size_t scripts() const { return compiled_.size(); }
  // How often all garbage was collected at once.
  uint64_t collections() const { return collections_; }

  // ---- For the functions that Lua calls.
  static Machine* Of(lua_State* lua);
  // Asks the host whether the script may go on; raises an error when not. For work that takes long
  // where no hook runs.
  void Point(lua_State* lua);
  // Counts such work; a step is about what an instruction of Lua is. Calls Point when it is due.
  void Spend(lua_State* lua, size_t steps) {
    constexpr size_t kStepsPerPoint = 1000;
    if ((spent_ += steps) < kStepsPerPoint && !ended_by_host_) return;
    spent_ = 0;
    Point(lua);
  }
  static constexpr size_t kBytesAsOneStep = 64;  // that are only looked at
  // The same without an error, for what isn't called by the script.
  [[nodiscard]] bool MayGoOn();
  // From now on a single instruction or call may take long, since there are large values: the hook
  // comes more often until the script ends, and with each call, also where functions of Lua's
  // libraries call each other.
  void WatchClosely(lua_State* lua);
  // For a coroutine that goes on: it has its own hook, but may get the large values of others.
  void PassWatchTo(lua_State* coroutine);
  // Whether twice as many bytes are within the limit, since a buffer grows by doubling.
  bool HasRoomFor(uint64_t bytes) const {
    return bytes < UINT64_MAX / 4 && memory_bytes_ + 2 * bytes <= memory_limit_;
  }
  // Makes room for the values that `lua` is about to give to a coroutine, or raises an error in
  // `lua`. Lua itself would raise it in the coroutine, where nothing catches it yet.
  void MakeRoomIn(lua_State* lua, lua_State* coroutine, int values);
  ScriptHost* host() { return host_; }
  // A library's code is running, not one of its functions.
  bool loading() const { return registered_ != nullptr; }
  // redis.register_function: registers the function at the top of the stack, and pops it. Returns
  // the error, or nullptr. May raise an error when memory is short. REQUIRES: loading().
  const char* Register(lua_State* lua, std::string_view name, const std::string_view* description,
                       uint32_t flags);
  int script_protocol() const { return script_protocol_; }
  void set_script_protocol(int protocol) { script_protocol_ = protocol; }
  // Scratch of redis.call, here because errors don't run destructors.
  std::vector<std::string_view>& call_args() { return call_args_; }
  std::vector<std::string>& number_texts() { return number_texts_; }
  std::string& call_reply() { return call_reply_; }
  JsonScratch& json() { return json_; }
  // The generator of math.random: 48 bits, which go on from script to script.
  uint64_t random_state = 0;

 private:
  struct Compiled {
    std::shared_ptr<Script> script;
    int function = LUA_NOREF;  // in the registry
    uint64_t bytes = 0;        // at most
    std::list<Compiled*>::iterator used;
  };
  // The last script that Check has compiled.
  struct Checked {
    std::string sha;
    int function = LUA_NOREF;
    uint64_t bytes = 0;
  };

  struct CompiledLibrary {
    std::shared_ptr<const Library> library;
    std::vector<int> functions;  // in the registry; as library->functions
  };
  struct Registered {
    Function function;
    int reference = LUA_NOREF;
  };

  static void* Allocate(void* machine, void* block, size_t old_size, size_t new_size);
  static void Hook(lua_State* lua, lua_Debug* event);
  static int RunProtected(lua_State* lua);
  static int LoadProtected(lua_State* lua);
  static int LoadLibraryProtected(lua_State* lua);
  std::string RunLibrary(std::string_view body, ScriptHost* host,
                         std::vector<Registered>* registered);
  void Release(std::vector<Registered>* registered);
  void Execute(std::string_view name, int function, bool is_function, const Invocation& invocation,
               ScriptHost* host, std::string* reply);
  void PushArgument(engine::Args values);
  void DropArguments();
  // Compiles into checked_, or returns Lua's error.
  std::string Load(std::string_view sha, std::string_view body, const Shebang& shebang);
  void Forget(Compiled* compiled);
  // Collects all garbage when memory is short and much was added since the last time. `kept_bytes`:
  // what was in use then, or less.
  void CollectWhenWorth(lua_State* lua, uint64_t* kept_bytes);
  void Collect(lua_State* lua, int what);
  // luaL_unref.
  void Unref(int reference);
  void WriteError(std::string* reply);
  // Whether the value at the top is an error that was counted.
  bool IsCountedError() const;

  lua_State* lua_ = nullptr;
  uint64_t memory_limit_;
  uint64_t memory_bytes_ = 0;
  int large_blocks_ = 0;               // of that memory
  uint64_t kept_bytes_ = 0;            // between scripts; see CollectWhenWorth
  uint64_t kept_by_script_bytes_ = 0;  // the same while one runs
  uint64_t collections_ = 0;
  size_t spent_ = 0;  // see Spend
  // An error outside of lua_pcall ends the process. So the limit doesn't hold for calls that may
  // allocate there, if only to make one of Lua's tables smaller.
  class Unlimited;
  bool unlimited_ = false;
  // References into the registry.
  int error_handler_ = LUA_NOREF;
  int run_ = LUA_NOREF;
  int load_ = LUA_NOREF;
  int loaded_ = LUA_NOREF;
  int load_library_ = LUA_NOREF;
  int globals_ = LUA_NOREF;  // the real table of globals, which scripts see but don't get
  int library_globals_ = LUA_NOREF;
  // By SHA-1; the keys point into the scripts.
  absl::node_hash_map<std::string_view, Compiled> compiled_;
  std::list<Compiled*> by_use_;  // all of them, the one that was used last in front
  uint64_t compiled_bytes_ = 0;
  Checked checked_;
  absl::flat_hash_map<const Library*, CompiledLibrary> libraries_;
  uint64_t runs_ = 0;

  // The state of the running script.
  ScriptHost* host_ = nullptr;
  std::string name_;  // its SHA-1, or the function's name
  int function_ = LUA_NOREF;
  bool is_function_ = false;  // keys and arguments are parameters, not globals
  const Invocation* invocation_ = nullptr;
  std::string* reply_ = nullptr;
  int script_protocol_ = 2;
  bool ended_by_host_ = false;
  bool error_counted_ = false;
  std::string end_reason_;
  std::vector<std::string_view> call_args_;
  std::vector<std::string> number_texts_;
  std::string call_reply_;
  JsonScratch json_;
  std::string_view loading_;
  bool compiled_library_ = false;  // the code has no errors of syntax and runs
  std::vector<Registered>* registered_ = nullptr;
  uint64_t registered_bytes_ = 0;  // of their names and descriptions, which aren't Lua's
};

}  // namespace holdfast::script
