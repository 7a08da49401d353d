// The file in which a standby notes how recent its copies are, for the report of a recovery
// (cluster/standby/lag_gauge.h writes it).
//
//   format(1) | pairs of group id and time, as base/fields.h writes a vector | u64 Hash64 of these
//
// Both functions block on the disk.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/status.h"
#include "storage/fs/file_system.h"

namespace holdfast::engine {

// In the data directory.
inline constexpr std::string_view kCaughtUpFile = "caught-up";

// By group id, the wall time in ms before which every acknowledged write is in this node's log or
// store. A recovery may cut a log back to the earliest time of all partitions (txn/log_ends.h).
// Empty without the file; Corruption if it is damaged.
Result<std::map<uint32_t, int64_t>> ReadCaughtUp(storage::FileSystem* fs,
                                                 const std::string& directory);
// Without `times`, removes the file.
Status WriteCaughtUp(storage::FileSystem* fs, const std::string& directory,
                     const std::map<uint32_t, int64_t>& times);

}  // namespace holdfast::engine
