// Requests that their clients end while a lane or another node has them.
#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "base/check.h"
#include "engine/route/router.h"
#include "transport/hello.h"

namespace holdfast::engine {

bool Router::SendCancel(const Routed& routed) {
  CHECK(routed.cancel.has_value());
  const PeerCancel cancel{routed.request.id, routed.request.partition, *routed.cancel};
  return host_->Send(routed.link, transport::ItemKind::kCancel, EncodePeerCancel(cancel),
                     routed.reply.client);
}

void Router::TellPresence(uint64_t client, Presence presence) {
  const auto mode = presence == Presence::kGone ? PeerCancelMode::kGone : PeerCancelMode::kTimeout;
  std::vector<std::pair<uint64_t, PeerCancel>> cancels;  // by link
  for (const auto& [id, routed] : sent_) {
    const std::vector<PeerCommand>& commands = routed->request.commands;
    if (routed->request.client != client || routed->link == 0 || commands.size() != 1) continue;
    if (!commands[0].command->searches() || routed->writes()) continue;
    cancels.push_back({routed->link, {id, routed->request.partition, mode}});
  }
  // Without room on the link, the search runs to its end.
  for (const auto& [link, cancel] : cancels) {
    (void)host_->Send(link, transport::ItemKind::kCancel, EncodePeerCancel(cancel), client);
  }
}

bool Router::Cancel(Routed* routed) {
  CHECK(routed->cancel.has_value());
  if (!busy(routed->request.partition)) return false;
  if (routed->link != 0) {
    // It stays outstanding until the leader has taken it out of its queues, and has answered.
    if (SendCancel(*routed)) return true;
    if (routed->cancel != PeerCancelMode::kGone) return false;
    uncancelled_.push_back(routed->request.id);
    return true;
  }
  Lane& lane = LaneOf(*routed);
  // The log has to tell first whether it was served.
  const auto lost = lane.lost.find(routed->request.id);
  if (lost != lane.lost.end() && lost->second.routed.get() == routed) return true;
  for (Requests* requests : {&lane.held, &lane.back}) {
    const auto it = std::ranges::find(*requests, routed, &std::shared_ptr<Routed>::get);
    if (it == requests->end()) continue;
    std::shared_ptr<Routed> taken = std::move(*it);
    requests->erase(it);
    const bool is_told = routed->cancel != PeerCancelMode::kGone;
    if (is_told && routed->retry.may_have_run()) ++host_->stats()->forwarded_in_doubt;
    Finish(std::move(taken), routed->GiveUp());
    Update(&lane);
    return true;
  }
  return false;
}

}  // namespace holdfast::engine
