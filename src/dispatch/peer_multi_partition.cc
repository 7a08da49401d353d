#include "dispatch/peer_multi_partition.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "dispatch/finality.h"
#include "engine/client/client_request.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "partition/wait/served_requests.h"
#include "request/errors.h"

namespace holdfast::engine {
namespace {

// Stands for a client of another node while its request runs.
class PeerClient final : public Client {
 public:
  PeerClient(Core* the_core, PeerRequest request)
      : Client(the_core, the_core->engine().NextClientId()), request_(std::move(request)) {
    protocol = request_.protocol;
    authenticated = true;
  }
  const PeerRequest& request() const { return request_; }

  // ---- Client: it has neither a socket nor replies that wait in a queue.
  void Flush() override {}
  void Close(std::string_view) override {}
  void Resume() override {}
  size_t input_bytes() const override { return request_.MemoryBytes(); }
  size_t output_bytes() const override { return 0; }

 private:
  const PeerRequest request_;
};

using Done = absl::AnyInvocable<void(PeerReply)>;

}  // namespace

Done AfterCaches(Core* core, std::vector<uint32_t> partitions, Done done) {
  return
      [core, partitions = std::move(partitions), done = std::move(done)](PeerReply reply) mutable {
        if (partitions.empty()) return done(std::move(reply));
        const uint32_t partition = partitions.back();
        partitions.pop_back();
        core->forwarding().CatchUp(
            partition, [next = AfterCaches(core, std::move(partitions), std::move(done)),
                        reply = std::move(reply)]() mutable { next(std::move(reply)); });
      };
}

void ForwardMultiPartition(Client* client, const MultiPartitionRequest& request,
                           const ReplyAddress& reply, int64_t began_ms, Done done) {
  Core* const core = client->core;
  std::unique_ptr<Routed> routed =
      MakeRouted(*client, request.partitions.front(),
                 request.in_transaction ? PeerRequestType::kMultiPartitionExec
                                        : PeerRequestType::kMultiPartitionCommand);
  PeerRequest& sent = routed->request;
  sent.once = request.once;
  sent.has_waited = request.has_waited;
  for (const PeerCommand& one : request.commands) {
    const Command* command = one.command;
    OwnedArgs args(one.args.args());
    if (command->forward != nullptr) {
      const std::string_view error = command->forward(*core, &command, &args);
      // In a transaction it is left to that node: a script may be known there.
      if (!error.empty() && !request.in_transaction) return done(PeerReply::Error(error));
    }
    if (RunsScript(*command)) {
      sent.functions_revision = core->engine().counters().functions_revision.load();
    }
    routed->is_write |= command->may_write();
    sent.commands.push_back({command, one.db, std::move(args)});
  }
  sent.watched = request.watched;
  routed->reply = reply;
  routed->began_ms = began_ms;
  if (request.in_transaction) {
    routed->repeatable = request.once.has_value();
    if (request.once.has_value()) routed->repeat_for_ms = request.once->keep_ms;
  } else {
    routed->blocking = sent.commands[0].command->has(kBlocking);
    AllowRepeating(*sent.commands[0].command, sent.commands[0].args.args(), routed.get());
    if (routed->blocking && routed->is_write && request.may_be_done) {
      sent.in_doubt = true;
      routed->doubt_ends_ms = core->clock().MonotonicMs() + ServedRequests::kAskAgainMs;
    }
  }
  // See Forwarding::Answer, which knows of the first partition only.
  const bool tells_caches =
      routed->is_write && core->engine().counters().tracking_clients.load() > 0;
  if (tells_caches) done = AfterCaches(core, request.partitions, std::move(done));
  routed->answer = std::move(done);
  core->router().Submit(std::move(routed));
}

void AnswerAsToPeer(MultiPartitionRequest* request, Done done) {
  auto answer = std::make_shared<Done>(std::move(done));
  request->answer = [answer](Client* owner, const ExecResult& result,
                             std::vector<std::string> replies) {
    PeerReply reply;
    reply.executed = result.executed;
    reply.refused = !result.refusal.empty();
    reply.error = reply.refused ? std::string(result.refusal) : result.guard_error;
    reply.replies = std::move(replies);
    if (reply.refused) return (*answer)(std::move(reply));
    WhenFinal(owner, result,
              [answer, is_write = result.is_write, reply = std::move(reply)](
                  Client*, std::string_view error) mutable {
                if (!error.empty()) {
                  reply = is_write ? PeerReply::Error(error) : PeerReply::NotColocated();
                }
                (*answer)(std::move(reply));
              });
  };
  request->answer_late = [answer](Client*, PeerReply reply) { (*answer)(std::move(reply)); };
}

void RunMultiPartitionForPeer(Core& core, const ReplyAddress& place, PeerRequest request,
                              Done done) {
  auto owned = std::make_unique<PeerClient>(&core, std::move(request));
  PeerClient* const client = owned.get();
  const PeerRequest& asked = client->request();
  MultiPartitionRequest txn;
  for (const PeerCommand& one : asked.commands) {
    txn.commands.push_back({one.command, one.db, OwnedArgs(one.args.args())});
  }
  txn.watched = asked.watched;
  txn.partitions = PartitionsOf(core, txn.commands, txn.watched);
  txn.in_transaction = asked.type == PeerRequestType::kMultiPartitionExec;
  txn.once = asked.once;
  txn.of_peer = MultiPartitionRequest::OfPeer{asked.MakeCaller(), place};
  txn.may_be_done = asked.in_doubt;
  auto end = [&core, place, doubts = asked.in_doubt,
              done = std::move(done)](PeerReply reply) mutable {
    // A doubt that has come up here doesn't travel with the reply.
    if (reply.IsNotColocated() && reply.may_be_done && !doubts) reply = PeerReply::Error(kInDoubt);
    done(std::move(reply));
    core.Post(core.number(), [&core, place] { core.EndPeerClient(place); });
  };
  AnswerAsToPeer(&txn, std::move(end));
  core.KeepPeerClient(place, {std::move(owned), asked.partition, nullptr});
  RunMultiPartition(client, std::move(txn));
}

bool LimitProofOfReceipt(const Core& core, MultiPartitionRequest* request, int64_t began_ms) {
  if (!request->once.has_value()) return true;
  Once& once = *request->once;
  if (!request->may_be_done) {
    // Another node's request has brought its limit along.
    if (!request->of_peer.has_value()) once.provable_until_ms = 0;
    return true;
  }
  const std::optional<int64_t> since_ms = request->may_block() ? request->commit_ms : began_ms;
  if (since_ms.has_value()) LimitProof(*since_ms + once.keep_ms, &once);
  return once.provable_until_ms == 0 || core.clock().MonotonicMs() < once.provable_until_ms;
}

}  // namespace holdfast::engine
