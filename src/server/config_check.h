// What is wrong with options that are right one by one. Main thread.
#pragma once

#include "base/status.h"
#include "config/config.h"
#include "server/faults.h"

namespace holdfast::server {

// Whether the options fit together. Looks at nothing else.
Status CheckTogether(const engine::Config& config);
// The part of that which a tool needs, too, if it uses the cluster port.
Status CheckClusterSecret(const engine::Config& config);
// Whether the data directory and its marks (cluster/members/marks.h) allow a start with these
// options.
Status CheckMarks(const engine::Config& config);

// Remarks on options that have no effect without others.
void RemarkOnUnused(const engine::Config& config, Faults* faults);

// Remarks on options that describe a cache, but don't make the one that they suggest.
// `is_for_redis`: they may be those of a Redis, since no file of Holdfast's own has them.
void RemarkOnCaches(const engine::Config& config, bool is_for_redis, Faults* faults);

// Remarks on directories that are written to long after the start, and that the server can't write
// to.
void RemarkOnPlaces(const engine::Config& config, Faults* faults);

// For --check-config: everything about the options that a start would refuse. Reads the files that
// they name and the data directory, and changes nothing. Ports and the data directory may be in
// use, as by the server that is to be started anew. For root it looks as the owner of `dir` does,
// who runs the server. REQUIRES: `faults` finds all.
void CheckAll(const engine::Config& config, Faults* faults);

}  // namespace holdfast::server
