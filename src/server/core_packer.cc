#include "server/core_packer.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "base/processors.h"
#include "engine/engine.h"
#include "server/session.h"

namespace holdfast::server {

CorePacker::CorePacker(engine::Core* first, std::vector<SessionList*> lists)
    : core_(first), lists_(std::move(lists)), cpu_times_(lists_.size()), timer_(&first->loop()) {
  if (lists_.size() > 1) timer_.Start(kPeriodMs, kPeriodMs, [this] { EndPeriod(); });
}

// Cores are in use if they have clients that came for the load. The first one always is.
uint32_t CorePacker::CoreForNewClient() const {
  const bool spreads = core_->config().spread_clients;
  uint32_t best = 0;
  for (uint32_t core = 1; core < lists_.size(); ++core) {
    const bool is_in_use = spreads || lists_[core]->untied() > 0;
    if (is_in_use && lists_[core]->expected() < lists_[best]->expected()) best = core;
  }
  return best;
}

uint32_t CorePacker::CoreForTiedClient(const engine::Core& asking) const {
  // Each further core with such clients gets its own copy of their messages.
  constexpr size_t kMostAhead = 32;
  const uint32_t own = asking.number();
  if (asking.config().spread_clients) return own;
  const size_t fewest = std::ranges::min(lists_ | std::views::transform(&SessionList::tied));
  const size_t enough = (fewest / kMostAhead + 1) * kMostAhead;
  const auto has_room = [enough](const SessionList* list) { return list->tied() < enough; };
  if (has_room(lists_[own])) return own;
  // Other cores count meanwhile.
  const auto first = std::ranges::find_if(lists_, has_room);
  return first == lists_.end() ? own : static_cast<uint32_t>(first - lists_.begin());
}

uint32_t CorePacker::Reading::PercentUntil(const Reading& later) const {
  const int64_t period_ns = std::max<int64_t>(later.at_ns - at_ns, 1);
  return static_cast<uint32_t>(std::max<int64_t>(later.ns - ns, 0) * 100 / period_ns);
}

uint32_t CorePacker::MeasureIdleProcessors(int64_t now_ns) {
  const Reading now{now_ns, IdleProcessorsNs()};
  const std::optional<Reading> before = std::exchange(idle_time_, now);
  if (!before.has_value()) return 0;
  return now.ns == 0 ? PackingPolicy::kSpare : before->PercentUntil(now);
}

void CorePacker::EndPeriod() {
  const int64_t now_ns = core_->clock().MonotonicNs();
  std::vector<CoreUse> cores;
  for (uint32_t core = 0; core < lists_.size(); ++core) {
    const Reading now{now_ns, core_->engine().core(core).thread_clock().CpuNs()};
    cores.push_back({cpu_times_[core].PercentUntil(now), lists_[core]->untied()});
    cpu_times_[core] = now;
  }
  const auto is_full = [](const CoreUse& core) { return core.percent >= PackingPolicy::kFull; };
  uint32_t idle_percent = 0;
  if (std::ranges::any_of(cores, is_full)) {
    idle_percent = MeasureIdleProcessors(now_ns);
  } else {
    idle_time_.reset();
  }
  const std::vector<ClientMove> moves = core_->config().spread_clients
                                            ? PackingPolicy::Spread(cores)
                                            : policy_.EndPeriod(std::move(cores), idle_percent);
  for (const ClientMove& move : moves) {
    core_->Post(move.from, [list = lists_[move.from], move] { list->Give(move); });
  }
}

}  // namespace holdfast::server
