#include "tools/manual.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "access/acl_user.h"
#include "base/check.h"
#include "base/numbers.h"
#include "config/config.h"
#include "config/option_text.h"
#include "request/module.h"
#include "server/usage.h"
#include "tools/page.h"

namespace holdfast::server {
namespace {

using engine::Command;
using engine::Option;

constexpr std::string_view kPages[] = {"holdfast.1", "holdfast.yaml.5", "holdfast-commands.7",
                                       "options.md", "commands.md"};

// The groups of commands, in the order of the page.
constexpr std::pair<std::string_view, std::string_view> kGroups[] = {
    {"lock", "Locks and sessions"},
    {"sequence", "Sequences"},
    {"history", "Histories"},
    {"string", "Strings"},
    {"bitmap", "Bitmaps"},
    {"hash", "Hashes"},
    {"list", "Lists"},
    {"set", "Sets"},
    {"sorted-set", "Sorted sets"},
    {"geo", "Places"},
    {"stream", "Streams"},
    {"hyperloglog", "HyperLogLog"},
    {"generic", "Keys of any type"},
    {"transactions", "Transactions"},
    {"scripting", "Scripts and functions"},
    {"pubsub", "Publish and subscribe"},
    {"connection", "Connections"},
    {"server", "The server"},
    {"cluster", "The cluster"},
    {"sentinel", "For clients of Sentinel"},
};

constexpr std::string_view kAboutValues =
    "In the file an option is one line, \"name: value\". A value is the text that you see, up to a "
    "comment, which is a # behind a blank. In quotes ('pa #ss', a ' inside twice) it may hold "
    "anything. Sizes are bytes and take kb, mb, gb (powers of 1024) or k, m, g (powers of 1000); "
    "times take ms, s, min, h.";
constexpr std::string_view kAboutSources =
    "Each option can also be given as a variable (log-level: HOLDFAST_LOG_LEVEL) or as a flag "
    "(--log-level notice). Flags win over variables, variables over the file. Each entry says "
    "whether CONFIG SET changes it while the server runs.";
constexpr std::string_view kAboutCommands =
    "Commands in capitals, with their arguments: [ ] can be left out, | separates alternatives, "
    "... repeats. Those that Redis has do what they do there.";

void AddForms(Page* page) {
  std::string_view purpose;
  for (const Form& form : Forms()) {
    if (form.purpose != purpose) {
      purpose = form.purpose;
      page->Subsection(purpose);
    }
    page->Item(form.syntax, form.meaning);
  }
}

void AddVariables(Page* page) {
  page->Section("Environment");
  page->Item("HOLDFAST_CONFIG", "The configuration file, when none is given.");
  page->Item("HOLDFAST_CONFIG_SOURCE",
             "What messages call the configuration file, when it is a copy of another one.");
  page->Item("HOLDFAST_LOG_LEVEL",
             "And the like: options, by their names in capitals with _ for -.");
  page->Item("REDISCLI_AUTH", "The password that tools give to a server.");
  page->Item("SOURCE_AUTH", "With --copy, the password of the Redis, unless its URL has it.");
  page->Item("ETCDCTL_USER",
             "With --import-etcd, how to log in at the etcd; also ETCDCTL_PASSWORD, "
             "ETCDCTL_CACERT, ETCDCTL_CERT and ETCDCTL_KEY.");
}

void AddOptions(Page* page) {
  std::string_view section;
  for (const Option& option : engine::Options()) {
    if (option.section != section) {
      section = option.section;
      page->Section(section);
      if (option.flags & engine::kRedisOnly) {
        page->Paragraph("CONFIG knows these for the sake of Redis's tools. They change nothing.");
      }
    }
    page->Entry(option.name, "", option.meaning, engine::FactsOf(option));
  }
}

// "@read @string @fast"
std::string CategoriesOf(const Command& command) {
  std::string names;
  for (const engine::AclCategoryName& category : engine::AclCategories()) {
    if ((command.acl & category.bit) == 0) continue;
    names += (names.empty() ? "@" : " @") + std::string(category.name);
  }
  return names.empty() ? "none" : names;
}

void AddCommand(const Command& command, std::string_view group, Page* page) {
  if (command.has(engine::kInternal)) return;
  for (const Command& subcommand : command.subcommands) AddCommand(subcommand, group, page);
  const bool runs = command.data != nullptr || command.session != nullptr;
  if (command.group != group || !runs || command.has(engine::kShowsHelp)) return;
  std::string name = ToUpper(engine::FullName(command));
  std::replace(name.begin(), name.end(), '|', ' ');
  std::string text(command.summary);
  if (!text.ends_with('.')) text += '.';
  Facts facts;
  if (!command.complexity.empty()) facts.emplace_back("Complexity", command.complexity);
  facts.emplace_back("ACL categories", CategoriesOf(command));
  page->Entry(name, command.syntax, text, facts);
}

void AddCommands(const engine::CommandTable& commands, Page* page) {
  std::vector groups(std::begin(kGroups), std::end(kGroups));
  for (const engine::Module& one : engine::Modules()) groups.emplace_back(one.group, one.heading);
  std::map<std::string_view, const Command*> by_name;
  for (const Command& command : commands.commands()) by_name[command.name] = &command;
  for (const auto& [group, heading] : groups) {
    page->Section(heading);
    for (const auto& [name, command] : by_name) AddCommand(*command, group, page);
  }
}

std::string Program() {
  RoffPage page("holdfast.1", "a Redis-protocol server whose acknowledged writes stay");
  page.Section("Synopsis");
  page.Entry("holdfast", "[FILE] [--name value | --name=value]...", "", {});
  page.Section("Description");
  page.Paragraph(
      "Any Redis client connects. A write is answered when it is on disk, in a cluster at a "
      "majority of the nodes. Without options the server listens on 127.0.0.1:6379 and keeps its "
      "data in ./data. Every option of holdfast.yaml(5) can be given behind two dashes.");
  page.Section("Options");
  AddForms(&page);
  page.Section("Exit status");
  page.Paragraph(
      "0 when what was asked for is done, or the server has been told to end; otherwise the reason "
      "is on standard error.");
  AddVariables(&page);
  page.Section("See also");
  page.Paragraph("holdfast.yaml(5), holdfast-commands(7), redis-cli(1)");
  return page.Take();
}

std::string Options() {
  RoffPage page("holdfast.yaml.5", "the configuration of holdfast(1)");
  page.Section("Description");
  page.Paragraph(kAboutValues);
  page.Paragraph(kAboutSources);
  AddOptions(&page);
  page.Section("See also");
  page.Paragraph("holdfast(1), which checks a configuration with --check-config");
  return page.Take();
}

std::string Commands(const engine::CommandTable& commands) {
  RoffPage page("holdfast-commands.7", "the commands that holdfast(1) takes");
  page.Section("Description");
  page.Paragraph(std::string(kAboutCommands) + " Send them with redis-cli(1) or any client:");
  page.Example("redis-cli SET greeting hello EX 3600");
  AddCommands(commands, &page);
  page.Section("See also");
  page.Paragraph("holdfast(1), redis-cli(1)");
  return page.Take();
}

std::string OptionsAsMarkdown() {
  MarkdownPage page("All options",
                    "[Configuration](../configuration.md) says which of them matter. "
                    "`holdfast --help NAME` prints one entry.");
  page.Paragraph(kAboutValues);
  page.Paragraph(kAboutSources);
  AddOptions(&page);
  page.Section("Flags and tools");
  AddForms(&page);
  AddVariables(&page);
  return page.Take();
}

std::string CommandsAsMarkdown(const engine::CommandTable& commands) {
  MarkdownPage page(
      "All commands",
      "[Holdfast's own commands](../commands.md) and [histories](../history.md) have pages with "
      "replies, errors and examples. [Differences](../differences.md) lists what is missing or "
      "behaves differently.");
  page.Paragraph(kAboutCommands);
  AddCommands(commands, &page);
  return page.Take();
}

}  // namespace

std::span<const std::string_view> ManualPages() { return kPages; }

std::string ManualPage(std::string_view name, const engine::CommandTable& commands) {
  if (name == kPages[0]) return Program();
  if (name == kPages[1]) return Options();
  if (name == kPages[2]) return Commands(commands);
  if (name == kPages[3]) return OptionsAsMarkdown();
  CHECK(name == kPages[4]);
  return CommandsAsMarkdown(commands);
}

}  // namespace holdfast::server
