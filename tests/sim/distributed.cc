#include "distributed.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/check.h"
#include "node.h"
#include "partition/run_request.h"
#include "partition/txn/coordinator.h"
#include "request/errors.h"

namespace holdfast::sim {
namespace {

using engine::PeerReply;
using engine::TxnAnswer;
using engine::TxnMessage;

constexpr uint64_t kTxnAnswerUs = 150'000;  // then a step, or its answer, counts as lost
constexpr uint64_t kTxnRetryUs = 20'000;
constexpr int64_t kTxnPatienceMs = 1000;

bool Commits(const TxnMessage& message) {
  const auto* const commit = std::get_if<engine::TxnCommit>(&message.step);
  return commit != nullptr && commit->writes();
}

}  // namespace

Distributed::Distributed(Node* node)
    : node_(node), rng_(node->options().seed), next_id_(rng_.Next()) {}

bool Distributed::Run(uint32_t db, const std::vector<Command>& commands, const std::string& once,
                      const engine::ReplyAddress& address, bool must) {
  if (!must && !rng_.Chance(1, 4)) return false;
  engine::Coordinator::Task task{.name = ++next_id_, .commands = {}};
  task.in_transaction = commands.size() > 1;
  for (const Command& command : commands) {
    const std::vector<std::string_view> args(command.begin(), command.end());
    if (!engine::MayRunDistributed(*RowOf(args))) return false;
    task.commands.push_back({RowOf(args), db, engine::OwnedArgs(args)});
  }
  std::vector<engine::Request> requests;
  for (const auto& one : task.commands) requests.push_back({one.command, one.args.args(), db});
  engine::Caller caller;
  engine::Once name;
  if (!once.empty() && NameRequest(requests, once, &name)) caller.once = &name;
  const auto run_after = [this](uint64_t ms, absl::AnyInvocable<void()> what) {
    later_[++next_id_] = std::move(what);
    node_->options().surroundings->After(ms * 1000, [id = next_id_](Node* node) {
      node->distributed()->later_.extract(id).mapped()();
    });
  };
  const auto answer = [node = node_, address](engine::Coordinator::Result result) {
    PeerReply& reply = result.reply;
    if (reply.may_be_done) reply = PeerReply::Error(engine::kInDoubt);
    const bool is_array = result.task.in_transaction && reply.error.empty();
    node->Deliver(address, is_array ? JoinReplies({}, reply.replies) : reply.TakeBytes());
  };
  const engine::TxnSetting setting{
      node_, &node_->map(), node_->revisions(), {kHashSeed}, run_after};
  std::make_shared<engine::Coordinator>(setting, std::move(task), caller, answer)->Start();
  return true;
}

// ---- At the sender

void Distributed::Send(uint32_t partition, TxnMessage message, Done done) {
  const uint64_t id = ++next_id_;
  Sent& sent = sent_[id];
  sent.request.id = id;
  sent.request.partition = partition;
  sent.request.type = engine::PeerRequestType::kDistributed;
  sent.request.txn = std::make_shared<const TxnMessage>(std::move(message));
  sent.done = std::move(done);
  sent.until_ms = node_->clock().MonotonicMs() + kTxnPatienceMs;
  Attempt(id);
}

void Distributed::Attempt(uint64_t id) {
  const auto it = sent_.find(id);
  if (it == sent_.end()) return;
  Sent& sent = it->second;
  // As dispatch/pass_on.cc.
  if (node_->map().IsSealed(sent.request.partition)) {
    return End(id, PeerReply::Bytes(engine::EncodeTxnAnswer({.verdict = TxnAnswer::Verdict::kNo})));
  }
  const raft::NodeId leader = node_->LeaderOf(sent.request.partition);
  if (leader == raft::kNoNode) return Again(id);
  Surroundings* const world = node_->options().surroundings;
  const auto take = [from = node_->options().id, bytes = engine::EncodePeerRequest(sent.request)](
                        Node* at) { at->distributed()->Take(from, bytes); };
  world->Call(leader, take);
  if (!Commits(*sent.request.txn) && rng_.Chance(1, 200)) world->Call(leader, take);
  world->After(kTxnAnswerUs, [id, attempt = ++sent.attempt](Node* node) {
    node->distributed()->Overdue(id, attempt);
  });
}

void Distributed::Overdue(uint64_t id, uint64_t attempt) {
  const auto it = sent_.find(id);
  if (it == sent_.end() || it->second.attempt != attempt) return;
  if (!Commits(*it->second.request.txn)) return Again(id);
  const bool says_no = node_->options().mutant == Mutant::kLostCommitIsAbort;
  End(id, PeerReply::Error(says_no ? engine::kTryAgain : engine::kInDoubt));
}

void Distributed::Again(uint64_t id) {
  const uint64_t attempt = ++sent_.at(id).attempt;
  node_->options().surroundings->After(1 + rng_.Below(kTxnRetryUs), [id, attempt](Node* node) {
    Distributed* const distributed = node->distributed();
    const auto it = distributed->sent_.find(id);
    if (it == distributed->sent_.end() || it->second.attempt != attempt) return;
    if (node->clock().MonotonicMs() < it->second.until_ms) return distributed->Attempt(id);
    distributed->End(id, PeerReply::Error(engine::kTryAgain));
  });
}

void Distributed::TakeReply(const std::string& bytes) {
  PeerReply reply;
  CHECK(engine::DecodePeerReply(bytes, &reply).ok());
  if (!sent_.contains(reply.id)) return;
  const uint64_t id = reply.id;
  reply.outcome == engine::PeerOutcome::kDone ? End(id, std::move(reply)) : Again(id);
}

void Distributed::End(uint64_t id, PeerReply reply) {
  auto sent = sent_.extract(id);
  Distort(*sent.mapped().request.txn, &reply);
  sent.mapped().done(std::move(reply));
}

// ---- At the partition's leader

void Distributed::Take(raft::NodeId from, const std::string& bytes) {
  engine::PeerRequest request;
  CHECK(engine::DecodePeerRequest(bytes, &request).ok());
  engine::Partition* const partition = node_->partition(request.partition);
  const std::string name = std::to_string(request.txn->id.first);
  const engine::Origin origin{{0, from, request.id}, name};
  if (engine::Admission admission = partition->participant().Admit(origin, *request.txn);
      admission.waits()) {
    return partition->Hold(std::move(admission),
                           {origin.place, [this, from, bytes] { Take(from, bytes); }});
  }
  const auto answer = [node = node_, from, id = request.id](PeerReply reply) {
    reply.id = id;
    node->options().surroundings->Call(from, [encoded = engine::EncodePeerReply(reply)](Node* at) {
      at->distributed()->TakeReply(encoded);
    });
  };
  if (!partition->ready()) {
    PeerReply refusal;
    refusal.outcome = engine::PeerOutcome::kNotLeader;
    return answer(std::move(refusal));
  }
  const Mutant mutant = node_->options().mutant;
  const auto yes = [&] { answer(PeerReply::Bytes(engine::EncodeTxnAnswer({}))); };
  if (IsSkipped(*request.txn)) return yes();
  const bool is_early = (mutant == Mutant::kPreparedEarly &&
                         std::holds_alternative<engine::TxnPrepare>(request.txn->step)) ||
                        (mutant == Mutant::kCommitsEarly && Commits(*request.txn));
  if (is_early && partition->latches().Find(request.txn->id) != nullptr) yes();
  engine::RunRequest(partition, request, origin, answer);
}

// ---- Mutants

bool Distributed::IsSkipped(const TxnMessage& message) const {
  // What the primary tells is of no attempt.
  return node_->options().mutant == Mutant::kForgottenEarly && message.id.second == 0;
}

void Distributed::Distort(const TxnMessage& message, PeerReply* reply) const {
  std::optional<TxnAnswer> answer = engine::TxnAnswerIn(*reply);
  if (!answer.has_value()) return;
  const Mutant mutant = node_->options().mutant;
  const bool is_no = answer->verdict == TxnAnswer::Verdict::kNo;
  const bool only_reads =
      std::holds_alternative<engine::TxnCommit>(message.step) && !Commits(message);
  if ((mutant == Mutant::kReadsNotLatched && is_no && only_reads) ||
      (mutant == Mutant::kPreparedUnlatched && is_no &&
       std::holds_alternative<engine::TxnPrepare>(message.step))) {
    answer->verdict = TxnAnswer::Verdict::kYes;
  } else if (mutant == Mutant::kPendingIsAbort && answer->verdict == TxnAnswer::Verdict::kTaken &&
             std::holds_alternative<engine::TxnCheck>(message.step)) {
    answer->verdict = TxnAnswer::Verdict::kNo;
  }
  reply->replies[0] = engine::EncodeTxnAnswer(*answer);
}

}  // namespace holdfast::sim
