#include "engine/route/txn_queue.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.h"
#include "engine/route/forwarding.h"

namespace holdfast::engine {
namespace {

// The most batches of one kind that run at once. More would save a little waiting, but each has the
// cost of a two-phase commit.
constexpr size_t kMostRunningBatches = 3;
// The time after which a step without an answer is stalled. It is longer than a step takes between
// regions, and shorter than an election.
constexpr int64_t kStalledMs = 200;
// For how long writes go to a common coordinator after a batch has met another one's latch.
constexpr int64_t kContendedMs = 1000;
// A receiver closes a silent link after a few seconds, or after loop-stall-limit if the sender
// seems busy. No request arrives by it later.
constexpr int64_t kLatestArrivalMs = 60'000;

}  // namespace

void TxnQueue::Add(std::vector<Coordinator::Member> members, size_t most_members, bool writes) {
  CHECK(!members.empty() && most_members <= kMostMembers);
  Kind kind{most_members, writes};
  size_t keys = 0;
  size_t bytes = 0;
  std::optional<uint32_t> home;
  for (const Coordinator::Member& member : members) {
    if (member.request->origin != 0) home = member.request->partition;
    kind.needs_stalled |= member.Needs(stalled_);
    keys += member.slots.size();
    bytes += member.request->MemoryBytes();
  }
  const auto last = std::find_if(waiting_.rbegin(), waiting_.rend(), [&](const Batch& batch) {
    return batch.kind == kind && (!home || !batch.home || home == batch.home);
  });
  const bool fits = last != waiting_.rend() && last->HasRoomFor(members.size(), keys, bytes);
  Batch& batch = fits ? *last : waiting_.emplace_back(Batch{kind});
  CHECK(batch.HasRoomFor(members.size(), keys, bytes));
  if (home.has_value()) batch.home = home;
  batch.keys += keys;
  batch.bytes += bytes;
  for (Coordinator::Member& member : members) {
    for (const uint16_t slot : member.slots) batch.slots.set(slot);
    batch.members.push_back(std::move(member));
  }
  if (!fits) StartSoon();
}

void TxnQueue::CheckInvariants() const {
  for (const Batch& batch : waiting_) {
    CHECK(!batch.members.empty() && batch.HasRoomFor(0, 0, 0));
    CHECK(!batch.is_stalled && batch.coordinator.expired());
  }
  CHECK_MSG(waiting_.empty() || starts_soon_ || !running_.empty(), "nothing would start a batch");
  for (const Batch& batch : running_) {
    CHECK(batch.members.empty() && has_timer_);
    for (const Batch& other : running_) CHECK(&other == &batch || !batch.Contends(other));
  }
}

bool TxnQueue::PrefersCommonCoordinator() const {
  const int64_t now_ms = home_.NowMs();
  return now_ms < contended_until_ms_ && now_ms >= in_doubt_until_ms_;
}

void TxnQueue::NoteDoubt() {
  const int64_t stall_ms = home_.core().config().loop_stall_limit_ms;
  in_doubt_until_ms_ = home_.NowMs() + kLatestArrivalMs + stall_ms;
}

// Batches start in a later task, so that the other requests of this turn can join them.
void TxnQueue::StartSoon() {
  if (waiting_.empty() || starts_soon_) return;
  starts_soon_ = true;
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
  // The batches of one kind start in their order.
  if (std::any_of(waiting_.begin(), batch, is_alike)) return false;
  size_t running = 0;
  for (const Batch& other : running_) {
    if (batch->Contends(other)) return false;
    if (is_alike(other) && !other.is_stalled) ++running;
  }
  return running < kMostRunningBatches;
}

void TxnQueue::Start(Batches::iterator batch) {
  CHECK(batch->HasRoomFor(0, 0, 0));
  running_.splice(running_.end(), waiting_, batch);
  const auto coordinator =
      home_.NewCoordinator(std::exchange(batch->members, {}), [this, batch] { OnEnded(batch); });
  batch->coordinator = coordinator;
  coordinator->Start();
  WatchForStalls();
}

void TxnQueue::OnEnded(Batches::iterator batch) {
  const std::shared_ptr<Coordinator> coordinator = batch->coordinator.lock();
  CHECK_MSG(coordinator != nullptr, "only a batch's coordinator reports its end");
  if (batch->is_stalled) {
    running_.erase(batch);  // no batch waits for it
    return;
  }
  if (batch->kind.needs_stalled) stalled_.reset();  // it has got its answers in time
  if (batch->kind.writes && coordinator->has_met_others()) {
    contended_until_ms_ = home_.NowMs() + kContendedMs;
  }
  running_.erase(batch);
  // The next batch starts at once, so that it asks for its latches while these replies are written.
  StartNow();
}

void TxnQueue::WatchForStalls() {
  if (running_.empty() || has_timer_) return;
  has_timer_ = true;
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
    has_found = true;
    batch.is_stalled = true;
    stalled_ |= awaited;
    // A batch that was made for stalled slots goes on, so that a slow cluster still commits.
    if (!batch.kind.needs_stalled) coordinator->SpareOthersThan(awaited);
  }
  if (!has_found) return;
  DissolveStalledBatches();
  StartSoon();
}

void TxnQueue::DissolveStalledBatches() {
  for (auto batch = waiting_.begin(); batch != waiting_.end();) {
    if (batch->kind.needs_stalled || (batch->slots & stalled_).none()) {
      ++batch;
      continue;
    }
    for (Coordinator::Member& member : batch->members) member.Tell({Coordinator::Ending::kStalled});
    batch = waiting_.erase(batch);
  }
}

}  // namespace holdfast::engine
