// CLUSTER STATS: the main figures of all nodes, at any of them. It needs no leader.
//
// The question travels as one about clients does (cluster/subscribers.h), whose answers are numbers
// by name that are added up. Here a name is "<node> <field>", so cores report their parts, and
// leaders the lag of other nodes. A text is a name "<node> <field>=<text>".
#pragma once

#include "cluster/subscribers.h"

namespace holdfast::commands {

bool AsksForStats(const cluster::SubscriberQuery& query);
// This core's part of the answer.
cluster::ClusterSubscribers StatsOn(engine::Core& core);

}  // namespace holdfast::commands
