// Requests whose keys are in several partitions: they run at one moment on all of them, as a
// transaction. Where one node leads them, that is near (partition/txn/local_txn.h); else far
// (dispatch/distributed.h).
//
//     RunMultiPartition ──▶ Visit ──▶ LocalTxn::Execute ──▶ answer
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
  std::vector<uint32_t> partitions;  // in rising order, each once
  std::vector<PeerCommand> commands;
  std::vector<WatchedKey> watched;  // ends the watches
  bool in_transaction = false;      // of MULTI
  std::optional<Once> once;
  // Of a client of another node; see dispatch/peer_multi_partition.h.
  struct OfPeer {
    Caller caller;
    ReplyAddress place;  // the request's name here
  };
  std::optional<OfPeer> of_peer;
  // A leader that vanished may have run it.
  bool may_be_done = false;
  std::optional<int64_t> commit_ms;  // monotonic: when, if that attempt ran distributed
  bool has_waited = false;           // see Caller
  // Of one that has waited for keys in a partition that has ended: the place of its reply, which
  // needs neither function below, and since when it waits (monotonic). Else 0.
  uint64_t slot = 0;
  int64_t began_ms = 0;
  // Gets one reply for each command. The partitions that the result waits for are in this
  // thread's hands.
  absl::AnyInvocable<void(Client* client, const LocalTxnResult& result,
                          std::vector<std::string> replies)>
      answer;
  // Gets the answer instead when another node has run it.
  absl::AnyInvocable<void(Client* client, PeerReply reply)> answer_late;

  bool may_block() const { return !in_transaction && commands[0].command->has(kBlocking); }
};

// Runs the request, here or at the node that leads its partitions, or far. The client's next
// request is taken when this one has run.
void RunMultiPartition(Client* client, MultiPartitionRequest request);
// The same for one command, whose reply goes to the client. Its arguments are copied only if it
// has to wait.
void RunMultiPartitionCommand(Client* client, const Command& command, Args args,
                              std::vector<uint32_t> partitions);

}  // namespace holdfast::engine
