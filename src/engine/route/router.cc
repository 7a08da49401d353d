#include "engine/route/router.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "partition/reply/gate.h"
#include "partition/wait/served_requests.h"
#include "request/errors.h"
#include "resp/writer.h"
#include "transport/hello.h"

namespace holdfast::engine {
namespace {

// Whether the request only waited at the leader that vanished, and so can't be what ended it.
bool OnlyWaited(const Routed& routed, int64_t now_ms) {
  return routed.blocking && now_ms - routed.sent_ms > Router::kOnlyWaitsMs;
}

// A leader gives back what is safe to repeat, even if it has proposed it. It doesn't know whether
// the time for that has run out, now or in an earlier Lose.
bool IsTooLateToRepeat(const Routed& routed, int64_t now_ms) {
  if (!routed.is_write || routed.repeat_for_ms == 0 || routed.repeat_for_ms == kAlwaysSafeMs) {
    return false;
  }
  return !routed.repeatable || now_ms - routed.sent_ms >= routed.repeat_for_ms;
}

// The time counts from the attempt that may have been done, however many are refused after it.
void LimitRepeating(Routed* routed) {
  if (routed->request.in_doubt) return;
  routed->doubt_ends_ms = routed->sent_ms + routed->repeat_for_ms;
  // The next attempt may wait at its leader for longer than that.
  if (std::optional<Once>& once = routed->request.once; once.has_value()) {
    if (routed->blocking) once->provable_until_ms = 0;  // the lost leader has settled that
    LimitProof(routed->doubt_ends_ms, &*once);
  }
}

// Whether the mark, receipt or lease of a lost attempt may have ended, so that the next one would
// do it again. A lock may wait on: it would only be given anew.
bool MayBeForgotten(const Routed& routed, int64_t now_ms) {
  if (!routed.is_write) return false;
  if (routed.request.in_doubt) return routed.doubt_ends_ms <= now_ms;
  if (routed.blocking && !routed.request.once.has_value()) return false;
  return routed.repeatable && routed.lost && routed.doubt_ends_ms <= now_ms;
}

// Of a former leader that lives. Renewals of leases may wait behind it.
constexpr int64_t kLatestAnswerMs = 2000;

// Requests in the order in which they were sent.
void SortById(std::deque<std::unique_ptr<Routed>>* requests) {
  std::stable_sort(requests->begin(), requests->end(),
                   [](const auto& a, const auto& b) { return a->request.id < b->request.id; });
}

std::string UnblockedReply(int protocol, bool with_error) {
  std::string bytes;
  resp::Writer writer(&bytes, protocol);
  if (with_error) {
    writer.Error(kUnblocked);
  } else {
    writer.Null();
  }
  return bytes;
}

bool IsTxnStep(const std::unique_ptr<Routed>& routed) { return routed->request.txn != nullptr; }

// Appends them to `steps`.
void TakeTxnSteps(RoutedRequests* requests, RoutedRequests* steps) {
  for (std::unique_ptr<Routed>& routed : *requests) {
    if (IsTxnStep(routed)) steps->push_back(std::move(routed));
  }
  std::erase(*requests, nullptr);
}

bool SamePlace(const ReplyAddress& a, const ReplyAddress& b) {
  return a.core == b.core && a.client == b.client && a.slot == b.slot;
}

// Whether the answer is an error that would tell the client that nothing was done, although it says
// nothing of an earlier attempt. With ONCE the receipt is looked at before the room.
bool RefusesOnlyThisAttempt(const Routed& routed, const PeerReply& reply) {
  std::string_view error = reply.error;
  const bool is_one = routed.request.type == PeerRequestType::kCommand && reply.replies.size() == 1;
  if (is_one && reply.replies[0].starts_with('-'))
    error = std::string_view(reply.replies[0]).substr(1);
  if (error.starts_with("BUSY ") || error.starts_with("NOPERM ")) return true;
  const bool lacks_room = error.starts_with("OOM ") || error.starts_with("MISCONF ");
  return lacks_room && !routed.request.once.has_value();
}

}  // namespace

// ---- Counting

Router::Router(RouterHost* host) : host_(host) {}
Router::~Router() = default;

void Router::Enter(Routed* routed) {
  routed->bytes = sizeof(Routed) + routed->request.MemoryBytes();
  Lane& lane = LaneOf(*routed);
  for (Load* load : {&lane.load, &load_}) {
    ++load->requests;
    load->BytesOf(*routed) += routed->bytes;
  }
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
  const bool busy = lane->load.requests > 0 || lane->sent > 0 || lane->fencing;
  if (busy == lane->busy) return;
  lane->busy = busy;
  busy ? ++busy_lanes_ : --busy_lanes_;
}

bool Router::Full(uint32_t partition, size_t bytes) {
  const bool large = bytes > kLargeBytes;
  size_t Load::*const kind = large ? &Load::large_bytes : &Load::small_bytes;
  const Lane& lane = Look(partition);
  const bool full = lane.load.requests >= kMaxLaneRequests || lane.load.*kind >= kMaxLaneBytes ||
                    (lane.busy && (load_.requests >= kMaxRequests || load_.*kind >= kMaxBytes));
  if (full) (large ? large_waits_ : small_waits_) = true;
  return full;
}

bool Router::HasRoom(size_t Load::*bytes) const {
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

void Router::Submit(std::unique_ptr<Routed> routed) {
  const uint32_t partition = routed->request.partition;
  Lane& lane = LaneOf(*routed);
  const int64_t now_ms = host_->NowMs();
  if (routed->began_ms == 0) routed->began_ms = now_ms;
  routed->deadline_ms = now_ms + (draining_ ? 0 : host_->RetryTimeoutMs());
  if (Direct(partition) && !MayBeForgotten(*routed, now_ms)) {
    lane.posted = true;
    Depart(&lane, routed.get());
    host_->RunHere(std::move(routed));
    return;
  }
  Enter(routed.get());
  const int64_t deadline_ms = routed->deadline_ms;
  lane.held.push_back(std::move(routed));
  Update(&lane);
  Pump(partition);
  if (!lane.held.empty()) host_->WakeAt(deadline_ms);
}

void Router::Depart(Lane* lane, Routed* routed) {
  routed->request.id = next_id_++;
  routed->request.epoch = lane->epoch;
  routed->sent_ms = host_->NowMs();
  if (!routed->blocking) return;
  routed->request.waited_ms = routed->sent_ms - routed->began_ms;
  if (routed->is_write) routed->request.author = MarkOf(host_->AuthorNode(), routed->reply);
}

void Router::Finish(std::unique_ptr<Routed> routed, PeerReply reply) {
  Leave(*routed);
  if (!routed->unblocked.empty()) reply = PeerReply::Bytes(std::move(routed->unblocked));
  host_->Answer(std::move(routed), std::move(reply));
}

std::unique_ptr<Routed> Router::TakeSent(uint64_t id) {
  const auto it = sent_.find(id);
  CHECK(it != sent_.end());
  std::unique_ptr<Routed> routed = std::move(it->second);
  sent_.erase(it);
  Lane& lane = LaneOf(*routed);
  CHECK(lane.sent > 0);
  if (--lane.sent == 0) lane.abandon_at_ms = 0;
  if (routed->blocking) {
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
    lane->abandon_at_ms = host_->NowMs() + kAbandonMs;
    host_->WakeAt(lane->abandon_at_ms);
  }
}

// After a transfer, a split or a merge it may be at work on a request, such as a script that came
// to keys of other partitions. Those that are held meanwhile keep half of their time. But it may be
// waiting for the slots of a distributed transaction whose next step is among them.
bool Router::MayStillAnswer(const Lane& lane, int64_t now_ms) const {
  const int64_t waited_ms = now_ms - lane.abandon_at_ms + kAbandonMs;
  return waited_ms < std::min(host_->RetryTimeoutMs() / 2, kLatestAnswerMs) &&
         std::ranges::none_of(lane.held, IsTxnStep) && std::ranges::none_of(lane.back, IsTxnStep) &&
         host_->PeerLives(lane.link);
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
    if (is_sealed && lane.sent > 0) {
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
    if (MayBeDone(*lane.held.front()) && MayBeForgotten(*lane.held.front(), host_->NowMs())) {
      std::unique_ptr<Routed> routed = std::move(lane.held.front());
      lane.held.pop_front();
      FinishInDoubt(std::move(routed));
      continue;
    }
    if (here) {
      std::unique_ptr<Routed> routed = std::move(lane.held.front());
      lane.held.pop_front();
      Leave(*routed);
      lane.posted = true;
      Depart(&lane, routed.get());
      host_->RunHere(std::move(routed));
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
    if (!SendFront(&lane, leader)) break;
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
  // As long as something is outstanding, by the same link: two links keep no order.
  const uint64_t link = lane->sent > 0 ? lane->link : host_->LinkTo(leader);
  if (link == 0) return false;
  Routed* front = lane->held.front().get();
  const uint16_t protocol = host_->ProtocolOf(link);
  if (front->request.in_doubt && protocol < kProtocolWithDoubt) {
    std::unique_ptr<Routed> routed = std::move(lane->held.front());
    lane->held.pop_front();
    FinishInDoubt(std::move(routed));
    return true;
  }
  Depart(lane, front);
  front->request.FitTo(protocol, front->sent_ms, [this] { return host_->WallMs(); });
  const std::string bytes = EncodePeerRequest(front->request);
  if (bytes.size() > host_->MaxItemBytes()) {
    std::unique_ptr<Routed> routed = std::move(lane->held.front());
    lane->held.pop_front();
    MayBeDone(*routed) ? FinishInDoubt(std::move(routed))
                       : Finish(std::move(routed), PeerReply::Error(kTooLargeToForward));
    return true;
  }
  if (!host_->Send(link, transport::ItemKind::kRequest, bytes, front->reply.client)) {
    host_->WakeAt(host_->NowMs() + kRetryMs);
    return false;
  }
  ++host_->stats()->forwarded_sent;
  front->link = link;
  lane->link = link;
  lane->node = leader;
  ++lane->sent;
  if (front->blocking) {
    ++lane->sent_blocking;
    ++sent_blocking_;
    Leave(*front);
  }
  sent_.emplace(front->request.id, std::move(lane->held.front()));
  lane->held.pop_front();
  return true;
}

// ---- Back

bool Router::MayGoOn(Routed* routed, PeerOutcome outcome) {
  if (outcome != PeerOutcome::kLostRead || !routed->repeatable) return true;
  LimitRepeating(routed);
  return !std::exchange(routed->lost, true) || routed->blocking;
}

bool Router::IsUnclear(const Routed& routed, const PeerReply& reply) {
  if (routed.is_write && MayBeDone(routed) && RefusesOnlyThisAttempt(routed, reply)) return true;
  if (!routed.lost || !routed.repeatable || routed.request.once.has_value()) return false;
  if (reply.replies.size() != 1) return false;
  return (routed.is_write && reply.replies[0].starts_with("-TRYAGAIN ")) ||
         MayComeFromFirst(*routed.request.commands[0].command, reply.replies[0]);
}

void Router::BeginFence(uint32_t partition) {
  Lane& lane = lanes_.at(partition);
  lane.fencing = true;
  Update(&lane);
  host_->Fence(partition);
}

void Router::TakeBack(std::unique_ptr<Routed> routed) {
  const uint32_t partition = routed->request.partition;
  Lane& lane = LaneOf(*routed);
  ++host_->stats()->forwarded_refused;
  BringBack(std::move(routed));
  if (lane.sent > 0) {
    lane.over = true;
  } else if (!lane.fencing) {
    BeginFence(partition);
  }
}

void Router::Fenced(uint32_t partition) {
  Lane& lane = lanes_.at(partition);
  CHECK(lane.fencing);
  lane.fencing = false;
  lane.posted = false;
  NextEpoch(&lane);
  Pump(partition);
}

void Router::NoteExecuted(const Routed& routed) {
  uint64_t* const last = routed.is_write ? host_->LastWrite(routed) : nullptr;
  if (last != nullptr) *last = std::max(*last, routed.request.id);
}

bool Router::IsOvertaken(const Routed& routed) const {
  if (routed.blocking || (routed.is_write && MayBeDone(routed))) return false;
  const uint64_t* const last = host_->LastWrite(routed);
  return last != nullptr && *last > routed.request.id;
}

void Router::BringBack(std::unique_ptr<Routed> routed) {
  Lane& lane = LaneOf(*routed);
  if (routed->lost) NoteExecuted(*routed);
  routed->deadline_ms += host_->NowMs() - routed->sent_ms;
  if (draining_) routed->deadline_ms = host_->NowMs();
  routed->link = 0;
  Enter(routed.get());
  lane.back_ms = host_->NowMs();
  host_->WakeAt(std::min(routed->deadline_ms, lane.back_ms + kAbandonMs));
  lane.back.push_back(std::move(routed));
  Update(&lane);
}

void Router::NextEpoch(Lane* lane) {
  CHECK(lane->sent == lane->sent_blocking && !lane->fencing);
  SortById(&lane->back);
  Requests overtaken;
  while (!lane->back.empty()) {
    Requests& to = IsOvertaken(*lane->back.back()) ? overtaken : lane->held;
    to.push_front(std::move(lane->back.back()));
    lane->back.pop_back();
  }
  lane->over = false;
  ++lane->epoch;
  for (auto& routed : overtaken) Finish(std::move(routed), PeerReply::Error(kOvertaken));
}

void Router::Lose(std::unique_ptr<Routed> routed) {
  Lane& lane = LaneOf(*routed);
  if (host_->NowMs() - routed->sent_ms >= routed->repeat_for_ms) routed->repeatable = false;
  if (routed->request.type == PeerRequestType::kUnwatch) {
    // The node has forgotten its watches with the link.
    Finish(std::move(routed), PeerReply());
  } else if (routed->over()) {
    Finish(std::move(routed), PeerReply());
  } else if (routed->is_write && !routed->blocking && !routed->repeatable) {
    FinishInDoubt(std::move(routed));
  } else if (std::exchange(routed->lost, true) && !OnlyWaited(*routed, host_->NowMs())) {
    if (routed->is_write) {
      FinishInDoubt(std::move(routed));
    } else {
      Finish(std::move(routed), PeerReply::Error(kLeadersLost));
    }
  } else {
    if (routed->is_write && !routed->repeatable) NoteDoubt(routed.get());
    if (routed->repeatable) LimitRepeating(routed.get());
    routed->request.has_waited |= OnlyWaited(*routed, host_->NowMs());
    lane.over = true;
    Leave(*routed);
    BringBack(std::move(routed));
  }
}

void Router::NoteAwake(int64_t now_ms) {
  const int64_t last_ms = std::exchange(awake_ms_, now_ms);
  if (last_ms == 0 || now_ms - last_ms <= kSettlesMs) return;
  if (last_ms - stall_.ended_ms > kSettlesMs) stall_.began_ms = last_ms;
  stall_.ended_ms = now_ms;
}

void Router::NoteDoubt(Routed* routed) {
  const int64_t now_ms = host_->NowMs();
  NoteAwake(now_ms);
  // The reply may have been lost just when this thread stopped, which it finds out only now.
  const bool has_slept =
      routed->sent_ms < stall_.ended_ms && now_ms - stall_.ended_ms <= kSettlesMs;
  // A leader that has had it for so long had settled what was in doubt before.
  const bool settled = now_ms - routed->sent_ms > kSettlesMs;
  if (!routed->request.in_doubt || settled) {
    routed->doubt_ends_ms = (has_slept ? stall_.began_ms : now_ms) + ServedRequests::kAskAgainMs;
  }
  routed->request.in_doubt = true;
  // Its mark tells instead of a receipt.
  if (routed->request.once.has_value()) routed->request.once->provable_until_ms = 0;
}

void Router::FinishInDoubt(std::unique_ptr<Routed> routed) {
  ++host_->stats()->forwarded_in_doubt;
  Finish(std::move(routed), PeerReply::Error(LostReply(/*is_write=*/true, /*proposed=*/true)));
}

void Router::LoseAll(uint32_t partition) {
  std::vector<uint64_t> ids;
  for (const auto& [id, routed] : sent_) {
    if (routed->request.partition == partition) ids.push_back(id);
  }
  std::sort(ids.begin(), ids.end());
  Lane& lane = lanes_.at(partition);
  // Answers may submit requests; they wait for the next epoch.
  lane.over = true;
  for (const uint64_t id : ids) Lose(TakeSent(id));
  CHECK(lane.sent == 0);
  NextEpoch(&lane);
  Pump(partition);
}

// ---- Events

Status Router::OnReply(uint64_t link, std::string_view bytes) {
  PeerReply reply;
  RETURN_IF_ERROR(DecodePeerReply(bytes, &reply));
  const auto it = sent_.find(reply.id);
  // It was given up, or its client cancelled it.
  if (it == sent_.end() || it->second->link != link) return Status::Ok();
  std::unique_ptr<Routed> routed = TakeSent(reply.id);
  const uint32_t partition = routed->request.partition;
  Lane& lane = lanes_.at(partition);
  // Else that leader, or an earlier one, may have proposed it (Forwarding::GiveBack).
  const bool only_waited = !reply.executed && !(routed->repeatable && routed->lost);
  // That leader has settled what was in doubt before.
  if (reply.outcome == PeerOutcome::kLostRead) {
    routed->request.in_doubt = false;
    routed->request.has_waited = routed->blocking;
    if (routed->blocking && !only_waited && IsTooLateToRepeat(*routed, host_->NowMs())) {
      // The next leader's marks tell whether it was served.
      routed->repeatable = false;
      NoteDoubt(routed.get());
    }
  }
  const bool is_back = reply.outcome != PeerOutcome::kDone || reply.IsNotColocated();
  if (is_back && routed->blocking && !routed->repeatable && !MayBeDone(*routed)) {
    routed->unblocked = std::move(routed->unblocked_if_back);
  }
  if (reply.outcome != PeerOutcome::kDone && !only_waited &&
      !MayGoOn(routed.get(), reply.outcome)) {
    FinishInDoubt(std::move(routed));
  } else if (reply.outcome == PeerOutcome::kDone || routed->over()) {
    Finish(std::move(routed), std::move(reply));
  } else {
    if (reply.outcome == PeerOutcome::kNotLeader) {
      ++host_->stats()->forwarded_refused;
      lane.refused_by = lane.node;
      lane.retry_at_ms = host_->NowMs() + kRetryMs;
      lane.link_lost = false;
    }
    lane.over = true;
    Leave(*routed);
    BringBack(std::move(routed));
  }
  if (lane.over && lane.sent == 0) NextEpoch(&lane);
  Pump(partition);
  return Status::Ok();
}

void Router::LinkUp() {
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
  if (busy_lanes_ == 0) return 0;
  int64_t next = 0;
  std::vector<uint64_t> again;
  again.swap(uncancelled_);
  for (const uint64_t id : again) {
    const auto it = sent_.find(id);
    if (it == sent_.end()) continue;
    if (!SendCancel(*it->second, PeerCancelMode::kGone)) uncancelled_.push_back(id);
  }
  if (!uncancelled_.empty()) next = now_ms + kRetryMs;
  for (auto& [p, lane] : lanes_) {
    if (!lane.busy) continue;
    const bool led_there = !host_->Leads(p) && host_->LeaderOf(p) == lane.node;
    if (lane.abandon_at_ms != 0 && lane.abandon_at_ms <= now_ms && !MayStillAnswer(lane, now_ms)) {
      lane.abandon_at_ms = 0;
      if (!led_there) LoseAll(p);  // else it is the leader again
    }
    // Not at once: a leader that is leaving gives them back in a moment, and they keep their order.
    if (lane.over && led_there && lane.sent == lane.sent_blocking && !lane.fencing &&
        now_ms - lane.back_ms >= kAbandonMs) {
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
    const bool repeats = r->repeatable && r->lost;
    return r->deadline_ms <= now_ms || (repeats && now_ms - r->sent_ms >= r->repeat_for_ms) ||
           MayBeForgotten(*r, now_ms);
  };
  if (std::none_of(lane.held.begin(), lane.held.end(), is_overdue)) return;
  Requests overdue;
  Requests kept;
  for (auto& routed : lane.held) {
    (is_overdue(routed) ? overdue : kept).push_back(std::move(routed));
  }
  lane.held = std::move(kept);
  const bool led = host_->Leads(partition) || host_->LeaderOf(partition) != raft::kNoNode;
  for (auto& routed : overdue) {
    if (MayBeDone(*routed)) {
      FinishInDoubt(std::move(routed));
    } else {
      Finish(std::move(routed), PeerReply::Error(led ? kTryAgain : kClusterDown));
    }
  }
  Update(&lane);
}

void Router::Drain() {
  draining_ = true;
  for (auto& [p, lane] : lanes_) {
    for (auto& routed : lane.held) routed->deadline_ms = 0;
    if (lane.busy) AnswerOverdue(p, host_->NowMs());
  }
}

// ---- Cancelling

std::unique_ptr<Routed> Router::TakeHeld(uint32_t partition, const ReplyAddress& reply) {
  Lane& lane = lanes_.at(partition);
  for (Requests* requests : {&lane.held, &lane.back}) {
    const auto it = std::find_if(requests->begin(), requests->end(),
                                 [&](const auto& r) { return SamePlace(r->reply, reply); });
    if (it == requests->end()) continue;
    std::unique_ptr<Routed> routed = std::move(*it);
    requests->erase(it);
    return routed;
  }
  return nullptr;
}

Routed* Router::FindSent(uint32_t partition, const ReplyAddress& reply) {
  if (lanes_.at(partition).sent == 0) return nullptr;
  for (auto& [id, routed] : sent_) {
    if (routed->request.partition == partition && SamePlace(routed->reply, reply)) {
      return routed.get();
    }
  }
  return nullptr;
}

bool Router::SendCancel(const Routed& routed, PeerCancelMode mode) {
  return host_->Send(routed.link, transport::ItemKind::kCancel,
                     EncodePeerCancel({routed.request.id, routed.request.partition, mode}),
                     routed.reply.client);
}

bool Router::Cancel(uint32_t partition, const ReplyAddress& reply) {
  if (!busy(partition)) return false;
  if (const std::unique_ptr<Routed> held = TakeHeld(partition, reply)) {
    Leave(*held);
    Update(&lanes_.at(partition));
    return true;
  }
  Routed* sent = FindSent(partition, reply);
  if (sent == nullptr) return false;
  // It stays outstanding until the node has answered, which it does when it takes the request out
  // of the line.
  sent->cancelled = true;
  if (!SendCancel(*sent, PeerCancelMode::kGone)) uncancelled_.push_back(sent->request.id);
  return true;
}

bool Router::Unblock(uint32_t partition, const ReplyAddress& reply, bool with_error) {
  if (!busy(partition)) return false;
  if (std::unique_ptr<Routed> held = TakeHeld(partition, reply)) {
    if (MayBeDone(*held)) {
      FinishInDoubt(std::move(held));
      Update(&lanes_.at(partition));
      return true;
    }
    std::string bytes = UnblockedReply(held->request.protocol, with_error);
    Finish(std::move(held), PeerReply::Bytes(std::move(bytes)));
    Update(&lanes_.at(partition));
    return true;
  }
  Routed* sent = FindSent(partition, reply);
  if (sent != nullptr && !sent->blocking) {
    sent->unblocked = UnblockedReply(sent->request.protocol, with_error);
    return true;
  }
  const PeerCancelMode mode = with_error ? PeerCancelMode::kError : PeerCancelMode::kTimeout;
  if (sent == nullptr || !SendCancel(*sent, mode)) return false;
  sent->unblocked_if_back = UnblockedReply(sent->request.protocol, with_error);
  return true;
}

}  // namespace holdfast::engine
