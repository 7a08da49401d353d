#include "engine/route/txn_queue.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "engine/route/forwarding.h"

namespace holdfast::engine {
namespace {

// Of one kind. More would save a little waiting, but each has the cost of a two-phase commit.
constexpr size_t kMostRunningBatches = 3;
// Longer than a step takes between regions, and shorter than an election.
constexpr int64_t kStalledMs = 200;
constexpr int64_t kContendedMs = 1000;
// A receiver closes a silent link after a few seconds, or after loop-stall-limit if the sender
// seems busy. No request arrives by it later.
constexpr int64_t kLatestArrivalMs = 60'000;

}  // namespace

void TxnQueue::Add(std::vector<Coordinator::Member> members, size_t most_members, bool writes) {
  Kind kind{most_members, writes};
  size_t keys = 0;
  size_t bytes = 0;
  for (const Coordinator::Member& member : members) {
    kind.needs_stalled |= member.Needs(stalled_);
    keys += member.slots.size();
    bytes += member.request->MemoryBytes();
  }
  const auto last = std::find_if(waiting_.rbegin(), waiting_.rend(),
                                 [&kind](const Batch& batch) { return batch.kind == kind; });
  const bool fits = last != waiting_.rend() &&
                    last->members.size() + members.size() <= most_members &&
                    last->keys + keys <= kMostKeys && last->bytes + bytes <= kMostBytes;
  Batch& batch = fits ? *last : waiting_.emplace_back(Batch{kind});
  batch.keys += keys;
  batch.bytes += bytes;
  for (Coordinator::Member& member : members) {
    for (const uint16_t slot : member.slots) batch.slots.set(slot);
    batch.members.push_back(std::move(member));
  }
  if (!fits) StartSoon();
}

bool TxnQueue::PrefersCommonCoordinator() const {
  const int64_t now_ms = home_.NowMs();
  return now_ms < contended_until_ms_ && now_ms >= in_doubt_until_ms_;
}

void TxnQueue::NoteDoubt() {
  const int64_t stall_ms = home_.core().config().loop_stall_limit_ms;
  in_doubt_until_ms_ = home_.NowMs() + kLatestArrivalMs + stall_ms;
}

// In a later task, so that what comes in this turn joins.
void TxnQueue::StartSoon() {
  if (waiting_.empty() || std::exchange(starts_soon_, true)) return;
  home_.host().Post(home_.number(), [this] {
    starts_soon_ = false;
    StartNow();
  });
}

void TxnQueue::StartNow() {
  for (auto next = waiting_.begin(); next != waiting_.end();) {
    const auto batch = next++;
    if (MayStart(batch)) Start(batch);
  }
}

bool TxnQueue::MayStart(Batches::const_iterator batch) const {
  const auto is_alike = [&](const Batch& other) { return other.kind == batch->kind; };
  if (std::any_of(waiting_.begin(), batch, is_alike)) return false;
  size_t running = 0;
  for (const Batch& other : running_) {
    if (other.is_stalled || !is_alike(other)) continue;
    if (batch->kind.writes && (other.slots & batch->slots).any()) return false;
    ++running;
  }
  return running < kMostRunningBatches;
}

void TxnQueue::Start(Batches::iterator batch) {
  running_.splice(running_.end(), waiting_, batch);
  const auto coordinator =
      home_.NewCoordinator(std::move(batch->members), [this, batch] { OnEnded(batch); });
  batch->coordinator = coordinator;
  coordinator->Start();
  WatchForStalls();
}

void TxnQueue::OnEnded(Batches::iterator batch) {
  if (batch->is_stalled) {
    running_.erase(batch);  // no batch waits for it
    return;
  }
  if (batch->kind.needs_stalled) stalled_.reset();
  if (batch->kind.writes && batch->coordinator.lock()->has_met_others()) {
    contended_until_ms_ = home_.NowMs() + kContendedMs;
  }
  running_.erase(batch);
  // The next one's latches are on their way while this one's replies are written.
  StartNow();
}

void TxnQueue::WatchForStalls() {
  if (running_.empty() || std::exchange(has_timer_, true)) return;
  home_.host().RunAfter(kStalledMs / 4, [this] {
    has_timer_ = false;
    FindStalls();
    WatchForStalls();
  });
}

void TxnQueue::FindStalls() {
  bool has_found = false;
  for (auto next = running_.begin(); next != running_.end();) {
    Batch& batch = *next++;
    const std::shared_ptr<Coordinator> coordinator = batch.coordinator.lock();
    if (coordinator == nullptr || batch.is_stalled) continue;
    const SlotSet awaited = coordinator->AwaitedFor(kStalledMs);
    if (awaited.none()) continue;
    has_found = batch.is_stalled = true;
    stalled_ |= awaited;
    // Otherwise it goes on, so that a slow cluster still commits.
    if (!batch.kind.needs_stalled) coordinator->SpareOthersThan(awaited);
  }
  if (!has_found) return;
  for (auto batch = waiting_.begin(); batch != waiting_.end();) {
    if (batch->kind.needs_stalled || (batch->slots & stalled_).none()) {
      ++batch;
      continue;
    }
    for (Coordinator::Member& member : batch->members) member.done({PeerReply::NotColocated()});
    batch = waiting_.erase(batch);
  }
  StartSoon();
}

}  // namespace holdfast::engine
