#include "engine/route/delegations.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "base/check.h"
#include "engine/route/forwarding.h"

namespace holdfast::engine {
namespace {

bool IsLostAtLeader(const Delegations::Member& member, const PeerReply& reply) {
  return member.is_named() && SaysGateIsLost(reply, /*blocks=*/false);
}

bool IsPlainSuccess(const Delegations::Member& member, const std::optional<PeerReply>& reply) {
  return reply.has_value() && reply->error.empty() && !IsLostAtLeader(member, *reply);
}

}  // namespace

bool Delegations::Send(uint32_t partition, uint64_t client, std::vector<Member> members) {
  CHECK(!members.empty());
  Series series{partition, home_.LeaderOf(partition), 0, std::move(members), client};
  series.first_id = TakeIds(series.members.size());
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

uint64_t Delegations::TakeIds(size_t count) {
  return PeerRequest::kSeriesBit | home_.router().TakeIds(count);
}

bool Delegations::Name(const Series& series, size_t at) {
  const Member& member = series.members[at];
  member.routed->attempt_term = home_.TermOf(member.home);
  if (!home_.router().verdicts().Name(member.routed, series.link)) return false;
  if (!member.is_named()) return true;
  PeerRequest& request = *member.request;
  for (size_t i = at; i > 0; --i) {
    const Member& earlier = series.members[i - 1];
    if (earlier.home != member.home) continue;
    request.to_earlier = static_cast<uint32_t>(at - (i - 1));
    request.unanswered =
        static_cast<uint16_t>(earlier.is_named() ? earlier.request->unanswered + 1 : 1);
    break;
  }
  return true;
}

bool Delegations::SendAway(const Series& series, uint64_t client) {
  const int64_t now_ms = home_.NowMs();
  std::string bytes;
  for (size_t i = 0; i < series.members.size(); ++i) {
    const Member& member = series.members[i];
    PeerRequest& request = *member.request;
    const uint32_t own = std::exchange(request.partition, member.home);
    request.id = series.first_id + i;
    if (member.routed != nullptr && !Name(series, i)) {
      request.partition = own;
      return false;
    }
    if (!member.is_named()) {
      // It names the series' partition and its term, since this node gives it up when that
      // partition gets another leader.
      request.partition = series.partition;
      request.term = home_.TermOf(series.partition);
    }
    request.losses = home_.router().LossesAt(series.node);
    request.SetOnceLimit(now_ms, [this] { return home_.WallMs(); });
    AppendToSeries(&bytes, request);
    request.partition = own;
    if (member.is_named()) Verdicts::Encoded(member.routed);
  }
  return bytes.size() <= home_.MaxItemBytes() &&
         home_.Send(series.link, transport::ItemKind::kRequest, bytes, client);
}

void Delegations::SendToCore(const Series& series) {
  std::vector<PeerRequest> requests;
  requests.reserve(series.members.size());
  uint64_t id = series.first_id;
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

void Delegations::SendTo(raft::NodeId node, Member member, int64_t patience_ms, bool keeps_order) {
  Series series{member.request->partition, node, home_.LinkTo(node), {}};
  series.first_id = TakeIds(1);
  series.patience_ms = patience_ms;
  member.request->id = series.first_id;
  const std::string bytes = EncodePeerRequest(*member.request);
  if (series.link == 0 || bytes.size() > home_.MaxItemBytes()) return;
  const uint64_t stream = keeps_order ? UINT64_MAX - series.partition : series.first_id;
  if (!home_.Send(series.link, transport::ItemKind::kRequest, bytes, stream)) return;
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
  const uint64_t first_id = series.first_id;
  sent_.emplace(first_id, std::move(series));
}

void Delegations::OnReply(uint64_t link, PeerReply reply) {
  auto it = sent_.upper_bound(reply.id);
  if (it == sent_.begin()) return;
  --it;
  auto& [first_id, series] = *it;
  const uint64_t at = reply.id - first_id;
  if (series.link != link || at >= series.members.size() || series.replies[at].has_value()) return;
  series.deposed_ms = 0;  // a former leader is waited for while it makes progress
  series.replies[at] = std::move(reply);
  CHECK(series.missing > 0);
  --series.missing;
  if (series.missing == 0) return Stop(first_id);
  std::vector<Member>& members = series.members;
  if (!IsPlainSuccess(members[at], series.replies[at])) return;
  if (!series.replies[at]->is_idle) Deliver(&members[at], std::move(*series.replies[at]));
  // A reply without effects waits for the earlier ones, since it is void if one of these is.
  for (; series.delivered < members.size(); ++series.delivered) {
    Member& next = members[series.delivered];
    if (next.done == nullptr) continue;
    if (!IsPlainSuccess(next, series.replies[series.delivered])) return;
    Deliver(&next, std::move(*series.replies[series.delivered]));
  }
}

void Delegations::Deliver(Member* member, PeerReply reply) {
  if (member->is_named()) home_.router().verdicts().Forget(member->routed->request.number());
  member->routed = nullptr;
  auto done = std::exchange(member->done, nullptr);
  done({std::move(reply)});
}

void Delegations::Stop(uint64_t first_id) {
  CHECK(sent_.contains(first_id));
  Series series = std::move(sent_.extract(first_id).mapped());
  if (series.missing > 0) home_.router().NoteLoss(series.node);
  FindLost(&series);
  if (series.lost.empty()) return End(std::move(series));
  lost_.emplace(first_id, std::move(series));
  home_.router().verdicts().Recall();
  JudgeLost();
}

void Delegations::FindLost(Series* series) {
  const std::vector<Member>& members = series->members;
  // Those before the last write that may have run can't simply run again.
  size_t needs_log_before = 0;
  for (size_t i = series->delivered; i < members.size(); ++i) {
    const std::optional<PeerReply>& reply = series->replies[i];
    const bool is_delivered = members[i].done == nullptr;
    const bool may_have_run =
        !reply.has_value() || !reply->IsGivenBack() || IsLostAtLeader(members[i], *reply);
    if (is_delivered || (members[i].is_named() && members[i].routed->writes() && may_have_run)) {
      needs_log_before = i + 1;
    }
  }
  bool follows_lost = false;
  for (size_t i = series->delivered; i < members.size(); ++i) {
    std::optional<PeerReply>& reply = series->replies[i];
    follows_lost |= !reply.has_value();
    if (!members[i].is_named()) continue;
    // One without effects is given back if its gate is lost, and may have a note all the same.
    const bool is_lost = !reply.has_value() || IsLostAtLeader(members[i], *reply) ||
                         (reply->IsGivenBack() && i < needs_log_before) ||
                         (reply->is_idle && follows_lost);
    if (!is_lost) continue;
    follows_lost = true;
    reply.reset();
    if (i >= needs_log_before) continue;
    home_.router().verdicts().Lose(*members[i].routed);
    series->lost.push_back(i);
  }
}

bool Delegations::IsOpen(uint64_t number) const {
  if (sent_.empty() && lost_.empty()) return false;
  const uint64_t id = PeerRequest::kSeriesBit | number;
  for (const SeriesById* all : {&sent_, &lost_}) {
    const auto behind = all->upper_bound(id);
    if (behind == all->begin()) continue;
    const Series& series = std::prev(behind)->second;
    const uint64_t at = id - series.first_id;
    if (at < series.members.size()) return series.members[at].is_named();
  }
  return false;
}

void Delegations::JudgeLost() {
  if (lost_.empty()) return;
  std::vector<uint64_t> due;
  for (const auto& [id, series] : lost_) {
    const auto is_due = [this, &members = series.members](size_t at) {
      return home_.router().verdicts().IsDue(*members[at].routed);
    };
    if (std::ranges::all_of(series.lost, is_due)) due.push_back(id);
  }
  for (const uint64_t id : due) End(std::move(lost_.extract(id).mapped()));
}

void Delegations::End(Series series) {
  Verdicts& verdicts = home_.router().verdicts();
  for (size_t i = 0; i < series.members.size(); ++i) {
    Member& member = series.members[i];
    if (member.done == nullptr) continue;
    if (std::ranges::binary_search(series.lost, i)) {
      member.done(verdicts.Take(member.routed, series.link, Attempted::kLost));
      continue;
    }
    if (member.is_named()) verdicts.Forget(member.routed->request.number());
    member.done({std::move(series.replies[i])});
  }
}

void Delegations::LinkDown(uint64_t link) {
  std::vector<uint64_t> lost;
  for (const auto& [id, series] : sent_) {
    if (series.link == link) lost.push_back(id);
  }
  for (const uint64_t id : lost) Stop(id);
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
    const int64_t waited_ms = home_.NowMs() - series.deposed_ms;
    if (waited_ms < series.patience_ms || home_.router().MayStillAnswer(series.link, waited_ms)) {
      waits = true;
    } else {
      lost.push_back(id);
    }
  }
  for (const uint64_t id : lost) Stop(id);
  return waits || !lost_.empty();
}

}  // namespace holdfast::engine
