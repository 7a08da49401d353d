#include "cluster/sentinel_seat.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/clock.h"
#include "base/log.h"
#include "cluster/topology.h"
#include "engine/engine.h"
#include "transport/transport.h"

namespace holdfast::cluster {
namespace {

// For the replies that are due, and again for the record to be written.
constexpr int64_t kMostSeatPhaseMs = 1000;
// For other nodes to tell their subscribers, and for these to close their connections.
constexpr int64_t kPartingMs = 400;
// Each tick extends the pause by this much, so that it bridges a late tick.
constexpr int64_t kSeatPauseMs = 200;
// After an attempt to vacate, since each holds up writes.
constexpr int64_t kVacateAgainMs = 10'000;
// A holder that is being removed may have lost touch with the meta group before it could vacate.
constexpr int64_t kMostLeavingMs = 2 * kMostSeatPhaseMs;

// Returns the clients that lack a reply. A blocked one may lack it for ever, and gets nothing after
// it has closed its connection.
std::vector<uint64_t> PauseWritesOn(engine::Core& core) {
  // A CLIENT PAUSE is never made shorter or weaker.
  const engine::Core::Pause before = core.pause();
  const int64_t until_ms = std::max(before.until_ms, core.clock().MonotonicMs() + kSeatPauseMs);
  core.SetPause({until_ms, before.until_ms == 0 || before.only_writes});
  std::vector<uint64_t> unanswered;
  for (const auto& [id, client] : core.clients()) {
    const bool is_own = client->user == nullptr;
    if (!is_own && !client->replies.empty() && client->wait() == nullptr) unanswered.push_back(id);
  }
  return unanswered;
}

}  // namespace

SeatKeeper::SeatKeeper(engine::Core* first, uint64_t run, const transport::Liveness* liveness)
    : core_(first),
      own_{first->engine().identity().node_id, run},
      liveness_(liveness),
      self_(first) {}

void SeatKeeper::Tick(const View& view) {
  // A node that was removed runs no write, and its clients should be sent away without delay.
  if (core_->redirect_after_removal) return Enter(Phase::kIdle);
  if (phase_ == Phase::kIdle && IsToVacate(view)) Enter(Phase::kDraining);
  if (phase_ != Phase::kIdle) Advance(view);
  if (!view.plans.has_sentinel_clients) {
    if (was_asked_.load(std::memory_order_relaxed)) Write(view, SentinelSeat());
  } else if (core_->engine().meta().ready()) {
    Assign(view);
  }
}

// ---- The holder

bool SeatKeeper::Leave(const View& view) {
  if (core_->redirect_after_removal) return true;
  const int64_t now_ms = core_->clock().MonotonicMs();
  if (stopping_ms_ == 0) stopping_ms_ = now_ms;
  if (!has_tried_to_leave_ && phase_ == Phase::kIdle && CanVacate(view)) Enter(Phase::kDraining);
  if (phase_ != Phase::kIdle) {
    has_tried_to_leave_ = true;
    return false;
  }
  if (has_tried_to_leave_ || view.plans.sentinel_seat != own_) return true;
  // The node has just handed over, and may not have heard from the next leader yet.
  const bool still_leads = core_->engine().map().first().standing->leader() == own_.node;
  return still_leads || now_ms - stopping_ms_ >= kMostSeatPhaseMs;
}

bool SeatKeeper::CanVacate(const View& view) const {
  const uint32_t first = core_->engine().map().first().id;
  return view.plans.sentinel_seat == own_ && ServerOf(*core_, first) != own_.node;
}

bool SeatKeeper::IsToVacate(const View& view) const {
  const NodeRecord* const record = view.Find(own_.node);
  if (record == nullptr || core_->clock().MonotonicMs() < next_attempt_ms_) return false;
  return CanVacate(view) && (!record->present() || !view.plans.MayLead(own_.node));
}

void SeatKeeper::Enter(Phase phase) {
  phase_ = phase;
  entered_ms_ = core_->clock().MonotonicMs();
  next_attempt_ms_ = entered_ms_ + kVacateAgainMs;
  unanswered_.reset();
}

void SeatKeeper::Advance(const View& view) {
  const auto spent_ms = [this] { return core_->clock().MonotonicMs() - entered_ms_; };
  if (phase_ == Phase::kParting && spent_ms() >= kPartingMs) return Enter(Phase::kIdle);
  if (phase_ == Phase::kDraining) {
    const bool has_drained = unanswered_.has_value() && unanswered_->empty();
    if (has_drained || spent_ms() >= kMostSeatPhaseMs) Enter(Phase::kVacating);
  }
  if (phase_ == Phase::kVacating) {
    if (view.plans.sentinel_seat != own_ || spent_ms() >= kMostSeatPhaseMs) {
      Enter(Phase::kParting);
    } else {
      Write(view, SentinelSeat());
    }
  }
  PauseWrites();
}

void SeatKeeper::PauseWrites() {
  const auto take = [this](const std::vector<std::vector<uint64_t>>& cores) {
    std::vector<uint64_t> still;
    for (const std::vector<uint64_t>& ids : cores) {
      for (const uint64_t id : ids) {
        // What a client lacks after it once had all replies are those of reads.
        if (!unanswered_.has_value() || std::ranges::binary_search(*unanswered_, id)) {
          still.push_back(id);
        }
      }
    }
    std::ranges::sort(still);
    unanswered_ = std::move(still);
  };
  core_->engine().Gather<std::vector<uint64_t>>(*core_, PauseWritesOn, take);
}

// ---- The record

SentinelSeat SeatKeeper::SeatFor(raft::NodeId node) const {
  if (node == own_.node) return own_;
  const transport::PeerLink* const link = core_->transport()->Link(node);
  if (link == nullptr) return {};
  // A link outlasts a dead machine by seconds. Clients shouldn't wait longer than elections do.
  const uint64_t run = link->peer().run();
  const bool lives = liveness_->Lives(node, run, SystemClock()->MonotonicMs(),
                                      core_->config().election_timeout_ms);
  return lives ? SentinelSeat{node, run} : SentinelSeat();
}

void SeatKeeper::Assign(const View& view) {
  const SentinelSeat& seat = view.plans.sentinel_seat;
  const int64_t now_ms = core_->clock().MonotonicMs();
  const NodeRecord* const holder = view.Find(seat.node);
  if (holder == nullptr || holder->present()) {
    leaving_ms_ = 0;
  } else if (leaving_ms_ == 0) {
    leaving_ms_ = now_ms;
  }
  const bool is_overdue = leaving_ms_ != 0 && now_ms - leaving_ms_ >= kMostLeavingMs;
  if (holder != nullptr && SeatFor(seat.node) == seat && !is_overdue) return;
  const raft::NodeId leader = core_->engine().map().first().standing->leader();
  const NodeRecord* const record = view.Find(leader);
  const bool stays = record != nullptr && record->present();
  const SentinelSeat next = stays ? SeatFor(leader) : SentinelSeat();
  if (next != seat) Write(view, next);
}

void SeatKeeper::Write(const View& view, const SentinelSeat& seat) {
  if (self_.pending() > 0) return;
  const std::string key(kSentinelKey);
  const std::string before =
      view.plans.has_sentinel_clients ? PlaceValue(view.plans.sentinel_seat) : "";
  // A later tick tries again, if it is still needed.
  self_.Call(
      {"CLUSTER", "SETPLACE", "0", std::string(kIfPrefix) + key, before, key, PlaceValue(seat)},
      [node = seat.node](const resp::Reply& reply) {
        if (reply.is_error() || node == raft::kNoNode) return;
        LogNotice("node {} is the master for Sentinel clients", FormatId(node));
      });
}

}  // namespace holdfast::cluster
