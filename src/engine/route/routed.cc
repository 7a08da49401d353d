#include "engine/route/routed.h"

#include <string>
#include <utility>

#include "request/errors.h"
#include "resp/writer.h"

namespace holdfast::engine {

std::optional<PeerReply> Routed::OnBack(Attempted how, int64_t now_ms, int64_t since_ms) {
  // The node has forgotten its watches with the link.
  if (how == Attempted::kLost && request.type == PeerRequestType::kUnwatch) return PeerReply();
  const std::string_view error = retry.End(how, now_ms, since_ms);
  if (!error.empty()) return PeerReply::Error(error);
  // The next leader can settle a doubt, and keep the reply of a timeout in a receipt.
  const bool needs_leader =
      retry.may_have_run() || (cancel == PeerCancelMode::kTimeout && retry.kind().has_receipt);
  if (cancel == PeerCancelMode::kGone || (cancel.has_value() && !needs_leader)) return GiveUp();
  return std::nullopt;
}

PeerReply Routed::GiveUp() {
  has_given_up = true;
  if (retry.may_have_run() || cancel != PeerCancelMode::kTimeout) {
    return PeerReply::Error(retry.Refusal(kUnblocked));
  }
  std::string null;
  resp::Writer(&null, request.protocol).Null();
  return PeerReply::Bytes(std::move(null));
}

}  // namespace holdfast::engine
