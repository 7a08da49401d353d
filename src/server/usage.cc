#include "server/usage.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "base/check.h"
#include "config/option_names.h"
#include "config/option_text.h"
#include "engine/version.h"
#include "server/redis_conf.h"

namespace holdfast::server {
namespace {

constexpr std::string_view kImport =
    "To bring in the data of a Redis or Valkey, with its dump.rdb or appendonlydir";
constexpr std::string_view kImportEtcd = "To take over from an etcd that runs";
constexpr std::string_view kBackup = "To have a backup, and a new node from it";
constexpr std::string_view kFound = "To begin a cluster with one node, which others join";
constexpr std::string_view kRecover =
    "When the majority of a cluster is lost for good, with nodes that are stopped";

constexpr Form kForms[] = {
    {"", "--config FILE",
     "the same as FILE: options as YAML (see conf/holdfast.yaml), or a redis.conf"},
    {"", "--check-config", "say what a start would refuse, don't serve"},
    {"", "--print-config", "print the options as a documented configuration file"},
    {"", "--ping", "ask the server that these options start; the exit code is 0 when it answers"},
    {"", "--ping --ready", "as --ping, and the leaders of all partitions have to answer it, too"},
    {"", "--ping --pid N", "ask the server that runs as process N, in a container 1"},
    {"", "--print-manual PAGE",
     "print a manual page: holdfast.1, holdfast.yaml.5 or holdfast-commands.7; as Markdown "
     "options.md or commands.md"},
    {"", "--print-completion SHELL", "print what completes these words in bash or zsh"},
    {"", "--version", "print the version"},
    {"", "--help", "print the usual options and the names of the tools"},
    {"", "--help all", "print all options and tools"},
    {"", "--help NAME", "print what there is to know about one option or tool"},
    {kImport, "--import FILE [--dir DIR]",
     "bring the file into a new data directory, which a node then starts with"},
    {kImport, "--import FILE --to HOST:PORT [--replace] [--user NAME] [--tls]",
     "bring the file into a running server; REDISCLI_AUTH has the password. For a Redis or "
     "Holdfast, "
     "HOST:PORT may be the path of its Unix socket"},
    {kImport, "--copy URL [--to HOST:PORT] [--replace] [--events] [--user NAME] [--tls]",
     "copy the keys of a Redis that runs, such as redis://user:password@host:6379/0, and what "
     "changes meanwhile, into a running server; SOURCE_AUTH may have its password"},
    {kImport, "--check-source HOST:PORT [--user NAME] [--tls]",
     "say whether REPLICAOF can take over from a Redis that runs"},
    {kImportEtcd,
     "--import-etcd HOST:PORT --to HOST:PORT [--replace] [--user NAME] [--cacert FILE] "
     "[--cert FILE] [--key FILE]",
     "copy its keys and leases into the etcd-port of a running server, and its changes until "
     "Ctrl-C; it is logged in to by the variables of etcdctl"},
    {kBackup, "--backup HOST:PORT DIR [--since DIR] [--user NAME] [--tls]",
     "write all data of a running server into a new directory, as of one moment, or what changed "
     "since another backup; REDISCLI_AUTH has the password"},
    {kBackup, "--restore DIR [--dir DIR] [--partitions N] [--sequence-leap N]",
     "make a new data directory of a backup, which a node then starts with"},
    {kBackup, "--restore DIR --until TIME --log-archive-dir DIR ...",
     "as of a later time, such as '2026-12-20 23:40:00' (UTC, or with a zone), or latest"},
    {kBackup, "--restore DIR --config FILE --nodes HOST:PORT...",
     "share it among several new nodes: run this at each, with the cluster addresses of all"},
    {kBackup, "--backup HOST:PORT - [--user NAME] [--tls]",
     "write a whole backup to standard output, for a pipe"},
    {kBackup, "--restore - ...", "read it from standard input; --dir needs room for it, too"},
    {kBackup, "--restore DIR --check", "only check that a backup is whole; DIR may be -"},
    {kFound, "--found DIR",
     "mark the data directory, so that its node founds a cluster at its next start, with the data "
     "that it has"},
    {kRecover, "--inspect DIR...",
     "print how far each node's data is, and which one is the newest"},
    {kRecover,
     "--recover --config FILE --survivors HOST:PORT... [--yes] [--sequence-leap N] [--missing-from "
     "DIR]",
     "at each stopped node, with the cluster addresses of all: say what is lost, and with --yes "
     "make "
     "a new cluster of them. Sequences that may be behind leave out N numbers (1000000). "
     "Partitions "
     "that no node has come from the backup DIR, or from the word empty"},
    {kRecover, "--recover DIR [--yes] [--sequence-leap N] [--with DIR]...",
     "the same, but the node becomes the only member. --with: take from another node what it has "
     "more of"},
    {kRecover, "--recover ... --rehearsal",
     "either of these as a test, on copies of the directories: the old cluster goes on serving"},
};

// The options of the first screen, each with a word for its value.
constexpr std::pair<std::string_view, std::string_view> kUsualOptions[] = {
    {"--port N", "the TCP port for clients"},
    {"--bind ADDRESS...", "the addresses to listen on"},
    {"--dir DIR", "the data directory"},
    {"--requirepass TEXT", "the password that clients must give"},
    {"--maxmemory SIZE", "the memory for keys, such as 2gb; 0: no limit"},
    {"--maxmemory-policy NAME", "allkeys-lru for a cache"},
    {"--http-port N", "the port of console and metrics; 0: none"},
    {"--cluster-port N", "the port for other nodes; 0: no cluster"},
    {"--cluster-nodes HOST:PORT...", "the cluster ports of all nodes"},
    {"--cluster-secret TEXT", "what the nodes of a cluster share"},
};

// The tools of the first screen: each flag that begins a form.
constexpr std::pair<std::string_view, std::string_view> kTools[] = {
    {"--check-config, --print-config", "check the options, or print them as a file"},
    {"--ping", "ask whether the server answers"},
    {"--import, --copy", "bring in the data of a Redis"},
    {"--check-source", "ask whether a Redis can be followed"},
    {"--import-etcd", "take over from an etcd"},
    {"--backup, --restore", "write a backup, make a node from one"},
    {"--found", "let a node found a cluster, once"},
    {"--inspect, --recover", "go on after a majority is lost"},
    {"--print-manual", "print a manual page"},
    {"--print-completion", "print the completion for a shell"},
    {"--version", "print the version"},
};

constexpr size_t kTextColumn = 18;
constexpr size_t kFirstScreenColumn = 34;

std::string_view FirstWord(std::string_view text) { return text.substr(0, text.find(' ')); }

std::string Title() {
  return "Holdfast " + std::string(engine::kVersion) +
         ": a Redis-protocol server whose acknowledged writes stay.\n\n"
         "  holdfast [FILE] [--name value | --name=value]...\n\n";
}

std::string Row(std::string_view left, std::string_view right) {
  std::string row = "  " + std::string(left);
  CHECK(row.size() < kFirstScreenColumn);
  row.resize(kFirstScreenColumn, ' ');
  return row + std::string(right) + "\n";
}

std::string FirstScreen() {
  std::string out =
      Title() +
      "FILE, or --config FILE, has options as YAML, or is a redis.conf. Variables like\n"
      "HOLDFAST_PORT override it, and flags override both. No option is needed.\n"
      "\nThe usual options, with their defaults:\n\n";
  for (const auto& [flag, text] : kUsualOptions) {
    const engine::Option* const option = engine::FindOption(FirstWord(flag).substr(2));
    CHECK(option != nullptr);
    const std::string value(option->default_value);
    out += Row(flag, std::string(text) + (value.empty() || value == "0" ? "" : " (" + value + ")"));
  }
  out += "\nTools, which run instead of the server:\n\n";
  for (const auto& [flags, text] : kTools) out += Row(flags, text);
  return out + "\nMore:\n\n" + Row("--help NAME", "one option or tool, as in --help backup") +
         Row("--help all", "all options and tools");
}

std::string Described(std::span<const Form> forms) {
  std::string out;
  const std::string indent(kTextColumn, ' ');
  std::string_view purpose;
  for (const Form& form : forms) {
    if (form.purpose != purpose) {
      purpose = form.purpose;
      out += (out.empty() ? "" : "\n") + std::string(purpose) + ":\n\n";
    }
    std::string syntax =
        "  " + std::string(purpose.empty() ? "" : "holdfast ") + std::string(form.syntax);
    const std::string text = engine::Wrap(form.meaning, indent);
    if (syntax.size() + 2 <= kTextColumn) {
      syntax.resize(kTextColumn, ' ');
      out += syntax + text.substr(kTextColumn);
    } else {
      out += syntax + "\n" + text;
    }
  }
  return out;
}

std::string Everything() {
  return Title() + Described(kForms) +
         "\nOptions, with their defaults. Variables like HOLDFAST_LOG_LEVEL set them, too; flags "
         "win\n"
         "over variables, variables over the file. Sizes take kb, mb, gb, times ms, s, min, h.\n" +
         engine::HelpText();
}

// The forms that begin with the flag; if there is none, those that take it.
std::vector<Form> FormsWith(const std::string& flag) {
  const bool begins = BeginsAForm(flag);
  std::vector<Form> forms;
  std::ranges::copy_if(kForms, std::back_inserter(forms), [&](const Form& form) {
    if (begins) return FirstWord(form.syntax) == flag;
    return form.syntax.find(flag + " ") != std::string_view::npos ||
           form.syntax.find(flag + "]") != std::string_view::npos || form.syntax.ends_with(flag);
  });
  return forms;
}

// For "tls" or "cluster"; empty if there are none.
std::string OptionsNamedWith(const std::string& word) {
  std::vector<std::string_view> names;
  for (const engine::Option& option : engine::Options()) {
    if (option.name.find(word) != std::string_view::npos) names.push_back(option.name);
  }
  if (word.empty() || names.empty()) return {};
  return "Options with '" + word + "' in their names; --help NAME describes one:\n\n" +
         engine::Wrap(Joined(names, ", "), "  ");
}

std::string HintForTopic(const std::string& name) {
  if (IsDirective(name) && engine::InsteadOf(name).empty()) {
    return "it is a directive of redis.conf, which is accepted as a flag, too";
  }
  const std::string hint =
      engine::HintFor(name, [](std::string_view meant) { return std::string(meant); });
  return hint.empty() ? "--help all lists them" : hint;
}

}  // namespace

std::span<const Form> Forms() { return kForms; }

std::string Joined(std::span<const std::string_view> words, std::string_view between) {
  std::string out;
  for (const std::string_view word : words) {
    if (!out.empty()) out += between;
    out += word;
  }
  return out;
}

bool BeginsAForm(std::string_view flag) {
  return std::ranges::any_of(kForms,
                             [flag](const Form& form) { return FirstWord(form.syntax) == flag; });
}

Result<std::string> Help(std::string_view topic) {
  if (topic.empty()) return FirstScreen();
  if (topic == "all") return Everything();
  const std::string name(topic.substr(topic.starts_with("--") ? 2 : 0));
  if (const engine::Option* const option = engine::FindWrittenOption(name)) {
    return engine::HelpText(*option);
  }
  const std::string flag = "--" + name;
  const std::string forms = Described(FormsWith(flag));
  const std::string options = BeginsAForm(flag) ? "" : OptionsNamedWith(name);
  if (forms.empty() && options.empty()) {
    return Status::InvalidArgument("flag --help: there is no option or tool '" + name + "'; " +
                                   HintForTopic(name));
  }
  return options + (options.empty() || forms.empty() ? "" : "\n") + forms;
}

}  // namespace holdfast::server
