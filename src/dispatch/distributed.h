// Starts a multi-partition request (dispatch/multi_partition.h) as a distributed transaction, when
// its leaders are on several nodes and stay there. The client's core is the coordinator
// (partition/txn/coordinator.h).
//
// Loop thread of the client's core.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>

#include "dispatch/multi_partition.h"

namespace holdfast::engine {

// Whether all members support distributed transactions, and nothing in the request is known to need
// colocated leaders.
bool MayRunDistributed(const Core& core, const MultiPartitionRequest& request);
// Whether the request runs as a local transaction once one node leads its partitions. Where their
// voters differ it does so only if it has to, since one partition without a majority would stop the
// others' logs. `needs_one_node`: a distributed attempt has found that it has to.
bool MayRunLocal(const Core& core, const MultiPartitionRequest& request, bool needs_one_node);
// Whether the request may block on keys of a database in memory, which a distributed transaction
// can't.
bool WaitsInMemory(const Core& core, const MultiPartitionRequest& request);
// Whether a key of the request has no leader. A distributed transaction would keep its other keys
// latched while it waits for one. Of a script, only the declared keys count.
bool NamesKeyWithoutLeader(const Core& core, const MultiPartitionRequest& request);

// Runs the request, and calls `done` later with the reply. After PeerReply::NotColocated the
// updated `*request` may run again, but with `needs_one_node` not as a distributed transaction.
// `place`: the address of the client's reply. `began_ms`: when the client asked; monotonic.
// REQUIRES: MayRunDistributed; `request` lives as long as `done`.
void RunDistributed(Client* client, MultiPartitionRequest* request, const ReplyAddress& place,
                    int64_t began_ms,
                    absl::AnyInvocable<void(PeerReply reply, bool needs_one_node)> done);

}  // namespace holdfast::engine
