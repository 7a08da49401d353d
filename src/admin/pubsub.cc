// PUBLISH, SUBSCRIBE and their kin. engine/notify/pubsub.h keeps the subscriptions and delivers
// messages.
#include "engine/notify/pubsub.h"

#include <functional>
#include <string>
#include <vector>

#include "admin/all_nodes.h"
#include "admin/deferred.h"
#include "admin/rows.h"
#include "base/hash.h"
#include "dispatch/session_context.h"

namespace holdfast::commands {
namespace {

using cluster::ClusterSubscribers;
using cluster::SubscriberQuery;
using engine::Core;
using engine::PubSub;
using engine::SessionContext;
using engine::SubscriptionKind;

// The names that replies use for the changes of one kind of subscription.
struct ChangeNames {
  std::string_view subscribed;
  std::string_view unsubscribed;
};

ChangeNames ChangesOf(SubscriptionKind kind) {
  switch (kind) {
    case SubscriptionKind::kChannel:
      return {"subscribe", "unsubscribe"};
    case SubscriptionKind::kPattern:
      return {"psubscribe", "punsubscribe"};
    case SubscriptionKind::kShardChannel:
      return {"ssubscribe", "sunsubscribe"};
  }
  return {};
}

// The number that comes with a change: shard channels are counted apart from the others.
int64_t CountFor(const engine::Client& client, SubscriptionKind kind) {
  if (kind == SubscriptionKind::kShardChannel) {
    return static_cast<int64_t>(client.subscription_count(kind));
  }
  return static_cast<int64_t>(client.subscription_count(SubscriptionKind::kChannel) +
                              client.subscription_count(SubscriptionKind::kPattern));
}

// In a cluster the channels of one request have to be of one slot, as in Redis Cluster. False, with
// the error replied, when they aren't.
bool CheckSlots(SessionContext& ctx, SubscriptionKind kind) {
  if (kind != SubscriptionKind::kShardChannel || !ctx.core.engine().in_cluster()) return true;
  for (size_t i = 2; i < ctx.args.size(); ++i) {
    if (KeySlot(ctx.args[i]) == KeySlot(ctx.args[1])) continue;
    ctx.Error(engine::kCrossSlot);
    return false;
  }
  return true;
}

void SubscribeTo(SessionContext& ctx, SubscriptionKind kind) {
  if (!CheckSlots(ctx, kind)) return;
  ctx.replies_messages = true;
  for (const std::string_view name : ctx.args.subspan(1)) {
    ctx.core.pubsub().Subscribe(&ctx.client, kind, name);
    ctx.reply.Push(3);
    ctx.reply.Bulk(ChangesOf(kind).subscribed);
    ctx.reply.Bulk(name);
    ctx.reply.Integer(CountFor(ctx.client, kind));
  }
}

void UnsubscribeFrom(SessionContext& ctx, SubscriptionKind kind) {
  if (!CheckSlots(ctx, kind)) return;
  ctx.replies_messages = true;
  engine::Client& client = ctx.client;
  std::vector<std::string> names(ctx.args.begin() + 1, ctx.args.end());
  if (names.empty() && client.subscribed()) {
    const engine::Subscriptions::Names& all = client.subscriptions->names(kind);
    names.assign(all.begin(), all.end());
  }
  for (const std::string& name : names) {
    ctx.core.pubsub().Unsubscribe(&client, kind, name);
    ctx.reply.Push(3);
    ctx.reply.Bulk(ChangesOf(kind).unsubscribed);
    ctx.reply.Bulk(name);
    ctx.reply.Integer(CountFor(client, kind));
  }
  if (!names.empty()) return;
  // A client without such subscriptions gets an answer, too.
  ctx.reply.Push(3);
  ctx.reply.Bulk(ChangesOf(kind).unsubscribed);
  ctx.reply.Null();
  ctx.reply.Integer(CountFor(client, kind));
}

PubSub::Done AnswerAt(Core* core, const engine::ReplyAddress& address) {
  return [core, address](int64_t receivers) {
    std::string reply;
    resp::Writer(&reply).Integer(receivers);
    core->Deliver(address, std::move(reply));
  };
}

// For a transaction with commands on keys: publishes when it is committed. The client's next
// request waits for that, so that its messages keep their order.
void PublishWhenCommitted(SessionContext& ctx, const PubSub::Publication& publication) {
  Core* core = &ctx.core;
  const engine::ReplyAddress address = ctx.Defer();
  core->pubsub().PublishBehind(ctx.behind->partition, ctx.behind->gate, publication,
                               AnswerAt(core, address),
                               [core, address, is_write = ctx.behind->is_write](bool proposed) {
                                 std::string reply;
                                 resp::Writer(&reply).Error(engine::LostReply(is_write, proposed));
                                 core->Deliver(address, std::move(reply));
                               });
}

void PublishTo(SessionContext& ctx, bool sharded) {
  const PubSub::Publication publication{sharded, ctx.args[1], ctx.args[2]};
  if (ctx.behind != nullptr) {
    PublishWhenCommitted(ctx, publication);
    return;
  }
  PubSub& pubsub = ctx.core.pubsub();
  const std::optional<int64_t> receivers = pubsub.Publish(publication, [&ctx, &pubsub] {
    return AnswerAt(&ctx.core, pubsub.crowded() ? ctx.Defer() : ctx.DeferReplyOnly());
  });
  if (receivers.has_value()) ctx.reply.Integer(*receivers);
}

// ---- PUBSUB

void ReplyActive(SessionContext& ctx, SubscriptionKind kind) {
  if (ctx.args.size() > 3) {
    ctx.ErrorUnknownSubcommand();
    return;
  }
  SubscriberQuery query{kind, {}, {}, false, false};
  if (ctx.args.size() == 3) query.pattern = ctx.args[2];
  ReplyFromAllNodes(ctx, query, /*whole=*/true,
                    [](const ClusterSubscribers& subscribers, resp::Writer& reply) {
                      reply.Array(subscribers.size());
                      for (const auto& [name, listeners] : subscribers) reply.Bulk(name);
                    });
}

void ReplySubscribers(SessionContext& ctx, SubscriptionKind kind) {
  const SubscriberQuery query{kind, {ctx.args.begin() + 2, ctx.args.end()}, {}, false, false};
  if (query.names.empty()) {
    ctx.reply.Array(0);
    return;
  }
  ReplyFromAllNodes(
      ctx, query, /*whole=*/false,
      [names = query.names](const ClusterSubscribers& subscribers, resp::Writer& reply) {
        // A list of pairs that is flat in RESP3, too.
        reply.Array(2 * names.size());
        for (const std::string& name : names) {
          const auto it = subscribers.find(name);
          reply.Bulk(name);
          reply.Integer(it == subscribers.end() ? 0 : it->second);
        }
      });
}

void Subscribe(SessionContext& ctx) { SubscribeTo(ctx, SubscriptionKind::kChannel); }
void Psubscribe(SessionContext& ctx) { SubscribeTo(ctx, SubscriptionKind::kPattern); }

// Refused in a transaction, as in Redis: it may send several replies.
void Ssubscribe(SessionContext& ctx) {
  if (ctx.in_transaction) {
    ctx.Error("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client");
    return;
  }
  SubscribeTo(ctx, SubscriptionKind::kShardChannel);
}

void Unsubscribe(SessionContext& ctx) { UnsubscribeFrom(ctx, SubscriptionKind::kChannel); }
void Punsubscribe(SessionContext& ctx) { UnsubscribeFrom(ctx, SubscriptionKind::kPattern); }
void Sunsubscribe(SessionContext& ctx) { UnsubscribeFrom(ctx, SubscriptionKind::kShardChannel); }

void Publish(SessionContext& ctx) { PublishTo(ctx, false); }
void Spublish(SessionContext& ctx) { PublishTo(ctx, true); }

void PubsubChannels(SessionContext& ctx) { ReplyActive(ctx, SubscriptionKind::kChannel); }
void PubsubShardchannels(SessionContext& ctx) { ReplyActive(ctx, SubscriptionKind::kShardChannel); }
void PubsubNumsub(SessionContext& ctx) { ReplySubscribers(ctx, SubscriptionKind::kChannel); }
void PubsubShardnumsub(SessionContext& ctx) {
  ReplySubscribers(ctx, SubscriptionKind::kShardChannel);
}

void PubsubNumpat(SessionContext& ctx) {
  ReplyFromAllNodes(ctx, {SubscriptionKind::kPattern, {}, {}, false, false}, /*whole=*/false,
                    [](const ClusterSubscribers& subscribers, resp::Writer& reply) {
                      reply.Integer(static_cast<int64_t>(subscribers.size()));
                    });
}

constexpr std::string_view kPubsubHelp[] = {
    "CHANNELS [<pattern>]",
    "    Return the currently active channels matching a <pattern> (default: '*').",
    "NUMPAT",
    "    Return number of subscriptions to patterns.",
    "NUMSUB [<channel> ...]",
    "    Return the number of subscribers for the specified channels, excluding",
    "    pattern subscriptions(default: no channels).",
    "SHARDCHANNELS [<pattern>]",
    "    Return the currently active shard level channels matching a <pattern> (default: '*').",
    "SHARDNUMSUB [<shardchannel> ...]",
    "    Return the number of subscribers for the specified shard level channel(s)",
};

constexpr Row kPubsubRows[] = {
    Row("subscribe", Subscribe, -2, kPubsub | kNoscript | kLoading | kStale, "2.0.0",
        "channel [channel ...]", "Listen for messages published to the given channels",
        "O(N) where N is the number of channels to subscribe to."),
    Row("psubscribe", Psubscribe, -2, kPubsub | kNoscript | kLoading | kStale, "2.0.0",
        "pattern [pattern ...]",
        "Listen for messages published to channels matching the given patterns",
        "O(N) where N is the number of patterns the client is already subscribed to."),
    Row("ssubscribe", Ssubscribe, -2, kPubsub | kNoscript | kLoading | kStale,
        KeysFrom(1, -1, 1, kKeyNotKey), "7.0.0", "shardchannel [shardchannel ...]",
        "Listen for messages published to the given shard channels",
        "O(N) where N is the number of shard channels to subscribe to."),
    Row("unsubscribe", Unsubscribe, -1, kPubsub | kNoscript | kLoading | kStale, "2.0.0",
        "[channel [channel ...]]", "Stop listening for messages posted to the given channels",
        "O(N) where N is the number of clients already subscribed to a channel."),
    Row("punsubscribe", Punsubscribe, -1, kPubsub | kNoscript | kLoading | kStale, "2.0.0",
        "[pattern [pattern ...]]",
        "Stop listening for messages posted to channels matching the given patterns",
        "O(N+M) where N is the number of patterns the client is already subscribed and M is the "
        "number of total patterns subscribed in the system (by any client)."),
    Row("sunsubscribe", Sunsubscribe, -1, kPubsub | kNoscript | kLoading | kStale,
        KeysFrom(1, -1, 1, kKeyNotKey), "7.0.0", "[shardchannel [shardchannel ...]]",
        "Stop listening for messages posted to the given shard channels",
        "O(N) where N is the number of clients already subscribed to a shard channel."),
    Row("publish", Publish, 3, kPubsub | kLoading | kStale | kFast | kMayReplicate, "2.0.0",
        "channel message", "Post a message to a channel",
        "O(N+M) where N is the number of clients subscribed to the receiving channel and M is the "
        "total number of subscribed patterns (by any client)."),
    Row("spublish", Spublish, 3, kPubsub | kLoading | kStale | kFast | kMayReplicate,
        KeyAt(1, kKeyNotKey), "7.0.0", "shardchannel message", "Post a message to a shard channel",
        "O(N) where N is the number of clients subscribed to the receiving shard channel."),
    Container("pubsub", "2.8.0", "A container for Pub/Sub commands", kPubsubHelp),
    HelpRow("pubsub|help", "6.2.0").Acl(0),
    Row("pubsub|channels", PubsubChannels, -2, kPubsub | kLoading | kStale, "2.8.0", "[pattern]",
        "List active channels",
        "O(N) where N is the number of active channels, and assuming constant time pattern "
        "matching (relatively short channels and patterns)"),
    Row("pubsub|shardchannels", PubsubShardchannels, -2, kPubsub | kLoading | kStale, "7.0.0",
        "[pattern]", "List active shard channels",
        "O(N) where N is the number of active shard channels, and assuming constant time pattern "
        "matching (relatively short shard channels)."),
    Row("pubsub|numsub", PubsubNumsub, -2, kPubsub | kLoading | kStale, "2.8.0",
        "[channel [channel ...]]", "Get the count of subscribers for channels",
        "O(N) for the NUMSUB subcommand, where N is the number of requested channels"),
    Row("pubsub|shardnumsub", PubsubShardnumsub, -2, kPubsub | kLoading | kStale, "7.0.0",
        "[shardchannel [shardchannel ...]]", "Get the count of subscribers for shard channels",
        "O(N) for the SHARDNUMSUB subcommand, where N is the number of requested shard channels"),
    Row("pubsub|numpat", PubsubNumpat, 2, kPubsub | kLoading | kStale, "2.8.0", "",
        "Get the count of unique patterns pattern subscriptions", "O(1)"),
};

}  // namespace

Rows PubsubRows() { return kPubsubRows; }

}  // namespace holdfast::commands
