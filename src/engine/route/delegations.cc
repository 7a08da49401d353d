#include "engine/route/delegations.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/check.h"
#include "engine/route/forwarding.h"

namespace holdfast::engine {

bool Delegations::Send(uint32_t partition, uint64_t client, std::vector<Member> members) {
  CHECK(!members.empty());
  Series series{partition, home_.LeaderOf(partition), 0, std::move(members), client};
  if (home_.Leads(partition)) {
    SendToCore(series);
  } else {
    if (series.node != raft::kNoNode) series.link = home_.LinkTo(series.node);
    if (series.link == 0 || !SendAway(series, client)) return false;
    home_.stats()->forwarded_sent += series.members.size();
  }
  Keep(std::move(series));
  return true;
}

bool Delegations::SendAway(const Series& series, uint64_t client) {
  const int64_t now_ms = home_.NowMs();
  const uint16_t protocol = home_.ProtocolOf(series.link);
  std::string bytes;
  uint64_t id = next_id_;
  for (const Member& member : series.members) {
    PeerRequest& request = *member.request;
    request.id = id++;
    // Each request names the series' partition and its term, since this node gives them all up when
    // that partition gets another leader.
    const uint32_t own = std::exchange(request.partition, series.partition);
    request.term = home_.TermOf(series.partition);
    request.losses = home_.router().LossesAt(series.node);
    request.FitTo(protocol, now_ms, [this] { return home_.WallMs(); });
    AppendToSeries(&bytes, request);
    request.partition = own;
  }
  return bytes.size() <= home_.MaxItemBytes() &&
         home_.Send(series.link, transport::ItemKind::kRequest, bytes, client);
}

void Delegations::SendToCore(const Series& series) {
  std::vector<PeerRequest> requests;
  requests.reserve(series.members.size());
  uint64_t id = next_id_;
  for (const Member& member : series.members) {
    PeerRequest& request = requests.emplace_back(*member.request);
    request.id = id++;
    request.partition = series.partition;
    request.term = 0;
  }
  RouteHost& host = home_.host();
  const uint32_t core = host.map().Get(series.partition).core;
  host.Post(core, [&there = host.ForwardingOf(core), home = home_.number(),
                   requests = std::move(requests)]() mutable {
    there.RunSeries(home, 0, std::move(requests));
  });
}

void Delegations::SendTo(raft::NodeId node, Member member) {
  Series series{member.request->partition, node, home_.LinkTo(node), {}};
  member.request->id = next_id_;
  const std::string bytes = EncodePeerRequest(*member.request);
  if (series.link == 0 || bytes.size() > home_.MaxItemBytes()) return;
  const bool is_sent = home_.Send(series.link, transport::ItemKind::kRequest, bytes, next_id_);
  if (!is_sent) return;
  series.members.push_back(std::move(member));
  Keep(std::move(series));
}

void Delegations::Cancel(uint64_t client) {
  for (const auto& [id, series] : sent_) {
    if (series.client != client) continue;
    if (series.link != 0) {
      const PeerCancel cancel{id, series.partition, PeerCancelMode::kGone};
      home_.Tell(series.link, transport::ItemKind::kCancel, EncodePeerCancel(cancel), client);
    } else if (home_.host().map().Find(series.partition) != nullptr) {
      home_.AtPartition(series.partition, [sender = ReplyAddress{home_.number(), 0, id}](
                                              Forwarding& there) { there.CancelSeries(sender); });
    }
  }
}

void Delegations::Keep(Series series) {
  const size_t count = series.members.size();
  series.missing = count;
  series.replies.resize(count);
  sent_.emplace(next_id_, std::move(series));
  next_id_ += count;
}

void Delegations::OnReply(uint64_t link, PeerReply reply) {
  auto it = sent_.upper_bound(reply.id);
  if (it == sent_.begin()) return;
  --it;
  auto& [first_id, series] = *it;
  const uint64_t at = reply.id - first_id;
  if (series.link != link || at >= series.members.size() || series.replies[at].has_value()) return;
  series.deposed_ms = 0;  // a former leader is waited for while it makes progress
  const bool is_final = reply.error.empty();
  series.replies[at] = std::move(reply);
  CHECK(series.missing > 0);
  --series.missing;
  if (series.missing == 0) return End(first_id);
  if (!is_final) return;
  auto done = std::exchange(series.members[at].done, nullptr);
  done(std::move(*series.replies[at]));
}

void Delegations::End(uint64_t first_id) {
  CHECK(sent_.contains(first_id));
  Series series = std::move(sent_.extract(first_id).mapped());
  if (series.missing > 0) home_.router().NoteLoss(series.node);
  for (size_t i = 0; i < series.members.size(); ++i) {
    if (series.members[i].done != nullptr) series.members[i].done(std::move(series.replies[i]));
  }
}

void Delegations::LinkDown(uint64_t link) {
  std::vector<uint64_t> lost;
  for (const auto& [id, series] : sent_) {
    if (series.link == link) lost.push_back(id);
  }
  for (const uint64_t id : lost) End(id);
}

bool Delegations::AwaitsReplies(uint64_t link) const {
  return std::ranges::any_of(sent_, [link](const auto& one) { return one.second.link == link; });
}

bool Delegations::WatchFormerLeaders() {
  const SlotMap& map = home_.host().map();
  bool waits = false;
  std::vector<uint64_t> lost;
  for (auto& [id, series] : sent_) {
    if (series.link == 0) continue;
    if (map.Serves(series.partition)) {
      const raft::NodeId leader = map.Get(series.partition).standing->leader();
      if (leader == series.node || leader == raft::kNoNode) {
        series.deposed_ms = 0;
        continue;
      }
    }
    if (series.deposed_ms == 0) series.deposed_ms = home_.NowMs();
    if (home_.router().MayStillAnswer(series.link, home_.NowMs() - series.deposed_ms)) {
      waits = true;
    } else {
      lost.push_back(id);
    }
  }
  for (const uint64_t id : lost) End(id);
  return waits;
}

}  // namespace holdfast::engine
