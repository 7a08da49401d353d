// Libraries that choose their class by what a server answers when they connect. Holdfast serves
// every class, so these would take one that can do less than the program expects, or none. They are
// answered as by the Redis that they look for; docs/clients.md#which-class names them.
#pragma once

#include "dispatch/session_context.h"

namespace holdfast::commands {

// Whether CLUSTER SLOTS, SHARDS or NODES, which the client asks, would make it take this server for
// a Redis Cluster although the program means a single one. The error is replied then.
bool HidesCluster(engine::SessionContext& ctx);
// Whether the client keeps its requests for a dead node as long as CLUSTER NODES lists that node.
bool WaitsForListedNodes(const engine::Client& client);
// Whether the client looks for a Sentinel here and believes only INFO.
bool TakesForSentinel(const engine::Client& client);
// The kind of library that sends this LIB-NAME.
engine::LibraryKind LibraryNamed(std::string_view name);

}  // namespace holdfast::commands
