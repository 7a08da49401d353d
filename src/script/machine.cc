#include "script/machine.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "base/check.h"
#include "base/numbers.h"
#include "base/rng.h"
#include "resp/writer.h"
#include "script/compile.h"
#include "script/error_value.h"
#include "script/resp_values.h"
#include "script/sandbox.h"
#include "script/string_hash.h"

namespace holdfast::script {
namespace {

// Instructions between two looks at the clock: some ten microseconds.
constexpr int kHookInstructions = 1000;
// The same once a single one may take long.
constexpr int kCloseHookInstructions = 20;
// What a script has to add for that: then calls of Lua's libraries that look at all of it take
// milliseconds.
constexpr uint64_t kMuchMemory = uint64_t{16} << 20;
// A string or table of this size may be one that a library keeps from an earlier call.
constexpr size_t kLargeBlock = size_t{256} << 10;
// After so many runs the collector takes a step, so that garbage doesn't wait for a large script,
// and large buffers are given back.
constexpr uint64_t kCollectEvery = 50;
constexpr const char* kChunkName = "@user_script";
constexpr const char* kLibraryChunkName = "@user_function";
// The least limit, since the sandbox itself takes memory.
constexpr uint64_t kLeastMemory = uint64_t{1} << 20;
// The parts of the limit that compiled scripts may take, and that has to be filled before all
// garbage is collected again.
constexpr uint64_t kCompiledPart = 8;
constexpr uint64_t kLeastGrowthPart = 32;

}  // namespace

// Lifts the limit while it lives. REQUIRES: nothing called meanwhile raises an error.
class Machine::Unlimited {
 public:
  explicit Unlimited(Machine* machine) : machine_(machine) { machine_->unlimited_ = true; }
  ~Unlimited() { machine_->unlimited_ = false; }
  Unlimited(const Unlimited&) = delete;
  Unlimited& operator=(const Unlimited&) = delete;

 private:
  Machine* const machine_;
};

Machine::Machine(uint64_t memory_limit) : memory_limit_(UINT64_MAX) {
  PrepareStringHash();
  lua_ = lua_newstate(Allocate, this);
  CHECK_MSG(lua_ != nullptr, "no memory for a Lua state");
  OpenSandbox(lua_, &globals_, &library_globals_);
  // Functions that start something are made now: to push a new one could fail, outside of a
  // protected call.
  const auto keep = [this](lua_CFunction function) {
    lua_pushcfunction(lua_, function);
    return luaL_ref(lua_, LUA_REGISTRYINDEX);
  };
  error_handler_ = keep(HandleError);
  run_ = keep(RunProtected);
  load_ = keep(LoadProtected);
  load_library_ = keep(LoadLibraryProtected);
  // So are the texts that lua_resume uses there.
  for (const char* text : {"C stack overflow", "error in error handling"}) {
    lua_pushstring(lua_, text);
    luaL_ref(lua_, LUA_REGISTRYINDEX);
  }
  lua_sethook(lua_, Hook, LUA_MASKCOUNT, kHookInstructions);
  memory_limit_ = memory_limit;
  random_state = RandomSeed();
}

Machine::~Machine() { lua_close(lua_); }

Machine* Machine::Of(lua_State* lua) {
  void* machine = nullptr;
  lua_getallocf(lua, &machine);
  return static_cast<Machine*>(machine);
}

void* Machine::Allocate(void* machine, void* block, size_t old_size, size_t new_size) {
  auto* self = static_cast<Machine*>(machine);
  if (new_size == 0) {
    std::free(block);
    self->memory_bytes_ -= old_size;
    self->large_blocks_ -= old_size >= kLargeBlock;
    return nullptr;
  }
  // Lua relies on it that making a block smaller succeeds.
  if (new_size > old_size && !self->unlimited_ &&
      self->memory_bytes_ + (new_size - old_size) > std::max(self->memory_limit_, kLeastMemory)) {
    return nullptr;
  }
  void* grown = std::realloc(block, new_size);
  if (grown == nullptr) return nullptr;
  self->memory_bytes_ += new_size - old_size;
  self->large_blocks_ += (new_size >= kLargeBlock) - (old_size >= kLargeBlock);
  return grown;
}

// Also runs in coroutines, which inherit it.
void Machine::Hook(lua_State* lua, lua_Debug*) {
  Machine* self = Of(lua);
  if (self->host_ == nullptr) return;
  self->CollectWhenWorth(lua, &self->kept_by_script_bytes_);
  if (self->memory_bytes_ > self->kept_bytes_ + kMuchMemory) self->WatchClosely(lua);
  self->Point(lua);
}

void Machine::WatchClosely(lua_State* lua) {
  if (host_ == nullptr) return;
  for (lua_State* thread : {lua, lua_}) {
    if (lua_gethookcount(thread) < kHookInstructions) continue;
    lua_sethook(thread, Hook, LUA_MASKCALL | LUA_MASKCOUNT, kCloseHookInstructions);
  }
}

void Machine::PassWatchTo(lua_State* coroutine) {
  if (lua_gethookcount(lua_) < kHookInstructions) WatchClosely(coroutine);
}

// Lua 5.1 doesn't collect when an allocation fails, so garbage has to be collected before that.
// When nearly everything is in use, that costs much and gains little: so it is done only when half
// of what was free the last time has been filled.
void Machine::CollectWhenWorth(lua_State* lua, uint64_t* kept_bytes) {
  *kept_bytes = std::min(*kept_bytes, memory_bytes_);
  const uint64_t free_bytes = memory_limit_ - std::min(*kept_bytes, memory_limit_);
  const uint64_t growth = std::max(free_bytes / 2, memory_limit_ / kLeastGrowthPart);
  if (memory_bytes_ <= std::max(memory_limit_ / 2, *kept_bytes + growth)) return;
  Collect(lua, LUA_GCCOLLECT);
  *kept_bytes = memory_bytes_;
  ++collections_;
}

void Machine::Collect(lua_State* lua, int what) {
  const Unlimited unlimited(this);
  lua_gc(lua, what, 1);
}

void Machine::Unref(int reference) {
  const Unlimited unlimited(this);
  luaL_unref(lua_, LUA_REGISTRYINDEX, reference);
}

void Machine::MakeRoomIn(lua_State* lua, lua_State* coroutine, int values) {
  // So only one stack grows beyond the limit.
  if (memory_bytes_ > std::max(memory_limit_, kLeastMemory)) luaL_error(lua, "not enough memory");
  const Unlimited unlimited(this);
  lua_checkstack(coroutine, values);  // when they are too many, Lua says so next
}

bool Machine::MayGoOn() {
  if (ended_by_host_) return false;
  const std::string_view why = host_->Interrupt();
  if (why.empty()) return true;
  ended_by_host_ = true;
  end_reason_ = why;
  return false;
}

void Machine::Point(lua_State* lua) {
  if (host_ == nullptr || MayGoOn()) return;
  // From now on after each instruction, so that no pcall or resume can go on behind the error.
  for (lua_State* thread : {lua, lua_}) lua_sethook(thread, Hook, LUA_MASKCOUNT, 1);
  RaiseError(lua, end_reason_);
}

// ---- Compiling

std::shared_ptr<Script> Machine::Find(std::string_view sha) const {
  const auto it = compiled_.find(sha);
  return it == compiled_.end() ? nullptr : it->second.script;
}

int Machine::LoadProtected(lua_State* lua) {
  Machine* self = Of(lua);
  const std::string_view code = self->loading_;
  // Bytecode, which Lua would take, can crash it.
  if (!code.empty() && code[0] == LUA_SIGNATURE[0]) {
    lua_pushliteral(lua, "user_script:1: unexpected symbol near '<\\27>'");
    return lua_error(lua);
  }
  if (CompileText(lua, code, kChunkName) != 0) return lua_error(lua);
  self->loaded_ = luaL_ref(lua, LUA_REGISTRYINDEX);
  return 0;
}

std::string Machine::Load(std::string_view sha, std::string_view body, const Shebang& shebang) {
  Unref(checked_.function);
  checked_.function = LUA_NOREF;
  CollectWhenWorth(lua_, &kept_bytes_);
  loading_ = body.substr(shebang.code);
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, load_);
  // Memory that is collected meanwhile would be missing in the script's size.
  lua_gc(lua_, LUA_GCSTOP, 0);
  const uint64_t before = memory_bytes_;
  const int status = lua_pcall(lua_, 0, 0, 0);
  const uint64_t bytes = memory_bytes_ - std::min(before, memory_bytes_);
  lua_gc(lua_, LUA_GCRESTART, 0);
  loading_ = {};
  if (status == 0) {
    checked_ = {std::string(sha), loaded_, bytes + sizeof(Compiled)};
    return {};
  }
  const char* message = lua_isstring(lua_, -1) ? lua_tostring(lua_, -1) : "not enough memory";
  std::string why = message;
  lua_pop(lua_, 1);
  return why;
}

std::string Machine::Check(std::string_view sha, std::string_view body, const Shebang& shebang) {
  return Load(sha, body, shebang);
}

std::string Machine::Compile(const std::shared_ptr<Script>& script) {
  if (compiled_.contains(script->sha)) return {};
  if (checked_.function == LUA_NOREF || checked_.sha != script->sha) {
    std::string wrong = Load(script->sha, script->body, script->shebang);
    if (!wrong.empty()) return wrong;
  }
  Compiled& compiled = compiled_[script->sha];
  compiled.script = script;
  compiled.function = checked_.function;
  compiled.bytes = checked_.bytes;
  compiled.used = by_use_.insert(by_use_.begin(), &compiled);
  compiled_bytes_ += compiled.bytes;
  checked_.function = LUA_NOREF;
  while (compiled_bytes_ > memory_limit_ / kCompiledPart && by_use_.size() > 1) {
    Forget(by_use_.back());
  }
  return {};
}

void Machine::Forget(Compiled* compiled) {
  Unref(compiled->function);
  compiled_bytes_ -= compiled->bytes;
  by_use_.erase(compiled->used);
  const std::shared_ptr<Script> alive = compiled->script;
  compiled_.erase(alive->sha);
}

void Machine::Sweep() {
  for (auto it = by_use_.begin(); it != by_use_.end();) {
    Compiled* compiled = *it++;
    if (compiled->script->dropped.load(std::memory_order_relaxed)) Forget(compiled);
  }
}

// ---- Libraries

int Machine::LoadLibraryProtected(lua_State* lua) {
  Machine* self = Of(lua);
  const std::string_view code = self->loading_;
  if (CompileText(lua, code, kLibraryChunkName) != 0) {
    return lua_error(lua);
  }
  lua_rawgeti(lua, LUA_REGISTRYINDEX, self->library_globals_);
  lua_setfenv(lua, -2);
  self->compiled_library_ = true;
  lua_call(lua, 0, 0);
  return 0;
}

const char* Machine::Register(lua_State* lua, std::string_view name,
                              const std::string_view* description, uint32_t flags) {
  CHECK(loading());
  if (!IsFunctionName(name)) return kBadFunctionName;
  for (const Registered& other : *registered_) {
    // Calls don't mind the case of names, so that only one of the two could be called.
    if (EqualsIgnoreCase(other.function.name, name))
      return "Function already exists in the library";
  }
  registered_bytes_ += name.size() + (description == nullptr ? 0 : description->size());
  if (!HasRoomFor(registered_bytes_)) return "not enough memory";
  const int reference = luaL_ref(lua, LUA_REGISTRYINDEX);
  Registered& added = registered_->emplace_back();
  added.reference = reference;
  added.function.name = name;
  if (description != nullptr) added.function.description = *description;
  added.function.flags = flags;
  return nullptr;
}

std::string Machine::RunLibrary(std::string_view body, ScriptHost* host,
                                std::vector<Registered>* registered) {
  CHECK(!busy());
  CollectWhenWorth(lua_, &kept_bytes_);
  kept_by_script_bytes_ = kept_bytes_;
  host_ = host;
  ended_by_host_ = false;
  loading_ = body;
  compiled_library_ = false;
  registered_ = registered;
  registered_bytes_ = 0;
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, load_library_);
  const int status = lua_pcall(lua_, 0, 0, 0);
  registered_ = nullptr;
  loading_ = {};
  if (lua_gethookcount(lua_) != kHookInstructions) {
    lua_sethook(lua_, Hook, LUA_MASKCOUNT, kHookInstructions);
  }
  host_ = nullptr;
  if (status == 0) {
    if (!registered->empty()) return {};
    return "No functions registered";
  }
  const Unlimited unlimited(this);
  std::string why = "not enough memory";
  if (status != LUA_ERRMEM) {
    const bool is_table = lua_istable(lua_, -1);
    if (is_table) {
      lua_pushliteral(lua_, "err");
      lua_rawget(lua_, -2);
    }
    why = lua_isstring(lua_, -1) ? lua_tostring(lua_, -1) : "unknown error";
    if (!is_table && compiled_library_) why = "ERR " + why;
  }
  lua_settop(lua_, 0);
  return (compiled_library_ ? "Error registering functions: " : "Error compiling function: ") + why;
}

void Machine::Release(std::vector<Registered>* registered) {
  for (const Registered& one : *registered) Unref(one.reference);
  registered->clear();
}

std::string Machine::LoadLibrary(const std::shared_ptr<const Library>& library, ScriptHost* host) {
  if (HasLibrary(*library)) return {};
  std::vector<Registered> registered;
  std::string wrong = RunLibrary(library->body(), host, &registered);
  CompiledLibrary compiled;
  compiled.library = library;
  for (const Function& function : library->functions) {
    if (!wrong.empty()) break;
    const auto it = std::find_if(registered.begin(), registered.end(), [&](const Registered& one) {
      return one.function.name == function.name;
    });
    // The code has registered other functions on the node that checked it.
    if (it == registered.end()) {
      wrong = "Function " + function.name + " was not registered";
    } else {
      compiled.functions.push_back(it->reference);
      it->reference = LUA_NOREF;
    }
  }
  if (!wrong.empty()) {
    for (const int reference : compiled.functions) {
      Unref(reference);
    }
  } else {
    libraries_.emplace(library.get(), std::move(compiled));
  }
  Release(&registered);
  return wrong;
}

std::string Machine::CheckLibrary(std::string_view body, ScriptHost* host,
                                  std::vector<Function>* functions) {
  std::vector<Registered> registered;
  std::string wrong = RunLibrary(body, host, &registered);
  functions->clear();
  for (const Registered& one : registered) functions->push_back(one.function);
  Release(&registered);
  return wrong;
}

void Machine::ForgetLibrary(const Library& library) {
  const auto it = libraries_.find(&library);
  if (it == libraries_.end()) return;
  for (const int reference : it->second.functions) {
    Unref(reference);
  }
  libraries_.erase(it);
  kept_bytes_ = 0;  // its functions may have kept any part of that
}

// ---- Running

void Machine::PushArgument(engine::Args values) {
  lua_createtable(lua_, static_cast<int>(values.size()), 0);
  for (size_t i = 0; i < values.size(); ++i) {
    lua_pushlstring(lua_, values[i].data(), values[i].size());
    lua_rawseti(lua_, -2, static_cast<int>(i + 1));
  }
}

// With what a script has put into them they may fill the memory, so that no others could be made.
void Machine::DropArguments() {
  const Unlimited unlimited(this);
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, globals_);
  for (const char* name : {"KEYS", "ARGV"}) {
    lua_pushnil(lua_);
    lua_setfield(lua_, -2, name);
  }
  lua_pop(lua_, 1);
}

int Machine::RunProtected(lua_State* lua) {
  Machine* self = Of(lua);
  // Functions get keys and arguments as parameters.
  if (!self->is_function_) {
    lua_rawgeti(lua, LUA_REGISTRYINDEX, self->globals_);
    self->PushArgument(self->invocation_->args);
    self->PushArgument(self->invocation_->keys);
    lua_setfield(lua, -3, "KEYS");
    lua_setfield(lua, -2, "ARGV");
    lua_settop(lua, 0);
  }
  lua_rawgeti(lua, LUA_REGISTRYINDEX, self->error_handler_);
  lua_rawgeti(lua, LUA_REGISTRYINDEX, self->function_);
  if (self->is_function_) {
    self->PushArgument(self->invocation_->keys);
    self->PushArgument(self->invocation_->args);
    if (self->large_blocks_ > 0) self->WatchClosely(lua);
  }
  const int status = lua_pcall(lua, self->is_function_ ? 2 : 0, 1, 1);
  self->error_counted_ = self->IsCountedError();
  if (status != 0) {
    self->WriteError(self->reply_);
    return 0;
  }
  const size_t begin = self->reply_->size();
  resp::Writer writer(self->reply_, self->invocation_->protocol);
  if (!WriteValue(lua, writer, self->script_protocol_, self->invocation_->max_reply_bytes)) {
    self->reply_->resize(begin);
    writer.Error(self->ended_by_host_ ? "ERR " + self->end_reason_ + " script: " + self->name_
                                      : "ERR the reply of the script is too large");
  }
  return 0;
}

bool Machine::IsCountedError() const {
  if (!lua_istable(lua_, -1)) return false;
  lua_pushstring(lua_, kCountedError);
  lua_rawget(lua_, -2);
  const bool counted = lua_toboolean(lua_, -1) != 0;
  lua_pop(lua_, 1);
  return counted;
}

// The error that ended the script is at the top of the stack: HandleError's table, or, when memory
// ran out in it or before, a text.
void Machine::WriteError(std::string* reply) {
  std::string& text = call_reply_;
  text.clear();
  if (lua_istable(lua_, -1)) {
    lua_getfield(lua_, -1, "err");
    const char* message = lua_isstring(lua_, -1) ? lua_tostring(lua_, -1) : "ERR unknown error";
    text = message;
    lua_getfield(lua_, -2, "source");
    lua_getfield(lua_, -3, "line");
    if (lua_isstring(lua_, -2) && lua_isnumber(lua_, -1)) {
      text += " script: " + name_ + ", on " + lua_tostring(lua_, -2) + ":" +
              std::to_string(lua_tointeger(lua_, -1)) + ".";
    }
  } else {
    const char* message = lua_isstring(lua_, -1) ? lua_tostring(lua_, -1) : "execution failure";
    text = "ERR Error running script " + name_ + ", " + message;
  }
  resp::Writer(reply, invocation_->protocol).Error(text);
}

void Machine::Run(const Script& script, const Invocation& invocation, ScriptHost* host,
                  std::string* reply) {
  const auto it = compiled_.find(script.sha);
  CHECK(it != compiled_.end());
  by_use_.splice(by_use_.begin(), by_use_, it->second.used);
  Execute(script.sha, it->second.function, /*is_function=*/false, invocation, host, reply);
}

void Machine::Call(const Library& library, size_t function, const Invocation& invocation,
                   ScriptHost* host, std::string* reply) {
  const auto it = libraries_.find(&library);
  CHECK(it != libraries_.end() && function < it->second.functions.size());
  Execute(library.functions[function].name, it->second.functions[function], /*is_function=*/true,
          invocation, host, reply);
}

void Machine::Execute(std::string_view name, int function, bool is_function,
                      const Invocation& invocation, ScriptHost* host, std::string* reply) {
  CHECK(!busy());
  host_ = host;
  name_ = name;
  function_ = function;
  is_function_ = is_function;
  error_counted_ = false;
  invocation_ = &invocation;
  reply_ = reply;
  script_protocol_ = 2;
  ended_by_host_ = false;
  CollectWhenWorth(lua_, &kept_bytes_);
  kept_by_script_bytes_ = kept_bytes_;
  const size_t begin = reply->size();
  lua_rawgeti(lua_, LUA_REGISTRYINDEX, run_);
  if (lua_pcall(lua_, 0, 0, 0) != 0) {
    reply->resize(begin);
    resp::Writer(reply, invocation.protocol)
        .Error("ERR Error running script " + name_ + ", not enough memory");
  }
  lua_settop(lua_, 0);
  if (!is_function) DropArguments();
  if (lua_gethookcount(lua_) != kHookInstructions) {
    lua_sethook(lua_, Hook, LUA_MASKCOUNT, kHookInstructions);
  }
  host_ = nullptr;
  if (++runs_ % kCollectEvery == 0) {
    Collect(lua_, LUA_GCSTEP);
    // Large buffers aren't given back each time: to get their pages again takes longer than what is
    // done with them. An assignment would keep the memory.
    if (call_reply_.capacity() > (size_t{1} << 20)) std::string().swap(call_reply_);
    json_.Trim();
  }
}

}  // namespace holdfast::script
