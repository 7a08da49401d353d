// The replies of named attempts. One that is lost leaves its request in the lane until the log has
// told what became of it (verdicts.h).
//
// A reply without effects is only as good as the connection's earlier requests. In `SET a`, `GET b`
// the second may be answered first, and the first may then have to run again. So such a reply waits
// for the one before it, and is dropped if that one doesn't come.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "engine/route/router.h"

namespace holdfast::engine {

// ---- The order of a connection

void Router::NameEarlier(const LaneOrder& order, PeerRequest* request) {
  const uint64_t distance = request->id - order.last_sent;
  if (order.unanswered == 0 || distance > UINT32_MAX) return;
  request->to_earlier = static_cast<uint32_t>(distance);
  request->unanswered = static_cast<uint16_t>(std::min<size_t>(order.unanswered, UINT16_MAX));
}

bool Router::KeepIfEarly(const Routed& routed, PeerReply* reply) {
  const uint64_t earlier = routed.request.id - routed.request.to_earlier;
  if (!routed.is_named || routed.request.unanswered == 0 || !sent_.contains(earlier)) return false;
  const size_t bytes = reply->ReplyBytes();
  if (early_bytes_ + bytes > kMaxEarlyBytes) return false;
  if (early_.try_emplace(earlier, std::move(*reply)).second) early_bytes_ += bytes;
  return true;
}

std::optional<PeerReply> Router::TakeEarly(uint64_t earlier) {
  auto kept = early_.extract(earlier);
  if (kept.empty()) return std::nullopt;
  early_bytes_ -= kept.mapped().ReplyBytes();
  return std::move(kept.mapped());
}

void Router::ReleaseHeld(uint64_t id) {
  const auto write = sent_.find(id);
  if (write == sent_.end()) return;
  const Routed& routed = *write->second;
  const uint64_t earlier = id - routed.request.to_earlier;
  if (earlier != id && sent_.contains(earlier)) {
    held_writes_[earlier] = id;
    return;
  }
  // An earlier request has to run again, so the leader has to take this one for late.
  if (FollowsReturned(routed)) NoteLoss(LaneOf(routed).node);
  host_->Acknowledge(routed.link, id);
}

void Router::NoteReturned(const Routed& routed) {
  LaneOrder* const order = host_->OrderOf(routed);
  if (order == nullptr) return;
  const bool is_first = order->returned_epoch != routed.request.epoch;
  if (is_first || routed.request.id < order->returned) order->returned = routed.request.id;
  order->returned_epoch = routed.request.epoch;
}

bool Router::FollowsReturned(const Routed& routed) const {
  const LaneOrder* const order = host_->OrderOf(routed);
  return order != nullptr && order->returned_epoch == routed.request.epoch &&
         order->returned < routed.request.id;
}

// ---- Attempts that wait for keys

void Router::Renew(int64_t now_ms) {
  constexpr int64_t kLookMs = 250;
  if (now_ms < renew_at_ms_ || !host_->AnybodyJudges()) return;
  renew_at_ms_ = now_ms + kLookMs;
  std::vector<uint64_t> due;
  for (const auto& [id, routed] : sent_) {
    const PeerRequest& request = routed->request;
    if (!routed->blocks() || !routed->is_named || !request.IsCommand()) continue;
    if (routed->cancel.has_value()) continue;
    // A leader keeps notes only for some time, and this node's log only while it has a copy.
    const NotesSource source = host_->NotesOf(request.partition);
    const bool is_old = now_ms - routed->retry.attempt_ms() >= kRenewMs;
    if (request.asks_notes ? is_old || source == NotesSource::kOwnLog
                           : source == NotesSource::kLeader) {
      due.push_back(id);
    }
  }
  std::ranges::sort(due);
  for (const uint64_t id : due) {
    Routed& routed = *sent_.at(id);
    const PeerCancel cancel{id, routed.request.partition, PeerCancelMode::kRenew};
    routed.is_renewed = true;
    // It is repeated at the next look, as for a request that doesn't wait for its keys yet.
    (void)host_->Send(routed.link, transport::ItemKind::kCancel, EncodePeerCancel(cancel),
                      routed.reply.client);
  }
}

// It is its connection's only request, so the epoch goes on.
void Router::SendAgain(std::shared_ptr<Routed> routed) {
  const int64_t now_ms = host_->NowMs();
  if (auto reply = routed->OnBack(Attempted::kWaited, now_ms, now_ms)) {
    return Finish(std::move(routed), std::move(*reply));
  }
  routed->deadline_ms = now_ms + (draining_ ? 0 : host_->RetryTimeoutMs());
  host_->WakeAt(routed->deadline_ms);
  LaneOf(*routed).held.push_back(std::move(routed));
}

// ---- Lost leaders

Router::Grace Router::GraceOf(const Routed& routed, std::span<const uint32_t> partitions) const {
  // A step of a distributed transaction blocks, too. Its coordinator's request gets the grace.
  if (!routed.blocks() || !routed.request.IsCommand()) return Grace::kNone;
  // A null would have to be in the receipt.
  if (routed.request.once.has_value()) return Grace::kNone;
  if (draining_ || host_->RetryTimeoutMs() == 0) return Grace::kNone;
  const PeerCommand& one = routed.request.commands[0];
  if (one.command->timeout_ms == nullptr) return Grace::kNone;
  const std::optional<int64_t> timeout_ms = one.command->timeout_ms(one.args.args());
  int64_t since_ms = INT64_MAX;
  for (const uint32_t partition : partitions) {
    const auto found = leaderless_since_ms_.find(partition);
    if (found != leaderless_since_ms_.end()) since_ms = std::min(since_ms, found->second);
  }
  const int64_t now_ms = host_->NowMs();
  if (!timeout_ms || since_ms > now_ms || now_ms - since_ms >= kGraceMs) return Grace::kNone;
  const bool is_time_up = *timeout_ms > 0 && now_ms - routed.retry.began_ms() >= *timeout_ms;
  // Only a leader can tell whether an earlier attempt was served.
  return is_time_up && !routed.retry.may_have_run() ? Grace::kTimesOut : Grace::kWaitsOn;
}

// ---- Lost replies

void Router::Lose(std::shared_ptr<Routed> routed, Attempted how) {
  Lane& lane = LaneOf(*routed);
  CHECK(lane.over);
  NoteReturned(*routed);
  const uint64_t id = routed->request.id;
  const LaneOrder* const order = host_->OrderOf(*routed);
  // A read needs the log only if it can't simply run again.
  const bool precedes_write = order != nullptr && order->last_sent_write > id;
  if (!routed->is_named || !(routed->writes() || precedes_write)) {
    if (routed->writes()) host_->stats()->CountLostWrite(LostWrite::kUnnamed);
    verdicts_.Forget(id);
    return BringBack(std::move(routed), how);
  }
  verdicts_.Lose(*routed);
  const int64_t now_ms = host_->NowMs();
  const int64_t since_ms = EndedSinceMs(*routed, now_ms);
  lane.lost.emplace(id, Lost{std::move(routed), how, now_ms, since_ms});
}

bool Router::IsOpen(uint32_t partition, uint64_t id) const {
  return sent_.contains(id) || Look(partition).lost.contains(id);
}

void Router::OnVerdicts(uint32_t partition) {
  if (Look(partition).lost.empty()) return;
  JudgeLost(&lanes_.at(partition));
  Pump(partition);
}

void Router::JudgeLost(Lane* lane) {
  // Answers may submit and cancel requests, which leaves `lost` as it is.
  for (auto it = lane->lost.begin(); it != lane->lost.end();) {
    const auto place = it++;
    if (!verdicts_.IsDue(*place->second.routed)) continue;
    Lost lost = std::move(lane->lost.extract(place).mapped());
    Verdict verdict = verdicts_.Take(lost.routed.get(), lane->link, lost.how);
    if (verdict.reply.has_value()) {
      Finish(std::move(lost.routed), std::move(*verdict.reply));
      continue;
    }
    // The wait for the log counts as one for a leader.
    lost.routed->deadline_ms -= host_->NowMs() - lost.noticed_ms;
    BringBack(std::move(lost.routed), verdict.how, lost.since_ms);
  }
  if (lane->over && !lane->IsAway()) NextEpoch(lane);
  Update(lane);
}

}  // namespace holdfast::engine
