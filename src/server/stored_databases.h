// Whether the options fit the databases that a node has. A start looks at what it has loaded, and
// --check-config at the data directory.
#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"
#include "config/config.h"

namespace holdfast::server {

// A bit for each of SELECT's numbers.
struct StoredDatabases {
  uint32_t with_keys = 0;
  uint32_t in_memory = 0;
  // Those in memory of which nothing tells whether an option or FLUSHDB MEMORY has put them there.
  uint32_t unexplained = 0;
};

// Refuses options that would hide keys, or leave a database in memory that may be meant to be
// durable.
Status CheckDatabases(const engine::Config& config, const StoredDatabases& stored);

// The refusal of a database of memory-databases that has keys on disk.
Status HasKeysOnDisk(uint32_t db);

// Reads a node's data directory as a start does, but changes and locks nothing. A server may be
// using it; then a file may vanish meanwhile, and another attempt succeed. Blocks on the disk.
Result<StoredDatabases> ReadStoredDatabases(const std::string& directory);

}  // namespace holdfast::server
