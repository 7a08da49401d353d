// Publish and subscribe on one core: which of its clients listen to what, and the way of a message
// to the listeners of all cores and nodes.
//
//   PUBLISH on a core ──▶ its own listeners
//                     ──▶ cores with listeners that may want it ──▶ theirs; their number comes back
//                     ──▶ every other node, by this core's link ──▶ its cores, in the same way
//
// A core is sent a message only when it may have a listener for it (MayWant). A node is sent every
// message, as in Redis Cluster: that keeps subscribing a matter of one core.
//
// A subscriber gets each message once, or is closed. The messages of one publisher arrive in their
// order. When a publisher is answered, the message is on its way to the other nodes
// (message_links.h), and on this node in the queue of each receiver, before any reply that the
// receiver gets later. While cores or nodes lag, publishers wait, and then writes.
//
// A message that comes late has an age, and is only for clients that were listening then.
//
// What a transaction or a script publishes waits until that is committed (PublishBehind,
// PublishWhenCommitted), and so does an event of a key. A new leader repeats what its predecessor
// may not have published (partition/reply/logged_messages.h).
//
// Loop thread of the owning core only, unless a function says otherwise.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>
#include <absl/functional/any_invocable.h>
#include <absl/functional/function_ref.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/hash.h"
#include "engine/client/subscriptions.h"
#include "engine/notify/message_ledger.h"
#include "engine/notify/message_links.h"
#include "partition/reply/gate.h"
#include "request/key_events.h"
#include "transport/publication.h"

namespace holdfast::transport {
class PeerLink;
}

namespace holdfast::engine {

class Client;
class Core;
class ExecContext;
class Partition;

class PubSub {
 public:
  using Publication = transport::Publication;
  // Gets the number of clients of this node that receive the message.
  using Done = absl::AnyInvocable<void(int64_t receivers)>;

  explicit PubSub(Core* core);
  PubSub(const PubSub&) = delete;
  PubSub& operator=(const PubSub&) = delete;

  // ---- Listening. False: the client listened already, or didn't listen.
  bool Subscribe(Client* client, SubscriptionKind kind, std::string_view name);
  bool Unsubscribe(Client* client, SubscriptionKind kind, std::string_view name);
  // Without a message to the client.
  void UnsubscribeAll(Client* client);

  // ---- Publishing. Not from inside a partition's Execute, which is writing a reply into a
  // client's queue then: a command on keys uses ExecContext::PublishWhenCommitted.

  // Returns the number of receivers on this node, if no other core has to be asked and no node
  // lags. Otherwise `wait` is called, and what it returns gets the number later, on this core.
  std::optional<int64_t> Publish(const Publication& publication, absl::FunctionRef<Done()> wait);
  // Publishes when `gate` of `partition`, which is one of this core's, is open. When it will never
  // be, nothing is published and `lost` is called (see GateWaiter::OnGateLost).
  void PublishBehind(Partition* partition, const Gate& gate, const Publication& publication,
                     Done done, absl::AnyInvocable<void(bool proposed)> lost);
  // Answers a PUBLISH of a client of this core.
  Done AnswerAt(const ReplyAddress& place) const;
  // See PartitionHost::Publish.
  void PublishOfPartition(transport::Envelope envelope, int64_t age_ms);
  // An event of a key that is committed, as messages on the channels that the configuration names.
  void PublishKeyEvent(const KeyEvent& event);
  // A partition of this core has published what comes before these events, or, unless `is_final`,
  // never will. When all have said so, the events are published one after the other, and the
  // partitions go on:
  //
  //     partition 0   x | joint ─┐          ┌─▶ y
  //     partition 1   joint ─────┴▶ a, b, c ┴─▶ z
  //
  // Other nodes get each partition's from its core, so that what happens to one key stays in order.
  void JoinKeyEvents(const std::shared_ptr<JointKeyEvents>& joint, bool is_final);
  // So much is on its way to other cores or nodes that publishers should wait for their replies.
  bool crowded() const { return cores_lag() || nodes_lag(); }
  // Whether a node that can be reached may lack a message of this core.
  bool owes_messages() const { return links_.is_unconfirmed(); }
  void TurnEnd();
  void Tick(int64_t now_ms);
  // Tells those of this core's clients that listen to a channel, each by a text of its own.
  void Tell(std::string_view channel, absl::FunctionRef<std::string(const Client&)> text);
  // An item of kind kPublish. Closes links that send nonsense.
  void OnPeerItem(transport::PeerLink& link, std::string_view bytes);

  // A message for a client of this core, behind what it has been answered so far, and before what
  // it waits for in a blocking command.
  void Push(Client* client, std::string_view bytes);

  // While one of these exists, messages for `client` are kept back, and put behind whatever it has
  // been answered by the end: a client that publishes to itself reads the answer first, and never a
  // message in the middle of EXEC's array.
  class AfterReply {
   public:
    explicit AfterReply(Client* client);
    ~AfterReply();
    AfterReply(const AfterReply&) = delete;
    AfterReply& operator=(const AfterReply&) = delete;

   private:
    friend class PubSub;
    PubSub* const pubsub_;
    Client* const client_;
    AfterReply* const outer_;
    std::string kept_;
  };
  // False, with nothing done, when the client has none.
  [[nodiscard]] bool KeepForAfterReply(Client* client, std::string_view bytes);

  // ---- What is listened to on this core.
  size_t names(SubscriptionKind kind) const { return Table(kind).size(); }
  size_t SubscribersOf(SubscriptionKind kind, std::string_view name) const;
  // Receivers of a message among this core's clients.
  int64_t ReceiversOf(const Publication& publication) const;
  void ForEachName(SubscriptionKind kind, absl::FunctionRef<void(std::string_view)> visit) const;
  // False: no client of this core listens to that. Counts are raised before a subscription is
  // answered, so that a message published after the answer is never missed. Any thread.
  bool MayWant(const Publication& publication) const;

 private:
  using Clients = absl::flat_hash_set<Client*>;
  struct NameHash {
    using is_transparent = void;
    size_t operator()(std::string_view name) const { return Hash64(name); }
  };
  using NameTable = absl::flat_hash_map<std::string, Clients, NameHash, std::equal_to<>>;
  struct Flight;

  // Bytes of messages on their way to other cores. With more, publishers and writes wait, and other
  // nodes get no confirmations.
  static constexpr size_t kMaxInFlightBytes = size_t{64} << 20;
  // Bytes that another node hasn't confirmed. With more, publishers wait, and then writes.
  static constexpr size_t kMaxLagBytes = size_t{8} << 20;
  static constexpr size_t kMaxLagOfWritesBytes = size_t{32} << 20;
  // The time of a message that is for all who listen now.
  static constexpr int64_t kJustNow = INT64_MAX;
  static constexpr size_t kInterestBuckets = 4096;

  const NameTable& Table(SubscriptionKind kind) const { return tables_[static_cast<size_t>(kind)]; }
  std::atomic<uint32_t>& Interest(SubscriptionKind kind, std::string_view name);
  bool cores_lag() const { return in_flight_bytes_ > kMaxInFlightBytes; }
  bool nodes_lag() const { return links_.lag_bytes() > kMaxLagBytes; }
  bool writes_lag() const { return cores_lag() || links_.lag_bytes() > kMaxLagOfWritesBytes; }
  // `published_ms`, here and below: monotonic, and no earlier than the real time.
  int64_t Deliver(const Publication& publication, int64_t published_ms);
  // Hands it to the other cores that may want it; null when there are none.
  std::shared_ptr<Flight> SendToCores(const Publication& publication, int64_t published_ms);
  void SendToNodes(const Publication& publication);
  // Delivers it on all cores. How many clients get it isn't asked.
  void Spread(const Publication& publication, int64_t published_ms);
  // Does on this node what the envelope says, unless that was done before.
  void Open(const transport::Envelope& envelope, int64_t published_ms);
  // Closes those that listened to any of these channels then, on all cores or on this one.
  void CloseEverywhere(const transport::Loss& loss, int64_t published_ms);
  void CloseListeners(const transport::Loss& loss, int64_t published_ms);
  void PutBefore(Client* client, std::string_view bytes);
  // The event as messages on the channels that the configuration names.
  void ForEachMessage(const KeyEvent& event,
                      absl::FunctionRef<void(const Publication&)> visit) const;
  // `at`: what stands between the kind of a channel and the key.
  void ForEachElementMessage(const KeyEvent& event, const std::string& at,
                             absl::FunctionRef<void(const Publication&)> visit) const;
  void PublishJointly(const std::shared_ptr<JointKeyEvents>& joint, bool is_final);
  void SendEventsOf(uint32_t partition, const JointKeyEvents& joint);

  Core* const core_;
  std::array<NameTable, kSubscriptionKinds> tables_;
  size_t in_flight_bytes_ = 0;
  MessageLinks links_{core_};
  std::vector<std::shared_ptr<Flight>> waiting_;  // whose publishers wait until no node lags
  MessageLedger ledger_;                          // core 0's is that of the node
  int64_t in_touch_ms_ = 0;  // when the meta group last had a leader, or listeners were closed
  AfterReply* keeping_ = nullptr;  // the innermost one

  // How many of this core's subscriptions to channels fall into a bucket by their hash, and how
  // many to patterns there are. Written by this core, read by all.
  std::array<std::atomic<uint32_t>, kInterestBuckets> interest_{};
  std::atomic<uint32_t> patterns_{0};
};

}  // namespace holdfast::engine
