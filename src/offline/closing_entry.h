// The effects of the entry with which a recovery ends a group's log. They are made from one copy's
// store, and fit all equal copies. Blocks on the disk: tools only, one thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/status.h"
#include "data/store/record.h"
#include "offline/recovery.h"
#include "storage/store/store.h"

namespace holdfast::offline {

// A partition is sealed no more, and goes on with `databases`. Sequences that may be behind
// leave `leap` numbers out.
Result<std::string> ClosePartition(storage::Store* store, const RecoveredGroup& group,
                                   const data::DatabaseMap& databases, uint64_t leap,
                                   Recovery* recovery);

// The meta group forgets the old cluster: `members` are its only nodes, and the members of groups
// are reported anew. Each member has its address there, or an empty one if that stays.
Result<std::string> CloseMeta(storage::Store* store,
                              const std::map<raft::NodeId, std::string>& members,
                              const RecoveryOptions& options, Recovery* recovery);

}  // namespace holdfast::offline
