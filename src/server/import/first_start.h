// A node's first start in the directory of a Redis, as when only a container's image was changed.
// Clients expect the keys that Redis would load. So a single node imports the snapshot file, if it
// can take all of it. Any other first start beside such files is refused, and writes nothing.
//
// `<dir>/first-import`, empty, is there during the import. It tells the next start that an
// unfinished node is only a part of that file, and may be made anew.
//
// Blocks on the disk; main thread.
#pragma once

#include "base/status.h"
#include "config/config.h"

namespace holdfast::server {

// Whether a start would import a file, or its refusal. Changes nothing.
Result<bool> CheckFirstStart(const engine::Config& config);

// Does that. REQUIRES: the ports were found free, so that the Redis has ended.
Status ImportAtFirstStart(const engine::Config& config);

}  // namespace holdfast::server
