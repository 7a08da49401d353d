#include "partition/wait/held_line.h"

#include <algorithm>

namespace holdfast::engine {
namespace {

// How long a partition is kept free for a request that comes for it. It may have to wait for others
// as well, whose turn comes at another time: so it is twice as long each time, up to this.
constexpr int64_t kTurnNs = 10'000'000;
constexpr int64_t kLongestTurnNs = 1'000'000'000;

int64_t NextTurnNs(int64_t last_ns) { return std::clamp(2 * last_ns, kTurnNs, kLongestTurnNs); }

}  // namespace

void HeldLine::Add(HeldRequest request, std::string origin) {
  held_.push_back(std::move(request));
  AddOrigin(std::move(origin));
}

void HeldLine::AddOrigin(std::string origin) {
  if (!origin.empty()) origins_.insert(std::move(origin));
}

bool HeldLine::Cancel(uint64_t client, const uint64_t* slot) {
  return std::erase_if(held_, [client, slot](const HeldRequest& held) {
           return held.place.client == client && (slot == nullptr || held.place.slot == *slot);
         }) > 0;
}

void HeldLine::KeepFor(std::string origin, int64_t until_ns) {
  expected_ = std::move(origin);
  kept_until_ns_ = until_ns;
}

void HeldLine::GiveWay(const Origin& origin) {
  if (kept_until_ns_ != 0 && IsKeptFor(origin)) EndTurn();
}

void HeldLine::NoteCame(const Origin& origin) {
  called_.erase({origin.place.core, origin.place.client});
  GiveWay(origin);
}

void HeldLine::Serve(const Clock& clock, absl::FunctionRef<Fiber()> fiber) {
  if (fiber() == Fiber::kFree && std::exchange(script_wants_, false)) {
    for_script_ns_ = NextTurnNs(for_script_ns_);
    return KeepFor({}, clock.MonotonicNs() + for_script_ns_);
  }
  // A task may start another script, behind which the rest then waits: in the same order, since
  // tasks that find a script put themselves into the line again.
  std::vector<HeldRequest> held;
  held.swap(held_);
  origins_.clear();
  const int64_t now_ns = clock.MonotonicNs();
  absl::erase_if(called_, [now_ns](const auto& one) {
    return now_ns - one.second.at_ns > 2 * kLongestTurnNs;
  });
  for (HeldRequest& request : held) {
    const bool comes_later = request.is_multi_partition;
    if (kept_until_ns_ != 0 || (comes_later && fiber() == Fiber::kTaken)) {
      held_.push_back(std::move(request));
      continue;
    }
    request.task();
    if (!comes_later) continue;
    Call& call = called_[{request.place.core, request.place.client}];
    const bool was_late = call.at_ns != 0;
    call = {now_ns, was_late ? NextTurnNs(call.kept_ns) : 0};
    if (was_late && fiber() == Fiber::kFree) {
      KeepFor(Origin{request.place, {}}.Name(), clock.MonotonicNs() + call.kept_ns);
    }
  }
}

}  // namespace holdfast::engine
