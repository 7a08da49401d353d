#include "engine/route/owed_replies.h"

#include <utility>

#include "base/check.h"

namespace holdfast::engine {

void OwedReplies::OnReplyMade(const Origin& origin, size_t bytes, bool may_run_again) {
  if (bytes <= kSmallBytes && !may_run_again) return;
  Link& link = links_[origin.place.client];
  const auto [it, is_new] =
      link.replies.try_emplace(origin.place.slot, Reply{bytes, may_run_again});
  if (!is_new) return;  // the peer has used an id twice
  link.bytes += bytes;
  if (link.bytes <= kMostBytes && !may_run_again) return;
  it->second.held = origin.Name();
  ++holds_[it->second.held];
}

const OwedReplies::Reply* OwedReplies::Find(const ReplyAddress& place) const {
  if (links_.empty()) return nullptr;
  const auto link = links_.find(place.client);
  if (link == links_.end()) return nullptr;
  const auto reply = link->second.replies.find(place.slot);
  return reply == link->second.replies.end() ? nullptr : &reply->second;
}

std::optional<std::string> OwedReplies::Remove(const ReplyAddress& place) {
  if (Find(place) == nullptr) return std::nullopt;
  Link& link = links_.at(place.client);
  Reply reply = std::move(link.replies.extract(place.slot).mapped());
  CHECK(link.bytes >= reply.bytes);
  link.bytes -= reply.bytes;
  if (link.replies.empty()) links_.erase(place.client);
  if (reply.held.empty() || !EndHold(reply.held)) return std::nullopt;
  return std::move(reply.held);
}

void OwedReplies::Forget(uint64_t caller) {
  const auto link = links_.find(caller);
  if (link == links_.end()) return;
  for (const auto& [id, reply] : link->second.replies) {
    if (!reply.held.empty()) EndHold(reply.held);
  }
  links_.erase(link);
}

bool OwedReplies::EndHold(const std::string& connection) {
  const auto holds = holds_.find(connection);
  CHECK(holds != holds_.end() && holds->second > 0);
  --holds->second;
  if (holds->second > 0) return false;
  holds_.erase(holds);
  return true;
}

}  // namespace holdfast::engine
