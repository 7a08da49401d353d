// The option memory-databases: at its start a node sends FLUSHDB MEMORY IFEMPTY to each database
// that it names, which never deletes a key. The mode outlasts the option, so the log also says
// which databases are in memory, at each start and when that changes.
#pragma once

namespace holdfast::engine {
class Core;
}

namespace holdfast::server {

// Returns when all are answered, or after two seconds. Then it goes on asking until the partitions
// have leaders. A refusal is a warning in the log. REQUIRES: the core runs, on another thread.
void AskForMemoryDatabases(engine::Core* core);

}  // namespace holdfast::server
