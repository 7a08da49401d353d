#include "tools/manual.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/numbers.h"
#include "config/config.h"
#include "config/option_text.h"
#include "engine/version.h"
#include "request/module.h"
#include "server/usage.h"

namespace holdfast::server {
namespace {

using engine::Command;
using engine::Option;

constexpr std::string_view kPages[] = {"holdfast.1", "holdfast.yaml.5", "holdfast-commands.7"};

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

// Writes the source of one page.
class Page {
 public:
  Page(std::string_view name, std::string_view about) {
    const size_t dot = name.rfind('.');
    const std::string title(name.substr(0, dot));
    out_ = ".TH \"" + ToUpper(title) + "\" " + std::string(name.substr(dot + 1)) +
           " \"\" \"Holdfast " + std::string(engine::kVersion) + "\"\n.nh\n.ad l\n";
    Section("Name");
    // Programs that collect these lines know this form only.
    out_ += Text(title) + " \\- " + Text(about) + "\n";
  }

  void Section(std::string_view heading) { out_ += ".SH \"" + Text(ToUpper(heading)) + "\"\n"; }
  void Subsection(std::string_view heading) { out_ += ".SS \"" + Text(heading) + "\"\n"; }
  void Paragraph(std::string_view text) { out_ += ".PP\n" + Line(text); }
  // A bold term, something behind it, and an indented explanation.
  void Entry(std::string_view term, std::string_view behind, std::string_view text) {
    out_ += ".TP\n\\fB" + Text(term) + "\\fR" + (behind.empty() ? "" : " " + Text(behind)) + "\n";
    out_ += Line(text);
  }
  // Lines as they are.
  void Example(std::string_view text) { out_ += ".PP\n.RS 4\n.nf\n" + Line(text) + ".fi\n.RE\n"; }

  std::string Take() { return std::move(out_); }

 private:
  static std::string Text(std::string_view text) {
    std::string out;
    for (const char c : text) {
      if (c == '\\') {
        out += "\\e";
      } else if (c == '"') {
        out += "\\(dq";
      } else if (c == '-') {
        out += "\\-";
      } else {
        out += c;
      }
    }
    return out;
  }
  // A dot or an apostrophe at the beginning would make it a request.
  static std::string Line(std::string_view text) {
    const bool request = text.starts_with('.') || text.starts_with('\'');
    return (request ? "\\&" : "") + Text(text) + "\n";
  }

  std::string out_;
};

std::string Program() {
  Page page("holdfast.1", "a Redis-protocol server whose acknowledged writes stay");
  page.Section("Synopsis");
  page.Entry("holdfast", "[FILE] [--name value | --name=value]...", "");
  page.Section("Description");
  page.Paragraph(
      "Any Redis client connects. A write is answered when it is on disk, in a cluster at a "
      "majority "
      "of the nodes. Without options the server listens on 127.0.0.1:6379 and keeps its data in "
      "./data. Every option of holdfast.yaml(5) can be given behind two dashes.");
  page.Section("Options");
  std::string_view purpose;
  for (const Form& form : Forms()) {
    if (form.purpose != purpose) {
      purpose = form.purpose;
      page.Subsection(purpose);
    }
    page.Entry(form.syntax, "", form.meaning);
  }
  page.Section("Exit status");
  page.Paragraph(
      "0 when what was asked for is done, or the server has been told to end; otherwise the reason "
      "is "
      "on standard error.");
  page.Section("Environment");
  page.Entry("HOLDFAST_CONFIG", "", "The configuration file, when none is given.");
  page.Entry("HOLDFAST_CONFIG_SOURCE", "",
             "What messages call the configuration file, when it is a copy of another one.");
  page.Entry("HOLDFAST_LOG_LEVEL", "and the like",
             "Options, by their names in capitals with _ for -.");
  page.Entry("REDISCLI_AUTH", "", "The password that tools give to a server.");
  page.Entry("SOURCE_AUTH", "", "With --copy, the password of the Redis, unless its URL has it.");
  page.Entry(
      "ETCDCTL_USER", "and the like",
      "With --import-etcd, how to log in at the etcd: also _PASSWORD, _CACERT, _CERT, _KEY.");
  page.Section("See also");
  page.Paragraph("holdfast.yaml(5), holdfast-commands(7), redis-cli(1)");
  return page.Take();
}

std::string Options() {
  Page page("holdfast.yaml.5", "the configuration of holdfast(1)");
  page.Section("Description");
  page.Paragraph(
      "One \"name: value\" a line. A value is the text that you see, up to a comment, which is a # "
      "behind a blank. In quotes ('pa #ss', a ' inside twice) it may hold anything. Sizes are "
      "bytes "
      "and take kb, mb, gb (powers of 1024) or k, m, g (powers of 1000); times take ms, s, min, "
      "h.");
  page.Paragraph(
      "Each option can also be given as a variable (log-level: HOLDFAST_LOG_LEVEL) or as a flag "
      "(--log-level notice). Flags win over variables, variables over the file. CONFIG SET marks "
      "what "
      "may be changed while the server runs.");
  page.Section("Options");
  std::string_view section;
  for (const Option& option : engine::Options()) {
    if (option.flags & engine::kRedisOnly) continue;
    if (option.section != section) {
      section = option.section;
      page.Subsection(section);
    }
    page.Entry(std::string(option.name) + ":",
               option.default_value.empty() ? "\"\"" : option.default_value, Explanation(option));
  }
  page.Section("See also");
  page.Paragraph("holdfast(1), which checks a configuration with --check-config");
  return page.Take();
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
  if (!command.complexity.empty()) text += " " + std::string(command.complexity);
  page->Entry(name, command.syntax, text);
}

std::string Commands(const engine::CommandTable& commands) {
  Page page("holdfast-commands.7", "the commands that holdfast(1) takes");
  page.Section("Description");
  page.Paragraph(
      "Commands in capitals, with their arguments: [ ] can be left out, | separates alternatives, "
      "... "
      "repeats. Those that Redis has do what they do there. Send them with redis-cli(1) or any "
      "client:");
  page.Example("redis-cli SET greeting hello EX 3600");
  std::vector groups(std::begin(kGroups), std::end(kGroups));
  for (const engine::Module& one : engine::Modules()) groups.emplace_back(one.group, one.heading);
  for (const auto& [group, heading] : groups) {
    page.Section(heading);
    for (const Command& command : commands.commands()) AddCommand(command, group, &page);
  }
  page.Section("See also");
  page.Paragraph("holdfast(1), redis-cli(1)");
  return page.Take();
}

}  // namespace

std::span<const std::string_view> ManualPages() { return kPages; }

std::string ManualPage(std::string_view name, const engine::CommandTable& commands) {
  if (name == kPages[0]) return Program();
  if (name == kPages[1]) return Options();
  CHECK(name == kPages[2]);
  return Commands(commands);
}

}  // namespace holdfast::server
