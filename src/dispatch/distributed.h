// A request over several partitions (dispatch/multi_partition.h) whose leaders are on several
// nodes, and stay there: the client's core runs it as a distributed transaction
// (partition/txn/coordinator.h).
//
// Loop thread of the client's core.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>

#include "dispatch/multi_partition.h"

namespace holdfast::engine {

// Whether all members know distributed transactions, and nothing in the request is known to need
// one node.
bool MayRunDistributed(const Core& core, const MultiPartitionRequest& request);
// Whether it runs near if one node leads its partitions. Where their voters differ, it does so only
// if it has to: one partition without a majority would stop the others' logs. `needs_one_node`: a
// far run has said so.
bool MayRunLocal(const Core& core, const MultiPartitionRequest& request, bool needs_one_node);
// Whether it may wait for keys of a database in memory, which no far run can.
bool WaitsInMemory(const Core& core, const MultiPartitionRequest& request);
// Then a far run would hold its other keys while it waits. Of scripts, only declared keys count.
bool NamesKeyWithoutLeader(const Core& core, const MultiPartitionRequest& request);

// `done` gets the reply, later. PeerReply::NotColocated: the request may run again, as it is then;
// with `needs_one_node` not far. `place`: of the client's reply. `began_ms`: when it asked;
// monotonic. REQUIRES: MayRunDistributed; `request` lives as long as `done`.
void RunDistributed(Client* client, MultiPartitionRequest* request, const ReplyAddress& place,
                    int64_t began_ms,
                    absl::AnyInvocable<void(PeerReply reply, bool needs_one_node)> done);

}  // namespace holdfast::engine
