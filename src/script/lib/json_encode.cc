#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <cstring>
#include <string_view>

#include "script/lib/json.h"
#include "script/machine.h"

namespace holdfast::script {
namespace {

// What stands behind the backslash of each byte; 0: the byte stands for itself, 'u': its code
// follows.
constexpr std::array<char, 256> kEscapes = [] {
  std::array<char, 256> escapes{};
  for (size_t c = 0; c < 0x20; ++c) escapes[c] = 'u';
  escapes[0x7f] = 'u';
  escapes['\b'] = 'b';
  escapes['\t'] = 't';
  escapes['\n'] = 'n';
  escapes['\f'] = 'f';
  escapes['\r'] = 'r';
  escapes['"'] = '"';
  escapes['\\'] = '\\';
  escapes['/'] = '/';
  return escapes;
}();
constexpr size_t kLongestEscape = 6;
// The longest text of a number, with at most 14 digits.
constexpr size_t kLongestNumber = 32;
constexpr std::string_view kNull = "null";

// Nothing in it needs to be destroyed.
class JsonEncoder {
 public:
  JsonEncoder(lua_State* lua, const JsonSettings& settings)
      : lua_(lua),
        settings_(settings),
        levels_(Machine::Of(lua)->json().levels),
        out_(lua),
        meter_(lua) {}

  // Takes the value at the top of the stack and pushes its text.
  void Run() {
    levels_.clear();
    WriteValue();
    while (!levels_.empty()) {
      if (NextElement()) {
        WriteValue();
      } else {
        out_.Append(levels_.back().length > 0 ? ']' : '}');
        levels_.pop_back();
        lua_pop(lua_, 1);
      }
    }
    lua_pushlstring(lua_, out_.data(), out_.size());
  }

 private:
  void Refuse(int index, const char* why) {
    luaL_error(lua_, "Cannot serialise %s: %s", luaL_typename(lua_, index), why);
  }

  // Writes the value at the top and pops it; a table stays there until its level ends.
  void WriteValue() {
    meter_.Spend(JsonMeter::kValueBytes);
    switch (lua_type(lua_, -1)) {
      case LUA_TTABLE:
        OpenTable();
        return;
      case LUA_TSTRING:
        WriteString(-1);
        break;
      case LUA_TNUMBER:
        WriteNumber(-1);
        break;
      case LUA_TBOOLEAN:
        Write(lua_toboolean(lua_, -1) != 0 ? "true" : "false");
        break;
      case LUA_TNIL:
        Write(kNull);
        break;
      default:
        // cjson.null
        if (!lua_islightuserdata(lua_, -1) || lua_touserdata(lua_, -1) != nullptr) {
          Refuse(-1, "type not supported");
        }
        Write(kNull);
    }
    lua_pop(lua_, 1);
  }

  void OpenTable() {
    const int depth = static_cast<int>(levels_.size()) + 1;
    if (depth > settings_.encode_max_depth || lua_checkstack(lua_, 3) == 0) {
      luaL_error(lua_, "Cannot serialise, excessive nesting (%d)", depth);
    }
    const int length = ArrayLength();
    levels_.push_back({length, 0});
    out_.Append(length > 0 ? '[' : '{');
    if (length == 0) lua_pushnil(lua_);
  }

  // Pushes the next element of the innermost table, whose name is written; false when there is
  // none.
  bool NextElement() {
    JsonScratch::Level& level = levels_.back();
    if (level.length > 0) {
      if (level.next == level.length) return false;
      if (level.next > 0) out_.Append(',');
      lua_rawgeti(lua_, -1, ++level.next);
      return true;
    }
    if (lua_next(lua_, -2) == 0) return false;
    if (level.next > 0) out_.Append(',');
    level.next = 1;
    if (lua_type(lua_, -2) == LUA_TNUMBER) {
      out_.Append('"');
      WriteNumber(-2);
      out_.Append('"');
    } else if (lua_type(lua_, -2) == LUA_TSTRING) {
      WriteString(-2);
    } else {
      Refuse(-2, "table key must be a number or string");
    }
    out_.Append(':');
    return true;
  }

  // The largest index of the table at the top; 0 when it is written as an object.
  int ArrayLength() {
    // An index beyond the range of int counts as this, as it does in Redis.
    constexpr int kBeyond = INT32_MIN;
    int largest = 0;
    int64_t items = 0;
    lua_pushnil(lua_);
    while (lua_next(lua_, -2) != 0) {
      lua_pop(lua_, 1);
      meter_.Spend(1);
      const double key = lua_type(lua_, -1) == LUA_TNUMBER ? lua_tonumber(lua_, -1) : 0;
      if (!(key >= 1) || std::floor(key) != key) {
        lua_pop(lua_, 1);
        return 0;
      }
      if (key > largest) largest = key <= INT32_MAX ? static_cast<int>(key) : kBeyond;
      ++items;
    }
    if (settings_.sparse_ratio > 0 && largest > items * settings_.sparse_ratio &&
        largest > settings_.sparse_safe) {
      if (!settings_.sparse_as_object) Refuse(-1, "excessively sparse array");
      return 0;
    }
    // Each gap becomes a null, so that a small table may be a long text.
    const int64_t gaps = std::max<int64_t>(largest - items, 0);
    if (!Machine::Of(lua_)->HasRoomFor(static_cast<size_t>(gaps) * (kNull.size() + 1))) {
      luaL_error(lua_, "not enough memory");
    }
    return std::max(largest, 0);
  }

  void Write(std::string_view text) { out_.Append(text.data(), text.size()); }

  void WriteString(int index) {
    size_t size;
    const char* bytes = lua_tolstring(lua_, index, &size);
    out_.Append('"');
    while (size > 0) {
      const size_t part = std::min(size, JsonMeter::kPointBytes);
      out_.Reserve(part * kLongestEscape);
      out_.Extend(Escape(bytes, part, out_.End()));
      meter_.Spend(part);
      bytes += part;
      size -= part;
    }
    out_.Append('"');
  }

  // Returns how many bytes it has written.
  static size_t Escape(const char* bytes, size_t size, char* begin) {
    constexpr char kDigits[] = "0123456789abcdef";
    char* out = begin;
    for (const char* end = bytes + size; bytes != end; ++bytes) {
      const auto c = static_cast<uint8_t>(*bytes);
      const char escape = kEscapes[c];
      if (escape == 0) {
        *out++ = *bytes;
        continue;
      }
      *out++ = '\\';
      *out++ = escape;
      if (escape != 'u') continue;
      *out++ = '0';
      *out++ = '0';
      *out++ = kDigits[c >> 4];
      *out++ = kDigits[c & 15];
    }
    return static_cast<size_t>(out - begin);
  }

  void WriteNumber(int index) {
    const double value = lua_tonumber(lua_, index);
    if (!std::isfinite(value)) {
      if (settings_.encode_invalid == JsonInvalid::kRefuse) {
        Refuse(index, "must not be NaN or Inf");
      }
      if (settings_.encode_invalid == JsonInvalid::kNull) {
        Write(kNull);
      } else {
        Write(std::isnan(value) ? "nan" : value > 0 ? "inf" : "-inf");
      }
      return;
    }
    out_.Reserve(kLongestNumber);
    char* begin = out_.End();
    // As printf's %.14g.
    const std::to_chars_result result =
        std::to_chars(begin, begin + kLongestNumber, value, std::chars_format::general,
                      settings_.number_precision);
    out_.Extend(static_cast<size_t>(result.ptr - begin));
  }

  lua_State* const lua_;
  const JsonSettings& settings_;
  std::vector<JsonScratch::Level>& levels_;
  JsonText out_;
  JsonMeter meter_;
};

}  // namespace

int EncodeJson(lua_State* lua) {
  const auto* settings = static_cast<JsonSettings*>(lua_touserdata(lua, lua_upvalueindex(1)));
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  JsonEncoder(lua, *settings).Run();
  return 1;
}

}  // namespace holdfast::script
