#include "cluster/placement/placement.h"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <tuple>
#include <utility>

#include "base/bytes.h"
#include "base/hash.h"

namespace holdfast::cluster {
namespace {

using PlaceState = PlacementNode::State;

constexpr uint32_t kRingPoints = 64;  // of a node of weight 1
constexpr size_t kRingChoices = 16;
constexpr double kEmptyShare = 0.95;
constexpr double kFullShare = 1.05;

uint64_t RingPoint(uint64_t name, uint64_t number) {
  std::string bytes;
  AppendFixed64(&bytes, name);
  AppendFixed64(&bytes, number);
  return Hash64(bytes);
}

// Nodes by their positions in the vector that it was given, with what they have.
class Placing {
 public:
  Placing(const std::vector<PlacementNode>& nodes, std::vector<PlacedPartition>* partitions)
      : nodes_(nodes), bytes_(nodes.size()), added_(nodes.size()) {
    std::set<std::string_view> zones;
    for (size_t n = 0; n < nodes.size(); ++n) {
      position_[nodes[n].id] = n;
      if (nodes[n].state >= PlaceState::kGone) continue;
      ++ring_nodes_;
      zones.insert(nodes[n].zone);
      for (uint32_t i = 0; i < kRingPoints * nodes[n].weight; ++i) {
        ring_.emplace_back(RingPoint(nodes[n].id, i), n);
      }
    }
    zones_ = zones.size();
    std::ranges::sort(ring_);
    for (PlacedPartition& partition : *partitions) {
      std::erase_if(partition.voters, [this](raft::NodeId id) { return !position_.contains(id); });
      for (const raft::NodeId id : partition.voters) bytes_[At(id)] += partition.bytes;
    }
  }

  size_t At(raft::NodeId id) const { return position_.at(id); }
  // Bytes for each unit of its weight.
  double Fill(size_t n, uint64_t more = 0) const {
    return static_cast<double>(bytes_[n] + more) / nodes_[n].weight;
  }
  bool HasRoom(size_t n, const PlacedPartition& partition) const {
    return added_[n] + partition.bytes <= nodes_[n].room;
  }
  // The fill of a node that has just its share, among those that are up.
  double Share() const {
    double bytes = 0;
    double weight = 0;
    for (size_t n = 0; n < nodes_.size(); ++n) {
      if (nodes_[n].state != PlaceState::kUp) continue;
      bytes += static_cast<double>(bytes_[n]);
      weight += nodes_[n].weight;
    }
    return weight == 0 ? 0 : bytes / weight;
  }

  // Nodes that may get a replica of the partition: the next ones on the ring, and more until they
  // have so many zones.
  std::vector<size_t> Choices(const PlacedPartition& partition, size_t zones) const {
    std::vector<size_t> next;
    std::set<std::string_view> seen;
    const auto has_enough = [&] {
      return next.size() >= std::min(kRingChoices, ring_nodes_) &&
             seen.size() >= std::min(zones, zones_);
    };
    const std::pair<uint64_t, size_t> point(RingPoint(raft::kNoNode, partition.id), 0);
    for (auto at = std::ranges::lower_bound(ring_, point); !has_enough(); ++at) {
      if (at == ring_.end()) at = ring_.begin();
      if (std::ranges::count(next, at->second) > 0) continue;
      next.push_back(at->second);
      seen.insert(nodes_[at->second].zone);
    }
    std::erase_if(next, [&](size_t n) {
      return nodes_[n].state != PlaceState::kUp ||
             std::ranges::count(partition.voters, nodes_[n].id) > 0;
    });
    return next;
  }

  // How many voters of the partition that stay are in the zone of node `n`, besides these two.
  size_t Neighbours(const PlacedPartition& partition, size_t n, size_t without) const {
    return static_cast<size_t>(std::ranges::count_if(partition.voters, [&](raft::NodeId id) {
      const size_t other = At(id);
      return other != n && other != without && nodes_[other].state < PlaceState::kGone &&
             !nodes_[n].zone.empty() && nodes_[other].zone == nodes_[n].zone;
    }));
  }

  void Put(PlacedPartition* partition, size_t n) {
    std::vector<raft::NodeId>& voters = partition->voters;
    voters.insert(std::ranges::lower_bound(voters, nodes_[n].id), nodes_[n].id);
    bytes_[n] += partition->bytes;
    added_[n] += partition->bytes;
  }
  void Take(PlacedPartition* partition, size_t n) {
    std::erase(partition->voters, nodes_[n].id);
    bytes_[n] -= partition->bytes;
  }

 private:
  const std::vector<PlacementNode>& nodes_;
  absl::flat_hash_map<raft::NodeId, size_t> position_;
  std::vector<uint64_t> bytes_;
  std::vector<uint64_t> added_;  // bytes, by Put
  std::vector<std::pair<uint64_t, size_t>> ring_;
  size_t ring_nodes_ = 0;
  size_t zones_ = 0;
};

struct PossibleMove {
  // The least comes first: why it is wanted, and how much.
  std::tuple<int, double, double> rank;
  PlacedPartition* partition = nullptr;
  size_t from = 0;
  size_t to = 0;

  bool is_for_zone() const { return std::get<0>(rank) == 0; }
};

// Nothing when the move isn't wanted. Each one that is lessens the crowd in a zone, or leaves two
// nodes more alike, so moves come to an end.
std::optional<PossibleMove> RankMove(const Placing& placing, double share,
                                     PlacedPartition* partition, size_t from, size_t to) {
  const size_t before = placing.Neighbours(*partition, from, from);
  const size_t after = placing.Neighbours(*partition, to, from);
  const double source = placing.Fill(from);
  const double target = placing.Fill(to);
  if (after < before) return PossibleMove{{0, target, -source}, partition, from, to};
  if (after > before || placing.Fill(to, partition->bytes) >= source) return std::nullopt;
  if (target < kEmptyShare * share) return PossibleMove{{1, target, -source}, partition, from, to};
  if (source > kFullShare * share) return PossibleMove{{2, -source, target}, partition, from, to};
  return std::nullopt;
}

// Partitions that one node is to lead.
struct Colocated {
  std::vector<PlacedPartition*> partitions;
  std::vector<const PlacementNode*> choices;
  const PlacementNode* leader = nullptr;
};

std::vector<Colocated> GroupByLeader(const std::vector<PlacementNode>& nodes, bool apart,
                                     std::vector<PlacedPartition>* partitions) {
  absl::flat_hash_map<raft::NodeId, const PlacementNode*> up;
  for (const PlacementNode& node : nodes) {
    if (node.state == PlaceState::kUp) up[node.id] = &node;
  }
  std::vector<Colocated> all;
  std::map<std::pair<std::vector<raft::NodeId>, size_t>, size_t> positions;
  for (PlacedPartition& partition : *partitions) {
    size_t at = all.size();
    if (!apart || partition.bundle != 0) {
      at =
          positions.try_emplace({partition.voters, apart ? partition.bundle : 0}, at).first->second;
    }
    if (at == all.size()) {
      all.emplace_back();
      for (const raft::NodeId id : partition.voters) {
        if (up.contains(id)) all.back().choices.push_back(up[id]);
      }
    }
    Colocated& some = all[at];
    some.partitions.push_back(&partition);
    for (const PlacementNode* node : some.choices) {
      if (some.leader == nullptr && node->id == partition.leader) some.leader = node;
    }
  }
  return all;
}

}  // namespace

void FillPlaces(const std::vector<PlacementNode>& nodes, size_t factor,
                std::vector<PlacedPartition>* partitions) {
  Placing placing(nodes, partitions);
  const auto state_of = [&](raft::NodeId id) { return nodes[placing.At(id)].state; };
  for (PlacedPartition& partition : *partitions) {
    const auto stays = [&](raft::NodeId id) { return state_of(id) < PlaceState::kGone; };
    while (static_cast<size_t>(std::ranges::count_if(partition.voters, stays)) < factor) {
      const std::vector<size_t> choices = placing.Choices(partition, factor);
      if (choices.empty()) break;
      placing.Put(&partition, std::ranges::min(choices, {}, [&](size_t n) {
        return std::tuple(placing.Neighbours(partition, n, n), !placing.HasRoom(n, partition),
                          placing.Fill(n));
      }));
    }
    while (partition.voters.size() > 1) {
      const raft::NodeId worst = std::ranges::max(partition.voters, {}, [&](raft::NodeId id) {
        const size_t n = placing.At(id);
        return std::tuple(nodes[n].state, placing.Neighbours(partition, n, n), placing.Fill(n));
      });
      if (partition.voters.size() <= factor && state_of(worst) != PlaceState::kLeaving) break;
      placing.Take(&partition, placing.At(worst));
    }
  }
}

size_t EvenOut(const std::vector<PlacementNode>& nodes, std::vector<PlacedPartition>* partitions,
               bool only_for_zones) {
  Placing placing(nodes, partitions);
  const double share = placing.Share();
  std::vector<PossibleMove> moves;
  for (PlacedPartition& partition : *partitions) {
    const auto is_up = [&](raft::NodeId id) {
      return nodes[placing.At(id)].state == PlaceState::kUp;
    };
    // A move would put a majority at stake that has none to spare.
    if (!std::ranges::all_of(partition.voters, is_up)) continue;
    for (const size_t to : placing.Choices(partition, partition.voters.size())) {
      if (!placing.HasRoom(to, partition)) continue;
      for (const raft::NodeId from : partition.voters) {
        const auto move = RankMove(placing, share, &partition, placing.At(from), to);
        if (move.has_value() && (!only_for_zones || move->is_for_zone())) moves.push_back(*move);
      }
    }
  }
  std::ranges::stable_sort(moves, {}, &PossibleMove::rank);
  // A node whose best move has to wait takes no other one meanwhile: that might be needless.
  std::vector<bool> is_taken(nodes.size());
  for (size_t n = 0; n < nodes.size(); ++n) is_taken[n] = nodes[n].is_moving;
  size_t begun = 0;
  for (const PossibleMove& move : moves) {
    if (move.partition->is_moving || move.partition->is_pinned) continue;
    const bool is_free = !is_taken[move.from] && !is_taken[move.to];
    is_taken[move.from] = is_taken[move.to] = true;
    if (!is_free) continue;
    placing.Take(move.partition, move.from);
    placing.Put(move.partition, move.to);
    move.partition->is_moving = true;
    ++begun;
  }
  return begun;
}

void ChooseLeaders(const std::vector<PlacementNode>& nodes, bool apart,
                   std::vector<PlacedPartition>* partitions) {
  const bool moves = std::ranges::any_of(*partitions, &PlacedPartition::is_moving);
  std::vector<Colocated> all = GroupByLeader(nodes, apart || moves, partitions);
  absl::flat_hash_map<const PlacementNode*, size_t> led;
  for (const Colocated& some : all) led[some.leader] += some.partitions.size();
  // Each change leaves two nodes more alike, so few passes are enough.
  constexpr int kMostPasses = 32;
  bool has_changed = true;
  for (int pass = 0; pass < kMostPasses && std::exchange(has_changed, false); ++pass) {
    for (Colocated& some : all) {
      if (some.choices.empty() || (moves && some.leader != nullptr)) continue;
      led[some.leader] -= some.partitions.size();
      const PlacementNode* const best = std::ranges::min(some.choices, {}, [&](const auto* node) {
        const auto count = static_cast<double>(led[node] + some.partitions.size());
        return std::pair(count / node->weight, node != some.leader);
      });
      has_changed |= std::exchange(some.leader, best) != best;
      led[best] += some.partitions.size();
    }
  }
  for (const Colocated& some : all) {
    for (PlacedPartition* partition : some.partitions) {
      partition->leader = some.leader == nullptr ? raft::kNoNode : some.leader->id;
    }
  }
}

}  // namespace holdfast::cluster
