#include "tools/copy/check_source_tool.h"

#include <absl/strings/str_join.h>

#include <cstdio>
#include <cstdlib>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/log.h"
#include "base/numbers.h"
#include "data/store/record.h"
#include "net/event_loop.h"
#include "redis/server_client.h"
#include "request/module.h"
#include "server/config_loader.h"
#include "server/server_info.h"
#include "tools/tool_flags.h"

namespace holdfast::server {
namespace {

using resp::Reply;

struct CheckCall {
  redis::ServerLogin login;
  bool tls = false;
  std::vector<const char*> options;  // the server's: where its certificates are
};

// What is found, in three kinds of lines.
class Findings {
 public:
  void Fine(const std::string& text) { Add("ok", text); }
  void Note(const std::string& text) { Add("note", text); }
  void Stops(const std::string& text) {
    Add("stops", text);
    stops_ = true;
  }
  const std::string& text() const { return text_; }
  bool stops() const { return stops_; }

 private:
  void Add(std::string_view kind, const std::string& text) {
    text_.append(kind).append(8 - kind.size(), ' ').append(text).append("\n");
  }
  std::string text_;
  bool stops_ = false;
};

// The major version; 0 when it doesn't say.
uint64_t VersionOf(const Info& info) {
  const std::string version = At(info, "redis_version");
  uint64_t major;
  return ParseUint64(version.substr(0, version.find('.')), &major) ? major : 0;
}

void CheckDatabases(const Info& info, uint64_t databases, Findings* findings) {
  std::vector<std::string> far;
  std::string keys;
  for (const auto& [number, count] : DatabasesOf(info)) {
    keys += (keys.empty() ? "" : ", ") + std::to_string(count) + " in database " +
            std::to_string(number);
    if (number >= databases) far.push_back(std::to_string(number));
  }
  findings->Fine("keys: " + (keys.empty() ? "none" : keys) + "; they take " +
                 At(info, "used_memory_human") + " there");
  if (!far.empty()) {
    findings->Stops("databases " + absl::StrJoin(far, ", ") +
                    fmt::format(": Holdfast has those from 0 to {}. Raise --databases, which "
                                "allows up to {}, or move the keys, by MOVE",
                                databases - 1, data::kLogicalDatabases));
  }
}

void CheckReplication(const Info& info, const Reply& commands, Findings* findings) {
  const uint64_t version = VersionOf(info);
  const bool knows = commands.elements.size() == 2;
  if (version < 3 || (knows && commands.elements[0].is_null())) {
    findings->Stops(
        "it doesn't take replicas (PSYNC), as managed services do. Copy the keys instead, by "
        "holdfast --copy");
  } else {
    findings->Fine("it takes replicas (PSYNC)");
  }
  if (info.contains("holdfast_version")) {
    findings->Note(
        "it is a Holdfast, whose followers get only what a Redis can store. A backup (holdfast "
        "--backup) has everything, locks and sequences too");
  } else if (At(info, "cluster_enabled") == "1") {
    findings->Stops(
        "it is a part of a Redis Cluster, and has only the keys of its own slots. Copy the "
        "keys instead, by holdfast --copy");
  } else if (knows && commands.elements[1].is_null()) {
    findings->Note(
        "it has no FAILOVER: pause its clients for the switch (CLIENT PAUSE), and then send "
        "REPLICAOF NO ONE here");
  } else {
    findings->Fine("it can hand over by itself (FAILOVER)");
  }
  if (At(info, "role") == "slave") {
    findings->Note("it is a replica of " + At(info, "master_host") + ":" + At(info, "master_port") +
                   ": only that one can hand over");
  }
  if (version < 5 && info.contains("cmdstat_eval")) {
    findings->Stops(
        "it sends scripts to replicas, and not what they do, as Redis before 5.0 does. Import a "
        "snapshot file instead");
  }
}

// `listeners`: how many clients listen where Sentinels tell of themselves.
void CheckSentinel(const Reply& listeners, Findings* findings) {
  if (listeners.elements.size() != 2 || listeners.elements[1].integer == 0) return;
  findings->Note(
      "Sentinel watches it, and would make another Redis the master soon after the switch. Have "
      "every Sentinel forget it just before: SENTINEL REMOVE, with the name that SENTINEL MASTERS "
      "tells");
}

void CheckRest(const Reply& modules, const Reply& functions, const Reply& users,
               Findings* findings) {
  std::vector<std::string> names;
  for (const Reply& module : modules.elements) {
    const Reply* name = module.Find("name");
    if (name != nullptr && name->string == "search") {
      findings->Note(
          "it may have search indexes. They are made here too, unless they need something missing, "
          "such as GEOSHAPE; add their aliases after the switch");
    }
    if (name != nullptr && name->string == "bf") {
      findings->Note(
          "of the module bf, only Bloom filters of up to 64 MB can be taken. Delete larger ones "
          "and the keys of CF, CMS, TOPK and TDIGEST, or import a snapshot file, which leaves them "
          "out");
    }
    if (name != nullptr &&
        std::ranges::count(engine::Modules(), name->string, &engine::Module::name) == 0) {
      names.push_back(name->string);
    }
  }
  if (names.empty()) {
    findings->Fine("no modules that Holdfast lacks");
  } else {
    findings->Note("modules: " + absl::StrJoin(names, ", ") +
                   ". A key with a value of theirs can't be taken, and none behind it either: "
                   "delete such keys, or import a snapshot file, which leaves them out");
  }
  if (!functions.elements.empty()) {
    findings->Fine("libraries of functions: " + std::to_string(functions.elements.size()));
  }
  names.clear();
  for (const Reply& user : users.elements) {
    const std::string& line = user.string;  // user NAME rules
    if (!line.starts_with("user ")) continue;
    const std::string name = line.substr(5, line.find(' ', 5) - 5);
    if (name != "default") names.push_back(name);
  }
  if (!names.empty()) {
    findings->Note("users: " + absl::StrJoin(names, ", ") +
                   ". They don't come with the data: create them here, with ACL SETUSER and the "
                   "rules that ACL LIST shows there");
  }
}

Status Check(const CheckCall& call, const char* const* environment, Findings* findings) {
  const Result<LoadedConfig> loaded =
      LoadConfig(static_cast<int>(call.options.size()), call.options.data(), environment);
  RETURN_IF_ERROR(loaded.status());
  Result<std::unique_ptr<net::TlsStream>> tls =
      DialWithTls(call.tls, call.login.address, loaded.value().config);
  RETURN_IF_ERROR(tls.status());
  net::EventLoop loop;
  Result<std::vector<Reply>> outcome = Status::IoError("no answer");
  const auto query = redis::ServerClient::Query(&loop, call.login, std::move(tls).value(),
                                                {{"INFO", "everything"},
                                                 {"COMMAND", "INFO", "psync", "failover"},
                                                 {"MODULE", "LIST"},
                                                 {"FUNCTION", "LIST"},
                                                 {"ACL", "LIST"},
                                                 {"PUBSUB", "NUMSUB", "__sentinel__:hello"}},
                                                [&](Result<std::vector<Reply>> replies) {
                                                  outcome = std::move(replies);
                                                  loop.Stop();
                                                });
  loop.Run();
  RETURN_IF_ERROR(outcome.status());
  const std::vector<Reply>& replies = outcome.value();
  if (replies[0].is_error()) {
    return Status::IoError(call.login.address + " answers: " + replies[0].string);
  }
  const Info info = ReadInfo(replies[0].string);
  std::printf("%s: %s\n", call.login.address.c_str(), ProgramOf(info).c_str());
  CheckReplication(info, replies[1], findings);
  CheckSentinel(replies[5], findings);
  CheckDatabases(info, static_cast<uint64_t>(loaded.value().config.databases), findings);
  CheckRest(replies[2], replies[3], replies[4], findings);
  return Status::Ok();
}

}  // namespace

std::optional<int> RunCheckSourceTool(int argc, const char* const* argv,
                                      const char* const* environment) {
  CheckCall call;
  bool named = false;
  for (int i = 0; i < argc; ++i) {
    if (const auto address = ValueOf("--check-source", argc, argv, &i)) {
      call.login.address = *address;
      named = true;
    } else if (const auto user = ValueOf("--user", argc, argv, &i)) {
      call.login.user = *user;
    } else if (std::string_view(argv[i]) == "--tls") {
      call.tls = true;
    } else {
      call.options.push_back(argv[i]);
    }
  }
  if (!named) return std::nullopt;
  SetLogLevel(LogLevel::kWarning);
  // Not by a flag, which others on this machine can read.
  if (const char* password = std::getenv("REDISCLI_AUTH")) call.login.password = password;
  Findings findings;
  const Status status =
      call.login.address.empty()
          ? Status::InvalidArgument("--check-source needs an address, such as 127.0.0.1:6379")
          : Check(call, environment, &findings);
  if (!status.ok()) {
    std::fprintf(stderr, "holdfast: %s\n", status.message().c_str());
    return 1;
  }
  std::fputs(findings.text().c_str(), stdout);
  std::puts(findings.stops() ? "REPLICAOF can't take this over as it is."
                             : "REPLICAOF can take this over.");
  return findings.stops() ? 2 : 0;
}

}  // namespace holdfast::server
