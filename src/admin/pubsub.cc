// PUBLISH, SUBSCRIBE and their kin. engine/notify/pubsub.h keeps the subscriptions and delivers
// messages.
#include "engine/notify/pubsub.h"

#include <functional>
#include <numeric>
#include <string>
#include <vector>

#include "admin/all_nodes.h"
#include "admin/deferred.h"
#include "admin/rows.h"
#include "base/hash.h"
#include "dispatch/session_context.h"
#include "script/call.h"
#include "script/session_call.h"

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

// For a transaction with commands on keys: publishes when it is committed. The client's next
// request waits for that, so that its messages keep their order.
void PublishWhenCommitted(SessionContext& ctx, const PubSub::Publication& publication) {
  Core* core = &ctx.core;
  const engine::ReplyAddress address = ctx.Defer();
  core->pubsub().PublishBehind(ctx.behind->partition, ctx.behind->gate, publication,
                               core->pubsub().AnswerAt(address),
                               [core, address, is_write = ctx.behind->is_write](bool proposed) {
                                 std::string reply;
                                 resp::Writer(&reply).Error(engine::LostReply(is_write, proposed));
                                 core->Deliver(address, std::move(reply));
                               });
}

// For a transaction in which a script follows: the message has to go the way of that script's.
void PublishOnPartition(engine::ExecContext& ctx) {
  ctx.PublishWhenCommitted({ctx.command.is_sharded(), ctx.args[1], ctx.args[2]});
  ctx.reply.Ok();  // the client gets what ReplyReceivers answers
}

void PublishInScript(script::SessionCall& call) {
  call.script.Publish(call.command.is_sharded(), call.args, call.reply);
}

void ReplyReceivers(SessionContext& ctx, bool sharded) {
  GatherReply<int64_t>(
      ctx,
      [sharded, channel = std::string(ctx.args[1])](Core& core) {
        return core.pubsub().ReceiversOf({sharded, channel, {}});
      },
      [](std::vector<int64_t>& of_cores, resp::Writer& reply) {
        reply.Integer(std::reduce(of_cores.begin(), of_cores.end()));
      });
}

void PublishTo(SessionContext& ctx, bool sharded) {
  ctx.client.has_published = true;
  if (ctx.behind != nullptr && ctx.behind->has_published) return ReplyReceivers(ctx, sharded);
  const PubSub::Publication publication{sharded, ctx.args[1], ctx.args[2]};
  if (ctx.behind != nullptr) {
    PublishWhenCommitted(ctx, publication);
    return;
  }
  PubSub& pubsub = ctx.core.pubsub();
  engine::ReplyQueue& replies = ctx.client.replies;
  const auto defer = [&] {
    const engine::ReplyAddress address = pubsub.crowded() ? ctx.Defer() : ctx.DeferReplyOnly();
    replies.NoteRun(address.slot, 0);
    return address;
  };
  if (!ctx.in_transaction && !replies.IsSettled()) {
    ctx.core.has_waiting_messages = true;
    return ctx.client.messages.Add(defer().slot, publication);
  }
  const std::optional<int64_t> receivers = pubsub.Publish(publication, [&] {
    const engine::ReplyAddress address = defer();
    replies.Settle(address.slot);
    return pubsub.AnswerAt(address);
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
    "    Name the channels that have subscribers: all, or those that fit the pattern.",
    "NUMPAT",
    "    Count the different patterns that have subscribers.",
    "NUMSUB [<channel> ...]",
    "    Count the subscribers of each channel. Subscribers of patterns don't count.",
    "SHARDCHANNELS [<pattern>]",
    "    As CHANNELS, for shard channels.",
    "SHARDNUMSUB [<shardchannel> ...]",
    "    As NUMSUB, for shard channels.",
};

// For clients of the HTTP port.
constexpr std::string_view kUseEvents = "POST to /subscribe/<channel> or /psubscribe/<pattern>";
constexpr std::string_view kEndTheRequest = "end the request that has subscribed";

constexpr Row kPubsubRows[] = {
    Row("subscribe", Subscribe, -2, kPubsub | kNoscript | kLoading | kStale, "2.0.0",
        "channel [channel ...]", "Has the messages of channels sent to this connection",
        "O(N) for N channels")
        .Traits(kRunsWhileSubscribed | kTiesToCore)
        .Channels(ChannelUse::kSubscribes)
        .NotOverHttp(kUseEvents),
    Row("psubscribe", Psubscribe, -2, kPubsub | kNoscript | kLoading | kStale, "2.0.0",
        "pattern [pattern ...]", "Subscribes to all channels whose names fit patterns",
        "O(N) for N patterns")
        .Traits(kRunsWhileSubscribed | kTiesToCore)
        .Channels(ChannelUse::kPatterns)
        .NotOverHttp(kUseEvents),
    Row("ssubscribe", Ssubscribe, -2, kPubsub | kNoscript | kLoading | kStale,
        KeysFrom(1, -1, 1, kKeyNotKey), "7.0.0", "shardchannel [shardchannel ...]",
        "Has the messages of shard channels sent to this connection", "O(N) for N channels")
        .Traits(kRunsWhileSubscribed | kTiesToCore)
        .Channels(ChannelUse::kSubscribes)
        .NotOverHttp(kUseRedisPort),
    Row("unsubscribe", Unsubscribe, -1, kPubsub | kNoscript | kLoading | kStale, "2.0.0",
        "[channel [channel ...]]", "Cancels subscriptions to the named channels, or to all",
        "O(N) for N channels")
        .Traits(kRunsWhileSubscribed)
        .NotOverHttp(kEndTheRequest),
    Row("punsubscribe", Punsubscribe, -1, kPubsub | kNoscript | kLoading | kStale, "2.0.0",
        "[pattern [pattern ...]]", "Cancels subscriptions to the named patterns, or to all",
        "O(N) for N patterns")
        .Traits(kRunsWhileSubscribed)
        .NotOverHttp(kEndTheRequest),
    Row("sunsubscribe", Sunsubscribe, -1, kPubsub | kNoscript | kLoading | kStale,
        KeysFrom(1, -1, 1, kKeyNotKey), "7.0.0", "[shardchannel [shardchannel ...]]",
        "Cancels subscriptions to the named shard channels, or to all", "O(N) for N channels")
        .Traits(kRunsWhileSubscribed)
        .NotOverHttp(kUseRedisPort),
    Row("publish", Publish, 3, kPubsub | kLoading | kStale | kFast | kMayReplicate, "2.0.0",
        "channel message", "Sends a message to a channel's subscribers at all nodes",
        "O(N + M) for N subscribers and M patterns")
        .OnPartition(PublishOnPartition)
        .Channels(ChannelUse::kPublishes)
        .InScript(PublishInScript),
    Row("spublish", Spublish, 3, kPubsub | kLoading | kStale | kFast | kMayReplicate,
        KeyAt(1, kKeyNotKey), "7.0.0", "shardchannel message", "Does PUBLISH for shard channels",
        "O(N) for N subscribers")
        .OnPartition(PublishOnPartition)
        .Channels(ChannelUse::kPublishes)
        .InScript(PublishInScript),
    Container("pubsub", "2.8.0", "Shows who subscribes to what", kPubsubHelp),
    HelpRow("pubsub|help", "6.2.0").Acl(0),
    Row("pubsub|channels", PubsubChannels, -2, kPubsub | kLoading | kStale, "2.8.0", "[pattern]",
        "Names the channels that have subscribers", "O(N) for N channels"),
    Row("pubsub|shardchannels", PubsubShardchannels, -2, kPubsub | kLoading | kStale, "7.0.0",
        "[pattern]", "Names the shard channels that have subscribers", "O(N) for N channels"),
    Row("pubsub|numsub", PubsubNumsub, -2, kPubsub | kLoading | kStale, "2.8.0",
        "[channel [channel ...]]", "Counts the subscribers of each named channel",
        "O(N) for N channels"),
    Row("pubsub|shardnumsub", PubsubShardnumsub, -2, kPubsub | kLoading | kStale, "7.0.0",
        "[shardchannel [shardchannel ...]]", "Counts the subscribers of each named shard channel",
        "O(N) for N channels"),
    Row("pubsub|numpat", PubsubNumpat, 2, kPubsub | kLoading | kStale, "2.8.0", "",
        "Counts the different patterns that have subscribers", "O(N) for N patterns"),
};

}  // namespace

Rows PubsubRows() { return kPubsubRows; }

}  // namespace holdfast::commands
