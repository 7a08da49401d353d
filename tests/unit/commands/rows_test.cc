#include "commands/table.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <vector>

#include "admin/command/syntax.h"
#include "base/numbers.h"
#include "base/rng.h"
#include "bench.h"
#include "request/command.h"

#include <doctest/doctest.h>

namespace holdfast::commands {
namespace {

// "[0, 2]" for the positions of keys, "none" when the arguments don't fit.
std::string KeysOf(std::vector<std::string_view> args) {
  for (uint32_t id = 0; id < Table().size(); ++id) {
    const engine::Command& row = Table().ById(id);
    if (row.name != args[0] || row.keys.kind == engine::KeySpec::Kind::kNone) continue;
    std::vector<int> positions;
    if (!engine::FindKeys(row, args, &positions)) return "none";
    std::string text;
    for (const int i : positions) text += (text.empty() ? "" : " ") + std::to_string(i);
    return text;
  }
  return "no such row";
}

// Requests that a row's syntax allows: any of its options, in any order.
class RequestMaker {
 public:
  // `value`: makes the one of an argument that is no key.
  using Value = std::string (*)(Rng*, const Argument&);
  RequestMaker(const engine::Command& row, Rng* rng, Value value)
      : rng_(rng), value_(value), repeat_(1 + rng->Below(3)) {
    if (!row.parent.empty()) words.emplace_back(row.parent);
    words.emplace_back(row.name);
    const std::optional<std::vector<Argument>> arguments = ParseSyntax(row.syntax);
    REQUIRE(arguments.has_value());
    names_session_ = row.parent == "session";
    AddAll(*arguments);
    // An index stands for all its keys, also for those that options name.
    if (row.searches()) keys = {1};
  }

  std::vector<std::string> words;
  std::vector<int> keys;  // positions

 private:
  void AddAll(std::vector<Argument> arguments) {
    const auto is_optional = [](const Argument& argument) { return argument.optional; };
    for (auto it = arguments.begin(); it != arguments.end();) {
      const auto begin = std::find_if(it, arguments.end(), is_optional);
      it = std::find_if_not(begin, arguments.end(), is_optional);
      for (auto other = begin; other != it; ++other) {
        std::iter_swap(
            begin + static_cast<ptrdiff_t>(rng_->Below(static_cast<uint64_t>(other - begin) + 1)),
            other);
      }
    }
    for (const Argument& argument : arguments) {
      if (!argument.optional || rng_->Chance(1, 2)) Add(argument);
    }
  }

  void Add(const Argument& argument) {
    using Type = Argument::Type;
    if (argument.type == Type::kPureToken) return words.push_back(argument.token);
    for (uint64_t i = 0; i < (argument.multiple ? repeat_ : 1); ++i) {
      if (!argument.token.empty() && (i == 0 || argument.multiple_token)) {
        words.push_back(rng_->Chance(1, 2) ? argument.token : ToLower(argument.token));
      }
      if (argument.type == Type::kBlock) {
        AddAll(argument.arguments);
      } else if (argument.type == Type::kOneOf) {
        Add(argument.arguments[rng_->Below(argument.arguments.size())]);
      } else {
        AddValue(argument);
      }
    }
  }

  void AddValue(const Argument& argument) {
    constexpr std::string_view kKeys[] = {"key",    "key1",        "key2",      "newkey",
                                          "source", "destination", "sourcekey", "destkey",
                                          "src",    "dst",         "prefix",    "name"};
    const bool is_session =
        argument.name == "id" && (argument.token == "SESSION" || names_session_);
    const bool is_bound = argument.token == "FROM" || argument.token == "TO";  // of a range
    if (is_session || (!is_bound && std::ranges::find(kKeys, argument.name) != std::end(kKeys))) {
      keys.push_back(static_cast<int>(words.size()));
      // Few, and sessions are mostly others than the rest.
      const uint64_t letter = (is_session ? 3 : 0) + rng_->Below(4);
      words.push_back(std::string(1, static_cast<char>('a' + letter)));
    } else if (argument.name == "numkeys" || argument.name == "numfields") {
      words.push_back(std::to_string(repeat_));
    } else {
      words.push_back(value_(rng_, argument));
    }
  }

  Rng* const rng_;
  const Value value_;
  const uint64_t repeat_;  // all that may be repeated comes so often
  bool names_session_ = false;
};

bool TakesKeys(const engine::Command& row) {
  if (row.has(engine::kPubsub)) return false;  // a shard channel is routed as a key, and is none
  return row.keys.kind != engine::KeySpec::Kind::kNone && row.data != nullptr &&
         (row.acl & engine::kAclScripting) == 0 && !row.has(engine::kInternal);
}

TEST_CASE("keys are found with every option of the manual, in any order") {
  // Values that look like options.
  const auto word = [](Rng* rng, const Argument& argument) -> std::string {
    if (argument.type == Argument::Type::kInteger && argument.token.empty()) return "7";
    constexpr const char* kWords[] = {"STREAMS", "session", "STORE", "storedist",
                                      "GET",     "BLOCK",   "7"};
    return std::string(kWords[rng->Below(std::size(kWords))]);
  };
  Rng rng(3);
  for (uint32_t id = 0; id < Table().size(); ++id) {
    const engine::Command& row = Table().ById(id);
    if (!TakesKeys(row)) continue;
    for (int i = 0; i < 200; ++i) {
      const RequestMaker request(row, &rng, word);
      const std::vector<std::string_view> args(request.words.begin(), request.words.end());
      std::vector<int> found;
      const bool fits = engine::FindKeys(row, args, &found);
      std::sort(found.begin(), found.end());
      std::string line;
      for (const std::string& text : request.words) line += text + " ";
      CAPTURE(line);
      CHECK(fits == (line != "revision "));  // which is about all keys then
      CHECK(found == request.keys);
    }
  }
}

// Often what the argument wants, but out of its range or of another kind as well.
std::string AnyValue(Rng* rng, const Argument& argument) {
  constexpr const char* kNumbers[] = {"0", "1", "2", "3", "10", "-1", "-2"};
  constexpr const char* kOdd[] = {
      "",    "x",   "9223372036854775807",  "-9223372036854775808", "1.5",
      "inf", "nan", "18446744073709551615", "4294967296",           "XX",
      "a"};
  constexpr const char* kIds[] = {"0", "$", ">", "*", "-", "+", "1-1", "1-2", "2-*", "(1-0"};
  constexpr const char* kRanges[] = {"-inf", "+inf", "(1", "[a", "(b", "-", "+", "0", "-1"};
  constexpr const char* kBits[] = {"u8", "i5", "u63", "i64", "#1"};
  constexpr const char* kOther[] = {"x", "y", "z", "2"};
  const auto one_of = [rng](const auto& values) {
    return std::string(values[rng->Below(std::size(values))]);
  };
  if (rng->Chance(1, 20)) return one_of(kOdd);
  const std::string_view name = argument.name;
  if (name.ends_with("id") || name == "start" || name == "end") return one_of(kIds);
  if (name == "min" || name == "max") return one_of(kRanges);
  if (name == "encoding") return one_of(kBits);
  if (name == "milliseconds") return rng->Chance(1, 10) ? "0" : "5000";
  if (name == "owner") return rng->Chance(1, 2) ? "x" : "y";
  if (name == "operation") return rng->Chance(1, 2) ? "AND" : "NOT";
  const bool is_text = argument.type == Argument::Type::kString && rng->Chance(1, 2);
  return is_text ? one_of(kOther) : one_of(kNumbers);
}

TEST_CASE("whatever is asked of keys is answered or refused, and changes replicas alike") {
  Bench bench;
  Bench elsewhere(0, 0);
  bench.mutable_config().max_bulk_bytes = 1 << 16;
  std::vector<const engine::Command*> rows;
  for (uint32_t id = 0; id < Table().size(); ++id) {
    if (TakesKeys(Table().ById(id))) rows.push_back(&Table().ById(id));
  }
  Rng rng(11);
  std::string_view family;
  for (int i = 0; i < 60'000; ++i) {
    // Mostly commands for the same type, so that they find what they are for.
    if (i % 300 == 0) {
      bench.Do("FLUSHALL");
      family = rows[rng.Below(rows.size())]->group;
    }
    const engine::Command* chosen = nullptr;
    while (chosen == nullptr || (chosen->group != family && rng.Chance(99, 100))) {
      chosen = rows[rng.Below(rows.size())];
    }
    const engine::Command& row = *chosen;
    RequestMaker request(row, &rng, AnyValue);
    if (rng.Chance(1, 20) && request.words.size() > 1) request.words.pop_back();
    const std::vector<std::string_view> args(request.words.begin(), request.words.end());
    std::string line;
    for (const std::string& text : request.words) line += text + " ";
    CAPTURE(line);
    std::vector<int> found;
    bench.protocol = rng.Chance(1, 2) ? 2 : 3;
    bench.db = rng.Chance(9, 10) ? 0 : 1;
    if (engine::FindKeys(row, args, &found)) {
      const bool may_follow = !row.has(engine::kGuard) && engine::ArityFits(row, args.size());
      if (may_follow && rng.Chance(1, 10)) {
        bench.Transaction({args, args});
      } else {
        bench.Run(args);
      }
    } else if (line == "revision ") {
      bench.Run(args);
    } else {
      // Runs in any partition, where its keys may have no place.
      CHECK(elsewhere.Run(args).starts_with("(error)"));
    }
    if (rng.Chance(1, 50)) bench.Advance(static_cast<int64_t>(rng.Below(2000)));
    if (rng.Chance(1, 50)) bench.AdvanceUnnoticed(static_cast<int64_t>(rng.Below(9000)));
    if (rng.Chance(1, 1000)) CHECK(bench.FollowerAgrees());
  }
}

TEST_CASE("every row of a data command is complete") {
  using engine::KeySpec;
  using engine::Route;
  for (uint32_t id = 0; id < Table().size(); ++id) {
    const engine::Command& row = Table().ById(id);
    CAPTURE(engine::FullName(row));
    CHECK(row.name == ToLower(row.name));
    CHECK(row.arity != 0);
    CHECK_FALSE(row.since.empty());
    CHECK_FALSE(row.group.empty());
    CHECK_FALSE(row.summary.empty());
    CHECK((row.data != nullptr || row.session != nullptr || !row.subcommands.empty()));
    const bool has_keys = row.keys.kind != KeySpec::Kind::kNone;
    // SPUBLISH has a part for transactions, but its channel is no key.
    if (row.data == nullptr || row.name == "spublish") continue;
    CHECK_FALSE(row.complexity.empty());
    // A script is what it does.
    const bool is_script = (row.acl & engine::kAclScripting) != 0;
    if (has_keys && !is_script) CHECK(row.has(engine::kWrite) != row.has(engine::kReadonly));
    const bool names_history = row.parent == "history" && row.needs_every_partition;
    CHECK((has_keys || names_history) ==
          (row.route == Route::kKeys || row.route == Route::kMultiPartition));
    CHECK((row.merge != engine::Merge::kNone) ==
          (row.route == Route::kMultiPartition || row.route == Route::kEveryPartition ||
           (row.runs_in_each && !row.has(engine::kWrite))));
    if (row.name != "revision") CHECK(row.arity * (row.arity < 0 ? -1 : 1) > row.keys.first);
    CHECK((row.keys.flags != 0) == has_keys);
    CHECK((row.more_keys.flags != 0) == (row.more_keys.kind != KeySpec::Kind::kNone));
    // Only what may make data larger is refused when memory is full.
    if (row.has(engine::kDenyOom)) CHECK(row.has(engine::kWrite));
  }
}

TEST_CASE("where the keys of a request are") {
  CHECK(KeysOf({"get", "k"}) == "1");
  CHECK(KeysOf({"mget", "a", "b", "c"}) == "1 2 3");
  CHECK(KeysOf({"mset", "a", "1", "b", "2"}) == "1 3");
  // The last key's value is missing: what is sent with a key to its partition isn't there.
  CHECK(KeysOf({"mset", "a", "1", "b"}) == "none");
  CHECK(KeysOf({"bitop", "and", "d", "s", "t"}) == "2 3 4");
  CHECK(KeysOf({"lcs", "a", "b", "LEN"}) == "1 2");
  CHECK(KeysOf({"rename", "a", "b"}) == "1 2");
  CHECK(KeysOf({"encoding", "ignored", "k"}) == "2");
  CHECK(KeysOf({"msetex", "2", "a", "1", "b", "2", "NX"}) == "2 4");
  CHECK(KeysOf({"msetex", "3", "a", "1", "b", "2"}) == "none");
  CHECK(KeysOf({"msetex", "0", "a", "1"}) == "none");
  CHECK(KeysOf({"msetex", "9223372036854775807", "a", "1"}) == "none");
  CHECK(KeysOf({"lock", "l", "me", "1000"}) == "1");
  CHECK(KeysOf({"set", "k", "v", "IFEQ", "session", "SESSION", "s"}) == "1 6");
  CHECK(KeysOf({"xreadgroup", "GROUP", "g", "c", "CLAIM", "5", "STREAMS", "k", ">"}) == "7");
  // Options of other commands: the handler refuses them.
  CHECK(KeysOf({"xread", "CLAIM", "5", "STREAMS", "k", "0"}) == "none");
}

}  // namespace
}  // namespace holdfast::commands
