#include <algorithm>
#include <array>
#include <cstdlib>
#include <cstring>
#include <string_view>

#include <strings.h>

#include "script/lib/json.h"
#include "script/machine.h"

namespace holdfast::script {
namespace {

// Lua's strings end with a zero byte. The decoder takes the first zero byte as the end, and never
// reads behind it.
class JsonDecoder {
 public:
  JsonDecoder(lua_State* lua, const JsonSettings& settings, const char* text)
      : lua_(lua),
        settings_(settings),
        levels_(Machine::Of(lua)->json().levels),
        unescaped_(lua),
        meter_(lua),
        begin_(text),
        at_(text) {}

  // Pushes the value.
  void Run() {
    levels_.clear();
    Next();
    do {
      PushValue();
    } while (!EndValue());
    Next();
    if (token_ != kEnd) Refuse("the end");
  }

 private:
  enum Token : uint8_t {
    kObjectBegin,
    kObjectEnd,
    kArrayBegin,
    kArrayEnd,
    kString,
    kNumber,
    kBoolean,
    kNullValue,
    kColon,
    kComma,
    kEnd,
    kFault,
  };
  // The tokens' names in error texts.
  static constexpr const char* kTokenNames[] = {
      "T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_STRING", "T_NUMBER",
      "T_BOOLEAN",   "T_NULL",    "T_COLON",     "T_COMMA",   "T_END",
  };

  int Position() const { return static_cast<int>(at_ - begin_); }

  void Refuse(const char* expected) {
    luaL_error(lua_, "Expected %s but found %s at character %d", expected,
               token_ == kFault ? fault_ : kTokenNames[token_], token_position_ + 1);
  }

  // ---- Values

  // Pushes the value that the token begins. For a table it goes on to the first element that is no
  // table itself, and leaves the open tables and names below it on the stack.
  void PushValue() {
    for (;;) {
      switch (token_) {
        case kString:
          lua_pushlstring(lua_, string_.data(), string_.size());
          return;
        case kNumber:
          lua_pushnumber(lua_, number_);
          return;
        case kBoolean:
          lua_pushboolean(lua_, boolean_);
          return;
        case kNullValue:
          lua_pushlightuserdata(lua_, nullptr);
          return;
        case kObjectBegin:
          if (!OpenTable(3, kObjectEnd)) return;
          levels_.push_back({0, 0});
          PushName();
          break;
        case kArrayBegin:
          if (!OpenTable(2, kArrayEnd)) return;
          levels_.push_back({0, 1});
          break;
        default:
          Refuse("value");
      }
    }
  }

  // Pushes a table; false when it is empty. Lua's stack bounds the depth when the setting doesn't.
  bool OpenTable(int slots, Token end) {
    const int depth = static_cast<int>(levels_.size()) + 1;
    if (depth > settings_.decode_max_depth || lua_checkstack(lua_, slots) == 0) {
      luaL_error(lua_, "Found too many nested data structures (%d) at character %d", depth,
                 Position());
    }
    // Without a size, so that `pairs` has the order that it has in Redis.
    lua_createtable(lua_, 0, 0);
    Next();
    return token_ != end;
  }

  // Pushes the name that the token is, and goes on to its value.
  void PushName() {
    if (token_ != kString) Refuse("object key string");
    lua_pushlstring(lua_, string_.data(), string_.size());
    Next();
    if (token_ != kColon) Refuse("colon");
    Next();
  }

  // Puts the value at the top into its table, and tables that end behind it into theirs. True when
  // that was all; else the token begins another value.
  bool EndValue() {
    while (!levels_.empty()) {
      int32_t& next = levels_.back().next;
      const bool is_array = next > 0;
      if (is_array) {
        lua_rawseti(lua_, -2, next++);
      } else {
        lua_rawset(lua_, -3);
      }
      Next();
      if (token_ == (is_array ? kArrayEnd : kObjectEnd)) {
        levels_.pop_back();
        continue;
      }
      if (token_ != kComma) Refuse(is_array ? "comma or array end" : "comma or object end");
      Next();
      if (!is_array) PushName();
      return false;
    }
    return true;
  }

  // ---- Tokens

  void Fault(const char* what) {
    token_ = kFault;
    token_position_ = Position();
    fault_ = what;
  }

  void Next() {
    meter_.Spend(JsonMeter::kValueBytes);
    while (*at_ == ' ' || *at_ == '\t' || *at_ == '\n' || *at_ == '\r') {
      ++at_;
      meter_.Spend(1);
    }
    token_position_ = Position();
    switch (*at_) {
      case '{':
        return Single(kObjectBegin);
      case '}':
        return Single(kObjectEnd);
      case '[':
        return Single(kArrayBegin);
      case ']':
        return Single(kArrayEnd);
      case ',':
        return Single(kComma);
      case ':':
        return Single(kColon);
      case '\0':
        token_ = kEnd;
        return;
      case '"':
        return String();
      default:
        return Word();
    }
  }

  void Single(Token token) {
    token_ = token;
    ++at_;
  }

  bool Skip(std::string_view word) {
    if (std::strncmp(at_, word.data(), word.size()) != 0) return false;
    at_ += word.size();
    return true;
  }

  void Word() {
    if (*at_ == '-' || IsDigit(*at_)) {
      if (!settings_.decode_invalid && IsInvalidNumber()) return Fault("invalid number");
      return Number();
    }
    if (Skip("true") || Skip("false")) {
      token_ = kBoolean;
      boolean_ = at_[-2] == 'u';
    } else if (Skip("null")) {
      token_ = kNullValue;
    } else if (std::strchr("+iInN", *at_) != nullptr && settings_.decode_invalid &&
               IsInvalidNumber()) {
      Number();
    } else {
      Fault("invalid token");
    }
  }

  // ---- Numbers

  static bool IsDigit(char c) { return c >= '0' && c <= '9'; }

  // Whether strtod might take it, but JSON doesn't.
  bool IsInvalidNumber() const {
    if (*at_ == '+') return true;
    const char* digits = *at_ == '-' ? at_ + 1 : at_;
    if (*digits == '0') return digits[1] == 'x' || digits[1] == 'X' || IsDigit(digits[1]);
    return strncasecmp(digits, "inf", 3) == 0 || strncasecmp(digits, "nan", 3) == 0;
  }

  void Number() {
    token_ = kNumber;
    if (ShortInteger()) return;
    char* end;
    number_ = std::strtod(at_, &end);
    if (end == at_) return Fault("invalid number");
    meter_.Spend(static_cast<size_t>(end - at_));
    at_ = end;
  }

  // The quick way for short integers, which most numbers are.
  bool ShortInteger() {
    constexpr ptrdiff_t kExactDigits = 15;
    const char* digits = *at_ == '-' ? at_ + 1 : at_;
    const char* end = digits;
    int64_t value = 0;
    while (IsDigit(*end) && end - digits < kExactDigits) value = value * 10 + (*end++ - '0');
    const char behind = *end;
    if (end == digits || behind == '.' || IsDigit(behind) || (behind | 0x20) == 'e' ||
        (behind | 0x20) == 'x') {
      return false;
    }
    // -0 is a number of its own.
    number_ = *at_ == '-' ? -static_cast<double>(value) : static_cast<double>(value);
    at_ = end;
    return true;
  }

  // ---- Strings

  // Skips characters that need no unescaping.
  void SkipPlain() {
    for (;;) {
      const char* const from = at_;
      while (*at_ != '"' && *at_ != '\\' && *at_ != '\0' &&
             static_cast<size_t>(at_ - from) < JsonMeter::kPointBytes) {
        ++at_;
      }
      const auto skipped = static_cast<size_t>(at_ - from);
      meter_.Spend(skipped);
      if (skipped < JsonMeter::kPointBytes) return;
    }
  }

  void String() {
    const char* const from = ++at_;
    SkipPlain();
    if (*at_ == '"') {
      string_ = {from, static_cast<size_t>(at_ - from)};
    } else {
      unescaped_.Clear();
      unescaped_.Append(from, static_cast<size_t>(at_ - from));
      while (*at_ != '"') {
        if (*at_ == '\0') return Fault("unexpected end of string");
        if (!Unescape()) return;
        const char* const plain = at_;
        SkipPlain();
        unescaped_.Append(plain, static_cast<size_t>(at_ - plain));
      }
      string_ = {unescaped_.data(), unescaped_.size()};
    }
    token_ = kString;
    ++at_;
  }

  // The escape at the backslash; false when it is none.
  bool Unescape() {
    constexpr std::string_view kNames = "\"\\/btnfr";
    constexpr std::string_view kMeanings = "\"\\/\b\t\n\f\r";
    const char name = at_[1];
    if (name == 'u') {
      if (UnescapeCode()) return true;
      Fault("invalid unicode escape code");
      return false;
    }
    const size_t which = name == '\0' ? std::string_view::npos : kNames.find(name);
    if (which == std::string_view::npos) {
      Fault("invalid escape code");
      return false;
    }
    unescaped_.Append(kMeanings[which]);
    at_ += 2;
    return true;
  }

  // The code unit of \uXXXX at `escape`; -1 when it is none.
  static int CodeUnit(const char* escape) {
    if (escape[0] != '\\' || escape[1] != 'u') return -1;
    int unit = 0;
    for (int i = 2; i < 6; ++i) {
      const char c = escape[i];
      const char letter = static_cast<char>(c | 0x20);
      if (IsDigit(c)) {
        unit = unit * 16 + (c - '0');
      } else if (letter >= 'a' && letter <= 'f') {
        unit = unit * 16 + (letter - 'a' + 10);
      } else {
        return -1;
      }
    }
    return unit;
  }

  // Appends it as UTF-8. Half of a surrogate pair is refused.
  bool UnescapeCode() {
    constexpr int kHigh = 0xd800;
    constexpr int kLow = 0xdc00;
    constexpr int kBehind = 0xe000;
    constexpr int kEscapeSize = 6;
    int code = CodeUnit(at_);
    if (code < 0 || (code >= kLow && code < kBehind)) return false;
    const char* end = at_ + kEscapeSize;
    if (code >= kHigh && code < kLow) {
      const int low = CodeUnit(end);
      if (low < kLow || low >= kBehind) return false;
      code = 0x10000 + ((code - kHigh) << 10) + (low - kLow);
      end += kEscapeSize;
    }
    const auto append = [this](int byte) { unescaped_.Append(static_cast<char>(byte)); };
    const auto rest = [&](int shift) { append(0x80 | (code >> shift & 0x3f)); };
    if (code < 0x80) {
      append(code);
    } else if (code < 0x800) {
      append(0xc0 | code >> 6);
      rest(0);
    } else if (code < 0x10000) {
      append(0xe0 | code >> 12);
      rest(6);
      rest(0);
    } else {
      append(0xf0 | code >> 18);
      rest(12);
      rest(6);
      rest(0);
    }
    at_ = end;
    return true;
  }

  lua_State* const lua_;
  const JsonSettings& settings_;
  std::vector<JsonScratch::Level>& levels_;
  JsonText unescaped_;
  JsonMeter meter_;
  const char* const begin_;
  const char* at_;

  // The token before at_, and what it stands for.
  Token token_ = kEnd;
  int token_position_ = 0;
  const char* fault_ = nullptr;  // kFault
  std::string_view string_;      // kString
  double number_ = 0;
  bool boolean_ = false;
};

}  // namespace

int DecodeJson(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  const auto* settings = static_cast<JsonSettings*>(lua_touserdata(lua, lua_upvalueindex(1)));
  size_t size;
  const char* text = luaL_checklstring(lua, 1, &size);
  if (size >= 2 && (text[0] == '\0' || text[1] == '\0')) {
    return luaL_error(lua, "JSON parser does not support UTF-16 or UTF-32");
  }
  JsonDecoder(lua, *settings, text).Run();
  return 1;
}

}  // namespace holdfast::script
