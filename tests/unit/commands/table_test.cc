#include "commands/table.h"
#include "admin/command/command_flags.h"
#include "admin/command/command_lookup.h"
#include "base/numbers.h"

#include <doctest/doctest.h>

namespace holdfast::commands {
namespace {

using engine::Command;

TEST_CASE("every row of the whole table is complete") {
  const engine::CommandTable& table = Table();
  for (uint32_t id = 0; id < table.size(); ++id) {
    const Command& row = table.ById(id);
    CAPTURE(FullName(row));
    CHECK(row.id == id);
    CHECK(row.name == ToLower(row.name));
    CHECK(row.arity != 0);
    CHECK_FALSE(row.since.empty());
    CHECK_FALSE(row.group.empty());
    CHECK_FALSE(row.summary.empty());
    // A container may run by itself too, as COMMAND does.
    CHECK((row.data != nullptr || row.session != nullptr || !row.subcommands.empty()));
    // FUNCTION LOAD and its like have a part that runs on the meta partition, and PUBLISH one that
    // EXEC may run on the partition of its keys.
    const bool publishes = row.parent.empty() && (row.name == "publish" || row.name == "spublish");
    const bool has_both = publishes || FullName(row) == "cluster|removenode" ||
                          (row.parent == "function" && row.has(engine::kWrite));
    // What may read the past runs by one or the other, as its words say.
    const bool has_either = row.reads_past != nullptr && row.data != nullptr;
    CHECK((row.data != nullptr && row.session != nullptr) == (has_both || has_either));
    CHECK((row.route == engine::Route::kSession) == (row.data == nullptr || has_both));
    CHECK(row.help.empty() == row.subcommands.empty());
    if (!row.subcommands.empty()) CHECK(table.FindSubcommand(row, "HELP") != nullptr);
  }
}

TEST_CASE("a subcommand has its container's family, wherever its row stands") {
  const engine::CommandTable& table = Table();
  const Command& usage = *table.FindSubcommand(*table.Find("memory"), "usage");
  CHECK(usage.parent == "memory");
  CHECK(usage.group == "server");
  CHECK((usage.acl & engine::kAclKeyspace) == 0);
  CHECK(table.FindSubcommand(*table.Find("backup"), "to")->has(engine::kAsksLeaders));
  CHECK_FALSE(table.FindSubcommand(*table.Find("cluster"), "info")->has(engine::kAsksLeaders));
}

TEST_CASE("rows are found by name in any case, subcommands behind a bar") {
  const engine::CommandTable& table = Table();
  REQUIRE(LookUpName(table, "PiNg") != nullptr);
  CHECK(FullName(*LookUpName(table, "Client|KILL")) == "client|kill");
  CHECK(LookUpName(table, "client|nosuch") == nullptr);
  CHECK(LookUpName(table, "get|key") == nullptr);
  CHECK(LookUpName(table, "config|get|key") == nullptr);
  CHECK(LookUpName(table, "") == nullptr);
  CHECK(LookUpName(table, std::string(1000, 'x')) == nullptr);
  const std::vector<std::string_view> words = {"ONCE", "id", "PX", "5", "CONFIG", "get", "x"};
  engine::Args request = words;
  CHECK(FullName(*LookUp(table, &request)) == "config|get");
  CHECK(request.size() == 3);
  request = engine::Args(words).subspan(0, 4);
  CHECK(FullName(*LookUp(table, &request)) == "once");
}

TEST_CASE("which writes are safe to repeat") {
  const auto is_safe = [](std::vector<std::string_view> request) {
    engine::Args args = request;
    return engine::SafeToRepeatMs(*LookUp(Table(), &args), args) > 0;
  };
  CHECK(is_safe({"lock", "name", "me", "1000"}));
  CHECK(is_safe({"lockm", "1", "name", "me", "1000"}));
  CHECK(is_safe({"extend", "name", "1000", "OWNER", "me"}));
  CHECK(is_safe({"unlock", "name", "me", "TOKEN", "5"}));
  CHECK(is_safe({"session", "open", "id", "1000"}));
  CHECK_FALSE(is_safe({"lockm", "9", "name", "me", "1000"}));
  CHECK_FALSE(is_safe({"unlock", "name", "me"}));
  CHECK_FALSE(is_safe({"extend", "key", "1000"}));
  CHECK_FALSE(is_safe({"session", "close", "id"}));
  CHECK_FALSE(is_safe({"incr", "key"}));
}

TEST_CASE("what may be done before AUTH, and what not inside MULTI") {
  const engine::CommandTable& table = Table();
  std::string no_auth;
  std::string no_multi;
  for (const Command& row : table.commands()) {
    if (row.has(engine::kNoAuth)) no_auth += std::string(row.name) + " ";
    if (row.has(engine::kNoMulti)) no_multi += std::string(row.name) + " ";
    for (const Command& subcommand : row.subcommands) {
      // Health checks have no password.
      CHECK(subcommand.has(engine::kNoAuth) == (FullName(subcommand) == "cluster|ready"));
    }
  }
  CHECK(no_auth == "auth hello quit reset ");
  CHECK(no_multi == "save shutdown psync sync changes ");
}

TEST_CASE("flags and categories have Redis's names, in its order") {
  using Names = std::vector<std::string_view>;
  CHECK(CommandFlagNames(Table().Find("auth")->flags) ==
        Names{"noscript", "loading", "stale", "fast", "no_auth", "allow_busy"});
  CHECK(AclCategoryNames(Table().Find("save")->acl) == Names{"admin", "slow", "dangerous"});
  CHECK(AclCategoryNames(Table().Find("lolwut")->acl) == Names{"read", "fast"});
  CHECK(AclCategoryNames(Table().Find("client")->acl) == Names{"slow"});
  CHECK(KeyFlagNames(engine::kKeyRw | engine::kKeyUpdate | engine::kKeyVariable) ==
        Names{"RW", "update", "variable_flags"});
  CHECK(FindAclCategory("DANGEROUS") == engine::kAclDangerous);
  CHECK_FALSE(FindAclCategory("nosuch").has_value());
  CHECK_FALSE(FindAclCategory("@read").has_value());
}

TEST_CASE("tips are split at blanks") {
  CHECK(SplitTips("").empty());
  CHECK(SplitTips("one") == std::vector<std::string_view>{"one"});
  CHECK(SplitTips("one two:three") == std::vector<std::string_view>{"one", "two:three"});
}

}  // namespace
}  // namespace holdfast::commands
