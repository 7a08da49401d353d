#include "cluster/members/marks.h"

#include <fmt/format.h>

namespace holdfast::cluster {
namespace {

constexpr const char* kFoundMark = "/found";
constexpr const char* kRemovedMark = "/removed";

Status RemoveMark(storage::FileSystem* fs, const std::string& directory, const char* mark) {
  ASSIGN_OR_RETURN(const bool exists, fs->Exists(directory + mark));
  if (!exists) return Status::Ok();
  RETURN_IF_ERROR(fs->Remove(directory + mark));
  return fs->SyncDirectory(directory);
}

}  // namespace

Status MarkAsFounder(const std::string& directory) {
  return storage::WriteFileAtomically(storage::PosixFileSystem(), directory + kFoundMark, "");
}

Result<bool> IsMarkedAsFounder(const std::string& directory) {
  return storage::PosixFileSystem()->Exists(directory + kFoundMark);
}

Status UnmarkAsFounder(const std::string& directory) {
  return RemoveMark(storage::PosixFileSystem(), directory, kFoundMark);
}

Status MarkAsRemoved(const std::string& directory) {
  return storage::WriteFileAtomically(storage::PosixFileSystem(), directory + kRemovedMark,
                                      "This node no longer belongs to its cluster.\n");
}

Status CheckIsNotRemoved(const std::string& directory) {
  // A directory that can't be read has a better error later.
  const Result<bool> is_removed = storage::PosixFileSystem()->Exists(directory + kRemovedMark);
  if (!is_removed.ok() || !is_removed.value()) return Status::Ok();
  return Status::InvalidArgument(fmt::format(
      "the node of data directory {} was removed from its cluster, or left out of a recovery: move "
      "the directory away, and let the node join with an empty one",
      directory));
}

Status UnmarkAsRemoved(storage::FileSystem* fs, const std::string& directory) {
  return RemoveMark(fs, directory, kRemovedMark);
}

}  // namespace holdfast::cluster
