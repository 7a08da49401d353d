// The part of CLUSTER REMOVENODE that runs at the client's node.
#pragma once

#include "dispatch/session_context.h"

namespace holdfast::commands {

// Has the meta partition note that the node is to leave, and replies once it has left. Until then
// groups may need its vote. That has no limit, since its copies have to move first. The removal
// goes on if the client doesn't wait.
void ClusterRemovenode(engine::SessionContext& ctx);

}  // namespace holdfast::commands
