#include "server/usage.h"

#include "config/option_text.h"
#include "engine/version.h"

namespace holdfast::server {
namespace {

constexpr std::string_view kImport =
    "To bring in the data of a Redis or Valkey, with its dump.rdb or appendonlydir";
constexpr std::string_view kImportEtcd = "To take over from an etcd that runs";
constexpr std::string_view kBackup = "To have a backup, and a new node from it";
constexpr std::string_view kRecover =
    "When the majority of a cluster is lost for good, with nodes that are stopped";

constexpr Form kForms[] = {
    {"", "--config FILE",
     "the same as FILE: options as YAML (see conf/holdfast.yaml), or a redis.conf"},
    {"", "--check-config", "say what a start would refuse, don't serve"},
    {"", "--print-config", "print the options as a documented configuration file"},
    {"", "--ping", "ask the server that these options start; the exit code is 0 when it answers"},
    {"", "--ping --ready", "the same when the leaders of all partitions answer it, too"},
    {"", "--ping --pid N", "ask the server that runs as process N, in a container 1"},
    {"", "--print-manual PAGE",
     "print a manual page: holdfast.1, holdfast.yaml.5 or holdfast-commands.7"},
    {"", "--print-completion SHELL", "print what completes these words in bash or zsh"},
    {"", "--version", "print the version"},
    {"", "--help", "print this"},
    {kImport, "--import FILE [--dir DIR]",
     "bring it into a new data directory, which a node then starts with"},
    {kImport, "--import FILE --to HOST:PORT [--replace] [--user NAME] [--tls]",
     "bring it into a running server; REDISCLI_AUTH has the password. For a Redis or Holdfast, "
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
     "make a new data directory of it, which a node then starts with"},
    {kBackup, "--restore DIR --until TIME --log-archive-dir DIR ...",
     "as of a later time, such as '2026-12-20 23:40:00' (UTC, or with a zone), or latest"},
    {kBackup, "--restore DIR --config FILE --nodes HOST:PORT...",
     "share it among several new nodes: run this at each, with the cluster addresses of all"},
    {kBackup, "--backup HOST:PORT - [--user NAME] [--tls]",
     "write a whole backup to standard output, for a pipe"},
    {kBackup, "--restore - ...", "read it from standard input; --dir needs room for it, too"},
    {kBackup, "--restore DIR --check", "only check that a backup is whole; DIR may be -"},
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

constexpr size_t kTextColumn = 18;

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

std::string Usage() {
  std::string out = "Holdfast " + std::string(engine::kVersion) +
                    ": a Redis-protocol server whose acknowledged writes stay.\n\n"
                    "  holdfast [FILE] [--name value | --name=value]...\n\n";
  const std::string indent(kTextColumn, ' ');
  std::string_view purpose;
  for (const Form& form : kForms) {
    if (form.purpose != purpose) {
      purpose = form.purpose;
      out += "\n" + std::string(purpose) + ":\n\n";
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
  return out +
         "\nOptions, with their defaults. Variables like HOLDFAST_LOG_LEVEL set them, too; flags "
         "win\n"
         "over variables, variables over the file. Sizes take kb, mb, gb, times ms, s, min, h.\n" +
         engine::HelpText();
}

}  // namespace holdfast::server
