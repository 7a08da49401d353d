// Forwarding of a multi-partition request (dispatch/multi_partition.h) to the node that leads all
// its partitions, where it runs as a whole.
//
//     client's node   MultiPartitionRun ──▶ ForwardMultiPartition ──lane of the first partition──┐
//                   ┌────────────────────────────────────────────────────────────────────────────┘
//     leading node  └▶ RunMultiPartitionForPeer ──▶ MultiPartitionRun ──▶ the reply, once final
//
// Loop thread of the core that has the client, or the link to the client's node.
#pragma once

#include <absl/functional/any_invocable.h>

#include "dispatch/multi_partition.h"
#include "engine/client/client.h"
#include "request/peer_request.h"

namespace holdfast::engine {

class Core;

// Sends the request to the node that leads its first partition. `reply`: the address of the
// client's reply, if one is reserved; it identifies a blocked request. `began_ms`: when the client
// asked; monotonic. `done` gets the answer, even if the client is gone by then. REQUIRES: all
// earlier requests of the client are answered.
void ForwardMultiPartition(Client* client, const MultiPartitionRequest& request,
                           const ReplyAddress& reply, int64_t began_ms,
                           absl::AnyInvocable<void(PeerReply)> done);

// Runs a request that another node has forwarded, under the address `place`. `done` gets the
// answer, which is PeerReply::NotColocated if this node doesn't lead all the partitions. When a
// blocked request times out, its answer goes to `place` instead.
void RunMultiPartitionForPeer(Core& core, const ReplyAddress& place, PeerRequest request,
                              absl::AnyInvocable<void(PeerReply)> done);

// Wraps `done`, so that it is called only after this node's caching clients have been told of the
// changes in all these partitions.
absl::AnyInvocable<void(PeerReply)> AfterCaches(Core* core, std::vector<uint32_t> partitions,
                                                absl::AnyInvocable<void(PeerReply)> done);

// Sets the request's callbacks, so that `done` gets its whole outcome once that is final, wherever
// the request runs.
void AnswerAsToPeer(MultiPartitionRequest* request, absl::AnyInvocable<void(PeerReply)> done);

// Sets Once::provable_until_ms if an earlier attempt may have run, and returns false if that time
// is over. The time counts from `began_ms`. For a blocking request it counts from `commit_ms`,
// since such a request's age says nothing about the time of the attempt.
bool LimitProofOfReceipt(const Core& core, MultiPartitionRequest* request, int64_t began_ms);

}  // namespace holdfast::engine
