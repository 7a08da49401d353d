// A request over several partitions that another node leads: it runs there as a whole
// (dispatch/multi_partition.h).
//
//     client's node   MultiPartitionRun ──▶ ForwardMultiPartition ──lane of the first partition──┐
//     leading node    RunMultiPartitionForPeer ──▶ MultiPartitionRun ──▶ the reply, in force ◀───┘
//
// Loop thread of the core where the client, or the link to its node, is.
#pragma once

#include <absl/functional/any_invocable.h>

#include "dispatch/multi_partition.h"
#include "engine/client/client.h"
#include "request/peer_request.h"

namespace holdfast::engine {

class Core;

// Sends the request to the node that leads its first partition. `reply`: the client's place for the
// answer, if it has one already, by which a blocked request is known. `began_ms`: when it asked.
// `done` gets the answer, also when the client is gone by then. REQUIRES: everything that the
// client has asked before is answered.
void ForwardMultiPartition(Client* client, const MultiPartitionRequest& request,
                           const ReplyAddress& reply, int64_t began_ms,
                           absl::AnyInvocable<void(PeerReply)> done);

// Runs one of another node, which is known as `place`. The answer is PeerReply::NotColocated when
// this node doesn't lead all of it. It doesn't come by `done` when a blocked request ends in vain:
// then it goes to `place`.
void RunMultiPartitionForPeer(Core& core, const ReplyAddress& place, PeerRequest request,
                              absl::AnyInvocable<void(PeerReply)> done);

// Calls `done` when the clients' caches of this node have been told what changed in all of these
// partitions.
absl::AnyInvocable<void(PeerReply)> BehindCaches(Core* core, std::vector<uint32_t> partitions,
                                                 absl::AnyInvocable<void(PeerReply)> done);

// Has `done` get the request's whole outcome when it is in force, wherever it runs.
void AnswerAsToPeer(MultiPartitionRequest* request, absl::AnyInvocable<void(PeerReply)> done);

// Sets Once::provable_until_ms if an earlier attempt may be done. False: that time is over. The age
// of a request that waits for keys tells nothing of when the attempt was: its `commit_ms` counts.
bool LimitProofOfReceipt(const Core& core, MultiPartitionRequest* request, int64_t began_ms);

}  // namespace holdfast::engine
