#include "request/once.h"

#include <string>
#include <vector>

#include "base/hash.h"
#include "base/sha1.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

using Arguments = std::vector<std::string_view>;

constexpr KeySpec kFirstKey = {.kind = KeySpec::Kind::kRange, .first = 1, .last = 1};
constexpr KeySpec kScriptKeys = {.kind = KeySpec::Kind::kNumKeys, .first = 2};
const Command kSet = {.name = "set", .keys = kFirstKey};
const Command kAppend = {.name = "append", .keys = kFirstKey};
const Command kEval = {
    .name = "eval", .flags = kNoMandatoryKeys, .keys = kScriptKeys, .script = ScriptSource::kBody};
const Command kEvalsha = {.name = "evalsha",
                          .flags = kNoMandatoryKeys,
                          .keys = kScriptKeys,
                          .script = ScriptSource::kSha1};

Once NameOf(const Command& command, const Arguments& words, std::string_view id = "id",
            uint32_t db = 0) {
  OncePrefix prefix;
  prefix.id = id;
  std::vector<int> keys;
  REQUIRE(FindKeys(command, words, &keys));
  OnceNamer namer(prefix);
  namer.Add({&command, words, db}, keys);
  Once once;
  REQUIRE(namer.Finish(&once));
  return once;
}

TEST_CASE("what stands in front of a command") {
  OncePrefix prefix;
  CHECK(ParseOnce(Arguments{"ONCE", "id", "SET", "k", "v"}, &prefix).empty());
  CHECK((prefix.id == "id" && prefix.arguments == 2 && prefix.keep_ms == kKeepOnceMs));
  CHECK(ParseOnce(Arguments{"once", "id", "px", "5", "SET"}, &prefix).empty());
  CHECK((prefix.arguments == 4 && prefix.keep_ms == 5));
  for (const std::string_view ms : {"0", "-5", "five", "99999999999999999999", "99999999999999"}) {
    CHECK_FALSE(ParseOnce(Arguments{"ONCE", "id", "PX", ms}, &prefix).empty());
  }
  CHECK_FALSE(ParseOnce(Arguments{"ONCE", "id", "PX"}, &prefix).empty());
  CHECK_FALSE(ParseOnce(Arguments{"ONCE", "", "SET"}, &prefix).empty());
}

TEST_CASE("a request is that of its user") {
  const Arguments words = {"SET", "k", "v"};
  const Request request{&kSet, words, 0};
  const auto name_for = [&request](std::string_view user) {
    OncePrefix prefix;
    prefix.id = "id";
    OnceNamer namer(prefix, user);
    const int keys[] = {1};
    namer.Add(request, keys);
    Once once;
    REQUIRE(namer.Finish(&once));
    return once;
  };
  CHECK(name_for("anna") == name_for("anna"));
  CHECK(name_for("anna").name == name_for("bob").name);
  CHECK(name_for("anna").digest != name_for("bob").digest);
  // As release 0.2.0 names it.
  CHECK(name_for("") == NameOf(kSet, words));
  CHECK(name_for("").digest == DigestOf({&request, 1}));
}

TEST_CASE("id, keys and database name a request; the digest tells commands apart") {
  const Once once = NameOf(kSet, {"SET", "k", "v"});
  CHECK(once == NameOf(kSet, {"set", "k", "v"}));
  CHECK(once.name != NameOf(kSet, {"SET", "k", "v"}, "other").name);
  CHECK(once.name != NameOf(kSet, {"SET", "k", "v"}, "id", 1).name);
  CHECK(once.name != NameOf(kSet, {"SET", "kk", "v"}).name);
  const Once other = NameOf(kSet, {"SET", "k", "w"});
  CHECK((once.name == other.name && once.digest != other.digest));
  CHECK(once.digest != NameOf(kAppend, {"APPEND", "k", "v"}).digest);
  CHECK(once.digest != NameOf(kSet, {"SET", "k", "v", ""}).digest);
  const std::string_view name = once.Name();
  CHECK((static_cast<uint8_t>(name[0]) << 8 | static_cast<uint8_t>(name[1])) == KeySlot("k"));
}

TEST_CASE("a script is the same by its text and by its hash") {
  const std::string sha = Sha1Hex("return 1");
  const Once once = NameOf(kEval, {"EVAL", "return 1", "1", "k", "a"});
  CHECK(once == NameOf(kEvalsha, {"EVALSHA", sha, "1", "k", "a"}));
  CHECK(once.digest != NameOf(kEvalsha, {"EVALSHA", sha, "1", "k", "b"}).digest);
  CHECK(once.digest != NameOf(kEval, {"EVAL", "return 2", "1", "k", "a"}).digest);
  OnceNamer namer(OncePrefix{"id"});
  const Arguments none = {"EVAL", "return 1", "0"};
  namer.Add({&kEval, none, 0}, {});
  Once unnamed;
  CHECK_FALSE(namer.Finish(&unnamed));
}

}  // namespace
}  // namespace holdfast::engine
