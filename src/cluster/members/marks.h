// Two files in a data directory that decide how its node starts. Any thread; blocks on the disk.
//
// `<dir>/found`, empty: the node may found a cluster. `holdfast --found` writes it, and it is
// removed once the node belongs to a cluster. So it is lost with the directory, unlike an option.
//
// `<dir>/removed`, a line of text: the node was removed from its cluster, or a recovery has left it
// out. Such nodes may be a majority among themselves, so the directory is never served again. The
// tools still read it.
#pragma once

#include <string>

#include "base/status.h"
#include "storage/fs/file_system.h"

namespace holdfast::cluster {

Status MarkAsFounder(const std::string& directory);
Result<bool> IsMarkedAsFounder(const std::string& directory);
Status UnmarkAsFounder(const std::string& directory);

Status MarkAsRemoved(const std::string& directory);
// The refusal of a start, if the directory has that mark.
Status CheckIsNotRemoved(const std::string& directory);
// For a recovery, which makes the node a member of a new cluster.
Status UnmarkAsRemoved(storage::FileSystem* fs, const std::string& directory);

}  // namespace holdfast::cluster
