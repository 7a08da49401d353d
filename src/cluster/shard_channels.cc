#include "cluster/shard_channels.h"

#include <string>
#include <utility>

#include "engine/engine.h"
#include "resp/writer.h"

namespace holdfast::cluster {
namespace {

constexpr auto kShardChannel = engine::SubscriptionKind::kShardChannel;

// ioredis asks for the slots on another connection, and is known by the name that it gives this
// one.
bool IsIoredis(const engine::Client& client) {
  return client.name.starts_with("ioredis-cluster(ssubscriber)");
}

// Other libraries keep their subscription, or end it themselves.
bool FollowsMasters(const engine::Client& client) {
  return IsIoredis(client) || (client.asked_slots && client.lib_name.empty());
}

// Before version 6, ioredis looks for the new master only when it loses this connection. It
// takes `sunsubscribe` for an error, which ends its process if it is closing the connection.
bool MustReconnect(const engine::Client& client) {
  return IsIoredis(client) && (client.lib_version.empty() || client.lib_version.starts_with("5."));
}

}  // namespace

void ShardChannels::Tick(engine::Core& core) {
  const int64_t now_ms = core.clock().MonotonicMs();
  if (std::vector<ServedRange> ranges = ServedRanges(core); ranges != ranges_) {
    ranges_ = std::move(ranges);
    changed_ms_ = now_ms;
    lost_ |= std::exchange(served_, {});
    for (const ServedRange& range : ranges_) {
      if (range.server != core.engine().identity().node_id) continue;
      for (size_t slot = range.slots.first; slot <= range.slots.last; ++slot) served_.set(slot);
    }
    lost_ &= ~served_;
  }
  if (now_ms - changed_ms_ < kSettleMs || lost_.none()) return;
  std::vector<uint64_t> subscribers;
  for (const auto& [id, client] : core.clients()) {
    if (client->subscribed() && FollowsMasters(*client)) subscribers.push_back(id);
  }
  for (const uint64_t id : subscribers) {
    if (engine::Client* const client = core.FindClient(id)) EndLostOf(client);
  }
  lost_.reset();
}

void ShardChannels::EndLostOf(engine::Client* client) const {
  if (!client->subscribed()) return;
  std::vector<std::string> names;
  for (const std::string& name : client->subscriptions->names(kShardChannel)) {
    if (lost_[KeySlot(name)]) names.push_back(name);
  }
  if (names.empty()) return;
  engine::PubSub& pubsub = client->core->pubsub();
  std::string messages;
  resp::Writer writer(&messages, client->protocol);
  for (const std::string& name : names) {
    pubsub.Unsubscribe(client, kShardChannel, name);
    writer.Push(3);
    writer.Bulk("sunsubscribe");
    writer.Bulk(name);
    writer.Integer(static_cast<int64_t>(client->subscription_count(kShardChannel)));
  }
  if (!MustReconnect(*client)) return pubsub.Push(client, messages);
  client->close_after_reply = true;
  client->MarkDirty();
}

}  // namespace holdfast::cluster
