// bit: operations on 32 bits, as Lua BitOp 1.0.2 has them, which is Redis's.
#include <algorithm>
#include <bit>
#include <cstdint>
#include <iterator>

#include "script/lua.h"
#include "script/sandbox.h"

namespace holdfast::script {
namespace {

// The argument modulo 2^32, rounded to the nearest integer (to the even one in the middle). A
// double plus 2^52 + 2^51 has that integer in its lowest bits. Beyond 2^51 the result is inexact.
uint32_t BitArgument(lua_State* lua, int index) {
  constexpr double kAligned = 6755399441055744.0;
  const double value = luaL_checknumber(lua, index);
  return static_cast<uint32_t>(std::bit_cast<uint64_t>(value + kAligned));
}

int ReturnBits(lua_State* lua, uint32_t bits) {
  lua_pushnumber(lua, static_cast<int32_t>(bits));
  return 1;
}

int BitTobit(lua_State* lua) { return ReturnBits(lua, BitArgument(lua, 1)); }

int BitNot(lua_State* lua) { return ReturnBits(lua, ~BitArgument(lua, 1)); }

template <typename Operation>
int CombineBits(lua_State* lua, Operation operation) {
  uint32_t bits = BitArgument(lua, 1);
  for (int i = lua_gettop(lua); i > 1; --i) bits = operation(bits, BitArgument(lua, i));
  return ReturnBits(lua, bits);
}

int BitAnd(lua_State* lua) {
  return CombineBits(lua, [](uint32_t a, uint32_t b) { return a & b; });
}

int BitOr(lua_State* lua) {
  return CombineBits(lua, [](uint32_t a, uint32_t b) { return a | b; });
}

int BitXor(lua_State* lua) {
  return CombineBits(lua, [](uint32_t a, uint32_t b) { return a ^ b; });
}

// Only the lowest five bits of the second argument count.
template <typename Shift>
int ShiftBits(lua_State* lua, Shift shift) {
  const uint32_t bits = BitArgument(lua, 1);
  return ReturnBits(lua, shift(bits, static_cast<int>(BitArgument(lua, 2) & 31)));
}

int BitLeft(lua_State* lua) {
  return ShiftBits(lua, [](uint32_t bits, int by) { return bits << by; });
}

int BitRight(lua_State* lua) {
  return ShiftBits(lua, [](uint32_t bits, int by) { return bits >> by; });
}

int BitArithmeticRight(lua_State* lua) {
  return ShiftBits(lua, [](uint32_t bits, int by) {
    return static_cast<uint32_t>(static_cast<int32_t>(bits) >> by);
  });
}

int BitRotateLeft(lua_State* lua) { return ShiftBits(lua, std::rotl<uint32_t>); }

int BitRotateRight(lua_State* lua) { return ShiftBits(lua, std::rotr<uint32_t>); }

int BitSwap(lua_State* lua) { return ReturnBits(lua, std::byteswap(BitArgument(lua, 1))); }

// The lowest digits, as many as the second argument says; in upper case when that is negative.
int BitTohex(lua_State* lua) {
  constexpr int64_t kMostDigits = 8;
  uint32_t bits = BitArgument(lua, 1);
  int64_t count = lua_isnone(lua, 2) ? kMostDigits : static_cast<int32_t>(BitArgument(lua, 2));
  const char* digits = count < 0 ? "0123456789ABCDEF" : "0123456789abcdef";
  count = std::min(count < 0 ? -count : count, kMostDigits);
  char text[kMostDigits];
  for (int64_t i = count; i-- > 0; bits >>= 4) text[i] = digits[bits & 15];
  lua_pushlstring(lua, text, static_cast<size_t>(count));
  return 1;
}

constexpr luaL_Reg kBitFunctions[] = {
    {"tobit", BitTobit},    {"bnot", BitNot},
    {"band", BitAnd},       {"bor", BitOr},
    {"bxor", BitXor},       {"lshift", BitLeft},
    {"rshift", BitRight},   {"arshift", BitArithmeticRight},
    {"rol", BitRotateLeft}, {"ror", BitRotateRight},
    {"bswap", BitSwap},     {"tohex", BitTohex},
};

}  // namespace

void PushBit(lua_State* lua) {
  lua_createtable(lua, 0, static_cast<int>(std::size(kBitFunctions)));
  for (const luaL_Reg& function : kBitFunctions) {
    lua_pushcfunction(lua, function.func);
    lua_setfield(lua, -2, function.name);
  }
}

}  // namespace holdfast::script
