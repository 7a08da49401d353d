// Which partitions a core's clients use together, by a sample of their multi-partition requests.
// The rebalancer keeps such partitions on the same nodes (cluster/placement/bundles.h).
//
// Loop thread of the core.
#pragma once

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "request/peer_request.h"
#include "request/slot_map.h"

namespace holdfast::engine {

class AffinitySample {
 public:
  using Pair = std::pair<uint32_t, uint32_t>;  // ids of partitions, the lower one first

  // `borrowed`: the command's arguments, if the request doesn't hold them.
  void Count(const SlotMap& map, const PeerRequest& request, Args borrowed) {
    if (++seen_ % kEvery == 0) Note(map, request, borrowed);
  }
  // Returns the pairs that were in most of the sampled requests of both their partitions, and
  // begins a new sample.
  std::vector<Pair> Take();

 private:
  static constexpr uint64_t kEvery = 17;  // a prime, since a pipeline may have a pattern

  void Note(const SlotMap& map, const PeerRequest& request, Args borrowed);

  uint64_t seen_ = 0;
  std::map<Pair, uint32_t> counts_;  // a partition's own count is that of a pair with itself
};

}  // namespace holdfast::engine
