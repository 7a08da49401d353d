// What the rows say about their commands. A row that gains or loses a property shows up here.
#include <absl/functional/function_ref.h>
#include <absl/strings/str_join.h>
#include <absl/strings/str_split.h>

#include <set>
#include <string>
#include <utility>
#include <vector>

#include "admin/command/command_lookup.h"
#include "base/rng.h"
#include "commands/table.h"
#include "config/redact.h"
#include "request/command.h"

#include <doctest/doctest.h>

namespace holdfast::engine {
namespace {

// The names of the rows with a property, sorted. "client|*": a container and all its subcommands.
std::string RowsWith(absl::FunctionRef<bool(const Command&)> has) {
  std::set<std::string> names;
  for (const Command& command : commands::Table().commands()) {
    std::set<std::string> own;
    if (has(command)) own.insert(FullName(command));
    for (const Command& subcommand : command.subcommands) {
      if (has(subcommand)) own.insert(FullName(subcommand));
    }
    const bool is_whole = own.size() > 1 && own.size() == 1 + command.subcommands.size();
    if (is_whole) own = {FullName(command) + "|*"};
    names.merge(own);
  }
  return absl::StrJoin(names, " ");
}

template <typename Field>
std::string RowsWith(Field Command::* field, Field value) {
  return RowsWith([&](const Command& command) { return command.*field == value; });
}

template <typename Field>
std::string RowsThatSet(Field Command::* field) {
  return RowsWith([field](const Command& command) { return command.*field != Field(); });
}

// A request whose words are separated by blanks.
struct Example {
  explicit Example(const char* text) : words(absl::StrSplit(text, ' ')) {
    Args rest = args;
    command = commands::LookUp(commands::Table(), &rest);
    REQUIRE(command != nullptr);
  }

  // The request with "*" for each argument that `is_marked` picks.
  std::string Marked(absl::FunctionRef<bool(size_t)> is_marked) const {
    std::string text = words[0];
    for (size_t i = 1; i < words.size(); ++i) text += is_marked(i) ? " *" : " " + words[i];
    return text;
  }

  const std::vector<std::string> words;
  const std::vector<std::string_view> args{words.begin(), words.end()};
  const Command* command;
};

TEST_CASE("the rows of each trait") {
  const std::pair<Trait, std::string> expected[] = {
      {kRunsInsideMulti, "discard exec multi quit reset watch"},
      {kBeginsMulti, "multi"},
      {kRunsQueued, "exec"},
      {kWatchesKeys, "watch"},
      {kRunsWhileSubscribed,
       "ping psubscribe punsubscribe quit reset ssubscribe subscribe sunsubscribe unsubscribe"},
      {kIgnoresPause, "client|*"},
      {kKeepsCaching, "client|*"},
      {kUsesFieldSets, "himport|*"},
      {kChangesConnection, "client|* himport|*"},
      {kOnlyEchoes, "echo ping"},
      {kChecksHealth, "ping"},
      {kEndsConnection, "quit"},
      {kKeepsToItself,
       "asking client|caching client|reply client|setinfo client|setname discard himport|discard "
       "himport|discardall himport|prepare multi quit select unwatch"},
      {kTiesToCore, "client|tracking psubscribe ssubscribe subscribe"},
      {kAboutCluster, "cluster|*"},
      {kCountsCopies, "cluster|wait wait waitaof"},
      {kMovesLeader, "cluster|transfer"},
      {kStartsMoves, "cluster|setmove"},
      {kChangesMembers, "cluster|addnode cluster|removenode"},
      {kRunsWhenRemoved, "psync"},
      {kSilentWhenRemoved, "sentinel|*"},
      {kRunsApart, "keys"},
      {kNeedsLittle, "set"},
      {kTakesInPlace, "xreadgroup"},
      {kClosesRevisions, "history|*"},
      {kOnlyClosesRevisions, "history|close"},
      {kDescribesKey, "memory|usage object|*"},
      {kAlwaysTouches, "touch"},
      {kTakesLocks, "lock lockm"},
      {kAboutSession, "session|*"},
      {kKeepsSession, "session|keep"},
      {kKeepsLeases, "etcd|keepalive"},
      {kZeroWhenRepeated, "session|open unlock"},
      {kGuardsJob, "ifscore"},
      {kRescoresJob, "zadd zincrby"},
      {kRemovesJob, "zrem"},
      {kDebugs, "debug script|debug"},
      {kEndsWithFloat, "incrbyfloat"},
      {kShowsHelp, RowsWith(&Command::name, std::string_view("help"))}};
  Trait listed = {};
  for (const auto& one : expected) {
    CHECK(RowsWith([&one](const Command& command) { return command.has(one.first); }) ==
          one.second);
    listed = listed | one.first;
  }
  CHECK(RowsWith([listed](const Command& row) { return (row.traits | listed) != listed; }) == "");
}

TEST_CASE("the rows with channels, databases and scripts") {
  CHECK(RowsWith(&Command::channels, ChannelUse::kPublishes) == "publish spublish");
  CHECK(RowsWith(&Command::channels, ChannelUse::kSubscribes) == "ssubscribe subscribe");
  CHECK(RowsWith(&Command::channels, ChannelUse::kPatterns) == "psubscribe");
  CHECK(RowsWith([](const Command& command) { return command.is_sharded(); }) ==
        "spublish ssubscribe sunsubscribe");
  CHECK(RowsWith(&Command::databases, DatabaseUse::kSelects) == "select");
  CHECK(RowsWith(&Command::databases, DatabaseUse::kSelectedAndNamed) == "copy move");
  CHECK(RowsWith(&Command::databases, DatabaseUse::kNamed) == "swapdb");
  CHECK(RowsWith(&Command::databases, DatabaseUse::kAll) == "flushall");
  CHECK(RowsWith(&Command::script, ScriptSource::kBody) == "eval eval_ro");
  CHECK(RowsWith(&Command::script, ScriptSource::kSha1) == "evalsha evalsha_ro");
  CHECK(RowsWith(&Command::script, ScriptSource::kFunction) == "fcall fcall_ro");
}

TEST_CASE("the rows with functions of their own") {
  CHECK(RowsThatSet(&Command::names_database) == "copy move select swapdb");
  CHECK(RowsThatSet(&Command::key_flags) == "bitfield set");
  CHECK(RowsWith([](const Command& command) {
          const uint32_t flags = command.keys.flags | command.more_keys.flags;
          return ((flags | command.last_keys.flags) & kKeyVariable) != 0;
        }) == RowsThatSet(&Command::key_flags));
  CHECK(RowsThatSet(&Command::asks_leaders) == "config|set");
  CHECK(RowsThatSet(&Command::reads_index) == "ft.dropindex");
  CHECK(RowsThatSet(&Command::only_renews) == "extend lock");
  CHECK(RowsThatSet(&Command::safe_to_repeat_ms) ==
        "etcd|keepalive extend lock lockm session|keep session|open unlock");
  CHECK(RowsThatSet(&Command::in_script) ==
        "debug echo ping publish select spublish time wait waitaof");
  CHECK(RowsThatSet(&Command::is_secret) ==
        "acl|deluser acl|dryrun acl|resttoken acl|setuser auth cluster|setoption cluster|setusers "
        "config|set hello");
  CHECK(RowsThatSet(&Command::audited_as) == "acl|setuser function|load function|restore");
  CHECK(RowsThatSet(&Command::partly_done) == "config|set");
  CHECK(RowsThatSet(&Command::instead_over_http) ==
        "auth client|reply discard exec feed hello monitor multi psubscribe psync punsubscribe "
        "quit replconf reset ssubscribe subscribe sunsubscribe sync unsubscribe unwatch watch");
}

TEST_CASE("which arguments are secrets") {
  const std::pair<const char*, std::string> examples[] = {
      {"AUTH pass", "AUTH *"},
      {"AUTH user pass", "AUTH * *"},
      {"HELLO", "HELLO"},
      {"HELLO 3 auth u p", "HELLO 3 auth * *"},
      {"HELLO 3 SETNAME n AUTH u p", "HELLO 3 SETNAME n AUTH * *"},
      {"HELLO 3 AUTH u p SETNAME n", "HELLO 3 AUTH * * SETNAME n"},
      {"ACL SETUSER u on >p", "ACL SETUSER * * *"},
      {"ACL DELUSER >p u #hash", "ACL DELUSER * u *"},
      {"ACL RESTTOKEN u p", "ACL RESTTOKEN u *"},
      {"ACL DRYRUN auth GET k", "ACL DRYRUN auth GET k"},
      {"ACL DRYRUN u nothing k", "ACL DRYRUN u nothing k"},
      {"ACL DRYRUN u Auth p", "ACL DRYRUN u Auth *"},
      {"ACL DRYRUN u ACL SETUSER v >p", "ACL DRYRUN u ACL * * *"},
      {"CLUSTER SETUSERS a b", "CLUSTER SETUSERS * *"},
      {"CLUSTER SETOPTION requirepass p", "CLUSTER SETOPTION requirepass *"},
      {"CONFIG SET RequirePass p timeout 5", "CONFIG SET RequirePass * timeout 5"},
      {"CONFIG SET timeout requirepass requirepass p",
       "CONFIG SET timeout requirepass requirepass *"},
      {"CONFIG SET requirpass p timeout 5", "CONFIG SET requirpass * timeout 5"},
      {"CONFIG GET requirepass", "CONFIG GET requirepass"},
      {"SET auth requirepass x", "SET auth requirepass x"}};
  for (const auto& [text, shown] : examples) {
    const Example one(text);
    CHECK(one.Marked([&one](size_t i) { return IsSecret(*one.command, one.args, i); }) == shown);
  }
}

TEST_CASE("what the audit log shows") {
  const auto shown = [](const char* text, bool is_in_doubt) {
    const Example one(text);
    std::vector<std::string> words;
    for (size_t i = 2; i < one.args.size(); ++i) {
      words.emplace_back(one.command->audited_as(one.args, i, is_in_doubt));
    }
    return absl::StrJoin(words, " ");
  };
  CHECK(shown("ACL SETUSER u on >p word +get", false) == "u on (redacted) word +get");
  CHECK(shown("ACL SETUSER u on >p word +get", true) == "u on (redacted) (redacted) +get");
  CHECK(shown("ACL SETUSER >p", false) == "(redacted)");
  CHECK(shown("FUNCTION LOAD REPLACE #!lua\ncode", false) == "REPLACE #!lua");
  CHECK(shown("FUNCTION RESTORE payload FLUSH", false) == "(redacted) FLUSH");

  const auto is_partly_done = [](const char* text, std::string_view reply) {
    const Example one(text);
    return one.command->partly_done(one.args, reply);
  };
  CHECK(is_partly_done("CONFIG SET timeout 5 requirepass p", "-TRYAGAIN"));
  CHECK_FALSE(is_partly_done("CONFIG SET timeout 5 requirepass p", "-ERR immutable"));
  CHECK_FALSE(is_partly_done("CONFIG SET timeout x requirepass p", "-ERR"));
  CHECK_FALSE(is_partly_done("CONFIG SET requirepass p", "-TRYAGAIN"));
}

TEST_CASE("which arguments name databases") {
  const std::pair<const char*, std::string> examples[] = {{"SELECT 1", "SELECT *"},
                                                          {"SWAPDB 1 2", "SWAPDB * *"},
                                                          {"MOVE 1 2", "MOVE 1 *"},
                                                          {"COPY db 1 db 2", "COPY db 1 db *"}};
  for (const auto& [text, marked] : examples) {
    const Example one(text);
    CHECK(one.Marked([&one](size_t i) { return one.command->names_database(one.args, i); }) ==
          marked);
  }
}

TEST_CASE("properties of a request that depend on its arguments") {
  struct Case {
    RequestTest Command::* test;
    const char* with;
    const char* without;
  };
  const Case cases[] = {
      {&Command::asks_leaders, "CONFIG SET port 1 requirepass p", "CONFIG SET port requirepass"},
      {&Command::reads_index, "FT.DROPINDEX index dd", "FT.DROPINDEX dd"},
      {&Command::only_renews, "LOCK name me 1000 xx", "LOCK name me 1000"},
      {&Command::only_renews, "EXTEND name 1000", "LOCK name me SESSION xx"}};
  for (const Case& one : cases) {
    const Example with(one.with);
    const Example without(one.without);
    CHECK_MESSAGE((with.command->*one.test)(with.args), with.words[0]);
    CHECK_MESSAGE(!(without.command->*one.test)(without.args), without.words[0]);
  }

  constexpr uint32_t kBoth = kKeyRw | kKeyAccess | kKeyUpdate;
  const std::pair<const char*, uint32_t> key_flags[] = {
      {"SET k get", kKeyOw | kKeyUpdate},
      {"SET k v get", kBoth},
      {"SET k v IFEQ old", kBoth},
      {"BITFIELD set GET u8 0", kKeyRo | kKeyAccess},
      {"BITFIELD k INCRBY u8 0 1", kBoth}};
  for (const auto& [text, flags] : key_flags) {
    const Example one(text);
    CHECK(one.command->key_flags(one.args) == flags);
  }

  const std::pair<const char*, int64_t> repeats[] = {
      {"LOCK name me 1000", 1000},        {"LOCK name me SESSION id", 0},
      {"LOCKM 2 a b me 700", 700},        {"SESSION OPEN id 500", 500},
      {"SESSION KEEP id", kAlwaysSafeMs}, {"ETCD KEEPALIVE p m", kAlwaysSafeMs}};
  for (const auto& [text, ms] : repeats) {
    const Example one(text);
    CHECK(SafeToRepeatMs(*one.command, one.args) == ms);
  }
}

TEST_CASE("a request that has one key first has no other") {
  const std::string_view words[] = {"1",     "k",         "*",       "SESSION",
                                    "STORE", "STOREDIST", "STREAMS", "GET"};
  Rng rng(1);
  size_t with_one_key = 0;
  for (const Command& command : commands::Table().commands()) {
    for (int i = 0; i < 300; ++i) {
      std::vector<std::string_view> args{command.name};
      for (uint64_t n = rng.Below(8); n > 0; --n)
        args.push_back(words[rng.Below(std::size(words))]);
      if (!HasOneKeyFirst(command, args)) continue;
      ++with_one_key;
      std::vector<int> positions;
      const bool has_only_that = FindKeys(command, args, &positions) &&
                                 positions == std::vector{1} && !UsesOtherKeys(command, args);
      if (!has_only_that)
        FAIL(absl::StrJoin(std::vector<std::string>(args.begin(), args.end()), " "));
    }
  }
  CHECK(with_one_key > 10'000);
}

}  // namespace
}  // namespace holdfast::engine
