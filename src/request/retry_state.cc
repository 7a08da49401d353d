#include "request/retry_state.h"

#include <algorithm>
#include <utility>

#include "request/errors.h"
#include "request/txn_message.h"

namespace holdfast::engine {

Attempted AttemptedOf(const PeerReply& reply) {
  if (!reply.executed) return Attempted::kWaited;
  if (reply.outcome == PeerOutcome::kUndone) return Attempted::kUndone;
  return reply.outcome == PeerOutcome::kLostRead ? Attempted::kUnconfirmed : Attempted::kNotRun;
}

std::optional<Attempted> AttemptedInSeries(const PeerReply& reply) {
  if (reply.error == kInDoubt) return Attempted::kLost;
  if (reply.IsGivenBack() || reply.error == kTryAgain) return Attempted::kNotRun;
  return std::nullopt;
}

bool SaysGateIsLost(const PeerReply& reply, bool blocks) {
  if (reply.outcome != PeerOutcome::kDone) return AttemptedOf(reply) == Attempted::kUnconfirmed;
  std::string_view error = reply.error;
  // A request that was blocked or has started over gets the error as its command's reply.
  if (reply.replies.size() == 1 && reply.replies[0].starts_with('-')) {
    error = std::string_view(reply.replies[0]).substr(1, reply.replies[0].size() - 3);
  }
  return error == kInDoubt || (blocks && error == kTryAgain);
}

RetryState::Kind RetryState::Kind::Of(const PeerRequest& request, Args borrowed) {
  Kind kind;
  if (request.txn != nullptr) {
    const auto* const commit = std::get_if<TxnCommit>(&request.txn->step);
    kind.writes = commit != nullptr && commit->writes();
    kind.blocks = std::holds_alternative<TxnWait>(request.txn->step);
  }
  for (const PeerCommand& one : request.commands) kind.writes |= one.command->may_write();
  if (request.IsCommand()) {
    const PeerCommand& one = request.commands[0];
    kind.blocks = one.command->has(kBlocking);
    kind.repeat_for_ms =
        SafeToRepeatMs(*one.command, borrowed.empty() ? one.args.args() : borrowed);
  }
  kind.is_named = request.origin != 0;
  kind.has_receipt = request.once.has_value();
  if (kind.has_receipt) kind.repeat_for_ms = request.once->keep_ms;
  return kind;
}

void RetryState::Begin(int64_t now_ms, PeerRequest* request) {
  attempt_ms_ = now_ms;
  if (kind_.blocks) request->waited_ms = now_ms - began_ms_;
  request->has_waited |= has_waited_;
  if (!std::exchange(is_settled_, false) && !may_have_run_) return;
  request->in_doubt = may_have_run_ && marks_until_ms_ != 0 && now_ms >= repeat_until_ms_;
  // The attempt may wait at its leader until the receipt has ended.
  if (request->once.has_value()) {
    request->once->provable_until_ms = may_have_run_ && !request->in_doubt ? repeat_until_ms_ : 0;
  }
}

std::string_view RetryState::End(Attempted how, int64_t now_ms, int64_t since_ms, uint64_t term) {
  const bool is_unconfirmed = how == Attempted::kUnconfirmed;
  was_undone_ = how == Attempted::kUndone;
  was_void_ = how == Attempted::kOutlived || how == Attempted::kRecalled || was_undone_;
  is_applied_ |= how == Attempted::kApplied;
  // A blocking read may have waited for long before it ran.
  if (how == Attempted::kWaited || (is_unconfirmed && kind_.blocks && kind_.repeat_for_ms == 0)) {
    NoteBlocked();
  } else if (how == Attempted::kCommitLost) {
    Settle();  // the transaction found no receipt. It leaves no mark
    AddDoubt(kind_.has_receipt ? since_ms + kind_.repeat_for_ms : 0, 0);
  } else if (was_void_) {
    if (NoteLoss(/*is_unconfirmed=*/false, since_ms)) return {};
    const bool is_too_often = how == Attempted::kOutlived ? CountLostLeader(term) : CountLostLink();
    if (is_too_often) return Refusal(kLeadersLost);
  } else if (how == Attempted::kLost || how == Attempted::kApplied ||
             (is_unconfirmed && kind_.writes)) {
    const bool only_waited = NoteLoss(is_unconfirmed, now_ms);
    if (kind_.blocks && since_ms - attempt_ms_ > kSettlesMs) Settle();
    AddDoubt(attempt_ms_ + kind_.repeat_for_ms, kind_.blocks ? since_ms + kAskAgainMs : 0);
    // A write that may have run is repeated only once.
    if (CountLostLeader(kind_.writes ? 0 : term) && !only_waited) return Refusal(kLeadersLost);
  }
  return MayBegin(now_ms) ? std::string_view() : Doubt();
}

bool RetryState::NoteLoss(bool is_unconfirmed, int64_t ended_ms) {
  const bool only_waited =
      kind_.blocks && (is_unconfirmed || ended_ms - attempt_ms_ > kOnlyWaitsMs);
  has_waited_ |= only_waited;
  RenewDeadline();
  return only_waited;
}

// The request may be what ends one leader after the other. But a leader whose link has broken may
// get it again before it is replaced.
bool RetryState::CountLostLeader(uint64_t term) {
  constexpr uint8_t kUnknown = UINT8_MAX;
  const auto leader = static_cast<uint8_t>(term == 0 ? kUnknown : 1 + term % (kUnknown - 1));
  const uint8_t earlier = std::exchange(lost_leader_, leader);
  return earlier == leader && leader != kUnknown ? CountLostLink() : earlier != 0;
}

std::string_view RetryState::Doubt() const { return is_applied_ ? kInDoubtButApplied : kInDoubt; }

void RetryState::NoteBlocked() {
  Settle();
  has_waited_ = true;
  lost_leader_ = 0;
  RenewDeadline();
}

void RetryState::Settle() {
  may_have_run_ = false;
  is_settled_ = true;
}

void RetryState::AddDoubt(int64_t repeat_until_ms, int64_t marks_until_ms) {
  if (!kind_.writes || std::exchange(may_have_run_, true)) return;
  repeat_until_ms_ = repeat_until_ms;
  marks_until_ms_ = marks_until_ms;
}

bool RetryState::MayWaitForLeaders(int64_t now_ms, int64_t timeout_ms) {
  if (deadline_ms_ == 0) deadline_ms_ = now_ms + timeout_ms;
  return now_ms < deadline_ms_;
}

std::string_view RetryState::Refusal(std::string_view why) const {
  return may_have_run_ ? Doubt() : why;
}

void RetryState::Correct(const PeerRequest& request, PeerReply* reply) const {
  if (!may_have_run_) return;
  const bool is_one = request.IsCommand() && reply->error.empty() && reply->replies.size() == 1;
  const std::string_view bytes = is_one ? reply->replies[0] : std::string_view();
  const std::string_view error = bytes.starts_with('-') ? bytes.substr(1) : reply->error;
  // Even a missing receipt proves nothing here, since the earlier attempt may still be under way.
  const bool is_refusal = reply->refused || reply->error == kUnblocked || SaysUndone(error) ||
                          error.starts_with("OOM ") || error.starts_with("MISCONF ") ||
                          error.starts_with("ONCEFULL ");
  const bool is_ambiguous =
      is_one && !kind_.has_receipt && MayComeFromFirst(*request.commands[0].command, bytes);
  if (is_refusal || is_ambiguous) *reply = PeerReply::Error(Doubt());
}

std::string_view LostReply(bool is_write, bool proposed) {
  return is_write && proposed ? kInDoubt : kTryAgain;
}

PeerReply LostAnswer(const RetryState::Kind& kind, bool is_write, bool proposed) {
  // Even one without effects may have a note, which a later write has taken along.
  if (kind.is_named) return PeerReply::Back(PeerOutcome::kLostRead);
  const bool may_have_run = is_write && proposed;
  if (may_have_run && kind.repeat_for_ms == 0) return PeerReply::Error(kInDoubt);
  return PeerReply::Back(kind.writes && !may_have_run ? PeerOutcome::kNotLeader
                                                      : PeerOutcome::kLostRead);
}

bool MayLackReceipt(const RetryState::Kind& kind, const PeerReply& reply) {
  if (!kind.has_receipt) return false;
  const auto is_error = [](const std::string& one) { return one.starts_with('-'); };
  return !reply.error.empty() || std::ranges::any_of(reply.replies, is_error);
}

bool EndsSeries(const RetryState::Kind& kind, const PeerReply& reply) {
  return kind.has_receipt ? MayLackReceipt(kind, reply) : AttemptedInSeries(reply).has_value();
}

std::string_view WhyNotWithoutReceipt(const Once& once, int64_t now_ms) {
  const bool is_late = once.provable_until_ms != 0 && now_ms >= once.provable_until_ms;
  return is_late ? kInDoubt : std::string_view();
}

std::string_view WhyNotServeAgain(bool may_have_mark) {
  return may_have_mark ? kInDoubt : std::string_view();
}

}  // namespace holdfast::engine
