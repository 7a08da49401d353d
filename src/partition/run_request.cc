#include "partition/run_request.h"

#include <memory>
#include <utility>

#include "base/check.h"
#include "partition/reply/gate_waiters.h"

namespace holdfast::engine {
namespace {

using Done = absl::AnyInvocable<void(PeerReply)>;

// Answers when the request has run, and its gate is open or lost.
void AnswerRouter(Partition* partition, const RetryState::Kind& kind, const ExecResult& result,
                  PeerReply&& reply, const Origin& origin, ReplyObserver* observer, Done done) {
  CHECK(result.repeat != Repeat::kOnAllPartitions);
  if (result.repeat == Repeat::kAtNextLeader) return done(PeerReply::Back(PeerOutcome::kNotLeader));
  reply.is_idle = kind.is_named && !result.is_write;
  if (observer != nullptr) {
    observer->OnReplyMade(origin, reply.ReplyBytes(),
                          !result.is_write && MayLackReceipt(kind, reply));
  }
  partition->WaitAt(result.gate, std::make_unique<ReplyWaiter>(std::move(reply), result.is_write,
                                                               kind, std::move(done)));
}

void RunCommands(Partition* partition, const PeerRequest& request, const Origin& origin,
                 ReplyObserver* observer, Done done) {
  if (request.in_doubt) {
    const std::string_view why = partition->waits().TakeMarked(request.author, request.waited_ms);
    if (!why.empty()) return done(PeerReply::Error(why));
  }
  const RetryState::Kind kind = RetryState::Kind::Of(request);
  const uint64_t before_ns = partition->load().ns;
  std::vector<std::string> replies;
  const ExecResult result = [&] {
    if (request.IsCommand()) {
      const PeerCommand& one = request.commands[0];
      return partition->Execute({one.command, one.args.args(), one.db}, request.MakeCaller(),
                                origin.place, &replies.emplace_back());
    }
    std::vector<Request> requests;
    requests.reserve(request.commands.size());
    for (const PeerCommand& one : request.commands) {
      requests.push_back({one.command, one.args.args(), one.db});
    }
    return partition->ExecuteTransaction(requests, request.MakeCaller(), request.watched, &replies);
  }();
  if (result.blocked) return;
  for (const WatchedKey& key : request.watched) partition->Unwatch(key.db, key.key);
  if (result.suspended) {
    auto answer = [partition, kind, place = origin.place, address = std::string(origin.address),
                   asks_reads = request.asks_reads, observer, done = std::move(done)](
                      const ExecResult& ended, std::vector<std::string> late) mutable {
      PeerReply reply = OutcomeOf(ended, std::move(late));
      reply.read_nothing = asks_reads && ended.read_nothing;
      AnswerRouter(partition, kind, ended, std::move(reply), {place, address}, observer,
                   std::move(done));
    };
    return partition->runs().WhenOver(std::move(answer), &origin);
  }
  PeerReply reply = OutcomeOf(result, std::move(replies));
  reply.read_nothing = request.asks_reads && result.read_nothing;
  reply.took_ns = static_cast<int64_t>(partition->load().ns - before_ns);
  AnswerRouter(partition, kind, result, std::move(reply), origin, observer, std::move(done));
}

}  // namespace

PeerReply OutcomeOf(const ExecResult& result, std::vector<std::string> replies) {
  PeerReply outcome;
  outcome.replies = std::move(replies);
  outcome.executed = result.executed;
  outcome.refused = !result.refusal.empty();
  outcome.too_long = result.too_long;
  outcome.reads = result.reads;
  if (outcome.refused) {
    outcome.error = result.refusal;
  } else if (!result.guard_error.empty()) {
    outcome.error = result.guard_error;
  }
  return outcome;
}

void RunRequest(Partition* partition, const PeerRequest& request, const Origin& origin,
                ReplyObserver* observer, Done done) {
  CHECK(partition->ready());
  switch (request.type) {
    case PeerRequestType::kCommand:
    case PeerRequestType::kTransaction:
      RunCommands(partition, request, origin, observer, std::move(done));
      return;
    case PeerRequestType::kWatch: {
      // EXEC compares the revisions where the keys are watched, so it needs no read round.
      PeerReply reply;
      for (const WatchedKey& key : request.watched) {
        reply.revisions.push_back(partition->Watch(key.db, key.key));
      }
      partition->WaitAt(partition->GateOfWatch(request.watched),
                        std::make_unique<ReplyWaiter>(std::move(reply), /*is_write=*/false,
                                                      RetryState::Kind(), std::move(done)));
      return;
    }
    case PeerRequestType::kUnwatch:
      for (const WatchedKey& key : request.watched) partition->Unwatch(key.db, key.key);
      done(PeerReply());
      return;
    case PeerRequestType::kDistributed:
      partition->participant().Take(request, std::move(done));
      return;
    case PeerRequestType::kMultiPartitionCommand:
    case PeerRequestType::kMultiPartitionExec:
      // It was on its way to another node, and leadership came here.
      done(PeerReply::GivenBack());
      return;
    case PeerRequestType::kHandover:
      CHECK_MSG(false, "a request for a follower");
  }
}

}  // namespace holdfast::engine
