// What a recovery takes of a node's logs: steps 2 and 3 of offline/recovery.h. Blocks on the disk:
// tools only, one thread.
#pragma once

#include <cstdint>
#include <set>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "offline/stopped_node.h"
#include "raft/types.h"
#include "storage/wal/wal.h"

namespace holdfast::offline {

// Ends each log with an entry of a new term, as the next leader would. By that the commit status of
// all that is missing is known, here and when the recovery has to run again. Returns the last entry
// of each log that is kept. `log` goes on with these. Adds the numbers of txn::LogEnds::Torn to
// `torn`.
Result<std::vector<raft::LogPosition>> EndLogs(StoppedNode* node, std::string_view mark,
                                               storage::WalWriter* log, std::set<uint32_t>* torn);
// Each store gets what is final of its log. REQUIRES: the logs are ended.
Status TakeWholeLogs(StoppedNode* node);
// The same for a group that is to be inherited from, up to where its log would be ended.
Status TakeLogOfParent(StoppedNode* node, uint32_t id);

}  // namespace holdfast::offline
