// A backup with those that it goes on from (--since): a whole one, and the logs behind it. Blocks
// on the disk: tools only, one thread.
#pragma once

#include <string>
#include <vector>

#include "backup/files.h"
#include "base/status.h"
#include "storage/fs/file_system.h"

namespace holdfast::offline {

struct Chain {
  backup::Reader whole;           // has the records; its manifest names the nodes of all
  backup::Manifest last;          // of the backup that was asked for
  std::vector<std::string> logs;  // directories, in order; none when that is `whole`
};

// Opens the backup in `directory`. An earlier one is looked for where it was, and beside the later
// one. NotFound names what is missing.
Result<Chain> OpenChain(storage::FileSystem* fs, const std::string& directory);

}  // namespace holdfast::offline
