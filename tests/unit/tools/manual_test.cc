#include "tools/manual.h"

#include <doctest/doctest.h>

#include <string>

#include "base/numbers.h"
#include "commands/table.h"
#include "config/config.h"
#include "server/usage.h"
#include "tests/unit/server/has.h"
#include "tools/completion.h"
#include "tools/page.h"

namespace holdfast::server {
namespace {

// As manual pages write it.
std::string Dashes(std::string text) {
  for (size_t at = 0; (at = text.find('-', at)) != std::string::npos; at += 2)
    text.insert(at, "\\");
  return text;
}

TEST_CASE("the manual has every option, command and form") {
  const engine::CommandTable& commands = commands::Table();
  const std::string options = ManualPage("holdfast.yaml.5", commands);
  for (const engine::Option& option : engine::Options()) {
    CAPTURE(option.name);
    CHECK(Has(options, "\\fB" + Dashes(std::string(option.name)) + "\\fR\n"));
  }
  const std::string page = ManualPage("holdfast-commands.7", commands);
  for (const engine::Command& command : commands.commands()) {
    CAPTURE(command.name);
    const bool runs = command.data != nullptr || command.session != nullptr;
    const std::string name = Dashes(ToUpper(command.name));
    if (runs) CHECK(Has(page, "\\fB" + name + "\\fR") == !command.has(engine::kInternal));
  }
  CHECK(Has(page, "\\fBACL SETUSER\\fR username [rule [rule ...]]\nApplies rules to a user"));
  CHECK_FALSE(Has(page, " HELP\\fR"));
  const std::string program = ManualPage("holdfast.1", commands);
  for (const Form& form : Forms()) CHECK(Has(program, Dashes(std::string(form.syntax))));
}

TEST_CASE("a page of Markdown lists its sections, and escapes markup but not code") {
  MarkdownPage page("Title", "[A link](x.md)");
  page.Paragraph("a_b * <c> `d_e`");
  page.Section("Redis's own");
  page.Entry("X_RO", "key [NX | XX]", "Reads $1.", {{"Default", "*"}});
  const std::string text = page.Take();
  CHECK(text.substr(text.find("# Title")) ==
        "# Title\n\n[A link](x.md)\n\na\\_b \\* \\<c\\> `d_e`\n\n- [Redis's own](#rediss-own)\n\n"
        "## Redis's own\n\n### X\\_RO\n\n`X_RO key [NX | XX]`\n\nReads \\$1.\n\n- Default: \\*\n");
}

TEST_CASE("completion knows flags and what follows them") {
  const std::string bash = BashCompletion();
  const std::string zsh = ZshCompletion();
  for (const engine::Option& option : engine::Options()) {
    CAPTURE(option.name);
    const bool listed = (option.flags & engine::kRedisOnly) == 0;
    CHECK(Has(bash, "\n--" + std::string(option.name) + "\n") ==
          (listed && option.name != engine::Options().front().name));
    CHECK(Has(zsh, "'--" + std::string(option.name) + "=[") == listed);
  }
  CHECK(Has(bash, "--reads)\n      COMPREPLY=($(compgen -W 'quorum lease local' -- \"$cur\"))\n"));
  CHECK(Has(zsh,
            "'--reads=[How a node makes sure that a read sees every write acknowledged before "
            "it]:value:(quorum lease local)'"));
  CHECK(Has(zsh,
            "'--restore=[make a new data directory of a backup, which a node then starts with]"
            ":directory:_files -/'"));
  CHECK(Has(zsh, "'--check-config[say what a start would refuse, don'\\''t serve]'"));
}

}  // namespace
}  // namespace holdfast::server
