#include "tools/found_tool.h"

#include <fmt/format.h>

#include <cstdio>
#include <string>

#include "cluster/members/marks.h"
#include "cluster/meta/view.h"
#include "storage/identity.h"
#include "tools/tool_flags.h"

namespace holdfast::server {
namespace {

// 0: the directory's node belongs to no cluster, or there is no node yet.
Result<uint64_t> ClusterOf(storage::FileSystem* fs, const std::string& directory) {
  const std::string path = directory + "/identity";
  ASSIGN_OR_RETURN(const bool has_node, fs->Exists(path));
  if (!has_node) return uint64_t{0};
  ASSIGN_OR_RETURN(const std::string bytes, storage::ReadFile(fs, path));
  ASSIGN_OR_RETURN(const storage::Identity identity, storage::DecodeIdentity(bytes));
  return identity.cluster_id;
}

Status MarkFounder(const std::string& directory) {
  storage::FileSystem* const fs = storage::PosixFileSystem();
  ASSIGN_OR_RETURN(const uint64_t cluster_id, ClusterOf(fs, directory));
  if (cluster_id != 0) {
    return Status::InvalidArgument(
        fmt::format("the node of {} belongs to cluster {} already: start it without --found",
                    directory, cluster::FormatId(cluster_id)));
  }
  RETURN_IF_ERROR(fs->CreateDirectory(directory));
  RETURN_IF_ERROR(fs->SyncDirectory(storage::DirectoryOf(directory)));
  return cluster::MarkAsFounder(directory);
}

}  // namespace

std::optional<int> RunFoundTool(int argc, const char* const* argv) {
  std::optional<std::string> directory;
  bool has_other_words = false;
  for (int i = 1; i < argc; ++i) {
    const std::optional<std::string> value = ValueOf("--found", argc, argv, &i);
    has_other_words |= !value.has_value() || directory.has_value();
    if (value.has_value()) directory = value;
  }
  if (!directory.has_value()) return std::nullopt;
  const Status status =
      has_other_words || directory->empty() || directory->starts_with('-')
          ? Status::InvalidArgument(
                "--found takes one data directory, and nothing else. Start the node afterwards")
          : MarkFounder(*directory);
  if (!status.ok()) {
    std::fprintf(stderr, "holdfast: %s\n", status.message().c_str());
    return 1;
  }
  std::printf("The node of %s founds a cluster at its next start, which needs a cluster-port.\n",
              directory->c_str());
  return 0;
}

}  // namespace holdfast::server
