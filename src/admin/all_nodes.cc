#include "admin/all_nodes.h"

#include <memory>
#include <utility>
#include <vector>

#include "admin/client/client_list.h"
#include "admin/deferred.h"
#include "admin/services.h"
#include "cluster/cluster.h"

namespace holdfast::commands {

using cluster::Audience;
using engine::Core;

Audience AudienceOn(Core& core, const cluster::AudienceQuery& query) {
  return query.of_clients ? AskClients(core, query.names) : cluster::ListenersOn(core, query);
}

void ReplyAudience(engine::SessionContext& ctx, const cluster::AudienceQuery& query, bool whole,
                   std::function<void(const Audience&, resp::Writer&)> answer) {
  cluster::Cluster* cluster = ServicesOf(ctx.core).cluster;
  if (ctx.client.user == nullptr) cluster = nullptr;
  const cluster::Asker asker{cluster::ClusterPrograms::ProgramOf(ctx.client),
                             ctx.client.created_ms};
  auto ask = [=](Core& home, const std::shared_ptr<Deferred>& deferred) {
    auto done = [deferred, answer](Audience audience) {
      deferred->Finish([&](resp::Writer& reply) { answer(audience, reply); });
    };
    if (cluster != nullptr) return cluster->TellAudience(home, asker, query, whole, done);
    home.engine().Gather<Audience>(
        home, [query](Core& core) { return AudienceOn(core, query); },
        [done](std::vector<Audience> parts) { done(cluster::Sum(std::move(parts))); });
  };
  // Clients that are closed ahead of a change of their password would come back with the old one.
  query.closes ? Deferred::InTurnAtHome(ctx, ask) : ask(ctx.core, Deferred::Make(ctx));
}

}  // namespace holdfast::commands
