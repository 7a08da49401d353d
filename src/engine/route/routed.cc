#include "engine/route/routed.h"

#include <string>
#include <utility>

#include "base/check.h"
#include "request/errors.h"
#include "resp/writer.h"

namespace holdfast::engine {

void Routed::BeginAttempt(int64_t now_ms) {
  if (retry.may_have_run()) {
    // The time for repetitions was found at the start. It must still be that of the request which
    // leaves now, since only its receipt or owner keeps it from being applied twice.
    CHECK_MSG(retry.kind().repeat_for_ms <= RetryState::Kind::Of(request).repeat_for_ms,
              "a write that may have run is repeated for longer than is safe");
  }
  retry.Begin(now_ms, &request);
}

bool Routed::IsOvertaken(uint64_t place, const LastRun& last) const {
  // A blocking request has no later one. One that may have run has its place already.
  if (blocks() || retry.may_have_run()) return false;
  // A request without commands, such as WATCH, shows no state that a later read could contradict.
  const bool reads = !writes() && !request.commands.empty();
  // Later reads were served behind a void attempt, and would have missed what the next one does.
  return (reads || retry.was_void() ? last.any : last.write) > place;
}

std::optional<PeerReply> Routed::OnBack(Attempted how, int64_t now_ms, int64_t since_ms) {
  // The node has forgotten its watches with the link.
  if (how == Attempted::kLost && request.type == PeerRequestType::kUnwatch) return PeerReply();
  const std::string_view error = retry.End(how, now_ms, since_ms, attempt_term);
  if (!error.empty()) return PeerReply::Error(error);
  if (!cancel.has_value()) return std::nullopt;
  if (cancel == PeerCancelMode::kGone) return GiveUp();
  // The next leader can settle a doubt, and keep the reply of a timeout in a receipt.
  const bool needs_leader =
      retry.may_have_run() || (cancel == PeerCancelMode::kTimeout && retry.kind().has_receipt);
  if (needs_leader) return std::nullopt;
  return GiveUp();
}

PeerReply Routed::TimedOut() const {
  std::string null;
  resp::Writer(&null, request.protocol).NullArray();
  return PeerReply::Bytes(std::move(null));
}

PeerReply Routed::GiveUp() {
  CHECK(cancel.has_value());
  has_given_up = true;
  if (retry.may_have_run() || cancel != PeerCancelMode::kTimeout) {
    return PeerReply::Error(retry.Refusal(kUnblocked));
  }
  std::string null;
  resp::Writer(&null, request.protocol).Null();
  return PeerReply::Bytes(std::move(null));
}

}  // namespace holdfast::engine
