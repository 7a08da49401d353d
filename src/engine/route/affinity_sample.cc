#include "engine/route/affinity_sample.h"

#include <algorithm>
#include <set>

#include "request/command.h"

namespace holdfast::engine {
namespace {

// A request with more partitions has scattered keys, which no placement brings together.
constexpr size_t kMostAffine = 4;
constexpr size_t kMostPairs = 4096;
// With fewer, chance would make pairs.
constexpr uint32_t kLeastOfPair = 16;

}  // namespace

void AffinitySample::Note(const SlotMap& map, const PeerRequest& request, Args borrowed) {
  if (counts_.size() >= kMostPairs) return;
  std::set<uint32_t> ids;
  std::vector<int> positions;
  for (const PeerCommand& one : request.commands) {
    const Args args = borrowed.empty() ? one.args.args() : borrowed;
    positions.clear();
    if (!FindKeys(*one.command, args, &positions)) continue;
    for (const int i : positions) {
      ids.insert(map.OfKey(args[static_cast<size_t>(i)]).id);
      if (ids.size() > kMostAffine) return;
    }
  }
  if (ids.size() < 2) return;
  for (auto first = ids.begin(); first != ids.end(); ++first) {
    for (auto second = first; second != ids.end(); ++second) ++counts_[{*first, *second}];
  }
}

std::vector<AffinitySample::Pair> AffinitySample::Take() {
  std::vector<Pair> pairs;
  for (const auto& [pair, count] : counts_) {
    const auto [a, b] = pair;
    const uint32_t most = std::max(counts_.at({a, a}), counts_.at({b, b}));
    if (a != b && count >= kLeastOfPair && 3 * count >= 2 * most) pairs.push_back(pair);
  }
  counts_.clear();
  return pairs;
}

}  // namespace holdfast::engine
