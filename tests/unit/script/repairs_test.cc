// What Redis has repaired in its copy of Lua and Lua's libraries: src/script/README.md has the
// list.
#include "fixture.h"

#include <doctest/doctest.h>

#include <string>

#include "base/processors.h"

namespace holdfast::script {
namespace {

TEST_CASE("bit") {
  Fixture f;
  const struct {
    const char* expression;
    const char* value;
  } kCases[] = {
      {"tohex(65535, -2147483648)", "0000FFFF"},
      {"tohex(65535)", "0000ffff"},
      {"tohex(-1, 3)", "fff"},
      {"tohex(255, -100)", "000000FF"},
      {"tohex(1, 0)", ""},
      {"tobit(2^31)", "-2147483648"},
      {"tobit(2^32 + 5)", "5"},
      {"tobit(2.5)", "2"},
      {"tobit('12')", "12"},
      {"tobit(1/0)", "0"},
      {"bnot(0)", "-1"},
      {"band(12, 10, 9)", "8"},
      {"bor(1, 2, 4)", "7"},
      {"bxor(5, 1)", "4"},
      {"lshift(1, 33)", "2"},
      {"rshift(-1, 28)", "15"},
      {"arshift(-256, 4)", "-16"},
      {"rol(0x12345678, 12)", "1164411171"},
      {"ror(1, 1)", "-2147483648"},
      {"bswap(0x12345678)", "2018915346"},
  };
  for (const auto& each : kCases) {
    CAPTURE(each.expression);
    CHECK(f.Text("return tostring(bit." + std::string(each.expression) + ")") == each.value);
  }
  CHECK(f.Error("bit.band(1, 'x')") ==
        "ERR user_script:1: bad argument #2 to 'band' (number expected, got string)");
}

TEST_CASE("unpack stays within Lua's stack") {
  Fixture f;
  CHECK(f.Run("return {unpack({1, 2, 3}, 2)}") == "*2\r\n:2\r\n:3\r\n");
  CHECK(f.Run("return select('#', unpack({}, 5, 4))") == ":0\r\n");
  CHECK(f.Run("return select('#', unpack({}, 2147483647, 2147483647))") == ":1\r\n");
  CHECK(f.Run("return select('#', unpack({}, -2147483648, -2147483647))") == ":2\r\n");
  for (const char* bounds : {"1, 1e6", "0, 2147483647", "-2147483648, 2147483647",
                             "-2147483648, -1", "1, 2147483647", "-1, 2147483646"}) {
    CAPTURE(bounds);
    CHECK(f.Error("unpack({}, " + std::string(bounds) + ")") ==
          "ERR user_script:1: too many results to unpack");
  }
}

TEST_CASE("struct's sizes and offsets") {
  Fixture f;
  for (const char* call :
       {"struct.pack('>I2147483648', '10')", "struct.pack('i2147483647', 1)",
        "struct.unpack('c2147483647', 'x')", "struct.unpack('i4', 'abcd', 4294967296)",
        "struct.unpack('i4', 'abcd', -1)", "struct.unpack('i4', 'abcd', 2147483647)",
        "struct.unpack('!4294967297i4', 'abcd')", "struct.unpack('c0', 'abcd')",
        "struct.pack('i999999999999999999999', 1)", "struct.size('c2147483648')"}) {
    CAPTURE(call);
    CHECK(f.Text("return tostring(pcall(loadstring([[" + std::string(call) + "]])))") == "false");
  }
}

TEST_CASE("functions of many parameters") {
  Fixture f;
  CHECK(f.Run("local names = {} for i = 1, 190 do names[i] = 'p' .. i end "
              "local code = 'local f f = function(n, ' .. table.concat(names, ',') .. ', ...) "
              "if n == 0 then return select(\"#\", ...) end return (f(n - 1)) end return f(150)' "
              "return loadstring(code)()") == ":0\r\n");
}

TEST_CASE("a script's error is one reply") {
  Fixture f;
  CHECK(f.Run("return redis.error_reply('a\\r\\n+OK\\r\\n')") == "-ERR a  +OK\r\n");
  CHECK(f.Run("return {err = 'E a\\r\\n+OK'}") == "-E a  +OK\r\n");
  CHECK(f.Run("return {ok = 'a\\r\\n+OK'}") == "+a  +OK\r\n");
  CHECK(f.Error("error('a\\n+OK')") == "ERR user_script:1: a +OK");
}

TEST_CASE("load has all pieces before it compiles them") {
  Fixture f;
  // Lua's own would see the error in the first one, and run the function in the middle of its work.
  CHECK(f.Run("local n = 0 load(function() n = n + 1 collectgarbage() "
              "return ({'x x x', ' '})[n] end, string.rep('n', 100)) return n") == ":3\r\n");
}

TEST_CASE("nothing that a script does overflows its stack") {
  // Calls inside each other until Lua allows no more; then again, with the deepest work at the end.
  const std::string begin =
      "cjson.decode_max_depth(1e9) cjson.encode_max_depth(1e9) "
      "local function deepest() "
      "pcall(cjson.decode, string.rep('[', 1e4)) local t = {} t[1] = t pcall(cjson.encode, t) "
      "pcall(cmsgpack.pack, t) pcall(cmsgpack.unpack, string.rep('\\145', 1e4)) "
      "pcall(string.find, string.rep('a', 3e4), string.rep('a?', 3e4)) "
      "pcall(loadstring, 'return ' .. string.rep('(', 1e4)) "
      "pcall(loadstring, string.rep('do ', 1e4)) end "
      "local levels, last = 0, 1e9 "
      "local function enter() levels = levels + 1 if levels > last then deepest() end end ";
  const std::string end =
      " pcall(f) last = levels - 3 levels = 0 pcall(f) return (levels > last and last > 50) or "
      "last .. ' ' .. levels";
  for (const std::string nested :
       {"local function f() enter() string.gsub('a', 'a', f) end",
        "local function f() enter() table.sort({1, 2}, f) end",
        "local function f() enter() pcall(f) end",
        "local function f() enter() coroutine.wrap(f)() end",
        "local t = setmetatable({}, {}) local function f() enter() return t.x end "
        "getmetatable(t).__index = f"}) {
    CAPTURE(nested);
    CHECK(RunOnFiber(begin + nested + end) == ":1\r\n");
  }
}

TEST_CASE("long strings that are similar are as good as any") {
  Fixture f(uint64_t{256} << 20);
  // They differ where Lua's own hash doesn't look.
  const auto seconds = [&f](const std::string& tail) {
    const int64_t begin_ns = ThreadCpuNs();
    CHECK(f.Run("local a, b, t = string.rep('a', 4000), string.rep('b', 90), {} "
                "for i = 1, 10000 do t[i] = a .. string.format('%06d', i) .. " +
                tail + " end return #t") == ":10000\r\n");
    return static_cast<double>(ThreadCpuNs() - begin_ns) / 1e9;
  };
  const double random = seconds("i");
  // A comparison of each with all before it takes some hundred times as long.
  CHECK(seconds("b") < 20 * random + 0.2);
  // A string is the same one wherever it comes from, also when it was garbage already.
  CHECK(f.Run("local t, n = {}, 0 for round = 1, 20 do for i = 1, 200 do "
              "local s = string.rep('x', 30 + i) if round == 1 then t[s] = i end "
              "if t[string.rep('x', 30 + i)] == i then n = n + 1 end end collectgarbage() end "
              "return n") == ":4000\r\n");
}

}  // namespace
}  // namespace holdfast::script
