#include "partition/wait/admission.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "base/check.h"
#include "partition/partition.h"
#include "request/room_claim.h"

namespace holdfast::engine {

bool MayWrite(std::span<const Request> requests) {
  return std::any_of(requests.begin(), requests.end(),
                     [](const Request& request) { return request.command->may_write(); });
}

bool IsLeaseKeepAlive(std::span<const Request> requests) {
  return requests.size() == 1 && requests[0].command->has(kKeepsLeases);
}

namespace {

std::string ConnectionOf(const Origin& origin, std::span<const Request> requests) {
  return IsLeaseKeepAlive(requests) ? origin.Name() + " keep-alives" : origin.Name();
}

}  // namespace

Admission Partition::Admit(const Origin& origin, std::span<const Request> requests,
                           bool passes_script, std::span<const WatchedKey> watched) const {
  using Verdict = Admission::Verdict;
  if (requests.size() == 1 && IsClearFor(requests[0])) return {};
  Admission admission =
      AdmitInOrder(origin, requests, passes_script ? Company::kScript : Company::kLongCommand);
  // Also in place of a long command, so that the next readers see that a write waits. But a busy
  // script has to refuse it.
  const bool may_pause =
      (admission.runs() || admission.verdict == Verdict::kFiber) && !runs_.runs_alone();
  if (!moments_.empty() && may_pause && moments_.Pauses(origin, requests)) {
    return {Verdict::kPause, ConnectionOf(origin, requests)};
  }
  if (!has_latches() || !admission.runs()) return admission;
  std::optional<Obstacle> obstacle = latches_.ObstacleOf(requests, origin.in_local_txn);
  if (!obstacle.has_value()) obstacle = latches_.ObstacleOfWatches(watched);
  // Don't queue behind a stuck transaction: Execute answers TRYAGAIN instead.
  if (obstacle.has_value() && !latches_.IsStuck(obstacle->id)) {
    admission.verdict = Verdict::kLatch;
    admission.connection = ConnectionOf(origin, requests);
    admission.obstacle = *obstacle;
  }
  return admission;
}

Admission Partition::AdmitInOrder(const Origin& origin, std::span<const Request> requests,
                                  Company company) const {
  using Verdict = Admission::Verdict;
  const bool passes_script = company == Company::kScript;
  const WaitQueue::Front front =
      queue_.empty() ? WaitQueue::Front::kNone : queue_.FrontOf(ConnectionOf(origin, requests));
  const bool is_behind = front == WaitQueue::Front::kOther;
  // Behind an earlier request only values are asked for, so that a pipeline loads them together.
  const bool is_next = !is_behind && !passes_script;
  const auto judge_turn = [&] {
    if (front == WaitQueue::Front::kFiber && !passes_script) return Verdict::kFiber;
    const bool heeds_runs = is_next && !(runs_.idle() && queue_.empty());
    if (heeds_runs && runs_.MustWait(origin)) return Verdict::kFiber;
    // An earlier request is refused first.
    if (!ready()) return is_behind ? Verdict::kValues : Verdict::kRefuse;
    if (heeds_runs && (company == Company::kNone ? runs_.suspended() && !runs_.runs_alone()
                                                 : !runs_.MayRunBeside(origin, requests))) {
      return Verdict::kFiber;
    }
    // Clients of this core wait in their sessions (Core::HoldsBack); here wait those of other
    // cores and nodes. The meta group's few writes may be what helps.
    const bool waits_for_store = is_next && !is_meta_ && host_->StoreIsBehind();
    if (!waits_for_store || !MayWrite(requests)) return Verdict::kRun;
    const bool passes =
        host_->TakesLightWrites() && AreLightWrites(requests, keyspace_->map().in_memory);
    return passes ? Verdict::kRun : Verdict::kStore;
  };
  // Both returns name this object, so that it is made in its place and not moved.
  Admission admission{judge_turn()};
  if (!admission.runs()) {
    if (admission.waits()) admission.connection = ConnectionOf(origin, requests);
    return admission;
  }
  if (keyspace_->has_cold()) {
    for (const Request& request : requests) values_.AddMissing(request, &admission.missing);
  }
  if (is_behind || !admission.missing.empty()) admission.verdict = Verdict::kValues;
  if (is_next && admission.runs()) {
    for (const Request& request : requests) {
      if (keyspace_->Logical(request.db)->element_expiries.empty()) continue;
      values_.AddExpiring(request, &admission.missing);
    }
    if (!admission.missing.empty()) admission.verdict = Verdict::kExpiry;
  }
  if (keyspace_->has_indexes() && admission.runs() &&
      indexes_.MustWait(requests, origin.is_multi_partition)) {
    admission.verdict = Verdict::kIndex;
  }
  if (admission.runs() && requests.size() == 1) {
    admission.copied_bytes = values_.CopyWithoutRoom(requests[0]);
    if (admission.copied_bytes != 0) admission.verdict = Verdict::kCopy;
  }
  if (admission.waits()) admission.connection = ConnectionOf(origin, requests);
  return admission;
}

void Partition::Hold(Admission admission, HeldRequest request) {
  using Verdict = Admission::Verdict;
  CHECK(admission.waits());
  std::string& connection = admission.connection;
  // Only the fiber is taken for long by whichever request comes first.
  request.goes_first &= admission.verdict == Verdict::kFiber;
  switch (admission.verdict) {
    case Verdict::kFiber:
      return runs_.Hold(std::move(connection), std::move(request));
    case Verdict::kLatch:
      return latches_.Hold(admission.obstacle, std::move(connection), std::move(request));
    case Verdict::kStore:
      return queue_.Add(std::move(connection), std::move(request), {awaited::Store()});
    case Verdict::kIndex:
      host_->TickSoon();
      return queue_.Add(std::move(connection), std::move(request), {awaited::Index()});
    case Verdict::kPause:
    case Verdict::kPausedWrites:
      return moments_.Hold(std::move(admission), std::move(request));
    default:
      return values_.Hold(std::move(admission), std::move(request));
  }
}

}  // namespace holdfast::engine
