#include "server/import/first_start.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_replace.h>

#include <algorithm>
#include <string>
#include <vector>

#include "base/log.h"
#include "server/import/directory_import.h"
#include "storage/fs/file_system.h"
#include "storage/identity.h"

namespace holdfast::server {
namespace {

constexpr const char* kFirstImportFile = "/first-import";
// What an import makes, in the order in which it is removed again.
constexpr const char* kImportedFolders[] = {"/partitions", "/meta", "/wal"};
constexpr const char* kImportedFiles[] = {"/identity", storage::kImportingFile};

// What can't be looked at is left to the start, which reports it.
bool IsThere(const std::string& path) {
  const Result<bool> exists = storage::PosixFileSystem()->Exists(path);
  return exists.ok() && exists.value();
}

std::vector<std::string> NamesIn(const std::string& directory) {
  Result<std::vector<std::string>> names = storage::PosixFileSystem()->List(directory);
  return names.ok() ? std::move(names).value() : std::vector<std::string>();
}

bool WasImportInterrupted(const std::string& dir) {
  return IsThere(dir + kFirstImportFile) &&
         (IsThere(dir + storage::kImportingFile) || !IsThere(dir + "/wal"));
}

bool HoldsNode(const std::string& dir) {
  const auto is_there = [&dir](const char* name) { return IsThere(dir + name); };
  return std::ranges::any_of(kImportedFolders, is_there) ||
         std::ranges::any_of(kImportedFiles, is_there);
}

Status RemoveUnfinishedNode(const std::string& dir) {
  storage::FileSystem* fs = storage::PosixFileSystem();
  const auto lock = fs->Lock(dir + storage::kLockFile);
  if (lock.status().code() == Code::kInvalidArgument) {
    return Status::InvalidArgument("another process uses data directory " + dir);
  }
  RETURN_IF_ERROR(lock.status());
  if (!WasImportInterrupted(dir)) return Status::Ok();  // that process has just finished it
  for (const char* name : kImportedFolders) RETURN_IF_ERROR(storage::RemoveTree(fs, dir + name));
  for (const char* name : kImportedFiles) {
    if (IsThere(dir + name)) RETURN_IF_ERROR(fs->Remove(dir + name));
  }
  return fs->SyncDirectory(dir);
}

// Its file or folder, also with another appendfilename or appenddirname; empty: there is none.
std::string FindAppendOnlyFile(const std::string& dir) {
  const auto is_manifest = [](const std::string& name) { return name.ends_with(".aof.manifest"); };
  for (const std::string& name : NamesIn(dir)) {
    const std::string path = dir + "/" + name;
    if (name == "appendonlydir" || name.ends_with(".aof") ||
        std::ranges::any_of(NamesIn(path), is_manifest))
      return path;
  }
  return {};
}

std::string SnapshotPath(const engine::Config& config) {
  return config.dir + "/" + config.SnapshotName();
}

Status RefuseStart(const std::string& path, const std::string& why, const std::string& remedy) {
  return Status::InvalidArgument(fmt::format(
      "a new node would start without the data of {}: {}. {}. To start empty, move it away", path,
      why, remedy));
}

// Whether the import of the snapshot file would bring all that the Redis had.
Status CheckSnapshot(const engine::Config& config) {
  const std::string path = SnapshotPath(config);
  const std::string by_tool =
      fmt::format("run holdfast --import {} --dir {} with the node's options", path, config.dir);
  const std::string by_server =
      "Move it away, start, and run holdfast --import FILE --to HOST:PORT";
  if (config.cluster_port != 0) {
    return RefuseStart(path, "a node with a cluster-port imports nothing by itself",
                       "At one node of a new cluster, first " + by_tool);
  }
  ImportReport report;
  const Result<Survey> survey = SurveyFile(path, &report);
  if (!survey.ok()) return RefuseStart(path, survey.status().message(), "Put a readable one there");
  if (survey.value().writer.starts_with(data::kOwnWriter)) {
    return RefuseStart(path, "Holdfast wrote it, and may have had later writes",
                       "Restore a backup, or first " + by_tool);
  }
  if (survey.value().commands > 0) return RefuseStart(path, "it has commands", by_server);
  if ((survey.value().databases & config.MemoryDatabases()) != 0) {
    return RefuseStart(path, "it has keys of memory-databases", by_server);
  }
  RETURN_IF_ERROR(RehearseImport(path, config, &report));
  if (!report.left_out()) return Status::Ok();
  const std::string lines(absl::StripTrailingAsciiWhitespace(report.LeftOutText()));
  return RefuseStart(path, "an import would have " + absl::StrReplaceAll(lines, {{"\n", "; "}}),
                     "To accept that, first " + by_tool);
}

}  // namespace

Result<bool> CheckFirstStart(const engine::Config& config) {
  if (HoldsNode(config.dir) && !WasImportInterrupted(config.dir)) return false;
  if (const std::string path = FindAppendOnlyFile(config.dir); !path.empty()) {
    return RefuseStart(
        path, "its commands need a running server",
        "Move it and any snapshot file away, start, and run holdfast --import FILE --to HOST:PORT");
  }
  if (!IsThere(SnapshotPath(config))) return false;
  RETURN_IF_ERROR(CheckSnapshot(config));
  return true;
}

Status ImportAtFirstStart(const engine::Config& config) {
  storage::FileSystem* fs = storage::PosixFileSystem();
  const std::string mark = config.dir + kFirstImportFile;
  if (WasImportInterrupted(config.dir)) RETURN_IF_ERROR(RemoveUnfinishedNode(config.dir));
  ASSIGN_OR_RETURN(const bool imports, CheckFirstStart(config));
  if (imports) {
    const std::string path = SnapshotPath(config);
    LogNotice("{} is imported", path);
    RETURN_IF_ERROR(storage::WriteFileAtomically(fs, mark, ""));
    ImportReport report;
    RETURN_IF_ERROR(ImportIntoDirectory(path, config, &report));
    LogNotice("{} keys are imported. {} is never read again; move it away, so that SAVE can write",
              report.taken(), path);
  }
  if (!IsThere(mark)) return Status::Ok();
  RETURN_IF_ERROR(fs->Remove(mark));
  return fs->SyncDirectory(config.dir);
}

}  // namespace holdfast::server
