// The options that give zones a role: standby-zones, standby-copies and no-leader-zones
// (docs/design.md#a-standby-is-a-learner-that-stays). Plans go by their records in the meta group,
// never by a node's own configuration. Pure functions.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/meta/view.h"
#include "config/config.h"

namespace holdfast::cluster {

// Applies a record of the meta group, if it is one of these options. An empty one is deleted.
void TakeRole(std::string_view key, std::string_view record, Roles* roles);

// The nodes that stay in the cluster and may vote. A node that has come back without its data
// counts once, and a new one only when its zone is known.
size_t CountElectors(const View& view);

// Whether the node has had all of the partition, by its leader's last report.
bool HasFullCopy(const View& view, raft::NodeId node, uint32_t partition);

// Why the cluster can't change to these roles, with the remedy; empty: it can.
std::string WhyNotRoles(const View& view, const engine::SlotMap& map, const Roles& wanted,
                        absl::FunctionRef<bool(raft::NodeId)> reaches);

// The names and values that a founder records: its own, unless `meta` has a record already.
std::vector<std::string> FoundingOptions(const engine::Config& own, const data::Keyspace& meta);

}  // namespace holdfast::cluster
