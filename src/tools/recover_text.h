// What the tools for stopped nodes print. Pure functions.
#pragma once

#include <string>
#include <vector>

#include "offline/recovery.h"
#include "offline/restore.h"
#include "offline/stopped_node.h"

namespace holdfast::server {

// A table of the node's groups, with a line above it that names the node.
std::string DescribeNode(const offline::NodeSummary& node);
// How to tell which of several nodes is the newest; for more than one, which it is.
std::string CompareNodes(const std::vector<offline::NodeSummary>& nodes);
// What a recovery keeps, loses and changes.
std::string DescribeRecovery(const offline::Recovery& recovery);
// How much each node has, and will have.
std::string DescribeShares(const offline::Recovery& recovery);
// That it has happened.
std::string DescribeNewCluster(const offline::Recovery& recovery);
// What a restore has changed.
std::string DescribeRestored(const offline::Restored& restored);

}  // namespace holdfast::server
