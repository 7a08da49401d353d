#include "script/string_hash.h"

#include <xxhash.h>

#include <climits>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <mutex>
#include <string_view>

#include "base/check.h"
#include "base/rng.h"
#include "script/lua.h"
#include "script/machine.h"

namespace holdfast::script {
namespace {

// ---- What Lua 5.1 calls TString, stringtable and, as far as it is used here, global_State and
// lua_State.

struct LuaString {
  LuaString* next;  // in its bucket
  uint8_t type;
  uint8_t marked;  // by the collector
  uint8_t reserved;
  uint32_t hash;
  size_t size;
  // The bytes follow, and a zero.

  char* bytes() { return reinterpret_cast<char*>(this + 1); }
};

struct LuaGlobalState {
  LuaString** buckets;
  uint32_t strings;
  int32_t bucket_count;  // a power of two
  lua_Alloc allocate;
  void* allocator;
  uint8_t current_white;
};

struct LuaThread {
  void* next;
  uint8_t type;
  uint8_t marked;
  uint8_t status;
  void* top;
  void* base;
  LuaGlobalState* global;
};

// The two colours of what the collector hasn't reached; the one that isn't current is garbage that
// wasn't swept yet.
constexpr uint8_t kWhites = 3;

// Lua hashes every byte of strings shorter than this.
constexpr size_t kSkippedBytes = 32;
// From here on hashes have a seed.
constexpr size_t kSeededBytes = 128;
// What copies or compares a string of this length takes a part of a millisecond.
constexpr size_t kLongBytes = size_t{128} << 10;

// 0: Lua's layout hasn't been tried, and strings are Lua's own.
uint64_t hash_seed = 0;

uint32_t HashOf(const char* bytes, size_t size) {
  if (size >= kSeededBytes) {
    return static_cast<uint32_t>(XXH3_64bits_withSeed(bytes, size, hash_seed));
  }
  auto hash = static_cast<uint32_t>(size);
  for (size_t i = size; i-- > 0;) {
    hash ^= (hash << 5) + (hash >> 2) + static_cast<uint8_t>(bytes[i]);
  }
  return hash;
}

LuaString** BucketOf(const LuaGlobalState* global, uint32_t hash) {
  return &global->buckets[hash & static_cast<uint32_t>(global->bucket_count - 1)];
}

}  // namespace
}  // namespace holdfast::script

// Lua's own, which are not in its headers. They may raise errors.
extern "C" {
void* luaM_realloc_(lua_State* lua, void* block, size_t old_size, size_t new_size);
void* luaM_toobig(lua_State* lua);
void luaS_resize(lua_State* lua, int bucket_count);
void* __real_luaS_newlstr(lua_State* lua, const char* bytes, size_t size);
void* __wrap_luaS_newlstr(lua_State* lua, const char* bytes, size_t size);
}

// Lua calls this for every string: it finds the one that exists, or makes it.
void* __wrap_luaS_newlstr(lua_State* lua, const char* bytes, size_t size) {
  using holdfast::script::BucketOf;
  using holdfast::script::hash_seed;
  using holdfast::script::kWhites;
  using holdfast::script::LuaString;
  if (size < holdfast::script::kSkippedBytes || hash_seed == 0) {
    return __real_luaS_newlstr(lua, bytes, size);
  }
  if (size >= holdfast::script::kLongBytes) {
    holdfast::script::Machine::Of(lua)->WatchClosely(lua);
  }
  auto* global = reinterpret_cast<holdfast::script::LuaThread*>(lua)->global;
  const uint32_t hash = holdfast::script::HashOf(bytes, size);
  for (LuaString* found = *BucketOf(global, hash); found != nullptr; found = found->next) {
    if (found->hash != hash || found->size != size) continue;
    if (std::memcmp(found->bytes(), bytes, size) != 0) continue;
    // It may be garbage that is about to be swept: it is in use again.
    const uint8_t dead = (global->current_white ^ kWhites) & kWhites;
    if ((found->marked & dead) != 0) found->marked ^= kWhites;
    return found;
  }
  if (size > SIZE_MAX - sizeof(LuaString) - 1) return luaM_toobig(lua);
  auto* made =
      static_cast<LuaString*>(luaM_realloc_(lua, nullptr, 0, sizeof(LuaString) + size + 1));
  made->type = LUA_TSTRING;
  made->marked = global->current_white & kWhites;
  made->reserved = 0;
  made->hash = hash;
  made->size = size;
  std::memcpy(made->bytes(), bytes, size);
  made->bytes()[size] = '\0';
  LuaString** bucket = BucketOf(global, hash);
  made->next = *bucket;
  *bucket = made;
  ++global->strings;
  if (global->strings > static_cast<uint32_t>(global->bucket_count) &&
      global->bucket_count <= INT_MAX / 2) {
    luaS_resize(lua, global->bucket_count * 2);
  }
  return made;
}

namespace holdfast::script {
namespace {

// The largest block that Lua has asked for is where its state is.
struct ProbedBlock {
  char* begin = nullptr;
  size_t size = 0;
};

void* ProbeAllocate(void* first_block, void* block, size_t, size_t new_size) {
  if (new_size == 0) {
    std::free(block);
    return nullptr;
  }
  void* grown = std::realloc(block, new_size);
  auto* first = static_cast<ProbedBlock*>(first_block);
  if (first->begin == nullptr) *first = {static_cast<char*>(grown), new_size};
  return grown;
}

// Follows a pointer only after checking that it points into a block of Lua's.
bool IsLayoutKnown(lua_State* lua, const ProbedBlock& state) {
  if (reinterpret_cast<char*>(lua) != state.begin || state.size < sizeof(LuaThread)) return false;
  const LuaGlobalState* global = reinterpret_cast<LuaThread*>(lua)->global;
  const auto begin = reinterpret_cast<uintptr_t>(state.begin);
  const auto at = reinterpret_cast<uintptr_t>(global);
  if (at < begin || at > begin + state.size - sizeof(LuaGlobalState)) return false;
  if (global->allocate != ProbeAllocate || global->allocator != &state) return false;
  if (global->bucket_count <= 0 || (global->bucket_count & (global->bucket_count - 1)) != 0) {
    return false;
  }
  constexpr std::string_view kText = "a string that is longer than the longest short one";
  const uint32_t before = global->strings;
  lua_pushlstring(lua, kText.data(), kText.size());
  const auto* made = reinterpret_cast<const LuaString*>(lua_tostring(lua, -1)) - 1;
  if (global->strings != before + 1 || made->type != LUA_TSTRING || made->size != kText.size() ||
      (made->marked & kWhites) != (global->current_white & kWhites)) {
    return false;
  }
  return *BucketOf(global, made->hash) == made;
}

}  // namespace

void PrepareStringHash() {
  static std::once_flag once;
  std::call_once(once, [] {
    ProbedBlock state;
    lua_State* lua = lua_newstate(ProbeAllocate, &state);
    CHECK_MSG(lua != nullptr, "no memory for a Lua state");
    CHECK_MSG(
        IsLayoutKnown(lua, state),
        "this liblua5.1 isn't built like Lua 5.1: build Holdfast with Debian's liblua5.1-0-dev");
    lua_close(lua);
    hash_seed = holdfast::RandomSeed() | 1;
  });
}

}  // namespace holdfast::script
