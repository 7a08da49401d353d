// A bundle is a set of partitions that requests use together. It is placed like one large
// partition, so that these requests stay local transactions. Pure functions.
#pragma once

#include <absl/functional/function_ref.h>

#include <vector>

#include "cluster/placement/placement.h"
#include "cluster/placement/plans.h"

namespace holdfast::cluster {

// Sets PlacedPartition::bundle from Plans::pairs. Shares come first: a bundle takes up to half of a
// node's share, and half of all bytes stay outside of bundles, to even out the nodes.
void FindBundles(const Plans& plans, const std::vector<PlacementNode>& nodes, size_t factor,
                 std::vector<PlacedPartition>* partitions);

// Calls `place` with one partition for all of a bundle that have the same voters, and gives them
// the result.
void PlaceAsBundles(std::vector<PlacedPartition>* partitions,
                    absl::FunctionRef<void(std::vector<PlacedPartition>*)> place);

// Moves one partition to the voters of the first of its bundle, unless something moves already.
void JoinBundle(const std::vector<PlacementNode>& nodes, std::vector<PlacedPartition>* partitions);

}  // namespace holdfast::cluster
