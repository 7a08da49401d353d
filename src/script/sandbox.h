// What scripts find: Lua's own functions as far as they are harmless, redis.*, cjson, cmsgpack,
// struct and bit, all of them read-only.
#pragma once

#include "script/lua.h"

namespace holdfast::script {

// Fills a new state. `globals`: where the registry keeps the real table of globals, into which KEYS
// and ARGV go. `library_globals`: where it keeps the globals of libraries' code. While a library is
// loaded, these are redis.register_function and little more; when a function is called, those of
// scripts.
void OpenSandbox(lua_State* lua, int* globals, int* library_globals);

// Each pushes a new table with the functions of a library.
void PushRedisApi(lua_State* lua);  // redis_api.cc
// The `redis` of a library that is being loaded.
void PushLibraryApi(lua_State* lua);   // redis_api.cc
int RegisterFunction(lua_State* lua);  // register_function.cc
void PushCmsgpack(lua_State* lua);     // script/lib/cmsgpack.cc
void PushStruct(lua_State* lua);       // script/lib/struct_pack.cc
void PushBit(lua_State* lua);          // script/lib/bit.cc
void PushJson(lua_State* lua);         // script/lib/json.cc
// Sets string.find and the other functions with patterns in the table at the top.
void SetPatternFunctions(lua_State* lua);  // script/lib/patterns.cc

}  // namespace holdfast::script
