// Commands that answer for the clients of all nodes.
#pragma once

#include <functional>

#include "cluster/subscribers.h"
#include "dispatch/session_context.h"
#include "resp/writer.h"

namespace holdfast::commands {

// A cluster::AskCore.
cluster::Audience AudienceOn(engine::Core& core, const cluster::AudienceQuery& query);

// Answers with who listens, or is connected, on all nodes. In a script and for this node itself: on
// this node. `whole`: also when the client's program adds nodes up by itself.
void ReplyAudience(engine::SessionContext& ctx, const cluster::AudienceQuery& query, bool whole,
                   std::function<void(const cluster::Audience&, resp::Writer&)> answer);

}  // namespace holdfast::commands
