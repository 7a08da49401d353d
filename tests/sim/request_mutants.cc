#include "request_mutants.h"

#include <memory>
#include <utility>

#include "base/check.h"
#include "request/errors.h"

namespace holdfast::sim {
namespace {

using engine::PeerReply;
using engine::TxnAnswer;

PeerReply AnswerWith(TxnAnswer::Verdict verdict) {
  return PeerReply::Bytes(engine::EncodeTxnAnswer({.verdict = verdict}));
}

void DistortRequest(Mutant mutant, engine::PeerRequest* request) {
  if (mutant == Mutant::kMarkNotAsked) request->in_doubt = false;
  if (mutant == Mutant::kLimitNotSent) request->once_limit.reset();
  if (mutant == Mutant::kEpochsIgnored) request->epoch = request->id;
}

}  // namespace

std::string DistortItem(Mutant mutant, transport::ItemKind kind, std::string_view bytes) {
  const bool is_distorted =
      kind == transport::ItemKind::kRequest || kind == transport::ItemKind::kReply;
  if (!IsOfRetries(mutant) || !is_distorted) return std::string(bytes);
  if (kind == transport::ItemKind::kReply) {
    PeerReply reply;
    CHECK(engine::DecodePeerReply(bytes, &reply).ok());
    if (mutant == Mutant::kProposedAsNotRun && reply.outcome == engine::PeerOutcome::kLostRead) {
      reply.outcome = engine::PeerOutcome::kNotLeader;
    }
    if (mutant == Mutant::kSeriesLostAsNotRun && engine::Delegations::Owns(reply.id) &&
        engine::SaysInDoubt(reply.error)) {
      reply.error = engine::kTryAgain;
    }
    return engine::EncodePeerReply(reply);
  }
  if (engine::IsSeries(bytes)) {
    std::vector<engine::PeerRequest> requests;
    CHECK(engine::DecodeSeries(bytes, &requests).ok());
    if (mutant == Mutant::kSeriesReordered && requests.size() > 1) {
      std::swap(requests.back(), requests[requests.size() - 2]);
    }
    std::string series;
    for (engine::PeerRequest& request : requests) {
      DistortRequest(mutant, &request);
      engine::AppendToSeries(&series, request);
    }
    return series;
  }
  engine::PeerRequest request;
  CHECK(engine::DecodePeerRequest(bytes, &request).ok());
  DistortRequest(mutant, &request);
  return engine::EncodePeerRequest(request);
}

void DistortOperation(Mutant mutant, engine::Operation* operation) {
  engine::RetryState::Kind kind = operation->retry.kind();
  const Mutant repeats = !kind.has_receipt                       ? Mutant::kLostWriteRepeated
                         : kind.blocks                           ? Mutant::kLateWaiterRepeated
                         : operation->request.IsMultiPartition() ? Mutant::kLateTransactionRepeated
                                                                 : Mutant::kLateWriteRepeated;
  if (mutant != repeats) return;
  kind.repeat_for_ms = engine::kKeepOnceMs;
  const int64_t attempt_ms = operation->retry.attempt_ms();
  operation->retry = engine::RetryState(kind, operation->retry.began_ms());
  operation->retry.Begin(attempt_ms, &operation->request);
}

engine::Gate DistortGate(Mutant mutant, const engine::ExecResult& result) {
  engine::Gate gate = result.gate;
  if (mutant == Mutant::kGatesAtPropose && result.is_write) gate.index = 0;
  if (mutant == Mutant::kReadsNotConfirmed) gate.round = 0;
  if (mutant == Mutant::kRoundReused && gate.round > 0) gate.round -= 1;
  if (mutant == Mutant::kReadsUncommitted && !result.is_write) gate.index = 0;
  if (mutant == Mutant::kBytesNotCompared && gate.point.is_set()) gate.point.bytes = 0;
  if (mutant == Mutant::kTermNotCompared && gate.point.is_set()) gate.point.index = 1;
  return gate;
}

void SendDistorted(Mutant mutant, engine::Forwarding* forwarding, uint32_t partition,
                   engine::TxnMessage message, engine::Forwarding::Done done) {
  using Verdict = TxnAnswer::Verdict;
  if (auto* const latch = std::get_if<engine::TxnLatch>(&message.step);
      mutant == Mutant::kSharedReceiptsNotAsked && latch != nullptr && latch->more.has_value() &&
      latch->more->receipts.size() > 1) {
    latch->more->receipts.resize(1);
  }
  auto* const commit = std::get_if<engine::TxnCommit>(&message.step);
  if (mutant == Mutant::kMemberNotNoted && commit != nullptr) commit->notes.clear();
  const bool commits = commit != nullptr && commit->writes();
  const bool prepares = std::holds_alternative<engine::TxnPrepare>(message.step);
  const bool ignores_no = (mutant == Mutant::kReadsNotLatched && commit != nullptr && !commits) ||
                          (mutant == Mutant::kPreparedUnlatched && prepares);
  const bool is_impatient =
      mutant == Mutant::kPendingIsAbort && std::holds_alternative<engine::TxnCheck>(message.step);
  // Only the first answer counts.
  const auto take =
      [=, first = std::make_shared<engine::Forwarding::Done>(std::move(done))](PeerReply reply) {
        if (const std::optional<TxnAnswer> answer = engine::TxnAnswerIn(reply)) {
          if (ignores_no && answer->verdict == Verdict::kNo) reply = AnswerWith(Verdict::kYes);
          if (is_impatient && answer->verdict == Verdict::kTaken) reply = AnswerWith(Verdict::kNo);
        } else if (mutant == Mutant::kLostCommitIsAbort) {
          reply = PeerReply::Error(engine::kTryAgain);
        }
        if (*first != nullptr) std::exchange(*first, nullptr)(std::move(reply));
      };
  // What the primary tells the others is of no attempt.
  const bool is_skipped = mutant == Mutant::kForgottenEarly && message.id.second == 0;
  if (is_skipped || (mutant == Mutant::kPreparedEarly && prepares) ||
      (mutant == Mutant::kCommitsEarly && commits)) {
    forwarding->host().RunAfter(5, [take] { take(AnswerWith(Verdict::kYes)); });
  }
  if (!is_skipped) forwarding->SendTxnMessage(partition, std::move(message), take);
}

}  // namespace holdfast::sim
