#include "partition/run_request.h"

#include <memory>
#include <utility>

#include "base/check.h"
#include "partition/reply/gate_waiters.h"
#include "request/errors.h"

namespace holdfast::engine {
namespace {

using Done = absl::AnyInvocable<void(PeerReply)>;

// The router sends the request to the next leader.
PeerReply NotExecuted() {
  PeerReply reply;
  reply.outcome = PeerOutcome::kNotLeader;
  return reply;
}

void RunOne(Partition* partition, const PeerRequest& request, const Origin& origin, Done done) {
  if (request.in_doubt && !partition->waits().MayServeAgain(request.author, request.waited_ms)) {
    done(PeerReply::Error(kInDoubt));
    return;
  }
  const PeerCommand& one = request.commands[0];
  const bool repeatable =
      request.once.has_value() || SafeToRepeatMs(*one.command, one.args.args()) > 0;
  std::string bytes;
  const uint64_t before_ns = partition->load().ns;
  const ExecResult result = partition->Execute({one.command, one.args.args(), one.db},
                                               request.MakeCaller(), origin.place, &bytes);
  if (result.blocked) return;
  if (result.suspended) {
    partition->runs().WhenOver(
        [partition, may_write = one.command->may_write(), repeatable, done = std::move(done)](
            const ExecResult& ended, std::vector<std::string> replies) mutable {
          if (!ended.refusal.empty()) {
            done(ended.may_repeat ? NotExecuted() : PeerReply::Error(ended.refusal));
            return;
          }
          PeerReply late = PeerReply::Bytes(std::move(replies[0]));
          late.too_long = ended.too_long;
          partition->WaitAt(
              ended.gate, std::make_unique<ReplyWaiter>(std::move(late), ended.is_write, may_write,
                                                        repeatable, std::move(done)));
        },
        &origin);
    return;
  }
  PeerReply reply = PeerReply::Bytes(std::move(bytes));
  reply.read_nothing = request.asks_reads && result.read_nothing;
  reply.too_long = result.too_long;
  reply.took_ns = static_cast<int64_t>(partition->load().ns - before_ns);
  partition->WaitAt(result.gate, std::make_unique<ReplyWaiter>(std::move(reply), result.is_write,
                                                               one.command->may_write(), repeatable,
                                                               std::move(done)));
}

void RunAll(Partition* partition, const PeerRequest& request, const Origin& origin, Done done) {
  std::vector<Request> requests;
  bool may_write = false;
  for (const PeerCommand& one : request.commands) {
    requests.push_back({one.command, one.args.args(), one.db});
    may_write |= one.command->may_write();
  }
  std::vector<std::string> answers;
  const ExecResult result =
      partition->ExecuteTransaction(requests, request.MakeCaller(), request.watched, &answers);
  for (const WatchedKey& key : request.watched) partition->Unwatch(key.db, key.key);
  if (result.suspended) {
    partition->runs().WhenOver(
        [partition, may_write, repeatable = request.once.has_value(), done = std::move(done)](
            const ExecResult& ended, std::vector<std::string> replies) mutable {
          if (ended.may_repeat) {
            done(NotExecuted());
            return;
          }
          PeerReply late = TransactionOutcome(ended, std::move(replies));
          partition->WaitAt(
              ended.gate, std::make_unique<ReplyWaiter>(std::move(late), ended.is_write, may_write,
                                                        repeatable, std::move(done)));
        },
        &origin);
    return;
  }
  PeerReply reply = TransactionOutcome(result, std::move(answers));
  partition->WaitAt(result.gate,
                    std::make_unique<ReplyWaiter>(std::move(reply), result.is_write, may_write,
                                                  request.once.has_value(), std::move(done)));
}

}  // namespace

PeerReply TransactionOutcome(const ExecResult& result, std::vector<std::string> replies) {
  PeerReply outcome;
  outcome.replies = std::move(replies);
  outcome.executed = result.executed;
  outcome.refused = !result.refusal.empty();
  outcome.error = outcome.refused ? std::string(result.refusal) : result.guard_error;
  return outcome;
}

void RunRequest(Partition* partition, const PeerRequest& request, const Origin& origin, Done done) {
  CHECK(partition->ready());
  switch (request.type) {
    case PeerRequestType::kCommand:
      RunOne(partition, request, origin, std::move(done));
      return;
    case PeerRequestType::kTransaction:
      RunAll(partition, request, origin, std::move(done));
      return;
    case PeerRequestType::kWatch: {
      // EXEC compares the revisions where the keys are watched, so nothing has to be confirmed.
      PeerReply reply;
      for (const WatchedKey& key : request.watched) {
        reply.revisions.push_back(partition->Watch(key.db, key.key));
      }
      done(std::move(reply));
      return;
    }
    case PeerRequestType::kUnwatch:
      for (const WatchedKey& key : request.watched) partition->Unwatch(key.db, key.key);
      done(PeerReply());
      return;
    case PeerRequestType::kDistributed:
      partition->participant().Take(*request.txn, std::move(done));
      return;
    case PeerRequestType::kMultiPartitionCommand:
    case PeerRequestType::kMultiPartitionExec:
      // It was on its way to another node, and leadership came here.
      done(PeerReply::NotColocated());
      return;
  }
}

}  // namespace holdfast::engine
