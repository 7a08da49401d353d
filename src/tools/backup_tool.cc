#include "tools/backup_tool.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "backup/files.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "net/address.h"
#include "offline/chain.h"
#include "offline/committed_log.h"
#include "offline/new_node.h"
#include "offline/restore.h"
#include "offline/roll_forward.h"
#include "redis/server_client.h"
#include "server/config_loader.h"
#include "server/import/import_report.h"
#include "tools/backup_pipe.h"
#include "tools/meeting.h"
#include "tools/recover_text.h"
#include "tools/tool_flags.h"

namespace holdfast::server {
namespace {

// Of the blocks, asked for and not written yet.
constexpr int kAskedPieces = 4;

constexpr int64_t kLatest = INT64_MAX;
// In the place of a directory: standard output or input.
constexpr std::string_view kPipe = "-";

struct BackupCall {
  bool restores = false;
  bool only_checks = false;
  redis::ServerLogin login;
  bool tls = false;
  std::string directory;            // of the backup
  std::string since;                // another one that it goes on from; empty: none
  std::optional<int64_t> until_ms;  // kLatest: the end of the log
  std::optional<uint64_t> sequence_leap;
  std::optional<std::vector<std::string>> nodes;  // that share the restore
  std::vector<const char*> options;               // the server's
};

bool TakeDirectory(int argc, const char* const* argv, int* i, std::string* directory) {
  if (*i + 1 >= argc || (argv[*i + 1][0] == '-' && argv[*i + 1] != kPipe)) return false;
  *directory = argv[++*i];
  return true;
}

Status CheckPipe(const BackupCall& call) {
  if (!call.since.empty()) {
    return Status::InvalidArgument(
        "only a whole backup goes through a pipe: leave --since out, or name a directory");
  }
  const int fd = call.restores ? STDIN_FILENO : STDOUT_FILENO;
  if (isatty(fd) == 0 && fcntl(fd, F_GETFD) >= 0) return Status::Ok();
  return Status::InvalidArgument(
      std::string(call.restores ? "standard input" : "standard output") +
      " is a terminal, or closed: use a pipe or a file, or name a directory instead of -");
}

Result<BackupCall> ParseBackupCall(int argc, const char* const* argv) {
  BackupCall call;
  for (int i = 0; i < argc; ++i) {
    const std::string_view word(argv[i]);
    if (const auto address = ValueOf("--backup", argc, argv, &i)) {
      call.login.address = *address;
      if ((address->find(':') == std::string::npos && !net::IsSocketPath(*address)) ||
          !TakeDirectory(argc, argv, &i, &call.directory)) {
        return Status::InvalidArgument(
            "--backup needs a server and a new directory or -, as in --backup 127.0.0.1:6379 "
            "monday");
      }
    } else if (const auto directory = ValueOf("--restore", argc, argv, &i)) {
      call.restores = true;
      call.directory = *directory;
      if (directory->empty()) {
        return Status::InvalidArgument(
            "--restore needs the directory of a backup or -, as in --restore monday --dir data");
      }
    } else if (const auto user = ValueOf("--user", argc, argv, &i)) {
      call.login.user = *user;
    } else if (const auto since = ValueOf("--since", argc, argv, &i)) {
      call.since = *since;
      if (since->empty()) return Status::InvalidArgument("--since needs the directory of a backup");
    } else if (const auto until = ValueOf("--until", argc, argv, &i)) {
      int64_t& ms = call.until_ms.emplace(kLatest);
      if (*until != "latest" && !ParseTime(*until, &ms)) {
        return Status::InvalidArgument(
            "--until needs a time on a day that exists, as in '2026-12-20 23:40:00' (in UTC) or "
            "'2026-12-21 00:40:00+01:00', or latest");
      }
    } else if (const auto leap = ValueOf("--sequence-leap", argc, argv, &i)) {
      RETURN_IF_ERROR(ParseSequenceLeap(*leap, &call.sequence_leap.emplace()));
    } else if (const auto nodes = ValuesOf("--nodes", argc, argv, &i)) {
      if (!call.nodes.has_value()) call.nodes.emplace();
      call.nodes->insert(call.nodes->end(), nodes->begin(), nodes->end());
    } else if (word == "--check") {
      call.only_checks = true;
    } else if (word == "--tls") {
      call.tls = true;
    } else {
      call.options.push_back(argv[i]);
    }
  }
  const bool backs_up = call.tls || !call.login.user.empty() || !call.since.empty();
  if (call.restores && (backs_up || !call.login.address.empty())) {
    return Status::InvalidArgument(
        "--since, --tls and --user go with --backup, not with --restore");
  }
  const bool writes = call.sequence_leap || call.until_ms || call.nodes;
  if (!call.restores && writes) {
    return Status::InvalidArgument("--nodes, --until and --sequence-leap go with --restore");
  }
  // The first of the options is the program's name.
  if (call.only_checks && (!call.restores || call.options.size() > 1 || writes)) {
    return Status::InvalidArgument(
        "--check only reads a backup: use it with --restore, and without other options");
  }
  if (call.directory == kPipe) RETURN_IF_ERROR(CheckPipe(call));
  // Not by a flag, which others on this machine can read.
  if (const char* password = std::getenv("REDISCLI_AUTH")) call.login.password = password;
  return call;
}

// What the server answers, if it isn't an error.
Result<resp::Reply> Checked(const BackupCall& call, Result<resp::Reply> reply) {
  if (!reply.ok() || !reply.value().is_error()) return reply;
  return Status::IoError(call.login.address + " answers: " + reply.value().string);
}

// Ends the backup as a failed one, so that the next can begin at once. ABORT takes no number, so
// one more READ shows that the server's backup is still this one.
void AbortFetch(redis::ServerClient* server, const std::vector<std::string>& read) {
  for (int i = 0; i < kAskedPieces; ++i) (void)server->Receive();
  const Result<resp::Reply> piece = server->Ask(read);
  if (!piece.ok() || piece.value().is_error()) return;
  (void)server->Ask(std::vector<std::string>{"BACKUP", "ABORT"});
}

// Has the server send everything, and the writer take it; see TakeBlocks.
Status Fetch(const BackupCall& call, const engine::Config& config,
             const std::vector<std::string>& open, auto* writer) {
  net::EventLoop loop;
  Result<std::unique_ptr<redis::ServerClient>> connected =
      ConnectTool(&loop, call.login, call.tls, config);
  RETURN_IF_ERROR(connected.status());
  redis::ServerClient& server = *connected.value();
  const Result<resp::Reply> opened = Checked(call, server.Ask(open));
  RETURN_IF_ERROR(opened.status());
  if (opened.value().elements.size() != 2) {
    return Status::IoError(call.login.address + " isn't a Holdfast that makes backups");
  }
  const std::string number = std::to_string(opened.value().elements[0].integer);
  const auto all = static_cast<uint64_t>(opened.value().elements[1].integer);
  const std::vector<std::string> next = {"BACKUP", "READ", number};
  for (int i = 0; i < kAskedPieces; ++i) server.Send(next);
  ImportProgress progress;
  std::string input;
  while (!writer->complete()) {
    const Result<resp::Reply> piece = Checked(call, server.Receive());
    RETURN_IF_ERROR(piece.status());
    if (piece.value().is_null()) return Status::IoError("the backup ends early");
    server.Send(next);
    input.append(piece.value().string);
    RETURN_IF_ERROR(TakeBlocks(&input, writer));
    // By pieces, since the server wouldn't wait while a large block goes through a slow pipe.
    const Status passed =
        call.directory == kPipe ? WriteStream(piece.value().string) : Status::Ok();
    if (!passed.ok()) {
      AbortFetch(&server, next);
      return Status::IoError(passed.message() +
                             ". The backup is incomplete: check where it goes, and make it again");
    }
    progress.At(writer->keys(), all, writer->keys());
  }
  progress.End();
  server.Send({"BACKUP", "CLOSE", number});
  for (int i = 0; i <= kAskedPieces; ++i) (void)server.Receive();  // everything is here
  return Status::Ok();
}

// Whether the log that has come goes on from this backup without a gap. Removes what it doesn't
// need: the server tells by the time what may be of use.
Status CheckGoesOn(const backup::Manifest& base, const backup::Writer& writer) {
  const backup::Manifest& manifest = writer.manifest();
  const bool shares_node = std::ranges::any_of(base.nodes, [&manifest](uint64_t node) {
    return std::ranges::count(manifest.nodes, node) > 0;
  });
  if (!shares_node || base.Shape().founded != manifest.Shape().founded) {
    return Status::InvalidArgument(
        "that is a backup of another cluster, or all nodes were replaced since: make one without "
        "--since");
  }
  offline::Goal goal;
  goal.positions = manifest.ById();
  offline::CommittedLog::Places places = offline::PlacesOf(base);
  bool was_given_up = base.cluster_id != 0 && base.cluster_id != manifest.cluster_id;
  for (const auto& [id, group] : goal.positions) {
    was_given_up |= places.contains(id) && group.applied.index < places.at(id).at.index;
  }
  backup::Manifest of_base = manifest;  // as a restore will see the log
  of_base.cluster_id = base.cluster_id;
  const Result<offline::CommittedLog> log =
      offline::CommittedLog::Open(storage::PosixFileSystem(), {writer.log_path()}, of_base);
  RETURN_IF_ERROR(log.status());
  const Result<bool> contradicts = log.value().Contradicts(base);
  RETURN_IF_ERROR(contradicts.status());
  if (was_given_up || log.value().ends_by_recovery() || contradicts.value()) {
    return Status::InvalidArgument(
        "the server doesn't go on from that backup, as after --recover, or when its data directory "
        "was put back from a copy: make a backup without --since");
  }
  std::vector<std::string> idle;
  const auto follow = [&places](const storage::WalRecord& entry, offline::CommittedLog::Progress*) {
    (void)offline::CommittedLog::FollowSeal(entry, entry.payload, &places);
    return Status::Ok();
  };
  RETURN_IF_ERROR(log.value().Walk(&places, follow, &idle));
  if (!offline::CheckArrived(log.value(), goal, places).ok()) {
    return Status::NotFound(
        "the server no longer has the whole log since then. Make a backup without --since; with "
        "log-archive-dir it keeps the log for the next one");
  }
  // The server was writing there while it was read. Nothing that is needed stands behind it.
  for (const offline::CommittedLog::Torn& torn : log.value().torn()) {
    RETURN_IF_ERROR(storage::PosixFileSystem()->Truncate(torn.path, torn.end));
  }
  for (const std::string& path : idle) {
    RETURN_IF_ERROR(storage::PosixFileSystem()->Remove(path));
  }
  return Status::Ok();
}

void PrintBackup(std::FILE* to, const char* name, const auto& writer) {
  std::fprintf(to, "%s: %llu keys in %llu bytes, as of %s UTC\n", name,
               static_cast<unsigned long long>(writer.manifest().keys()),
               static_cast<unsigned long long>(writer.bytes()),
               UtcTime(writer.manifest().moment_ms).c_str());
  if (writer.manifest().groups[0].databases.in_memory != 0) {
    std::fputs("The keys of databases in memory are left out.\n", to);
  }
}

Status BackupToPipe(const BackupCall& call, const engine::Config& config) {
  StreamCheck check;
  RETURN_IF_ERROR(Fetch(call, config, {"BACKUP", "OPEN"}, &check));
  // EINVAL: it isn't a file.
  if (fsync(STDOUT_FILENO) != 0 && errno != EINVAL)
    return Status::FromErrno("standard output", errno);
  PrintBackup(stderr, "standard output", check);
  return Status::Ok();
}

Status Backup(const BackupCall& call, const engine::Config& config) {
  if (call.directory == kPipe) return BackupToPipe(call, config);
  storage::FileSystem* fs = storage::PosixFileSystem();
  Result<std::unique_ptr<backup::Writer>> begun =
      backup::Writer::Begin(fs, call.directory, /*free_bytes=*/0);
  RETURN_IF_ERROR(begun.status());
  backup::Writer& writer = *begun.value();
  if (call.since.empty()) {
    RETURN_IF_ERROR(Fetch(call, config, {"BACKUP", "OPEN"}, &writer));
    RETURN_IF_ERROR(writer.Finish());
    PrintBackup(stdout, call.directory.c_str(), writer);
    return Status::Ok();
  }
  const Result<offline::Chain> chain = offline::OpenChain(fs, call.since);
  RETURN_IF_ERROR(chain.status());
  const backup::Manifest& base = chain.value().last;
  const std::string since_ms = std::to_string(base.moment_ms);
  RETURN_IF_ERROR(Fetch(call, config, {"BACKUP", "OPEN", "SINCE", since_ms}, &writer));
  const Status goes_on = CheckGoesOn(base, writer);
  if (!goes_on.ok()) return Status(goes_on.code(), call.since + ": " + goes_on.message());
  const std::string path = std::filesystem::absolute(call.since).lexically_normal().string();
  RETURN_IF_ERROR(writer.Finish(backup::Manifest::Base{base.id(), path}));
  std::printf("%s: the log since %s UTC in %llu bytes, as of %s UTC. It needs %s\n",
              call.directory.c_str(), UtcTime(base.moment_ms).c_str(),
              static_cast<unsigned long long>(writer.bytes()),
              UtcTime(writer.manifest().moment_ms).c_str(), call.since.c_str());
  return Status::Ok();
}

// The backup as of the moment that was asked for. `*is_whole`: false when the log is damaged.
Result<std::unique_ptr<offline::RolledForward>> RollForward(const BackupCall& call,
                                                            const offline::Chain& chain,
                                                            const engine::Config& config,
                                                            bool* is_whole) {
  storage::FileSystem* fs = storage::PosixFileSystem();
  std::vector<std::string> logs = chain.logs;
  offline::Goal goal;
  if (!call.until_ms.has_value()) {
    goal.positions = chain.last.ById();
  } else {
    if (*call.until_ms < chain.whole.manifest().moment_ms) {
      const std::string name = call.directory == kPipe ? "the backup" : chain.whole.directory();
      return Status::InvalidArgument(name + " is later than that, as of " +
                                     UtcTime(chain.whole.manifest().moment_ms) +
                                     " UTC: take an earlier backup");
    }
    if (*call.until_ms != kLatest) goal.until_ms = *call.until_ms;
    goal.known_ms = chain.last.moment_ms;
    if (!config.log_archive_dir.empty()) logs.push_back(config.log_archive_dir);
    if (config.log_archive_dir.empty() && *call.until_ms > chain.last.moment_ms) {
      return Status::InvalidArgument("the backup is of " + UtcTime(chain.last.moment_ms) +
                                     " UTC: for a later time name the log by --log-archive-dir");
    }
  }
  const Result<offline::CommittedLog> log =
      offline::CommittedLog::Open(fs, logs, chain.whole.manifest());
  RETURN_IF_ERROR(log.status());
  if (call.until_ms.has_value() && log.value().empty()) {
    return Status::NotFound(
        "the log that is there isn't that of the backup's cluster, or is empty");
  }
  *is_whole = log.value().damage().empty();
  if (!*is_whole) {
    std::fprintf(stderr, "holdfast: %s: what came behind that may be missing\n",
                 log.value().damage().c_str());
  }
  return offline::RolledForward::Make(fs, chain.whole, log.value(), goal,
                                      config.dir + "/restoring");
}

Status CheckBackup(const std::string& directory) {
  const auto passed = [](const backup::Manifest& manifest) {
    std::printf("the backup is whole: %llu keys, as of %s UTC\n",
                static_cast<unsigned long long>(manifest.keys()),
                UtcTime(manifest.moment_ms).c_str());
    return Status::Ok();
  };
  if (directory == kPipe) {
    StreamCheck check;
    RETURN_IF_ERROR(ReadStream(&check));
    return passed(check.manifest());
  }
  const Result<backup::Reader> files = backup::Reader::Open(storage::PosixFileSystem(), directory);
  RETURN_IF_ERROR(files.status());
  if (files.value().manifest().base.has_value()) {
    return Status::InvalidArgument(
        directory +
        " is incremental, and --check doesn't replay a log: restore it into a spare --dir");
  }
  RETURN_IF_ERROR(offline::Check(files.value(), nullptr));
  return passed(files.value().manifest());
}

// Makes one cluster of the nodes, when each has restored its partitions.
Status UniteRestored(const BackupCall& call, const engine::Config& config,
                     const backup::Manifest& manifest) {
  const auto own = offline::OpenDraft(storage::PosixFileSystem(), config.dir,
                                      {.may_write = true, .is_restored = true});
  RETURN_IF_ERROR(own.status());
  const std::string terms = fmt::format(
      "--restore (backup {:016x} as of {} UTC) --partitions {} --replication-factor {} --nodes",
      manifest.id(), UtcTime(manifest.moment_ms), config.partitions, config.replication_factor);
  const auto unite = [&config](offline::Drafts drafts, SayToAll say) {
    const Result<offline::Recovery> made = offline::Recover(
        drafts,
        {.kind = offline::RecoveryOptions::Kind::kRestored, .factor = config.replication_factor},
        *SystemClock());
    RETURN_IF_ERROR(made.status());
    RETURN_IF_ERROR(offline::Commit(drafts, made.value().cluster_id));
    return say(DescribeShares(made.value()) + DescribeNewCluster(made.value()) +
               "Start all of these nodes as ever.\n");
  };
  const Status met = Meet(config, *call.nodes, terms, own.value().get(), unite);
  if (met.ok()) return met;
  return Status(met.code(), met.message() + ". Delete " + config.dir +
                                ", and restore again; at all nodes, unless the others still wait");
}

Status RestoreIt(const BackupCall& call, const engine::Config& config, bool* is_whole) {
  if (call.only_checks) return CheckBackup(call.directory);
  storage::FileSystem* fs = storage::PosixFileSystem();
  const Result<size_t> place =
      call.nodes ? PlaceInMeeting(config, "--nodes", *call.nodes) : size_t{0};
  RETURN_IF_ERROR(place.status());
  Spool spool(config.dir);
  if (call.directory == kPipe) {
    RETURN_IF_ERROR(offline::NewNode::CheckIsNew(fs, config.dir));  // before a long download
    RETURN_IF_ERROR(spool.Fill());
  }
  const Result<offline::Chain> chain =
      offline::OpenChain(fs, call.directory == kPipe ? spool.backup_path() : call.directory);
  RETURN_IF_ERROR(chain.status());
  RETURN_IF_ERROR(offline::NewNode::CheckIsNew(fs, config.dir));
  ImportProgress progress;
  const auto tell = [&progress](uint64_t keys, uint64_t all) { progress.At(keys, all, keys); };
  // Everything is read once before anything is written.
  RETURN_IF_ERROR(offline::Check(chain.value().whole, tell));
  const backup::Contents* contents = &chain.value().whole;
  std::unique_ptr<offline::RolledForward> rolled;
  if (call.until_ms.has_value() || !chain.value().logs.empty()) {
    Result<std::unique_ptr<offline::RolledForward>> made =
        RollForward(call, chain.value(), config, is_whole);
    RETURN_IF_ERROR(made.status());
    rolled = std::move(made).value();
    contents = rolled.get();
    if (!rolled->doubt().empty()) {
      std::fprintf(stderr, "holdfast: %s\n", rolled->doubt().c_str());
      *is_whole = false;
    }
  }
  offline::RestoreOptions options;
  options.directory = config.dir;
  options.partitions = static_cast<uint32_t>(config.partitions);
  options.sequence_leap = call.sequence_leap;
  options.progress = tell;
  if (call.nodes) {
    options.slots = offline::DealOut(contents->manifest(), options.partitions,
                                     call.nodes->size())[place.value()];
    options.stays_marked = true;
  }
  const Result<offline::Restored> restored =
      offline::Restore(*contents, options, fs, *SystemClock());
  progress.End();
  RETURN_IF_ERROR(restored.status());
  std::string text =
      fmt::format("{} keys{}, as of {} UTC\n", restored.value().keys,
                  call.nodes ? " at this node" : "", UtcTime(contents->manifest().moment_ms));
  if (!call.nodes) {
    text += fmt::format(
        "{} is the data directory of a new node, with {} partitions. Start it as ever; new nodes "
        "may\njoin it.\n",
        config.dir, restored.value().partitions);
  }
  RETURN_IF_ERROR(SayHere(text + DescribeRestored(restored.value())));
  return call.nodes ? UniteRestored(call, config, contents->manifest()) : Status::Ok();
}

}  // namespace

std::optional<int> RunBackupTool(int argc, const char* const* argv,
                                 const char* const* environment) {
  bool named = false;
  for (const std::string_view word : std::vector<std::string_view>(argv, argv + argc)) {
    named |= word == "--backup" || word.starts_with("--backup=") || word == "--restore" ||
             word.starts_with("--restore=");
  }
  if (!named) return std::nullopt;
  SetLogLevel(LogLevel::kWarning);
  ReturnMemoryInBackground();
  const Result<BackupCall> call = ParseBackupCall(argc, argv);
  Status status = call.status();
  bool is_whole = true;
  if (status.ok()) {
    const std::vector<const char*>& options = call.value().options;
    const Result<LoadedConfig> loaded =
        LoadConfig(static_cast<int>(options.size()), options.data(), environment);
    status = !loaded.ok()            ? loaded.status()
             : call.value().restores ? RestoreIt(call.value(), loaded.value().config, &is_whole)
                                     : Backup(call.value(), loaded.value().config);
  }
  if (status.ok()) return is_whole ? 0 : 2;
  std::fprintf(stderr, "holdfast: %s\n", status.message().c_str());
  return 1;
}

}  // namespace holdfast::server
