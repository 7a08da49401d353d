#include "tools/recover_tool.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/log.h"
#include "cluster/members/left_out.h"
#include "cluster/members/marks.h"
#include "server/config_loader.h"
#include "tools/meeting.h"
#include "tools/recover_text.h"
#include "tools/tool_flags.h"

namespace holdfast::server {
namespace {

constexpr std::string_view kInspect = "--inspect";
constexpr std::string_view kRecover = "--recover";
constexpr std::string_view kSurvivors = "--survivors";

struct ToolCall {
  bool yes = false;
  offline::RecoveryOptions recovery;
  std::string missing_from;
  std::vector<std::string> directories;  // followed by those of --with
  std::vector<std::string> survivors;
  std::vector<const char*> options;  // the server's
};

bool Names(std::string_view word, std::string_view flag) {
  return word == flag || (word.starts_with(flag) && word.substr(flag.size()).starts_with('='));
}

// "data/" names the same as "data".
std::string PlainPath(std::string_view path) {
  while (path.size() > 1 && path.ends_with('/')) path.remove_suffix(1);
  return std::string(path);
}

// Takes the flag at `*i`, if it is one of --recover.
Result<bool> TakeRecoverFlag(int argc, const char* const* argv, int* i, ToolCall* call,
                             std::vector<std::string>* others) {
  if (std::string_view(argv[*i]) == "--yes") {
    call->yes = true;
  } else if (std::string_view(argv[*i]) == "--rehearsal") {
    call->recovery.is_rehearsal = true;
  } else if (const auto leap = ValueOf("--sequence-leap", argc, argv, i)) {
    RETURN_IF_ERROR(ParseSequenceLeap(*leap, &call->recovery.sequence_leap.emplace()));
  } else if (const auto other = ValueOf("--with", argc, argv, i)) {
    if (others->emplace_back(*other).empty())
      return Status::InvalidArgument("--with needs the data directory of another stopped node");
  } else if (const auto from = ValueOf("--missing-from", argc, argv, i)) {
    call->missing_from = *from;
    if (from->empty() || from->starts_with('-'))
      return Status::InvalidArgument(
          "--missing-from needs the directory of a backup, or the word empty");
  } else if (const auto nodes = ValuesOf(kSurvivors, argc, argv, i)) {
    call->survivors.insert(call->survivors.end(), nodes->begin(), nodes->end());
  } else {
    return false;
  }
  return true;
}

Result<ToolCall> ParseToolCall(const std::string& tool, bool in_place, int argc,
                               const char* const* argv) {
  ToolCall call;
  call.options = {argv[0]};
  std::vector<std::string> others;
  for (int i = 1; i < argc; ++i) {
    const std::string_view word = argv[i];
    const Result<bool> is_taken =
        tool == kRecover ? TakeRecoverFlag(argc, argv, &i, &call, &others) : false;
    RETURN_IF_ERROR(is_taken.status());
    if (is_taken.value() || word == tool) continue;
    if (Names(word, tool)) {
      call.directories.push_back(PlainPath(word.substr(tool.size() + 1)));
    } else if (!word.starts_with('-') && (!in_place || argv[i - 1] == tool)) {
      call.directories.push_back(PlainPath(word));
    } else if (in_place) {
      call.options.push_back(argv[i]);
    } else {
      return Status::InvalidArgument("flag " + std::string(word) + " doesn't go with " + tool +
                                     (tool == kRecover ? " without --survivors" : "") +
                                     "; try --help");
    }
  }
  if (in_place) {
    if (call.directories.empty() && others.empty()) return call;
    return Status::InvalidArgument(
        "--survivors takes no directory and no --with: name the node's configuration by --config");
  }
  if (call.directories.empty()) {
    return Status::InvalidArgument(tool + " needs the data directory of a stopped node");
  }
  if (tool == kRecover && call.directories.size() > 1) {
    return Status::InvalidArgument(
        "--recover takes one directory, that of the newest node: --inspect compares several");
  }
  call.directories.insert(call.directories.end(), others.begin(), others.end());
  call.recovery.kind = offline::RecoveryOptions::Kind::kIntoFirst;
  return call;
}

Status InspectAll(const std::vector<std::string>& directories) {
  std::vector<offline::NodeSummary> nodes;
  for (const std::string& directory : directories) {
    Result<offline::NodeSummary> node = offline::Inspect(directory);
    RETURN_IF_ERROR(node.status());
    nodes.push_back(std::move(node).value());
  }
  std::string text;
  for (const offline::NodeSummary& node : nodes) text += DescribeNode(node) + '\n';
  return SayHere(text + CompareNodes(nodes));
}

// Files that root has written go to the user who owns the directory, and runs the server.
Status GiveToOwner(const std::string& directory) {
  struct stat owner;
  if (stat(directory.c_str(), &owner) != 0) return Status::FromErrno("stat " + directory, errno);
  if (geteuid() != 0 || owner.st_uid == 0) return Status::Ok();
  std::error_code error;
  std::filesystem::recursive_directory_iterator file(directory, error);
  for (; !error && file != std::filesystem::recursive_directory_iterator(); file.increment(error)) {
    if (lchown(file->path().c_str(), owner.st_uid, owner.st_gid) != 0) {
      return Status::FromErrno("change the owner of " + file->path().string(), errno);
    }
  }
  return error ? Status::IoError(directory + ": " + error.message()) : Status::Ok();
}

Result<offline::Recovery> RecoverDrafts(const ToolCall& call, offline::Drafts drafts) {
  offline::RecoveryOptions options = call.recovery;
  std::optional<backup::Reader> backup;
  if (call.missing_from == "empty") {
    options.missing_from = nullptr;
  } else if (!call.missing_from.empty()) {
    auto opened = backup::Reader::Open(storage::PosixFileSystem(), call.missing_from);
    RETURN_IF_ERROR(opened.status());
    options.missing_from = &backup.emplace(std::move(opened).value());
    if (backup->manifest().base.has_value())
      return Status::InvalidArgument(call.missing_from + " is incremental: name a whole backup");
  }
  return offline::Recover(drafts, options, *SystemClock());
}

// A rehearsal leaves the old cluster alone, and so leaves no node out.
cluster::LeftOut LeftOutBy(const offline::Recovery& recovery) {
  if (recovery.is_rehearsal) return {};
  std::set<std::vector<raft::NodeId>> voters;
  for (const offline::NodeSummary& node : recovery.nodes) {
    for (const offline::GroupState& group : node.groups) {
      if (!group.has_left && !group.members.voters.empty()) voters.insert(group.members.voters);
    }
  }
  return {.cluster_id = recovery.old_cluster_id,
          .nodes = {recovery.removed.begin(), recovery.removed.end()},
          .voters = {voters.begin(), voters.end()}};
}

Status ReportAndCommit(const ToolCall& call, const transport::Credentials& credentials,
                       offline::Drafts drafts, SayToAll say) {
  const offline::Drafts members = call.survivors.empty() ? drafts.first(1) : drafts;
  const std::string start =
      members.size() == 1 ? "Start it as ever, with its cluster-port, and let new nodes join it.\n"
                          : "Start all of these nodes as ever, and let new nodes join them.\n";
  const Result<bool> has_resumed = offline::ResumeCommit(members);
  RETURN_IF_ERROR(has_resumed.status());
  if (has_resumed.value()) return say("The interrupted recovery is finished. " + start);
  const Result<offline::Recovery> recovery = RecoverDrafts(call, drafts);
  RETURN_IF_ERROR(recovery.status());
  RETURN_IF_ERROR(say(DescribeRecovery(recovery.value())));
  const cluster::LeftOut left_out = LeftOutBy(recovery.value());
  if (const std::string running = cluster::RunningMajority(left_out, credentials);
      !running.empty()) {
    return Status::InvalidArgument(
        "nothing was changed, since the old cluster runs at " + running +
        ", and may have newer data. To give that up, stop those nodes first. To test a recovery "
        "beside them, add --rehearsal");
  }
  if (!call.yes) {
    return Status::InvalidArgument(
        call.recovery.is_rehearsal
            ? "nothing was changed. To take these directories out of their cluster, add --yes"
            : "nothing was changed. If the other nodes are lost for good, say so with --yes");
  }
  for (offline::Draft* const member : members) {
    RETURN_IF_ERROR(cluster::UnmarkAsRemoved(member->files(), member->facts.path));
    RETURN_IF_ERROR(cluster::StoreLeftOut(member->files(), member->facts.path, left_out));
  }
  const Status committed = offline::Commit(members, recovery.value().cluster_id);
  if (committed.ok()) return say(DescribeNewCluster(recovery.value()) + start);
  return Status(committed.code(), committed.message() + ". Run the same command again");
}

Status RecoverIntoOne(const ToolCall& call) {
  std::vector<std::unique_ptr<offline::Draft>> owned;
  std::vector<offline::Draft*> drafts;
  for (const std::string& directory : call.directories) {
    // Without a choice, a bad block that no start reads must not prevent the recovery.
    auto draft = offline::OpenDraft(
        storage::PosixFileSystem(), directory,
        {.may_write = call.yes && drafts.empty(), .scrubs = call.directories.size() > 1});
    RETURN_IF_ERROR(draft.status());
    drafts.push_back(owned.emplace_back(std::move(draft).value()).get());
  }
  const Status status = ReportAndCommit(call, {}, drafts, SayHere);
  if (call.yes) RETURN_IF_ERROR(GiveToOwner(call.directories[0]));
  return status;
}

Status RecoverInPlace(const ToolCall& call, const char* const* environment) {
  const Result<LoadedConfig> loaded =
      LoadConfig(static_cast<int>(call.options.size()), call.options.data(), environment);
  RETURN_IF_ERROR(loaded.status());
  const engine::Config& config = loaded.value().config;
  RETURN_IF_ERROR(PlaceInMeeting(config, kSurvivors, call.survivors).status());
  const auto own = offline::OpenDraft(storage::PosixFileSystem(), config.dir,
                                      {.may_write = call.yes, .scrubs = call.survivors.size() > 1});
  RETURN_IF_ERROR(own.status());
  const std::string terms =
      fmt::format("--recover{}{} --sequence-leap {}{}{} --survivors", call.yes ? " --yes" : "",
                  call.recovery.is_rehearsal ? " --rehearsal" : "",
                  call.recovery.sequence_leap.value_or(offline::kDefaultSequenceLeap),
                  call.missing_from.empty() ? "" : " --missing-from ", call.missing_from);
  net::TlsSlot tls;
  ASSIGN_OR_RETURN(const transport::Credentials credentials, CredentialsOfTool(config, &tls));
  const auto agenda = [&](offline::Drafts drafts, SayToAll say) {
    return ReportAndCommit(call, credentials, drafts, say);
  };
  const Status status = Meet(config, call.survivors, terms, own.value().get(), agenda);
  if (call.yes) RETURN_IF_ERROR(GiveToOwner(config.dir));
  return status;
}

}  // namespace

std::optional<int> RunRecoverTool(int argc, const char* const* argv,
                                  const char* const* environment) {
  const auto has = [argc, argv](std::string_view flag) {
    return std::any_of(argv + 1, argv + argc,
                       [flag](const char* word) { return Names(word, flag); });
  };
  if (!has(kInspect) && !has(kRecover)) return std::nullopt;
  SetLogLevel(LogLevel::kWarning);
  const bool in_place = has(kRecover) && has(kSurvivors);
  const Result<ToolCall> call =
      ParseToolCall(std::string(has(kRecover) ? kRecover : kInspect), in_place, argc, argv);
  const Status status = !call.ok()      ? call.status()
                        : in_place      ? RecoverInPlace(call.value(), environment)
                        : has(kRecover) ? RecoverIntoOne(call.value())
                                        : InspectAll(call.value().directories);
  if (status.ok()) return 0;
  std::fprintf(stderr, "holdfast: %s\n", status.message().c_str());
  return 1;
}

}  // namespace holdfast::server
