// The option memory-databases: at its start a node sends FLUSHDB MEMORY IFEMPTY to each database
// that it names, which never deletes a key, and records that it names them (cluster/meta/named.h).
// The log says which databases are in memory, at each start and when that changes.
#pragma once

#include "base/status.h"
#include "engine/task.h"

namespace holdfast::cluster {
class Named;
}

namespace holdfast::server {

// Fails if a database that the option names has keys on disk. It comes before anything else of the
// configuration is applied, so that a start which is refused changes nothing. On core 0.
engine::Task<Status> CheckMemoryDatabases(engine::Core& core);
// Ends when the databases are as the configuration says, which takes leaders. The error says what
// to change. On core 0.
engine::Task<Status> ApplyMemoryDatabases(engine::Core& core, cluster::Named* named);

}  // namespace holdfast::server
