#include "engine/notify/pubsub.h"

#include <utility>

#include "base/check.h"
#include "base/glob.h"
#include "engine/core.h"
#include "engine/engine.h"
#include "partition/context.h"
#include "resp/writer.h"
#include "transport/peer_link.h"
#include "transport/transport.h"

namespace holdfast::engine {
namespace {

using transport::Envelope;

// Another node's messages are confirmed at each tick, and when they have so many bytes.
constexpr size_t kConfirmedBytes = size_t{1} << 20;
// With so much on its way to other cores, a message of 0.5.0, which waits for no confirmation, is
// lost.
constexpr size_t kMostInFlightBytes = size_t{256} << 20;
// A former leader's last key events may come behind its successor's question for them.
constexpr uint64_t kEventsMayLagMs = 500;
// A node without a leader for so long may be cut off, and miss messages for good.
constexpr int64_t kCutOffMs = 15'000;
// A client is written to at once each time its queue has grown by this much, so that its buffer
// shows what it doesn't read and not what one turn brought.
constexpr size_t kWriteEarlyBytes = size_t{256} << 10;
// What a message on its way takes besides its bytes, roughly.
constexpr size_t kFlightOverhead = 256;

// A client that is about to be closed hears nothing more.
bool IsLeaving(const Client& client) { return client.closing || client.close_after_reply; }

// Both times are rounded to milliseconds.
bool HasListenedAt(const Client& client, int64_t at_ms) {
  return client.subscriptions->since_ms() - 2 <= at_ms;
}

// A message in the two protocols, made when the first client needs it.
class MessageForms {
 public:
  // `pattern`: the one that matched; null for the channel's own subscribers.
  MessageForms(const transport::Publication& publication, const std::string* pattern)
      : publication_(publication), pattern_(pattern) {}

  const std::string& For(int protocol) {
    std::string& form = forms_[protocol == 3 ? 1 : 0];
    if (!form.empty()) return form;
    form.reserve(publication_.channel.size() + publication_.message.size() + 64 +
                 (pattern_ == nullptr ? 0 : pattern_->size()));
    resp::Writer writer(&form, protocol);
    writer.Push(pattern_ == nullptr ? 3 : 4);
    if (pattern_ != nullptr) {
      writer.Bulk("pmessage");
      writer.Bulk(*pattern_);
    } else {
      writer.Bulk(publication_.sharded ? "smessage" : "message");
    }
    writer.Bulk(publication_.channel);
    writer.Bulk(publication_.message);
    return form;
  }

 private:
  const transport::Publication& publication_;
  const std::string* const pattern_;
  std::array<std::string, 2> forms_;
};

// A publication that waits for a transaction to be committed.
class HeldPublication final : public GateWaiter {
 public:
  HeldPublication(PubSub* pubsub, const transport::Publication& publication, PubSub::Done done,
                  absl::AnyInvocable<void(bool proposed)> lost)
      : pubsub_(pubsub),
        sharded_(publication.sharded),
        channel_(publication.channel),
        message_(publication.message),
        done_(std::move(done)),
        lost_(std::move(lost)) {}

  void OnGateOpen() override {
    const std::optional<int64_t> receivers =
        pubsub_->Publish({sharded_, channel_, message_}, [this] { return std::move(done_); });
    if (receivers.has_value()) done_(*receivers);
  }
  void OnGateLost(bool proposed) override {
    // The transaction may yet be committed, and no log has this message.
    if (proposed) {
      Envelope lost{.kind = Envelope::Kind::kLoss};
      lost.loss.Add(sharded_, channel_);
      pubsub_->PublishOfPartition(std::move(lost), /*age_ms=*/0);
    }
    lost_(proposed);
  }

 private:
  PubSub* const pubsub_;
  const bool sharded_;
  const std::string channel_;
  const std::string message_;
  PubSub::Done done_;
  absl::AnyInvocable<void(bool)> lost_;
};

SubscriptionKind ChannelKind(const transport::Publication& publication) {
  return publication.sharded ? SubscriptionKind::kShardChannel : SubscriptionKind::kChannel;
}

size_t InterestBucket(SubscriptionKind kind, std::string_view name, size_t buckets) {
  return Hash64(name, static_cast<uint64_t>(kind)) % buckets;
}

}  // namespace

PubSub::PubSub(Core* core) : core_(core) {}

// ---- Listening

std::atomic<uint32_t>& PubSub::Interest(SubscriptionKind kind, std::string_view name) {
  if (kind == SubscriptionKind::kPattern) return patterns_;
  return interest_[InterestBucket(kind, name, kInterestBuckets)];
}

bool PubSub::Subscribe(Client* client, SubscriptionKind kind, std::string_view name) {
  if (client->subscriptions == nullptr) {
    client->subscriptions = std::make_unique<Subscriptions>(core_->clock().MonotonicMs());
  }
  if (!client->subscriptions->Add(kind, name)) return false;
  Interest(kind, name).fetch_add(1);
  NameTable& table = tables_[static_cast<size_t>(kind)];
  CHECK(table.try_emplace(name).first->second.insert(client).second);
  return true;
}

bool PubSub::Unsubscribe(Client* client, SubscriptionKind kind, std::string_view name) {
  if (client->subscriptions == nullptr) return false;
  // The name may be the one that the set holds and is about to free.
  const std::string kept(name);
  if (!client->subscriptions->Remove(kind, kept)) return false;
  if (client->subscriptions->empty()) client->subscriptions.reset();
  Interest(kind, kept).fetch_sub(1);
  NameTable& table = tables_[static_cast<size_t>(kind)];
  const auto it = table.find(kept);
  CHECK(it != table.end() && it->second.erase(client) == 1);
  if (it->second.empty()) table.erase(it);
  return true;
}

void PubSub::UnsubscribeAll(Client* client) {
  for (const SubscriptionKind kind :
       {SubscriptionKind::kChannel, SubscriptionKind::kPattern, SubscriptionKind::kShardChannel}) {
    while (client->subscriptions != nullptr && client->subscriptions->count(kind) > 0) {
      Unsubscribe(client, kind, *client->subscriptions->names(kind).begin());
    }
  }
}

size_t PubSub::SubscribersOf(SubscriptionKind kind, std::string_view name) const {
  const NameTable& table = Table(kind);
  const auto it = table.find(name);
  return it == table.end() ? 0 : it->second.size();
}

void PubSub::ForEachName(SubscriptionKind kind,
                         absl::FunctionRef<void(std::string_view)> visit) const {
  for (const auto& [name, clients] : Table(kind)) visit(name);
}

bool PubSub::MayWant(const Publication& publication) const {
  // Sequentially consistent, as the writes: a message that is published after a subscription was
  // answered finds it here.
  if (!publication.sharded && patterns_.load() > 0) return true;
  return interest_[InterestBucket(ChannelKind(publication), publication.channel, kInterestBuckets)]
             .load() > 0;
}

// ---- To this core's clients

int64_t PubSub::Deliver(const Publication& publication, int64_t published_ms) {
  int64_t receivers = 0;
  const auto deliver = [&](const std::string* pattern, const Clients& clients) {
    MessageForms forms(publication, pattern);
    for (Client* client : clients) {
      if (IsLeaving(*client) || !HasListenedAt(*client, published_ms)) continue;
      Push(client, forms.For(client->protocol));
      ++receivers;
    }
  };
  const NameTable& channels = Table(ChannelKind(publication));
  const auto it = channels.find(publication.channel);
  if (it != channels.end()) deliver(nullptr, it->second);
  if (publication.sharded) return receivers;
  for (const auto& [pattern, clients] : Table(SubscriptionKind::kPattern)) {
    if (GlobMatch(pattern, publication.channel)) deliver(&pattern, clients);
  }
  return receivers;
}

void PubSub::CloseListeners(const transport::Loss& loss, int64_t published_ms) {
  std::vector<uint64_t> ids;
  for (const SubscriptionKind kind :
       {SubscriptionKind::kChannel, SubscriptionKind::kPattern, SubscriptionKind::kShardChannel}) {
    for (const auto& [name, clients] : Table(kind)) {
      const bool is_lost = kind == SubscriptionKind::kPattern
                               ? loss.MayMatch(name)
                               : loss.HasChannel(kind == SubscriptionKind::kShardChannel, name);
      if (!is_lost) continue;
      for (const Client* client : clients) {
        if (HasListenedAt(*client, published_ms)) ids.push_back(client->id);
      }
    }
  }
  for (const uint64_t id : ids) {
    if (Client* const client = core_->FindClient(id)) client->Close("it may have missed messages");
  }
}

void PubSub::Tell(std::string_view channel, absl::FunctionRef<std::string(const Client&)> text) {
  const auto tell = [this, channel, text](const std::string* pattern, const Clients& clients) {
    for (Client* client : clients) {
      if (IsLeaving(*client)) continue;
      const std::string message = text(*client);
      const Publication publication{false, channel, message};
      Push(client, MessageForms(publication, pattern).For(client->protocol));
    }
  };
  const NameTable& channels = Table(SubscriptionKind::kChannel);
  const auto it = channels.find(channel);
  if (it != channels.end()) tell(nullptr, it->second);
  for (const auto& [pattern, clients] : Table(SubscriptionKind::kPattern)) {
    if (GlobMatch(pattern, channel)) tell(&pattern, clients);
  }
}

int64_t PubSub::ReceiversOf(const Publication& publication) const {
  int64_t receivers = 0;
  const auto count = [&receivers](const Clients& clients) {
    for (const Client* client : clients) receivers += IsLeaving(*client) ? 0 : 1;
  };
  const NameTable& channels = Table(ChannelKind(publication));
  const auto it = channels.find(publication.channel);
  if (it != channels.end()) count(it->second);
  if (publication.sharded) return receivers;
  for (const auto& [pattern, clients] : Table(SubscriptionKind::kPattern)) {
    if (GlobMatch(pattern, publication.channel)) count(clients);
  }
  return receivers;
}

void PubSub::Push(Client* client, std::string_view bytes) {
  if (!KeepForAfterReply(client, bytes)) PutBefore(client, bytes);
}

bool PubSub::KeepForAfterReply(Client* client, std::string_view bytes) {
  for (AfterReply* keeping = keeping_; keeping != nullptr; keeping = keeping->outer_) {
    if (keeping->client_ != client) continue;
    keeping->kept_.append(bytes);
    return true;
  }
  return false;
}

// CLIENT REPLY doesn't mute messages, as in Redis.
void PubSub::PutBefore(Client* client, std::string_view bytes) {
  if (client->closing || client->dismissed) return;
  const size_t before = client->replies.bytes();
  // A blocked client gets its messages before the reply.
  const uint64_t slot = client->wait() == nullptr ? 0 : client->wait()->slot;
  if (slot == 0 || !client->replies.PutBefore(slot, bytes)) {
    client->replies.Begin(nullptr)->append(bytes);
    client->replies.CommitReady();
  }
  client->MarkDirty();
  // An InternalClient would go on with its calls, in the middle of what has sent this.
  const bool has_socket = client->user != nullptr;
  if (has_socket && client->replies.bytes() / kWriteEarlyBytes > before / kWriteEarlyBytes) {
    core_->FlushEarly(client);
  }
}

PubSub::AfterReply::AfterReply(Client* client)
    : pubsub_(&client->core->pubsub()), client_(client), outer_(pubsub_->keeping_) {
  pubsub_->keeping_ = this;
}

PubSub::AfterReply::~AfterReply() {
  pubsub_->keeping_ = outer_;
  if (!kept_.empty()) pubsub_->Push(client_, kept_);
}

// ---- To other cores and nodes

// A message on its way to other cores, or one whose publisher waits for other nodes. What it says
// doesn't change; the rest is touched on the core that sent it only.
struct PubSub::Flight {
  Envelope envelope;
  uint32_t cores = 0;  // that have not answered
  bool waits_for_nodes = false;
  int64_t receivers = 0;
  Done done;  // may be null

  size_t bytes() const { return envelope.bytes() + kFlightOverhead; }
  void EndIfDone() {
    if (cores == 0 && !waits_for_nodes && done != nullptr) done(receivers);
  }
};

std::optional<int64_t> PubSub::Publish(const Publication& publication,
                                       absl::FunctionRef<Done()> wait) {
  SendToNodes(publication);
  const int64_t receivers = Deliver(publication, kJustNow);
  std::shared_ptr<Flight> flight = SendToCores(publication, kJustNow);
  if (nodes_lag()) {
    if (flight == nullptr) flight = std::make_shared<Flight>();
    flight->waits_for_nodes = true;
    waiting_.push_back(flight);
  }
  if (flight == nullptr) return receivers;
  flight->receivers = receivers;
  flight->done = wait();
  return std::nullopt;
}

void PubSub::PublishOfPartition(Envelope envelope, int64_t age_ms) {
  const bool is_progress = envelope.kind == Envelope::Kind::kProgress;
  // A snapshot hides no messages of a partition that has never published any.
  const bool is_for_snapshot = envelope.place.is_repeated && envelope.place.term == 0;
  const MessageLedger& ledger = core_->engine().core(0).pubsub().ledger_;
  if (is_for_snapshot && !ledger.HasAnyOf(envelope.place.partition)) return;
  // First, since a subscriber may be written to at once, and that is behind other nodes.
  if (core_->transport() != nullptr) links_.Send(envelope, age_ms);
  Open(envelope, core_->clock().MonotonicMs() - age_ms);
  if (!is_progress && writes_lag()) core_->HoldWrites(true);
}

void PubSub::Open(const Envelope& envelope, int64_t published_ms) {
  using enum MessageLedger::Verdict;
  const auto open = [this, published_ms](const Envelope& one) {
    MessageLedger& ledger = core_->engine().core(0).pubsub().ledger_;
    const MessageLedger::Verdict verdict = one.place.term == 0 ? kNew : ledger.Enter(one.place);
    if (verdict == kKnown) return;
    if (verdict == kAfterGap) CloseEverywhere({.everything = true}, published_ms);
    if (one.kind == Envelope::Kind::kMessage) Spread(one.publication(), published_ms);
    if (one.kind == Envelope::Kind::kLoss) CloseEverywhere(one.loss, published_ms);
  };
  if (!envelope.place.of_events || !envelope.place.is_repeated) return open(envelope);
  core_->RunAfter(kEventsMayLagMs, [open, envelope] { open(envelope); });
}

void PubSub::CloseEverywhere(const transport::Loss& loss, int64_t published_ms) {
  CloseListeners(loss, published_ms);
  const auto shared = std::make_shared<const transport::Loss>(loss);
  for (uint32_t i = 0; i < core_->engine().cores(); ++i) {
    if (i == core_->number()) continue;
    core_->Post(i, [&there = core_->engine().core(i), shared, published_ms] {
      there.pubsub().CloseListeners(*shared, published_ms);
    });
  }
}

void PubSub::TurnEnd() {
  links_.Advance();
  if (core_->holds_writes() && !writes_lag()) core_->HoldWrites(false);
  if (waiting_.empty() || nodes_lag()) return;
  for (const std::shared_ptr<Flight>& flight : std::exchange(waiting_, {})) {
    flight->waits_for_nodes = false;
    flight->EndIfDone();
  }
}

void PubSub::Tick(int64_t now_ms) {
  if (core_->transport() == nullptr) return;
  if (!cores_lag()) links_.Confirm(/*least_bytes=*/1);
  const Engine& engine = core_->engine();
  const bool has_leader = engine.LeaderOf(engine.map().meta().id) != raft::kNoNode;
  if (has_leader || in_touch_ms_ == 0) in_touch_ms_ = now_ms;
  if (now_ms - in_touch_ms_ < kCutOffMs) return;
  in_touch_ms_ = now_ms;
  CloseListeners({.everything = true}, kJustNow);
}

void PubSub::ForEachMessage(const KeyEvent& event,
                            absl::FunctionRef<void(const Publication&)> visit) const {
  const uint32_t wanted = core_->config().notify_key_events;
  const std::string db = std::to_string(event.db);
  if ((wanted & kEventsOfKeys) != 0) {
    visit({false, "__keyspace@" + db + "__:" + event.key, event.name});
  }
  if ((wanted & kEventsByName) != 0) {
    visit({false, "__keyevent@" + db + "__:" + std::string(event.name), event.key});
  }
  if (!event.elements.empty()) ForEachElementMessage(event, "@" + db + "__:", visit);
}

void PubSub::ForEachElementMessage(const KeyEvent& event, const std::string& at,
                                   absl::FunctionRef<void(const Publication&)> visit) const {
  const uint32_t wanted = core_->config().notify_key_events;
  const std::string name(event.name);
  if ((wanted & kElementsOfKeys) != 0) {
    visit({false, "__subkeyspace" + at + event.key, name + "|" + event.elements});
  }
  if ((wanted & kElementsByName) != 0) {
    std::string message;
    AppendElement(&message, event.key);
    visit({false, "__subkeyevent" + at + name, message + "|" + event.elements});
  }
  // A line break is what ends the key there.
  if ((wanted & kEventsOfElements) != 0 && event.key.find('\n') == std::string::npos) {
    std::string_view left = event.elements;
    while (!left.empty()) {
      const std::string element(TakeElement(&left));
      visit({false, "__subkeyspaceitem" + at + event.key + "\n" + element, name});
    }
  }
  if ((wanted & kElementsOfKeyEvents) != 0) {
    visit({false, "__subkeyspaceevent" + at + name + "|" + event.key, event.elements});
  }
}

void PubSub::PublishKeyEvent(const KeyEvent& event) {
  ForEachMessage(event, [this](const Publication& publication) {
    SendToNodes(publication);
    Spread(publication, kJustNow);
  });
  if (writes_lag()) core_->HoldWrites(true);
}

void PubSub::JoinKeyEvents(const std::shared_ptr<JointKeyEvents>& joint, bool is_final) {
  // In the next turn, when all cores have what was published before.
  core_->Post(core_->number(), [this, joint, is_final] {
    core_->AtPartition(joint->partitions[0], [joint, is_final](Core& there) {
      there.pubsub().PublishJointly(joint, is_final);
    });
  });
}

void PubSub::PublishJointly(const std::shared_ptr<JointKeyEvents>& joint, bool is_final) {
  joint->is_final |= is_final;
  if (--joint->missing > 0) return;
  for (const KeyEvent& event : joint->events) {
    if (!joint->is_final) break;
    ForEachMessage(event,
                   [this](const Publication& publication) { Spread(publication, kJustNow); });
  }
  core_->Post(core_->number(), [this, joint] {
    for (const uint32_t number : joint->partitions) {
      core_->AtPartition(number, [joint, number](Core& there) {
        there.pubsub().SendEventsOf(number, *joint);
        there.FindPartition(number)->EndJointEvents(*joint);
      });
    }
  });
}

void PubSub::SendEventsOf(uint32_t partition, const JointKeyEvents& joint) {
  for (const KeyEvent& event : joint.events) {
    if (!joint.is_final) return;
    if (!core_->FindPartition(partition)->Owns(KeySlot(event.key))) continue;
    ForEachMessage(event, [this](const Publication& publication) { SendToNodes(publication); });
  }
  if (writes_lag()) core_->HoldWrites(true);
}

std::shared_ptr<PubSub::Flight> PubSub::SendToCores(const Publication& publication,
                                                    int64_t published_ms) {
  Engine* engine = &core_->engine();
  std::shared_ptr<Flight> flight;
  for (uint32_t i = 0; i < engine->cores(); ++i) {
    if (i == core_->number() || !engine->core(i).pubsub().MayWant(publication)) continue;
    if (flight == nullptr) {
      flight = std::make_shared<Flight>();
      flight->envelope = Envelope::Of(publication);
      in_flight_bytes_ += flight->bytes();
    }
    ++flight->cores;
    core_->Post(i, [engine, i, home = core_, flight, published_ms] {
      const int64_t there =
          engine->core(i).pubsub().Deliver(flight->envelope.publication(), published_ms);
      engine->core(i).Post(home->number(), [home, flight, there] {
        flight->receivers += there;
        if (--flight->cores > 0) return;
        home->pubsub().in_flight_bytes_ -= flight->bytes();
        flight->EndIfDone();
      });
    });
  }
  return flight;
}

void PubSub::SendToNodes(const Publication& publication) {
  if (core_->transport() != nullptr) links_.Send(Envelope::Of(publication), /*age_ms=*/0);
}

void PubSub::Spread(const Publication& publication, int64_t published_ms) {
  Deliver(publication, published_ms);
  SendToCores(publication, published_ms);
}

void PubSub::OnPeerItem(transport::PeerLink& link, std::string_view bytes) {
  std::optional<transport::NumberedEnvelope> item = links_.Take(link, bytes);
  if (!item.has_value()) return;
  Envelope& envelope = item->envelope;
  if (envelope.kind == Envelope::Kind::kMessage) ++core_->stats()->publications_received;
  if (item->number == 0 && in_flight_bytes_ > kMostInFlightBytes) {
    ++core_->stats()->publications_dropped;
    envelope.AddTo(&envelope.loss);
    envelope.kind = Envelope::Kind::kLoss;
  }
  const auto age_ms = static_cast<int64_t>(std::min<uint64_t>(item->age_ms, INT64_MAX));
  Open(envelope, core_->clock().MonotonicMs() - age_ms);
  if (!cores_lag()) links_.Confirm(kConfirmedBytes);
}

void PubSub::PublishBehind(Partition* partition, const Gate& gate, const Publication& publication,
                           Done done, absl::AnyInvocable<void(bool proposed)> lost) {
  partition->WaitAt(
      gate, std::make_unique<HeldPublication>(this, publication, std::move(done), std::move(lost)));
}

PubSub::Done PubSub::AnswerAt(const ReplyAddress& place) const {
  return [core = core_, place](int64_t receivers) {
    std::string reply;
    resp::Writer(&reply).Integer(receivers);
    core->Deliver(place, std::move(reply));
  };
}

}  // namespace holdfast::engine
