#include "admin/all_nodes.h"

#include <memory>
#include <utility>
#include <vector>

#include "admin/client_list.h"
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
  if (cluster == nullptr || ctx.client.user == nullptr) {
    GatherReply<Audience>(
        ctx, [query](Core& core) { return AudienceOn(core, query); },
        [answer = std::move(answer)](std::vector<Audience>& parts, resp::Writer& reply) {
          answer(cluster::Sum(std::move(parts)), reply);
        });
    return;
  }
  cluster->TellAudience(
      ctx.client, query, whole,
      [deferred = Deferred::Make(ctx), answer = std::move(answer)](Audience audience) {
        deferred->Finish([&](resp::Writer& reply) { answer(audience, reply); });
      });
}

}  // namespace holdfast::commands
