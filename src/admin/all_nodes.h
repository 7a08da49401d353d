// Commands that answer for the clients of all nodes.
#pragma once

#include <functional>

#include "cluster/subscribers.h"
#include "dispatch/session_context.h"
#include "resp/writer.h"

namespace holdfast::commands {

// A cluster::AskCore.
cluster::ClusterSubscribers SubscribersOn(engine::Core& core,
                                          const cluster::SubscriberQuery& query);

// Answers with who listens, or is connected, on all nodes. In a script and for this node itself: on
// this node. `whole`: also when the client's program adds nodes up by itself.
void ReplyFromAllNodes(
    engine::SessionContext& ctx, const cluster::SubscriberQuery& query, bool whole,
    std::function<void(const cluster::ClusterSubscribers&, resp::Writer&)> answer);

}  // namespace holdfast::commands
