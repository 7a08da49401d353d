// A node that ran by itself and has nothing that anybody would miss: a package, or a machine's
// image, has started it before it was configured. Its directory is as good as a new one.
//
// Blocks on the disk: start-up and tools.
#pragma once

#include <string>

#include "base/status.h"
#include "storage/fs/file_system.h"

namespace holdfast::engine {

// Removes such a node's log, stores and identity, so that the next one to use the directory is a
// new node. True: the directory holds nothing now, or never did. False: there is a key, a user, a
// function or a receipt of ONCE, or a change that isn't in the log's archive yet, or the node
// belongs to a cluster, or is about to; nothing has changed then, but that the blank stores of a
// join that was interrupted are gone. What a crash leaves is a node without data as well.
Result<bool> ForgetEmptyNode(storage::FileSystem* fs, const std::string& directory);

}  // namespace holdfast::engine
