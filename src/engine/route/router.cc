#include "engine/route/router.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "request/errors.h"
#include "transport/hello.h"

namespace holdfast::engine {
namespace {

// Requests in the order in which they were sent.
void SortById(std::deque<std::shared_ptr<Routed>>* requests) {
  std::stable_sort(requests->begin(), requests->end(),
                   [](const auto& a, const auto& b) { return a->request.id < b->request.id; });
}

std::shared_ptr<Routed> TakeFront(RoutedRequests* requests) {
  std::shared_ptr<Routed> routed = std::move(requests->front());
  requests->pop_front();
  return routed;
}

bool IsTxnStep(const std::shared_ptr<Routed>& routed) { return routed->request.txn != nullptr; }

// Appends them to `steps`.
void TakeTxnSteps(RoutedRequests* requests, RoutedRequests* steps) {
  for (std::shared_ptr<Routed>& routed : *requests) {
    if (IsTxnStep(routed)) steps->push_back(std::move(routed));
  }
  std::erase(*requests, nullptr);
}

}  // namespace

// ---- Counting

Router::Router(RouterHost* host) : host_(host), verdicts_(host) {}
Router::~Router() = default;

void Router::Enter(Routed* routed) {
  routed->bytes = sizeof(Routed) + routed->request.MemoryBytes();
  LaneOf(*routed).load.Add(*routed);
  load_.Add(*routed);
  host_->stats()->forwarded_waiting = requests();
}

void Router::Leave(const Routed& routed) {
  Lane& lane = LaneOf(routed);
  for (Load* load : {&lane.load, &load_}) {
    CHECK(load->requests > 0 && load->BytesOf(routed) >= routed.bytes);
    --load->requests;
    load->BytesOf(routed) -= routed.bytes;
  }
  host_->stats()->forwarded_waiting = requests();
}

void Router::Update(Lane* lane) {
  const bool busy = lane->IsBusy();
  if (busy == lane->busy) return;
  CHECK(busy || busy_lanes_ > 0);
  lane->busy = busy;
  busy ? ++busy_lanes_ : --busy_lanes_;
}

void Router::CheckInvariants() const {
  Load load;
  size_t sent = 0;
  size_t sent_blocking = 0;
  size_t busy_lanes = 0;
  for (const auto& [partition, lane] : lanes_) {
    CHECK(lane.busy == lane.IsBusy());
    CHECK(!lane.IsAway() || (!lane.posted && !lane.fencing));
    CHECK(lane.over ? lane.IsAway() : lane.lost.empty());
    CHECK(lane.sent > 0 || lane.abandon_at_ms == 0);
    CHECK(lane.back.empty() || lane.over || lane.fencing);
    Lane counted;
    const auto count = [&counted, &load](const Routed& routed) {
      counted.load.Add(routed);
      load.Add(routed);
    };
    for (const Requests* requests : {&lane.held, &lane.back}) {
      for (const std::shared_ptr<Routed>& routed : *requests) {
        CHECK(routed->request.partition == partition && routed->link == 0);
        count(*routed);
      }
    }
    for (const auto& [id, lost] : lane.lost) {
      CHECK(lost.routed->request.id == id && lost.routed->is_named && lost.routed->link == 0);
      count(*lost.routed);
    }
    for (const auto& [id, routed] : sent_) {
      if (routed->request.partition != partition) continue;
      CHECK(routed->request.id == id && id < next_id_);
      CHECK(routed->link == lane.link);
      ++counted.sent;
      if (routed->blocks()) {
        ++counted.sent_blocking;
      } else {
        count(*routed);
      }
    }
    CHECK(lane.load == counted.load);
    CHECK(lane.sent == counted.sent && lane.sent_blocking == counted.sent_blocking);
    sent += lane.sent;
    sent_blocking += lane.sent_blocking;
    if (lane.busy) ++busy_lanes;
  }
  size_t early_bytes = 0;
  for (const auto& [earlier, reply] : early_) {
    CHECK(sent_.contains(earlier) && sent_.contains(reply.id));
    early_bytes += reply.ReplyBytes();
  }
  CHECK(early_bytes_ == early_bytes);
  for (const auto& [earlier, write] : held_writes_) CHECK(sent_.contains(earlier));
  CHECK(load_ == load && busy_lanes_ == busy_lanes);
  CHECK(sent_.size() == sent && sent_blocking_ == sent_blocking);
}

bool Router::Full(uint32_t partition, size_t bytes) {
  const bool large = bytes > kLargeBytes;
  size_t Load::* const kind = large ? &Load::large_bytes : &Load::small_bytes;
  const Lane& lane = Look(partition);
  const bool full = lane.load.requests >= kMaxLaneRequests || lane.load.*kind >= kMaxLaneBytes ||
                    (lane.busy && (load_.requests >= kMaxRequests || load_.*kind >= kMaxBytes));
  if (full) (large ? large_waits_ : small_waits_) = true;
  return full;
}

bool Router::HasRoom(size_t Load::* bytes) const {
  // So that clients don't come and go for each request. The lane that was full may be another one;
  // then its clients wait again.
  const bool room = std::none_of(lanes_.begin(), lanes_.end(), [bytes](const auto& of_partition) {
    const Lane& lane = of_partition.second;
    return lane.load.requests > kMaxLaneRequests / 2 || lane.load.*bytes > kMaxLaneBytes / 2;
  });
  return room && load_.requests <= kMaxRequests / 4 * 3 && load_.*bytes <= kMaxBytes / 4 * 3;
}

bool Router::TakeRoom() {
  const bool small = small_waits_ && HasRoom(&Load::small_bytes);
  const bool large = large_waits_ && HasRoom(&Load::large_bytes);
  if (small) small_waits_ = false;
  if (large) large_waits_ = false;
  return small || large;
}

// ---- Requests

void Router::Submit(std::shared_ptr<Routed> routed) {
  const uint32_t partition = routed->request.partition;
  Lane& lane = LaneOf(*routed);
  const int64_t now_ms = host_->NowMs();
  routed->deadline_ms =
      draining_ ? now_ms : routed->retry.DeadlineOr(now_ms + host_->RetryTimeoutMs());
  if (Direct(partition) && routed->retry.MayBegin(now_ms)) {
    return RunHere(&lane, std::move(routed), now_ms);
  }
  Enter(routed.get());
  const int64_t deadline_ms = routed->deadline_ms;
  lane.held.push_back(std::move(routed));
  Update(&lane);
  Pump(partition);
  if (!lane.held.empty()) host_->WakeAt(deadline_ms);
}

void Router::RunHere(Lane* lane, std::shared_ptr<Routed> routed, int64_t now_ms) {
  CHECK_MSG(!lane->IsAway(), "a request would overtake those at another node");
  lane->posted = true;
  Depart(lane, routed.get(), now_ms);
  host_->RunHere(std::move(routed));
}

void Router::Depart(Lane* lane, Routed* routed, int64_t now_ms) {
  CHECK_MSG(!lane->over && !lane->fencing, "a request would overtake those that come back");
  CHECK(routed->link == 0);
  routed->is_renewed = false;
  routed->request.id = next_id_++;
  routed->request.epoch = lane->epoch;
  routed->BeginAttempt(now_ms);
  if (routed->blocks() && routed->writes()) {
    routed->request.author = MarkOf(host_->AuthorNode(), routed->reply);
  }
}

void Router::Refuse(std::shared_ptr<Routed> routed, std::string_view why) {
  if (routed->retry.may_have_run()) ++host_->stats()->forwarded_in_doubt;
  PeerReply reply = PeerReply::Error(routed->retry.Refusal(why));
  Finish(std::move(routed), std::move(reply));
}

void Router::Finish(std::shared_ptr<Routed> routed, PeerReply&& reply) {
  Leave(*routed);
  host_->Answer(std::move(routed), std::move(reply));
}

std::shared_ptr<Routed> Router::TakeSent(Sent::iterator it) {
  CHECK(it != sent_.end());
  std::shared_ptr<Routed> routed = std::move(it->second);
  sent_.erase(it);
  Lane& lane = LaneOf(*routed);
  CHECK(lane.sent > 0 && routed->link == lane.link);
  routed->link = 0;
  --lane.sent;
  if (lane.sent == 0) lane.abandon_at_ms = 0;
  // A request that was sent before its operation joined the pipeline isn't counted there.
  LaneOrder* const order = host_->OrderOf(*routed);
  if (order != nullptr && order->unanswered > 0) --order->unanswered;
  if (routed->blocks()) {
    CHECK(lane.sent_blocking > 0);
    --lane.sent_blocking;
    --sent_blocking_;
    Enter(routed.get());
  }
  return routed;
}

void Router::WatchFormerLeader(Lane* lane, raft::NodeId leader) {
  if (lane->sent == 0 || lane->node == leader) {
    lane->abandon_at_ms = 0;
  } else if (lane->abandon_at_ms == 0) {
    // A node whose heartbeats are missing has been silent for that long already.
    const bool is_silent = !host_->PeerLives(lane->link);
    lane->abandon_at_ms = host_->NowMs() + (is_silent ? 0 : kAbandonMs);
    host_->WakeAt(lane->abandon_at_ms);
  }
}

// After a transfer, a split or a merge the node may be at work on a request, such as a script that
// came to keys of other partitions. The requests that wait behind that keep half of their time.
bool Router::MayStillAnswer(uint64_t link, int64_t waited_ms) const {
  const int64_t patience_ms = std::min(host_->RetryTimeoutMs() / 2, kLatestAnswerMs);
  return waited_ms < patience_ms && host_->PeerLives(link);
}

bool Router::WaitsForFormerLeader(const Lane& lane, int64_t now_ms) const {
  // The node may be waiting for the slots of a distributed transaction whose next step waits here.
  if (std::ranges::any_of(lane.held, IsTxnStep)) return false;
  if (std::ranges::any_of(lane.back, IsTxnStep)) return false;
  return MayStillAnswer(lane.link, now_ms - lane.abandon_at_ms + kAbandonMs);
}

void Router::Pump(uint32_t partition) {
  Lane& lane = lanes_.at(partition);
  // Requests can't overtake each other: all that are outstanding are at one place, this node or
  // another one, where they went by one link.
  while (true) {
    const bool here = host_->Leads(partition);
    const raft::NodeId leader = here ? raft::kNoNode : host_->LeaderOf(partition);
    const bool is_sealed = !here && host_->IsSealed(partition);
    if (!here && leader == raft::kNoNode && !is_sealed) break;
    WatchFormerLeader(&lane, leader);
    if (is_sealed && lane.IsAway()) {
      // They will be refused, and what is outstanding may wait for their transactions' other slots.
      Requests steps;
      TakeTxnSteps(&lane.back, &steps);
      TakeTxnSteps(&lane.held, &steps);
      for (const auto& step : steps) Leave(*step);
      if (!steps.empty()) host_->PassOn(std::move(steps));
    }
    if (leader != lane.refused_by) lane.refused_by = raft::kNoNode;
    if (lane.fencing || lane.over || lane.held.empty()) break;
    // It has to be known first what the former leader did with those that it has.
    if (lane.sent > 0 && lane.node != leader) break;
    if (const RetryState& retry = lane.held.front()->retry;
        retry.may_have_run() && !retry.MayBegin(host_->NowMs())) {
      Refuse(TakeFront(&lane.held), kTryAgain);
      continue;
    }
    if (lane.held.front()->is_set_back) {
      Leave(*lane.held.front());
      host_->PassOn({TakeFront(&lane.held)});
      continue;
    }
    if (here) {
      std::shared_ptr<Routed> routed = TakeFront(&lane.held);
      Leave(*routed);
      RunHere(&lane, std::move(routed), host_->NowMs());
      continue;
    }
    if (lane.posted) {
      BeginFence(partition);
      break;
    }
    if (is_sealed) {
      if (lane.sent == lane.sent_blocking) PassOn(partition);
      break;
    }
    if (lane.refused_by != raft::kNoNode && host_->NowMs() < lane.retry_at_ms) {
      host_->WakeAt(lane.retry_at_ms);
      break;
    }
    if (!SendFront(&lane, leader) || lane.held.empty()) break;
  }
  Update(&lane);
}

void Router::PassOn(uint32_t partition) {
  Lane& lane = lanes_.at(partition);
  Requests requests = std::exchange(lane.held, {});
  for (const auto& routed : requests) Leave(*routed);
  Update(&lane);
  host_->PassOn(std::move(requests));
}

bool Router::SendFront(Lane* lane, raft::NodeId leader) {
  CHECK_MSG(!lane->posted, "a request would overtake those on their way to a core");
  CHECK(lane->sent == 0 || lane->node == leader);
  // As long as something is outstanding, by the same link: two links keep no order.
  const uint64_t link = lane->sent > 0 ? lane->link : host_->LinkTo(leader);
  if (link == 0) return false;
  Routed* front = lane->held.front().get();
  const int64_t now_ms = host_->NowMs();
  Depart(lane, front, now_ms);
  front->attempt_term = host_->TermOf(front->request.partition);
  front->request.term = front->writes() ? front->attempt_term : 0;
  front->request.losses = LossesAt(leader);
  front->request.SetOnceLimit(now_ms, [this] { return host_->WallMs(); });
  if (!verdicts_.Name(front, link)) {
    host_->WakeAt(now_ms + kRetryMs);
    return false;
  }
  LaneOrder* const order = host_->OrderOf(*front);
  if (order != nullptr && front->is_named) NameEarlier(*order, &front->request);
  const std::string bytes = EncodePeerRequest(front->request);
  Verdicts::Encoded(front);
  if (bytes.size() > host_->MaxItemBytes()) {
    Refuse(TakeFront(&lane->held), kTooLargeToForward);
    return true;
  }
  if (!host_->Send(link, transport::ItemKind::kRequest, bytes, front->reply.client)) {
    host_->WakeAt(host_->NowMs() + kRetryMs);
    return false;
  }
  ++host_->stats()->forwarded_sent;
  if (order != nullptr) {
    ++order->unanswered;
    order->last_sent = front->request.id;
    if (front->writes()) order->last_sent_write = front->request.id;
  }
  front->link = link;
  lane->link = link;
  lane->node = leader;
  ++lane->sent;
  if (front->blocks()) {
    ++lane->sent_blocking;
    ++sent_blocking_;
    Leave(*front);
  }
  sent_.emplace(front->request.id, TakeFront(&lane->held));
  return true;
}

// ---- Back

void Router::BeginFence(uint32_t partition) {
  Lane& lane = lanes_.at(partition);
  CHECK(!lane.fencing && lane.sent == 0);
  lane.fencing = true;
  Update(&lane);
  host_->Fence(partition);
}

void Router::TakeBack(std::shared_ptr<Routed> routed, Attempted how) {
  Lane& lane = LaneOf(*routed);
  CHECK(routed->link == 0);
  ++host_->stats()->forwarded_refused;
  if (lane.IsAway()) {
    lane.over = true;
  } else if (!lane.fencing) {
    BeginFence(routed->request.partition);
  }
  Enter(routed.get());
  BringBack(std::move(routed), how);
}

void Router::OnStepDown(uint32_t partition) {
  const Lane& lane = Look(partition);
  if (lane.posted && !lane.fencing) BeginFence(partition);
}

void Router::Fenced(uint32_t partition) {
  Lane& lane = lanes_.at(partition);
  CHECK(lane.fencing && lane.sent == 0);
  lane.fencing = false;
  lane.posted = false;
  NextEpoch(&lane);
  Pump(partition);
}

void Router::NoteExecuted(const Routed& routed) {
  LaneOrder* const order = host_->OrderOf(routed);
  if (order != nullptr) order->last_run.Note(routed.request.id, routed.writes());
}

bool Router::IsOvertaken(const Routed& routed) const {
  if (routed.retry.was_undone()) return false;
  const LaneOrder* const order = host_->OrderOf(routed);
  return order != nullptr && routed.IsOvertaken(routed.request.id, order->last_run);
}

void Router::BringBack(std::shared_ptr<Routed> routed, Attempted how) {
  const int64_t since_ms = EndedSinceMs(*routed, host_->NowMs());
  BringBack(std::move(routed), how, since_ms);
}

void Router::BringBack(std::shared_ptr<Routed> routed, Attempted how, int64_t since_ms) {
  Lane& lane = LaneOf(*routed);
  CHECK_MSG(lane.over || lane.fencing, "later requests could depart before this one");
  const int64_t now_ms = host_->NowMs();
  if (auto reply = routed->OnBack(how, now_ms, since_ms)) {
    if (routed->retry.may_have_run() && !routed->has_given_up) ++host_->stats()->forwarded_in_doubt;
    return Finish(std::move(routed), std::move(*reply));
  }
  if (routed->retry.may_have_run()) NoteExecuted(*routed);
  routed->deadline_ms += now_ms - routed->retry.attempt_ms();
  // A request that waits for keys gets the whole time at each change of leaders.
  if (routed->retry.has_waited() && how != Attempted::kNotRun) {
    routed->deadline_ms = now_ms + host_->RetryTimeoutMs();
  }
  if (draining_) routed->deadline_ms = now_ms;
  lane.back_ms = now_ms;
  host_->WakeAt(std::min(routed->deadline_ms, now_ms + kAbandonMs));
  lane.back.push_back(std::move(routed));
  Update(&lane);
}

void Router::NextEpoch(Lane* lane) {
  CHECK(lane->sent == lane->sent_blocking && lane->lost.empty() && !lane->fencing);
  SortById(&lane->back);
  Requests overtaken;
  while (!lane->back.empty()) {
    Requests& to = IsOvertaken(*lane->back.back()) ? overtaken : lane->held;
    to.push_front(std::move(lane->back.back()));
    lane->back.pop_back();
  }
  lane->over = false;
  ++lane->epoch;
  for (auto& routed : overtaken) Refuse(std::move(routed), kOvertaken);
}

void Router::NoteAwake(int64_t now_ms) {
  const int64_t last_ms = std::exchange(awake_ms_, now_ms);
  if (last_ms == 0 || now_ms - last_ms <= RetryState::kSettlesMs) return;
  if (last_ms - stall_.ended_ms > RetryState::kSettlesMs) stall_.began_ms = last_ms;
  stall_.ended_ms = now_ms;
}

int64_t Router::EndedSinceMs(const Routed& routed, int64_t now_ms) {
  NoteAwake(now_ms);
  // The reply may have been lost just when this thread stopped, which it finds out only now.
  const bool has_slept = routed.retry.attempt_ms() < stall_.ended_ms &&
                         now_ms - stall_.ended_ms <= RetryState::kSettlesMs;
  return has_slept ? stall_.began_ms : now_ms;
}

uint64_t Router::LossesAt(raft::NodeId node) const {
  const auto it = losses_.find(node);
  return it == losses_.end() ? 0 : it->second;
}

void Router::LoseAll(uint32_t partition) {
  std::vector<uint64_t> ids;
  for (const auto& [id, routed] : sent_) {
    if (routed->request.partition == partition) ids.push_back(id);
  }
  std::sort(ids.begin(), ids.end());
  Lane& lane = lanes_.at(partition);
  NoteLoss(lane.node);
  // Answers may submit requests; they wait for the next epoch.
  lane.over = true;
  for (const uint64_t id : ids) {
    (void)TakeEarly(id);
    held_writes_.erase(id);
  }
  for (const uint64_t id : ids) Lose(TakeSent(sent_.find(id)), Attempted::kLost);
  CHECK(lane.sent == 0);
  verdicts_.Recall();
  JudgeLost(&lane);
  Pump(partition);
}

// ---- Events

void Router::OnReply(uint64_t link, PeerReply&& reply) {
  const auto it = sent_.find(reply.id);
  // It was given up, or its client cancelled it.
  if (it == sent_.end() || it->second->link != link) {
    // Its leader then takes it for late, and lets its connection go on.
    if (reply.outcome == PeerOutcome::kHeld) host_->Acknowledge(link, reply.id);
    return;
  }
  if (reply.outcome == PeerOutcome::kHeld) return ReleaseHeld(reply.id);
  if (reply.is_idle && reply.outcome == PeerOutcome::kDone && KeepIfEarly(*it->second, &reply))
    return;
  uint64_t id = reply.id;
  TakeReply(TakeSent(it), std::move(reply));
  while (!early_.empty() || !held_writes_.empty()) {
    if (const auto write = held_writes_.extract(id); !write.empty()) ReleaseHeld(write.mapped());
    std::optional<PeerReply> next = TakeEarly(id);
    if (!next.has_value()) return;
    id = next->id;
    TakeReply(TakeSent(sent_.find(id)), std::move(*next));
  }
}

void Router::TakeReply(std::shared_ptr<Routed> routed, PeerReply&& reply) {
  const uint32_t partition = routed->request.partition;
  Lane& lane = lanes_.at(partition);
  const bool is_dropped = reply.is_idle && lane.over && FollowsReturned(*routed);
  if (routed->is_named && (is_dropped || SaysGateIsLost(reply, routed->blocks()))) {
    const bool is_unconfirmed = is_dropped || reply.outcome == PeerOutcome::kLostRead;
    lane.over = true;
    Lose(std::move(routed), is_unconfirmed ? Attempted::kUnconfirmed : Attempted::kLost);
    // Its leader has most likely stepped down, and sends more such replies. Tick recalls them all.
    if (lane.sent == 0) JudgeLost(&lane);
    return Pump(partition);
  }
  verdicts_.Forget(reply.id);
  if (reply.outcome == PeerOutcome::kDone) {
    Finish(std::move(routed), std::move(reply));
  } else if (routed->is_renewed && AttemptedOf(reply) == Attempted::kWaited) {
    SendAgain(std::move(routed));
  } else {
    if (reply.outcome == PeerOutcome::kNotLeader) {
      ++host_->stats()->forwarded_refused;
      lane.refused_by = lane.node;
      lane.retry_at_ms = host_->NowMs() + kRetryMs;
      lane.link_lost = false;
    }
    lane.over = true;
    NoteReturned(*routed);
    BringBack(std::move(routed), AttemptedOf(reply));
  }
  if (lane.over && !lane.IsAway()) NextEpoch(&lane);
  lane.held.empty() && lane.back.empty() ? Update(&lane) : Pump(partition);
}

void Router::LinkUp() {
  verdicts_.Recall();
  if (busy_lanes_ == 0) return;
  for (auto& [p, lane] : lanes_) {
    if (!lane.busy) continue;
    if (std::exchange(lane.link_lost, false)) lane.retry_at_ms = 0;
    Pump(p);
  }
}

void Router::LinkDown(uint64_t link) {
  for (auto& [p, lane] : lanes_) {
    if (lane.sent == 0 || lane.link != link) continue;
    // When the node has died, another link to it goes down in a moment, too.
    lane.refused_by = lane.node;
    lane.retry_at_ms = host_->NowMs() + kLostLinkMs;
    lane.link_lost = true;
    LoseAll(p);
  }
}

void Router::LeaderChanged(uint32_t partition) {
  const bool is_led = host_->Leads(partition) || host_->LeaderOf(partition) != raft::kNoNode;
  if (is_led || host_->IsSealed(partition)) {
    leaderless_since_ms_.erase(partition);
  } else {
    leaderless_since_ms_.try_emplace(partition, host_->NowMs());
  }
  verdicts_.Recall();
  if (busy(partition)) Pump(partition);
}

void Router::MapChanged() {
  for (const auto& [p, lane] : lanes_) LeaderChanged(p);
  std::erase_if(lanes_, [this](const auto& one) {
    return !one.second.busy && host_->IsSealed(one.first) && !host_->Leads(one.first);
  });
}

int64_t Router::Tick() {
  const int64_t now_ms = host_->NowMs();
  NoteAwake(now_ms);
  verdicts_.Recall();
  if (busy_lanes_ == 0) return 0;
  if (sent_blocking_ > 0) Renew(now_ms);
  int64_t next = 0;
  std::vector<uint64_t> again;
  again.swap(uncancelled_);
  for (const uint64_t id : again) {
    const auto it = sent_.find(id);
    if (it == sent_.end()) continue;
    if (!SendCancel(*it->second)) uncancelled_.push_back(id);
  }
  if (!uncancelled_.empty()) next = now_ms + kRetryMs;
  for (auto& [p, lane] : lanes_) {
    if (!lane.busy) continue;
    const bool led_there = !host_->Leads(p) && host_->LeaderOf(p) == lane.node;
    const bool is_overdue = lane.abandon_at_ms != 0 && lane.abandon_at_ms <= now_ms;
    if (is_overdue && !WaitsForFormerLeader(lane, now_ms)) {
      lane.abandon_at_ms = 0;
      if (!led_there) LoseAll(p);  // else it is the leader again
    }
    if (!lane.lost.empty()) JudgeLost(&lane);
    // Not at once: a leader that is leaving gives them back in a moment, and they keep their order.
    if (lane.over && led_there && lane.sent == lane.sent_blocking && lane.lost.empty() &&
        !lane.fencing && now_ms - lane.back_ms >= kAbandonMs) {
      NextEpoch(&lane);
    }
    Pump(p);
    AnswerOverdue(p, now_ms);
    if (!lane.held.empty() || lane.over || lane.abandon_at_ms != 0) next = now_ms + kRetryMs;
  }
  return next;
}

void Router::AnswerOverdue(uint32_t partition, int64_t now_ms) {
  Lane& lane = lanes_.at(partition);
  const auto is_overdue = [now_ms](const auto& r) {
    return r->deadline_ms <= now_ms || !r->retry.MayBegin(now_ms);
  };
  const bool led = host_->Leads(partition) || host_->LeaderOf(partition) != raft::kNoNode;
  Requests overdue;
  // Those that came back wait for all that is outstanding, which may take any time.
  for (Requests* const requests : {&lane.back, &lane.held}) {
    if (std::ranges::none_of(*requests, is_overdue)) continue;
    for (auto& routed : std::exchange(*requests, {})) {
      // One that blocks would get an error just as the next leader is found.
      const bool is_about_to_leave = requests == &lane.back && routed->blocks() && led;
      if (is_overdue(routed) &&
          (is_about_to_leave || GraceOf(*routed, {&partition, 1}) == Grace::kWaitsOn)) {
        routed->deadline_ms = now_ms + kAbandonMs;
      }
      (is_overdue(routed) ? overdue : *requests).push_back(std::move(routed));
    }
  }
  for (auto& routed : overdue) {
    if (GraceOf(*routed, {&partition, 1}) == Grace::kTimesOut) {
      PeerReply null = routed->TimedOut();
      Finish(std::move(routed), std::move(null));
    } else {
      Refuse(std::move(routed), led ? kTryAgain : kClusterDown);
    }
  }
  Update(&lane);
}

bool Router::AwaitsReplies(uint64_t link) const {
  return std::ranges::any_of(lanes_, [link](const auto& of_partition) {
    const Lane& lane = of_partition.second;
    return lane.link == link && lane.sent > lane.sent_blocking;
  });
}

void Router::Drain() {
  draining_ = true;
  verdicts_.Drain();
  for (auto& [p, lane] : lanes_) {
    if (!lane.lost.empty()) JudgeLost(&lane);
    for (auto& routed : lane.held) routed->deadline_ms = 0;
    if (lane.busy) AnswerOverdue(p, host_->NowMs());
  }
}

}  // namespace holdfast::engine
