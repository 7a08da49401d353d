#include "server/packing_policy.h"

#include <algorithm>

namespace holdfast::server {

std::vector<ClientMove> PackingPolicy::EndPeriod(std::vector<CoreUse> cores,
                                                 uint32_t idle_percent) {
  calm_periods_.resize(cores.size());
  // The first core that has no more than this. Past the end: there is none.
  const auto first_within = [&cores](uint32_t percent) {
    const auto fits = [percent](const CoreUse& core) { return core.percent <= percent; };
    return static_cast<uint32_t>(std::ranges::find_if(cores, fits) - cores.begin());
  };
  std::vector<ClientMove> moves;
  for (uint32_t from = 0; from < cores.size(); ++from) {
    const uint32_t own = cores[from].percent;
    const bool has_clients = cores[from].clients > 0;
    const uint32_t to = first_within(own > kRoom ? kRoom : kRoom - own);
    const bool is_calm = has_clients && own <= kRoom && to < from;
    calm_periods_[from] = is_calm ? calm_periods_[from] + 1 : 0;
    if (calm_periods_[from] >= kCalmPeriods) {
      calm_periods_[from] = 0;
      cores[to].percent += own;
      moves.push_back({from, to, ClientMove::kAll});
    } else if (has_clients && own >= kFull && to < cores.size() && idle_percent >= kSpare) {
      const uint32_t given = (own - cores[to].percent) / 2;
      cores[to].percent += given;
      idle_percent -= kSpare;
      moves.push_back({from, to, 100 * given / own, /*takes_busy_ones=*/true});
    }
  }
  return moves;
}

std::vector<ClientMove> PackingPolicy::Spread(const std::vector<CoreUse>& cores) {
  // New clients even out smaller differences.
  constexpr size_t kTolerated = 4;
  const auto [fewest, most] = std::ranges::minmax_element(cores, {}, &CoreUse::clients);
  if (most->clients <= 2 * fewest->clients + kTolerated) return {};
  const size_t given = (most->clients - fewest->clients) / 2;
  return {{static_cast<uint32_t>(most - cores.begin()),
           static_cast<uint32_t>(fewest - cores.begin()),
           static_cast<uint32_t>(100 * given / most->clients)}};
}

}  // namespace holdfast::server
