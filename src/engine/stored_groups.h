// What a node has on disk of its groups: the stores, and the log above them. Blocks on the disk:
// start-up, and tools that look at a stopped node.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "raft/types.h"
#include "request/slot_map.h"
#include "storage/identity.h"
#include "storage/store.h"
#include "storage/wal.h"

namespace holdfast::engine {

// In the order of SlotMap::groups.
struct StoredGroups {
  std::vector<std::unique_ptr<storage::Store>> stores;
  std::vector<raft::Restored> groups;
  storage::WalRecovery log;
};

// Where a partition's store is.
std::string StorePath(const storage::DataDirectory& directory, const SlotMap& map,
                      uint32_t partition);

// Opens the stores, which are created when missing, and reads the log. `factory_of` gives what
// opens a partition's store, and outlives the result. The error is that of the first store or
// segment which can't be read or isn't this node's, or tells what to do when the log has lost
// acknowledged writes that nobody else can replace.
Result<StoredGroups> OpenStoredGroups(
    storage::FileSystem* fs, const storage::DataDirectory& directory, const SlotMap& map,
    absl::FunctionRef<storage::StoreFactory*(const SlotMap::Row& row)> factory_of);

}  // namespace holdfast::engine
