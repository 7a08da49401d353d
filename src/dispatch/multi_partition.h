// Multi-partition requests, which run atomically on all the partitions of their keys. Such a
// request is a local transaction if one node leads these partitions (partition/txn/local_txn.h),
// and else a distributed transaction (dispatch/distributed.h).
//
//     RunMultiPartition ──▶ CoreLock ──▶ ExecuteTransaction ──▶ answer
//         │ ▲
//         └─┘ waits while an earlier request of the client is on its way to another core, while a
//             script runs in one of the partitions, or until values are in memory
//
// Loop thread of the client's core.
#pragma once

#include <absl/functional/any_invocable.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "dispatch/destination.h"
#include "engine/client/client.h"
#include "partition/txn/local_txn.h"
#include "request/once.h"
#include "request/peer_request.h"

namespace holdfast::engine {

class Engine;

struct MultiPartitionRequest {
  std::vector<uint32_t> partitions;  // ids in rising order, without duplicates
  std::vector<PeerCommand> commands;
  std::vector<WatchedKey> watched;  // the request ends these watches
  bool in_transaction = false;      // the commands are those of MULTI
  std::optional<Once> once;
  // The origin of a request that another node has forwarded; see dispatch/peer_multi_partition.h.
  struct OfPeer {
    Caller caller;
    ReplyAddress place;  // the request's address on this node
  };
  std::optional<OfPeer> of_peer;
  // Whether a lost leader may have run the request.
  bool may_be_done = false;
  // When that attempt sent its commit, if it was distributed; monotonic.
  std::optional<int64_t> commit_ms;
  bool has_waited = false;  // see Caller
  // For a request that was blocked in a partition which is now sealed: the place of its reply,
  // which makes `answer` and `answer_late` unnecessary, and when its wait began (monotonic). Both
  // are 0 for other requests.
  uint64_t slot = 0;
  int64_t began_ms = 0;
  // Gets one reply for each command. Called under the core locks of the partitions whose gates the
  // result waits for.
  absl::AnyInvocable<void(Client* client, const ExecResult& result,
                          std::vector<std::string> replies)>
      answer;
  // Gets the reply instead of `answer` when the request didn't run here as a local transaction.
  absl::AnyInvocable<void(Client* client, PeerReply reply)> answer_late;

  bool may_block() const { return !in_transaction && commands[0].command->has(kBlocking); }
};

// Runs the request: here, at the node that leads its partitions, or as a distributed transaction.
// The client's next request waits until this one has run.
void RunMultiPartition(Client* client, MultiPartitionRequest request);
// RunMultiPartition for one command, whose reply goes to the client. `args` are copied only if the
// command has to wait.
void RunMultiPartitionCommand(Client* client, const Command& command, Args args,
                              std::vector<uint32_t> partitions);

}  // namespace holdfast::engine
