#include "dispatch/way_facts.h"

#include <algorithm>

namespace holdfast::engine {

void AddFactsOfSeveral(Core& core, const Destination& where, NodeFacts* node) {
  const SlotMap& map = core.engine().map();
  const auto leads = [&map](uint32_t id) { return map.Get(id).standing->leads(); };
  const auto follows = [&](uint32_t id) { return !leads(id) && map.Get(id).standing->has_copy(); };
  const bool leads_all = where.any_key ? std::ranges::all_of(map.partition_ids(), leads)
                                       : std::ranges::all_of(where.of_keys, leads);
  node->leads_all_alike = leads_all && map.first().standing->family() == 0;
  node->follows_all = std::ranges::all_of(where.of_keys, follows);
}

}  // namespace holdfast::engine
