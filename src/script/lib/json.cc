// The table `cjson`: its settings, and what its two directions share.
#include "script/lib/json.h"

#include <algorithm>
#include <climits>
#include <cstdio>
#include <cstring>
#include <new>

#include "script/machine.h"
#include "script/sandbox.h"

namespace holdfast::script {

void JsonScratch::Trim() {
  constexpr size_t kKeptBytes = size_t{1} << 20;
  if (text.capacity() > kKeptBytes) std::string().swap(text);
}

JsonText::JsonText(lua_State* lua) : lua_(lua), scratch_(&Machine::Of(lua)->json()) {}

void JsonText::Grow(size_t bytes) {
  constexpr size_t kLeastBytes = 1024;
  if (!Machine::Of(lua_)->HasRoomFor(size_ + bytes)) luaL_error(lua_, "not enough memory");
  scratch_->text.resize(std::max({size_ + bytes, scratch_->text.size() * 2, kLeastBytes}));
}

void JsonText::Append(const char* bytes, size_t size) {
  Reserve(size);
  std::memcpy(End(), bytes, size);
  size_ += size;
}

void JsonMeter::Point() {
  spent_ = 0;
  Machine::Of(lua_)->Point(lua_);
}

namespace {

// For functions that take up to `most` arguments: missing ones are nil.
JsonSettings* SettingsAndArguments(lua_State* lua, int most) {
  luaL_argcheck(lua, lua_gettop(lua) <= most, most + 1, "found too many arguments");
  lua_settop(lua, most);
  return static_cast<JsonSettings*>(lua_touserdata(lua, lua_upvalueindex(1)));
}

// Each sets the setting to the argument, unless that is nil, and pushes its present value.

int IntegerSetting(lua_State* lua, int argument, int* setting, int least, int most) {
  if (!lua_isnil(lua, argument)) {
    const int value = static_cast<int>(luaL_checkinteger(lua, argument));
    if (value < least || value > most) {
      char message[64];
      std::snprintf(message, sizeof(message), "expected integer between %d and %d", least, most);
      luaL_argerror(lua, 1, message);
    }
    *setting = value;
  }
  lua_pushinteger(lua, *setting);
  return 1;
}

int BooleanSetting(lua_State* lua, int argument, bool* setting) {
  static const char* const kNames[] = {"off", "on", nullptr};
  if (lua_isboolean(lua, argument)) {
    *setting = lua_toboolean(lua, argument) != 0;
  } else if (!lua_isnil(lua, argument)) {
    *setting = luaL_checkoption(lua, argument, nullptr, kNames) != 0;
  }
  lua_pushboolean(lua, *setting);
  return 1;
}

int JsonEncodeSparseArray(lua_State* lua) {
  JsonSettings* settings = SettingsAndArguments(lua, 3);
  BooleanSetting(lua, 1, &settings->sparse_as_object);
  IntegerSetting(lua, 2, &settings->sparse_ratio, 0, INT_MAX);
  IntegerSetting(lua, 3, &settings->sparse_safe, 0, INT_MAX);
  return 3;
}

int JsonEncodeMaxDepth(lua_State* lua) {
  return IntegerSetting(lua, 1, &SettingsAndArguments(lua, 1)->encode_max_depth, 1, INT_MAX);
}

int JsonDecodeMaxDepth(lua_State* lua) {
  return IntegerSetting(lua, 1, &SettingsAndArguments(lua, 1)->decode_max_depth, 1, INT_MAX);
}

int JsonEncodeNumberPrecision(lua_State* lua) {
  return IntegerSetting(lua, 1, &SettingsAndArguments(lua, 1)->number_precision, 1, 14);
}

int JsonEncodeKeepBuffer(lua_State* lua) {
  return BooleanSetting(lua, 1, &SettingsAndArguments(lua, 1)->keep_buffer);
}

int JsonEncodeInvalidNumbers(lua_State* lua) {
  static const char* const kNames[] = {"off", "on", "null", nullptr};
  JsonSettings* settings = SettingsAndArguments(lua, 1);
  if (lua_isboolean(lua, 1)) {
    settings->encode_invalid =
        lua_toboolean(lua, 1) != 0 ? JsonInvalid::kAsTheyAre : JsonInvalid::kRefuse;
  } else if (!lua_isnil(lua, 1)) {
    settings->encode_invalid = static_cast<JsonInvalid>(luaL_checkoption(lua, 1, nullptr, kNames));
  }
  if (settings->encode_invalid == JsonInvalid::kNull) {
    lua_pushliteral(lua, "null");
  } else {
    lua_pushboolean(lua, settings->encode_invalid == JsonInvalid::kAsTheyAre);
  }
  return 1;
}

int JsonDecodeInvalidNumbers(lua_State* lua) {
  return BooleanSetting(lua, 1, &SettingsAndArguments(lua, 1)->decode_invalid);
}

int JsonNew(lua_State* lua) {
  PushJson(lua);
  return 1;
}

constexpr luaL_Reg kJsonFunctions[] = {
    {"encode", EncodeJson},
    {"decode", DecodeJson},
    {"encode_sparse_array", JsonEncodeSparseArray},
    {"encode_max_depth", JsonEncodeMaxDepth},
    {"decode_max_depth", JsonDecodeMaxDepth},
    {"encode_number_precision", JsonEncodeNumberPrecision},
    {"encode_keep_buffer", JsonEncodeKeepBuffer},
    {"encode_invalid_numbers", JsonEncodeInvalidNumbers},
    {"decode_invalid_numbers", JsonDecodeInvalidNumbers},
    {"new", JsonNew},
};

}  // namespace

void PushJson(lua_State* lua) {
  luaL_checkstack(lua, 4, "cjson");
  lua_createtable(lua, 0, 0);
  new (lua_newuserdata(lua, sizeof(JsonSettings))) JsonSettings;
  for (const luaL_Reg& function : kJsonFunctions) {
    lua_pushvalue(lua, -1);
    lua_pushcclosure(lua, function.func, 1);
    lua_setfield(lua, -3, function.name);
  }
  lua_pop(lua, 1);
  lua_pushlightuserdata(lua, nullptr);
  lua_setfield(lua, -2, "null");
  lua_pushliteral(lua, "cjson");
  lua_setfield(lua, -2, "_NAME");
  lua_pushliteral(lua, "2.1.0");
  lua_setfield(lua, -2, "_VERSION");
}

}  // namespace holdfast::script
