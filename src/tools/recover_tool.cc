#include "tools/recover_tool.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "base/log.h"
#include "storage/fs/overlay_file_system.h"
#include "tools/recover_text.h"
#include "tools/tool_flags.h"

namespace holdfast::server {
namespace {

constexpr std::string_view kInspect = "--inspect";
constexpr std::string_view kRecover = "--recover";
constexpr std::string_view kYes = "--yes";
constexpr std::string_view kWith = "--with";
constexpr std::string_view kLeap = "--sequence-leap";

struct ToolCall {
  bool recover = false;
  bool yes = false;
  uint64_t sequence_leap = offline::kDefaultSequenceLeap;
  std::vector<std::string> directories;
  std::vector<std::string> others;  // of --with
};

bool Names(std::string_view word, std::string_view flag) {
  return word == flag || (word.starts_with(flag) && word.substr(flag.size()).starts_with('='));
}

// "data/" names the same as "data".
std::string PlainPath(std::string_view path) {
  while (path.size() > 1 && path.ends_with('/')) path.remove_suffix(1);
  return std::string(path);
}

// REQUIRES: one of the words is --inspect or --recover.
Result<ToolCall> ParseToolCall(const std::vector<std::string_view>& words) {
  ToolCall call;
  for (const std::string_view word : words) call.recover |= Names(word, kRecover);
  const std::string tool(call.recover ? kRecover : kInspect);
  for (size_t i = 0; i < words.size(); ++i) {
    const std::string_view word = words[i];
    const auto value_of = [&](std::string_view flag) {
      if (word != flag) return word.substr(flag.size() + 1);
      return i + 1 < words.size() ? words[++i] : std::string_view();
    };
    if (!word.starts_with("-")) {
      call.directories.push_back(PlainPath(word));
    } else if (Names(word, tool)) {
      if (word != tool) call.directories.push_back(PlainPath(word.substr(tool.size() + 1)));
    } else if (call.recover && word == kYes) {
      call.yes = true;
    } else if (call.recover && Names(word, kLeap)) {
      RETURN_IF_ERROR(ParseSequenceLeap(value_of(kLeap), &call.sequence_leap));
    } else if (call.recover && Names(word, kWith)) {
      if (call.others.emplace_back(PlainPath(value_of(kWith))).empty()) {
        return Status::InvalidArgument("--with needs the data directory of another stopped node");
      }
    } else {
      return Status::InvalidArgument("flag " + std::string(word) + " doesn't go with " + tool +
                                     "; try --help");
    }
  }
  if (call.directories.empty()) {
    return Status::InvalidArgument(tool + " needs the data directory of a stopped node");
  }
  if (call.recover && call.directories.size() > 1) {
    return Status::InvalidArgument(
        "--recover takes one directory, that of the newest node: --inspect compares several");
  }
  return call;
}

void Print(const std::string& text) { std::fputs(text.c_str(), stdout); }

Status InspectAll(const std::vector<std::string>& directories) {
  std::vector<offline::NodeSummary> nodes;
  for (const std::string& directory : directories) {
    Result<offline::NodeSummary> node = offline::Inspect(directory);
    RETURN_IF_ERROR(node.status());
    nodes.push_back(std::move(node).value());
  }
  for (const offline::NodeSummary& node : nodes) Print(DescribeNode(node) + '\n');
  Print(CompareNodes(nodes));
  return Status::Ok();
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

// The rehearsal finds whatever is wrong with the directory before a byte of it changes.
Status RecoverOne(const ToolCall& call) {
  const std::string& directory = call.directories.front();
  {
    storage::OverlayFileSystem fs(storage::PosixFileSystem());
    const Result<offline::Recovery> rehearsal =
        offline::Recover(&fs, directory, call.sequence_leap, *SystemClock(), call.others);
    RETURN_IF_ERROR(rehearsal.status());
    Print(DescribeNode(rehearsal.value().before) + '\n');
    if (!call.yes) {
      Print(DescribeRecovery(rehearsal.value(), /*done=*/false));
      std::fflush(stdout);
      return Status::InvalidArgument(
          "nothing was changed. If the other nodes are lost for good, say so with --yes");
    }
  }
  const Result<offline::Recovery> recovery = offline::Recover(
      storage::PosixFileSystem(), directory, call.sequence_leap, *SystemClock(), call.others);
  const Status given = GiveToOwner(directory);
  RETURN_IF_ERROR(recovery.status());
  RETURN_IF_ERROR(given);
  Print(DescribeRecovery(recovery.value(), /*done=*/true));
  Print("\nStart it as ever, with its cluster-port, and let new nodes join it.\n");
  return Status::Ok();
}

}  // namespace

std::optional<int> RunRecoverTool(int argc, const char* const* argv) {
  const std::vector<std::string_view> words(argv + 1, argv + argc);
  bool named = false;
  for (const std::string_view word : words) {
    if (word == "--help" || word == "-h") return std::nullopt;
    named |= Names(word, kInspect) || Names(word, kRecover);
  }
  if (!named) return std::nullopt;
  SetLogLevel(LogLevel::kWarning);
  const Result<ToolCall> call = ParseToolCall(words);
  Status status = call.status();
  if (status.ok()) {
    status = call.value().recover ? RecoverOne(call.value()) : InspectAll(call.value().directories);
  }
  if (status.ok()) return 0;
  std::fprintf(stderr, "holdfast: %s\n", status.message().c_str());
  return 1;
}

}  // namespace holdfast::server
