// Stock Lua has no read-only tables. So scripts get an empty table in place of each table that must
// stay as it is: reads go on to the real one by __index, writes end in __newindex, and the
// functions of the library that would go past that (rawset, setmetatable, table.insert, next …)
// look for the mark in its metatable first.
#include "script/sandbox.h"

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <ctime>
#include <string_view>

#include "script/compile.h"
#include "script/error_value.h"
#include "script/machine.h"

namespace holdfast::script {
namespace {

constexpr const char* kReadonly = "Attempt to modify a readonly table";

// Its address marks the metatables of read-only tables, where it leads to the real table.
char readonly_mark;

// Pushes the real table behind the read-only one at `index`; false, and nothing pushed, when that
// is an ordinary value.
bool PushReal(lua_State* lua, int index) {
  if (lua_getmetatable(lua, index) == 0) return false;
  lua_pushlightuserdata(lua, &readonly_mark);
  lua_rawget(lua, -2);
  lua_remove(lua, -2);
  if (lua_istable(lua, -1)) return true;
  lua_pop(lua, 1);
  return false;
}

// Without a position, unlike where the assignment stands in the script: as Redis words it.
int RefuseFunction(lua_State* lua) {
  lua_pushstring(lua, kReadonly);
  return lua_error(lua);
}

int RefuseAssignment(lua_State* lua) { return luaL_error(lua, kReadonly); }

// Puts a read-only table before the table at the top. The value at `metatable_index` is what
// getmetatable shows; 0: itself.
void MakeReadonly(lua_State* lua, int metatable_index) {
  lua_createtable(lua, 0, 0);
  lua_createtable(lua, 0, 4);
  lua_pushvalue(lua, -3);
  lua_setfield(lua, -2, "__index");
  lua_pushcfunction(lua, RefuseAssignment);
  lua_setfield(lua, -2, "__newindex");
  lua_pushvalue(lua, metatable_index == 0 ? -2 : metatable_index);
  lua_setfield(lua, -2, "__metatable");
  lua_pushlightuserdata(lua, &readonly_mark);
  lua_pushvalue(lua, -4);
  lua_rawset(lua, -3);
  lua_setmetatable(lua, -2);
  lua_remove(lua, -2);
}

// ---- Functions that take the place of Lua's

// The original is the first upvalue; the first argument must not be read-only.
int GuardFirst(lua_State* lua) {
  if (PushReal(lua, 1)) return RefuseFunction(lua);
  return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

// A new coroutine begins to count its instructions anew: short ones would never come to the hook.
int GuardCoroutine(lua_State* lua) {
  constexpr size_t kSteps = 100;
  Machine::Of(lua)->Spend(lua, kSteps);
  return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

int ResumeBy(lua_CFunction original, lua_State* lua, lua_State* coroutine, int values) {
  if (coroutine == nullptr) return original(lua);  // which says so
  Machine* machine = Machine::Of(lua);
  machine->MakeRoomIn(lua, coroutine, values);
  machine->PassWatchTo(coroutine);
  const int results = original(lua);
  machine->PassWatchTo(lua);
  return results;
}

int GuardResume(lua_State* lua) {
  return ResumeBy(lua_tocfunction(lua, lua_upvalueindex(1)), lua, lua_tothread(lua, 1),
                  lua_gettop(lua) - 1);
}

// What coroutine.wrap returns. The original is the second upvalue, and finds its coroutine in the
// first.
int ResumeWrapped(lua_State* lua) {
  return ResumeBy(lua_tocfunction(lua, lua_upvalueindex(2)), lua,
                  lua_tothread(lua, lua_upvalueindex(1)), lua_gettop(lua));
}

int GuardWrap(lua_State* lua) {
  GuardCoroutine(lua);
  lua_getupvalue(lua, -1, 1);
  lua_insert(lua, -2);
  lua_pushcclosure(lua, ResumeWrapped, 2);
  return 1;
}

// The original walks the table from `position` to its length. That may be any of its indices, so
// thirty elements can make it a billion.
void SpendUpToLength(lua_State* lua, int64_t position) {
  if (!lua_istable(lua, 1)) return;  // the original says so
  const int64_t steps = static_cast<int64_t>(lua_objlen(lua, 1)) - position;
  if (steps <= 0) return;
  constexpr uint64_t kElementBytes = 16;
  Machine* machine = Machine::Of(lua);
  luaL_argcheck(lua, static_cast<uint64_t>(steps) <= machine->memory_bytes() / kElementBytes, 1,
                "the table has too many holes");
  machine->Spend(lua, static_cast<size_t>(steps));
}

// Lua moves everything from a position on, however far before the first element that is.
int GuardInsert(lua_State* lua) {
  if (lua_gettop(lua) == 3) {
    luaL_argcheck(lua, luaL_checkint(lua, 2) >= 0, 2, "position out of bounds");
    SpendUpToLength(lua, luaL_checkint(lua, 2));
  }
  return GuardFirst(lua);
}

int GuardRemove(lua_State* lua) {
  if (lua_isnumber(lua, 2) != 0 && luaL_checkint(lua, 2) > 0) {
    SpendUpToLength(lua, luaL_checkint(lua, 2));
  }
  return GuardFirst(lua);
}

// How table.sort compares: as Lua does, but such that it can be interrupted.
int LessThan(lua_State* lua) {
  size_t steps = 1;
  if (lua_type(lua, 1) == LUA_TSTRING && lua_type(lua, 2) == LUA_TSTRING) {
    steps += std::min(lua_objlen(lua, 1), lua_objlen(lua, 2)) / Machine::kBytesAsOneStep;
  }
  Machine::Of(lua)->Spend(lua, steps);
  lua_pushboolean(lua, lua_lessthan(lua, 1, 2));
  return 1;
}

int GuardSort(lua_State* lua) {
  if (lua_isnoneornil(lua, 2)) {
    lua_settop(lua, 1);
    lua_pushcfunction(lua, LessThan);
  } else if (lua_iscfunction(lua, 2) != 0) {
    Machine::Of(lua)->WatchClosely(lua);  // it has no instructions behind which the hook could come
  }
  return GuardFirst(lua);
}

// A string of any length may stand for a number, and one call may have thousands of them.
void SpendOnDigits(lua_State* lua, int index) {
  if (lua_type(lua, index) == LUA_TSTRING) Machine::Of(lua)->Spend(lua, lua_objlen(lua, index));
}

// The original sees the real table.
int ReadFirst(lua_State* lua) {
  if (PushReal(lua, 1)) lua_replace(lua, 1);
  return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

int GuardForeach(lua_State* lua) {
  if (lua_iscfunction(lua, 2) != 0) Machine::Of(lua)->WatchClosely(lua);  // as in GuardSort
  return ReadFirst(lua);
}

// table.maxn, such that it can be interrupted. When memory has run out while a table grew, Lua has
// some of its indices in two places, and lua_next goes round for ever.
int LargestIndex(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  lua_Number largest = 0;
  lua_pushnil(lua);
  while (lua_next(lua, 1) != 0) {
    Machine::Of(lua)->Spend(lua, 1);
    lua_pop(lua, 1);
    if (lua_type(lua, -1) == LUA_TNUMBER) largest = std::max(largest, lua_tonumber(lua, -1));
  }
  lua_pushnumber(lua, largest);
  return 1;
}

// pairs hands out the first upvalue, the guarded next, and the table as it was given.
int Pairs(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_pushvalue(lua, 1);
  lua_pushnil(lua);
  return 3;
}

// Lua's own pcall, which is the upvalue. But when the error is a table with a text `err`, as those
// of redis.call are, it returns that text, as it was before Redis 7.
int PcallWithText(lua_State* lua) {
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_insert(lua, 1);
  lua_call(lua, lua_gettop(lua) - 1, LUA_MULTRET);
  if (lua_toboolean(lua, 1) == 0 && lua_istable(lua, 2)) {
    lua_getfield(lua, 2, "err");
    lua_isstring(lua, -1) != 0 ? lua_replace(lua, 2) : lua_pop(lua, 1);
  }
  return lua_gettop(lua);
}

// Lua's own calls the handler before the stack is unwound, where no hook runs: a handler that loops
// could never be ended.
int SafeXpcall(lua_State* lua) {
  luaL_checkany(lua, 2);
  lua_settop(lua, 2);
  lua_insert(lua, 1);
  if (lua_pcall(lua, 0, LUA_MULTRET, 0) == 0) {
    lua_pushboolean(lua, 1);
    lua_replace(lua, 1);
    return lua_gettop(lua);
  }
  lua_call(lua, 1, 1);
  lua_pushboolean(lua, 0);
  lua_insert(lua, 1);
  return 2;
}

bool IsBytecode(std::string_view code) { return !code.empty() && code[0] == LUA_SIGNATURE[0]; }

int RefuseBytecode(lua_State* lua) {
  lua_pushnil(lua);
  lua_pushliteral(lua, "attempt to load bytecode");
  return 2;
}

int Loadstring(lua_State* lua) {
  size_t size;
  const char* code = luaL_checklstring(lua, 1, &size);
  if (IsBytecode({code, size})) return RefuseBytecode(lua);
  const char* name = luaL_optstring(lua, 2, code);
  if (CompileText(lua, {code, size}, name) == 0) return 1;
  lua_pushnil(lua);
  lua_insert(lua, -2);
  return 2;
}

// load(function): the pieces are put together first.
int Load(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TFUNCTION);
  const char* name = luaL_optstring(lua, 2, "=(load)");
  lua_settop(lua, 2);
  lua_pushliteral(lua, "");
  for (;;) {
    lua_pushvalue(lua, 1);
    lua_call(lua, 0, 1);
    if (lua_isnil(lua, -1)) break;
    if (lua_type(lua, -1) != LUA_TSTRING) {
      return luaL_error(lua, "reader function must return a string");
    }
    if (lua_objlen(lua, -1) == 0) break;
    lua_concat(lua, 2);
    Machine::Of(lua)->Point(lua);  // the function may have no instructions, as in GuardSort
  }
  lua_pop(lua, 1);
  size_t size;
  const char* code = lua_tolstring(lua, -1, &size);
  if (IsBytecode({code, size})) return RefuseBytecode(lua);
  if (CompileText(lua, {code, size}, name) == 0) return 1;
  lua_pushnil(lua);
  lua_insert(lua, -2);
  return 2;
}

// The library's own takes indices whose difference overflows.
int Unpack(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  const int64_t first = luaL_optint(lua, 2, 1);
  const int64_t last =
      lua_isnoneornil(lua, 3) ? static_cast<int64_t>(lua_objlen(lua, 1)) : luaL_checkint(lua, 3);
  if (first > last) return 0;
  const int64_t count = last - first + 1;
  if (count > INT32_MAX || lua_checkstack(lua, static_cast<int>(count)) == 0) {
    return luaL_error(lua, "too many results to unpack");
  }
  for (int64_t i = first; i <= last; ++i) lua_rawgeti(lua, 1, static_cast<int>(i));
  return static_cast<int>(count);
}

// Scripts may look at the collector and run it, but not stop it.
int CollectGarbage(lua_State* lua) {
  const std::string_view what = luaL_optstring(lua, 1, "collect");
  if (what == "count") {
    lua_pushnumber(lua, lua_gc(lua, LUA_GCCOUNT, 0) + lua_gc(lua, LUA_GCCOUNTB, 0) / 1024.0);
    return 1;
  }
  if (what == "collect") lua_gc(lua, LUA_GCCOLLECT, 0);
  Machine::Of(lua)->Point(lua);
  lua_pushnumber(lua, 0);
  return 1;
}

int Gcinfo(lua_State* lua) {
  lua_pushinteger(lua, lua_gc(lua, LUA_GCCOUNT, 0));
  return 1;
}

int Clock(lua_State* lua) {
  lua_pushnumber(lua, static_cast<double>(std::clock()) / CLOCKS_PER_SEC);
  return 1;
}

// The library adds byte by byte, which takes seconds for a long string, and an empty one repeated
// often takes long as well.
int Repeat(lua_State* lua) {
  size_t size;
  const char* text = luaL_checklstring(lua, 1, &size);
  const lua_Integer times = luaL_checkinteger(lua, 2);
  if (size == 0 || times <= 0) {
    lua_pushliteral(lua, "");
    return 1;
  }
  if (static_cast<uint64_t>(times) > (uint64_t{1} << 31) / size) {
    return luaL_error(lua, "resulting string too large");
  }
  const size_t whole = size * static_cast<size_t>(times);
  char small[256];
  char* out = whole <= sizeof(small) ? small : static_cast<char*>(lua_newuserdata(lua, whole));
  std::memcpy(out, text, size);
  for (size_t done = size; done < whole; done *= 2) {
    std::memcpy(out + done, out, std::min(done, whole - done));
  }
  lua_pushlstring(lua, out, whole);
  return 1;
}

// ---- math.random, as Redis has it: lrand48 of POSIX. Its seed is random, and math.randomseed
// gives the same numbers again.

constexpr uint64_t kMask48 = (uint64_t{1} << 48) - 1;

int64_t NextRandom(Machine* machine) {
  machine->random_state = (machine->random_state * 0x5DEECE66DULL + 0xB) & kMask48;
  return static_cast<int64_t>(machine->random_state >> 17);
}

int Random(lua_State* lua) {
  const double fraction = static_cast<double>(NextRandom(Machine::Of(lua)) % INT32_MAX) / INT32_MAX;
  switch (lua_gettop(lua)) {
    case 0:
      lua_pushnumber(lua, fraction);
      return 1;
    case 1: {
      const int upper = luaL_checkint(lua, 1);
      luaL_argcheck(lua, 1 <= upper, 1, "interval is empty");
      lua_pushnumber(lua, static_cast<int64_t>(fraction * upper) + 1);
      return 1;
    }
    case 2: {
      const int64_t lower = luaL_checkint(lua, 1);
      const int64_t upper = luaL_checkint(lua, 2);
      luaL_argcheck(lua, lower <= upper, 2, "interval is empty");
      const auto width = static_cast<double>(upper - lower + 1);
      lua_pushnumber(lua, static_cast<double>(static_cast<int64_t>(fraction * width) + lower));
      return 1;
    }
    default:
      return luaL_error(lua, "wrong number of arguments");
  }
}

int RandomSeed(lua_State* lua) {
  const auto seed = static_cast<uint32_t>(luaL_checkint(lua, 1));
  Machine::Of(lua)->random_state = (uint64_t{seed} << 16) | 0x330E;
  return 0;
}

// ---- Putting it together

int MissingGlobal(lua_State* lua) {
  if (lua_isstring(lua, 2) == 0) {
    return luaL_error(lua, "Second argument to luaProtectedTableError must be a string or number");
  }
  return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'",
                    lua_tostring(lua, 2));
}

// A global of a library's code: the upvalues are the real globals of scripts and those of code that
// is being loaded.
int LibraryGlobal(lua_State* lua) {
  const int found = lua_upvalueindex(Machine::Of(lua)->loading() ? 2 : 1);
  lua_settop(lua, 2);
  lua_pushvalue(lua, 2);
  lua_rawget(lua, found);
  if (!lua_isnil(lua, -1)) return 1;
  lua_settop(lua, 2);
  return MissingGlobal(lua);
}

void OpenLibrary(lua_State* lua, const char* name, lua_CFunction open) {
  lua_pushcfunction(lua, open);
  lua_pushstring(lua, name);
  lua_call(lua, 1, 0);
}

// Globals of Lua that scripts have. Not: print, dofile, loadfile, require, module, getfenv, setfenv
// (a compiled script is kept, and so would its changed environment be) and newproxy (its
// finalizers run where no hook does).
constexpr const char* kGlobals[] = {
    "assert", "error", "getmetatable", "ipairs",   "rawequal", "select", "string",
    "table",  "math",  "coroutine",    "tonumber", "tostring", "type",   "_VERSION",
};

constexpr const char* kReadonlyLibraries[] = {"string", "table",    "math",   "bit",   "coroutine",
                                              "cjson",  "cmsgpack", "struct", "redis", "os"};

// In the table at the top: `name` becomes `function` with the present value as its upvalue.
void Wrap(lua_State* lua, const char* name, lua_CFunction function) {
  lua_getfield(lua, -1, name);
  lua_pushcclosure(lua, function, 1);
  lua_setfield(lua, -2, name);
}

void Set(lua_State* lua, const char* name, lua_CFunction function) {
  lua_pushcfunction(lua, function);
  lua_setfield(lua, -2, name);
}

void ChangeLibraries(lua_State* lua) {
  lua_getglobal(lua, "string");
  Set(lua, "rep", Repeat);
  SetPatternFunctions(lua);
  lua_pop(lua, 1);
  lua_getglobal(lua, "math");
  Set(lua, "random", Random);
  Set(lua, "randomseed", RandomSeed);
  lua_pop(lua, 1);
  lua_getglobal(lua, "coroutine");
  Wrap(lua, "create", GuardCoroutine);
  Wrap(lua, "wrap", GuardWrap);
  Wrap(lua, "resume", GuardResume);
  lua_pop(lua, 1);
  lua_getglobal(lua, "table");
  Wrap(lua, "insert", GuardInsert);
  Wrap(lua, "sort", GuardSort);
  Wrap(lua, "remove", GuardRemove);
  Wrap(lua, "setn", GuardFirst);
  for (const char* name : {"foreach", "foreachi"}) Wrap(lua, name, GuardForeach);
  Set(lua, "maxn", LargestIndex);
  for (const char* name : {"maxn", "getn"}) Wrap(lua, name, ReadFirst);
  lua_pop(lua, 1);
  // getmetatable("") shows a separate table, instead of the one that all strings share.
  lua_pushliteral(lua, "");
  lua_getmetatable(lua, -1);
  lua_createtable(lua, 0, 0);
  MakeReadonly(lua, 0);
  lua_setfield(lua, -2, "__metatable");
  lua_pop(lua, 2);
}

// The real table of globals, at the top.
void FillGlobals(lua_State* lua) {
  for (const char* name : kGlobals) {
    lua_getglobal(lua, name);
    lua_setfield(lua, -2, name);
  }
  for (const char* name : {"rawset", "setmetatable"}) {
    lua_getglobal(lua, name);
    lua_pushcclosure(lua, GuardFirst, 1);
    lua_setfield(lua, -2, name);
  }
  for (const char* name : {"rawget", "next"}) {
    lua_getglobal(lua, name);
    lua_pushcclosure(lua, ReadFirst, 1);
    lua_setfield(lua, -2, name);
  }
  lua_getfield(lua, -1, "next");
  lua_pushcclosure(lua, Pairs, 1);
  lua_setfield(lua, -2, "pairs");
  lua_getglobal(lua, "pcall");
  lua_pushcclosure(lua, PcallWithText, 1);
  lua_setfield(lua, -2, "pcall");
  Set(lua, "xpcall", SafeXpcall);
  Set(lua, "unpack", Unpack);
  Set(lua, "loadstring", Loadstring);
  Set(lua, "load", Load);
  Set(lua, "collectgarbage", CollectGarbage);
  Set(lua, "gcinfo", Gcinfo);
  lua_createtable(lua, 0, 1);
  Set(lua, "clock", Clock);
  lua_setfield(lua, -2, "os");
  PushRedisApi(lua);
  lua_setfield(lua, -2, "redis");
  PushCmsgpack(lua);
  lua_setfield(lua, -2, "cmsgpack");
  PushStruct(lua);
  lua_setfield(lua, -2, "struct");
  PushBit(lua);
  lua_setfield(lua, -2, "bit");
  PushJson(lua);
  lua_setfield(lua, -2, "cjson");
}

// In the table at the top: `redis` is `server` as well, as in Valkey.
void AddServerName(lua_State* lua) {
  lua_getfield(lua, -1, "redis");
  lua_setfield(lua, -2, "server");
}

// Makes reading a field that the table at the top lacks an error.
void RefuseMissing(lua_State* lua) {
  lua_createtable(lua, 0, 1);
  Set(lua, "__index", MissingGlobal);
  lua_setmetatable(lua, -2);
}

// Pushes the table of globals for libraries' code; `metatable_index` as in MakeReadonly. The real
// globals of scripts are at the top.
void PushLibraryGlobals(lua_State* lua, int metatable_index) {
  const int globals = lua_gettop(lua);
  lua_createtable(lua, 0, 2);
  PushLibraryApi(lua);
  RefuseMissing(lua);
  MakeReadonly(lua, metatable_index);
  lua_setfield(lua, -2, "redis");
  AddServerName(lua);
  const int loading = lua_gettop(lua);
  lua_createtable(lua, 0, 0);
  lua_createtable(lua, 0, 4);
  lua_pushvalue(lua, globals);
  lua_pushvalue(lua, loading);
  lua_pushcclosure(lua, LibraryGlobal, 2);
  lua_setfield(lua, -2, "__index");
  Set(lua, "__newindex", RefuseAssignment);
  lua_pushvalue(lua, metatable_index);
  lua_setfield(lua, -2, "__metatable");
  lua_pushlightuserdata(lua, &readonly_mark);
  lua_pushvalue(lua, globals);
  lua_rawset(lua, -3);
  lua_setmetatable(lua, -2);
  lua_remove(lua, loading);
}

}  // namespace

void OpenSandbox(lua_State* lua, int* globals, int* library_globals) {
  OpenLibrary(lua, "", luaopen_base);
  OpenLibrary(lua, LUA_TABLIBNAME, luaopen_table);
  OpenLibrary(lua, LUA_STRLIBNAME, luaopen_string);
  OpenLibrary(lua, LUA_MATHLIBNAME, luaopen_math);
  ChangeLibraries(lua);
  lua_settop(lua, 0);
  // What getmetatable shows of every read-only table.
  lua_createtable(lua, 0, 0);
  MakeReadonly(lua, 0);
  lua_createtable(lua, 0, 64);
  FillGlobals(lua);
  for (const char* name : kReadonlyLibraries) {
    lua_getfield(lua, -1, name);
    MakeReadonly(lua, 1);
    lua_setfield(lua, -2, name);
  }
  AddServerName(lua);
  RefuseMissing(lua);
  lua_pushvalue(lua, -1);
  *globals = luaL_ref(lua, LUA_REGISTRYINDEX);
  PushLibraryGlobals(lua, 1);
  *library_globals = luaL_ref(lua, LUA_REGISTRYINDEX);
  lua_pushvalue(lua, -1);
  MakeReadonly(lua, 1);
  lua_pushvalue(lua, -1);
  lua_setfield(lua, 2, "_G");
  // Chunks that are compiled from now on, by loadstring too, have this one as their globals.
  lua_replace(lua, LUA_GLOBALSINDEX);
  lua_settop(lua, 0);
  // No way back to Lua's own table of loaded libraries.
  lua_pushnil(lua);
  lua_setfield(lua, LUA_REGISTRYINDEX, "_LOADED");
}

// The linker has all libraries call the first two for the numbers among their arguments (see the
// Makefile).
lua_Number CheckCountedNumber(lua_State* lua, int index) __asm__("__wrap_luaL_checknumber");
lua_Integer CheckCountedInteger(lua_State* lua, int index) __asm__("__wrap_luaL_checkinteger");
lua_Number CheckPlainNumber(lua_State* lua, int index) __asm__("__real_luaL_checknumber");
lua_Integer CheckPlainInteger(lua_State* lua, int index) __asm__("__real_luaL_checkinteger");

lua_Number CheckCountedNumber(lua_State* lua, int index) {
  SpendOnDigits(lua, index);
  return CheckPlainNumber(lua, index);
}

lua_Integer CheckCountedInteger(lua_State* lua, int index) {
  SpendOnDigits(lua, index);
  return CheckPlainInteger(lua, index);
}

}  // namespace holdfast::script
