#include "admin/all_nodes.h"

#include <memory>
#include <utility>
#include <vector>

#include "admin/client/client_list.h"
#include "admin/cluster/cluster_stats.h"
#include "admin/deferred.h"
#include "admin/services.h"
#include "cluster/cluster.h"

namespace holdfast::commands {

using cluster::ClusterSubscribers;
using engine::Core;

ClusterSubscribers SubscribersOn(Core& core, const cluster::SubscriberQuery& query) {
  if (AsksForStats(query)) return StatsOn(core);
  return query.of_clients ? AskClients(core, query.names) : cluster::ListenersOn(core, query);
}

void ReplyFromAllNodes(engine::SessionContext& ctx, const cluster::SubscriberQuery& query,
                       bool whole,
                       std::function<void(const ClusterSubscribers&, resp::Writer&)> answer) {
  cluster::Cluster* cluster = ServicesOf(ctx.core).cluster;
  if (ctx.client.user == nullptr) cluster = nullptr;
  const cluster::Asker asker{cluster::ClusterPrograms::ProgramOf(ctx.client),
                             ctx.client.created_ms};
  auto ask = [=](Core& home, const std::shared_ptr<Deferred>& deferred) {
    auto done = [deferred, answer](ClusterSubscribers subscribers) {
      deferred->Finish([&](resp::Writer& reply) { answer(subscribers, reply); });
    };
    if (cluster != nullptr) return cluster->TellSubscribers(home, asker, query, whole, done);
    home.engine().Gather<ClusterSubscribers>(
        home, [query](Core& core) { return SubscribersOn(core, query); },
        [done](std::vector<ClusterSubscribers> parts) { done(cluster::Sum(std::move(parts))); });
  };
  // Clients that are closed ahead of a change of their password would come back with the old one.
  query.closes ? Deferred::InTurnAtHome(ctx, ask) : ask(ctx.core, Deferred::Make(ctx));
}

}  // namespace holdfast::commands
