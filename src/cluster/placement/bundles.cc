#include "cluster/placement/bundles.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <string_view>
#include <utility>

namespace holdfast::cluster {
namespace {

// For each partition, the position of the first one to which a chain of pairs leads.
std::vector<size_t> FirstsOfPairs(const Plans& plans,
                                  const std::vector<PlacedPartition>& partitions) {
  std::map<uint64_t, size_t> positions;
  for (size_t i = 0; i < partitions.size(); ++i) {
    if (!partitions[i].is_pinned) positions[partitions[i].id] = i;
  }
  std::vector<size_t> firsts(partitions.size());
  std::iota(firsts.begin(), firsts.end(), 0);
  for (const auto& [pair, seen_ms] : plans.pairs) {
    const auto a = positions.find(pair >> 32);
    const auto b = positions.find(pair & UINT32_MAX);
    if (a == positions.end() || b == positions.end()) continue;
    const auto [lower, higher] = std::minmax({firsts[a->second], firsts[b->second]});
    std::ranges::replace(firsts, higher, lower);
  }
  return firsts;
}

// Whether all nodes of the move are up and have room, and no more voters share a zone than before.
bool MayJoin(const std::vector<PlacementNode>& nodes, const PlacedPartition& partition,
             const std::vector<raft::NodeId>& voters) {
  std::map<std::string_view, int> before;
  std::map<std::string_view, int> after;
  int more_neighbours = 0;
  for (const PlacementNode& node : nodes) {
    const bool has = std::ranges::binary_search(partition.voters, node.id);
    const bool gets = std::ranges::binary_search(voters, node.id);
    if ((has || gets) && node.state != PlacementNode::State::kUp) return false;
    if (gets && !has && node.room < partition.bytes) return false;
    if (has && !node.zone.empty()) more_neighbours -= before[node.zone]++;
    if (gets && !node.zone.empty()) more_neighbours += after[node.zone]++;
  }
  return more_neighbours <= 0;
}

}  // namespace

void FindBundles(const Plans& plans, const std::vector<PlacementNode>& nodes, size_t factor,
                 std::vector<PlacedPartition>* partitions) {
  const std::vector<size_t> firsts = FirstsOfPairs(plans, *partitions);
  std::vector<uint64_t> bytes(firsts.size());
  for (size_t i = 0; i < firsts.size(); ++i) bytes[firsts[i]] += (*partitions)[i].bytes;
  const auto stays = [](const auto& node) { return node.state < PlacementNode::State::kGone; };
  const auto count = std::max<size_t>(1, static_cast<size_t>(std::ranges::count_if(nodes, stays)));
  uint64_t left = std::accumulate(bytes.begin(), bytes.end(), uint64_t{0}) / 2;
  const uint64_t most = left * std::min(factor, count) / count;
  for (size_t i = 0; i < firsts.size(); ++i) {
    PlacedPartition& partition = (*partitions)[i];
    if (firsts[i] != i) {
      partition.bundle = (*partitions)[firsts[i]].bundle;
    } else if (bytes[i] > partition.bytes && bytes[i] <= std::min(most, left)) {
      partition.bundle = i + 1;
      left -= bytes[i];
    }
  }
}

void PlaceAsBundles(std::vector<PlacedPartition>* partitions,
                    absl::FunctionRef<void(std::vector<PlacedPartition>*)> place) {
  std::vector<PlacedPartition> units;
  std::vector<size_t> unit_of;
  std::map<std::pair<size_t, std::vector<raft::NodeId>>, size_t> known;
  for (const PlacedPartition& partition : *partitions) {
    size_t at = units.size();
    if (partition.bundle != 0) {
      at = known.try_emplace({partition.bundle, partition.voters}, at).first->second;
    }
    unit_of.push_back(at);
    if (at == units.size()) {
      units.push_back(partition);
      continue;
    }
    units[at].bytes += partition.bytes;
    units[at].is_moving |= partition.is_moving;
  }
  place(&units);
  for (size_t i = 0; i < unit_of.size(); ++i) {
    (*partitions)[i].voters = units[unit_of[i]].voters;
    (*partitions)[i].is_moving = units[unit_of[i]].is_moving;
  }
}

void JoinBundle(const std::vector<PlacementNode>& nodes, std::vector<PlacedPartition>* partitions) {
  if (std::ranges::any_of(*partitions, &PlacedPartition::is_moving)) return;
  for (PlacedPartition& partition : *partitions) {
    if (partition.bundle == 0) continue;
    const std::vector<raft::NodeId>& voters =
        std::ranges::find(*partitions, partition.bundle, &PlacedPartition::bundle)->voters;
    if (partition.voters == voters || !MayJoin(nodes, partition, voters)) continue;
    partition.voters = voters;
    partition.is_moving = true;
    return;
  }
}

}  // namespace holdfast::cluster
