#include "tools/server_process.h"

#include <absl/strings/str_split.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <optional>
#include <system_error>
#include <utility>

#include "base/numbers.h"

namespace holdfast::server {
namespace {

// Of inits and shells between a process and the server.
constexpr int kMostAncestors = 8;

// A file of a process, whose words end with a zero byte.
Result<std::vector<std::string>> ReadProcessWords(uint64_t pid, const char* name) {
  const std::string path = "/proc/" + std::to_string(pid) + "/" + name;
  std::ifstream in(path, std::ios::binary);
  std::vector<std::string> words;
  for (std::string word; std::getline(in, word, '\0');) words.push_back(word);
  if (!in.eof()) return Status::FromErrno("flag --pid: " + path, errno);
  return words;
}

bool NamesHoldfast(const std::string& word) {
  return word == "holdfast" || word.ends_with("/holdfast");
}

struct Lineage {
  uint64_t parent = 0;
  uint64_t start_ticks = 0;
};

// Empty: the process has ended.
std::optional<Lineage> LineageOf(uint64_t pid) {
  // Among the fields after the program's name, which may have blanks and parentheses.
  constexpr size_t kParentField = 1;
  constexpr size_t kStartField = 19;
  const Result<std::vector<std::string>> line = ReadProcessWords(pid, "stat");
  if (!line.ok() || line.value().empty()) return std::nullopt;
  const std::string rest = line.value()[0].substr(line.value()[0].rfind(')') + 1);
  const std::vector<std::string> fields = absl::StrSplit(rest, ' ', absl::SkipEmpty());
  Lineage lineage;
  if (fields.size() <= kStartField || !ParseUint64(fields[kParentField], &lineage.parent) ||
      !ParseUint64(fields[kStartField], &lineage.start_ticks)) {
    return std::nullopt;
  }
  return lineage;
}

bool DescendsFrom(uint64_t pid, uint64_t ancestor) {
  if (ancestor == 1) return true;
  for (int step = 0; step < kMostAncestors && pid != ancestor; ++step) {
    pid = LineageOf(pid).value_or(Lineage()).parent;
  }
  return pid == ancestor;
}

// The oldest holdfast that is `ancestor` or below it, and no health check; 0: there is none.
uint64_t OldestServerFrom(uint64_t ancestor) {
  uint64_t oldest = 0;
  uint64_t oldest_ticks = UINT64_MAX;
  std::error_code error;
  for (std::filesystem::directory_iterator entry("/proc", error), end; entry != end;
       entry.increment(error)) {
    uint64_t pid = 0;
    if (!ParseUint64(entry->path().filename().native(), &pid)) continue;
    const Result<std::vector<std::string>> words = ReadProcessWords(pid, "cmdline");
    if (!words.ok() || words.value().empty() || !NamesHoldfast(words.value()[0])) continue;
    if (std::ranges::count(words.value(), "--ping") > 0 || !DescendsFrom(pid, ancestor)) continue;
    const std::optional<Lineage> lineage = LineageOf(pid);
    if (!lineage.has_value() || lineage->start_ticks >= oldest_ticks) continue;
    oldest = pid;
    oldest_ticks = lineage->start_ticks;
  }
  return oldest;
}

}  // namespace

Result<ServerProcess> FindServerProcess(const std::string& pid) {
  uint64_t named = 0;
  if (!ParseUint64(pid, &named)) {
    return Status::InvalidArgument("flag --pid: '" + pid + "' is no process id");
  }
  const uint64_t oldest = named == 0 ? 0 : OldestServerFrom(named);
  const uint64_t server = oldest != 0 ? oldest : named;
  Result<std::vector<std::string>> words = ReadProcessWords(server, "cmdline");
  RETURN_IF_ERROR(words.status());
  // An emulator or a profiler may stand before it.
  const auto program = std::ranges::find_if(words.value(), NamesHoldfast);
  if (program == words.value().end()) {
    return Status::InvalidArgument("flag --pid: process " + pid + " is no holdfast");
  }
  Result<std::vector<std::string>> variables = ReadProcessWords(server, "environ");
  RETURN_IF_ERROR(variables.status());
  return ServerProcess{{program, words.value().end()}, std::move(variables).value()};
}

}  // namespace holdfast::server
